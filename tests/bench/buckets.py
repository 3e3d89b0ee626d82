"""One broker on MinIO, behind a proxy that adds 100 ms to a PUT and 30 ms to a GET.

Its metadata store is embedded, so each write waits for its upload. fast_writes.py measures a cluster on PostgreSQL.

latency    10 MB/s to 1,000 Kafka partitions, each with a consumer
sustained  50 MB/s for 30 minutes while retention deletes data: memory, and the backlog of repacking
replay     a consumer reads 10 GB that no cache holds, beside a producer
requests   requests and their price at 1 and 10 MB/s, and with idle topics, for one window of repacking
commits    a Kafka offset commit, and a transaction with a record and offsets
switch     pauses while writes and data move to the bucket and back

The exit status is 1 if a target is missed.
"""

import argparse
import contextlib
import json
import math
import os
import statistics
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers")]
import steal  # noqa: E402
from beside_pulsar import cpu_seconds, resident_mb  # noqa: E402
from binaries import run  # noqa: E402
from confluent_kafka import Consumer, Producer, TopicPartition  # noqa: E402
from moves import finish, load  # noqa: E402
from object_stores import use_dummy_credentials  # noqa: E402
from oxbowd import Broker  # noqa: E402
from report import Median, Report  # noqa: E402
from setups import DELAYS, MinioCluster  # noqa: E402
from switching import KEEP, fill_topics  # noqa: E402
from waiting import wait_for  # noqa: E402

DOLLARS_PER_MILLION = {"PUT": 5, "LIST": 5, "GET": 0.4, "DELETE": 0}  # assumed, after S3 Standard
MONTH_SECONDS = 30 * 86400
BROKERS = 3  # of the cluster for which the part `requests` gives its counts
CACHE = "managedLedgerCacheSizeMB=256"  # by default it grows with the machine's memory
JOURNAL = "oxbow/j/"  # the objects that wait to be repacked
WINDOW_GB = 2.15  # the default of bucketRepackWindowSizeMB


def publish(broker: Broker, mb_per_second: float, seconds: float, kafka: bool = False, **options: Any) -> Any:
    """Starts oxbow-bench with messages of 1 KiB."""
    words = {name.replace("_", "-"): value for name, value in options.items()}
    words["service-url"] = f"kafka://{broker.bootstrap}" if kafka else broker.url
    return load(broker, round(mb_per_second * 1e6 / 1024), seconds, **words)


@contextlib.contextmanager
def watch_cpu(cluster: MinioCluster, report: Report, part: str) -> Iterator[None]:
    """Shows whether the machine was the limit."""
    servers = {"the broker": cluster.members[0], "MinIO": cluster.bucket.store}
    pids = {name: server.process.pid for name, server in servers.items()} | {"the proxy": os.getpid()}
    before, begun = {name: cpu_seconds(pid) for name, pid in pids.items()}, time.monotonic()
    yield
    for name, pid in pids.items():
        report.line(f"{part}: CPU of {name}", (cpu_seconds(pid) - before[name]) / (time.monotonic() - begun), "cores")


def wait_for_repacking(cluster: MinioCluster) -> None:
    waiting = cluster.bucket.keys(JOURNAL).keys()
    wait_for(lambda: not waiting & cluster.bucket.keys(JOURNAL).keys(), "repacking", 3600, 1)


@contextlib.contextmanager
def started(args: argparse.Namespace, *settings: str) -> Iterator[tuple[MinioCluster, Broker]]:
    with MinioCluster(*KEEP, CACHE, *settings, *args.set, metadata="") as cluster:
        cluster.proxy.slow_puts = args.slow_puts
        yield cluster, cluster.start(1)[0]


def ms(results: list[Any], key: str, which: str = "latencyUs") -> Median:
    return Median(result[which][key] / 1e3 for result in results)


def at_least(report: Report, what: str, value: float, unit: str, least: float, remark: str = "") -> None:
    report.missed += value < least
    report.line(
        what, value, unit, None, f"wanted >= {least:g} {unit}: {'MISSED' if value < least else 'good'}  {remark}"
    )


def latency(report: Report, args: argparse.Namespace) -> None:
    with started(args) as (cluster, broker), watch_cpu(cluster, report, "latency"):
        measure_latency(report, args, broker)


def measure_latency(report: Report, args: argparse.Namespace, broker: Broker) -> None:
    options = {"topics": args.partitions, "consumers": 1, "batch": 100, "warmup": f"{min(args.seconds, 5):.0f}s"}
    results = steal.each(args.rounds, lambda: finish(publish(broker, 10, args.seconds, kafka=True, **options)))
    what = f"10 MB/s to {args.partitions} partitions"
    report.line(f"{what}: produce p50", ms(results, "p50"), "ms", 300)
    report.line(f"{what}: produce p99", ms(results, "p99"), "ms", 800)
    report.line(f"{what}: end to end p99", ms(results, "p99", "endToEndUs"), "ms", 1000)


def sustained(report: Report, args: argparse.Namespace) -> None:
    """Retention keeps more than three windows, so all data is repacked. The first third of the run is its warm-up."""
    topics, memory, backlog = 16, [], []
    retention = json.dumps({"retentionTimeInMinutes": -1, "retentionSizeInMB": 8000 // topics})
    rolling = "managedLedgerMinLedgerRolloverTimeMinutes=0", "managedLedgerMaxSizePerLedgerMbytes=128"
    with started(args, *rolling) as (cluster, broker):
        broker.must("POST", "namespaces/public/default/retention", retention)
        pid = broker.process.pid
        publisher = publish(broker, 50, args.minutes * 60, topics=topics, consumers=1, batch=100, batch_delay="20ms")
        with watch_cpu(cluster, report, "sustained"), ThreadPoolExecutor() as pool:
            ending = pool.submit(publisher.communicate)
            while time.sleep(min(5, args.minutes * 2)) or not ending.done():
                memory.append(resident_mb(pid))
                backlog.append(sum(cluster.bucket.keys(JOURNAL).values()) / 1e9)
        result, peak = json.loads(ending.result()[0]), resident_mb(pid, "VmHWM")
    third = len(memory) // 3
    # An open-loop load that the broker cannot take shows as latency.
    report.line(
        f"{result['mbPerSecond']:.1f} MB/s for {args.minutes:g} minutes: publish p99", ms([result], "p99"), "ms", 2000
    )
    report.line("sustained: messages that failed", result["failed"], "", 1)
    report.line("sustained: peak resident memory", peak, "MiB", 1024)
    growth = statistics.mean(memory[2 * third :]) / statistics.mean(memory[third : 2 * third])
    spread = f"{min(memory[third:]):.0f} to {max(memory[third:]):.0f} MiB"
    report.line("sustained: memory, last third against the second", growth, "", 1.1, spread)
    earlier = f"{max(backlog[third : 2 * third]):.2f} GB in the second"
    report.line(
        "sustained: most data that awaits repacking, last third",
        max(backlog[2 * third :]),
        "GB",
        2 * WINDOW_GB,
        earlier,
    )


def replay(report: Report, args: argparse.Namespace) -> None:
    topic, count = "persistent://public/default/old", 0
    with started(args) as (cluster, broker):

        def p99() -> float:
            return ms([finish(publish(broker, 1, args.seconds / 3, batch=100))], "p99")

        cluster.proxy.delays.clear()  # only while the topic is filled
        while count * 1024 < args.gb * 1e9:
            options = {"topic": topic, "batch": 100, "window": 30000, "warmup": "0s"}
            count += finish(publish(broker, 0, min(10, args.gb * 5), **options))["done"]
        broker.restart()
        wait_for_repacking(cluster)
        broker.restart()
        cluster.proxy.delays.update(DELAYS)
        alone, beside = Median(p99() for _ in range(args.rounds)), []
        gets = cluster.proxy.requests["GET"]
        words = "--service-url", broker.url, "--topic", topic, "--messages", count, "-o", "json"
        with ThreadPoolExecutor() as pool:
            reading = pool.submit(run, "oxbow-bench", "drain", *words, timeout=None)
            while not reading.done():
                beside.append(p99())
        result, gets = json.loads(reading.result().stdout), cluster.proxy.requests["GET"] - gets
    at_least(report, f"replay of {count * 1024 / 1e9:.1f} GB", result["mbPerSecond"], "MB/s", 50)
    report.line("replay: GETs for each MiB", gets / (count / 1024), "", 1)
    meanwhile = Median(beside[:-1] or beside)  # the last window outlasts the replay
    rise = 100 * (float(meanwhile) / float(alone) - 1)
    report.line("replay: publish p99 rises by", rise, "%", 20, f"from {alone:.0f} to {meanwhile:.0f} ms")


def expected_requests(mb_per_second: float, partitions: int, window: float) -> dict[str, float]:
    """Per second and broker. Repacking reads each journal object once per 256 MiB, and each chunk of 16 MiB back."""
    window_mib = mb_per_second * window / 1.048576
    chunks = partitions * math.ceil(window_mib / partitions / 16) / window
    return {"PUT": 4 + chunks, "GET": 4 * math.ceil(window_mib / 256) + chunks}


def count_requests(args: argparse.Namespace, mb_per_second: float, idle_topics: int) -> dict[str, float]:
    """Per second, for a load that ends just before its window is repacked, and for that repacking."""
    seconds = args.window_seconds - 2
    with started(args, f"bucketRepackIntervalSeconds={args.window_seconds}") as (cluster, broker):
        if idle_topics:
            fill_topics(broker, idle_topics)
            wait_for_repacking(cluster)
        before = Counter(cluster.proxy.requests)
        options = {"topics": args.partitions // BROKERS, "consumers": 1, "batch": 100}
        finish(publish(broker, mb_per_second / BROKERS, seconds, kafka=True, **options))
        wait_for_repacking(cluster)
        return {kind: BROKERS * (cluster.proxy.requests[kind] - before[kind]) / seconds for kind in DOLLARS_PER_MILLION}


def requests(report: Report, args: argparse.Namespace) -> None:
    """The three runs are light, so they run at the same time."""
    with ThreadPoolExecutor() as pool:
        runs = [pool.submit(count_requests, args, *case) for case in ((1, 0), (10, 0), (1, args.partitions))]
    low, high, with_idle = (finished.result() for finished in runs)
    print(
        f"Requests of {BROKERS} brokers with {args.partitions} partitions; dollars per million: {DOLLARS_PER_MILLION}"
    )
    for rate, counted in ((1, low), (10, high)):
        for kind, each in expected_requests(rate / BROKERS, args.partitions // BROKERS, args.window_seconds).items():
            expected = BROKERS * each
            report.line(
                f"{rate} MB/s: {kind}s", counted[kind], "/s", round(1.25 * expected, 1), f"expected {expected:.1f}"
            )
        report.line(f"{rate} MB/s: LISTs", counted["LIST"], "/s", None, f"DELETEs {counted['DELETE']:.2f}/s")
        dollars = sum(counted[kind] * price for kind, price in DOLLARS_PER_MILLION.items()) * MONTH_SECONDS / 1e6
        report.line(f"{rate} MB/s: the requests of a month", dollars, "dollars")
    ratio = sum(with_idle.values()) / sum(low.values())
    report.line(f"1 MB/s: requests with {args.partitions} idle topics a broker, against without", ratio, "", 1.1)


def median_ms(action: Callable[[int], object], count: int) -> Median:
    """The first call is a warm-up."""

    def timed(number: int) -> float:
        begun = time.monotonic()
        action(number)
        return 1e3 * (time.monotonic() - begun)

    return Median([timed(number) for number in range(count + 1)][1:])


def commits(report: Report, args: argparse.Namespace) -> None:
    with started(args) as (_, broker):
        address = {"bootstrap.servers": broker.bootstrap}
        producer, consumer = Producer(address | {"transactional.id": "t"}), Consumer(address | {"group.id": "g"})

        def commit(offset: int) -> None:
            consumer.commit(offsets=[TopicPartition("t", 0, offset)], asynchronous=False)

        def transact(offset: int) -> None:
            producer.begin_transaction()
            producer.produce("t", b"record")
            producer.send_offsets_to_transaction([TopicPartition("t", 0, offset)], consumer.consumer_group_metadata())
            producer.commit_transaction(60)

        producer.list_topics("t", 60)
        producer.init_transactions(60)
        report.line("a transaction with a record and offsets", median_ms(transact, 5 * args.rounds), "ms", 3000)
        report.line("an offset commit", median_ms(commit, 5 * args.rounds), "ms", 500)
        consumer.close()
        producer.close()


def switch(report: Report, args: argparse.Namespace) -> None:
    steps = [(verb, target) for target in ("cloud", "default") for verb in ("switch", "move-data")]
    options = {"topics": max(1, args.partitions // 10), "consumers": 1}
    with started(args, "storageUrl=") as (cluster, broker):  # it begins on the embedded store

        def during(step: tuple[str, str]) -> dict[str, float]:
            """The load restarts if the step outlasts it."""
            publisher, results = publish(broker, 2, args.seconds / 3, **options), []
            time.sleep(1)  # the warm-up is over by then
            with ThreadPoolExecutor() as pool:
                moving = pool.submit(broker.ctl, "storage", *step, "--wait", timeout=None)
                results.append(finish(publisher))
                while not moving.done():
                    results.append(finish(publish(broker, 2, args.seconds / 3, warmup="0s", **options)))
                moving.result()
            return {"gap": max(r["pauseMs"]["max"] for r in results), "wait": max(ms(results, "max").rounds)}

        finish(publish(broker, 2, 1, **options))  # creates the topics
        broker.ctl("storage", "register", "cloud", "--uri", cluster.bucket.uri(endpoint=cluster.proxy.url))
        rounds = steal.each(args.rounds, lambda: [during(step) for step in steps])
    for (verb, target), results in zip(steps, zip(*rounds, strict=True), strict=True):
        what = f"{verb} to the {'bucket' if target == 'cloud' else 'disk'}: longest wait for a receipt"
        gap = f"longest gap between receipts {max(result['gap'] for result in results):.0f} ms"
        report.line(what, max(result["wait"] for result in results), "ms", 2000, gap)


def main() -> None:
    parts = {part.__name__: part for part in (latency, sustained, replay, requests, commits, switch)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=parts, default=list(parts))
    parser.add_argument("--rounds", type=int, default=3, help="of latency, commits, switch and the baseline of replay")
    parser.add_argument("--seconds", type=float, default=30, help="of a round of latency; a third of it elsewhere")
    parser.add_argument("--partitions", type=int, default=1000, help="switch uses a tenth of them")
    parser.add_argument("--minutes", type=float, default=30, help="length of the part sustained")
    parser.add_argument("--gb", type=float, default=10, help="size of the replay")
    parser.add_argument("--window-seconds", type=int, default=600, help="requests: the interval of repacking")
    parser.add_argument("--slow-puts", type=float, default=0, help="the share of PUTs that take a second")
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE", help="a setting of the broker")
    args, report = parser.parse_args(), Report()
    use_dummy_credentials()
    for part in args.parts:
        parts[part](report, args)
    sys.exit(report.missed > 0)


if __name__ == "__main__":
    main()
