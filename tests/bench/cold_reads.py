"""Kafka's Java consumer reads what no cache holds, from a bucket that takes 100 ms for a PUT and 30 ms for a GET.

Parts:
  ledgers  the first record of a partition with 1,100 ledgers of 200-byte records, after a restart
  moved    1,000 partitions with 240 MB that is not repacked, after all bundles have changed among three brokers
  search   offsetsForTimes for the middle of each of such partitions
  lagging  100 partitions with 5 MB each, repacked, after a restart

The metadata is in PostgreSQL, 1 ms away. Settings and delays differ from the defaults only while data is being aged.
The exit status is 1 if a target is missed.
"""

import argparse
import json
import random
import subprocess
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers")]
from beside_pulsar import Bench, Results  # noqa: E402
from brokers import Member  # noqa: E402
from confluent_kafka.admin import AdminClient, NewTopic  # noqa: E402
from deviations import Needed  # noqa: E402
from object_stores import use_dummy_credentials  # noqa: E402
from setups import DELAYS, MemoryCluster, java_client  # noqa: E402
from transfers import progress  # noqa: E402
from waiting import wait_for  # noqa: E402

TOPIC = "cold"
RECORD_BYTES = 4096
MOVED_RECORDS = 60  # of each partition
LEDGER_FOR_EACH = "managedLedgerMaxEntriesPerLedger=1", "managedLedgerMinLedgerRolloverTimeMinutes=0"


class ColdCluster(MemoryCluster):
    """A cluster with one topic. Its bucket and its database answer at once until `slow_down`."""

    def __init__(self, java: subprocess.Popen[str], *settings: str) -> None:
        super().__init__(*settings, delays={"database": 0})
        self.java, self.bucket.delays = java, dict.fromkeys(DELAYS, 0.0)

    def slow_down(self) -> None:
        self.bucket.delays = DELAYS
        self.delay(database=0.001)

    def create_topic(self, partitions: int) -> None:
        admin = AdminClient({"bootstrap.servers": self.running()[0].bootstrap})
        admin.create_topics([NewTopic(TOPIC, partitions)])[TOPIC].result()

    def run(self, *words: object) -> Results:
        """Gives ColdReads.java a line, and adds what the brokers have fetched meanwhile to its answer."""
        gets, fetched = self.bucket.requests["GET"], self.bucket.bytes["GET"]
        print(self.running()[0].bootstrap, TOPIC, *words, file=self.java.stdin, flush=True)
        line = self.java.stdout.readline()
        assert line, "the client has failed"
        progress(f"{words[0]}: {line.strip()}")
        costs = {"gets": self.bucket.requests["GET"] - gets, "fetched": self.bucket.bytes["GET"] - fetched}
        return json.loads(line) | costs

    def start_writer(self, partitions: int, *settings: str) -> Member:
        (broker,) = self.start(1, "bucketFlushIntervalMs=5", *settings)
        self.create_topic(partitions)
        return broker

    def repack_and_restart(self) -> None:
        """The leader repacks the journal of a broker that has stopped, all at once and so into full blocks."""
        self.stop()
        self.start(1, "bucketRepackIntervalSeconds=1")
        wait_for(lambda: not self.bucket.megabytes("oxbow/j/"), "the journal is repacked", 120)
        self.stop()
        self.slow_down()
        self.start(1)

    def write_and_move(self, partitions: int) -> None:
        members = self.start(3)
        self.create_topic(partitions)
        self.slow_down()
        self.run("write", MOVED_RECORDS, RECORD_BYTES, 5 * partitions)
        names = (f"persistent://public/default/{TOPIC}-partition-{index}" for index in range(partitions))
        choose = random.Random(1).choice
        for name in {self.bundle(name): name for name in names}.values():
            owner = self.owner(name)
            self.move(name, choose([member for member in members if member is not owner]))
        assert not self.bucket.megabytes("oxbow/c/"), "the repack has come too early"


def add_row(bench: Bench, what: str, value: float, most: float, got: Results) -> None:
    costs = f"{got['gets']:,} GETs and {got['fetched'] / 1e6:,.1f} MB in {got['seconds']:.1f} s"
    bench.row(what, f"<= {most}", f"{value:.2f}", value <= most, costs)


def ledgers(bench: Bench, cluster: ColdCluster, count: int) -> None:
    broker, records = cluster.start_writer(1, *LEDGER_FOR_EACH), 0
    missing = count
    while missing > 0:  # a ledger can get a second record while its rollover is under way
        cluster.run("write", missing, 200, 0)
        records += missing
        stats = broker.must("GET", f"persistent/public/default/{TOPIC}-partition-0/internalStats").json()
        missing = count - len(stats["ledgers"])
    cluster.repack_and_restart()
    got = cluster.run("read", records)
    add_row(bench, f"first record of {count:,} small ledgers, s", got["first"], 2, got)


def moved(bench: Bench, cluster: ColdCluster, count: int) -> None:
    cluster.write_and_move(count)
    got = cluster.run("read", MOVED_RECORDS)
    add_row(bench, f"{count:,} moved partitions: bytes fetched for each", got["fetched"] / got["bytes"], 2, got)


def search(bench: Bench, cluster: ColdCluster, count: int) -> None:
    cluster.write_and_move(count)
    got = cluster.run("search", MOVED_RECORDS)
    add_row(bench, f"{count:,} moved partitions: offsetsForTimes, s", got["seconds"], 5, got)


def lagging(bench: Bench, cluster: ColdCluster, count: int) -> None:
    records = 5_000_000 // RECORD_BYTES
    cluster.start_writer(
        count, Needed("fastWritesInNewCluster=false", "it measures only reads, of what uploads have written")
    )
    cluster.run("write", records, RECORD_BYTES, 1_000_000)
    cluster.repack_and_restart()
    got = cluster.run("read", records)
    add_row(bench, f"{count:,} lagging partitions: bytes fetched for each", got["fetched"] / got["bytes"], 1.5, got)


def main() -> None:
    parts = {"moved": (moved, 1000), "search": (search, 1000), "lagging": (lagging, 100), "ledgers": (ledgers, 1100)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=parts, default=list(parts))
    parser.add_argument("--scale", type=float, default=1, help="factor for the numbers of partitions and ledgers")
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE", help="a setting of the brokers")
    bench = Bench(parser.parse_args())
    with java_client("ColdReads.java") as java:  # its download may need the proxy settings, which the next line removes
        use_dummy_credentials()
        for name in bench.args.parts:
            measure, count = parts[name]
            with ColdCluster(java, *bench.args.set) as cluster:
                measure(bench, cluster, round(count * bench.args.scale))
    bench.report()


if __name__ == "__main__":
    main()
