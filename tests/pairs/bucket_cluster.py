"""The cluster "home" on PostgreSQL and a bucket with fast writes, where topics can be transferred and restored."""

import contextlib

from binaries import run
from clusters import COLD, HOT, LABEL, Cluster
from kafka_variants import start
from object_stores import MinIO, use_dummy_credentials
from oxbowd import end
from peers import Peers
from postgres import ROLE
from sites import SECONDS, Site
from stores import journal, wait_until_repacked
from topics import until

BY_ROWS = 'oxbow_fast_writes_entries_total{by="row"}'


class BucketCluster(Cluster):
    """Clients know only its first broker. The second runs from the transfer until the kill."""

    def __init__(self, folder, name, postgres, bucket):
        super().__init__(folder, name)
        self.postgres, self.bucket, self.backup = postgres, bucket, self.folder / "backup"
        self.second = Site(self.folder / "second", name)
        self.settings = (
            *self.settings,
            f"metadataStoreUrl={postgres.url()}",
            f"storageUrl={bucket.uri()}",
            "bucketFlushIntervalMs=100",
            "loadBalancerSheddingEnabled=false",
        )

    def open(self):
        super().open()
        until(lambda: self.must("GET", "fast-writes").json()["state"] == "active", "the start of fast writes")

    def close(self, kill=False):
        if self.owner is self.second:
            assert self.metrics()[BY_ROWS] and self.second.metrics()[BY_ROWS]
            end(self.second.kill())
            self.owner = self
            # Not earlier, because a repack that is killed leaves objects with records until the next sweep.
            self.settings += ("bucketRepackIntervalSeconds=1",)
        super().close(kill)

    def register_cold_storage(self):
        self.ctl("storage", "register", COLD, "--uri", self.bucket.uri(COLD))

    def transfer(self):
        self.owner = self.second.start(*self.settings)
        until(lambda: len(self.must("GET", "brokers").json()) == 2, "the second broker")
        self.ctl("brokers", "drain", f"127.0.0.1:{self.web_port}", "--wait", timeout=2 * SECONDS)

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
    use_dummy_credentials()
    with Peers(folder) as peers:
        bucket = start(peers, MinIO(folder / "minio")).new_bucket()
        with BucketCluster(folder, name, peers.postgres(), bucket) as cluster, cluster.second:
            yield cluster
