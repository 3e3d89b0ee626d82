"""Version ranges: none, N, N-M and N+."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

HIGHEST = 32767


@dataclass(frozen=True)
class Versions:
    """An inclusive range, which is empty if low > high."""

    low: int
    high: int

    @staticmethod
    def parse(text: str) -> Versions:
        if text == "none":
            return NONE
        if match := re.fullmatch(r"([0-9]+)(?:(\+)|-([0-9]+))?", text):
            low, high = int(match[1]), HIGHEST if match[2] else int(match[3] or match[1])
            if low <= high <= HIGHEST:
                return Versions(low, high)
        raise ValueError(f"'{text}' is not a version range: write none, N, N-M or N+")

    @property
    def open_ended(self) -> bool:
        return self.high == HIGHEST

    def __bool__(self) -> bool:
        return self.low <= self.high

    def __contains__(self, version: int) -> bool:
        return self.low <= version <= self.high

    def __iter__(self) -> Iterator[int]:
        return iter(range(self.low, self.high + 1))

    def __and__(self, other: Versions) -> Versions:
        return Versions(max(self.low, other.low), min(self.high, other.high)) or NONE

    def __le__(self, other: Versions) -> bool:
        """Whether this range is a subset of the other."""
        return self & other == self

    def __str__(self) -> str:
        if not self:
            return "none"
        if self.open_ended:
            return f"{self.low}+"
        return str(self.low) if self.low == self.high else f"{self.low}-{self.high}"


NONE = Versions(0, -1)
ALL = Versions(0, HIGHEST)
