"""The metadata store on PostgreSQL, without brokers. Exits with status 1 if a target is missed.

rate      writes of 256 bytes, each with a version check, beside ZooKeeper; all servers sync
rows      bare commits of rows, one at a time, with a synchronous standby: the ceiling of one broker's fast writes
copy      the imports and reads of a move
failover  from the request to promote a synchronous standby to the next write, while the old primary is frozen
size      tables and indexes during a million writes to 1,000 nodes; a fifth of the writes create or delete a node

At 30 writes a second, autovacuum looks at the tables every 1,800 writes. The part `size` writes much faster, so it
lowers autovacuum_naptime to one second.
"""

import argparse
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "peers")]
import steal  # noqa: E402
from binaries import BUILD  # noqa: E402
from peers import Peers  # noqa: E402
from report import Median, Report  # noqa: E402

IMPORTS = 128  # in one call
SIZES = "SELECT sum(pg_table_size(relid)), sum(pg_indexes_size(relid)) FROM pg_stat_user_tables"


class Result(NamedTuple):
    per_second: float
    longest_pause: float
    resumed_at: float


def run(url: str, mode: str, calls: int, in_flight: int) -> Result:
    command = [str(word) for word in (BUILD / "oxbow-bench-metadata", url, mode, calls, in_flight)]
    return Result(*map(float, subprocess.check_output(command, text=True).split()))


def rate(peers: Peers, report: Report, args: argparse.Namespace) -> None:
    replicated = peers.postgres()
    peers.postgres_standby(replicated)
    urls = {
        "ZooKeeper": f"zk:{peers.zookeeper().address}/bench",
        "PostgreSQL": peers.postgres().url(),
        "PostgreSQL with a synchronous standby": replicated.url(),
    }
    for in_flight, calls in ((64, args.writes // 50), (1, args.writes // 500)):
        rates: dict[str, list[float]] = {name: [] for name in urls}
        for _ in steal.rounds(1 + args.rounds, *rates.values()):
            for name, url in urls.items():
                rates[name].append(run(url, "write", calls, in_flight).per_second)
        for name, values in rates.items():
            median = Median(values[1:])  # the first round warms up
            report.line(f"{name}, {in_flight} in flight", median, "writes/s")
            if in_flight > 1 and name != "ZooKeeper":
                report.line("  time for 1,000 writes", 1000 / median, "s", 1)


def rows(peers: Peers, report: Report, args: argparse.Namespace) -> None:
    primary = peers.postgres()
    peers.postgres_standby(primary)
    for kib in (1, 16, 64, 256, 1024):
        calls, rates = max(args.writes // (200 + 2 * kib), 1), list[float]()
        for _ in steal.rounds(args.rounds, rates):
            rates.append(run(primary.url(), "rows", calls, kib).per_second)
        remark = f"{Median(rates) * kib * 1024 / 1e6:.1f} MB/s"
        report.line(f"a commit of {kib:,} KiB", Median([1000 / each for each in rates]), "ms", remark=remark)
    report.line("the table afterwards", int(primary.sql("SELECT pg_table_size('oxbow.oxbow_rows')")) / 1e6, "MB")


def copy(peers: Peers, report: Report, args: argparse.Namespace) -> None:
    url, calls = peers.postgres().url(), args.nodes // IMPORTS
    report.line(f"importing {calls * IMPORTS:,} nodes", run(url, "import", calls, 4).per_second * IMPORTS, "nodes/s")
    report.line("reading them", run(url, "read", calls * IMPORTS, 512).per_second, "nodes/s")


def failover(peers: Peers, report: Report, args: argparse.Namespace) -> None:
    def measure() -> float:
        primary = peers.postgres()
        standby = peers.postgres_standby(primary)
        run(primary.url(), "write", 1, 1)
        with ThreadPoolExecutor() as pool:
            writer = pool.submit(run, primary.url(standby), "failover", 3000, 1)
            primary.wait_for("SELECT revision > 10 FROM oxbow.oxbow_head").freeze()
            promoted_at = time.time()
            standby.promote()
            seconds = writer.result().resumed_at - promoted_at
        primary.kill()
        standby.kill()
        assert seconds > 0, "the longest pause was not the failover"
        return seconds

    report.line("writes resume after a promotion", Median(steal.each(args.rounds, measure)), "s", 5)


def size(peers: Peers, report: Report, args: argparse.Namespace) -> None:
    server, totals = peers.postgres(autovacuum_naptime="1s"), []
    for tenth in range(1, 11):
        run(server.url(), "write", args.writes // 10, args.in_flight)
        tables, indexes = (int(word) / 1e6 for word in server.sql(SIZES).split("|"))
        totals.append(tables + indexes)
        report.line(f"after {args.writes * tenth // 10:,} writes", totals[-1], "MB", remark=f"indexes {indexes:.2f} MB")
    report.line("growth in the second half", 100 * (totals[-1] / totals[4] - 1), "%", 20)


def main() -> None:
    parts = {part.__name__: part for part in (rate, rows, copy, failover, size)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=parts, default=list(parts))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--writes", type=int, default=1_000_000, help="of `size`; `rate` and `rows` use a fraction")
    parser.add_argument("--in-flight", type=int, default=16, help="of `size`; with 1, each write is a transaction")
    parser.add_argument("--nodes", type=int, default=400_000, help="of `copy`")
    args, report = parser.parse_args(), Report()
    for name in args.parts:
        with tempfile.TemporaryDirectory(dir="/var/tmp") as folder, Peers(Path(folder), benchmark=True) as peers:
            Path(folder).chmod(0o711)  # so that a server that runs as another user keeps its data on the same disk
            parts[name](peers, report, args)
    sys.exit(1 if report.missed else 0)


if __name__ == "__main__":
    main()
