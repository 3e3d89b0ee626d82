"""Runs SteadyProducer.java, and collects the latency of its records."""

import dataclasses
import itertools
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from setups import java_client


@dataclasses.dataclass
class Receipts:
    """When each record was due and when it was acknowledged, in the seconds of time.monotonic."""

    producer: subprocess.Popen[str]
    times: list[tuple[float, float]] = dataclasses.field(default_factory=list)

    def run_for(self, seconds: float) -> None:
        """Waits, but fails at once if the producer does."""
        with suppress(subprocess.TimeoutExpired):
            self.producer.wait(seconds)
        assert self.producer.returncode is None, "a record was not acknowledged"

    def latencies_ms(self, start: float, end: float) -> list[float]:
        return sorted((acked - due) * 1e3 for due, acked in self.times if acked > start and due < end)

    def gap_ms(self, start: float, end: float) -> float:
        acks = sorted(acked for _, acked in self.times)
        return max(b - a for a, b in itertools.pairwise(acks) if b > start and a < end) * 1e3


@contextmanager
def producing(bootstrap: str, topic: str, rate: int, sample: int = 1, producers: int = 1) -> Iterator[Receipts]:
    """The receipts are filled in on exit, for one record in `sample`. The very first record has none."""
    with java_client("SteadyProducer.java", bootstrap, topic, rate, sample, producers) as producer:
        assert producer.stdout and producer.stdout.readline() == "ready\n", "the producer did not start"
        yield (receipts := Receipts(producer))
        lines = producer.communicate("\n", 300)[0].splitlines()
    assert producer.returncode == 0, "a record was not acknowledged"
    receipts.times = [(int(due) / 1e9, int(acked) / 1e9) for due, acked in map(str.split, lines)]
