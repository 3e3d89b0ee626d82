"""Brokers with their metadata in PostgreSQL and their ledgers in MinIO, behind the delaying proxy of buckets.py.

transfer  the pause of a transfer of all bundles, on PostgreSQL and on ZooKeeper
failover  from the request to promote a synchronous standby until every producer has a receipt again
recovery  from the request to promote an asynchronous standby until each of 1,000 Kafka partitions of three brokers has
          acknowledged a record: with and without lost commits, and with and without the loss of a broker
takeover  from the freeze of a broker until each of its active topics has stored a message again
crash     from kill -9 of the busiest of three brokers until each of 1,000 Kafka partitions has acknowledged a record
move      the pause while one broker's metadata moves from the embedded store to PostgreSQL, ZooKeeper and PostgreSQL
latency   10 MB/s to 1,000 Kafka partitions of three brokers, each with a consumer, with and without fast writes

A pause is the longest time between two receipts of one producer of the stock Go client. PostgreSQL has a standby only
in the parts failover, recovery, crash and latency. The exit status is 1 if a target is missed.
"""

import argparse
import contextlib
import itertools
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers", "cluster")]
sys.path.append(str(Path(__file__).resolve().parents[1] / "kafka"))
import crashes  # noqa: E402
import promotions  # noqa: E402
import steal  # noqa: E402
import transfers  # noqa: E402
from beside_pulsar import wait_until_idle  # noqa: E402
from brokers import Member  # noqa: E402
from buckets import CACHE, measure_latency  # noqa: E402
from cluster import Cluster  # noqa: E402
from object_stores import use_dummy_credentials  # noqa: E402
from report import Median, Report  # noqa: E402
from setups import BenchCluster, MemoryCluster, MinioCluster  # noqa: E402
from switching import KEEP, fill_topics  # noqa: E402
from transfers import Result, progress, record_pauses, start_client, window  # noqa: E402
from waiting import wait_for  # noqa: E402

Client = subprocess.Popen[str]
ACTIVE = [f"persistent://public/default/t{number}" for number in range(20)]  # each has a producer and a consumer
RATE = 1000  # messages per second, in all
PATIENCE_SECONDS = 120
BUCKET_PACE = "fastWritesInNewCluster=false"  # as on ZooKeeper, and during a fall-back


class Servers(MinioCluster):
    """The stores that the clusters of one part share. It has no brokers of its own."""

    names = (f"cluster{number}" for number in itertools.count())

    def new_schema(self) -> str:
        return self.postgres.url(schema=next(self.names))

    @contextlib.contextmanager
    def cluster(self, count: int, url: str | None, *settings: str, **options: Any) -> Iterator[Cluster]:
        """New brokers with a prefix of their own in the bucket. `url` is the builder's `metadata`."""
        storage = self.bucket.uri(next(self.names), endpoint=self.proxy.url)
        with BenchCluster(*settings, metadata=url, storage=storage, **options) as cluster:
            cluster.start(count)
            yield cluster


def gather(cluster: Cluster) -> list[transfers.Node]:
    """Gives all bundles to the first broker, and returns the brokers."""
    for topic in ACTIVE:
        cluster.move(topic, cluster.members[0])
    return list(cluster.members)


def await_receipts(client: Client) -> None:
    """Waits until every producer has had a receipt since the last window."""
    waiting = set(range(len(ACTIVE)))

    def have_all() -> bool:
        waiting.difference_update(i for i, seen in enumerate(window(client, 0)) if seen["Receipts"]["LongestMs"])
        return not waiting

    wait_for(have_all, "a receipt for every producer", PATIENCE_SECONDS, 0.02)


@contextlib.contextmanager
def publishing(broker: transfers.Node) -> Iterator[Client]:
    with start_client(broker, ACTIVE, RATE) as client:
        await_receipts(client)
        window(client, 1)
        yield client


def transfer(report: Report, args: argparse.Namespace, servers: Servers) -> None:
    servers.proxy.delays.clear()
    settings = BUCKET_PACE, "bucketFlushIntervalMs=10", "loadBalancerEnabled=false"
    urls = {"PostgreSQL": servers.new_schema(), "ZooKeeper": f"zk:{servers.peers.zookeeper().address}/oxbow"}
    sides = {name: gather(servers.enter_context(servers.cluster(2, url, *settings))) for name, url in urls.items()}
    results = {name: Result() for name in sides}
    idle = [f"persistent://public/default/t{number}" for number in range(len(ACTIVE), args.partitions)]
    times = [values for result in results.values() for values in result.times]
    for number in itertools.chain([-1], steal.rounds(args.rounds, *times)):  # the first round warms up
        for name, nodes in sides.items():
            transfers.load_topics(nodes[0], idle)
            with publishing(nodes[0]) as client:
                transfers.measure_move(client, nodes, RATE, results[name] if number >= 0 else Result())
    pauses = {name: Median(result.longest_ms) for name, result in results.items()}
    for name, result in results.items():
        what = f"transfer of {args.partitions:,} topics on {name}: longest pause"
        report.line(what, pauses[name], "ms", None, f"{max(result.calm_ms):.0f} ms without a transfer")
        report.line("  failed sends, and topics still paused after 10 s", result.failed + result.stalled, "", 1)
    report.line("transfer: PostgreSQL against ZooKeeper", pauses["PostgreSQL"] / pauses["ZooKeeper"], "times", 2)


def failover(report: Report, args: argparse.Namespace, servers: Servers) -> None:
    pair = [servers.postgres, servers.peers.postgres_standby(servers.postgres)]

    def measure(client: Client, fault: str) -> float:
        primary, standby = pair
        getattr(primary, fault)()
        time.sleep(0.5)
        began = time.monotonic()
        standby.promote()
        window(client, 0)  # takes the receipts of the old primary's commits
        await_receipts(client)
        seconds = time.monotonic() - began
        primary.follow(standby)
        pair.reverse()
        window(client, 1)
        await_receipts(client)
        return seconds

    with servers.cluster(3, pair[0].url(pair[1])) as cluster, publishing(cluster.members[0]) as client:
        for fault in ("kill", "freeze"):
            seconds = Median(steal.each(args.rounds, measure, client, fault))
            report.line(f"promotion after a {fault} of the primary: writes resume", seconds, "s", 5)


def recovery(report: Report, args: argparse.Namespace, servers: Servers) -> None:
    def measure(case: promotions.Case) -> float:
        with servers.cluster(3, None, standby=True, synchronous=False) as cluster:
            return promotions.measure(case, args, cluster, cluster.postgres, cluster.standby)

    for case in (promotions.CASES[name] for name in args.cases):
        seconds = Median(steal.each(args.rounds, measure, case))
        report.line(f"{args.partitions:,} partitions, {case.title}: writes resume", seconds, "s", case.limit_seconds)


def takeover(report: Report, args: argparse.Namespace, servers: Servers) -> None:
    session = f"metadataStoreSessionTimeoutMillis={args.session * 1000}"

    def measure() -> float:
        with servers.cluster(2, servers.new_schema(), session) as cluster:
            owner, heir = gather(cluster)
            return transfers.takeover_seconds(owner, heir, ACTIVE, RATE, freeze=True)

    what = f"freeze of a broker with a session of {args.session} s: writes resume"
    report.line(what, Median(steal.each(args.rounds, measure)), "s", args.session + 10)


def crash(report: Report, args: argparse.Namespace, servers: Servers) -> None:
    url = servers.postgres.url(servers.peers.postgres_standby(servers.postgres))

    def measure() -> crashes.Outcome:
        servers.postgres.sql("DROP SCHEMA IF EXISTS oxbow CASCADE")
        with MemoryCluster(*args.settings, metadata=url) as cluster:
            cluster.start(3)
            return crashes.measure(args, cluster, cluster.bucket, servers.postgres)

    resumed, read = map(Median, zip(*steal.each(args.rounds, measure), strict=True))
    what = f"{args.partitions:,} partitions, kill -9 after {args.age:g} s: writes resume"
    report.line(what, resumed, "s", 3 if args.partitions <= 1000 else None)
    report.line("  reading all records afterwards", read, "s")


class Moved(NamedTuple):
    seen: Result
    seconds: float
    status: dict[str, Any]
    loaded: int  # topics, after the move


def move_once(broker: Member, client: Client, url: str) -> Moved:
    window(client, 0)
    seen = Result(calm_ms=[topic["Receipts"]["LongestMs"] for topic in window(client, 3)])
    began = time.monotonic()
    broker.ctl("metadata", "move", url, "--wait", timeout=None)
    seconds = time.monotonic() - began
    time.sleep(3)  # the broker now reads again what it watches, and a pause from that counts too
    record_pauses(client, seen, PATIENCE_SECONDS)
    progress(f"moved in {seconds:.1f} s, with a pause of {seen.longest_ms[0]:.0f} ms")
    loaded = int(broker.metrics()["pulsar_broker_topics_count"])
    return Moved(seen, seconds, broker.must("GET", "metadata/move").json()["move"], loaded)


def move(report: Report, args: argparse.Namespace, servers: Servers) -> None:
    zookeeper = servers.peers.zookeeper()
    settings = "bucketRepackIntervalSeconds=86400", "exposeTopicLevelMetricsInPrometheus=false"
    steps = list(itertools.pairwise(("embedded", "PostgreSQL", "ZooKeeper", "PostgreSQL")))

    def chain(topics: int) -> list[Moved]:
        urls = servers.new_schema(), f"zk:{zookeeper.address}/{next(servers.names)}", servers.new_schema()
        with servers.cluster(1, "", *KEEP, *settings) as cluster:
            progress(f"creating {topics:,} topics with one message each")
            fill_topics(broker := cluster.members[0], topics, at_once=2500)
            progress("moving")
            with publishing(broker) as client:
                return [move_once(broker, client, url) for url in urls]

    for topics in args.topics:
        for (source, target), moved in zip(steps, steal.each(1, chain, topics)[0], strict=True):
            seen, limit = moved.seen, 2000 if topics <= 10_000 else 5000
            what = f"{topics:,} topics, {source} to {target}: longest pause"
            report.line(what, seen.longest_ms[0], "ms", limit, f"{max(seen.calm_ms):.0f} ms without a move")
            size = f"{moved.status['nodes']:,} nodes, {moved.loaded:,} loaded topics"
            report.line("  duration", moved.seconds, "s", None, f"{size}, calls held for {moved.status['holdMs']} ms")
            report.line("  failed sends, and topics that stay paused", seen.failed + seen.stalled, "", 1)


def latency(report: Report, args: argparse.Namespace, servers: Servers) -> None:
    standby = servers.peers.postgres_standby(servers.postgres)
    servers.proxy.slow_puts = args.slow_puts
    for settings in ([], [BUCKET_PACE]):
        url = servers.postgres.url(standby, schema=next(servers.names))
        with servers.cluster(3, url, *KEEP, CACHE, *settings) as cluster:
            measure_latency(report, args, cluster.members[0])


def main() -> None:
    parts = {part.__name__: part for part in (transfer, failover, recovery, takeover, crash, latency, move)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=parts, default=list(parts))
    parser.add_argument("--rounds", type=int, default=3, help="of every part but move")
    parser.add_argument("--topics", type=int, nargs="+", default=[10_000, 100_000], help="move: the sizes")
    parser.add_argument("--partitions", type=int, default=1000, help="of Kafka; for transfer, the topics")
    parser.add_argument("--cases", nargs="+", choices=promotions.CASES, default=promotions.CASES, help="of recovery")
    parser.add_argument("--age", type=float, default=5, help="recovery, crash: seconds of writing before the fault")
    parser.add_argument("--pause", type=int, default=250, help="recovery, crash: ms between a partition's records")
    parser.add_argument("--settings", nargs="+", default=[], metavar="NAME=VALUE", help="crash: for the brokers")
    parser.add_argument("--seconds", type=float, default=15, help="latency: the length of a round")
    parser.add_argument("--slow-puts", type=float, default=0, help="latency: the share of PUTs that take a second")
    parser.add_argument("--session", type=int, default=10, help="takeover: the session timeout, in seconds")
    args, report = parser.parse_args(), Report()
    transfers.client_program()  # its download may need the proxy settings, which the next line removes
    use_dummy_credentials()
    for part in args.parts:
        progress(f"part {part}")
        with Servers() as servers:
            wait_until_idle()
            parts[part](report, args, servers)
    sys.exit(report.missed > 0)


if __name__ == "__main__":
    main()
