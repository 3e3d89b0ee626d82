"""Sets the stalls of a broker beside those of a bare loop of syncs on the same disk, as oxbow-bench reports both."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, order=True)
class Stall:
    """A period in which a message or a sync was overdue, in the seconds of time.monotonic."""

    start: float
    end: float
    longest: float  # wait of a single one

    def overlap(self, other: Stall) -> float:
        return max(0, min(self.end, other.end) - max(self.start, other.start))


def joined(results: Iterable[Any]) -> list[Stall]:
    """The stalls of several runs of oxbow-bench, in order. Those that overlap become one."""
    reported = (stall for result in results for stall in result.get("stalls", ()))
    stalls: list[Stall] = []
    for stall in sorted(Stall(s["fromMs"] / 1e3, s["toMs"] / 1e3, s["longestMs"] / 1e3) for s in reported):
        if stalls and stalls[-1].end >= stall.start:
            last = stalls.pop()
            stall = Stall(last.start, max(last.end, stall.end), max(last.longest, stall.longest))
        stalls.append(stall)
    return stalls


def beside(stall: Stall, others: list[Stall]) -> tuple[float, float]:
    """The share of a stall during which the other side stalled too, and its longest wait in those stalls."""
    meanwhile = [other for other in others if stall.overlap(other)]
    share = sum(map(stall.overlap, meanwhile)) / (stall.end - stall.start)
    return share, max((other.longest for other in meanwhile), default=0)
