"""Java clients with default settings and 1 KiB records, against three brokers on a bucket and three Kafka brokers.

Sides:
  oxbow      PostgreSQL with a synchronous standby, and a bucket that takes 100 ms for a PUT and 30 ms for a GET
  kafka      three copies, and min.insync.replicas=2
  off        like oxbow, without fast writes
  released   only on request: like oxbow, with the previous release
  newest     only on request: like oxbow, but on the newest PostgreSQL
Parts:
  compare    the sides take turns at the cases below
  sustained  four producers with batches of 1 MB send 50 MB/s to the side oxbow; this needs 10 GB of memory
  commits    a librdkafka member of each group protocol commits 1,000 times a second to the side off, without waiting
Cases:
  commit       commitSync in a loop. For Oxbow, pgbench then times a bare INSERT over the same path to PostgreSQL.
  send         send().get() in a loop
  transact     transactions with one record and one offset
  latency      1,000 records/s to 16 partitions
  calm         the same on a topic with default configs, whose partitions do not roll over during the run
  pulsar-send  synchronous sends of Pulsar's client
  pulsar-ack   its acknowledgements with a receipt, one at a time
  1, 16        the loop of kafka-producer-perf-test on that many partitions

With --aged, the side oxbow is the stage `wide` of aged.py: six months of ledgers, 5,000 idle partitions, 300 groups,
and 1 ms to PostgreSQL. The topics of all sides, except that of `calm`, then roll over in every minute, and retention
deletes their old records.

One JVM runs all clients. A second table shows what each case costs. For a quick look at a setting, use
`--parts compare --sides oxbow --rounds 1 --set NAME=VALUE`. The exit status is 1 if a target is missed.
"""

import argparse
import contextlib
import functools
import json
import math
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from typing import NamedTuple

sys.path[:0] = [
    str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers", "kafka", "../tools")
]
import shipped  # noqa: E402
from aged_cluster import GROUPS, OLD_GROUPS, PARTITIONS, ROUNDS, SLOW_PARTITIONS, OnBucket  # noqa: E402
from beside_kafka import KafkaSide, write_to_each  # noqa: E402
from beside_pulsar import TICK, Bench, Medians, Results, cpu_seconds, resident_mb  # noqa: E402
from brokers import Member  # noqa: E402
from buckets import CACHE  # noqa: E402
from committers import HeartbeatWaits, commit_each  # noqa: E402
from confluent_kafka.admin import NewTopic  # noqa: E402
from kafka_as_shipped import start_kafka_cluster  # noqa: E402
from link import Link  # noqa: E402
from memory_bucket import MemoryBucket  # noqa: E402
from object_stores import use_dummy_credentials  # noqa: E402
from peers import Peers  # noqa: E402
from perf_tools import PAYLOAD  # noqa: E402
from postgres import NEWEST, ROLE, Postgres, program  # noqa: E402
from records import create, write  # noqa: E402
from release_build import release_build  # noqa: E402
from server import announce  # noqa: E402
from setups import BenchCluster, MemoryCluster, java_client, new_peers  # noqa: E402
from transfers import progress  # noqa: E402


class Figure(NamedTuple):
    """A row of the comparison, with the target for Oxbow's ratio to Kafka."""

    key: str
    least: float = 0
    most: float = 0


class Case(NamedTuple):
    title: str
    topic: str
    load: str  # for DefaultClients.java
    figures: tuple[Figure, ...] = ()

    @property
    def is_pulsar(self) -> bool:
        return self.load.startswith("pulsar")

    def seconds(self, wanted: float) -> float:
        return wanted if self.load.startswith("stream") else min(wanted, LOOP_SECONDS_MAX)


TOPICS = {"narrow": 1, "wide": 16, "calm": 16}  # and their partitions
UNITS = {"rate": "per second", "p50": "p50, ms", "p99": "p99, ms"}
LATENCY = Figure("p50", most=2), Figure("p99", most=2)
# The heavy cases come last, because the servers are still busy for a while after them.
CASES = {
    "commit": Case("commitSync", "narrow", "commit", (Figure("p50", most=2),)),
    "send": Case("send().get()", "narrow", "send", (Figure("rate", least=0.5),)),
    "transact": Case("a transaction with a record and an offset", "narrow", "transact", (Figure("p50", most=1),)),
    "latency": Case("1,000 records/s", "wide", "stream 1000 1", LATENCY),
    "calm": Case("1,000 records/s, default configs", "calm", "stream 1000 1", LATENCY),
    "pulsar-send": Case("Pulsar's synchronous send", "sent", "pulsar-send", (Figure("p50"),)),
    "pulsar-ack": Case("Pulsar's acknowledgement with a receipt", "acknowledged", "pulsar-ack", (Figure("p50"),)),
    "1": Case("records to 1 partition", "narrow", "stream 0 1", (Figure("rate", least=1.1),)),
    "16": Case("records to 16 partitions", "wide", "stream 0 1", (Figure("rate", least=1), Figure("p99"))),
}
SMALL_REQUESTS = Case("small requests", "narrow", "stream 0 2 batch.size=2200 linger.ms=0 buffer.memory=100000")
PROCESSES = ("client", "brokers", "primary", "standby", "bucket")
ROW_COSTS = ("WAL/row bytes", "KiB/row", "by rows, %", "throttled, ms")
COSTS = ("rate", *PROCESSES, "PUTs/s", "rollovers", "WAL bytes each", *ROW_COSTS)
# The bucket is in memory, so the part `sustained` keeps little. Data still outlives its window, and is repacked.
SUSTAINED_SETTINGS = CACHE, "bucketRepackWindowSizeMB=512"
SUSTAINED_CONFIGS = {"retention.bytes": str(160 << 20), "segment.bytes": str(128 << 20)}
AGED_CONFIGS = SUSTAINED_CONFIGS | {"segment.ms": "60000"}
LARGE_BATCHES = "batch.size=1000000 linger.ms=100"
SAMPLES = 60
COMMIT_RATE, HEARTBEAT_MS_MAX = 1000, 1000
LOOP_SECONDS_MAX = 10  # of the cases that do one operation at a time


def family_cpu_seconds(pid: int) -> float:
    """Of a process and its children, including those that have ended."""
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    seconds = sum(map(int, fields[11:15])) / TICK
    for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
        with contextlib.suppress(OSError):
            seconds += cpu_seconds(int(child))
    return seconds


def growth(before: Results, after: Results) -> Results:
    return {key: value - before.get(key, 0) for key, value in after.items()}


class Cluster(KafkaSide):
    pulsar_url = ""

    def __init__(self, name: str, bootstrap: str, pids: list[int]) -> None:
        super().__init__(name, bootstrap, pids[0])
        self.pids = pids

    def create_topics(self, configs: dict[str, str]) -> None:
        topics = [NewTopic(name, count, config={} if name == "calm" else configs) for name, count in TOPICS.items()]
        for name, created in self.admin.create_topics(topics).items():
            created.result()
            write_to_each(self.bootstrap, [name], TOPICS[name])

    def serves(self, case: Case) -> bool:
        return bool(self.pulsar_url) or not case.is_pulsar

    def usage(self) -> Results:
        """The counters that can be read without disturbing a measurement."""
        return {"brokers": sum(map(cpu_seconds, self.pids))}

    def totals(self) -> Results:
        """The counters that need requests to the servers."""
        return {}


class OxbowCluster(Cluster):
    def __init__(
        self, name: str, brokers: BenchCluster, bucket: MemoryBucket, pair: list[Postgres], database_url: str
    ) -> None:
        self.members, self.bucket, (self.primary, self.standby) = brokers.members, bucket, pair
        self.pulsar_url = self.members[0].url
        self.database_url = database_url
        super().__init__(name, self.members[0].bootstrap, [member.process.pid for member in self.members])

    def usage(self) -> Results:
        return super().usage() | {
            "primary": family_cpu_seconds(self.primary.process.pid),
            "standby": family_cpu_seconds(self.standby.process.pid),
            "bucket": time.process_time(),
            "PUTs/s": self.bucket.requests["PUT"],
        }

    def totals(self) -> Results:
        totals = {"wal": float(self.primary.sql("SELECT pg_current_wal_lsn() - '0/0'"))}
        for name, value in (sample for member in self.members for sample in member.metrics().items()):
            if (key := name.removeprefix("oxbow_fast_writes_").removeprefix("oxbow_ml_")) != name:
                totals[key] = totals.get(key, 0) + value
        return totals

    def bare_insert_ms(self, seconds: float) -> float:
        """The median time of a transaction that only inserts a small row."""
        self.primary.sql("CREATE TABLE IF NOT EXISTS bare (data bytea)", user=ROLE)
        with tempfile.TemporaryDirectory() as folder:
            Path(folder, "script").write_text(f"INSERT INTO bare VALUES ('{'x' * 200}')")
            options = "--no-vacuum", "--protocol=prepared", f"--time={math.ceil(seconds)}", "--file=script", "--log"
            command = [program("pgbench", self.primary.version), *options, self.database_url]
            subprocess.run(command, cwd=folder, check=True, stdout=subprocess.DEVNULL)
            lines = next(Path(folder).glob("pgbench_log.*")).read_text().splitlines()
        return statistics.median(int(line.split()[2]) for line in lines) / 1e3

    def sizes(self) -> Results:
        """In MB, and the number of brokers that use rows."""
        tables = f"SELECT sum(pg_total_relation_size(relid)) FROM pg_stat_user_tables WHERE schemaname = '{self.name}'"
        table_bytes, wal_bytes = map(int, self.primary.sql(tables, "SELECT sum(size) FROM pg_ls_waldir()").split())
        return {
            "brokers' memory": sum(map(resident_mb, self.pids)) * 1.048576,
            "tables": table_bytes / 1e6,
            "WAL files": wal_bytes / 1e6,
            "awaiting repacking": self.bucket.megabytes("oxbow/j/"),
            "bucket": self.bucket.megabytes(),
            "brokers using rows": self.totals()["active"],
        }


def database_costs(grown: Results, operations: float) -> Results:
    costs = {"WAL bytes each": grown["wal"] / operations, "rollovers": grown["rollovers_total"]} if grown else {}
    if "rows_total" not in grown:
        return costs
    by_rows, by_objects = (grown[f'entries_total{{by="{what}"}}'] for what in ("row", "object"))
    return costs | {
        "WAL/row bytes": grown["wal"] / grown["row_bytes_total"] if grown["rows_total"] else 0,
        "KiB/row": grown["row_bytes_total"] / max(1, grown["rows_total"]) / 1024,
        "by rows, %": 100 * by_rows / (by_rows + by_objects),
        "throttled, ms": grown["throttled_ms_total"],
    }


class Clients:
    """DefaultClients.java."""

    def __init__(self, java: subprocess.Popen[str]) -> None:
        self.stdin, self.stdout, self.pid = java.stdin, java.stdout, java.pid

    def next_line(self) -> str:
        line = self.stdout.readline()
        assert line, "the clients have failed"
        return line

    def measure(self, side: Cluster, case: Case, seconds: float) -> Results:
        """CPU times and PUTs are for each second of the measurement. The database's costs include its lead-in."""

        def usage() -> Results:
            return side.usage() | {"client": cpu_seconds(self.pid)}

        totals, address = side.totals(), side.pulsar_url if case.is_pulsar else side.bootstrap
        print(address, case.topic, case.seconds(seconds), case.load, file=self.stdin, flush=True)
        self.next_line()
        before = usage()
        results = json.loads(self.next_line())
        elapsed = results.pop("seconds")
        results |= {key: value / elapsed for key, value in growth(before, usage()).items()}
        self.next_line()
        return database_costs(growth(totals, side.totals()), results.pop("total")) | results


def start_aged(stack: contextlib.ExitStack, peers: Peers, settings: list[str]) -> OxbowCluster:
    """New brokers take over the history, so that none of the settings that have sped it up remains."""
    history = stack.enter_context(OnBucket(peers.directory / "history", peers))
    progress("writing the history")
    history.age(ROUNDS, SLOW_PARTITIONS, OLD_GROUPS)
    history.widen(PARTITIONS, GROUPS)
    history.stop()
    pair = [history.postgres, peers.postgres_standby(history.postgres)]
    brokers = stack.enter_context(BenchCluster(*history.connect(aging=False), *settings, metadata="", storage=""))
    history.distribute(brokers.start(3))  # otherwise the balancer does it during the rounds
    return OxbowCluster("oxbow", brokers, history.bucket, pair, history.database_url)


@contextlib.contextmanager
def clusters(names: list[str], *settings: str, aged: bool = False, delay: float = 0) -> Iterator[list[Cluster]]:
    """The sides oxbow and off have a bucket each, and a schema each in the same PostgreSQL."""
    with contextlib.ExitStack() as stack:
        peers = stack.enter_context(new_peers())

        @functools.cache
        def start_pair(version: int | None) -> list[Postgres]:
            peers.postgres_version = version
            return [primary := peers.postgres(), peers.postgres_standby(primary)]

        def start(name: str) -> Cluster:
            if name == "kafka":
                nodes = start_kafka_cluster(peers)
                return Cluster(name, nodes[0].bootstrap, [node.process.pid for node in nodes])
            changed = [*settings, *(["fastWritesInNewCluster=false"] if name == "off" else [])]
            if aged and name == "oxbow":
                return start_aged(stack, peers, changed)
            pair = start_pair(NEWEST if name == "newest" else None)
            url = pair[0].url(pair[1], schema=name)
            if delay:
                link = stack.enter_context(Link(pair[0].port))
                link.delay, url = delay, url.replace(pair[0].address, link.address)
            brokers = stack.enter_context(MemoryCluster(*changed, metadata=url))
            if name == "released":
                brokers.new_member = type("Released", (Member,), {"build": release_build()})
            brokers.start(3)
            return OxbowCluster(name, brokers, brokers.bucket, pair, url.partition("?")[0])

        yield [start(name) for name in names]


def warm_up(clients: Clients, side: Cluster, cases: list[Case], seconds: float) -> None:
    """A JIT compiler counts calls, so a third of the time goes to small requests."""
    served = list(filter(side.serves, cases))
    clients.measure(side, SMALL_REQUESTS, seconds / 3)
    for case in served:
        clients.measure(side, case, seconds * 2 / 3 / len(served))


def number(value: float) -> str:
    return f"{value:,.{0 if value >= 100 else 1 if value >= 10 else 2}f}"


def add_row(bench: Bench, what: str, medians: Medians, figure: Figure, peer: str) -> None:
    """The row has a ratio and a target if both Oxbow and the peer were measured."""
    sides = {side: results for side, results in medians.items() if figure.key in results}
    if {"oxbow", peer} <= sides.keys():
        bench.ratio(what, {"oxbow": sides["oxbow"], peer: sides[peer]} | sides, *figure)
    elif sides:
        bench.row(what, "", "", True, "; ".join(f"{side} {number(got[figure.key])}" for side, got in sides.items()))


def print_costs(rows: dict[str, Results]) -> None:
    print(f"\nMedians. The columns from {PROCESSES[0]} to {PROCESSES[-1]} are CPU seconds for each second.\n")
    print(f"| case and side | {' | '.join(COSTS)} |\n|---|{'---|' * len(COSTS)}")
    for what, results in rows.items():
        print(f"| {what} | {' | '.join(number(float(results[key])) if key in results else '' for key in COSTS)} |")
    print()


def report_comparison(bench: Bench, cases: dict[str, Case], medians: Medians) -> None:
    costs = {}
    for name, case in cases.items():
        for figure in case.figures:
            what = f"{case.title}: {UNITS[figure.key]}"
            add_row(bench, what, medians, figure._replace(key=f"{name}/{figure.key}"), "kafka")
        for side, results in medians.items():
            if found := {key: results[f"{name}/{key}"] for key in COSTS if f"{name}/{key}" in results}:
                costs[f"{name}, {side}"] = found
    add_row(bench, "a bare INSERT: p50, ms", medians, Figure("commit/bare"), "kafka")
    for name in ("latency", "16"):
        add_row(bench, f"{CASES[name].title}: PUTs per second", medians, Figure(f"{name}/PUTs/s", most=1), "off")
    print_costs(costs)


def compare(bench: Bench, clients: Clients) -> None:
    args = bench.args
    cases = {name: case for name, case in CASES.items() if name in args.cases}

    def measure(side: Cluster) -> Results:
        got = {name: clients.measure(side, case, args.seconds) for name, case in cases.items() if side.serves(case)}
        if "commit" in got and isinstance(side, OxbowCluster):
            got["commit"]["bare"] = side.bare_insert_ms(cases["commit"].seconds(args.seconds))
        return {f"{name}/{key}": value for name, results in got.items() for key, value in results.items()}

    announce("The topics", configs := AGED_CONFIGS if args.aged else {})
    with clusters(args.sides, *args.set, aged=args.aged, delay=args.database_ms / 1000) as sides:
        for side in sides:
            side.create_topics(configs)
            if seconds := {"oxbow": args.client_warmup, "kafka": args.warmup}.get(side.name):
                progress(f"warming up with {side.name}")
                warm_up(clients, side, list(cases.values()), seconds)
        if args.wait:
            input("The servers are warm. Press Enter once the machine is idle.\n")
        report_comparison(bench, cases, bench.turns("round", sides, measure))


def report_flatness(bench: Bench, what: str, values: list[float], most: float) -> None:
    """The first third of the run is its warm-up."""
    third = len(values) // 3
    ratio = statistics.mean(values[2 * third :]) / statistics.mean(values[third : 2 * third])
    spread = f"{min(values[third:]):,.0f} to {max(values[third:]):,.0f} MB"
    bench.row(f"sustained: {what}, last third against the second", f"<= {most}", f"{ratio:.2f}", ratio <= most, spread)


def sustained(bench: Bench, clients: Clients) -> None:
    args, samples = bench.args, []
    case = Case("sustained", "wide", f"stream {round(args.mb_per_second * 1e6 / len(PAYLOAD))} 4 {LARGE_BATCHES}")
    with ThreadPoolExecutor() as pool, clusters(["oxbow"], *SUSTAINED_SETTINGS, *args.set) as (side,):
        announce("The topic", SUSTAINED_CONFIGS)
        side.create_topics(SUSTAINED_CONFIGS)
        clients.measure(side, case, args.client_warmup)
        running = pool.submit(clients.measure, side, case, args.minutes * 60)
        while wait([running], max(2, args.minutes * 60 / SAMPLES)).not_done:
            samples.append(side.sizes())
            progress("; ".join(f"{what} {value:,.0f}" for what, value in samples[-1].items()))
        results = running.result()
    rate, least = results["rate"] * len(PAYLOAD) / 1e6, 0.99 * args.mb_per_second
    latencies = "; ".join(f"{key} {results[key]:,.0f} ms" for key in ("p50", "p99", "max"))
    bench.row(f"sustained for {args.minutes:g} minutes: MB/s", f">= {least:g}", f"{rate:.1f}", rate >= least, latencies)
    for what, most in (("brokers' memory", 1.1), ("tables", 1.1), ("awaiting repacking", 1.25)):
        report_flatness(bench, what, [sample[what] for sample in samples], most)
    print_costs({"sustained, oxbow": results})


def commits(bench: Bench, _: Clients) -> None:
    count = bench.args.commits
    with clusters(["off"], *bench.args.set) as (side,):
        create(side.bootstrap, "read", 1)
        write(side.bootstrap, "read", [{"value": b"x"}] * count)
        for kind in ("classic", "consumer"):
            waits, what = HeartbeatWaits(), f"{COMMIT_RATE:,} commits/s with group.protocol={kind}"
            got = commit_each(side.bootstrap, "read", kind, count, COMMIT_RATE, group_protocol=kind, **waits.options)
            holds, detail = len(got.offsets) == count and not got.errors, f"in {got.seconds:.1f} s"
            bench.row(f"{what}: succeeded", f"{count:,}", f"{len(got.offsets):,}", holds, detail)
            ms, target = max(waits.ms), f"<= {HEARTBEAT_MS_MAX:,}"
            detail = f"median {statistics.median(waits.ms):.0f} of {len(waits.ms)}"
            bench.row(f"{what}: longest heartbeat, ms", target, f"{ms:.0f}", ms <= HEARTBEAT_MS_MAX, detail)


def main() -> None:
    parts, sides = {"compare": compare, "sustained": sustained, "commits": commits}, ["oxbow", "kafka", "off"]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=parts, default=list(parts))
    parser.add_argument("--sides", nargs="+", choices=[*sides, "released", "newest"], default=sides)
    parser.add_argument("--cases", nargs="+", choices=CASES, default=list(CASES))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=2, help=f"of one case; {LOOP_SECONDS_MAX} at most for a loop")
    parser.add_argument("--aged", action="store_true", help="compare with an old cluster, as described above")
    parser.add_argument("--database-ms", type=float, default=0, help="added to each round trip of a new cluster")
    parser.add_argument("--warmup", type=float, default=120, help="seconds of load for Kafka's JIT compilers")
    parser.add_argument("--client-warmup", type=float, default=15, help="the same for the clients', against Oxbow")
    parser.add_argument("--wait", action="store_true", help="wait for Enter between the warm-up and the rounds")
    parser.add_argument("--minutes", type=float, default=10, help="length of the part sustained")
    parser.add_argument("--mb-per-second", type=float, default=50, help="load of the part sustained")
    parser.add_argument("--commits", type=int, default=20_000, help="of each member in the part commits")
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE", help="a setting of Oxbow's brokers")
    bench = Bench(parser.parse_args())
    announce("The clients", {}, shipped.KAFKA_TOOL_JVM)
    with java_client("DefaultClients.java", jars="kafka pulsar") as java:
        use_dummy_credentials()  # after the download, which may need the proxy settings
        for part in bench.args.parts:
            parts[part](bench, Clients(java))
    bench.report()


if __name__ == "__main__":
    main()
