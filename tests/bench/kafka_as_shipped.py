"""Oxbow beside Kafka as it ships, with 1 KiB records and acks=all.

Parts:
  one      one broker each. Oxbow syncs before it answers, and Kafka does not.
  three    three copies: Oxbow on three bookies (3/3/2), and three Kafka brokers with min.insync.replicas=2.
Cases:
  16       kafka-producer-perf-test on 16 partitions. At least 60 s later, kafka-consumer-perf-test reads the backlog
           once with a new group. Another group reads it again at once, which is the warm case.
  500      the same on 500 partitions
  cold     kafka-consumer-perf-test on 16 partitions, with a backlog of ten times Oxbow's cache, and with the files of
           all servers dropped from the page cache. Bookies keep the caches in their own memory. Then the same on new
           records beside a producer of 2,000 records/s (oxbow-bench), whose p99 is measured.
  large    kafka-producer-perf-test on 16 partitions with batches of 256 KiB
  small    100 producers with linger.ms=0 (oxbow-bench) on 20 partitions. Each has a connection of its own, sends one
           record in each request, and keeps one request in flight, or five.
  latency  from produce to consume, one record at a time

The ceiling of one broker is a null server. That of three copies is a bare client (bookies.c), which reads ledgers that
Oxbow has written, and in the case large writes its own. The servers' CPU time includes bookies and ZooKeeper. What they
do not read from the disk counts as served from memory. All JVMs are warmed up first, and the sides take turns.
The exit status is 1 if a target is missed.
"""

import argparse
import copy
import os
import re
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers")]
import shipped  # noqa: E402
from beside_kafka import FREE_DELETED, KafkaSide, write_to_each  # noqa: E402
from beside_pulsar import Bench, Results, cpu_seconds, null_server, wait_until_idle  # noqa: E402
from binaries import BUILD  # noqa: E402
from confluent_kafka import Consumer, Producer, TopicPartition  # noqa: E402
from kafka_server import Kafka  # noqa: E402
from kafka_variants import KafkaBroker, start  # noqa: E402
from oxbowd import Broker  # noqa: E402
from peers import Peers, quorums  # noqa: E402
from perf_tools import CONSUMER, PAYLOAD, PRODUCER, Tool, consuming, produce_rate  # noqa: E402
from ports import HOST  # noqa: E402
from server import Server, announce  # noqa: E402
from setups import new_peers, start_oxbow  # noqa: E402

# Partitions, and the producer's batch.size.
CASES = {"16": (16, 16384), "large": (16, 262144), "500": (500, 16384), "cold": (16, 16384)}
RECORDS = {"one": 1_000_000, "three": 400_000}
WARMUP_SECONDS = {"one": 25, "three": 40}
PRODUCE_TARGET, LATENCY_TARGET = {"one": 1.25, "three": 1.1}, {"one": 1.0, "three": 0.5}
CATCH_UP_TARGET, COLD_P99_TARGET = 1.0, 1.2
WARMUP_READS = 4
SMALL_CACHE_MB = 64
TUNED = {"readBufferSizeBytes": 65536, "journalWriteBufferSizeKB": 1024, "dbStorage_readAheadCacheMaxSizeMb": 128}
TUNED |= {"journalFlushWhenQueueEmpty": True}
STORED_BYTES = len(PAYLOAD) + 13  # of a record in a batch
COLD_P99 = "a producer's p99 during a cold catch-up, ms"
NO_REBALANCE_DELAY = "kafkaGroupInitialRebalanceDelayMs=0"


class Cluster(KafkaSide):
    """A side with all of its processes, and the directories of their data."""

    def __init__(
        self, name: str, bootstrap: str, pids: list[int], folders: list[Path], oxbow: Broker | None = None
    ) -> None:
        super().__init__(name, bootstrap, pids[0])
        self.pids, self.folders, self.oxbow = pids, folders, oxbow

    def topic(self) -> str:
        return f"{super().topic()}-{time.time_ns()}"  # two sides may share a broker

    def named(self, name: str) -> Cluster:
        """Another side on the same servers."""
        other = copy.copy(self)
        other.name = name
        return other

    @contextmanager
    def cache_of(self, megabytes: int) -> Iterator[None]:
        """Limits Oxbow's cache meanwhile. Kafka has only the page cache."""
        path = "brokers/configuration/managedLedgerCacheSizeMB"
        if self.oxbow:
            announce("Oxbow", {"managedLedgerCacheSizeMB": f"{megabytes} (case cold)"})
            self.oxbow.must("POST", f"{path}/{megabytes}")
        yield
        if self.oxbow:
            self.oxbow.must("DELETE", path)

    def read_mb(self) -> float:
        """What the servers have read from the disk so far."""
        files = (Path(f"/proc/{pid}/io").read_text() for pid in self.pids)
        return sum(int(re.findall(r"\bread_bytes: (\d+)", text)[0]) for text in files) / 1e6

    def drop_page_cache(self) -> None:
        """Only of this side's files, which needs no privileges and leaves the clients' jars in memory."""
        for path in (path for folder in self.folders for path in folder.rglob("*")):
            try:
                with path.open("rb") as file:
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            except FileNotFoundError, IsADirectoryError:
                continue

    @contextmanager
    def cpu(self, results: Results, what: str, tool: Tool) -> Iterator[None]:
        """Records the CPU time of the servers, and of the tool that runs meanwhile."""
        before = sum(map(cpu_seconds, self.pids))
        yield
        used = sum(map(cpu_seconds, self.pids)) - before
        results[f"{what}: server CPU, s"], results[f"{what}: client CPU, s"] = used, tool.cpu_seconds


def bare_rate(side: Cluster, *words: object) -> float:
    """Runs the bare client on the side's bookies. Returns how many records a second its bytes would hold."""
    uri = dict(setting.split("=", 1) for setting in side.oxbow.settings)["bookkeeperMetadataServiceUri"]
    command = [BUILD / "oxbow-bench-bookies", uri, *map(str, words)]
    return float(subprocess.check_output(command, timeout=600)) / STORED_BYTES


def produce(side: Cluster, topic: str, records: int, batch_bytes: int) -> Results:
    results: Results = {}
    with side.cpu(results, "produce", PRODUCER):
        results["produce: records/s"] = produce_rate(side.bootstrap, topic, records, batch_bytes)
    return results


def catch_up(side: Cluster, topic: str, records: int, what: str) -> Results:
    results: Results = {}
    before = side.read_mb()
    if side.name == "bare":
        stats = side.oxbow.must("GET", f"persistent/public/default/{topic}/partitioned-internalStats").json()
        ids = (ledger["ledgerId"] for partition in stats["partitions"].values() for ledger in partition["ledgers"])
        read = {"rate": bare_rate(side, "read", *ids)}
    else:
        with side.cpu(results, what, CONSUMER), consuming(side.bootstrap, topic, records) as read:
            pass
    from_memory = max(0, 1 - (side.read_mb() - before) * 1e6 / (records * STORED_BYTES))
    return {f"{what}: records/s": read["rate"], f"{what}: from memory, %": 100 * from_memory} | results


@contextmanager
def backlog(side: Cluster, case: str, records: int) -> Iterator[tuple[str, Results]]:
    """Yields a topic that has not been read yet, and the results of writing it."""
    partitions, batch_bytes = CASES[case]
    with side.topics(1, partitions) as prefix:
        # An idempotent producer that reaches a partition before its leader is ready can stall for minutes on Kafka.
        write_to_each(side.bootstrap, [topic := f"{prefix}-0"], partitions)
        if side.name == "null" and case == "cold":  # it makes its records up
            yield topic, {}
            return
        wait_until_idle()
        results = produce(side, topic, records, batch_bytes)
        os.sync()
        yield topic, results


def cold_catch_up(bench: Bench, side: Cluster, records: int) -> Results:
    """The first read tells how long the producer can run without outlasting the second."""
    with backlog(side, "cold", records) as (topic, _):
        side.drop_page_cache()
        results = catch_up(side, topic, records, what := "cold catch-up")
    ms = round(0.9 * records / results[f"{what}: records/s"] * 1000)
    with backlog(side, "cold", records) as (topic, _), side.topics(1, 1) as prefix:
        write_to_each(side.bootstrap, [f"{prefix}-0"], 1)
        side.drop_page_cache()
        load = f"--topic {prefix} --rate 2000 --batch 1000 --batch-bytes 16k --batch-delay 0 --warmup 0"
        with consuming(side.bootstrap, topic, records) as read:
            got = bench.bench("publish", side, *load.split(), "--duration", f"{ms}ms")
    return results | {COLD_P99: got["latencyUs"]["p99"] / 1e3, "records/s beside that producer": read["rate"]}


class Backlogs:
    """The topics of one case. All rounds are written before the first is read, so that they age side by side."""

    def __init__(self, case: str, records: int, age: float) -> None:
        self.case, self.records, self.age = case, records, age
        self.unread: dict[str, list[tuple[str, float, ExitStack]]] = {}

    def write(self, side: Cluster) -> Results:
        if side.name == "bare" and self.case == "large":
            return {"produce: records/s": bare_rate(side, "write", *CASES["large"], self.records * STORED_BYTES)}
        with ExitStack() as deletion:
            topic, results = deletion.enter_context(backlog(side, self.case, self.records))
            if self.case != "large":
                self.unread.setdefault(side.name, []).append((topic, time.monotonic(), deletion.pop_all()))
        return {} if side.name == "bare" else results

    def read(self, side: Cluster) -> Results:
        if not self.unread[side.name]:  # a round is being repeated
            self.write(side)
        topic, written, deletion = self.unread[side.name].pop(0)
        time.sleep(0 if side.name == "null" else max(0, written + self.age - time.monotonic()))
        with deletion:
            first = {"catch up: age, s": time.monotonic() - written} | catch_up(side, topic, self.records, "catch up")
            return first | catch_up(side, topic, self.records, "read again")

    def close(self) -> None:
        """Deletes the topics that repeated rounds have left."""
        for topics in self.unread.values():
            for *_, deletion in topics:
                deletion.close()


def small_requests(bench: Bench, side: Cluster, in_flight: int) -> Results:
    with side.topics(20, 1) as prefix:
        write_to_each(side.bootstrap, [f"{prefix}-{n}" for n in range(20)], 1)
        load = f"--topic {prefix} --topics 20 --producers 5 --rate 0 --batch 1 --batch-delay 0 --window {in_flight}"
        before, ms = sum(map(cpu_seconds, side.pids)), round(bench.args.seconds * 1000)
        got = bench.bench("publish", side, *load.split(), "--warmup", 0, "--duration", f"{ms}ms")
        us = (sum(map(cpu_seconds, side.pids)) - before) / got["done"] * 1e6
    return {"records/s": got["perSecond"], "p99, ms": got["latencyUs"]["p99"] / 1e3, "server CPU, us/record": us}


def latency(side: Cluster, seconds: float) -> Results:
    """The loop of kafka-e2e-latency with librdkafka, because that tool cuts its percentiles to whole milliseconds."""
    config = {"bootstrap.servers": side.bootstrap, "socket.nagle.disable": True, "log_level": 0}
    reader = config | {"group.id": "latency", "enable.auto.commit": False}
    times: list[float] = []
    with side.topics(1, 1) as prefix, closing(Consumer(reader)) as consumer:
        write_to_each(side.bootstrap, [topic := f"{prefix}-0"], 1)
        consumer.assign([TopicPartition(topic, 0, 0)])
        assert not consumer.poll(60).error()
        producer, deadline = Producer(config | {"linger.ms": 0, "acks": "all"}), time.perf_counter() + seconds
        while (began := time.perf_counter()) < deadline or len(times) < 100:
            producer.produce(topic, PAYLOAD, partition=0)
            assert producer.poll(60) == 1 and consumer.poll(60).value() == PAYLOAD
            times.append((time.perf_counter() - began) * 1e3)
    times = sorted(times[len(times) // 5 :])
    return {"p50": times[len(times) // 2], "p99": times[len(times) * 99 // 100]}


def cluster_of(name: str, bootstrap: str, servers: list[Server], oxbow: Broker | None = None) -> Cluster:
    pids = [server.process.pid for server in [*servers, oxbow] if server]
    return Cluster(
        name, bootstrap, pids, [server.directory for server in servers] + ([oxbow.data] if oxbow else []), oxbow
    )


def start_one(peers: Peers, oxbow: Broker) -> list[Cluster]:
    kafka = peers.kafka(FREE_DELETED)
    start_oxbow(oxbow, NO_REBALANCE_DELAY)
    return [cluster_of("oxbow", oxbow.bootstrap, [], oxbow), cluster_of("kafka", kafka.bootstrap, [kafka])]


def start_kafka_cluster(peers: Peers) -> list[Kafka]:
    """Three brokers with three copies of everything."""
    copies = {"default.replication.factor": 3, "offsets.topic.replication.factor": 3, "min.insync.replicas": 2}
    copies |= {"transaction.state.log.replication.factor": 3, "transaction.state.log.min.isr": 2}
    first = peers.kafka(FREE_DELETED | copies)
    return [first, *(start(peers, KafkaBroker(peers.directory / f"kafka-{node}", first, node)) for node in (1, 2))]


def start_three(peers: Peers, oxbow: Broker, **bookie_settings: object) -> list[Cluster]:
    kafkas = start_kafka_cluster(peers)
    zookeeper = peers.zookeeper()
    # Deleted topics must leave the disk.
    bookies = peers.bookkeeper(zookeeper, "bookies", 3, gcWaitTime=5000, **bookie_settings)
    stores = f"metadataStoreUrl=zk:{zookeeper.address}/oxbow", f"bookkeeperMetadataServiceUri={bookies.uri}"
    start_oxbow(oxbow, NO_REBALANCE_DELAY, *stores, *(f"{key}={value}" for key, value in quorums(3, 3, 2).items()))
    ours = cluster_of("oxbow", oxbow.bootstrap, [zookeeper, *bookies.bookies], oxbow)
    return [ours, cluster_of("kafka", kafkas[0].bootstrap, kafkas)]


@contextmanager
def ceiling(partitions: int) -> Iterator[list[Cluster]]:
    """The client's own limit."""
    with null_server("--kafka-partitions", partitions) as null:
        yield [Cluster("null", f"{HOST}:{null.port}", [null.pid], [])]


def compare_throughput(bench: Bench, sides: list[Cluster], part: str, case: str, records: int) -> None:
    partitions, batch_bytes = CASES[case]
    what = f"{part}, {partitions} partitions" + (f", {batch_bytes >> 10} KiB batches" if case == "large" else "")
    backlogs = Backlogs(case, records, bench.args.age)
    targets = {"produce: records/s": PRODUCE_TARGET[part], "catch up: records/s": CATCH_UP_TARGET}
    with ceiling(partitions) as null, closing(backlogs):
        all_sides = sides + (null if part == "one" else [sides[0].named("bare")])
        for step in [backlogs.write] if case == "large" else [backlogs.write, backlogs.read]:
            medians = bench.turns(what, all_sides, step)
            for key in medians["oxbow"]:
                bench.ratio(f"{what}, {key}", medians, key, least=targets.get(key, 0))


def compare_cold(bench: Bench, sides: list[Cluster], part: str, records: int) -> None:
    what = f"{part}, ten times the cache"
    with sides[0].cache_of(max(1, records * len(PAYLOAD) // 10 >> 20)), ceiling(CASES["cold"][0]) as null:
        medians = bench.turns(what, sides + null, lambda side: cold_catch_up(bench, side, records))
    for key in medians["oxbow"]:
        least, most = 1 if key.endswith("records/s") else 0, COLD_P99_TARGET if key == COLD_P99 else 0
        bench.ratio(f"{what}, {key}", medians, key, least, most)


def compare_small(bench: Bench, sides: list[Cluster], part: str, in_flight: int) -> None:
    what = f"{part}, 100 producers with linger.ms=0, {in_flight} in flight each"
    for side in sides:
        small_requests(bench, side, in_flight)  # warms the JVMs up
    with ceiling(1) as null:
        medians = bench.turns(what, sides + null, lambda side: small_requests(bench, side, in_flight))
    for key in medians["oxbow"]:
        bench.ratio(f"{what}: {key}", medians, key, least=1 if key == "records/s" else 0)


def compare_latency(bench: Bench, sides: list[Cluster], part: str) -> None:
    for side in sides:
        latency(side, min(10, bench.args.seconds))  # warms the JVMs up
    medians = bench.turns(f"{part}, latency", sides, lambda side: latency(side, bench.args.seconds))
    bench.ratio(f"{part}, produce to consume: p50, ms", medians, "p50")
    bench.ratio(f"{part}, produce to consume: p99, ms", medians, "p99", most=LATENCY_TARGET[part])


def warm_up(bench: Bench, side: Cluster, records: int, seconds: float) -> None:
    """The JIT compiler counts calls, so many small requests of a light client warm it soonest. Kafka's tools follow."""
    with side.topics(4, 1) as prefix:
        write_to_each(side.bootstrap, [f"{prefix}-{n}" for n in range(4)], 1)
        load = f"--topic {prefix} --topics 4 --consumers 1 --rate 0 --batch 2 --window 10 --warmup 0"
        bench.bench("publish", side, *load.split(), "--duration", f"{round(seconds * 1000)}ms")
    for case in ("500", "16"):
        with backlog(side, case, records // 2) as (topic, _):
            for _ in range(WARMUP_READS):
                catch_up(side, topic, records // 2, "")


def warm_up_all(bench: Bench, sides: list[Cluster], part: str) -> None:
    records, seconds = RECORDS[part], bench.args.warmup or WARMUP_SECONDS[part]
    if part == "three":
        warm_up(bench, sides[0], records, seconds / 4)  # bookies have much less code than Kafka
    warm_up(bench, sides[1], records, seconds)


def measure(bench: Bench, sides: list[Cluster], part: str) -> None:
    args = bench.args
    records = args.records or RECORDS[part]
    warm_up_all(bench, sides, part)
    for case in args.cases:
        if case == "latency":
            compare_latency(bench, sides[:2], part)
        elif case == "small":
            for in_flight in (1, 5):
                compare_small(bench, sides[:2], part, in_flight)
        elif case == "cold":
            compare_cold(bench, sides[:2], part, records)
        else:
            compare_throughput(bench, sides, part, case, records)


def with_small_cache(side: Cluster, broker: Broker) -> Cluster:
    """A second broker like the side's, on the same bookies if it has any."""
    settings = (re.sub(r"^metadataStoreUrl=.*", r"\g<0>-small", setting) for setting in side.oxbow.settings)
    start_oxbow(broker, *settings, f"managedLedgerCacheSizeMB={SMALL_CACHE_MB}")
    return Cluster("small-cache", broker.bootstrap, [*side.pids[:-1], broker.process.pid], [], broker)


def main() -> None:
    parts, cases = list(RECORDS), [*CASES, "small", "latency"]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=parts, default=parts)
    parser.add_argument("--cases", nargs="+", choices=cases, default=cases)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--records", type=int, help=f"of one measurement; the defaults are {RECORDS}")
    parser.add_argument("--warmup", type=float, help=f"seconds of load for Kafka's JIT compiler: {WARMUP_SECONDS}")
    parser.add_argument("--seconds", type=float, default=4, help="length of one measurement of small and latency")
    parser.add_argument("--age", type=float, default=60, help="least seconds between writing and reading a backlog")
    parser.add_argument("--small-cache", action="store_true", help=f"adds an Oxbow with {SMALL_CACHE_MB} MiB of cache")
    parser.add_argument("--tuned", action="store_true", help="the bookie settings of docs/operate/bookkeeper.md")
    bench = Bench(parser.parse_args())
    announce("Kafka's perf tools", {"batch.size": f"{CASES['large'][1]} (case large)"}, shipped.KAFKA_TOOL_JVM)
    bookie_settings = TUNED if bench.args.tuned else {}
    for part in bench.args.parts:
        with new_peers() as peers, Broker(peers.directory) as oxbow, Broker(peers.directory / "small") as small:
            sides = start_one(peers, oxbow) if part == "one" else start_three(peers, oxbow, **bookie_settings)
            measure(bench, sides + ([with_small_cache(sides[0], small)] if bench.args.small_cache else []), part)
    bench.report()


if __name__ == "__main__":
    main()
