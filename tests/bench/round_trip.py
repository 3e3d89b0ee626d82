"""Forwarding and the write-back, with 30 ms to one Kafka broker as it ships. The clients have their defaults.

batches    one librdkafka producer writes 2,000 records/s to a partition, and then as many as it can: forwarded, direct
commits    one librdkafka member commits after each record without waiting: relayed, direct
producers  20 Java producers take turns in a partition that is written back
groups     200 groups commit the offset of a new record, and Kafka is asked until it has them all
streams    three instances of a word count with exactly_once_v2

Only direct clients and the mirror use the delayed link. The exit status is 1 if a target is missed.
"""

import argparse
import itertools
import math
import statistics
import sys
import time
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / folder) for folder in ("lib", "interop", "peers", "kafka", "demo", "../tools")]
from beside_pulsar import Bench, Results, Side  # noqa: E402
from committers import commit_each  # noqa: E402
from confluent_kafka import Producer  # noqa: E402
from link import KafkaLink  # noqa: E402
from mirroring import Log, Mirror, until  # noqa: E402
from oxbowd import Broker  # noqa: E402
from receipts import producing  # noqa: E402
from records import DEADLINE, client_config  # noqa: E402
from setups import new_peers, start_oxbow  # noqa: E402
from write_back import WriteBack  # noqa: E402

SHARE, BATCHES, LAG_MS, GROUPS_SECONDS = 0.8, 2000, 2000, 3
SIDES = [Side(name, 0, 0) for name in ("forwarded", "direct")]
NUMBERS = itertools.count()


def write_for(bootstrap: str, topic: str, seconds: float, rate: float) -> Results:
    """Writes records of 100 bytes, and counts the time until the last is acknowledged."""
    errors, sent = [], 0
    producer = Producer(client_config(bootstrap, on_delivery=lambda error, _: error and errors.append(error)))
    producer.produce(topic, b"")
    producer.flush(DEADLINE)
    began = time.monotonic()
    while (now := time.monotonic()) < began + seconds:
        due = int(min((now - began) * rate - sent, 100_000 - len(producer), 1000))
        for _ in range(due):
            producer.produce(topic, bytes(100))
        sent += due
        producer.poll(0 if due else 0.001)
    assert producer.flush(DEADLINE) == 0 and not errors, errors[:1]
    return {"rate": sent / (time.monotonic() - began)}


class RoundTrip(WriteBack):
    link: KafkaLink

    def forward(self, source: Log) -> None:
        self.mirror.add(source)
        self.mirror.ctl("forward", "--topics", source.name, "--wait")

    def address(self, side: Side) -> str:
        return self.link.bootstrap if side.name == "direct" else self.bootstrap

    def batches(self) -> None:
        Log(self.kafka, "direct").create()
        self.forward(Log(self.kafka, "forwarded").create())
        for rate, title in ((2000, "at 2,000 records/s"), (math.inf, "at full speed")):

            def measure(side: Side, rate: float = rate) -> Results:
                return write_for(self.address(side), side.name, self.args.seconds / 4, rate)

            medians = self.bench.turns(f"batches {title}", SIDES, measure)
            self.bench.ratio(f"one producer {title}: acknowledged records/s", medians, "rate", least=SHARE)

    def commits(self) -> None:
        def measure(side: Side) -> Results:
            got = commit_each(self.address(side), "commits", f"group-{next(NUMBERS)}", self.args.commits, math.inf)
            assert not got.errors, got.errors[0]
            return {"rate": len(got.offsets) / got.seconds}

        self.forward(Log(self.kafka, "commits").create().write(range(self.args.commits)))
        for _ in range(2):  # for Kafka's JIT compiler
            commit_each(self.kafka.bootstrap, "commits", f"group-{next(NUMBERS)}", self.args.commits, math.inf)
        medians = self.bench.turns("commits", SIDES, measure)
        self.bench.ratio("asynchronous commits of one member, per second", medians, "rate", least=SHARE)

    def producers(self) -> None:
        """Some records share a batch, so there are more of them than the batches that are wanted."""
        self.promote(topics := {"turns": 1})
        log = Log(self.mirror.broker, "turns")
        with producing(self.bootstrap, log.name, BATCHES * 5 // 4, sample=1000, producers=20):
            lags, rate = self.lags_ms(topics)
            end = log.offset()
        start = end - rate * self.args.seconds
        rate = sum(start <= int.from_bytes(batch[:8]) < end for batch in log.batches()) / self.args.seconds
        self.bench.row("write-back of 20 producers: batches/s", f">= {BATCHES}", f"{rate:.0f}", rate >= BATCHES, "")
        median = f"median {statistics.median(lags):.0f} ms"
        self.bench.row("its highest lag, ms", f"<= {LAG_MS}", f"{max(lags):.0f}", max(lags) <= LAG_MS, median)

    def groups(self) -> None:
        """Kafka does not know the groups in the first round."""
        self.promote({"read": 1})
        here, there = Log(self.mirror.broker, "read"), Log(self.kafka, "read")
        there.commit(0, "creates-the-offsets-topic")
        names, seconds = [f"reader-{n}" for n in range(200)], []
        asked = [{"group_id": name, "topics": [{"name": "read", "partition_indexes": [0]}]} for name in names]

        def offsets() -> set[int]:
            groups = there.call("OffsetFetch", 8, groups=asked).groups
            return {group.topics[0].partitions[0].committed_offset if group.topics else -1 for group in groups}

        for end in range(1, self.args.rounds + 1):
            here.write([end])
            began = time.monotonic()
            for name in names:
                here.commit(end, name)
            until(lambda end=end: offsets() == {end}, "the offsets at Kafka")
            seconds.append(time.monotonic() - began)
        title, rounds = "offsets of 200 groups after their record, s", "; ".join(f"{s:.1f}" for s in seconds)
        self.bench.row(title, f"<= {GROUPS_SECONDS}", f"{max(seconds):.1f}", max(seconds) <= GROUPS_SECONDS, rounds)

    def streams(self) -> None:
        with self.counting(3):
            self.judge_growth("three instances of Streams")


def main() -> None:
    parts = ["batches", "commits", "producers", "groups", "streams"]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=parts, default=parts)
    parser.add_argument("--delay-ms", type=int, default=30, help="of a round trip")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--commits", type=int, default=20000, help="of one measurement")
    parser.add_argument(
        "--seconds", type=float, default=20, help="of a measurement of lag; one of rate takes a quarter"
    )
    parser.add_argument("--warmup", type=float, default=10, help="seconds of load before a measurement of lag")
    bench = Bench(args := parser.parse_args())
    with new_peers() as peers, Broker(peers.directory) as oxbow:
        with KafkaLink((kafka := peers.kafka()).port, {}) as link:
            link.delay = args.delay_ms / 1000
            trip = RoundTrip(bench, peers, kafka, Mirror(start_oxbow(oxbow)).create(link, refresh_ms=3000))
            trip.link = link
            for part in args.parts:
                getattr(trip, part)()
    bench.report()


if __name__ == "__main__":
    main()
