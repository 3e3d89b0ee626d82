"""Steal time: the share of a virtual machine's CPU time that its host gave to others, which spoils a measurement.

For shell scripts:
  steal.py COMMAND...    runs the command as one round, and prints the output of the try that counts
  steal.py --since LINE  prints the summary of the time since LINE was the first line of /proc/stat
"""

import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

SHARE_MAX = 0.1
TRIES_MAX = int(os.environ.get("BENCH_TRIES", "3"))
STAT = Path("/proc/stat")


class Ticks(NamedTuple):
    """The time of all CPUs together, in clock ticks."""

    stolen: int = 0
    total: int = 0

    @classmethod
    def parse(cls, stat: str) -> Ticks:
        columns = [int(word) for word in stat.split()[1:9]]  # the two for guests that follow are part of user and nice
        return cls(columns[7], sum(columns))

    @classmethod
    def now(cls) -> Ticks:
        return cls.parse(STAT.read_text())

    def since(self, start: Ticks) -> Ticks:
        return Ticks(self.stolen - start.stolen, self.total - start.total)

    @property
    def spoiled(self) -> bool:
        return self.stolen > SHARE_MAX * self.total

    def __str__(self) -> str:
        seconds, share = self.stolen / os.sysconf("SC_CLK_TCK"), self.stolen / max(1, self.total)
        return f"the host took {seconds:.1f} s of CPU time ({share:.1%})"


def rounds(count: int, *results: list[Any]) -> Iterator[int]:
    """Like range(count), but yields a number again if its round was spoiled, up to TRIES_MAX times in all.

    Before it does, it removes what the spoiled round has appended to the lists `results`.
    """
    for number in range(count):
        lengths = [len(values) for values in results]
        for tries in range(1, TRIES_MAX + 1):
            for values, length in zip(results, lengths, strict=True):
                del values[length:]
            start = Ticks.now()
            yield number
            if not (ticks := Ticks.now().since(start)).spoiled:
                break
            outcome = "it is repeated" if tries < TRIES_MAX else f"it COUNTS ALL THE SAME after {tries} tries"
            print(f"In this round {ticks}, so {outcome}.", file=sys.stderr, flush=True)


def each[T](count: int, measure: Callable[..., T], *arguments: object) -> list[T]:
    """The results of `count` rounds that each call `measure` once."""
    results: list[T] = []
    for _ in rounds(count, results):
        results.append(measure(*arguments))
    return results


def summarize(start: Ticks) -> None:
    ticks = Ticks.now().since(start)
    advice = f" That is more than {SHARE_MAX:.0%}: run the benchmark again." if ticks.spoiled else ""
    print(f"During this benchmark {ticks}.{advice}", flush=True)


def main(words: list[str]) -> None:
    if not words:
        sys.exit(__doc__)
    if words[0] == "--since":
        return summarize(Ticks.parse(words[1]))
    for _ in rounds(1):
        if (done := subprocess.run(words, stdout=subprocess.PIPE, text=True)).returncode:
            break
    print(done.stdout, end="")
    sys.exit(done.returncode)


if __name__ == "__main__":
    main(sys.argv[1:])
