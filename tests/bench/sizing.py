"""The figures of docs/operate/sizing.md, for one broker on the embedded store.

core         the rate of each kind of load, and how busy it keeps the event loop thread. The null server beside the
             Kafka loads shows what it costs to receive, decode and answer the same requests without storing them.
topics       resident memory for each loaded Pulsar topic
partitions   resident memory for each Kafka partition
connections  resident memory for each idle connection
virtual      the address space of an empty broker
"""

import argparse
import contextlib
import re
import resource
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TOP / folder) for folder in ("tools", "tests/lib", "tests/interop", "tests/peers", "tests/kafka")]
import bulk  # noqa: E402
import protocol  # noqa: E402
from beside_kafka import KafkaSide, write_to_each  # noqa: E402
from beside_pulsar import Bench, Results, Side, null_server, resident_mb  # noqa: E402
from oxbowd import Broker  # noqa: E402
from ports import HOST  # noqa: E402
from report import Report  # noqa: E402
from setups import new_folder, start_oxbow  # noqa: E402

PULSAR_LOADS = {
    "Pulsar, unbatched, 1 KiB, with a consumer": "--batch 1 --consumers 1 --window 10000",
    "Pulsar, batches of 128 KiB, 1 KiB, with a consumer": "--batch 1000 --consumers 1 --window 10000",
    "Pulsar, unbatched, 1 KiB, 100 topics with consumers": "--batch 1 --consumers 1 --topics 100 --window 100",
}
KAFKA_LOADS = {
    "Kafka, one record per batch, 1 KiB": "--batch 1 --window 160",
    "Kafka, batches of 16 KiB, 1 KiB": "--batch 1000 --batch-bytes 16k --window 160",
}
KAFKA_PARTITIONS = 16
WINDOW = 500  # requests that are sent before their answers are read
Load = Callable[[Broker, int, contextlib.ExitStack], None]


@contextlib.contextmanager
def fresh_broker(*settings: str) -> Iterator[Broker]:
    with new_folder() as folder, Broker(folder) as broker:
        yield start_oxbow(broker, *settings)


def loop_seconds(pid: int) -> float:
    """The CPU time of the main thread, which runs the event loop."""
    return int(Path(f"/proc/{pid}/task/{pid}/schedstat").read_text().split()[0]) / 1e9


def loop_ticks(pid: int) -> list[int]:
    """How often the clock found the main thread in user space, and in the kernel."""
    return [int(ticks) for ticks in Path(f"/proc/{pid}/task/{pid}/stat").read_text().rsplit(")", 1)[1].split()[11:13]]


def publish(bench: Bench, side: Side, topic: str, load: str) -> Results:
    before, ticks, began = loop_seconds(side.pid), loop_ticks(side.pid), time.monotonic()
    got = bench.bench("publish", side, "--topic", topic, *load.split(), *"--rate 0 --warmup 0 --duration 2s".split())
    used = loop_seconds(side.pid) - before
    user, kernel = (now - then for now, then in zip(loop_ticks(side.pid), ticks, strict=True))
    us, busy = used / got["done"] * 1e6, used / (time.monotonic() - began)
    return {"rate": got["perSecond"] / 1e3, "busy": busy, "us": us, "kernel": us * kernel / max(1, user + kernel)}


def core(bench: Bench) -> None:
    def publish_kafka(side: KafkaSide, load: str) -> Results:
        with side.topics(KAFKA_PARTITIONS, 1) as prefix:
            return publish(bench, side, prefix, f"{load} --topics {KAFKA_PARTITIONS}")

    def show(what: str, sides: Sequence[Side], measure: Callable[..., Results]) -> None:
        for name, got in bench.turns(what, sides, measure).items():
            loop = f"loop {got['busy']:.0%} busy, {got['us']:.2f} us each, {got['kernel']:.2f} of them in the kernel"
            print(f"{what}, {name}: {got['rate']:.0f} thousand/s; {loop}", flush=True)

    with fresh_broker() as broker:
        pulsar = Side("oxbow", broker.port, broker.process.pid, broker.web_url)
        for what, load in PULSAR_LOADS.items():
            show(what, [pulsar], lambda side, load=load: publish(bench, side, side.topic(), load))
        kafka = KafkaSide("oxbow", broker.bootstrap, broker.process.pid)
        for what, load in KAFKA_LOADS.items():
            with null_server("--kafka-partitions", 1) as null:
                sides = [kafka, KafkaSide("null", f"{HOST}:{null.port}", null.pid)]
                show(what, sides, lambda side, load=load: publish_kafka(side, load))


def pulsar_topics(broker: Broker, count: int, opened: contextlib.ExitStack) -> None:
    connection = opened.enter_context(bulk.connect(broker.port))
    for first in range(0, count, WINDOW):
        numbers = range(first, min(first + WINDOW, count))
        for n in numbers:
            connection.send("subscribe", topic=f"t-{n}", subscription="s", sub_type=1, consumer_id=n, request_id=n)
        for _ in numbers:
            connection.expect("success")
        for n in numbers:
            connection.send("producer", topic=f"t-{n}", producer_id=n, request_id=n)
        for _ in numbers:
            connection.expect("producer_success")


def kafka_partitions(broker: Broker, count: int, opened: contextlib.ExitStack) -> None:
    connection = opened.enter_context(protocol.Connection(broker.bootstrap))
    for first in range(0, count, 1000):
        names = [f"t-{n}" for n in range(first, min(first + 1000, count), 100)]
        for name in names:
            connection.create_topic(name, 100)
        write_to_each(broker.bootstrap, names, 100)


def pulsar_connections(broker: Broker, count: int, opened: contextlib.ExitStack) -> None:
    for _ in range(count):
        opened.enter_context(bulk.connect(broker.port))


def kafka_connections(broker: Broker, count: int, opened: contextlib.ExitStack) -> None:
    for _ in range(count):
        opened.enter_context(protocol.Connection(broker.bootstrap)).call("ApiVersions", 0)


def memory(report: Report, what: str, load: Load, count: int) -> None:
    with fresh_broker("brokerMaxConnections=0") as broker, contextlib.ExitStack() as opened:
        before = resident_mb(broker.process.pid)
        load(broker, count, opened)
        after = resident_mb(broker.process.pid)
        report.line(f"{count:,} {what}: each", (after - before) * 1024 / count, "KiB", None, f"{after:.0f} MiB in all")


def virtual(report: Report) -> None:
    with fresh_broker() as broker:
        pid = broker.process.pid
        size = re.search(r"VmSize:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())
        assert size
        report.line("address space", int(size[1]) / 2**20, "GiB", None, f"{resident_mb(pid):.0f} MiB resident")
        for start, end, name in re.findall(r"^(\w+)-(\w+) .* (/.*)$", Path(f"/proc/{pid}/maps").read_text(), re.M):
            if name.startswith(str(broker.data)):
                report.line(f"  {Path(name).relative_to(broker.data)}", (int(end, 16) - int(start, 16)) / 2**30, "GiB")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parts = ["core", "topics", "partitions", "connections", "virtual"]
    parser.add_argument("--parts", nargs="+", choices=parts, default=parts)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--counts", nargs="+", type=int, default=[1000, 10_000])
    args, report = parser.parse_args(), Report()
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    if "core" in args.parts:
        core(Bench(args))
    for count in args.counts:
        if "topics" in args.parts:
            memory(report, "Pulsar topics with a producer and a consumer", pulsar_topics, count)
        if "partitions" in args.parts:
            memory(report, "Kafka partitions with one record", kafka_partitions, count)
        if "connections" in args.parts:
            memory(report, "Pulsar connections", pulsar_connections, count)
            memory(report, "Kafka connections", kafka_connections, count)
    if "virtual" in args.parts:
        virtual(report)


if __name__ == "__main__":
    main()
