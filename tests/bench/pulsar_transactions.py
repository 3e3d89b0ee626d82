"""Pulsar's transactions on Oxbow beside a Pulsar standalone, both syncing before they answer, with the Java client.

Each transaction acknowledges one message of 1 KiB from a backlog, sends it to another topic and commits. The rate is
that at which a consumer of that topic gets the results. Each result must come once, and no input may come again.
The JVMs are warmed up first, and the sides take turns. The exit status is 1 if a target is missed.
"""

import argparse
import functools
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers")]
import shipped  # noqa: E402
from beside_pulsar import Bench, Results, Side, cpu_seconds  # noqa: E402
from memory_bucket import MemoryBucket  # noqa: E402
from object_stores import use_dummy_credentials  # noqa: E402
from oxbowd import Broker  # noqa: E402
from server import announce  # noqa: E402
from setups import DELAYS, java_client, new_peers, start_oxbow  # noqa: E402

TRANSACTIONS = {1: 1000, 50: 10_000}  # of one measurement, by the number in flight
TRANSACTIONS_WITH_UPLOADS = {1: 10, 50: 500}
RATE, RATE_TARGET = "transactions/s", 2
P99, P99_TARGET = "commit p99, ms", 0.5


def start_sides(stack: ExitStack, args: argparse.Namespace) -> list[Side]:
    peers, settings = stack.enter_context(new_peers()), ["transactionCoordinatorEnabled=true"]
    if args.bucket:
        use_dummy_credentials()
        settings.append(f"storageUrl={stack.enter_context(MemoryBucket(DELAYS)).uri}")
    if args.bucket == "fast-writes":
        primary = peers.postgres()
        settings.append(f"metadataStoreUrl={primary.url(peers.postgres_standby(primary))}")
    servers = {"oxbow": start_oxbow(stack.enter_context(Broker(peers.directory)), *settings)}
    if not (args.bucket or args.oxbow_only):
        servers["pulsar"] = peers.standalone(transactionCoordinatorEnabled=True)
    return [Side(name, server.port, server.process.pid, server.web_url) for name, server in servers.items()]


def measure(client: subprocess.Popen[str], count: int, in_flight: int, side: Side) -> Results:
    """The CPU times include writing the input and reading the results."""
    pids = {"broker": side.pid, "client": client.pid}
    before = {name: cpu_seconds(pid) for name, pid in pids.items()}
    print(side.url, side.topic(), count, in_flight, file=client.stdin, flush=True)
    answer = next((line for line in client.stdout if line.startswith("RESULT ")), None)
    assert answer, f"the client failed on {side.name}"
    results = dict(zip((RATE, "commit p50, ms", P99), map(float, answer.split()[1:]), strict=True))
    for name, pid in pids.items():
        results[f"{name}'s CPU for each, us"] = (cpu_seconds(pid) - before[name]) / count * 1e6
    return results


def warm_up(client: subprocess.Popen[str], side: Side, counts: dict[int, int], seconds: float) -> None:
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        measure(client, counts[1] // 10, 1, side)
        measure(client, counts[50] // 2, 50, side)
        side.delete_topics()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--scale", type=float, default=1, help="10 runs ten times as many transactions")
    parser.add_argument("--warmup", type=float, default=75, help="seconds on Pulsar, after a fifth of that on Oxbow")
    parser.add_argument("--oxbow-only", action="store_true", help="leaves out Pulsar, and so the targets")
    parser.add_argument(
        "--bucket",
        choices=("uploads", "fast-writes"),
        help="only Oxbow, on a bucket whose PUT takes 100 ms: each write waits for its upload, or for PostgreSQL",
    )
    bench = Bench(args := parser.parse_args())
    counts = TRANSACTIONS_WITH_UPLOADS if args.bucket == "uploads" else TRANSACTIONS
    with ExitStack() as stack:
        sides = start_sides(stack, args)
        announce("The client", {"enableBatching": False}, shipped.KAFKA_TOOL_JVM)
        client = stack.enter_context(java_client("TransactionLoad.java", jars="pulsar"))
        for side in sides:
            warm_up(client, side, counts, args.warmup if side.name == "pulsar" else args.warmup / 5)
        for in_flight, count in counts.items():
            what, scaled = f"{in_flight} in flight", max(1, round(count * args.scale))
            medians = bench.turns(what, sides, functools.partial(measure, client, scaled, in_flight))
            for key, ours in medians["oxbow"].items():
                if len(sides) == 1:
                    bench.row(f"{what}, {key}", "", f"{ours:,.{0 if ours >= 100 else 2}f}", True, "oxbow")
                else:
                    bench.ratio(f"{what}, {key}", medians, key, RATE_TARGET * (key == RATE), P99_TARGET * (key == P99))
    bench.report()


if __name__ == "__main__":
    main()
