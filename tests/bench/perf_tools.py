"""Kafka's perf tools, each in a JVM that stays warm from one measurement to the next.

In a new JVM, the JIT compiler takes one of two cores for as long as a measurement lasts.
"""

import re
import subprocess
import tempfile
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from beside_pulsar import Results, cpu_seconds
from kafka_server import tool_command

PAYLOAD = b"x" * 1024
PROGRESS = "--show-detailed-stats --reporting-interval 20 --hide-header --date-format HH:mm:ss.SSS --timeout 60000"


class Tool:
    """The JVM of one tool. It starts with its first use, and ends with this program."""

    def __init__(self, name: str) -> None:
        self.name, self.cpu_seconds = name, 0.0  # of the last run
        self.jvm: subprocess.Popen[str] | None = None
        self.classes = tempfile.TemporaryDirectory()

    def start(self) -> subprocess.Popen[str]:
        *java, _ = tool_command(f"{self.name}-perf-test", benchmark=True)
        at = java.index("-cp") + 1
        sources = (Path(__file__).with_name(name) for name in ("PerfTools.java", "ShareLatency.java"))
        subprocess.check_call(["javac", "-proc:none", "-cp", java[at], "-d", self.classes.name, *sources])
        java[at] += f":{self.classes.name}"
        return subprocess.Popen([*java, "PerfTools"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def run(self, bootstrap: str, topic: str, records: int, options: str, program: str = "") -> Iterator[str]:
        """Yields the lines of the output of the tool, or of another program of PerfTools.java."""
        jvm = self.jvm = self.jvm or self.start()
        before, common = cpu_seconds(jvm.pid), f"--bootstrap-server {bootstrap} --topic {topic} --num-records {records}"
        print(program or self.name, common, options, file=jvm.stdin, flush=True)
        for line in jvm.stdout or ():
            if line == "END\n":
                self.cpu_seconds = cpu_seconds(jvm.pid) - before
                return
            yield line
        raise RuntimeError(f"kafka-{self.name}-perf-test has ended with status {jvm.wait()}")


PRODUCER, CONSUMER = Tool("producer"), Tool("consumer")


def seconds_of(clock: str) -> float:
    hours, minutes, seconds = map(float, clock.split(":"))
    return hours * 3600 + minutes * 60 + seconds


def produce_rate(bootstrap: str, topic: str, records: int, batch_bytes: int) -> float:
    """Records a second, without the first third, in which the producer fills its buffer."""
    with tempfile.NamedTemporaryFile() as payload:
        Path(payload.name).write_bytes(PAYLOAD)  # generating random payloads would be the bottleneck
        options = f"--payload-file {payload.name} --throughput -1 --warmup-records {records // 3}"
        output = "".join(
            PRODUCER.run(bootstrap, topic, records, f"{options} --command-property batch.size={batch_bytes}")
        )
    sent, rate = re.findall(r"(\d+) steady state records sent, ([\d.]+) records/sec", output)[0]
    assert int(sent) == records - records // 3, f"not every record was acknowledged:\n{output}"
    return float(rate)


@contextmanager
def consuming(bootstrap: str, topic: str, records: int) -> Iterator[Results]:
    """Reads with a new group, and enters when records arrive. On exit, it fills in the rate from then on."""

    def progress() -> Iterator[tuple[float, int]]:
        # The tool would pick one of 100,000 names, and a group that it has used before has nothing left to read.
        for line in CONSUMER.run(bootstrap, topic, records, f"{PROGRESS} --group {uuid.uuid4()}"):
            assert not line.startswith("WARNING"), line
            clock, _, _, _, count, *_ = line.split(", ")
            yield seconds_of(clock), int(count)

    lines, read = progress(), {}
    began, first = next(line for line in lines if line[1] > 0)
    yield read
    *_, (ended, last) = lines
    read["rate"] = (last - first) / ((ended - began) % 86400)
