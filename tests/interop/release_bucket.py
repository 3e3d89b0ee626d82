"""An installation with what 0.3.0 was the first to store: recorded, and opened by today's build.

The broker of the cluster "east" began with embedded metadata and an embedded store. It has moved its metadata to
PostgreSQL, writes to the bucket "cloud", and has the bucket "cold" as its cold tier. The embedded cluster "west" is the
other end of its replicator, and the source of its mirror. Both brokers were killed.

The clocks are not set back, because MinIO refuses requests with a wrong time. Nothing in the data may therefore expire.
"""

import contextlib
import json
import socket
import subprocess

from release_sites import HERE, node_of, reserve_ports, write_archive  # first: it extends the module path

# isort: split
import release_replication
import release_rescue
from aftermath import load_everything
from mirroring import Log, until
from moving import Operator
from object_stores import Bucket, MinIO, use_dummy_credentials
from oxbowd import Broker, end
from postgres import ROLE, Postgres
from release_kafka import CONFIGS, values
from release_pulsar import SEGMENT_MB, acknowledge, assert_backlog, call, connect, subscribe
from rest import topic_path

PORTS = {"minio": 27107, "postgres": 27108} | {
    f"{cluster} {protocol}": first + offset
    for cluster, first in (("east", 27110), ("west", 27113))
    for offset, protocol in enumerate(("pulsar", "web", "kafka"))
}
SETTINGS = (
    f"storeSegmentSizeMB={SEGMENT_MB}",
    "maxMessageSize=1048576",
    "managedLedgerMinLedgerRolloverTimeMinutes=0",
    "managedLedgerMaxUnackedRangesToPersistInMetadataStore=2",  # the cursor of JOBS needs a ledger
    "defaultRetentionTimeInMinutes=-1",
    "defaultRetentionSizeInMB=-1",
    f"kafkaOffsetsRetentionMinutes={2**31 - 1}",
    "bucketFlushIntervalMs=10",
    "replicatedSubscriptionsSnapshotFrequencyMillis=50",
)
REPACK = "bucketRepackIntervalSeconds=1"
SHORT_SESSION = "metadataStoreSessionTimeoutMillis=4000"  # each test waits for the recorded session to expire
NO_ROWS = "fastWritesInNewCluster=false"  # release_rows.py has those
SCHEMA = "oxbow"
MOVE = "/oxbow-move"
TIERED = {"archive": "0s", "retained": "36500d"}  # how long each topic keeps the source copies of its cold ledgers
JOBS, ACKED = "persistent://public/default/jobs", range(0, 20, 3)  # a Pulsar topic in "cloud"


def records(label):
    return [f"{label} record {number}" for number in range(10)]


def assert_values(broker, topic, *labels):
    assert [value.decode() for value in values(broker, topic)] == [each for name in labels for each in records(name)]


class Servers(contextlib.ExitStack):
    """MinIO, PostgreSQL and the brokers of a subclass. Leaving the context kills them.

    A subclass has `archive`, `stored`, `fill`, `assert_stored` and `start_brokers`.
    """

    def __init__(self, folder):
        super().__init__()
        self.folder = folder
        use_dummy_credentials()
        reserve_ports(self.enter_context(socket.socket(socket.AF_UNIX)), PORTS)
        self.minio, self.postgres = MinIO(folder / "minio"), Postgres(folder / "postgres", False)
        for server in (self.minio, self.postgres):
            server.port = PORTS[server.directory.name]
            self.callback(server.kill)
        self.minio.url = f"http://{self.minio.address}"
        self.bucket = Bucket(self.minio, "recorded")

    def new_broker(self, name, kind=Broker):
        broker = self.enter_context(kind(self.folder / name, HERE / "data"))
        broker.port, broker.web_port, broker.kafka_port = (PORTS[f"{name} {to}"] for to in ("pulsar", "web", "kafka"))
        broker.ready_seconds = broker.http_seconds = 120
        return broker

    def start(self, broker, *settings):
        """Stops the broker first if it runs."""
        end(broker)
        broker.folder.mkdir(exist_ok=True)
        with contextlib.chdir(broker.folder):
            return broker.start(*SETTINGS, f"clusterName={broker.folder.name}", *settings)

    def start_stores(self):
        self.minio.launch()
        self.postgres.create()
        self.minio.wait_ready().create_bucket(self.bucket.name)

    def sql(self, statement):
        return self.postgres.sql(f"SET search_path = {SCHEMA}", statement, user=ROLE)

    def node(self, path):
        return bytes.fromhex(self.sql(f"SELECT encode(value, 'hex') FROM oxbow_nodes WHERE path = '{path}'"))

    def folders_with(self, label):
        """The folders whose objects hold these records, such as "cloud/j" for the journal and "cloud/c" for chunks."""
        wanted, keys = [each.encode() for each in records(label)], self.bucket.keys()
        found = set()
        for key in filter(keys.get, keys):
            with contextlib.suppress(AssertionError):  # a broker has deleted it meanwhile
                data = self.bucket.get(key)
                found |= {"/".join(key.split("/")[:2]) for record in wanted if record in data}
        return found

    def await_repacking(self, label):
        until(lambda: self.folders_with(label) == {"cloud/c"}, f"the repacking of the {label} records")

    def dump(self, name):
        self.postgres.tool("pg_dump", "--no-owner", f"--file={self.folder / name}", user=ROLE)

    def record(self, out):
        self.start_stores()
        self.fill()
        self.assert_stored()
        self.dump("tables.sql")
        for key in self.bucket.keys():
            (file := self.folder / "objects" / key).parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(self.bucket.get(key))
        write_archive(out / self.archive, self.folder, self.stored)

    def unpack(self, recorded, dump):
        subprocess.run(["tar", "-xf", recorded / self.archive, "--no-same-owner", "-C", self.folder], check=True)
        self.start_stores()
        for file in filter(lambda path: path.is_file(), (self.folder / "objects").rglob("*")):
            self.bucket.put(str(file.relative_to(self.folder / "objects")), file.read_bytes())
        self.postgres.tool("psql", "-Xq1", "-vON_ERROR_STOP=1", f"--file={self.folder / dump}", user=ROLE)

    def open(self, recorded):
        self.unpack(recorded, "tables.sql")
        # A dump is small, and any version of PostgreSQL loads it. This makes its tables pass for the original ones.
        self.sql("UPDATE oxbow_head SET table_id = tableoid; UPDATE oxbow_sessions SET table_id = tableoid")
        self.assert_stored()
        self.start_brokers()
        return self


class Buckets(Servers):
    archive = "buckets.tar.xz"
    stored = ("east/data", "west/data", "objects", "tables.sql")

    def __init__(self, folder):
        super().__init__(folder)
        self.east, self.west = map(self.new_broker, ("east", "west"))

    def write_ledger(self, topic, label):
        Log(self.east, topic).write(records(label))
        call(self.east, "PUT", f"{topic_path(topic)}-partition-0/unload")  # closes the ledger

    def await_cold_tier(self):
        """The cold tier looks for ledgers at the start and after a new rule, but otherwise only once a minute."""
        until(lambda: all(map(self.is_cold, TIERED)), "the move to the cold tier")
        until(lambda: Operator(self.east).place("default")["copies"] == 1, "the deletion of the source copy")
        until(lambda: "tiering" in Operator(self.east).status(), "the cold tier's report")

    def is_cold(self, topic):
        ledgers = call(self.east, "GET", f"{topic_path(topic)}-partition-0/internalStats")["ledgers"]
        return all(ledger["offloaded"] for ledger in ledgers if ledger["entries"])

    def publish_jobs(self, numbers):
        with connect(self.east) as client:
            producer = client.create_producer(JOBS)
            for number in numbers:
                producer.send(b"%d" % number)

    def fill_cold_tier(self):
        for topic, keep in TIERED.items():
            Log(self.east, topic).create(1, CONFIGS)
            self.write_ledger(topic, topic)
            self.east.ctl("storage", "tier", "cold", "--topic", topic, "--after", "0s", "--keep", keep)
        self.await_cold_tier()

    def fill(self):
        east, west = self.start(self.east, REPACK, NO_ROWS), self.start(self.west)
        for name in ("cloud", "cold"):
            east.ctl("storage", "register", name, "--uri", self.bucket.uri(name))
        self.fill_cold_tier()
        Operator(east).switch("cloud")
        Log(east, "events").create(1, CONFIGS).write(records("repacked"))
        self.publish_jobs(range(10))
        self.await_repacking("repacked")
        east.ctl("metadata", "move", self.postgres.url(schema=SCHEMA), "--wait", "--hold-timeout", "10s")
        self.start(east, SHORT_SESSION)
        release_rescue.fill(east, west)
        self.publish_jobs(range(10, 20))
        with connect(east) as client:
            acknowledge(subscribe(client, JOBS, "s"), 20, ACKED)
        call(east, "PUT", f"{topic_path(JOBS)}/unload")  # stores the cursor
        release_replication.fill(east, west)
        Log(east, "events").write(records("journal"))
        east.kill()

    def assert_stored(self):
        """The data has each format that 0.3.0 introduced. No broker runs."""
        places = {"journal": {"cloud/j"}, "repacked": {"cloud/c"}} | {topic: {"cold/c"} for topic in TIERED}
        assert {label: self.folders_with(label) for label in places} == places
        assert self.sql("SELECT version FROM oxbow_format") == "1"
        moves = map(json.loads, (node_of(self.east, MOVE), self.node(MOVE)))
        assert [(move["format"], move["state"]) for move in moves] == [(1, "moved"), (1, "completed")]
        release_rescue.assert_stored(self.node(release_rescue.PLAN))
        release_replication.assert_stored(self.node)

    def assert_whole(self, resumed):
        east, later = self.east, ["later"] if resumed else []
        assert call(east, "GET", "metadata/move")["url"] == self.postgres.url(schema=SCHEMA)
        assert Operator(east).active() == "cloud"
        assert_values(east, "events", "repacked", "journal", *later)
        for topic in TIERED:
            assert_values(east, topic, topic, *(["cold again"] if resumed else []))
            assert self.is_cold(topic)
        assert Operator(east).place("default")["copies"] == 1
        with connect(east) as client:
            assert_backlog(client, JOBS, "s", 30 if resumed else 20, ACKED)
        release_rescue.assert_whole(east, resumed)

    def start_brokers(self):
        """Checks each cluster alone first, because their replicators change the recorded state when they meet."""
        release_replication.assert_behind(self.start(self.west))
        end(self.west)
        self.start(self.east)  # with its old settings, so it must follow the metadata
        self.assert_whole(resumed=False)
        release_replication.assert_ahead(self.east)
        self.start(self.west)

    def resume(self):
        """Every client continues, the journal is repacked, and a restart on the new settings finds everything."""
        east, west = self.east, self.west
        release_replication.resume(east, west)
        release_rescue.resume(east)
        Log(east, "events").write(records("later"))
        self.publish_jobs(range(20, 30))
        for topic in TIERED:
            self.write_ledger(topic, "cold again")
        printed = east.ctl("metadata", "status").stdout.splitlines()
        settings = [line for line in printed if line.startswith(("metadataStoreUrl=", "storageUrl="))]
        assert not self.start(east, REPACK, *settings).events("oxbowd.metadata.followed")
        self.await_repacking("journal")
        self.await_cold_tier()
        self.assert_whole(resumed=True)
        release_replication.assert_whole(east, west)
        load_everything(east)

    def stop(self):
        end(self.east)
        end(self.west)
