"""Runs SteadyProducer.java, and collects the latency of its records."""

import dataclasses
import itertools
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import jvm
import shipped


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
    program = Path(__file__).with_name("SteadyProducer.java")
    java = [*jvm.command("kafka", shipped=shipped.KAFKA_TOOL_JVM), "-Dpeers.log.level=ERROR"]
    command = [
        *java,
        "-Dpeers.log.target=SYSTEM_ERR",
        str(program),
        bootstrap,
        topic,
        *map(str, (rate, sample, producers)),
    ]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as producer:
        try:
            assert producer.stdout and producer.stdout.readline() == "ready\n", "the producer did not start"
            yield (receipts := Receipts(producer))
            lines = producer.communicate("\n", 300)[0].splitlines()
        finally:
            producer.kill()
    assert producer.returncode == 0, "a record was not acknowledged"
    receipts.times = [(int(due) / 1e9, int(acked) / 1e9) for due, acked in map(str.split, lines)]
