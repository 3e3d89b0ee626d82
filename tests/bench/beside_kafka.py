"""Oxbow beside Kafka, one broker each, with acks=all, batches of 16 KiB and four partitions.

In the part "sync" both brokers sync before they answer; in "nosync" neither does. Kafka's JIT compiler is warmed up
first. The brokers take turns, and the table shows medians. The exit status is 1 if a ratio is outside its bound.
"""

import argparse
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers")]
from beside_pulsar import Bench, Side, cpu_seconds, resident_mb  # noqa: E402
from binaries import BUILD  # noqa: E402
from confluent_kafka import Producer  # noqa: E402
from confluent_kafka.admin import AdminClient, NewTopic  # noqa: E402
from kafka_server import tool_command  # noqa: E402
from oxbowd import Broker  # noqa: E402
from peers import Peers  # noqa: E402

SIZES = (100, 1024, 10240)
PARTITIONS = 4
Results = dict[str, float]


class KafkaSide(Side):
    def __init__(self, name: str, bootstrap: str, pid: int) -> None:
        super().__init__(name, 0, pid)
        self.bootstrap, self.url = bootstrap, f"kafka://{bootstrap}"
        self.admin = AdminClient({"bootstrap.servers": bootstrap, "log_level": 0})

    @contextmanager
    def topics(self, count: int, partitions: int) -> Iterator[str]:
        """Yields the PREFIX of new topics PREFIX-0, PREFIX-1, ..., and deletes them afterwards."""
        prefix = self.topic().rsplit("/", 1)[1]
        names = [f"{prefix}-{n}" for n in range(count)]
        for created in self.admin.create_topics([NewTopic(name, partitions) for name in names]).values():
            created.result()
        yield prefix
        for deleted in self.admin.delete_topics(names).values():
            deleted.result()
        time.sleep(0.5)
        os.sync()


def native(bench: Bench, side: KafkaSide, size: int, rate: int = 0) -> Results:
    """Publishes with oxbow-bench, then reads the records back."""
    with side.topics(PARTITIONS, 1) as prefix:
        topics = "--topic", prefix, "--topics", PARTITIONS
        load = f"--size {size} --rate {rate} --batch {1 if rate else 1000} --batch-bytes 16k --window {160000 // size}"
        before = cpu_seconds(side.pid)
        got = bench.bench("publish", side, *topics, *load.split(), "--warmup", 0, "--duration", bench.args.ms)
        used = cpu_seconds(side.pid) - before
        read = bench.bench("drain", side, *topics, "--messages", got["done"] // PARTITIONS // 2)["perSecond"]
    return {
        "rate": got["perSecond"],
        "us": used / got["done"] * 1e6,
        "p99": got["latencyUs"]["p99"] / 1e3,
        "read": read,
    }


def java(bench: Bench, side: KafkaSide, size: int) -> Results:
    """The same with Kafka's perf tools. The first half of the records warms the producer up."""
    count = bench.args.java_mb * 10**6 // (size + 100)

    def run(tool: str, options: str) -> str:
        common = "--bootstrap-server", side.bootstrap, "--topic", f"{prefix}-0", "--num-records", count
        command = tool_command(tool, *common, *options.split(), benchmark=True)
        return subprocess.check_output(command, text=True, timeout=600).splitlines()[-1]

    with side.topics(1, PARTITIONS) as prefix, tempfile.NamedTemporaryFile("w") as payload:
        print("x" * size, file=payload, flush=True)  # generating random payloads would be the bottleneck
        before = cpu_seconds(side.pid)
        sent = run("producer-perf-test", f"--payload-file {payload.name} --throughput -1 --warmup-records {count // 2}")
        used = cpu_seconds(side.pid) - before
        read = float(run("consumer-perf-test", "").split(",")[-1])
    rate, p99 = (float(re.findall(rf"([\d.]+) {unit}", sent)[0]) for unit in ("records/sec", "ms 99th"))
    return {"rate": rate, "us": used / count * 1e6, "p99": p99, "read": read}


def compare(bench: Bench, what: str, medians: dict[str, Results], key: str, bound: float) -> None:
    """A bound of 1 or more is a minimum for Oxbow's ratio to Kafka, any other a maximum."""
    ours, theirs = medians["oxbow"][key], medians["kafka"][key]
    ratio = ours / theirs
    wanted, holds = (f">= {bound}", ratio >= bound) if bound >= 1 else (f"<= {bound}", ratio <= bound)
    bench.row(what, wanted, f"{ratio:.2f}", holds, f"{ours:,.2f}, Kafka {theirs:,.2f}")


def measure_size(bench: Bench, sides: list[KafkaSide], part: str, client: str, size: int) -> None:
    what = f"{part}, {client}, {size} B"
    medians = bench.turns(what, sides, lambda side: (java if client == "java" else native)(bench, side, size))
    compare(bench, f"{what}: records/s", medians, "rate", 3 if part == "sync" else 1.2)
    compare(bench, f"{what}: CPU us/record", medians, "us", 0.5)
    compare(bench, f"{what}: p99 ms", medians, "p99", 0.5)
    compare(bench, f"{what}: catch-up records/s", medians, "read", 1)


def beside_kafka(bench: Bench, oxbow: Broker, part: str) -> None:
    with Peers(oxbow.folder, benchmark=True) as peers:
        sync = {"log.flush.interval.messages": 1} if part == "sync" else {}
        kafka = peers.kafka({"log.segment.delete.delay.ms": 100, "log.initial.task.delay.ms": 0, **sync})
        oxbow.start(f"storeSyncPolicy={'sync' if sync else 'none'}", "kafkaGroupInitialRebalanceDelayMs=0")
        sides = [KafkaSide(name, b.bootstrap, b.process.pid) for name, b in (("oxbow", oxbow), ("kafka", kafka))]
        warm = time.monotonic() + bench.args.warmup
        while time.monotonic() < warm:
            native(bench, sides[1], 100)
        native(bench, sides[0], 100)
        medians = bench.turns(f"{part}, 2,000/s", sides, lambda side: native(bench, side, 1024, rate=2000))
        compare(bench, f"{part}: p99 ms at 2,000/s", medians, "p99", 0.5)
        for client in bench.args.clients:
            for size in bench.args.sizes:
                measure_size(bench, sides, part, client, size)
        memory = {side.name: {"mb": resident_mb(side.pid, "VmHWM")} for side in sides}
        compare(bench, f"{part}: peak resident MB", memory, "mb", 0.125)


def write_everywhere(oxbow: Broker, prefix: str, count: int) -> None:
    errors = []
    producer = Producer({"bootstrap.servers": oxbow.bootstrap, "on_delivery": lambda error, _: errors.append(error)})
    for n in range(count):
        producer.produce(f"{prefix}-{n // 100}", b"x", partition=n % 100)
    assert producer.flush(600) == 0 and not any(errors)


def many_partitions(bench: Bench, oxbow: Broker) -> None:
    """Ready means that a restarted broker has stored a record. Every partition is loaded while the broker idles."""
    count = bench.args.partitions
    with KafkaSide("oxbow", oxbow.start().bootstrap, 0).topics(count // 100, 100) as prefix:
        write_everywhere(oxbow, prefix, count)
        oxbow.stop()
        started = time.monotonic()
        write_everywhere(oxbow.start(), prefix, 1)
        ready = time.monotonic() - started
        write_everywhere(oxbow, prefix, count)
        detail = f"all written to after {time.monotonic() - started:.1f} s"
        bench.row(f"{count:,} partitions: ready, s", "< 2", f"{ready:.2f}", ready < 2, detail)
        time.sleep(3)
        before = cpu_seconds(oxbow.process.pid)
        time.sleep(20)
        idle = (cpu_seconds(oxbow.process.pid) - before) / 20 * 100
        bench.row(
            f"{count:,} partitions: idle CPU, %",
            "< 1",
            f"{idle:.2f}",
            idle < 1,
            f"{resident_mb(oxbow.process.pid):.0f} MB",
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parts, clients = ["sync", "nosync", "partitions"], ["oxbow-bench", "java"]
    parser.add_argument("--parts", nargs="+", choices=parts, default=parts)
    parser.add_argument("--clients", nargs="+", choices=clients, default=clients)
    parser.add_argument("--sizes", nargs="+", type=int, default=SIZES)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--ms", type=int, default=2000, help="length of a measurement with oxbow-bench")
    parser.add_argument("--java-mb", type=int, default=500, help="size of a measurement with Kafka's tools")
    parser.add_argument("--warmup", type=float, default=30, help="seconds of load for Kafka's JIT compiler")
    parser.add_argument("--partitions", type=int, default=10000)
    bench = Bench(parser.parse_args(namespace=argparse.Namespace(build=BUILD)), None)
    for part in bench.args.parts:
        with tempfile.TemporaryDirectory(dir=os.environ.get("TMPDIR", "/var/tmp")) as work, Broker(work) as oxbow:
            if part == "partitions":
                many_partitions(bench, oxbow)
            else:
                beside_kafka(bench, oxbow, part)
    bench.report()


if __name__ == "__main__":
    main()
