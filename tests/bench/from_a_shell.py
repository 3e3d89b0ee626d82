"""Kafka's perf tools as a user runs them: each in a new JVM, with the figures that it prints at its end.

The parts are those of kafka_as_shipped.py. In a round, a side gets a new topic of 16 partitions, and these commands:

  kafka-producer-perf-test --bootstrap-server B --topic T --num-records N --record-size 1024 --throughput -1
  kafka-consumer-perf-test --bootstrap-server B --topic T --num-records N

Cases:
  default  both commands. The consumer's rate leaves out the time for which it waits to join its group.
  large    only the producer, with --command-property batch.size=262144
  cached   new groups read the same 1 GB again and again, in one JVM, so Kafka serves them from its page cache
  latency  from produce to consume, one record at a time, with librdkafka

A trial tells how many records a side needs for --seconds, and a round that ends sooner is repeated with more. A minute
can fill 40 GB of disk.

With one broker, the null server shows the client's own limit. With three copies, the bookies have the settings of
docs/operate/bookkeeper.md, and the side "bare" shows their limit: BookKeeper's own client (BookieLoad.java) writes and
reads entries of the batches' size. The exit status is 1 if a target is missed.
"""

import argparse
import re
import resource
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers")]
import shipped  # noqa: E402
from beside_kafka import write_to_each  # noqa: E402
from beside_pulsar import Bench, Results, Side, cpu_seconds, wait_until_idle  # noqa: E402
from kafka_as_shipped import (  # noqa: E402
    STORED_BYTES,
    TUNED,
    Cluster,
    backlog,
    ceiling,
    compare_latency,
    start_one,
    start_three,
    warm_up_all,
)
from kafka_server import tool_command  # noqa: E402
from oxbowd import Broker  # noqa: E402
from perf_tools import consuming  # noqa: E402
from server import announce  # noqa: E402
from setups import java_client, new_peers  # noqa: E402

PARTITIONS, CACHED_RECORDS = 16, 1_000_000
BATCH_BYTES = {"default": 16384, "large": 262144}
OPTIONS = {"default": [], "large": ["--command-property", f"batch.size={BATCH_BYTES['large']}"]}
BARE_WARMUP_SECONDS = 10
TRIAL_RECORDS = {"one": 2_000_000, "three": 600_000}
SUMMARY = re.compile(
    r"(\d+) records sent, ([\d.]+) records/sec.* ([\d.]+) ms max latency, (\d+) ms 50th.* (\d+) ms 99th"
)


def run_tool(name: str, side: Cluster, topic: str, records: int, *options: object) -> tuple[str, Results]:
    """Returns the tool's output, and the CPU time that it and the servers have used for each record."""

    def used() -> Results:
        client = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
        return {"server": sum(map(cpu_seconds, side.pids)), "client": client}

    words = "--bootstrap-server", side.bootstrap, "--topic", topic, "--num-records", records, *options
    command = tool_command(f"{name}-perf-test", *words, benchmark=True)
    before, output = used(), subprocess.check_output(command, text=True)
    print(output, end="", file=sys.stderr)
    return output, {f"{name}: {who} CPU, us/record": (now - before[who]) / records * 1e6 for who, now in used().items()}


def produce(side: Cluster, topic: str, records: int, case: str) -> Results:
    write_to_each(side.bootstrap, [topic], PARTITIONS)
    wait_until_idle(30)  # the previous topic is being deleted
    output, costs = run_tool(
        "producer", side, topic, records, "--record-size", 1024, "--throughput", -1, *OPTIONS[case]
    )
    sent, rate, slowest, p50, p99 = map(float, SUMMARY.findall(output)[0])
    assert sent == records, "not every record was acknowledged"
    figures = {"records/s": rate, "p50, ms": p50, "p99, ms": p99, "max, ms": slowest, "seconds": records / rate}
    return {f"producer: {key}": value for key, value in figures.items()} | costs


def consume(side: Cluster, topic: str, records: int) -> Results:
    wait_until_idle()
    output, costs = run_tool("consumer", side, topic, records)
    got = dict(zip(*(line.split(", ") for line in output.splitlines()), strict=True))
    assert int(got["data.consumed.in.nMsg"]) >= records, "not every record has arrived"
    rate = float(got["fetch.nMsg.sec"])
    return {"consumer: records/s": rate, "consumer: seconds": records / rate} | costs


class BareClient(Side):
    """BookieLoad.java. Its rates are the records that its bytes would hold."""

    def __init__(self, java: subprocess.Popen[str]) -> None:
        super().__init__("bare", 0, java.pid)
        self.java = java

    def rate(self, *command: object) -> float:
        print(*command, file=self.java.stdin, flush=True)
        return float(self.java.stdout.readline()) / STORED_BYTES

    def measure(self, case: str, seconds: float) -> Results:
        wait_until_idle(30)
        results = {"producer: records/s": self.rate("write", PARTITIONS, BATCH_BYTES[case], seconds)}
        if case == "default":
            wait_until_idle()
            results["consumer: records/s"] = self.rate("read")
        self.rate("delete")
        return results


@contextmanager
def bare_client(oxbow: Broker, case: str) -> Iterator[list[BareClient]]:
    uri = dict(setting.split("=", 1) for setting in oxbow.settings)["bookkeeperMetadataServiceUri"]
    with java_client("BookieLoad.java", uri, jars="bookkeeper") as java:
        (client := BareClient(java)).measure(case, BARE_WARMUP_SECONDS)
        yield [client]


def compare_tools(bench: Bench, sides: list[Cluster], part: str, case: str) -> None:
    needed: dict[str, int] = {}  # records, by side

    def measure(side: Cluster | BareClient) -> Results:
        if isinstance(side, BareClient):
            return side.measure(case, bench.args.seconds)
        while True:
            records = bench.args.records or needed.get(side.name, TRIAL_RECORDS[part])
            with side.topics(1, PARTITIONS) as prefix:
                results = produce(side, topic := f"{prefix}-0", records, case)
                if bench.args.records or results["producer: seconds"] >= bench.args.seconds:
                    return results | (consume(side, topic, records) if case == "default" else {})
            margin = 1.15 if side.name in needed else 1.4  # a trial is slow, because its JVM is cold for most of it
            needed[side.name] = round(results["producer: records/s"] * bench.args.seconds * margin)

    with ceiling(PARTITIONS) if part == "one" else bare_client(sides[0].oxbow, case) as limit:
        medians = bench.turns(f"{part}, {case}", sides + limit, measure)
    for key in medians["oxbow"]:
        bench.ratio(f"{part}, {case}, {key}", medians, key, least=1 if key.endswith("records/s") else 0)


def compare_cached(bench: Bench, sides: list[Cluster], part: str) -> None:
    def seconds_to_read(side: Cluster) -> float:
        with consuming(side.bootstrap, topics[side.name], CACHED_RECORDS) as read:
            pass
        return CACHED_RECORDS / read["rate"]

    def measure(side: Cluster) -> Results:
        seconds_to_read(side)  # fills the caches
        times, deadline = [], time.monotonic() + bench.args.seconds
        while time.monotonic() < deadline:
            times.append(seconds_to_read(side))
        return {"records/s": CACHED_RECORDS * len(times) / sum(times)}

    with ExitStack() as stack:
        topics = {side.name: stack.enter_context(backlog(side, "16", CACHED_RECORDS))[0] for side in sides}
        bench.ratio(f"{part}, cached: records/s", bench.turns(f"{part}, cached", sides, measure), "records/s")


def main() -> None:
    starts = {"one": start_one, "three": partial(start_three, **TUNED)}
    others = {"latency": compare_latency, "cached": compare_cached}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=starts, default=list(starts))
    parser.add_argument("--cases", nargs="+", choices=[*others, *OPTIONS], default=[*others, *OPTIONS])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=60, help="least length of a round")
    parser.add_argument("--records", type=int, help="N for all sides, however long it takes")
    parser.add_argument("--warmup", type=float, help="seconds of load for Kafka's JIT compiler")
    bench = Bench(parser.parse_args())
    announce("Kafka's perf tools", {}, shipped.KAFKA_TOOL_JVM)
    for part in bench.args.parts:
        with new_peers() as peers, Broker(peers.directory) as oxbow:
            warm_up_all(bench, sides := starts[part](peers, oxbow), part)
            for case in bench.args.cases:
                if case in others:
                    others[case](bench, sides, part)
                else:
                    compare_tools(bench, sides, part, case)
    bench.report()


if __name__ == "__main__":
    main()
