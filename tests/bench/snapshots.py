"""What a snapshot of the metadata costs the broker, and how long a restore from it takes beside one from a dump.

The cluster is the wide one of aged.py: three brokers, 1 ms to PostgreSQL, and a bucket that takes 100 ms for a PUT and
30 ms for other requests. For ten times its size, every node is stored nine more times under other names.
A restore is timed from its first command until each partition has taken a record. The dump is taken while the brokers
run, and both restores begin with stopped brokers, an empty database and empty data directories.
The exit status is 1 if a target is missed.
"""

import argparse
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path

sys.path[:0] = [
    str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers", "kafka", "../tools")
]
from aged_cluster import GROUPS, OLD_GROUPS, PARTITIONS, ROUNDS, SETTINGS, SLOW_PARTITIONS, Costs, OnBucket  # noqa: E402
from brokers import Member  # noqa: E402
from object_stores import use_dummy_credentials  # noqa: E402
from peers import Peers  # noqa: E402
from report import Median, Report  # noqa: E402
from server import announce  # noqa: E402
from setups import new_folder  # noqa: E402

STALL_MS_MAX, MEMORY_MIB_MAX = 50, 64
# The benchmark asks for each snapshot, and loading topics would hide its cost.
IDLE = "metadataSnapshotIntervalSeconds=0", "topicPreloadDelaySeconds=-1"
COPIES = "/oxbow/kafka/snapshots/copy-"
MULTIPLY = f"""SET search_path = oxbow;
    INSERT INTO oxbow_nodes
    SELECT version, created_ms, modified_ms, 0, 0, oxbow_id(copy), copy, value FROM oxbow_nodes,
        generate_series(1, 9) AS number, LATERAL (SELECT '{COPIES}' || number || path) AS copies (copy)
    WHERE session = 0"""


def memory_mib(member: Member, field: str) -> float:
    return int(re.search(rf"{field}:\s*(\d+)", Path(f"/proc/{member.process.pid}/status").read_text())[1]) / 1024


def measure_snapshot(cluster: OnBucket, report: Report, size: str, rounds: int) -> None:
    stalls, memory, seconds = [], [], []
    for _ in range(rounds):
        cluster.launch(*IDLE, count=1)  # a new process, whose allocator has no spare memory from the previous round
        broker, costs = cluster.members[0], Costs()
        time.sleep(3)
        resident = memory_mib(broker, "VmRSS")
        with cluster.measuring(costs):
            broker.ctl("metadata", "snapshot")
        stalls.append(costs["stall ms"])
        memory.append(costs["memory bytes"] / 2**20 - resident)
        seconds.append(costs["seconds"])
    stored, read = re.search(r" bytes=(\d+) metadata_bytes=(\d+)", broker.events("oxbowd.snapshot.taken")[-1]).groups()
    nodes = cluster.postgres.sql("SELECT count(*) FROM oxbow.oxbow_nodes")
    print(f"{size}: {nodes} nodes with {int(read) / 1e6:.1f} MB, in a snapshot of {int(stored) / 1e6:.1f} MB")
    report.line(f"{size}: a snapshot takes", Median(seconds), "s")
    report.line(f"{size}: the longest stall of the main thread", Median(stalls), "ms", STALL_MS_MAX)
    report.line(f"{size}: extra memory", Median(memory), "MiB", MEMORY_MIB_MAX)


def time_restore(cluster: OnBucket, from_bucket: bool) -> tuple[float, float]:
    """The seconds of the commands, and those until clients have written. The brokers must be running."""
    dump, first = cluster.folder / "dump", cluster.members[0]
    if from_bucket:
        first.ctl("metadata", "snapshot")
    else:
        cluster.postgres.tool("pg_dump", "-Fc", "-n", "oxbow", "-f", dump, user="oxbow")
    cluster.stop()
    cluster.postgres.sql("DROP SCHEMA oxbow CASCADE")
    for member in cluster.members:
        shutil.rmtree(member.data)
    stores, began = cluster.connect(aging=False), time.monotonic()
    if not from_bucket:
        cluster.postgres.tool("pg_restore", "--single-transaction", dump, user="oxbow")
    command = [*first.command(*stores, *SETTINGS), "--restore-metadata", *["--from-bucket"] * from_bucket]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout[-2000:] + done.stderr
    restored = time.monotonic()
    cluster.launch()
    cluster.write()
    return restored - began, time.monotonic() - began


def measure_restores(cluster: OnBucket, report: Report, rounds: int) -> None:
    times: dict[bool, list[tuple[float, float]]] = {True: [], False: []}
    for number in range(2 * rounds):
        cluster.launch(aging=True)
        cluster.write()
        cluster.settle()
        cluster.launch()
        from_bucket = number % 4 in (0, 3)  # each side goes first in turn, because every round adds ledgers
        times[from_bucket].append(time_restore(cluster, from_bucket))
    for from_bucket, name in (False, "pg_restore"), (True, "--from-bucket"):
        report.line(f"{name}: the commands", Median(each[0] for each in times[from_bucket]), "s")
        report.line(f"{name}: until clients have written", Median(each[1] for each in times[from_bucket]), "s")
    ours, dumps = (Median(each[1] for each in times[side]) for side in (True, False))
    report.line("--from-bucket against pg_restore", ours / dumps, "", 1)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--history", type=int, default=ROUNDS, help="ledgers of each slow partition")
    parser.add_argument("--partitions", type=int, default=PARTITIONS)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--restores", type=int, default=3, help="rounds of restores, which take minutes each")
    args, report = parser.parse_args(), Report()
    use_dummy_credentials()
    announce("Oxbow", dict(setting.split("=") for setting in SETTINGS))
    with new_folder() as folder, Peers(folder) as peers, OnBucket(folder / "cluster", peers) as cluster:
        cluster.age(args.history, SLOW_PARTITIONS, OLD_GROUPS)
        cluster.widen(args.partitions, GROUPS)
        measure_snapshot(cluster, report, f"{args.partitions} partitions", args.rounds)
        cluster.stop()
        cluster.postgres.sql(MULTIPLY)
        measure_snapshot(cluster, report, "ten times the size", args.rounds)
        cluster.stop()
        cluster.postgres.sql(f"DELETE FROM oxbow.oxbow_nodes WHERE starts_with(path, '{COPIES}')")
        if args.restores:
            measure_restores(cluster, report, args.restores)
    return 1 if report.missed else 0


if __name__ == "__main__":
    sys.exit(main())
