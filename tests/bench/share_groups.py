"""Share groups on Oxbow beside Kafka as it ships: one broker each, and records of 1 KiB.

Cases:
  1x1, 20x1, 20x16  kafka-share-consumer-perf-test with that many members and partitions. A new group accepts a backlog.
                    The rate leaves out the first fifth of the records and the last tenth.
  latency           from produce to delivery at 2,000 records/s, with one Java member and linger.ms=0

Oxbow syncs records and acknowledgements before it answers, and Kafka does not. Both sides have short heartbeats, so
that all members are at work within the first fifth. All JVMs are warmed up first, and the sides take turns.
The exit status is 1 if a target is missed.
"""

import argparse
import re
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / folder) for folder in ("lib", "interop", "peers", "kafka", "../tools")]
import shipped  # noqa: E402
from beside_kafka import FREE_DELETED, write_to_each  # noqa: E402
from beside_pulsar import Bench, Results  # noqa: E402
from group_requests import set_configs  # noqa: E402
from kafka_as_shipped import Cluster, cluster_of  # noqa: E402
from oxbowd import Broker  # noqa: E402
from perf_tools import PROGRESS, Tool, produce_rate, seconds_of  # noqa: E402
from protocol import Connection  # noqa: E402
from server import announce  # noqa: E402
from setups import new_peers, start_oxbow  # noqa: E402

CASES = {"1x1": (1, 1), "20x1": (20, 1), "20x16": (20, 16)}  # members and partitions
RATE, RATE_TARGET = "records accepted/s", 1.2
P99, P99_TARGET = "p99, ms", 1.0
HEARTBEAT_MS = 200
WARMUP_ROUNDS = 2  # with 20 members, the compilers of the JVMs get little CPU time
GROUP_CONFIGS = {"share.auto.offset.reset": "earliest", "share.assignment.interval.ms": "0"}
# A member's time, count and number. Another member's report may follow before the line ends.
REPORT = re.compile(r", ([\d:.]+)(?:, [^,]+){3}, (\d+), \d+ for share consumer (\d+?)(?=\n|\d\d:)")
MEMBERS = Tool("share-consumer")


def new_group(side: Cluster) -> str:
    with Connection(side.bootstrap) as connection:
        set_configs(connection, group := f"group-{time.time_ns()}", GROUP_CONFIGS)
    return group


def new_topic(deletion: ExitStack, side: Cluster, partitions: int, records: int = 0) -> str:
    """Each partition has one more record, which has shown that its leader is ready."""
    topic = f"{deletion.enter_context(side.topics(1, partitions))}-0"
    write_to_each(side.bootstrap, [topic], partitions)
    if records:
        produce_rate(side.bootstrap, topic, records, 16384)
    return topic


def accept(side: Cluster, topic: str, records: int, members: int) -> Results:
    """The tool counts deliveries. Each poll accepts the records of the one before, or else the window would fill."""
    results: Results = {}
    options = f"--group {new_group(side)} --threads {members} {PROGRESS}"
    with side.cpu(results, "in all", MEMBERS):
        output = "".join(MEMBERS.run(side.bootstrap, topic, records * 9 // 10, options))
    assert "WARNING" not in output, output[-500:]
    counts, totals = {}, []
    for clock, count, member in REPORT.findall(output):
        counts[member] = int(count)
        if (total := sum(counts.values())) >= records / 5:
            totals.append((seconds_of(clock), total))
    assert len(totals) > 1, "the measurement was too short: raise --records"
    (began, first), *_, (ended, last) = totals
    return {RATE: (last - first) / ((ended - began) % 86400), "members that got records": len(counts)} | results


def latency(side: Cluster, seconds: float) -> Results:
    with ExitStack() as deletion:
        topic, options = new_topic(deletion, side, 1), f"--group {new_group(side)}"
        lines = list(MEMBERS.run(side.bootstrap, topic, round(2000 * seconds), options, "share-latency"))
    times = sorted(int(line) / 1e6 for line in lines[len(lines) // 5 :])
    return {"p50, ms": times[len(times) // 2], P99: times[len(times) * 99 // 100]}


def compare(bench: Bench, sides: list[Cluster], what: str, measure: Callable[[Cluster], Results]) -> None:
    medians = bench.turns(what, sides, measure)
    for key, ours in medians["oxbow"].items():
        if len(sides) == 1:
            bench.row(f"{what}, {key}", "", f"{ours:,.{0 if key == RATE else 2}f}", True, "oxbow")
        else:
            bench.ratio(f"{what}, {key}", medians, key, RATE_TARGET * (key == RATE), P99_TARGET * (key == P99))


def compare_rates(bench: Bench, sides: list[Cluster], members: int, partitions: int) -> None:
    records = bench.args.records
    what = f"{members} member{'s' * (members > 1)} on {partitions} partition{'s' * (partitions > 1)}"
    with ExitStack() as deletion:
        topics = {side.name: new_topic(deletion, side, partitions, records) for side in sides}

        def measure(side: Cluster) -> Results:
            return accept(side, topics[side.name], records, members)

        for _ in range(WARMUP_ROUNDS):
            measure(sides[-1])
        compare(bench, sides, what, measure)


def main() -> None:
    cases = [*CASES, "latency"]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cases", nargs="+", choices=cases, default=cases)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--records", type=int, default=500_000, help="of one backlog")
    parser.add_argument("--seconds", type=float, default=4, help="length of one measurement of latency")
    parser.add_argument("--warmup", type=float, default=30, help="seconds of small requests for the JIT compilers")
    parser.add_argument("--oxbow-only", action="store_true", help="leaves out Kafka, and so the targets")
    bench = Bench(args := parser.parse_args())
    announce("Kafka's perf tools", GROUP_CONFIGS, shipped.KAFKA_TOOL_JVM)
    with new_peers() as peers, Broker(peers.directory) as oxbow:
        start_oxbow(oxbow, f"kafkaGroupConsumerHeartbeatIntervalMs={HEARTBEAT_MS}")
        sides = [cluster_of("oxbow", oxbow.bootstrap, [], oxbow)]
        if not args.oxbow_only:
            heartbeats = {f"group.share.{name}.interval.ms": HEARTBEAT_MS for name in ("heartbeat", "min.heartbeat")}
            kafka = peers.kafka(FREE_DELETED | heartbeats)
            sides.append(cluster_of("kafka", kafka.bootstrap, [kafka]))
        latency(sides[-1], args.warmup)
        for case in args.cases:
            if case == "latency":
                compare(bench, sides, "produce to delivery at 2,000/s", lambda side: latency(side, args.seconds))
            else:
                compare_rates(bench, sides, *CASES[case])
    bench.report()


if __name__ == "__main__":
    main()
