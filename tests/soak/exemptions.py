"""What a run has done to its servers and clients, which alone excuses an exit, a redelivery or an unknown outcome."""

import collections
import contextlib
import math
import time
from collections.abc import Iterator
from dataclasses import dataclass

RECOVERY_SECONDS = 30  # for which a disturbance can still have effects after its end
FAULT = "fault"  # a broker is killed, frozen or cut off
STORE_FAULT = "store fault"  # the same for a server of the metadata store or of a storage
RECONNECT = "reconnect"  # a command makes consumers connect: a transfer, a restart, a promotion or their own start

FAILED_STARTS = "failed starts of a killed broker"
EXITS = "exits of other servers"
REDELIVERIES = "redeliveries"
UNKNOWN_OUTCOMES = "transactions of unknown outcome"
# The disturbances that can cause each exemption.
CAUSES = {
    FAILED_STARTS: {STORE_FAULT},
    EXITS: {STORE_FAULT},
    REDELIVERIES: {FAULT, STORE_FAULT, RECONNECT},
    UNKNOWN_OUTCOMES: {FAULT, STORE_FAULT, RECONNECT},
}
# Quotations from the rows of docs/start/guarantees.md that tell users of each. Without one, it forgives no lost or
# repeated record. tests/structure/exemptions.py checks them.
GUARANTEES = {
    FAILED_STARTS: [],
    EXITS: [],
    REDELIVERIES: ["A consumer that reconnects"],
    UNKNOWN_OUTCOMES: ["A request that times out may still take effect"],
}


@dataclass
class Disturbance:
    kind: str
    began: float  # by time.monotonic, like all times here
    ended: float = math.inf


class Exemptions:
    def __init__(self) -> None:
        self.disturbances: list[Disturbance] = []
        self.used = collections.Counter(dict.fromkeys(CAUSES, 0))

    @contextlib.contextmanager
    def disturbing(self, kind: str) -> Iterator[None]:
        self.disturbances.append(disturbance := Disturbance(kind, time.monotonic()))
        try:
            yield
        finally:
            disturbance.ended = time.monotonic()

    def grant(self, name: str, since: float, until: float) -> bool:
        """Whether one of the exemption's causes was in effect between these times. If so, the use is counted."""
        causes = (each for each in self.disturbances if each.kind in CAUSES[name])
        granted = any(cause.began <= until and since <= cause.ended + RECOVERY_SECONDS for cause in causes)
        self.used[name] += granted
        return granted

    def without_redeliveries(self, numbers: list[int], times: list[float]) -> list[int]:
        """Drops each repeated delivery that has a cause since the record's previous delivery. Other repeats stay."""
        previous: dict[int, float] = {}
        kept = []
        for number, now in zip(numbers, times, strict=True):
            if number not in previous or not self.grant(REDELIVERIES, previous[number], now):
                kept.append(number)
            previous[number] = now
        return kept
