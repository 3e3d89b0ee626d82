"""Oxbow beside a Pulsar standalone, both syncing before they answer, with oxbow-bench and 1 KiB messages.

latency  publish latency at 2,000 messages/s, beside a bare loop of syncs and the null server
consume  throughput of one topic with one consumer, unbatched and batched
publish  throughput without a consumer, and with ten topics
catchup  reading a backlog
fanout   one topic with 100 subscriptions
perf     pulsar-perf produce
memory   peak resident memory in one more round of consume, catchup and fanout

Pulsar's JIT compiler is warmed up first, and the brokers take turns. Topics are deleted after each measurement, so
30 GB of free disk are enough. The exit status is 1 if a target is missed.
"""

import argparse
import itertools
import json
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NoReturn

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers")]
import jvm  # noqa: E402
import steal  # noqa: E402
from binaries import BUILD  # noqa: E402
from oxbowd import Broker  # noqa: E402
from peers import Peers  # noqa: E402
from ports import HOST, free_port  # noqa: E402
from report import Median  # noqa: E402
from rest import request, topic_path  # noqa: E402
from setups import SCRATCH, new_peers, start_oxbow  # noqa: E402

TICK = os.sysconf("SC_CLK_TCK")
CASES = ("latency", "consume", "publish", "catchup", "fanout", "perf", "memory")
BATCHES = (1, 1000)
BATCHED_SECONDS_MAX = 20  # a minute of batched messages can fill more than 30 GB
FLOOR_SECONDS_MAX = 5  # of the bare loop of syncs
Results = dict[str, float]
Medians = dict[str, Results]  # by side


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / TICK


def resident_mb(pid: int, what: str = "VmRSS") -> float:
    """The resident memory of a process, in MiB.

    The part of Oxbow's cache that the kernel may take is left out, as the page cache is for the others. The kernel's
    peak includes what it has taken since, so after a large backlog only the present size is meaningful.
    """
    text = "".join(Path(f"/proc/{pid}/{file}").read_text() for file in ("status", "smaps_rollup"))
    kib = {key: int(value) for key, value in re.findall(r"(\w+):\s+(\d+) kB", text)}
    return (kib[what] - kib["LazyFree"]) / 1024


def wait_until_idle(seconds: float = 5) -> None:
    """Lets the flushes, deletions and JIT compilation that one measurement caused end before the next one begins."""

    def busy_seconds() -> float:
        user, nice, system, _, iowait, *_ = map(int, Path("/proc/stat").read_text().split()[1:9])
        return (user + nice + system + iowait) / TICK

    os.sync()
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        before = busy_seconds()
        time.sleep(0.25)
        if busy_seconds() - before < 0.06:
            return


class SideFailedError(Exception):
    """The client could not do its work with this broker."""


class Side:
    """A broker or a null server. With a `web_url`, Bench.turns deletes its topics after each measurement."""

    def __init__(self, name: str, port: int, pid: int, web_url: str = "") -> None:
        self.name, self.url, self.pid, self.run = name, f"pulsar://{HOST}:{port}", pid, 0
        self.port, self.web_url = port, web_url

    def topic(self) -> str:
        """A name that nobody has used."""
        self.run += 1
        return f"persistent://public/default/bench-{os.getpid()}-{self.run}"

    def delete_topics(self) -> None:
        if self.web_url:
            for topic in request("GET", f"{self.web_url}/admin/v2/persistent/public/default").ok().json():
                if "/bench-" in topic:
                    request("DELETE", f"{self.web_url}/admin/v2/{topic_path(topic)}?force=true", timeout=60).ok()


@contextmanager
def null_server(*options: object) -> Iterator[Side]:
    port = free_port()
    command = [str(word) for word in (BUILD / "oxbow-bench", "null", "--port", port, *options)]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout and process.stdout.readline(), "the null server did not start"
            yield Side("null", port, process.pid)
        finally:
            process.kill()


class Bench:
    """Runs measurements in rounds, and collects the table of results."""

    def __init__(self, args: argparse.Namespace, fresh_pulsar: Callable[[], Side] | None = None) -> None:
        self.args, self.fresh_pulsar = args, fresh_pulsar
        self.rows: list[tuple[str, str, object, bool, str]] = []

    def bench(self, mode: str, side: Side, *options: object) -> Any:
        words = [mode, "--service-url", side.url, "--size", "1k", "-o", "json", *map(str, options)]
        out = subprocess.run([BUILD / "oxbow-bench", *words], capture_output=True, text=True, timeout=300)
        if out.returncode:
            raise SideFailedError(f"{side.name}: oxbow-bench {' '.join(words)}: {out.stdout}{out.stderr}")
        return json.loads(out.stdout)

    def publish(
        self, side: Side, batch: int, topics: int, consumers: int, rate: int = 0, seconds: float = 0
    ) -> Results:
        before, seconds = cpu_seconds(side.pid), seconds or self.args.seconds
        load = f"--topics {topics} --consumers {consumers} --rate {rate} --batch {batch} --window {10000 // topics}"
        times = f"--duration {round(seconds * 1000)}ms --warmup 2s"
        got = self.bench("publish", side, "--topic", side.topic(), *load.split(), *times.split())
        used = cpu_seconds(side.pid) - before
        total = got["perSecond"] * (seconds + 2)  # the client does not count the warm-up, but the broker worked then
        latencies = {key: got["latencyUs"][key] / 1e3 for key in ("p50", "p99")}
        return {"rate": got["perSecond"], "us": used / max(1, total) * 1e6, **latencies}

    def turns(self, what: str, sides: Sequence[Any], measure: Callable[[Any], Results]) -> Medians:
        """Measures every side once per round, in alternating order. Each result is a Median."""
        got: dict[str, list[Results]] = {side.name: [] for side in sides}
        for number in range(self.args.rounds):
            for side in sides[:: -1 if number % 2 else 1]:
                for _ in steal.rounds(1, got[side.name]):
                    wait_until_idle()
                    got[side.name].append(results := self.again(side, measure))
                    side.delete_topics()
                    rounded = {key: round(value, 3) for key, value in results.items()}
                    print(time.strftime("%T"), what, side.name, json.dumps(rounded), file=sys.stderr, flush=True)
        return {side: {key: Median(r[key] for r in rounds) for key in rounds[0]} for side, rounds in got.items()}

    def again(self, side: Side, measure: Callable[[Any], Results]) -> Results:
        """One measurement. Pulsar may stop taking appends under this load; it is then replaced by a fresh one, once."""
        try:
            return measure(side)
        except SideFailedError as why:
            if side.name != "pulsar" or not self.fresh_pulsar:
                raise
            print(why, file=sys.stderr, flush=True)
            fresh = self.fresh_pulsar()
            side.url, side.pid, side.web_url = fresh.url, fresh.pid, fresh.web_url
            self.row("Pulsar failed, and was replaced by a fresh one", "", time.strftime("%T"), True, "")
            warm_up(self, side, self.args.warmup)
            return measure(side)

    def row(self, what: str, target: str, value: object, holds: bool, sides: str) -> None:
        self.rows.append((what, target, value, holds, sides))

    def ratio(self, what: str, medians: Medians, key: str, least: float = 0, most: float = 0) -> None:
        """Adds the ratio of the first side to the second. 90 % of a side "null" or "bare" also meets `least`."""
        values = {side: results[key] for side, results in medians.items() if key in results}
        ours, theirs, *_ = values.values()
        ratio = ours / theirs
        target = f">= {least:g}" if least else f"<= {most:.3g}" if most else ""
        text, holds = f"{ratio:.2f}", ratio >= least and (not most or ratio <= most)
        for ceiling in values.keys() & {"null", "bare"} if least else ():
            share = ours / values[ceiling]
            target, text = f"{target}, or >= 0.9 of {ceiling}", f"{text}; of {ceiling} {share:.2f}"
            holds = holds or share >= 0.9
        sides = (f"{side} {value:,.{0 if theirs >= 100 else 2}f}" for side, value in values.items())
        self.row(what, target, text, holds, "; ".join(sides))

    def report(self) -> NoReturn:
        """Prints the table and exits."""
        print("| measurement | target | result: median (range) | each side |\n|---|---|---|---|")
        for what, target, value, holds, sides in self.rows:
            print(f"| {what} | {target} | {value if holds else f'**{value}, missed**'} | {sides} |")
        sys.exit(not all(row[3] for row in self.rows))


def name(batch: int, topics: int, consumers: int) -> str:
    readers = f"{consumers} consumer{'' if consumers == 1 else 's'}"
    return f"{'batched' if batch > 1 else 'unbatched'}, {topics} topic{'s' if topics > 1 else ''}, {readers}"


def throughput(bench: Bench, sides: list[Side], batch: int, topics: int, consumers: int) -> None:
    """The null server delivers nothing, so its rate is that of the producer alone."""

    def publish(side: Side) -> Results:
        if side.name == "null":
            return bench.publish(side, batch, topics, 0, seconds=2)
        seconds = min(bench.args.seconds, BATCHED_SECONDS_MAX) if batch > 1 else bench.args.seconds
        return bench.publish(side, batch, topics, consumers, seconds=seconds)

    what = name(batch, topics, consumers)
    medians = bench.turns(what, sides, publish)
    bench.ratio(f"{what}: messages/s", medians, "rate", least=5 if (topics, consumers) == (1, 1) else 2)
    bench.ratio(f"{what}: broker CPU, us/message", medians, "us", most=0.25)


def latency(bench: Bench, sides: list[Side]) -> None:
    """The side "disk" is a bare loop of write and fdatasync. It and the null server together are the floor."""

    def publish(side: Side) -> Results:
        if side.name != "disk":
            return bench.publish(side, 1, 1, 0, rate=2000, seconds=2 if side.name == "null" else 0)
        ms = round(min(bench.args.seconds, FLOOR_SECONDS_MAX) * 1000)
        load = f"--size 4k --rate 2000 --duration {ms}ms --warmup 500ms"
        got = bench.bench("disk", side, "--dir", SCRATCH, *load.split())
        return {key: got["latencyUs"][key] / 1e3 for key in ("p50", "p99")}

    medians = bench.turns("2,000/s", [*sides, Side("disk", 0, 0)], publish)
    bench.ratio("p50 at 2,000/s, ms", medians, "p50", most=1 / 3)
    p99 = {side: results["p99"] for side, results in medians.items()}
    ratio, over_floor = p99["oxbow"] / p99["pulsar"], p99["oxbow"] / (p99["disk"] + p99["null"])
    bench.row(
        "p99 at 2,000/s, ms",
        "<= 0.2, or <= 1.5 of (disk + null)",
        f"{ratio:.2f}; of (disk + null) {over_floor:.2f}",
        ratio <= 0.2 or over_floor <= 1.5,
        "; ".join(f"{side} {value:.2f}" for side, value in p99.items()),
    )


def catch_up(bench: Bench, side: Side, batch: int) -> Results:
    topic = "--topic", side.topic()
    sent = bench.bench(
        "publish", side, *topic, "--batch", batch, *"--rate 0 --window 10000 --duration 3s --warmup 0s".split()
    )
    count = min(sent["done"], 200000 if batch > 1 else 40000)
    return {"rate": bench.bench("drain", side, *topic, "--messages", count)["perSecond"]}


def fan_out(bench: Bench, side: Side) -> Results:
    topic = "--topic", side.topic()
    bench.bench("publish", side, *topic, "--rate", 5000, "--duration", "2s", "--warmup", "0s")
    got = bench.bench("drain", side, *topic, "--messages", 5000, "--consumers", 100, "--connections", 4)
    return {"rate": got["perSecond"]}


def pulsar_perf(side: Side) -> Results:
    java = jvm.command("tools", "pulsar", shipped=["-XX:+UseG1GC"])  # bin/pulsar-perf sets neither heap nor collector
    load = f"produce -u {side.url} -r 1000000 -o 5000 -s 1024 -time 8 {side.topic()}"
    output = jvm.run(
        [*java, "org.apache.pulsar.testclient.PulsarPerfTestTool", os.devnull, *load.split()], "pulsar-perf"
    )
    return {"rate": float(re.findall(r"Aggregated throughput stats --- *\d+ records sent --- *([\d.]+)", output)[0])}


def peak_mb(side: Side, run: Callable[[Side], Results]) -> float:
    """Takes samples, because the kernel's own peak includes Oxbow's reclaimable cache."""
    with ThreadPoolExecutor() as pool:
        load, samples = pool.submit(run, side), []
        while wait([load], 0.1).not_done:
            samples.append(resident_mb(side.pid))
        load.result()
    side.delete_topics()
    return max(samples)


def memory(bench: Bench, brokers: list[Side]) -> None:
    loads: dict[str, Callable[[Side], Results]] = {
        "unbatched": lambda side: bench.publish(side, 1, 1, 1),
        "batched": lambda side: bench.publish(side, 1000, 1, 1, seconds=min(bench.args.seconds, BATCHED_SECONDS_MAX)),
        "catch-up reads": lambda side: catch_up(bench, side, 1000),
        "100 subscriptions": lambda side: fan_out(bench, side),
    }
    for what, run in loads.items():
        ours, theirs = (peak_mb(side, run) for side in brokers)
        bench.row(f"{what}: peak resident memory, MiB", "< 128", f"{ours:.0f}", ours < 128, f"pulsar {theirs:,.0f}")


def warm_up(bench: Bench, side: Side, seconds: float) -> None:
    """Runs each kind of load, so that the JIT compiler has seen all of their code."""
    for batch, rate, share in ((1, 0, 0.6), (1000, 0, 0.2), (1, 2000, 0.2)):
        bench.publish(side, batch, 1, 1, rate=rate, seconds=seconds * share)
        side.delete_topics()


def measure(bench: Bench, sides: list[Side], cases: Sequence[str]) -> None:
    brokers = sides[:2]
    warm_up(bench, brokers[1], bench.args.warmup)
    if "latency" in cases:
        latency(bench, sides)
    for topics, consumers, batch in itertools.product((1, 10), (1, 0), BATCHES):
        if ("consume" if (topics, consumers) == (1, 1) else "publish") in cases:
            throughput(bench, sides, batch, topics, consumers)
    others: list[tuple[str, str, Callable[[Side], Results]]] = [
        ("catchup", "unbatched catch-up reads", lambda side: catch_up(bench, side, 1)),
        ("catchup", "batched catch-up reads", lambda side: catch_up(bench, side, 1000)),
        ("fanout", "deliveries to 100 subscriptions", lambda side: fan_out(bench, side)),
        ("perf", "pulsar-perf produce", pulsar_perf),
    ]
    for case, what, run in others:
        if case in cases:
            bench.ratio(f"{what}: messages/s", bench.turns(what, brokers, run), "rate", least=2)
    if "memory" in cases:
        memory(bench, brokers)


def fresh_standalone(peers: Peers) -> Side:
    for earlier in peers.servers:
        shutil.rmtree(earlier.kill().directory, ignore_errors=True)
    pulsar = peers.standalone(gcWaitTime=5000)  # deleted topics must leave the disk during the run
    return Side("pulsar", pulsar.port, pulsar.process.pid, pulsar.web_url)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cases", nargs="+", choices=CASES, default=CASES)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=4, help=f"of a round; if batched, up to {BATCHED_SECONDS_MAX}")
    parser.add_argument("--warmup", type=float, default=30, help="seconds of load for Pulsar's JIT compiler")
    args = parser.parse_args()
    with new_peers() as peers, Broker(peers.directory) as broker, null_server() as null:
        bench = Bench(args, lambda: fresh_standalone(peers))
        pulsar = fresh_standalone(peers)
        start_oxbow(broker)
        measure(bench, [Side("oxbow", broker.port, broker.process.pid, broker.web_url), pulsar, null], args.cases)
    bench.report()


if __name__ == "__main__":
    main()
