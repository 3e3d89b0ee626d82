"""The embedded store in steady state: latency, disk use, bytes written and memory while retention deletes data.

single  100 MB/s to a topic that keeps 500 MB, in turns with a bare loop that writes and syncs as much
mixed   the same, and 40 MB/s to a topic that keeps everything
long    30 minutes of the mixed load with a consumer on each topic, where the second keeps 4 GB; writes a plot.
        A bare loop of syncs runs beside it, and a table shows what that loop saw during each stall of the broker.

The exit status is 1 if a target is missed.
"""

import argparse
import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers")]
import stalls  # noqa: E402
import steal  # noqa: E402
from beside_pulsar import resident_mb  # noqa: E402
from binaries import BUILD  # noqa: E402
from moves import load  # noqa: E402
from oxbowd import Broker  # noqa: E402
from report import Median, Report  # noqa: E402

# By default a ledger stays open for ten minutes, and retention can delete only whole ledgers.
SETTINGS = ("managedLedgerMinLedgerRolloverTimeMinutes=0", "managedLedgerMaxSizePerLedgerMbytes=128")
WINDOW_SECONDS = 30  # of one latency figure in the long run
LISTED_SECONDS = 0.5  # stalls in which no message waits for so long are only counted


@dataclass(frozen=True)
class Stream:
    namespace: str
    mb_per_second: int
    keeps_mb: int  # -1: everything

    @property
    def topic(self) -> str:
        return f"persistent://public/{self.namespace}/t"


@dataclass
class Sample:
    minutes: float
    disk_gb: float
    live_gb: float
    resident_mb: float
    written_gb: float
    ticks: steal.Ticks


def disk_gb(broker: Broker) -> float:
    """The space that the store's files take."""
    try:
        return sum(file.stat().st_blocks for file in Path(broker.data, "store").iterdir()) * 512 / 1e9
    except FileNotFoundError:  # renamed meanwhile
        return disk_gb(broker)


def written_gb(broker: Broker) -> float:
    return int(re.findall(r"\bwrite_bytes: (\d+)", Path(f"/proc/{broker.process.pid}/io").read_text())[0]) / 1e9


class Run:
    """Streams on one broker, which is sampled every second while they publish."""

    def __init__(self, broker: Broker, streams: list[Stream], consumers: int) -> None:
        self.broker, self.streams, self.consumers = broker, streams, consumers
        self.samples: list[Sample] = []
        self.results: list[Any] = []  # of oxbow-bench
        self.skipped = 0  # messages that a publisher did not send, because too many were pending
        self.began = time.monotonic()
        for stream in streams:
            retention = {"retentionTimeInMinutes": -1, "retentionSizeInMB": stream.keeps_mb}
            broker.must("PUT", f"namespaces/public/{stream.namespace}")
            broker.must("POST", f"namespaces/public/{stream.namespace}/retention", json.dumps(retention))

    def start(self, stream: Stream, seconds: float) -> subprocess.Popen[str]:
        rate = stream.mb_per_second * 10**6 // 1024
        started: subprocess.Popen[str] = load(
            self.broker, rate, seconds, topic=stream.topic, batch=100, consumers=self.consumers
        )
        return started

    def sample(self) -> None:
        live = sum(self.broker.stats(f"{stream.topic}-0")["storageSize"] for stream in self.streams) / 1e9
        minutes = (time.monotonic() - self.began) / 60
        resident, written = resident_mb(self.broker.process.pid), written_gb(self.broker)
        self.samples.append(Sample(minutes, disk_gb(self.broker), live, resident, written, steal.Ticks.now()))

    def around(self, stall: stalls.Stall) -> tuple[Sample, Sample]:
        """The last sample before a stall, and the first one after it."""
        start, end = ((at - self.began) / 60 for at in (stall.start, stall.end))
        first = next((sample for sample in reversed(self.samples) if sample.minutes <= start), self.samples[0])
        return first, next((sample for sample in self.samples if sample.minutes >= end), self.samples[-1])

    def publish(self, seconds: float) -> dict[str, float]:
        """Returns the worst of the streams' latencies, in ms."""
        publishers = [self.start(stream, seconds) for stream in self.streams]
        while time.sleep(1) or any(publisher.poll() is None for publisher in publishers):
            self.sample()
        results = [json.loads(publisher.communicate()[0]) for publisher in publishers]
        assert all(result.get("error", "LIMIT") == "LIMIT" for result in results if result["failed"]), results
        self.results += results
        self.skipped += sum(result["failed"] for result in results)
        return {key: max(result["latencyUs"][key] for result in results) / 1e3 for key in ("p50", "p99", "p999")}


def disk_command(folder: Path, seconds: float, load: str) -> list[str]:
    options = f"{load} --duration {seconds * 1000:.0f}ms --warmup 300ms -o json"
    return [str(BUILD / "oxbow-bench"), "disk", "--dir", str(folder), *options.split()]


def bare_disk(folder: Path, seconds: float, mb_per_second: int = 100, kib: int = 100) -> dict[str, float]:
    """The latencies of a loop of synced writes, in ms."""
    command = disk_command(folder, seconds, f"--size {kib}k --rate {mb_per_second * 10**6 // (kib << 10)}")
    return {key: us / 1e3 for key, us in json.loads(subprocess.check_output(command))["latencyUs"].items()}


def single(report: Report, broker: Broker, args: argparse.Namespace) -> None:
    run = Run(broker, [Stream("short", 100, 500)], 0)
    run.publish(args.seconds / 4)  # until retention is at work
    rounds = steal.each(3, lambda: (run.publish(args.seconds / 6), bare_disk(broker.folder, args.seconds / 12)))
    report.line("one topic: messages not sent during stalls", run.skipped, "", 1)
    for key, label, limit in (("p50", "p50", None), ("p99", "p99", 5), ("p999", "p99.9", 25)):
        ours, disk = (Median(figures[key] for figures in side) for side in zip(*rounds, strict=True))
        report.line(f"one topic: {label}", ours, "ms", limit, f"bare disk {disk:.2f} ms")


def mixed(report: Report, broker: Broker, args: argparse.Namespace) -> None:
    run = Run(broker, [Stream("short", 100, 500), Stream("long", 40, -1)], 0)
    latency = run.publish(args.seconds)
    # The first third fills the trim delay's worth of new files, which the store zeroes before it uses them.
    first, last = run.samples[len(run.samples) // 3], run.samples[-2]
    gb_per_minute = sum(stream.mb_per_second for stream in run.streams) * 60 / 1e3
    steady = (last.written_gb - first.written_gb) / (last.minutes - first.minutes) / gb_per_minute
    whole = f"{last.written_gb / last.minutes / gb_per_minute:.2f} from the start"
    sizes = f"{last.disk_gb:.2f} GB for {last.live_gb:.2f} GB"
    report.line("mixed retention: disk use, times the live data", last.disk_gb / last.live_gb, "", 1.2, sizes)
    report.line("mixed retention: bytes written per byte, after the first third", steady, "", 1.4, whole)
    report.line("mixed retention: messages not sent during stalls", run.skipped, "", 1)
    report.line("mixed retention: p99", latency["p99"], "ms", 20, f"p99.9 {latency['p999']:.1f} ms")


def plot(file: Path, samples: list[Sample], windows: list[tuple[float, dict[str, float]]]) -> None:
    from matplotlib import pyplot

    figure, (latency, disk, memory) = pyplot.subplots(3, figsize=(8, 6), sharex=True, layout="constrained")
    minutes = [sample.minutes for sample in samples[::5]]
    for key, label in (("p999", "p99.9"), ("p99", "p99"), ("p50", "p50")):
        latency.plot([at for at, _ in windows], [figures[key] for _, figures in windows], label=label)
    disk.plot(minutes, [sample.disk_gb for sample in samples[::5]], label="on disk")
    disk.plot(minutes, [sample.live_gb for sample in samples[::5]], label="live data")
    memory.plot(minutes, [sample.resident_mb for sample in samples[::5]], label="resident")
    for axes, label in ((latency, "publish latency (ms)"), (disk, "GB"), (memory, "memory (MB)")):
        axes.set(ylabel=label, ylim=(0, None))
        axes.spines[["top", "right"]].set_visible(False)
        axes.legend(frameon=False, loc="upper left", bbox_to_anchor=(1, 1))
    memory.set_xlabel("minutes")
    file.parent.mkdir(exist_ok=True)
    figure.savefig(file, metadata=dict.fromkeys(("Date", "Creator", "Format", "Type")))


def show_stalls(report: Report, run: Run, bare: Any) -> None:
    """A stall that the bare loop shares is the disk's, although the broker's own writes may have caused it there."""
    ours, theirs = stalls.joined(run.results), stalls.joined([bare])
    listed = [(stall, *stalls.beside(stall, theirs)) for stall in ours if stall.longest >= LISTED_SECONDS]
    if listed:
        print("| minute | length, s | longest wait, s | the bare loop stalls too | its longest wait, s | around it |")
        print("|---|---|---|---|---|---|")
    for stall, share, longest in listed:
        first, last = run.around(stall)
        seconds, gb = (last.minutes - first.minutes) * 60, last.written_gb - first.written_gb
        written = f"in {seconds:.1f} s the broker wrote {gb:.2f} GB"
        times = f"{(stall.start - run.began) / 60:.2f} | {stall.end - stall.start:.2f} | {stall.longest:.2f}"
        print(f"| {times} | {share:.0%} of it | {longest:.2f} | {written}, and {last.ticks.since(first.ticks)} |")
    for name, found in (("the broker", ours), ("the bare loop", theirs)):
        highest = f"longest wait {max((stall.longest for stall in found), default=0):.2f} s"
        report.line(f"long run: stalls of 0.1 s or more, {name}", len(found), "", None, highest)
    alone = sum(share < 0.5 for _, share, _ in listed)
    report.line(f"long run: stalls of {LISTED_SECONDS} s, mostly without the bare loop", alone, "", 1)
    report.line("long run: p99 of the bare loop", bare["latencyUs"]["p99"] / 1e3, "ms")


def long(report: Report, broker: Broker, args: argparse.Namespace) -> None:
    """Flat means that the last third of the run needs no more than the third before it."""
    run = Run(broker, [Stream("short", 100, 500), Stream("long", 40, 4000)], 1)
    windows, window = [], min(WINDOW_SECONDS, args.minutes * 60)
    # The loop is light, so that it does not disturb the broker, and it outlasts the last window.
    command = disk_command(broker.folder, args.minutes * 60 + window + 5, "--size 4k --rate 50 --file-bytes 4m")
    with subprocess.Popen(command, stdout=subprocess.PIPE) as loop:
        try:
            while (minutes := (time.monotonic() - run.began) / 60) < args.minutes:
                windows.append((minutes, run.publish(window)))
            bare = json.loads(loop.communicate()[0])
        finally:
            loop.kill()
    third = len(run.samples) // 3
    for what, key, unit in (("disk use", "disk_gb", "GB"), ("resident memory", "resident_mb", "MB")):
        values = [getattr(sample, key) for sample in run.samples]
        growth = statistics.mean(values[2 * third :]) / statistics.mean(values[third : 2 * third])
        spread = f"{min(values[third:]):.1f} to {max(values[third:]):.1f} {unit}"
        report.line(f"long run: {what}, last third against the second", growth, "", 1.05, spread)
    floor = [bare_disk(broker.folder, window / 2, 140, 512) for _ in range(3)]
    for key, limit in (("p50", None), ("p99", 25)):
        ours, disk = Median(figures[key] for _, figures in windows), Median(figures[key] for figures in floor)
        report.line(f"long run: {key} of the windows", ours, "ms", limit, f"bare disk at 140 MB/s {disk:.2f} ms")
    report.line("long run: messages not sent during stalls", run.skipped, "", 1)
    show_stalls(report, run, bare)
    plot(args.plot, run.samples, windows)


def main() -> None:
    parts = {part.__name__: part for part in (single, mixed, long)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=parts, default=list(parts))
    parser.add_argument("--seconds", type=float, default=180, help="length of the parts single and mixed")
    parser.add_argument("--minutes", type=float, default=30, help="length of the part long")
    parser.add_argument("--plot", type=Path, default=BUILD / "bench/steady.svg")
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE", help="a setting of the broker")
    args, report = parser.parse_args(), Report()
    print("Changed settings:", *SETTINGS, *args.set)
    for part in args.parts:
        with tempfile.TemporaryDirectory(dir=os.environ.get("TMPDIR", "/var/tmp")) as work, Broker(work) as broker:
            parts[part](report, broker.start(*SETTINGS, *args.set), args)
    sys.exit(report.missed > 0)


if __name__ == "__main__":
    main()
