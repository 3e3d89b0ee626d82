"""Three brokers with thousands of active partitions, and a Java producer that writes 1 KiB to each in turn.

The brokers and the producer have their default settings. PostgreSQL is 1 ms away, and the bucket takes 100 ms for a PUT
and 30 ms for a GET.

Parts:
  latency  the median at 1,000 records/s, with all partitions and with a tenth of them
  client   only on request: the same against a null server, which shows the producer's own share
  kill     the slowest send after kill -9 of the broker with the most partitions
  restart  the slowest send during a rolling restart, and until the brokers have even shares again
  long     only on request: p99 at 10 MB/s with repacks and rollovers, and that of three Kafka brokers afterwards.
           15 minutes need 13 GB of memory for the bucket, and 28 GB of disk for Kafka.
  requests only on request: the bucket's requests and their price at that load, with default configs and a consumer,
           during ten minutes in which each broker repacks once

To save time, `brokers balance` starts the moves that the balancer would start within a minute.
Each step prints what it has cost. The exit status is 1 if a target is missed.
"""

import argparse
import collections
import contextlib
import resource
import statistics
import sys
import time
from collections.abc import Iterator
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers")]
import jvm  # noqa: E402
from beside_kafka import write_to_each  # noqa: E402
from beside_pulsar import cpu_seconds, null_server  # noqa: E402
from brokers import Member  # noqa: E402
from buckets import DOLLARS_PER_MILLION, MONTH_SECONDS  # noqa: E402
from confluent_kafka import TopicPartition  # noqa: E402
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec  # noqa: E402
from fast_writes import family_cpu_seconds  # noqa: E402
from kafka_as_shipped import start_kafka_cluster  # noqa: E402
from metadata_link import MetadataLink  # noqa: E402
from object_stores import use_dummy_credentials  # noqa: E402
from receipts import Receipts, producing  # noqa: E402
from records import assigned  # noqa: E402
from report import Report  # noqa: E402
from setups import MemoryCluster, new_peers  # noqa: E402
from transfers import progress  # noqa: E402

TOPIC = "wide"
LONG_SAMPLE = 7  # a prime, so that the sampled records cover all partitions
REPACK_SECONDS = 600  # the default of bucketRepackIntervalSeconds
REPACK_LEAD_SECONDS = 180  # before the count begins, so that the first repacks end within it
Span = tuple[float, float]


def admin_of(bootstrap: str) -> AdminClient:
    return AdminClient({"bootstrap.servers": bootstrap, "log_level": 0})


def create(bootstrap: str, partitions: int, config: dict[str, str]) -> None:
    admin = admin_of(bootstrap)
    admin.create_topics([NewTopic(TOPIC, partitions, config=config)])[TOPIC].result()
    write_to_each(bootstrap, [TOPIC], partitions)


class WideCluster(MemoryCluster):
    def __init__(self, args: argparse.Namespace) -> None:
        super().__init__(*args.set)
        self.args, self.spans = args, dict[str, Span]()

    def begin(self, partitions: int, config: dict[str, str] | None = None) -> None:
        self.partitions, self.link = partitions, self.enter_context(MetadataLink(self.postgres.port))
        self.link.delay = 0.001
        url = self.postgres.url(sslmode="disable", gssencmode="disable")
        self.start(3, f"metadataStoreUrl={url.replace(self.postgres.address, self.link.address)}")
        self.bootstrap = self.client().bootstrap
        create(self.bootstrap, partitions, config or {})

    def shares(self) -> dict[Member, int]:
        """How many partitions each broker leads."""
        metadata = admin_of(self.running()[0].bootstrap).list_topics(TOPIC, 60)
        leaders = collections.Counter(each.leader for each in metadata.topics[TOPIC].partitions.values())
        by_port = {broker.port: leaders[node] for node, broker in metadata.brokers.items()}
        return {member: by_port.get(member.kafka_port, 0) for member in self.running()}

    def await_even_shares(self) -> None:
        """Until each broker is within a fifth of the mean, and nothing has moved for two seconds."""
        deadline, before = time.monotonic() + self.args.share_seconds, None
        while time.monotonic() < deadline:
            shares = list(self.shares().values())
            if shares == before and all(abs(share / statistics.mean(shares) - 1) <= 0.2 for share in shares):
                return
            before = shares
            if not self.args.unprompted:
                self.running()[0].rest("POST", "ownership/balance")
            time.sleep(2)

    def await_each_partition(self) -> None:
        """Until the producer has come to each partition again, with time for the answer."""
        time.sleep(self.partitions / self.args.rate + 4)

    def count_records(self) -> int:
        admin = admin_of(self.bootstrap)
        ends = {TopicPartition(TOPIC, partition): OffsetSpec.latest() for partition in range(self.partitions)}
        return sum(end.result().offset for end in admin.list_offsets(ends, request_timeout=120).values())

    def cpu(self, receipts: Receipts) -> dict[str, float]:
        ended = resource.getrusage(resource.RUSAGE_CHILDREN)
        running = sum(cpu_seconds(member.process.pid) for member in self.running())
        return {
            "PostgreSQL": family_cpu_seconds(self.postgres.process.pid),
            "brokers": running + ended.ru_utime + ended.ru_stime,
            "producer": cpu_seconds(receipts.producer.pid),
            "bucket and link": time.process_time(),
        }

    @contextlib.contextmanager
    def step(self, title: str, receipts: Receipts) -> Iterator[None]:
        self.link.take_counts()
        cpu, requests, began = self.cpu(receipts), self.bucket.requests.copy(), time.monotonic()
        yield
        self.spans[title] = began, time.monotonic()
        used = ", ".join(f"{name} {seconds - cpu[name]:.1f}" for name, seconds in self.cpu(receipts).items())
        progress(f"{title}: {time.monotonic() - began:.1f} s; CPU seconds: {used}")
        counts = (self.bucket.requests - requests + self.link.take_counts()).most_common()
        totals = ", ".join(f"{count:,} {kind}" for kind, count in counts if " " not in kind)
        progress(f"  {totals}; the brokers now lead {list(self.shares().values())}")
        for kind, count in [each for each in counts if " " in each[0]][: self.args.paths]:
            progress(f"  {count:9,} {kind}")


def kill(cluster: WideCluster, receipts: Receipts) -> None:
    shares = cluster.shares()
    victim = max(shares, key=shares.__getitem__)
    with cluster.step("kill -9", receipts):
        victim.kill()
        cluster.await_each_partition()
    with cluster.step("the killed broker returns", receipts):
        victim.start()
        cluster.await_even_shares()


def restart(cluster: WideCluster, receipts: Receipts) -> None:
    with cluster.step("rolling restart", receipts):
        for member in cluster.members:
            assert member.stop() == 0
            member.start()
        cluster.await_each_partition()
    with cluster.step("the last broker gets its share", receipts):
        cluster.await_even_shares()


def measure(args: argparse.Namespace, partitions: int, parts: list[str]) -> dict[str, list[float]]:
    """The sorted latencies of each step, in ms."""
    with WideCluster(args) as cluster:
        cluster.begin(partitions)
        with producing(cluster.bootstrap, TOPIC, args.rate) as receipts:
            with cluster.step(f"warming up {partitions:,} partitions", receipts):
                cluster.await_even_shares()
                time.sleep(args.warmup)
            cluster.spans.clear()
            if "latency" in parts:
                with cluster.step("steady", receipts):
                    time.sleep(args.seconds)
            for part in (kill, restart):
                if part.__name__ in parts:
                    part(cluster, receipts)
        assert cluster.count_records() == partitions + 1 + len(receipts.times), "records are missing or repeated"
        return {title: receipts.latencies_ms(*span) for title, span in cluster.spans.items()}


def run_steadily(bootstrap: str, rate: int, warmup: float, seconds: float, sample: int = 1) -> tuple[Receipts, Span]:
    with producing(bootstrap, TOPIC, rate, sample) as receipts:
        began = time.monotonic() + warmup
        receipts.run_for(warmup + seconds)
    return receipts, (began, began + seconds)


def client(report: Report, args: argparse.Namespace) -> None:
    for partitions in (args.partitions // 10, args.partitions):
        with null_server("--kafka-partitions", partitions) as null:
            receipts, span = run_steadily(f"127.0.0.1:{null.port}", args.rate, args.warmup, args.seconds)
        report.line(
            f"null server, {partitions:,} partitions: p50", statistics.median(receipts.latencies_ms(*span)), "ms"
        )


def report_long(report: Report, side: str, receipts: Receipts, span: Span) -> float:
    minutes = (receipts.latencies_ms(span[0] + at, span[0] + at + 60) for at in range(0, int(span[1] - span[0]), 60))
    progress(f"{side}, p99 of each minute, ms: " + " ".join(f"{each[int(len(each) * 0.99)]:.0f}" for each in minutes))
    latencies = receipts.latencies_ms(*span)
    p50, p99, p999 = (latencies[int(len(latencies) * share)] for share in (0.5, 0.99, 0.999))
    report.line(f"long run, {side}: p99", p99, "ms", None, f"p50 {p50:.0f}, p99.9 {p999:.0f}, max {latencies[-1]:.0f}")
    return p99


def long(report: Report, args: argparse.Namespace) -> None:
    rate, config = round(args.megabytes * 1e6 / 1024), {"segment.ms": str(args.segment_seconds * 1000)}
    p99 = []
    if args.oxbow_minutes:
        with WideCluster(args) as cluster:
            cluster.begin(args.long_partitions, config)
            with producing(cluster.bootstrap, TOPIC, rate, LONG_SAMPLE) as receipts:
                cluster.await_even_shares()
                time.sleep(args.long_warmup)
                with cluster.step("long run", receipts):
                    receipts.run_for(args.oxbow_minutes * 60)
        p99.append(report_long(report, "Oxbow", receipts, cluster.spans["long run"]))
    if args.kafka_minutes:
        with new_peers() as peers:
            create(bootstrap := start_kafka_cluster(peers)[0].bootstrap, args.long_partitions, config)
            receipts, span = run_steadily(bootstrap, rate, args.long_warmup, args.kafka_minutes * 60, LONG_SAMPLE)
        p99.append(report_long(report, "Kafka", receipts, span))
    if len(p99) == 2:
        report.line("long run: Oxbow's p99, times Kafka's", p99[0] / p99[1], "", 2)


def requests(report: Report, args: argparse.Namespace) -> None:
    def read_for(seconds: float) -> int:
        end, count = time.monotonic() + seconds, 0
        while time.monotonic() < end:
            count += len(consumer.consume(10_000, 0.2))
        return count

    rate, what = round(args.megabytes * 1e6 / 1024), f"{args.megabytes:g} MB/s"
    with WideCluster(args) as cluster:
        cluster.begin(args.long_partitions)
        with (
            assigned(cluster.bootstrap, TOPIC, args.long_partitions) as consumer,
            producing(cluster.bootstrap, TOPIC, rate, LONG_SAMPLE) as receipts,
        ):
            cluster.await_even_shares()
            read_for(REPACK_LEAD_SECONDS)
            before, journal = cluster.bucket.requests.copy(), set(cluster.bucket.keys("oxbow/j/"))
            with cluster.step(what, receipts):
                consumed = read_for(REPACK_SECONDS)
                counts = cluster.bucket.requests - before
            assert not journal & set(cluster.bucket.keys("oxbow/j/")), "a repack has not ended"
            assert all(member.metrics()["oxbow_fast_writes_active"] for member in cluster.members)
    report.line(f"{what}: consumed", consumed * 1024 / 1e6 / REPACK_SECONDS, "MB/s")
    for kind in DOLLARS_PER_MILLION:
        report.line(f"{what}: {kind}s", counts[kind] / REPACK_SECONDS, "/s")
    dollars = sum(counts[kind] * price for kind, price in DOLLARS_PER_MILLION.items()) / 1e6
    report.line(f"{what}: the requests of 30 days", dollars * MONTH_SECONDS / REPACK_SECONDS, "dollars")


def short(report: Report, args: argparse.Namespace) -> None:
    steps = measure(args, args.partitions, args.parts)
    steady = steps.pop("steady", None)
    for title, latencies in steps.items():
        report.line(f"{title}: slowest send", max(latencies, default=0) / 1e3, "s", 4 if title == "kill -9" else 3)
    if steady:
        many, few = map(statistics.median, (steady, measure(args, args.partitions // 10, ["latency"])["steady"]))
        what = f"p50 with {args.partitions:,} partitions, times that with a tenth"
        report.line(what, many / few, "", 2, f"{many:.1f} and {few:.1f} ms")


def main() -> None:
    usual = ["latency", "kill", "restart"]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=[*usual, "client", "long", "requests"], default=usual)
    parser.add_argument("--partitions", type=int, default=5000)
    parser.add_argument("--rate", type=int, default=1000, help="records/s")
    parser.add_argument("--warmup", type=float, default=20, help="seconds, for the producer's JIT compiler")
    parser.add_argument("--seconds", type=float, default=10, help="of each measurement of a median")
    parser.add_argument("--share-seconds", type=float, default=120, help="the longest wait for even shares")
    parser.add_argument("--unprompted", action="store_true", help="wait for the balancer's cycle, up to a minute each")
    parser.add_argument("--paths", type=int, default=0, help="list so many of each step's most frequent metadata calls")
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE", help="a setting of Oxbow's brokers")
    group = parser.add_argument_group("the part long; the partitions and the megabytes also apply to the part requests")
    group.add_argument("--oxbow-minutes", type=float, default=15, help="0 leaves this side out")
    group.add_argument("--kafka-minutes", type=float, default=15, help="0 leaves this side out")
    group.add_argument("--long-warmup", type=float, default=60, help="seconds")
    group.add_argument("--long-partitions", type=int, default=1000)
    group.add_argument("--megabytes", type=float, default=10, help="per second")
    group.add_argument("--segment-seconds", type=int, default=480, help="segment.ms on both sides, in seconds")
    args, report = parser.parse_args(), Report()
    jvm.command("kafka")  # its download may need the proxy settings, which the next line removes
    use_dummy_credentials()
    if set(usual) & set(args.parts):
        short(report, args)
    for part in (client, long, requests):
        if part.__name__ in args.parts:
            part(report, args)
    sys.exit(report.missed > 0)


if __name__ == "__main__":
    main()
