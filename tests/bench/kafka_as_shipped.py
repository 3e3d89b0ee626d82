"""Oxbow beside Kafka as it ships, with 1 KiB records and acks=all.

Parts:
  one      one broker each. Oxbow syncs before it answers, and Kafka does not.
  three    three copies: Oxbow on three bookies (3/3/2), and three Kafka brokers with min.insync.replicas=2.
Cases:
  16       kafka-producer-perf-test on 16 partitions, and then kafka-consumer-perf-test from the start
  500      the same on 500 partitions
  cold     kafka-consumer-perf-test on 16 partitions, with a backlog of ten times Oxbow's cache, and with the files of
           all servers dropped from the page cache. Bookies keep the caches in their own memory. Then the same on new
           records beside a producer of 2,000 records/s (oxbow-bench), whose p99 is measured.
  large    kafka-producer-perf-test on 16 partitions with batches of 256 KiB
  small    100 producers with linger.ms=0 (oxbow-bench) on 20 partitions. Each has a connection of its own, sends one
           record in each request, and keeps one request in flight, or five.
  latency  from produce to consume, one record at a time

Kafka's tools start in a new JVM each time, so their rates leave out the first third of the records. CPU times cover a
tool's whole run, and the servers' include bookies and ZooKeeper. The servers' JIT compilers are warmed up first, and
the sides take turns. Some virtual machines empty all caches at intervals although memory is free. If the kernel has
reclaimed memory, the cases 16 and 500 therefore read the backlog again, and show the rate of the first read as well.
The exit status is 1 if a target is missed.
"""

import argparse
import os
import re
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers")]
import shipped  # noqa: E402
from beside_kafka import FREE_DELETED, KafkaSide, write_to_each  # noqa: E402
from beside_pulsar import SCRATCH, Bench, Results, cpu_seconds, null_server, start_oxbow, wait_until_idle  # noqa: E402
from binaries import BUILD  # noqa: E402
from confluent_kafka import Consumer, Producer, TopicPartition  # noqa: E402
from kafka_server import Kafka, tool_command  # noqa: E402
from kafka_variants import KafkaBroker, start  # noqa: E402
from oxbowd import Broker  # noqa: E402
from peers import Peers, quorums  # noqa: E402
from ports import HOST  # noqa: E402
from server import Server, announce  # noqa: E402

# Partitions, and the producer's batch.size.
CASES = {"16": (16, 16384), "large": (16, 262144), "500": (500, 16384), "cold": (16, 16384)}
RECORDS = {"one": 1_500_000, "three": 750_000}
WARMUP_SECONDS = {"one": 25, "three": 60}
PRODUCE_TARGET, LATENCY_TARGET = {"one": 1.5, "three": 1.2}, {"one": 1.0, "three": 0.5}
CATCH_UP_TARGET, COLD_P99_TARGET = 1.1, 1.2
READS_MAX = 5
COLD_P99 = "a producer's p99 during a cold catch-up, ms"
PAYLOAD = b"x" * 1024
NO_REBALANCE_DELAY = "kafkaGroupInitialRebalanceDelayMs=0"


class Cluster(KafkaSide):
    """A side with all of its processes, and the directories of their data."""

    def __init__(
        self, name: str, bootstrap: str, pids: list[int], folders: list[Path], oxbow: Broker | None = None
    ) -> None:
        super().__init__(name, bootstrap, pids[0])
        self.pids, self.folders, self.oxbow = pids, folders, oxbow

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
            except (FileNotFoundError, IsADirectoryError):
                continue

    @contextmanager
    def cpu(self, results: Results, what: str) -> Iterator[None]:
        """Records the CPU time of the servers, and of the tool that runs meanwhile."""

        def used() -> tuple[float, float]:
            return sum(map(cpu_seconds, self.pids)), sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])

        servers, client = used()
        yield
        results[f"{what}: server CPU, s"], results[f"{what}: client CPU, s"] = used()[0] - servers, used()[1] - client


def perf_tool(name: str, side: Cluster, topic: str, records: int, options: str) -> list[str]:
    common = "--bootstrap-server", side.bootstrap, "--topic", topic, "--num-records", records
    return tool_command(f"{name}-perf-test", *common, *options.split(), benchmark=True)


def produce(side: Cluster, topic: str, records: int, batch_bytes: int) -> Results:
    results: Results = {}
    with tempfile.NamedTemporaryFile() as payload, side.cpu(results, "produce"):
        Path(payload.name).write_bytes(PAYLOAD)  # generating random payloads would be the bottleneck
        options = f"--payload-file {payload.name} --throughput -1 --warmup-records {records // 3}"
        command = perf_tool("producer", side, topic, records, f"{options} --command-property batch.size={batch_bytes}")
        output = subprocess.check_output(command, text=True, timeout=600)
    sent, rate = re.findall(r"(\d+) steady state records sent, ([\d.]+) records/sec", output)[0]
    assert int(sent) == records - records // 3, f"{side.name} did not acknowledge every record:\n{output}"
    return {"produce: records/s": float(rate)} | results


@contextmanager
def consuming(side: Cluster, topic: str, records: int) -> Iterator[Results]:
    """Enters when the first third of the records has been read. On exit, it fills in the rate of the rest.

    The tool's own summary would include the time in which its JVM loads classes and interprets them.
    """
    options = "--show-detailed-stats --reporting-interval 50 --hide-header --date-format HH:mm:ss.SSS --timeout 60000"
    with subprocess.Popen(
        perf_tool("consumer", side, topic, records, options), stdout=subprocess.PIPE, text=True
    ) as tool:

        def progress() -> Iterator[tuple[float, int]]:
            for line in tool.stdout or ():
                assert not line.startswith("WARNING"), f"{side.name}: {line}"
                clock, _, _, _, count, *_ = line.split(", ")
                hours, minutes, seconds = map(float, clock.split(":"))
                yield hours * 3600 + minutes * 60 + seconds, int(count)

        lines, read = progress(), {}
        began, first = next(line for line in lines if line[1] >= records // 3)
        yield read
        *_, (ended, last) = lines
    read["rate"] = (last - first) / ((ended - began) % 86400)


def catch_up(side: Cluster, topic: str, records: int, what: str) -> Results:
    results: Results = {}
    before = side.read_mb()
    with side.cpu(results, what), consuming(side, topic, records) as read:
        pass
    return {f"{what}: records/s": read["rate"], f"{what}: read from the disk, MB": side.read_mb() - before} | results


def reclaimed_pages() -> int:
    """How many cached pages the kernel has dropped so far to free memory."""
    return int(re.findall(r"\bpgsteal_file (\d+)", Path("/proc/vmstat").read_text())[0])


def warm_catch_up(side: Cluster, topic: str, records: int, reclaimed_before_writing: int) -> Results:
    """Each read fills the caches again, so one counts if nothing was reclaimed since the start of the one before."""
    marks, reads = [reclaimed_before_writing], []
    for _ in range(READS_MAX):
        marks.append(reclaimed_pages())
        reads.append(catch_up(side, topic, records, "catch up"))
        if reclaimed_pages() == marks[-2]:
            break
    first = reads[0]["catch up: records/s"]
    return reads[-1] | {"catch up: reads": len(reads), "catch up, first read: records/s": first}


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
        wait_until_idle()
        yield topic, results


def cold_catch_up(bench: Bench, side: Cluster, records: int) -> Results:
    """The first read tells how long the producer can run without outlasting the second."""
    with backlog(side, "cold", records) as (topic, _):
        side.drop_page_cache()
        results = catch_up(side, topic, records, what := "cold catch-up")
    ms = round(0.9 * (records * 2 / 3) / results[f"{what}: records/s"] * 1000)
    with backlog(side, "cold", records) as (topic, _), side.topics(1, 1) as prefix:
        write_to_each(side.bootstrap, [f"{prefix}-0"], 1)
        side.drop_page_cache()
        load = f"--topic {prefix} --rate 2000 --batch 1000 --batch-bytes 16k --batch-delay 0 --warmup 0"
        with consuming(side, topic, records) as read:
            got = bench.bench("publish", side, *load.split(), "--duration", f"{ms}ms")
    return results | {COLD_P99: got["latencyUs"]["p99"] / 1e3, "records/s beside that producer": read["rate"]}


def throughput(side: Cluster, case: str, records: int) -> Results:
    if side.name == "null":
        results = produce(side, "null", records, CASES[case][1])
        return results if case == "large" else results | catch_up(side, "null", records, "catch up")
    reclaimed = reclaimed_pages()
    with backlog(side, case, records) as (topic, results):
        return results if case == "large" else results | warm_catch_up(side, topic, records, reclaimed)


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


def start_three(peers: Peers, oxbow: Broker) -> list[Cluster]:
    kafkas = start_kafka_cluster(peers)
    zookeeper = peers.zookeeper()
    bookies = peers.bookkeeper(zookeeper, "bookies", 3, gcWaitTime=5000)  # deleted topics must leave the disk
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
    with ceiling(partitions) as null:
        medians = bench.turns(what, sides + null, lambda side: throughput(side, case, records))
    targets = {"produce: records/s": PRODUCE_TARGET[part], "catch up: records/s": CATCH_UP_TARGET}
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
        latency(side, bench.args.seconds)
    medians = bench.turns(f"{part}, latency", sides, lambda side: latency(side, bench.args.seconds))
    bench.ratio(f"{part}, produce to consume: p50, ms", medians, "p50")
    bench.ratio(f"{part}, produce to consume: p99, ms", medians, "p99", most=LATENCY_TARGET[part])


def warm_up(bench: Bench, side: Cluster, records: int, seconds: float) -> None:
    """The JIT compiler counts calls, so many small requests of a light client warm it soonest. Kafka's tools follow."""
    with side.topics(4, 1) as prefix:
        write_to_each(side.bootstrap, [f"{prefix}-{n}" for n in range(4)], 1)
        load = f"--topic {prefix} --topics 4 --consumers 1 --rate 0 --batch 2 --window 10 --warmup 0"
        bench.bench("publish", side, *load.split(), "--duration", f"{round(seconds * 1000)}ms")
    with side.topics(1, 16) as prefix:
        write_to_each(side.bootstrap, [topic := f"{prefix}-0"], 16)
        produce(side, topic, records, 16384)
        with consuming(side, topic, records):
            pass


def measure(bench: Bench, sides: list[Cluster], part: str) -> None:
    args = bench.args
    records, seconds = args.records or RECORDS[part], args.warmup or WARMUP_SECONDS[part]
    if part == "three":
        warm_up(bench, sides[0], records, seconds / 4)  # bookies have much less code than Kafka
    warm_up(bench, sides[1], records, seconds)
    for case in args.cases:
        if case == "latency":
            compare_latency(bench, sides, part)
        elif case == "small":
            for in_flight in (1, 5):
                compare_small(bench, sides, part, in_flight)
        elif case == "cold":
            compare_cold(bench, sides, part, records)
        else:
            compare_throughput(bench, sides, part, case, records)


def main() -> None:
    parts, cases = {"one": start_one, "three": start_three}, [*CASES, "small", "latency"]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=parts, default=list(parts))
    parser.add_argument("--cases", nargs="+", choices=cases, default=cases)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--records", type=int, help=f"of one measurement; the defaults are {RECORDS}")
    parser.add_argument("--warmup", type=float, help=f"seconds of load for Kafka's JIT compiler: {WARMUP_SECONDS}")
    parser.add_argument("--seconds", type=float, default=4, help="length of one measurement of small and latency")
    bench = Bench(parser.parse_args(namespace=argparse.Namespace(build=BUILD)))
    announce("Kafka's perf tools", {"batch.size": f"{CASES['large'][1]} (case large)"}, shipped.KAFKA_TOOL_JVM)
    for part in bench.args.parts:
        with (
            tempfile.TemporaryDirectory(dir=SCRATCH) as work,
            Peers(Path(work), benchmark=True) as peers,
            Broker(work) as oxbow,
        ):
            measure(bench, parts[part](peers, oxbow), part)
    bench.report()


if __name__ == "__main__":
    main()
