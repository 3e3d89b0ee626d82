"""What operations cost in a young cluster, and in one with ten times its history.

Stores:
  bucket    three brokers; 1 ms to PostgreSQL; a bucket that takes 100 ms for a PUT and 30 ms for other requests
  embedded  one broker with the embedded store and embedded metadata
Stages:
  young     a few slow partitions with a tenth of --rounds ledgers each, and as many commits of groups
  old       the same with --rounds, of which six stand for a day
  wide      the old cluster with --partitions more partitions and --groups more groups

Young and old are compared without the many partitions, whose cost would hide that of the history. A cost may be 1.5
times as high in the old cluster, or 15 times if it is the operation's job to go through the history. `reads` and
`writes` are requests to the bucket, or entries read and batches written in the embedded store. `chunk reads` leaves
out heartbeats and journals. Memory is the highest peak of a broker.
The exit status is 1 if a cost grows faster, or a target is missed.
"""

import argparse
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

sys.path[:0] = [
    str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers", "kafka", "../tools")
]
from aged_cluster import GROUPS, OLD_GROUPS, PARTITIONS, ROUNDS, SETTINGS, SLOW_PARTITIONS, Costs, Embedded, OnBucket  # noqa: E402
from aged_operations import AGE_RATIO, GROWTH_MAX, NOISE, OPERATIONS, measure, outgrown  # noqa: E402
from object_stores import use_dummy_credentials  # noqa: E402
from peers import Peers  # noqa: E402
from report import Report  # noqa: E402
from server import announce  # noqa: E402
from setups import new_folder  # noqa: E402

COLUMNS = (*NOISE, "seconds")
# Operation, stage, figure, and the limit that it must stay below.
TARGETS = (
    ("long-list", "old", "stall ms", 100),
    ("first-record", "old", "seconds", 2),
    ("objects", "old", "objects", 28),
    ("metrics", "wide", "slowest page seconds", 1),
    ("metrics", "wide", "stall ms", 100),
    ("metrics", "wide", "missing lags", 1),
)


def stages(new: Callable[[str], Embedded], args: argparse.Namespace, names: list[str]) -> Iterator[tuple]:
    """Yields the stage, the operation and its costs."""
    ages = {"young": AGE_RATIO, "old": 1}
    shared = [name for name in names if not OPERATIONS[name].sized_by]
    for stage, divisor in ages.items():
        is_widened = stage == "old" and "wide" in args.stages
        if not shared or not (stage in args.stages or is_widened):
            continue
        with new(stage) as cluster:
            cluster.age(args.rounds // divisor, args.slow, OLD_GROUPS)
            if stage in args.stages:
                yield from ((stage, *row) for row in measure(cluster, shared))
            if is_widened:
                cluster.widen(args.partitions, args.groups)
                yield from (
                    ("wide", *row) for row in measure(cluster, [n for n in shared if not OPERATIONS[n].consumes])
                )
    for name in (name for name in names if name not in shared):
        with new(name) as cluster:
            cluster.age(1, 1, 1)
            for stage in (stage for stage in ages if stage in args.stages):
                costs = Costs()
                OPERATIONS[name].run(cluster, getattr(args, OPERATIONS[name].sized_by) // ages[stage], costs)
                yield stage, name, costs


def cell(column: str, value: float) -> str:
    return f"{value / 1e6:,.2f}" if column.endswith("bytes") else f"{value:,.{2 if 'seconds' in column else 0}f}"


def print_row(name: str, stage: str, costs: Costs, flagged: list[str]) -> None:
    cells = [cell(column, costs[column]) + " GROWS" * (column in flagged) for column in COLUMNS]
    others = "; ".join(f"{key.replace('bytes', 'MB')} {cell(key, costs[key])}" for key in costs if key not in COLUMNS)
    print(f"| {name} | {stage} | {' | '.join(cells)} | {others} |", flush=True)


def run_store(report: Report, store: str, args: argparse.Namespace, peers: Peers) -> None:
    def new(name: str) -> Embedded:
        folder = peers.directory / f"{store}-{name}"
        return OnBucket(folder, peers) if store == "bucket" else Embedded(folder)

    kind = OnBucket if store == "bucket" else Embedded
    names = [name for name, each in OPERATIONS.items() if name in args.operations and each.only in (None, kind)]
    heads = store, "stage", *(column.replace("bytes", "MB") for column in COLUMNS), "other figures"
    print(f"\n| {' | '.join(heads)} |\n|{'---|' * len(heads)}")
    results, growing = {}, []
    for stage, name, costs in stages(new, args, names):
        results[name, stage] = costs
        young = results.get((name, "young"))
        flagged = outgrown(name, young, costs) if young and stage == "old" else []
        growing += [name] * bool(flagged)
        print_row(name, stage, costs, flagged)
    print()
    if {"young", "old"} <= set(args.stages):
        report.line(f"{store}: operations that grow faster than their job", len(growing), "", 1, ", ".join(growing))
    for name, stage, figure, limit in TARGETS:
        if (name, stage) in results:
            report.line(f"{store}: {name}, {stage}: {figure}", results[name, stage][figure], "", limit)
    if {("failover", "young"), ("failover", "old")} <= results.keys():
        young, old = (results["failover", s]["reads"] + results["failover", s]["writes"] for s in ("young", "old"))
        report.line("bucket: failover: requests, old against young", old / young, "", GROWTH_MAX)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--stores", nargs="+", choices=("bucket", "embedded"), default=("bucket", "embedded"))
    parser.add_argument("--stages", nargs="+", choices=("young", "old", "wide"), default=("young", "old", "wide"))
    parser.add_argument("--operations", nargs="+", choices=OPERATIONS, default=list(OPERATIONS))
    parser.add_argument("--rounds", type=int, default=ROUNDS, help="ledgers of each slow partition in the old cluster")
    parser.add_argument("--slow", type=int, default=SLOW_PARTITIONS, help="partitions that keep their history")
    parser.add_argument("--partitions", type=int, default=PARTITIONS)
    parser.add_argument("--groups", type=int, default=GROUPS)
    parser.add_argument("--ledgers", type=int, default=30_000, help="of the operation long-list")
    parser.add_argument("--windows", type=int, default=30, help="of the operation objects; each takes a second")
    parser.add_argument("--keep", type=Path, help="a new folder in which the data and the logs stay")
    args, report = parser.parse_args(), Report()
    use_dummy_credentials()
    announce("Oxbow", dict(setting.split("=") for setting in SETTINGS))
    with new_folder() as folder, Peers(args.keep or folder) as peers:
        for store in args.stores:
            run_store(report, store, args, peers)
    return 1 if report.missed else 0


if __name__ == "__main__":
    sys.exit(main())
