"""Results with their targets and ranges, for the programs of this folder."""

import atexit
import math
import statistics
from collections.abc import Iterable

import steal

atexit.register(steal.summarize, steal.Ticks.now())  # every benchmark imports this module


class Median(float):
    """The median of several rounds. With a format specification it prints their range too: "12 (10 to 15)".

    Dividing one by another gives the median of the rounds' ratios, so that each round is compared with its neighbour.
    """

    rounds: list[float]

    def __new__(cls, rounds: Iterable[float]) -> Median:
        values = [float(value) for value in rounds]
        self = super().__new__(cls, statistics.median(values))
        self.rounds = values
        return self

    def __truediv__(self, other: float) -> float:
        divisors = other.rounds if isinstance(other, Median) else [other] * len(self.rounds)
        return Median(a / b if b else math.inf for a, b in zip(self.rounds, divisors, strict=True))

    def __format__(self, spec: str) -> str:
        low, high = (format(value, spec).strip() for value in (min(self.rounds), max(self.rounds)))
        return format(float(self), spec) + (f" ({low} to {high})" if spec and len(self.rounds) > 1 else "")


class Report:
    """Prints each figure; `missed` counts those that are not below their limit."""

    def __init__(self) -> None:
        self.missed = 0

    def line(self, what: str, value: float, unit: str, limit: float | None = None, remark: str = "") -> None:
        verdict = "" if limit is None else f"  wanted < {limit:g} {unit}: {'good' if value < limit else 'MISSED'}"
        self.missed += limit is not None and value >= limit
        print(f"{what:<62} {value:9.2f} {unit}{verdict}{'  ' + remark if remark else ''}", flush=True)
