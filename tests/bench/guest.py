"""The publish pause of a take beside that of Pulsar's own unload, and the time until Pulsar replaces a killed guest.

One Pulsar broker with the default load manager and one guest share ZooKeeper and two bookies. The load and the meaning
of a pause are those of transfers.py. In each round, Pulsar unloads the four bundles of a namespace one after another,
the guest takes them, and the guest gives them back. Every topic is loaded before each move.

The default run takes about five minutes on two cores; `--topics 10000 --rounds 1` has ten times the topics.
Exits with status 1 if a target is missed.
"""

import argparse
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / folder) for folder in ("lib", "interop", "peers", "cluster", "guest")]
import steal  # noqa: E402
from peers import Peers, quorums  # noqa: E402
from report import Median, Report  # noqa: E402
from server import announce  # noqa: E402
from setups import print_warnings  # noqa: E402
from sites import PulsarCluster, Server  # noqa: E402
from transfers import (  # noqa: E402
    Result,
    await_calm,
    load_topics,
    progress,
    record_pauses,
    show,
    start_client,
    takeover_seconds,
    window,
)

NAMESPACE = "public/default"
UNLOAD, TAKE, GIVE_BACK = "Pulsar's unload", "take", "give-back"


class Bench:
    def __init__(self, site: PulsarCluster, args: argparse.Namespace) -> None:
        self.site, self.args = site, args
        topics = [f"persistent://{NAMESPACE}/t{number}" for number in range(args.topics)]
        self.busy, self.idle = topics[: args.producers], topics[args.producers :]

    def unload(self) -> None:
        for bundle in self.site.bundles(NAMESPACE):
            self.site.must(self.site.pulsar, "PUT", f"namespaces/{bundle}/unload")

    def load(self, owner: Server) -> None:
        for bundle in self.site.bundles(NAMESPACE):
            assert self.site.owner(self.site.topic_in(bundle)) is owner
        load_topics(owner, self.idle)

    def measure(self, name: str, owner: Server, move: Callable[[], None], result: Result, warm_seconds: float) -> None:
        self.load(owner)
        with start_client(self.site.pulsar, self.busy, self.args.rate) as client:
            window(client, 0)
            window(client, warm_seconds)
            result.calm_ms += await_calm(client, self.args.rate)
            move()
            record_pauses(client, result, 60)
        progress(f"{name}: topics paused for up to {result.longest_ms[-1]:.0f} ms")

    def rounds(self) -> dict[str, Result]:
        site = self.site
        moves = {
            UNLOAD: (site.pulsar, self.unload),
            TAKE: (site.pulsar, lambda: site.take(NAMESPACE)),
            GIVE_BACK: (site.guest, lambda: site.give_back(NAMESPACE)),
        }
        results = {name: Result() for name in moves}
        for number in range(self.args.warm_up):
            self.measure("warm-up", *moves[UNLOAD], Result(), 0 if number else 10)
        for _ in steal.rounds(self.args.rounds, *(times for result in results.values() for times in result.times)):
            for name, (owner, move) in moves.items():
                self.measure(name, owner, move, results[name], 0)
        return results

    def kill(self) -> float:
        progress("killing the guest")
        self.site.take(NAMESPACE)
        self.load(self.site.guest)
        return takeover_seconds(self.site.guest, self.site.pulsar, self.busy, self.args.rate)


def judge(results: dict[str, Result], takeover: float, session: int) -> Report:
    report = Report()
    longest = {name: Median(result.longest_ms) for name, result in results.items()}
    for name, result in results.items():
        none = None if name == UNLOAD else 1
        report.line(f"{name}: longest publish pause of a move", longest[name], "ms")
        report.line(f"{name}: messages redelivered", result.redelivered, "")
        report.line(f"{name}: failed sends", result.failed, "", none)
        report.line(f"{name}: topics still paused after 60 s (not in the table)", result.stalled, "", none)
    report.line("the pause of a take as a share of that of Pulsar's unload", longest[TAKE] / longest[UNLOAD], "", 1)
    report.line(f"Pulsar serves after kill -9 of the guest, with a session of {session} s", takeover, "s", session + 5)
    return report


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--topics", type=int, default=1000)
    parser.add_argument("--producers", type=int, default=50, help="each has a topic and a consumer of its own")
    parser.add_argument("--rate", type=int, default=5000, help="messages per second, in all")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--warm-up", type=int, default=2, help="unloads by Pulsar before the first round")
    parser.add_argument("--session", type=int, default=10, help="the guest's ZooKeeper session timeout, in seconds")
    parser.add_argument("--steps", action="store_true", help="print the pause that Oxbow records for each bundle")
    return parser.parse_args()


def main() -> None:
    args = arguments()
    with tempfile.TemporaryDirectory() as folder, Peers(Path(folder), benchmark=True) as peers:
        with PulsarCluster(peers, peers.bookkeeper(peers.zookeeper(), "bookies", 2), **quorums(2, 2, 2)) as site:
            site.start_pulsar()
            guest = site.start_guest(metadataStoreSessionTimeoutMillis=args.session * 1000)
            announce("Oxbow", dict(pair.split("=", 1) for pair in guest.settings))
            site.callback(print_warnings, site.guests)
            bench = Bench(site, args)
            results = bench.rounds()
            for record in site.must(guest, "GET", "ownership/moves") if args.steps else ():
                print(record["kind"], record["bundle"], f"{record['pauseMs']:.0f} ms")
            takeover = bench.kill()
    show(results)
    sys.exit(1 if judge(results, takeover, args.session).missed else 0)


if __name__ == "__main__":
    main()
