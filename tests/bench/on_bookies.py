"""Publishing to Oxbow and to a Pulsar broker on the same three bookies (ensemble 3, write quorum 3, ack quorum 2).

Both brokers are warmed up first and then measured in turns with oxbow-bench and 1 KiB messages. The table shows
medians. The exit status is 1 if a ratio is outside its bound.
"""

import argparse
import os
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers")]
from beside_pulsar import Bench, Side, cpu_seconds, name, resident_mb  # noqa: E402
from oxbowd import Broker  # noqa: E402
from peers import BookieCluster, Pulsar, quorums  # noqa: E402
from setups import new_peers, start_oxbow  # noqa: E402

LOADS = ((1, 1), (1, 10), (1, 100), (100, 1))  # messages per entry, topics
RATES = (2000, 20000)


def throughput(bench: Bench, sides: list[Side], cluster: BookieCluster, batch: int, topics: int) -> None:
    def bookie_seconds() -> float:
        return sum(cpu_seconds(bookie.process.pid) for bookie in cluster.bookies)

    def publish(side: Side) -> dict[str, float]:
        os.sync()  # the previous measurement's writes must not count against this one
        before = bookie_seconds()
        return bench.publish(side, batch, topics, 0) | {"bookieCpuSeconds": bookie_seconds() - before}

    what = name(batch, topics, 0)
    medians = bench.turns(what, sides, publish)
    bench.ratio(f"{what}: messages/s", medians, "rate", least=1.3)
    bench.ratio(f"{what}: p99, ms", medians, "p99", most=1)
    bench.ratio(f"{what}: broker CPU, us/message", medians, "us", most=0.25)


def latency(bench: Bench, sides: list[Side], rate: int) -> None:
    medians = bench.turns(f"{rate}/s", sides, lambda side: bench.publish(side, 1, 1, 0, rate=rate))
    bench.ratio(f"p99 at {rate:,} messages/s, ms", medians, "p99", most=1)


def measure(bench: Bench, sides: list[Side], cluster: BookieCluster) -> None:
    bench.publish(sides[1], 1, 10, 0, seconds=bench.args.warmup)
    bench.publish(sides[0], 1, 10, 0)
    os.sync()
    for side in sides:  # the bookies flush the warm-up's entries meanwhile
        bench.publish(side, 1, 1, 0, rate=RATES[0], seconds=6)
    for rate in RATES:
        latency(bench, sides, rate)
    for batch, topics in LOADS:
        throughput(bench, sides, cluster, batch, topics)
    memory = {side.name: {"mb": resident_mb(side.pid, "VmHWM")} for side in sides}
    bench.ratio("peak resident memory, MB", memory, "mb", most=0.125)


def pulsar_side(pulsar: Pulsar) -> Side:
    return Side("pulsar", pulsar.port, pulsar.process.pid)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=4, help="length of one measurement")
    parser.add_argument("--warmup", type=float, default=45, help="seconds of load for Pulsar's JIT compiler")
    args = parser.parse_args()
    with new_peers() as peers, Broker(peers.directory) as oxbow:
        zookeeper = peers.zookeeper()
        cluster = peers.bookkeeper(zookeeper, "bookies", 3)
        pulsar = peers.pulsar(zookeeper, "/pulsar", cluster, **quorums(3, 3, 2))
        start_oxbow(
            oxbow,
            f"metadataStoreUrl=zk:{zookeeper.address}/oxbow",
            f"bookkeeperMetadataServiceUri={cluster.uri}",
            *(f"{key}={value}" for key, value in quorums(3, 3, 2).items()),
        )
        bench = Bench(args, lambda: pulsar_side(pulsar.stop().start()))
        measure(bench, [Side("oxbow", oxbow.port, oxbow.process.pid), pulsar_side(pulsar)], cluster)
    bench.report()


if __name__ == "__main__":
    main()
