"""An installation with what 0.4.0 was the first to store: recorded, and opened by today's build.

One broker ran on PostgreSQL and a bucket, with fast writes, the schema registry and Pulsar's transactions. It was
killed during an outage of the bucket, so only rows hold its last records. A backup of the tables lacks a change of
which the bucket has a record.
"""

import json
import subprocess

from release_bucket import REPACK, SCHEMA, SHORT_SESSION, Servers, assert_values, records  # first, for the module path

# isort: split
import release_registry
import release_shares
import release_transactions
from aftermath import load_everything
from mirroring import Log, until
from registry import RegistryBroker
from release_kafka import CONFIGS
from release_pulsar import call

FEATURES = release_registry, release_shares, release_transactions
SETTINGS = (
    SHORT_SESSION,
    "bucketFlushIntervalMs=100",  # a row has time to overtake its object
    "transactionCoordinatorEnabled=true",
)
BACKUP = "backup.sql"
POLICY, POLICY_NODE = "namespaces/public/default/maxProducersPerTopic", "/admin/policies/public/default"
BY_ROWS = 'oxbow_fast_writes_entries_total{by="row"}'


class Rows(Servers):
    archive = "rows.tar.xz"
    stored = ("east/data", "objects", "tables.sql", BACKUP)

    def __init__(self, folder):
        super().__init__(folder)
        self.broker = self.new_broker("east", RegistryBroker)
        stores = f"metadataStoreUrl={self.postgres.url(schema=SCHEMA)}", f"storageUrl={self.bucket.uri('cloud')}"
        self.settings = *SETTINGS, *stores

    def await_rows(self):
        before, probe = self.broker.metrics()[BY_ROWS], Log(self.broker, "probe")
        until(lambda: probe.write(["probe"]) and self.broker.metrics()[BY_ROWS] > before, "a write by a row")

    def fill(self):
        broker = self.start(self.broker, *self.settings, "transactionMaxTimeoutMs=0")
        Log(broker, "probe").create(1, CONFIGS)
        Log(broker, "events").create(1, CONFIGS).write(records("journal"))
        for feature in FEATURES:
            feature.fill(broker)
        self.dump(BACKUP)
        call(broker, "POST", POLICY, 7)
        self.await_rows()
        self.minio.kill()
        Log(broker, "events").write(records("row"))
        broker.kill()
        self.minio.start()

    def assert_stored(self):
        """The data has the formats that 0.4.0 introduced. No broker runs."""
        assert self.sql("SELECT version FROM oxbow_format") == "2"
        rows = bytes.fromhex(self.sql("SELECT encode(piece, 'hex') FROM oxbow_rows"))
        assert all(record.encode() in rows for record in records("row"))
        assert (self.folders_with("journal"), self.folders_with("row")) == ({"cloud/j"}, set())
        changes = (json.loads(self.bucket.get(key))["changes"] for key in self.bucket.keys("cloud/a/record-"))
        assert ("changed", POLICY_NODE) in {(change["verb"], change["path"]) for each in changes for change in each}

    def start_brokers(self):
        self.start(self.broker, *self.settings)
        self.assert_whole(resumed=False)
        assert self.broker.events("bucket.journal.rescued")

    def assert_whole(self, resumed):
        assert_values(self.broker, "events", "journal", "row", *(["later"] if resumed else []))
        assert call(self.broker, "GET", POLICY) == 7
        for feature in FEATURES:
            feature.assert_whole(self.broker, resumed)

    def resume(self):
        """Fast writes and every client continue, and a restart finds everything."""
        self.await_rows()
        Log(self.broker, "events").write(records("later"))
        for feature in FEATURES:
            feature.resume(self.broker)
        self.start(self.broker, *self.settings, REPACK)
        self.await_repacking("row")
        self.assert_whole(resumed=True)
        load_everything(self.broker)

    def restore_backup(self, recorded):
        """Instead of `open`. Returns the process of a restore that is not allowed to lose anything."""
        self.unpack(recorded, BACKUP)
        command = [*self.broker.command("clusterName=east", *self.settings), "--restore-metadata"]
        return subprocess.run(command, cwd=self.broker.folder, capture_output=True, text=True, timeout=120, check=False)
