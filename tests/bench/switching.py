"""What a storage switch costs between two real BookKeeper clusters, and how its steps grow with the number of topics.

copy      move-data against a plain read-and-write loop (oxbow-bench-copy) over the same ledgers and clusters
gap       the longest gap between acknowledgements at 2,000 messages/s, in windows with and without a switch
topics    switch, move-data and cleanup with N and 10 N topics, between the BookKeeper clusters
embedded  the same between two embedded stores
schemas   switch and cleanup with N and 10 N schemas, between the BookKeeper clusters

Exits with status 1 if a target is missed.
"""

import argparse
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers")]
import steal  # noqa: E402
from binaries import BUILD  # noqa: E402
from moves import finish, load, moved_bytes  # noqa: E402
from moving import Operator  # noqa: E402
from oxbowd import Broker  # noqa: E402
from peers import Peers  # noqa: E402
from rawpulsar import Connection  # noqa: E402
from report import Report  # noqa: E402
from schemas import Topic, avro  # noqa: E402
from server import announce  # noqa: E402
from waiting import wait_for  # noqa: E402

KEEP = ("defaultRetentionTimeInMinutes=-1", "defaultRetentionSizeInMB=-1", "brokerDeleteInactiveTopicsEnabled=false")


class Move:
    """A new broker with two bookie clusters, between which it moves back and forth."""

    def __init__(self, directory: Path, zookeeper: str | None, uris: list[str]) -> None:
        self.broker = Broker(Path(tempfile.mkdtemp(dir=directory)))
        self.operator, self.names = Operator(self.broker), ["default", "two"]  # the active one comes first
        self.uris = list(uris) or [f"embedded:{self.broker.folder / name}" for name in self.names]
        store = [f"metadataStoreUrl=zk:{zookeeper}/{self.broker.folder.name}"] if zookeeper else []
        announce("Oxbow", dict(setting.split("=") for setting in KEEP))
        self.broker.start(*KEEP, *store, f"bookkeeperMetadataServiceUri={self.uris[0]}")
        self.timed("register", "two", "--metadata-service-uri", self.uris[1])

    def timed(self, *words: str) -> float:
        """The seconds that a verb, and the work that it starts, take."""
        begun = time.monotonic()
        self.broker.ctl("bookie-clusters", *words, timeout=None)
        wait_for(lambda: self.operator.state() != "RUNNING", words[0], 3600, 0.05)
        if self.operator.state() not in (None, "DONE"):
            raise SystemExit(self.broker.ctl("bookie-clusters", "failures").stdout)
        return time.monotonic() - begun

    def switch(self) -> float:
        self.names.reverse()
        self.uris.reverse()
        return self.timed("switch", self.names[0])

    def move_data(self) -> float:
        return self.timed("move-data", self.names[0])


def measure_copy(report: Report, new_move: Callable[[], Move], args: argparse.Namespace) -> None:
    move, plain, moved = new_move(), [], []
    with move.broker:
        finish(load(move.broker, 40000, args.megabytes / 40, topics=8, batch=args.batch, **{"batch-delay": "50ms"}))
        for _ in steal.rounds(args.rounds + 1, plain, moved):
            move.switch()
            plain.append(float(subprocess.check_output([BUILD / "oxbow-bench-copy", *reversed(move.uris)])))
            seconds = move.move_data()
            moved.append(moved_bytes(move.broker) / seconds)
            move.timed("cleanup", "--force")
    plain_rate, moved_rate = statistics.median(plain[1:]), statistics.median(moved[1:])  # the first round warms up
    report.line("plain read-and-write loop", plain_rate / 1e6, "MB/s")
    report.line("move-data, which also reads every copy back", moved_rate / 1e6, "MB/s")
    report.line("move-data is slower by", 100 * (1 - moved_rate / plain_rate), "%", 20)


def longest_gap(move: Move, with_switch: bool) -> float:
    process = load(move.broker, 2000, 1.5, consumers=1)
    if with_switch:
        time.sleep(0.7)
        move.switch()
    return float(finish(process)["pauseMs"]["max"])


def measure_gap(report: Report, new_move: Callable[[], Move], args: argparse.Namespace) -> None:
    move = new_move()
    with move.broker:
        for _ in move.names:  # warms up the bookies of both clusters
            finish(load(move.broker, 10000, 8))
            move.switch()
        pairs = steal.each(args.windows, lambda: (longest_gap(move, False), longest_gap(move, True)))
    for summary in (statistics.median, max):
        without, with_switch = (summary(gaps) for gaps in zip(*pairs, strict=True))
        what = f"longest gap, {summary.__name__}: {without:.1f} ms; a switch adds"
        report.line(what, with_switch - without, "ms", 50)


def fill_topics(broker: Broker, count: int, at_once: int = 250) -> None:
    """Leaves that many loaded topics with one message each."""
    for first in range(0, count, at_once):
        ids = range(first, min(first + at_once, count))
        with Connection("127.0.0.1", broker.port, timeout=120) as client:
            client.connect()
            for i in ids:
                client.send("producer", topic=f"persistent://public/default/t{i}", producer_id=i, request_id=i)
            for _ in ids:
                client.expect("producer_success")
            for i in ids:
                client.send_message(i, 0, bytes(100))
            for _ in ids:
                client.expect("send_receipt")


def time_steps(move: Move, topics: int) -> dict[str, float]:
    with move.broker, ThreadPoolExecutor() as pool:
        fill_topics(move.broker, topics)
        seconds = {"switch": move.switch(), "move-data": move.move_data()}
        cleanup = pool.submit(move.timed, "cleanup", "--force")
        seconds["inventory during cleanup"] = move.timed("inventory")
        seconds["cleanup"] = cleanup.result()
    print(f"{topics} topics: " + ", ".join(f"{step} {value:.2f} s" for step, value in seconds.items()), flush=True)
    return seconds


def measure_growth(report: Report, new_move: Callable[[], Move], topics: int) -> None:
    small, large = time_steps(new_move(), topics), time_steps(new_move(), 10 * topics)
    for step in ("switch", "move-data"):
        report.line(f"{step} with ten times the topics takes", large[step] / small[step], "times", 12)
    for count, seconds in ((topics, small), (10 * topics, large)):
        report.line(f"cleanup / move-data, {count} topics", seconds["cleanup"] / seconds["move-data"], "", None)


def measure_topics(report: Report, new_move: Callable[[], Move], args: argparse.Namespace) -> None:
    print("warm-up, ", end="")
    time_steps(new_move(), 3 * args.topics)
    measure_growth(report, new_move, args.topics)


def time_schemas(move: Move, count: int) -> dict[str, float]:
    with move.broker, ThreadPoolExecutor(32) as pool:
        list(pool.map(lambda n: Topic(move.broker, f"t{n}").upload(avro(f"field{n}")), range(count)))
        seconds = {"switch": move.switch(), "cleanup": move.timed("cleanup", "--force")}
        if move.operator.place("two")["schemaLedgers"] != count or not move.operator.empty("default"):
            raise SystemExit(move.broker.ctl("bookie-clusters", "inventory", timeout=None).stdout)
    print(f"{count} schemas: " + ", ".join(f"{step} {value:.2f} s" for step, value in seconds.items()), flush=True)
    return seconds


def measure_schemas(report: Report, new_move: Callable[[], Move], args: argparse.Namespace) -> None:
    print("warm-up, ", end="")
    _, small, large = (time_schemas(new_move(), factor * args.schemas) for factor in (2, 1, 10))
    for step in small:
        report.line(f"{step} with ten times the schemas takes", large[step] / small[step], "times", 12)


# "copy" comes first because it needs empty clusters.
ON_BOOKIES = {"copy": measure_copy, "gap": measure_gap, "topics": measure_topics, "schemas": measure_schemas}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("measures", nargs="+", choices=[*ON_BOOKIES, "embedded"])
    parser.add_argument("--folder", help="where the data is kept (default: the temporary directory)")
    parser.add_argument("--megabytes", type=int, default=400, help="copy: size of the data")
    parser.add_argument("--batch", type=int, default=16, help="copy: messages of 1 KiB in an entry")
    parser.add_argument("--rounds", type=int, default=4, help="copy: rounds after the warm-up")
    parser.add_argument("--windows", type=int, default=10, help="gap: windows of each kind")
    parser.add_argument("--topics", type=int, default=1000, help="topics: N")
    parser.add_argument("--embedded-topics", type=int, default=10000, help="embedded: N")
    parser.add_argument("--schemas", type=int, default=1000, help="schemas: N")
    args, report = parser.parse_args(), Report()
    with tempfile.TemporaryDirectory(dir=args.folder) as name, Peers(Path(name), benchmark=True) as peers:
        if "embedded" in args.measures:
            measure_growth(report, lambda: Move(Path(name), None, []), args.embedded_topics)
        if measures := [measure for key, measure in ON_BOOKIES.items() if key in args.measures]:
            zookeeper = peers.zookeeper()
            uris = [peers.bookkeeper(zookeeper, cluster, 2).uri for cluster in ("a", "b")]
            for measure in measures:
                measure(report, lambda: Move(Path(name), zookeeper.address, uris), args)
    sys.exit(1 if report.missed else 0)


if __name__ == "__main__":
    main()
