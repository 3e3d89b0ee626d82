"""Mirroring beside MirrorMaker 2, from one Kafka broker: 10 partitions, records of 1 KiB, lz4.

MirrorMaker's figures include its destination, a Kafka broker that does not sync its log. Oxbow syncs unless --nosync is
given. Each round copies a new topic with a new MirrorMaker and destination, so their figures include JIT compilation.
The exit status is 1 if a target is missed.
"""

import argparse
import itertools
import multiprocessing
import os
import random
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / folder) for folder in ("lib", "interop", "peers", "kafka", "../tools")]
import steal  # noqa: E402
from beside_kafka import FREE_DELETED  # noqa: E402
from beside_pulsar import Bench, Results, Side, cpu_seconds, resident_mb  # noqa: E402
from confluent_kafka import Producer, TopicPartition  # noqa: E402
from kafka_server import Kafka, tool_command  # noqa: E402
from kafka_variants import MirrorMaker, start  # noqa: E402
from mirroring import LATEST, Log, Mirror  # noqa: E402
from oxbowd import Broker  # noqa: E402
from peers import Peers  # noqa: E402
from report import Median  # noqa: E402
from setups import new_peers, start_oxbow  # noqa: E402
from waiting import wait_for  # noqa: E402

PARTITIONS, RATE, DEADLINE = 10, 5000, 300
WORDS = [random.randbytes(8).hex().encode() for _ in range(2000)]
NUMBERS = itertools.count()
PAYLOADS = [b"".join(random.choices(WORDS, k=64)) for _ in range(1009)]


def ends(log: Log) -> list[int]:
    topics = [
        {"name": log.name, "partitions": [{"partition_index": p, "timestamp": LATEST} for p in range(PARTITIONS)]}
    ]
    found = log.call("ListOffsets", 2, replica_id=-1, topics=topics).topics[0].partitions
    return [max(p.offset, 0) for p in sorted(found, key=lambda p: p.partition_index)]


def reach(log: Log, count: int) -> int:
    return wait_for(lambda: (total := sum(ends(log))) >= count and total, f"{count} records", DEADLINE, 0.02)


def fill(log: Log, count: int) -> None:
    producer = Producer({"bootstrap.servers": log.bootstrap, "compression.type": "lz4", "batch.size": 1 << 17})
    producer.list_topics(log.name, DEADLINE)
    for n in range(count):
        producer.produce(log.name, PAYLOADS[n % len(PAYLOADS)], partition=n % PARTITIONS)
        if n % 50000 == 0 or n == count - 1:
            assert producer.flush(DEADLINE) == 0


def consumer_rate(log: Log) -> float:
    options = "--bootstrap-server", log.bootstrap, "--topic", log.name, "--num-records", sum(ends(log))
    options += "--timeout", DEADLINE * 1000
    return float(subprocess.check_output(tool_command("consumer-perf-test", *options, benchmark=True)).split(b",")[-1])


def catch_up(source: Log, copy: Log, pids: list[int]) -> Results:
    """The first third of the backlog warms the JIT compilers up."""
    total = sum(ends(source))
    count = total - reach(copy, total // 3)
    started, cpu = time.monotonic(), sum(map(cpu_seconds, pids))
    reach(copy, total)
    return {"rate": count / (time.monotonic() - started), "cpu": (sum(map(cpu_seconds, pids)) - cpu) / count / 1024e-9}


def arrivals(copy: Log, offsets: list[int], count: int) -> dict[bytes, float]:
    with copy.consumer(fetch_wait_max_ms=500) as consumer:
        consumer.assign([TopicPartition(copy.name, p, offset) for p, offset in enumerate(offsets)])
        return {consumer.poll(DEADLINE).key(): time.monotonic() for _ in range(count)}


def lag_p99_ms(source: Log, copy: Log, seconds: int) -> float:
    """From the source's acknowledgement to a consumer of the copy. The first half is a warm-up."""
    acked: dict[bytes, float] = {}
    config = {"bootstrap.servers": source.bootstrap, "compression.type": "lz4"}
    producer = Producer(config | {"on_delivery": lambda _, message: acked.setdefault(message.key(), time.monotonic())})
    with multiprocessing.get_context("spawn").Pool(1) as pool:
        reading, started = pool.apply_async(arrivals, (copy, ends(copy), RATE * seconds)), time.monotonic()
        for n in range(RATE * seconds):
            while time.monotonic() < started + n / RATE:
                producer.poll(0.001)
            producer.produce(source.name, PAYLOADS[n % len(PAYLOADS)], str(n), n % PARTITIONS)
        assert producer.flush(DEADLINE) == 0
        lags = sorted(at - acked[key] for key, at in reading.get().items() if int(key) >= RATE * seconds // 2)
    return lags[len(lags) * 99 // 100] * 1e3


def repeated(source: Log, copy: Log, group: str) -> int:
    """For a group that stops at nine tenths of the log. No record has been copied twice yet, so the offsets compare."""
    offsets = [end * 9 // 10 for end in ends(source)]
    for p, offset in enumerate(offsets):
        source.commit(offset, group, p)
    wait_for(lambda: all(copy.committed(group, p) >= 0 for p in range(PARTITIONS)), "the group", DEADLINE, 0.2)
    return sum(offset - copy.committed(group, p) for p, offset in enumerate(offsets))


def written_twice(source: Log, copy: Log, kill_and_start: Callable[[], object]) -> int:
    fill(source, 50000)
    kill_and_start()
    fill(source, PARTITIONS)
    reach(copy, sum(ends(source)))
    before = None
    while before != (before := sum(ends(copy))):
        time.sleep(2)
    return before - sum(ends(source))


def measure(bench: Bench, source: Log, copy: Log, pids: list[int], kill_and_start: Callable[[], object]) -> Results:
    results = catch_up(source, copy, pids)
    results["lag"] = lag_p99_ms(source, copy, bench.args.seconds)
    results["mb"] = sum(resident_mb(pid) for pid in pids)
    results["repeated"] = repeated(source, copy, f"group-{source.name}")
    results["twice"] = written_twice(source, copy, kill_and_start)
    return results


def copy_with_oxbow(bench: Bench, source: Log, mirror: Mirror) -> Results:
    ceiling, oxbow = consumer_rate(source), mirror.broker
    mirror.ctl("add", "--topics", source.name)
    results = measure(bench, source, Log(oxbow, source.name), [oxbow.process.pid], lambda: oxbow.restart("kill"))
    mirror.fail_over()
    return results | {"consumer": ceiling}


def copy_with_mirrormaker(bench: Bench, source: Log, folder: Path) -> Results:
    with tempfile.TemporaryDirectory(dir=folder) as work, Peers(Path(work), benchmark=True) as peers:
        target = peers.kafka()
        maker = MirrorMaker(peers.directory / "maker", source.bootstrap, target.bootstrap, source.name, benchmark=True)
        maker.settings |= {"target.producer.compression.type": "lz4", "target.producer.batch.size": 1 << 17}
        maker.settings |= {"target.scheduled.rebalance.max.delay.ms": 0, "tasks.max": 2}
        copy, pids = Log(target, source.name).create(PARTITIONS), [start(peers, maker).process.pid, target.process.pid]
        return measure(bench, source, copy, pids, lambda: maker.kill().start())


def beside_mirrormaker(bench: Bench, kafka: Kafka, mirror: Mirror) -> None:
    def copy(side: Side) -> Results:
        source = Log(kafka, f"records-{next(NUMBERS)}").create(PARTITIONS)
        fill(source, bench.args.records)
        source.commit(0)  # starts the group coordinator
        os.sync()
        if side.name == "oxbow":
            results = copy_with_oxbow(bench, source, mirror)
        else:
            results = copy_with_mirrormaker(bench, source, mirror.broker.folder)
        source.delete()
        return results

    medians = bench.turns("copy", [Side("oxbow", 0, 0), Side("mirrormaker", 0, 0)], copy)
    ours, theirs = medians.values()
    ratio, part = ours["rate"] / theirs["rate"], ours["rate"] / ours["consumer"]
    sides = f"oxbow {ours['rate']:,.0f}; mirrormaker {theirs['rate']:,.0f}; a consumer {ours['consumer']:,.0f}"
    bench.row(
        "records/s", ">= 2, or >= 0.9 of a consumer", f"{ratio:.2f}; {part:.2f}", ratio >= 2 or part >= 0.9, sides
    )
    for what, key, bound in (("CPU ms/MB", "cpu", 0.333), ("resident MB", "mb", 0.1), ("lag p99 ms", "lag", 0.25)):
        bench.ratio(what, medians, key, most=bound)
    for what, key in (("records that a group repeats", "repeated"), ("records written twice after kill -9", "twice")):
        bench.row(what, "0", f"{ours[key]:,.0f}", not any(ours[key].rounds), f"mirrormaker {theirs[key]:,.0f}")


def failover_seconds(kafka: object, mirror: Mirror, partitions: int) -> float:
    """Of `mirrors remove --wait`, for topics of 10 partitions that all have records."""
    logs = [Log(kafka, f"wide-{next(NUMBERS)}").create(PARTITIONS) for _ in range(partitions // PARTITIONS)]
    for log in logs:
        fill(log, PARTITIONS)
    mirror.ctl("add", "--topics", ",".join(log.name for log in logs), "--wait")
    os.sync()
    started = time.monotonic()
    mirror.fail_over()
    seconds = time.monotonic() - started
    for log in logs:
        log.delete()
    return seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--parts", nargs="+", choices=["copy", "failover"], default=["copy", "failover"])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--records", type=int, default=1000000, help="size of the backlog")
    parser.add_argument("--seconds", type=int, default=12, help="length of the load of 5,000 records/s")
    parser.add_argument("--partitions", type=int, default=100, help="size of the smaller failover")
    parser.add_argument("--nosync", action="store_true")
    bench = Bench(args := parser.parse_args())
    with new_peers() as peers, Broker(peers.directory) as oxbow:
        kafka = peers.kafka(FREE_DELETED)
        start_oxbow(oxbow, *(["storeSyncPolicy=none"] if args.nosync else []))
        mirror = Mirror(oxbow).create(kafka, refresh_ms=3000)
        if "copy" in args.parts:
            beside_mirrormaker(bench, kafka, mirror)
        if "failover" in args.parts:
            few, many = (
                Median(steal.each(args.rounds, failover_seconds, kafka, mirror, count))
                for count in (args.partitions, 10 * args.partitions)
            )
            bench.row(f"failover of {args.partitions} partitions, s", "< 1", f"{few:.2f}", few < 1, "")
            bench.row("failover of ten times as many", "<= 12", f"{many / few:.1f}", many <= 12 * few, f"{many:.2f} s")
    bench.report()


if __name__ == "__main__":
    main()
