"""An installation with what 0.5.0 was the first to store: recorded, and opened by today's build.

The broker "east" ran on PostgreSQL and a bucket. It has a partition with an anchor, one with a merged chunk, and one
with a compressed list of ledgers. Its mirror writes back to the embedded cluster "west". Both brokers were killed.
A backup of the tables is older than the anchor and the merge.
"""

import contextlib
import json

# First, for the module path.
from release_bucket import NO_ROWS, REPACK, SCHEMA, SHORT_SESSION, Servers, assert_values, records

# isort: split
import release_write_back
from binaries import run
from mirroring import Log, until
from oxbowd import end
from padding import MAGIC, padded_node
from release_kafka import CONFIGS, messages
from release_pulsar import call, connect
from release_sites import version_of
from rest import topic_path

BACKUP, NOTES = "backup.sql", "notes.json"
ANCHORED, MERGED, LONG = "damaged", "slow", "long"
CHUNKS = "first chunk", "second chunk"
GUARDED_ZSTD = 80  # src/wire/mldata.h
LONG_BYTES = 4_300_000  # more than a node can hold


def partition_path(topic):
    return f"{topic_path(topic)}-partition-0"


def node_path(topic):
    return f"/managed-ledgers/public/default/persistent/{topic}-partition-0"


class History(Servers):
    archive = "history.tar.xz"
    stored = ("east/data", "west/data", "objects", "tables.sql", BACKUP, NOTES)

    def __init__(self, folder):
        super().__init__(folder)
        self.east, self.west = map(self.new_broker, ("east", "west"))
        stores = f"metadataStoreUrl={self.postgres.url(schema=SCHEMA)}", f"storageUrl={self.bucket.uri('cloud')}"
        self.settings = SHORT_SESSION, NO_ROWS, *stores  # rows would hold the records that ANCHORED must lose
        self.from_0_6_0 = True

    def open(self, recorded):
        self.from_0_6_0 = version_of(recorded) >= (0, 6, 0)
        return super().open(recorded)

    def notes(self):
        """What the release did: the `anchor`'s ledger and offset, and the `sources` of the merged chunk."""
        return json.loads((self.folder / NOTES).read_text())

    def last_ledger(self, topic):
        return call(self.east, "GET", f"{partition_path(topic)}/internalStats")["ledgers"][-1]["ledgerId"]

    def publish(self, label):
        """Pulsar's messages carry no Kafka offsets, so they depend on the anchor."""
        with connect(self.east) as client:
            producer = client.create_producer(ANCHORED)
            for record in records(label):
                producer.send(record.encode())

    def chunks_with(self, label):
        keys = self.bucket.keys("cloud/c/")
        found = set()
        for key in filter(keys.get, keys):
            with contextlib.suppress(AssertionError):  # a broker has deleted it meanwhile
                if records(label)[0].encode() in self.bucket.get(key):
                    found.add(key)
        return found

    def is_merged(self):
        first, second = map(self.chunks_with, CHUNKS)
        return len(first) == 1 and first == second

    def fill_chunks(self):
        """Returns the keys of two small chunks of the open ledger."""
        log = Log(self.east, MERGED).create(1, CONFIGS)
        for label in CHUNKS:
            log.write(records(label))
            self.await_repacking(label)
        return [key for label in CHUNKS for key in self.chunks_with(label)]

    def lose_records(self):
        """Kills the broker, and deletes its last journal objects."""
        log = Log(self.east, ANCHORED).create(1, CONFIGS).write(records("kept"))
        kept = self.bucket.keys("cloud/j/").keys()
        self.dump(BACKUP)
        log.write(records("lost"))
        self.east.kill()
        for key in self.bucket.keys("cloud/j/").keys() - kept:
            self.bucket.delete(key)

    def fill_anchor(self):
        self.east.ctl("storage", "give-up", "default", "--accept-loss")
        offset = Log(self.east, ANCHORED).offset()
        self.publish("anchored")
        return self.last_ledger(ANCHORED), offset

    def fill_long_list(self):
        """One padded ledger stands for many. The padding uses zlib, so a node with zstd is the release's own."""
        log, path = Log(self.east, LONG).create(1, CONFIGS).write(records("padded")), node_path(LONG)
        call(self.east, "PUT", f"{partition_path(LONG)}/unload")
        log.write(records("plain"))
        end(self.east)
        value = padded_node(self.node(path), LONG_BYTES).hex()
        self.sql(f"UPDATE oxbow_nodes SET value = decode('{value}', 'hex') WHERE path = '{path}'")
        self.start(self.east, *self.settings)
        log.write(records("compressed"))

    def fill(self):
        east = self.start(self.east, *self.settings, REPACK)
        sources = self.fill_chunks()
        self.start(east, *self.settings)
        self.lose_records()
        self.start(east, *self.settings)
        (self.folder / NOTES).write_text(json.dumps({"sources": sources, "anchor": self.fill_anchor()}))
        assert not self.is_merged(), "the backup must lack the merge"
        self.start(east, *self.settings, REPACK)
        until(self.is_merged, "the merge")
        self.fill_long_list()
        release_write_back.fill(east, self.start(self.west))
        east.kill()

    def assert_stored(self):
        """The data has each format that 0.5.0 introduced. No broker runs."""
        (ledger, offset), sources = self.notes()["anchor"], set(self.notes()["sources"])
        anchor, node = f"{ledger}:{offset}".encode(), self.node(node_path(ANCHORED))
        assert b"oxbow.anchors" in node and anchor in node and anchor.hex() not in (self.folder / BACKUP).read_text()
        amendments = (self.bucket.get(key) for key in self.bucket.keys(f"cloud/c/{ledger}-") if "/custom-" in key)
        assert any(b"kafka/anchor" in each and anchor in each for each in amendments)
        assert len(sources) == len(CHUNKS) and self.is_merged() and not sources & self.bucket.keys().keys()
        self.assert_compressed()
        release_write_back.assert_stored(self.node(release_write_back.PLAN), self.from_0_6_0)

    def assert_compressed(self):
        node = self.node(node_path(LONG))
        assert (node[:2], node[7]) == (MAGIC, GUARDED_ZSTD)

    def assert_anchored(self, *later):
        after = [record for label in ("anchored", *later) for record in records(label)]
        wanted = [*enumerate(records("kept")), *enumerate(after, self.notes()["anchor"][1])]
        assert [(message.offset(), message.value().decode()) for message in messages(self.east, ANCHORED)] == wanted

    def assert_merged_records(self, *later):
        assert_values(self.east, MERGED, *CHUNKS, *later)

    def assert_whole(self, resumed):
        later = ["later"] if resumed else []
        self.assert_anchored(*later)
        self.assert_merged_records(*later)
        assert_values(self.east, LONG, "padded", "plain", "compressed", *later)
        release_write_back.assert_whole(self.east, self.west, resumed)

    def start_brokers(self):
        release_write_back.assert_behind(self.start(self.west))
        self.start(self.east, *self.settings)
        self.assert_whole(resumed=False)

    def resume(self):
        """Every client continues, and a restart finds everything."""
        self.publish("later")
        for topic in (MERGED, LONG):
            Log(self.east, topic).write(records("later"))
        release_write_back.resume(self.east, self.west, self.from_0_6_0)
        self.start(self.east, *self.settings)
        self.assert_whole(resumed=True)
        self.assert_compressed()
        (bad,) = call(self.east, "GET", "bookie-clusters/verify/default")["bad"]  # it also names what was given up
        assert node_path(ANCHORED).endswith(bad["topic"]) and bad["ledger"] < self.notes()["anchor"][0], bad

    def restore_backup(self, recorded):
        """Instead of `open`."""
        self.unpack(recorded, BACKUP)
        _, *arguments = self.east.command("clusterName=east", *self.settings)
        run("oxbowd", *arguments, "--restore-metadata", "--accept-loss", cwd=self.east.folder)
        self.start(self.east, *self.settings)

    def stop(self):
        end(self.east)
        end(self.west)
