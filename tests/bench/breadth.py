"""Times each feature through each interface, at a usual size and at ten times that. See breadth_cases/README.md.

A row has the broker's CPU time for a unit at both sizes, its growth, and the longest hold of the main thread. The exit
status is 1 if a case fails, if a unit costs more than twice as much at the larger size, if the main thread is held for
50 ms, or if a case misses a target of its own.
"""

import argparse
import contextlib
import functools
import resource
import sys
import time
import traceback
from collections.abc import Iterator
from typing import Any, NamedTuple

from breadth_cases import entries, meter  # also puts the tests' libraries on the path
from breadth_cases.catalog import SCENES
from breadth_cases.scene import STORES, Case, Scene
from breadth_cases.session import Session

# isort: split
import console
import setups
from object_stores import use_dummy_credentials
from report import Report
from sites import PulsarCluster

SIZE_RATIO, GROWTH_MAX, HOLD_MS_MAX = 10, 2, 50
PEER_ROUNDS, PEER_SECONDS = 30, 15  # for its JIT compiler, whichever ends first
# What background work can add to one round, in seconds. A smaller excess is no miss.
NOISE = {"broker": 0.001, "tool": 0.02, "wall": 0.02}
OWN_SETTINGS = {key["name"] for key in entries.read("config.json")["keys"] if key.get("own")}
QUIET_CLIENTS = "keepAliveIntervalSeconds=3600"  # the raw clients answer pings only while they wait


class Figures(NamedTuple):
    """The seconds are the least of the rounds, because background work and a cold JVM only add to them."""

    broker: float  # CPU time
    tool: float  # CPU time of oxbowctl or kcat
    wall: float
    held: float  # the longest in any round
    units: int | None  # if the case counts them itself
    answer: int  # its length


type Results = dict[str, Figures | str]  # by case; a string says why it has failed


class Pages(contextlib.ExitStack):
    """Starts the browser when the first case needs it."""

    @functools.cached_property
    def tab(self) -> console.Console:
        tab = console.Console(self.enter_context(console.chromium()))
        tab.page.add_init_script(console.RECORDER)
        return tab

    def show(self, session: Session, view: str, params: dict[str, str], text: str) -> None:
        self.tab.page.set_extra_http_headers(session.headers)
        try:
            console.view_ms(self.tab, session.front, view, params, text)
        finally:
            self.tab.page.goto("about:blank")  # an open page would go on polling


@contextlib.contextmanager
def started(scene: Scene, store: str) -> Iterator[list[Any]]:
    """Yields the servers that are measured."""
    settings = QUIET_CLIENTS, *scene.settings
    shared = {name: value for name, value in (each.split("=") for each in settings) if name not in OWN_SETTINGS}
    if store == "embedded":
        with setups.BenchCluster(*settings, metadata="", storage="", logins=scene.logins) as cluster:
            yield [cluster.add().start(*cluster.settings)]
    elif store in ("bucket", "pair"):
        with setups.MemoryCluster(*settings, logins=scene.logins) as cluster:
            cluster.bucket.delays = dict.fromkeys(setups.DELAYS, 0)  # waiting takes no CPU time
            brokers = cluster.start(2 if store == "pair" else 1)
            if store == "pair":  # the first is the leader, whose jobs thus have to ask the other
                brokers[0].ctl("brokers", "drain", brokers[0].id, "--wait")
            yield brokers[::-1]
    elif store == "guest":
        with (
            setups.new_peers() as peers,
            PulsarCluster(peers, peers.bookkeeper(peers.zookeeper(), "bookies", 1), **shared) as site,
        ):
            pulsar, guest = site.start_pulsar(), site.start_guest()
            guest.pulsar = pulsar
            yield [guest]
    else:
        with setups.new_peers() as peers:
            yield [peers.kafka() if store == "kafka" else peers.standalone(**shared)]


def children_seconds() -> float:
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])


def measure(session: Session, case: Case, rounds: int, holds: list[meter.Holds]) -> Figures:
    """A peer has no `holds`."""
    pids, samples = [broker.process.pid for broker in session.brokers], []

    def cpu() -> float:
        return sum(map(meter.cpu_seconds if holds else meter.java_cpu_seconds, pids))

    most, deadline = rounds if holds or "needed" in case.flags else PEER_ROUNDS, time.monotonic() + PEER_SECONDS
    for session.i in range(1 if "single" in case.flags else most):
        if session.i >= rounds and time.monotonic() > deadline:
            break
        broker, tool, began = cpu(), children_seconds(), time.monotonic()
        result = case.run(session)
        wall = time.monotonic() - began
        meter.settle(pids, cpu, 0.3 if "once" in case.flags else 0.01)  # what builds a scene leaves more to do
        samples.append((cpu() - broker, children_seconds() - tool, wall))
    units, answer = (result, 0) if isinstance(result, int) else (None, len(result or ""))
    held = max((each.take() for each in holds), default=0)
    return Figures(*map(min, zip(*samples, strict=True)), held, units, answer)


def play(
    scene: Scene, store: str, size: int, cases: list[Case], rounds: int, pages: Pages
) -> Iterator[tuple[str, Figures | str]]:
    """Yields the items of Results. It ends after the failure of a case that others need."""
    with (
        started(scene, store) as brokers,
        setups.new_folder() as folder,
        Session(brokers, size, folder, pages.show) as session,
    ):
        watched = brokers if store in STORES else []
        holds = [session.enter_context(meter.watching(b.process.pid, session.connect_pulsar(b))) for b in watched]
        for case in cases:
            try:
                yield case.name, measure(session, case, rounds, holds)
            except Exception as error:
                yield case.name, " ".join(traceback.format_exception_only(error)[0].split())[:400]
                if "needed" in case.flags:
                    return


def unit_counts(case: Case, sizes: list[int], small: Figures, large: Figures) -> list[int]:
    if small.units and large.units:
        return [small.units, large.units]
    return sizes if "each" in case.flags or large.answer > GROWTH_MAX * small.answer > 0 else [1, 1]


def exceeds(figure: str, value: float, allowed: float) -> bool:
    """Both are for a whole round."""
    return value > allowed + NOISE[figure]


def judge(case: Case, sizes: list[int], small: Figures, large: Figures, peer: Figures | str | None) -> tuple[str, list]:
    """The row's figures, and the targets that it misses."""
    few, many = unit_counts(case, sizes, small, large)
    held_ms, growth = max(small.held, large.held) * 1000, large.broker / many / (small.broker / few)
    row = f"{many:>9,} {small.broker / few * 1e6:10.2f} {large.broker / many * 1e6:10.2f} {growth:6.1f} {held_ms:6.0f}"
    row += f"  tool {large.tool / many * 1e6:.2f}" if large.tool else ""
    missed = {"hold": held_ms >= HOLD_MS_MAX}
    for figure in ("broker", "tool"):
        allowed = getattr(small, figure) * many / few * GROWTH_MAX
        missed[f"{figure}'s growth"] = exceeds(figure, getattr(large, figure), allowed)
    if isinstance(peer, Figures):
        theirs = peer.broker / (peer.units or many)
        row += f"  peer {theirs * 1e6:.2f}"
        missed[f"{case.peer_share:g} of the peer"] = exceeds("broker", large.broker, theirs * many * case.peer_share)
    elif peer:
        row += f"  the peer failed: {peer}"
    return row, [target for target, is_missed in missed.items() if is_missed]


def judge_limits(scene: Scene, store: str, results: Results, report: Report) -> Iterator[str]:
    for limit in scene.limits:
        pair = [results.get(name) for name in (limit.case, limit.baseline)]
        if all(isinstance(figures, Figures) for figures in pair):
            ours, baseline = (getattr(figures, limit.figure) / figures.units for figures in pair)
            what, before = f"{limit.case} / {limit.baseline}, {limit.figure} time", report.missed
            report.line(what, ours / baseline, "times", limit.most)
            if report.missed > before:
                yield f"{scene.name}, {store}: {what}: {ours / baseline:.1f}"


def chosen(scene: Scene, store: str, args: argparse.Namespace) -> tuple[list[Case], list[Case]]:
    """The cases to run, and those of them to show."""
    cases = [case for case in scene.cases if store in (*scene.stores, scene.peer) and case.runs_on(store)]
    names = {case.name for case in cases if case.matters_on(store) and any(text in case.name for text in args.cases)}
    names -= {name for name in names if any(text in name for text in args.skip)}
    names |= {limit.baseline for limit in scene.limits if limit.case in names}
    shown = [case for case in cases if case.name in names]
    before = cases[: cases.index(shown[-1]) + 1] if shown else []
    return [case for case in before if case.name in names or "needed" in case.flags], shown


def run_scene(scene: Scene, args: argparse.Namespace, pages: Pages) -> Iterator[str]:
    """Prints the rows, and yields those that miss a target."""
    usual = max(2, round(scene.size * args.scale))
    sizes, peer = [usual, usual * SIZE_RATIO], {}
    if args.peers and scene.peer and (cases := chosen(scene, scene.peer, args)[0]):
        peer = dict(play(scene, scene.peer, sizes[1], cases, args.rounds, pages))
    for store in args.stores:
        cases, shown = chosen(scene, store, args)
        if not cases:
            continue
        small, large = dict(play(scene, store, sizes[0], cases, args.rounds, pages)), {}
        title = f"== {sizes[0]:,} and {sizes[1]:,} {scene.name}, {store}"
        print(f"{title:<72} {'units':>9} {'us, usual':>10} {'us, large':>10} {'growth':>6} {'held ms':>6}")
        reached = {case.name: case for case in cases if case.name in small}
        for name, result in play(scene, store, sizes[1], list(reached.values()), args.rounds, pages):
            large[name] = result
            if failures := [each for each in (small[name], result) if isinstance(each, str)]:
                row, missed = failures[-1], ["it failed"]
            elif reached[name] in shown:
                row, missed = judge(reached[name], sizes, small[name], result, peer.get(name))
            else:
                continue
            line = f"{name[:72]:<72} {row}{'  MISSED: ' * bool(missed)}{', '.join(missed)}"
            print(line, flush=True)
            if missed:
                yield f"{scene.name}, {store}: {' '.join(line.split())}"
        if left := len(cases) - len(large):
            print(f"{left} further cases have not run, because they need the one that has failed.")
        yield from judge_limits(scene, store, large, Report())


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--scenes", nargs="+", choices=SCENES, default=list(SCENES))
    parser.add_argument("--cases", nargs="+", default=[""], metavar="TEXT", help="those whose name has one of these")
    parser.add_argument("--skip", nargs="+", default=[], metavar="TEXT", help="but not one of these, such as console")
    parser.add_argument("--stores", nargs="+", choices=STORES, default=list(STORES))
    parser.add_argument("--scale", type=float, default=1, help="multiplies both sizes")
    parser.add_argument("--rounds", type=int, choices=range(1, 11), default=3, help="of each case that can be repeated")
    parser.add_argument("--peers", action="store_true", help="also run Kafka and Pulsar, at the larger size")
    parser.add_argument("--list", action="store_true", help="print the cases without running them")
    args = parser.parse_args()
    scenes = [SCENES[name] for name in args.scenes]
    names = {f"{s.name}: {c.name}": None for s in scenes for store in args.stores for c in chosen(s, store, args)[1]}
    if not names:
        parser.error("no case has such a name; see --list")
    if args.list:
        print(*names, sep="\n")
        return 0
    use_dummy_credentials()
    with Pages() as pages:
        missed = [line for scene in scenes for line in run_scene(scene, args, pages)]
    print(f"\nMissed: {len(missed)}", *missed, sep="\n")
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
