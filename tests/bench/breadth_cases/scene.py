"""A scene is a list of cases that run in order on a new broker, once at the usual size and once at ten times that.

A case has flags:

  each    its unit is one of the scene's objects. Otherwise the unit is the call, unless its answer grows with the size
          or its function returns a number of units
  needed  later cases depend on it, so it also runs if it is not selected, and a peer does not get more rounds
  single  it has one round, because a second would fail or have nothing to do
  once    both `needed` and `single`
  oxbow   the peer lacks the feature
  bucket  it needs a bucket and PostgreSQL; `embedded` is the opposite
  pair    it needs two brokers
"""

import dataclasses
import re
import time
from collections.abc import Callable
from typing import Any, NamedTuple

from . import entries
from .session import Session
from .untimed import UNTIMED

IDLE_SECONDS = 62
FLAGS = {"each", "needed", "single", "once", "oxbow", "bucket", "embedded", "pair"}
# For each of Oxbow's set-ups, the flags of the cases that it cannot run.
STORES = {"embedded": {"bucket", "pair"}, "bucket": {"embedded", "pair"}, "pair": {"embedded"}, "guest": set()}
PULSARS_ROUTES = {re.sub(r"\{\w+\}", "*", path) for path in entries.read("pulsar_routes.json")["routes"]} | {"/metrics"}
type Run = Callable[[Session], int | str | bytes | None]


@dataclasses.dataclass
class Case:
    name: str
    run: Run  # raises unless the operation succeeds; returns the number of units, the answer, or None
    covers: list[str]  # the entries that it times. Without any, it only prepares other cases or is their baseline
    flags: set[str]
    peer_share: float = 0.5  # of the peer's CPU time
    between: list[str] = dataclasses.field(default_factory=list)  # the entries that it makes a pair of brokers send

    def __post_init__(self) -> None:
        assert self.flags <= FLAGS and set(self.covers) <= set(entries.ALL), self
        if "once" in self.flags:
            self.flags |= {"needed", "single"}

    def runs_on(self, store: str) -> bool:
        """The store is one of STORES, or the name of a peer."""
        if store in STORES:
            return not self.flags & STORES[store]
        has = {"kafka": entries.KAFKA.__contains__, "pulsar": pulsar_has}[store]
        return not self.flags & {"oxbow", "embedded", "bucket", "pair"} and all(map(has, self.covers))

    def matters_on(self, store: str) -> bool:
        """A pair of brokers does not repeat what one of them does alone."""
        return store != "pair" or bool(self.between) or "pair" in self.flags


class Limit(NamedTuple):
    """At the larger size, a figure of one case may be `most` times that of another."""

    case: str
    figure: str
    most: float
    baseline: str


def pulsar_has(entry: str) -> bool:
    if entry in entries.ROUTES:
        path = entries.whole(entry.split()[1]).replace("{domain}", "persistent")
        return re.sub(r"\{\w+\}", "*", path) in PULSARS_ROUTES
    return entry in entries.PULSAR


@dataclasses.dataclass
class Scene:
    name: str
    size: int  # the usual number of its objects
    peer: str = ""
    logins: bool = False
    settings: tuple[str, ...] = ()
    stores: tuple[str, ...] = ("embedded", "bucket", "pair")
    cases: list[Case] = dataclasses.field(default_factory=list)
    limits: list[Limit] = dataclasses.field(default_factory=list)

    def add(self, name: str, run: Run, covers: list[str], flags: str, **options: float) -> None:
        assert all(case.name != name for case in self.cases), f"{self.name} has two cases named {name}"
        self.cases.append(Case(name, run, covers, set(flags.split()), **options))

    def case(self, name: str, covers: str = "", flags: str = "", **options: float) -> Callable[[Run], Run]:
        """Adds a function. `covers` has entries, with commas between them."""

        def add(run: Run) -> Run:
            self.add(name, run, covers.split(", ") if covers else [], flags, **options)
            return run

        return add

    def kafka(self, name: str, version: int, flags: str, fields: Callable[[Session], dict[str, Any]]) -> None:
        """Adds one request. The name begins with its API."""
        api = re.split("[ ,]", name)[0]

        def run(session: Session) -> None:
            session.kafka(api, version, **fields(session))

        self.add(name, run, [api], flags)

    def idle(self) -> None:
        """Adds a wait in which each periodic job runs."""
        self.add("a minute without requests", lambda _: time.sleep(IDLE_SECONDS), [], "each single oxbow")

    def calls(self, table: str) -> None:
        """Adds a case for each line, which may begin with flags and a colon:

        METHOD PATH [BODY]            a REST call
        oxbowctl WORDS                a command; a verb without further words runs as its example in spec/commands
        console VIEW?QUERY TEXT       a page, until it shows that regular expression

        $NAME is a value of the session. A pattern of entries adds those that the scene does not have yet.
        """
        for row in table.strip().splitlines():
            flags, line = re.fullmatch(r"(?:([a-z ]+): )?(.*)", row.strip()).groups("")
            is_pattern = line.startswith(("GET", "oxbowctl")) and re.search(r"[*|]", line) and " --" not in line
            for each in self.remaining(line) if is_pattern else [line]:
                self.call(each, flags)

    def remaining(self, pattern: str) -> list[str]:
        found = [entry for entry in entries.matching(pattern) if entry not in UNTIMED]
        assert found, pattern
        return [entry for entry in found if all(case.covers[:1] != [entry] for case in self.cases)]

    def call(self, line: str, flags: str) -> None:
        kind, target, rest = [*line.split(" ", 2), ""][:3]
        if kind == "oxbowctl":
            command = entries.VERBS.get(line, {}).get("example", line)
            self.add(line, lambda session: session.ctl(command), entries.verb_of(line), flags)
        elif kind == "console":
            view = f"console {target.partition('?')[0]}"
            self.add(f"console {target}", lambda session: session.console(target, rest), [view], flags)
        else:
            name = line if any(case.name == f"{kind} {target}" for case in self.cases) else f"{kind} {target}"
            self.add(name, lambda session: session.rest(kind, target, rest).body, entries.route_of(kind, target), flags)
