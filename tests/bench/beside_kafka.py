"""Oxbow beside a Kafka with the same sync policy: one broker each, oxbow-bench, acks=all and four partitions.

both-sync      both brokers sync before they answer, which Kafka as it ships does not
neither-syncs  neither does, although Oxbow as it ships would
release        only on request: the load of both-sync, with the previous release in the place of Kafka
partitions     Oxbow alone: its restart and its idle CPU with 10,000 partitions

kafka_as_shipped.py compares the two with their defaults. Kafka's JIT compiler is warmed up first, and the brokers take
turns. The exit status is 1 if a target is missed.
"""

import argparse
import functools
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers")]
from beside_pulsar import Bench, Results, Side, cpu_seconds, resident_mb  # noqa: E402
from confluent_kafka import Producer  # noqa: E402
from confluent_kafka.admin import AdminClient, NewTopic  # noqa: E402
from oxbowd import Broker  # noqa: E402
from peers import Peers  # noqa: E402
from release_build import RELEASE, release_build  # noqa: E402
from setups import new_folder, start_oxbow  # noqa: E402

SIZES = (100, 1024, 10240)
PARTITIONS = 4
LABELS = {"both-sync": "both sides sync", "neither-syncs": "neither side syncs"}
# Deleted topics must leave Kafka's disk before the next round.
FREE_DELETED: dict[str, object] = {"log.segment.delete.delay.ms": 100, "log.initial.task.delay.ms": 0}


class KafkaSide(Side):
    def __init__(self, name: str, bootstrap: str, pid: int) -> None:
        super().__init__(name, 0, pid)
        self.bootstrap, self.url = bootstrap, f"kafka://{bootstrap}"

    @functools.cached_property
    def admin(self) -> AdminClient:
        return AdminClient({"bootstrap.servers": self.bootstrap, "log_level": 0})

    @contextmanager
    def topics(self, count: int, partitions: int) -> Iterator[str]:
        """Yields the PREFIX of new topics PREFIX-0, PREFIX-1, ..., and deletes them afterwards."""
        prefix = self.topic().rsplit("/", 1)[1]
        if self.name == "null":  # it has every topic
            yield prefix
            return
        names = [f"{prefix}-{n}" for n in range(count)]
        for created in self.admin.create_topics([NewTopic(name, partitions) for name in names]).values():
            created.result()
        yield prefix
        for deleted in self.admin.delete_topics(names).values():
            deleted.result()


def write_to_each(bootstrap: str, topics: list[str], partitions: int) -> None:
    """Returns when every partition has acknowledged one record, so it has a leader that is ready."""
    errors = []
    config = {"bootstrap.servers": bootstrap, "log_level": 0, "retry.backoff.max.ms": 200}
    producer = Producer(config | {"on_delivery": lambda error, _: errors.append(error)})
    for topic in topics:
        for partition in range(partitions):
            producer.produce(topic, b"x", partition=partition)
    assert producer.flush(600) == 0 and not any(errors), next(filter(None, errors), "timed out")


def publish(bench: Bench, side: KafkaSide, size: int, rate: int = 0) -> Results:
    with side.topics(PARTITIONS, 1) as prefix:
        topics = "--topic", prefix, "--topics", PARTITIONS
        load = f"--size {size} --rate {rate} --batch {1 if rate else 1000} --batch-bytes 16k --window {160000 // size}"
        before = cpu_seconds(side.pid)
        got = bench.bench("publish", side, *topics, *load.split(), "--warmup", 0, "--duration", bench.args.ms)
        used = cpu_seconds(side.pid) - before
    return {"rate": got["perSecond"], "us": used / got["done"] * 1e6, "p99": got["latencyUs"]["p99"] / 1e3}


def measure_size(bench: Bench, sides: list[KafkaSide], part: str, size: int) -> None:
    what = f"{LABELS[part]}, {size} B"
    medians = bench.turns(what, sides, lambda side: publish(bench, side, size))
    bench.ratio(f"{what}: records/s", medians, "rate", least=3 if part == "both-sync" else 1.2)
    bench.ratio(f"{what}: broker CPU, us/record", medians, "us", most=0.5)
    bench.ratio(f"{what}: p99, ms", medians, "p99", most=0.5)


def beside_kafka(bench: Bench, oxbow: Broker, part: str) -> None:
    with Peers(oxbow.folder, benchmark=True) as peers:
        kafka = peers.kafka(FREE_DELETED | ({"log.flush.interval.messages": 1} if part == "both-sync" else {}))
        start_oxbow(oxbow, *([] if part == "both-sync" else ["storeSyncPolicy=none"]))
        sides = [KafkaSide(name, b.bootstrap, b.process.pid) for name, b in (("oxbow", oxbow), ("kafka", kafka))]
        warm = time.monotonic() + bench.args.warmup
        while time.monotonic() < warm:
            publish(bench, sides[1], 100)
        publish(bench, sides[0], 100)
        what = f"{LABELS[part]}, 2,000/s"
        medians = bench.turns(what, sides, lambda side: publish(bench, side, 1024, rate=2000))
        bench.ratio(f"{what}: p99, ms", medians, "p99", most=0.5)
        for size in bench.args.sizes:
            measure_size(bench, sides, part, size)
        memory = {side.name: {"mb": resident_mb(side.pid)} for side in sides}
        bench.ratio(f"{LABELS[part]}: resident memory after the load, MB", memory, "mb", most=0.125)


def beside_release(bench: Bench, oxbow: Broker) -> None:
    """The targets leave a tenth for noise."""
    with Broker(oxbow.folder / "release") as old:
        old.build = release_build()
        brokers = {"oxbow": start_oxbow(oxbow), RELEASE: start_oxbow(old)}
        sides = [KafkaSide(name, b.bootstrap, b.process.pid) for name, b in brokers.items()]
        for side in sides:
            publish(bench, side, 1024)
        for size in bench.args.sizes:
            medians = bench.turns(f"{size} B", sides, functools.partial(publish, bench, size=size))
            bench.ratio(f"{size} B: records/s", medians, "rate", least=0.9)
            bench.ratio(f"{size} B: broker CPU, us/record", medians, "us", most=1.1)
            bench.ratio(f"{size} B: p99, ms", medians, "p99")


def many_partitions(bench: Bench, oxbow: Broker) -> None:
    """Ready means that a restarted broker has stored a record. Every partition is loaded while the broker idles."""
    count = bench.args.partitions
    with KafkaSide("oxbow", start_oxbow(oxbow).bootstrap, 0).topics(count // 100, 100) as prefix:
        topics = [f"{prefix}-{n}" for n in range(count // 100)]
        write_to_each(oxbow.bootstrap, topics, 100)
        oxbow.stop()
        started = time.monotonic()
        write_to_each(oxbow.start().bootstrap, topics[:1], 1)
        ready = time.monotonic() - started
        write_to_each(oxbow.bootstrap, topics, 100)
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
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parts = [*LABELS, "partitions"]
    parser.add_argument("--parts", nargs="+", choices=[*parts, "release"], default=parts)
    parser.add_argument("--sizes", nargs="+", type=int, default=SIZES)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--ms", type=int, default=2000, help="length of one measurement")
    parser.add_argument("--warmup", type=float, default=30, help="seconds of load for Kafka's JIT compiler")
    parser.add_argument("--partitions", type=int, default=10000)
    bench = Bench(parser.parse_args())
    for part in bench.args.parts:
        with new_folder() as folder, Broker(folder) as oxbow:
            if part == "partitions":
                many_partitions(bench, oxbow)
            elif part == "release":
                beside_release(bench, oxbow)
            else:
                beside_kafka(bench, oxbow, part)
    bench.report()


if __name__ == "__main__":
    main()
