"""Oxbow beside Kafka as it ships, measured with Kafka's own tools: 1 KiB records and acks=all.

one    one broker each. Oxbow syncs before it answers, and Kafka does not.
three  three copies: Oxbow on three bookies (3/3/2), and three Kafka brokers with min.insync.replicas=2.

Kafka's JIT compiler is warmed up first, and the brokers take turns. The table shows the rounds' median ratio and
their range. The exit status is 1 if a target is missed.
"""

import argparse
import os
import re
import statistics
import subprocess
import sys
import tempfile
from collections import defaultdict
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers")]
from beside_kafka import KafkaSide  # noqa: E402
from beside_pulsar import cpu_seconds  # noqa: E402
from confluent_kafka import TopicPartition  # noqa: E402
from confluent_kafka.admin import OffsetSpec  # noqa: E402
from kafka_server import tool_command  # noqa: E402
from kafka_variants import KafkaBroker, start  # noqa: E402
from oxbowd import Broker  # noqa: E402
from peers import BOOKIE_SETTINGS, Peers, quorums  # noqa: E402
from waiting import wait_for  # noqa: E402

# The partitions, the producer's batch.size, and whether the records are read back.
CASES = {"16": (16, 16384, True), "large": (16, 262144, False), "500": (500, 16384, True)}
TARGETS = {"one": {"produce": 1.5, "p99": 1.0}, "three": {"produce": 1.2, "p99": 0.5}}
# Deleted topics must leave the disk before the next round.
KAFKA_SETTINGS: dict[str, object] = {"log.segment.delete.delay.ms": 100, "log.initial.task.delay.ms": 0}
Results = dict[str, float]


def run_tool(name: str, *arguments: object) -> str:
    command = tool_command(name, *arguments, benchmark=True)
    return subprocess.check_output(command, text=True, timeout=900).splitlines()[-1]


def drop_page_cache() -> None:
    os.sync()
    Path("/proc/sys/vm/drop_caches").write_text("1")


def wait_for_leaders(side: KafkaSide, topic: str, partitions: int) -> None:
    """A producer that reaches a partition before its leader is ready can stall for minutes on Kafka."""
    wanted = {TopicPartition(topic, index): OffsetSpec.latest() for index in range(partitions)}
    wait_for(lambda: not any(f.exception() for f in side.admin.list_offsets(wanted).values()), "leaders", 120, 0.5)


def throughput(side: KafkaSide, case: str, args: argparse.Namespace) -> Results:
    """The first third of the records warms the producer up. Reading counts from the end of the group's rebalance."""
    partitions, batch_bytes, reads = CASES[case]
    name = f"{partitions} partitions" + (f", {batch_bytes >> 10} KiB batches" if case == "large" else "")
    with side.topics(1, partitions) as prefix, tempfile.NamedTemporaryFile("w") as payload:
        print("x" * 1024, file=payload, flush=True)  # generating random payloads would be the bottleneck
        common = "--bootstrap-server", side.bootstrap, "--topic", f"{prefix}-0", "--num-records", args.records
        load = f"--payload-file {payload.name} --throughput -1 --warmup-records {args.records // 3}"
        options = *load.split(), "--command-property", "acks=all", f"batch.size={batch_bytes}"
        wait_for_leaders(side, f"{prefix}-0", partitions)
        sent = run_tool("producer-perf-test", *common, *options)
        results = {f"produce, {name}": float(re.findall(r"([\d.]+) records/sec", sent)[0])}
        for cache in args.caches if reads else ():
            if cache == "cold":
                drop_page_cache()
            before = cpu_seconds(side.pid)
            results[f"catch up, {name}, {cache} cache"] = float(run_tool("consumer-perf-test", *common).split(",")[-1])
            print(f"{side.name}: {cpu_seconds(side.pid) - before:.2f} s of CPU for the read", file=sys.stderr)
    return results


def latency(side: KafkaSide) -> Results:
    with side.topics(1, 1) as prefix:
        options = f"--topic {prefix}-0 --num-records 5000 --producer-acks all --record-size 1024"
        output = subprocess.check_output(
            tool_command("e2e-latency", "--bootstrap-server", side.bootstrap, *options.split(), benchmark=True),
            text=True,
        )
    return {"p99 from produce to consume, ms": float(re.findall(r"99th = ([\d.]+)", output)[0])}


def start_one(peers: Peers, oxbow: Broker) -> list[KafkaSide]:
    kafka = peers.kafka(KAFKA_SETTINGS)
    oxbow.start("kafkaGroupInitialRebalanceDelayMs=0")
    return [KafkaSide(name, b.bootstrap, b.process.pid) for name, b in (("oxbow", oxbow), ("kafka", kafka))]


def start_three(peers: Peers, oxbow: Broker) -> list[KafkaSide]:
    kafka = peers.kafka(KAFKA_SETTINGS | {"default.replication.factor": 3, "min.insync.replicas": 2})
    for node in (1, 2):
        start(peers, KafkaBroker(peers.directory / f"kafka-{node}", kafka, node))
    zookeeper = peers.zookeeper()
    cluster = peers.bookkeeper(zookeeper, "bookies", 3)
    print("Bookies:", *(f"{key}={value}" for key, value in BOOKIE_SETTINGS.items()))
    oxbow.start(
        "kafkaGroupInitialRebalanceDelayMs=0",
        f"metadataStoreUrl=zk:{zookeeper.address}/oxbow",
        f"bookkeeperMetadataServiceUri={cluster.uri}",
        *(f"{key}={value}" for key, value in quorums(3, 3, 2).items()),
    )
    return [KafkaSide(name, b.bootstrap, b.process.pid) for name, b in (("oxbow", oxbow), ("kafka", kafka))]


def measure(sides: list[KafkaSide], args: argparse.Namespace) -> dict[str, dict[str, list[float]]]:
    """Returns the rounds' values by measurement and side."""
    values: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    for side in sides:
        throughput(side, "16", argparse.Namespace(records=args.records, caches=["warm"]))
    for number in range(args.rounds):
        for case in args.cases:
            for side in sides[:: -1 if number % 2 else 1]:
                results = latency(side) if case == "latency" else throughput(side, case, args)
                print(side.name, results, file=sys.stderr)
                for what, value in results.items():
                    values[what][side.name].append(value)
    return values


def report(part: str, what: str, ours: list[float], theirs: list[float]) -> bool:
    ratios = [a / b for a, b in zip(ours, theirs, strict=True)]
    ratio, target = statistics.median(ratios), TARGETS[part].get(what.split()[0].rstrip(","), 1.0)
    holds = ratio <= target if what.startswith("p99") else ratio >= target
    medians = f"{statistics.median(ours):,.0f} | {statistics.median(theirs):,.0f}"
    spread = f"{ratio:.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
    print(f"| {part} | {what} | {medians} | {spread} | {target}{'' if holds else ', missed'} |")
    return holds


def main() -> None:
    parts, cases = {"one": start_one, "three": start_three}, [*CASES, "latency"]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=parts, default=list(parts))
    parser.add_argument("--cases", nargs="+", choices=cases, default=cases)
    parser.add_argument("--caches", nargs="*", choices=["warm", "cold"], default=["warm"], help="cold needs root")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--records", type=int, default=1_500_000)
    args, held = parser.parse_args(), []
    for part in args.parts:
        with (
            tempfile.TemporaryDirectory(dir=os.environ.get("TMPDIR", "/var/tmp")) as work,
            Peers(Path(work), benchmark=True) as peers,
            Broker(work) as oxbow,
        ):
            sides = parts[part](peers, oxbow)
            print("Oxbow:", *oxbow.settings)
            print("Kafka:", *(f"{key}={value}" for key, value in peers.servers[0].settings.items()))
            values = measure(sides, args)
        print("| brokers | measurement | Oxbow | Kafka | ratio | target |\n|---|---|---|---|---|---|")
        held += [report(part, what, by_side["oxbow"], by_side["kafka"]) for what, by_side in values.items()]
    sys.exit(not all(held))


if __name__ == "__main__":
    main()
