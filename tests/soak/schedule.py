"""The fault schedule, which depends on nothing but the seed and the layout."""

import itertools
import random
from dataclasses import dataclass

KINDS = ("kill", "freeze", "partition")
BASIC_MOVES = ("storage", "ownership", "mirror")
MOVES = (*BASIC_MOVES, "cutover")
ROUND = len(KINDS) * len(MOVES)  # so many episodes pair every kind with every move, and strike every role
STEPS = {
    "storage": (
        ("switch", "move-data", "rollback", "move-data", "cleanup"),
        ("switch", "move-data", "cleanup"),
    ),
    "ownership": (("transfer", "transfer", "drain", "transfer"),),
    "mirror": (("mirror", "catch-up", "failover", "resume"),),
    "cutover": (("forward", "drain", "promote", "transfer", "demote", "go-back"),),
}
CUTOVER_STRIKES = ("drain", "promote", "demote")  # a round strikes each of these steps; topics forward during the drain
TARGETS = {
    "broker": ("broker-1", "broker-2", "broker-3", "broker-leader"),
    "zookeeper": ("zookeeper-1", "zookeeper-2", "zookeeper-3", "zookeeper-leader", "zookeeper-leader"),
    "bookie": tuple(f"{cluster}-{n}" for cluster in ("default", "second") for n in (1, 2, 3)),
    "source": ("source",),
    "s3": ("s3",),
    "primary": ("primary",),
    "standby": ("standby",),
    "failover": ("primary",),  # which a standby then replaces
}
POSTGRES_ROLES = {"primary", "standby", "failover"}
# Further kinds of failover, and the role that the same episode spares. With "lag", the standbys lack the last commits,
# and only the bucket can show what was lost. With "drain", the primary and a broker are asked to stop together.
SPARED = {"lag": "s3", "drain": "broker"}


@dataclass(frozen=True)
class Layout:
    """The roles of a cluster's servers, and what a round does to them."""

    sides: dict[str, tuple[str, ...]]  # the hosts from which a partition can separate a server of each role
    others: tuple[str, ...]  # the roles that five of a round's episodes strike first
    thorough: tuple[str, ...]  # the roles that meet every kind of fault in a round
    failovers: tuple[str, ...] = ()  # the kinds of a round's further episodes, one for each basic move

    @property
    def round(self) -> int:
        return ROUND + len(self.failovers)

    @property
    def roles(self) -> list[str]:
        return list(self.sides)


LAYOUTS = {
    "zookeeper": Layout(
        sides={
            "broker": ("all", "all", "zookeeper", "bookie", "broker", "clients"),
            "zookeeper": ("all", "zookeeper", "broker"),
            "bookie": ("all", "broker", "zookeeper"),
            "source": ("broker",),
        },
        others=("zookeeper", "zookeeper", "bookie", "bookie", "broker"),
        thorough=("broker",),
    ),
    "postgresql": Layout(
        sides={
            "broker": ("all", "all", "postgres", "s3", "broker", "clients"),
            "s3": ("broker",),
            "primary": ("all", "broker"),
            "standby": ("all",),
            "failover": ("all",),
            "source": ("broker",),
        },
        others=("s3", "s3", "primary", "standby", "failover"),
        thorough=("broker", "s3", "primary", "failover"),
        failovers=("lag", "lag", "drain"),
    ),
}


@dataclass(frozen=True)
class Fault:
    kind: str
    role: str
    target: str
    side: str  # of a partition; for a drain, the broker on the same node
    step: int  # the fault begins `delay` seconds after this step of the move
    delay: float
    seconds: int

    def __str__(self):
        side = {"partition": f" from {self.side}", "drain": f" with {self.side}"}.get(self.kind, "")
        end = "and fail over after" if self.role == "failover" else "for"
        return f"{self.kind} {self.target}{side} {end} {self.seconds} s"


@dataclass(frozen=True)
class Episode:
    """One move, and the faults that strike it."""

    number: int
    move: str
    steps: tuple[str, ...]
    faults: tuple[Fault, ...]

    def __str__(self):
        faults = (f"{fault}, {fault.delay} s into step {fault.step + 1}" for fault in self.faults)
        return f"{self.number}. {self.move} ({', '.join(self.steps)}): {'; '.join(faults)}"


def draw_fault(rng, layout, role, kind, step):
    target, side = rng.choice(TARGETS[role]), rng.choice(TARGETS["broker"] if kind == "drain" else layout.sides[role])
    return Fault(kind, role, target, side, step, rng.choice((0.0, 0.02, 0.05, 0.1, 0.3)), rng.randint(2, 20))


def draw_round(rng, layout):
    """(move, kind, role) of a round. Each move loses a broker, and a mirror and a cutover lose their source."""
    drawn = []
    others = rng.sample(layout.others, 5)
    for move, first in zip(BASIC_MOVES, rng.sample(KINDS, 3), strict=True):
        kinds = [first, *rng.sample([kind for kind in KINDS if kind != first], 2)]
        roles = ["broker", others.pop(), "source" if move == "mirror" else others.pop()]
        drawn += zip([move] * 3, kinds, roles, strict=True)
    drawn += zip(["cutover"] * 3, rng.sample(KINDS, 3), ["broker", "source", rng.choice(layout.others)], strict=True)
    if layout.failovers:
        drawn += zip(BASIC_MOVES, rng.sample(layout.failovers, 3), ["failover"] * 3, strict=True)
    return rng.sample(drawn, layout.round)


def draw_second(
    rng: random.Random, layout: Layout, first: Fault, owed: list[tuple[str, str]]
) -> tuple[str, str] | None:
    """The role and kind of a further fault: one that the round still owes, or in half of the other cases any."""
    spared = first.role, "source", SPARED.get(first.kind)
    roles = [role for role in layout.roles if role not in spared and not {role, first.role} <= POSTGRES_ROLES]
    for role, kind in owed:
        if role in roles:
            owed.remove((role, kind))
            return role, kind
    return (rng.choice(roles), rng.choice(KINDS)) if rng.random() < 0.5 else None


def episodes(seed, layout):
    """Endless. An episode has one fault, or two in different services."""
    rng, numbers = random.Random(seed), itertools.count(1)
    variants = {move: itertools.cycle(steps) for move, steps in STEPS.items()}
    while True:
        drawn = draw_round(rng, layout)
        covered = {(role, kind) for _, kind, role in drawn}
        owed = [pair for pair in itertools.product(layout.thorough, KINDS) if pair not in covered]
        strikes = rng.sample(CUTOVER_STRIKES, 3)
        for move, kind, role in drawn:
            steps = next(variants[move])
            # The first fault comes before the last step, so it cannot miss the move.
            step = steps.index(strikes.pop()) if move == "cutover" else rng.randrange(len(steps) - 1)
            faults = [draw_fault(rng, layout, role, kind, step)]
            if second := draw_second(rng, layout, faults[0], owed):
                faults.append(draw_fault(rng, layout, *second, rng.randrange(len(steps))))
            yield Episode(next(numbers), move, steps, tuple(faults))
