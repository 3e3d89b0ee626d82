"""How long a rollover delays a Java producer with default settings, on the cluster of fast_writes.py.

The producer sends 500 records/s to the 16 partitions of one topic. Every few seconds, another producer fills the
segment of the last partition. The table shows the slowest acknowledgement of the other partitions in each such period,
and the same for a topic whose segments are too large to fill.
"""

import argparse
import statistics
import sys
import time
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers")]
import jvm  # noqa: E402
from beside_kafka import write_to_each  # noqa: E402
from confluent_kafka import Producer  # noqa: E402
from confluent_kafka.admin import NewTopic  # noqa: E402
from fast_writes import OxbowCluster, clusters  # noqa: E402
from object_stores import use_dummy_credentials  # noqa: E402
from receipts import producing  # noqa: E402

PARTITIONS, RATE, PERIOD_S, WARMUP_S = 16, 500, 3.3, 5
SEGMENT_BYTES = 4 << 20  # the Java producer alone takes two minutes to fill it


def count_rollovers(side: OxbowCluster) -> float:
    return sum(member.metrics()["oxbow_ml_rollovers_total"] for member in side.members)


def fill_segment(producer: Producer, topic: str) -> None:
    """Small steps leave the budget of fast writes to the other producer."""
    for _ in range(64):
        producer.produce(topic, bytes(SEGMENT_BYTES // 64), partition=PARTITIONS - 1)
        producer.poll(0)
        time.sleep(PERIOD_S / 64)


def measure(side: OxbowCluster, segment_bytes: int, periods: int) -> list[float]:
    """The slowest acknowledgement of each period, in ms."""
    topic = f"segments-{segment_bytes}"
    side.admin.create_topics([NewTopic(topic, PARTITIONS, config={"segment.bytes": segment_bytes})])[topic].result()
    write_to_each(side.bootstrap, [topic], PARTITIONS)
    filler = Producer({"bootstrap.servers": side.bootstrap})
    with producing(side.bootstrap, topic, RATE) as receipts:
        time.sleep(WARMUP_S)
        for _ in range(periods):
            fill_segment(filler, topic)
        assert filler.flush(60) == 0
    slowest = [0.0] * periods
    for number, (due, acknowledged) in enumerate(receipts.times):
        period = int((number / RATE - WARMUP_S) // PERIOD_S)
        if 0 <= period < periods and number % PARTITIONS != PARTITIONS - 1:
            slowest[period] = max(slowest[period], (acknowledged - due) * 1e3)
    return slowest


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--periods", type=int, default=15, choices=range(1, 31), metavar="1..30")
    args = parser.parse_args()
    jvm.command("kafka")  # its download may need the proxy settings, which the next line removes
    use_dummy_credentials()
    with clusters(["oxbow"]) as (side,):
        print("| rollovers | slowest in the median period, ms | slowest of all, ms |\n|---|---|---|")
        for segment_bytes in (1 << 30, SEGMENT_BYTES):
            before = count_rollovers(side)
            slowest = measure(side, segment_bytes, args.periods)
            print(f"| {count_rollovers(side) - before:.0f} | {statistics.median(slowest):.0f} | {max(slowest):.0f} |")


if __name__ == "__main__":
    main()
