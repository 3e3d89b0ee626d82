"""Forwarding and promotion, from one Kafka broker as it ships. Kafka's Java producer writes records of 1 KiB with its
defaults, which are acks=all and idempotence.

pause       how long a promotion holds a producer of 5,000 records/s, while a consumer group runs through Oxbow
demotion    the same for a demotion, after a promotion with --write-back
latency     produce p99 at 5,000 records/s on 16 partitions, through Oxbow and directly
throughput  kafka-producer-perf-test on 16 partitions, through Oxbow and directly
gaps        the longest time without an acknowledgement in ten minutes of the load of ack_gaps.py, through Oxbow and
            directly. Both run at the same time, so that a pause of Kafka or of the machine hits both.

A forwarded write waits for Kafka and then for a sync of the copy. The side "disk" of the part latency shows the least
time of that sync: a bare loop writes and syncs the same bytes, while the producer writes directly.

The side "direct" writes to a topic that is not mirrored. The side "copied" writes directly too, but Oxbow copies the
topic meanwhile, which shows how much of the cost is the copy's. Kafka's JIT compiler is warmed up first, and the sides
take turns. The exit status is 1 if a target is missed.
"""

import argparse
import dataclasses
import itertools
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import contextmanager
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / folder) for folder in ("lib", "interop", "peers", "kafka", "demo", "../tools")]
from ack_gaps import measure_gaps  # noqa: E402
from beside_kafka import FREE_DELETED, write_to_each  # noqa: E402
from beside_pulsar import Bench, Results, Side, wait_until_idle  # noqa: E402
from kafka_as_shipped import Cluster, produce, warm_up  # noqa: E402
from kafka_server import Kafka  # noqa: E402
from mirroring import Log, Mirror, until  # noqa: E402
from oxbowd import Broker  # noqa: E402
from perf_tools import PAYLOAD  # noqa: E402
from receipts import producing  # noqa: E402
from report import Median  # noqa: E402
from setups import SCRATCH, new_peers, start_oxbow  # noqa: E402
from stream import repeating  # noqa: E402

RATE, PARTITIONS, BATCH_BYTES = 5000, 16, 16384
SYNC_RATE = 200  # the producer sends a batch at least every 5 ms
AFTERMATH_SECONDS = 2  # after the promotion's answer; what happens in them counts as its effect
PAUSE_MS, PAUSE_FACTOR, ADDED_MS, THROUGHPUT_SHARE = 200, 12, 15, 0.7
GAP_PARTITIONS, ADDED_GAP_MS = 3, 50
DEMOTION_MS = 1000, 3000  # for the two sizes
SIDES = [Side(name, 0, 0) for name in ("forwarded", "direct", "copied")]
NUMBERS = itertools.count()


@dataclasses.dataclass
class Group:
    records: int = 0
    assignments: int = 0


@contextmanager
def consuming(log: Log) -> Iterator[Group]:
    """A consumer group of one member, which commits every second."""
    group = Group()

    def assigned(*_: object) -> None:
        group.assignments += 1

    def receive() -> None:
        group.records += sum(not message.error() for message in consumer.consume(5000, 0.1))

    options = {"enable_auto_commit": True, "auto_commit_interval_ms": 1000, "auto_offset_reset": "earliest"}
    with log.consumer(fetch_wait_max_ms=500, **options) as consumer:
        consumer.subscribe([log.name], on_assign=assigned)
        with repeating(receive):
            until(lambda: group.records, "the group's first records")
            yield group


class Cutover:
    def __init__(self, bench: Bench, kafka: Kafka, mirror: Mirror) -> None:
        self.bench, self.args, self.kafka, self.mirror = bench, bench.args, kafka, mirror

    @contextmanager
    def topic(self, side: str, partitions: int) -> Iterator[Log]:
        """A new topic with one record in each partition, at the address that this side's clients use."""
        source = Log(self.kafka, f"cutover-{next(NUMBERS)}").create(partitions)
        write_to_each(source.bootstrap, [source.name], partitions)
        copy = None if side == "direct" else self.mirror.add(source)
        if side == "forwarded":
            self.mirror.ctl("forward", "--topics", source.name, "--wait")
        wait_until_idle()
        yield copy if copy and side == "forwarded" else source
        if copy:
            self.mirror.fail_over()
            copy.delete()
        source.delete()

    def promote(self, partitions: int, back: bool = False) -> Results:
        """The same figures of the time before the promotion show what the client sees without one.

        With `back`, they are those of the demotion that follows.
        """
        with self.topic("forwarded", partitions) as log, consuming(log) as group:
            with producing(log.bootstrap, log.name, RATE) as receipts:
                promotion = "promote", "--topics", log.name, "--quiet-time", 0
                if back:
                    self.mirror.ctl(*promotion, "--write-back")
                time.sleep(self.args.seconds)
                began = time.monotonic()
                answer = self.mirror.json("demote", "--topics", log.name) if back else self.mirror.json(*promotion)
                time.sleep(AFTERMATH_SECONDS)
                ended = time.monotonic()
            written = partitions + 1 + len(receipts.times)
            until(lambda: group.records >= written, "the group has read every record")
        assert answer["groups"] == [log.name] and group == Group(written, 1 + back), f"{answer}, {group}, {written}"
        results = {"broker": answer["pauseMs"]}
        for when, period in (("", (began, ended)), (" before", (began - AFTERMATH_SECONDS, began))):
            results[f"gap{when}"] = receipts.gap_ms(*period)
            results[f"latency{when}"] = receipts.latencies_ms(*period)[-1]
        return results

    def pause(self) -> None:
        sizes = [Side(str(count), 0, 0) for count in (self.args.partitions, 10 * self.args.partitions)]
        few, many = self.bench.turns(
            "promotion, partitions:", sizes, lambda size: self.promote(int(size.name))
        ).values()
        figures = {
            "gap": "longest gap between acknowledgements",
            "latency": "highest send latency",
            "broker": "pauseMs",
        }
        for key, what in figures.items():
            before = [f"; before it {r[f'{key} before']:.0f} ms" if key != "broker" else "" for r in (few, many)]
            title, ratio = f"promotion of {sizes[0].name} partitions: {what}, ms", many[key] / few[key]
            self.bench.row(title, f"< {PAUSE_MS}", f"{few[key]:.0f}", few[key] < PAUSE_MS, before[0].lstrip("; "))
            title, detail = f"promotion of {sizes[1].name} partitions: the same, as a ratio", f"{many[key]:.0f} ms"
            self.bench.row(title, f"<= {PAUSE_FACTOR}", f"{ratio:.1f}", ratio <= PAUSE_FACTOR, detail + before[1])

    def demotion(self) -> None:
        sizes = [Side(str(count), 0, 0) for count in (self.args.partitions, 10 * self.args.partitions)]
        medians = self.bench.turns("demotion, partitions:", sizes, lambda size: self.promote(int(size.name), True))
        for (size, r), most in zip(medians.items(), DEMOTION_MS, strict=True):
            title = f"demotion of {size} partitions: highest send latency, ms"
            detail = f"before it {r['latency before']:.0f}; longest gap {r['gap']:.0f}; pauseMs {r['broker']:.0f}"
            self.bench.row(title, f"<= {most}", f"{r['latency']:.0f}", r["latency"] <= most, detail)

    def bare_syncs(self, side: Side) -> Results:
        ms, size = round(self.args.seconds * 1000), RATE * len(PAYLOAD) // SYNC_RATE
        load = f"--size {size} --rate {SYNC_RATE} --warmup {ms}ms --duration {ms}ms"
        with self.topic("direct", PARTITIONS) as log, producing(log.bootstrap, log.name, RATE):
            got = self.bench.bench("disk", side, "--dir", SCRATCH, *load.split())
        return {key: got["latencyUs"][key] / 1e3 for key in ("p50", "p99")}

    def percentiles(self, side: Side) -> Results:
        """The first half of the load warms the producer's JIT compiler up."""
        if side.name == "disk":
            return self.bare_syncs(side)
        with self.topic(side.name, PARTITIONS) as log, producing(log.bootstrap, log.name, RATE) as receipts:
            time.sleep(self.args.seconds)
            began = time.monotonic()
            time.sleep(self.args.seconds)
            ended = time.monotonic()
        ms = receipts.latencies_ms(began, ended)
        return {"p50": ms[len(ms) // 2], "p99": ms[len(ms) * 99 // 100]}

    def latency(self) -> None:
        medians = self.bench.turns("latency", [*SIDES, Side("disk", 0, 0)], self.percentiles)
        for key in ("p50", "p99"):
            forwarded, direct = (medians[side][key].rounds for side in ("forwarded", "direct"))
            added = Median(ours - theirs for ours, theirs in zip(forwarded, direct, strict=True))
            target, holds = (f"< {ADDED_MS}", added < ADDED_MS) if key == "p99" else ("", True)
            sides = "; ".join(f"{side} {results[key]:.1f}" for side, results in medians.items())
            self.bench.row(f"forwarding adds to produce {key}, ms", target, f"{added:.1f}", holds, sides)

    def rate(self, side: Side) -> Results:
        with self.topic(side.name, PARTITIONS) as log:
            servers = Cluster(side.name, log.bootstrap, [self.kafka.process.pid, self.mirror.broker.process.pid], [])
            return produce(servers, log.name, self.args.records, BATCH_BYTES)

    def throughput(self) -> None:
        medians = self.bench.turns("throughput", SIDES, self.rate)
        for key in medians["forwarded"]:
            self.bench.ratio(key, medians, key, least=THROUGHPUT_SHARE if key.endswith("records/s") else 0)

    def gaps(self) -> None:
        with (
            self.topic("forwarded", GAP_PARTITIONS) as forwarded,
            self.topic("direct", GAP_PARTITIONS) as direct,
            ProcessPoolExecutor(2) as pool,
        ):
            seconds = self.args.minutes * 60
            loads = [pool.submit(measure_gaps, log.bootstrap, log.name, seconds) for log in (forwarded, direct)]
            ours, theirs = (load.result() for load in loads)
        for what, target in (("longest gap", ADDED_GAP_MS), ("highest latency", 0), ("p99", 0)):
            added, sides = ours[what] - theirs[what], f"forwarded {ours[what]:.1f}; direct {theirs[what]:.1f}"
            holds = not target or added <= target
            self.bench.row(
                f"forwarding adds to the {what}, ms", f"<= {target}" * bool(target), f"{added:.1f}", holds, sides
            )


def main() -> None:
    parts = {
        "pause": Cutover.pause,
        "demotion": Cutover.demotion,
        "latency": Cutover.latency,
        "throughput": Cutover.throughput,
        "gaps": Cutover.gaps,
    }
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=parts, default=list(parts))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--partitions", type=int, default=100, help="size of the smaller promotion")
    parser.add_argument("--seconds", type=float, default=8, help="of load before a measurement, and of one of latency")
    parser.add_argument("--minutes", type=float, default=10, help="length of the part gaps")
    parser.add_argument("--records", type=int, default=750_000, help="of one measurement of throughput")
    parser.add_argument("--warmup", type=float, default=25, help="seconds of load for Kafka's JIT compiler; 0: none")
    bench = Bench(args := parser.parse_args())
    with new_peers() as peers, Broker(peers.directory) as oxbow:
        kafka = peers.kafka(FREE_DELETED)
        if args.warmup:
            warm_up(bench, Cluster("kafka", kafka.bootstrap, [kafka.process.pid], []), args.records, args.warmup)
        cutover = Cutover(bench, kafka, Mirror(start_oxbow(oxbow)).create(kafka, refresh_ms=3000))
        for part in args.parts:
            parts[part](cutover)
    bench.report()


if __name__ == "__main__":
    main()
