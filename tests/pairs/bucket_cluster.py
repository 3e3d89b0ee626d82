"""The cluster "home" on PostgreSQL and a bucket with fast writes, where topics can be transferred and restored."""

import contextlib

from binaries import run
from cluster import Cluster
from clusters import COLD, HOT, LABEL, SETTINGS, TieredBroker
from deviations import settings_of
from oxbowd import end
from postgres import ROLE
from sites import SECONDS
from stores import journal, wait_until_repacked
from topics import until

BY_ROWS = 'oxbow_fast_writes_entries_total{by="row"}'


class BucketBroker(TieredBroker):
    """Clients know only this broker. The `second` runs from the transfer until the kill."""

    def belong_to(self, cluster):
        self.postgres, self.bucket, self.backup = cluster.postgres, cluster.bucket, self.folder / "backup"
        self.settings, self.second = cluster.settings, cluster.add()
        return self

    def open(self):
        super().open()
        until(lambda: self.must("GET", "fast-writes").json()["state"] == "active", "the start of fast writes")

    def close(self, kill=False):
        if self.owner is self.second:
            assert self.metrics()[BY_ROWS] and self.second.metrics()[BY_ROWS]
            end(self.second.kill())
            self.owner = self
            # Not earlier, because a repack that is killed leaves objects with records until the next sweep.
            self.settings += settings_of("pairs/repacking")
        super().close(kill)

    def register_cold_storage(self):
        self.ctl("storage", "register", COLD, "--uri", self.bucket.uri(COLD))

    def transfer(self):
        self.owner = self.second.start(*self.settings)
        until(lambda: len(self.must("GET", "brokers").json()) == 2, "the second broker")
        self.ctl("brokers", "drain", self.id, "--wait", timeout=2 * SECONDS)

    def back_up(self):
        """Only a stopped broker has all states of share groups in the metadata."""
        self.close()
        self.postgres.tool("pg_dump", "-Fc", "-n", "oxbow", "-f", self.backup, user=ROLE)
        self.open()

    def restore(self):
        """The restore may list no loss."""
        self.close()
        self.postgres.tool("pg_restore", "--clean", "--single-transaction", self.backup, user=ROLE)
        run("oxbowd", *self.command(*self.settings)[1:], "--restore-metadata", timeout=2 * SECONDS)
        self.open()
        self.ctl("namespaces", "unsubscribe", "public/default", "--sub", "oxbow-restore", timeout=2 * SECONDS)

    def wait_for_deletes(self):
        super().wait_for_deletes()
        wait_until_repacked(self.bucket)

    def inspect(self):
        keys = {HOT: {*self.bucket.keys("oxbow/c/"), *journal(self.bucket)}, COLD: self.bucket.keys(f"{COLD}/")}
        for storage, objects in keys.items():
            self.stored[storage] = {label.decode() for key in objects for label in LABEL.findall(self.bucket.get(key))}


@contextlib.contextmanager
def bucket_cluster(folder, name):
    with Cluster(folder, *SETTINGS, *settings_of("pairs/bucket"), name=name, member=BucketBroker) as cluster:
        yield cluster.add().belong_to(cluster)
