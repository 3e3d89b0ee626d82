"""Client quotas, on Oxbow and on a Kafka as it ships: the rates that a client gets, and what another client notices.

A producer and a consumer of librdkafka, which have the same client id and a quota each, go as fast as they can with
records of 10 KB. Beside them, oxbow-bench writes 2,000 records/s of 1 KiB with acks=all and without a quota. Each round
measures that client alone, and then all three once the saved-up credit is spent. Kafka's JIT compiler is warmed up
first, and the brokers take turns. The exit status is 1 if Oxbow misses a target.
"""

import argparse
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / folder) for folder in ("lib", "interop", "peers", "kafka", "demo", "../tools")]
from beside_kafka import FREE_DELETED, KafkaSide  # noqa: E402
from beside_pulsar import Bench, Results  # noqa: E402
from client_quotas import FETCH, PRODUCE, set_quota  # noqa: E402
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition  # noqa: E402
from mirroring import Log  # noqa: E402
from oxbowd import Broker  # noqa: E402
from protocol import Connection  # noqa: E402
from setups import new_peers, start_oxbow  # noqa: E402
from stream import repeating  # noqa: E402

VALUE = bytes(10_000)
SETTLE_SECONDS = {"oxbow": 3, "kafka": 12}  # Oxbow's credit lasts one second, and Kafka's up to eleven
RATE_ERROR, P99_FACTOR = 0.1, 1.5


@contextmanager
def greedy(side: KafkaSide, client_id: str, batch_bytes: int) -> Iterator[dict[str, int]]:
    """Yields the bytes that have been acknowledged and consumed so far."""
    counts = {"produce": 0, "fetch": 0}
    config = {"bootstrap.servers": side.bootstrap, "client.id": client_id, "log_level": 0}
    producer = Producer(config | {"batch.size": batch_bytes})
    consumer = Consumer(config | {"group.id": "unused", "enable.auto.commit": False})
    consumer.assign([TopicPartition("backlog", 0, OFFSET_BEGINNING)])

    def delivered(error: object, _: object) -> None:
        counts["produce"] += 0 if error else len(VALUE)

    def produce() -> None:
        while len(producer) < 1000:
            producer.produce("written", VALUE, on_delivery=delivered)
        producer.poll(0.02)

    def consume() -> None:
        counts["fetch"] += sum(len(m) for m in consumer.consume(1000, 0.02) if not m.error())

    with repeating(produce), repeating(consume):
        yield counts
    producer.purge()
    producer.flush(0)
    consumer.close()


def p99_ms(bench: Bench, side: KafkaSide, seconds: float) -> float:
    load = f"--topic steady --rate 2000 --batch 1 --window 150 --warmup 0 --duration {round(seconds * 1000)}ms"
    return bench.bench("publish", side, *load.split())["latencyUs"]["p99"] / 1e3


def measure(bench: Bench, side: KafkaSide) -> Results:
    args, client_id = bench.args, f"greedy-{time.monotonic_ns()}"
    with Connection(side.bootstrap) as connection:
        set_quota(connection, {"client-id": client_id}, **{PRODUCE: args.quota, FETCH: args.quota})
    alone = p99_ms(bench, side, args.seconds / 2)
    with greedy(side, client_id, args.batch_bytes) as counts:
        time.sleep(SETTLE_SECONDS[side.name])
        began, before = time.monotonic(), dict(counts)
        beside = p99_ms(bench, side, args.seconds)
        allowed = args.quota * (time.monotonic() - began)
        shares = {key: (counts[key] - before[key]) / allowed for key in counts}
    return shares | {"alone": alone, "beside": beside, "ratio": beside / alone}


def prepare(bench: Bench, side: KafkaSide, warmup: float) -> None:
    args = bench.args
    for name in ("steady", "written"):
        Log(side, name).create()
    backlog = Log(side, "backlog").create()
    for _ in range(int(args.quota * (args.seconds + 30) / len(VALUE) / 1000)):
        backlog.write([VALUE.decode()] * 1000)
    load = f"--topic steady --consumers 1 --rate 0 --batch 2 --window 10 --warmup 0 --duration {round(warmup * 1000)}ms"
    bench.bench("publish", side, *load.split())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--quota", type=int, default=10_000_000, help="bytes per second, in each direction")
    parser.add_argument("--batch-bytes", type=int, default=1_000_000, help="the greedy producer's batch.size")
    parser.add_argument("--seconds", type=float, default=11, help="of one measurement; Kafka's window has 11")
    parser.add_argument("--warmup", type=float, default=15, help="seconds of load for Kafka's JIT compiler")
    bench = Bench(args := parser.parse_args())
    with new_peers() as peers, Broker(peers.directory) as oxbow:
        brokers = {"oxbow": start_oxbow(oxbow), "kafka": peers.kafka(FREE_DELETED)}
        sides = [KafkaSide(name, broker.bootstrap, broker.process.pid) for name, broker in brokers.items()]
        for side in sides:
            prepare(bench, side, args.warmup if side.name == "kafka" else 1)
        ours, theirs = bench.turns("quotas", sides, lambda side: measure(bench, side)).values()
    for key in ("produce", "fetch"):
        holds, target = abs(ours[key] - 1) <= RATE_ERROR, f"{1 - RATE_ERROR} to {1 + RATE_ERROR}"
        bench.row(f"{key} rate, as a share of the quota", target, f"{ours[key]:.2f}", holds, f"kafka {theirs[key]:.2f}")
    for key, what in (("alone", "alone"), ("beside", "beside the throttled clients")):
        bench.row(f"another client's p99 {what}, ms", "", f"{ours[key]:.2f}", True, f"kafka {theirs[key]:.2f}")
    ratio = ours["ratio"]
    bench.row(
        "the ratio of the two", f"<= {P99_FACTOR}", f"{ratio:.2f}", ratio <= P99_FACTOR, f"kafka {theirs['ratio']:.2f}"
    )
    bench.report()


if __name__ == "__main__":
    main()
