"""Steady producers in Java, librdkafka and franz-go, each in a process of its own, and the check of what they wrote.

A line "BOOTSTRAP TOPIC MODE" makes a program open a producer and send numbered records, keyed by its name, to each
partition in turn. The next line makes it close the producer. MODE is "idempotent" or a setting such as "acks=1". It
prints "acked NUMBER OFFSET MILLISECONDS", "error NUMBER TEXT" and "closed NEXT_NUMBER".
"""

import contextlib
import itertools
import subprocess
import sys
import threading
from pathlib import Path

import jvm
from confluent_kafka import Message
from cutover import Cutover, go_program
from mirroring import Log, until
from records import read
from toolchain import need

CLIENTS = ("java", "librdkafka", "franz-go")
PARTITIONS = 3


def command(client: str) -> list[str | Path]:
    if client == "java":
        need("javac", "mvn")
        logging = "-Dpeers.log.level=WARN", "-Dpeers.log.target=SYSTEM_ERR"
        return [*jvm.command("kafka"), "-Xmx128m", *logging, Path(__file__).with_name("SteadyProducer.java")]
    if client == "librdkafka":
        return [sys.executable, Path(__file__).with_name("steady_producer.py")]
    return [go_program("producer")]


class Application(contextlib.AbstractContextManager):
    def __init__(self, client: str) -> None:
        self.client, self.first = client, 0
        self.offsets: dict[int, int] = {}  # of each acknowledged record
        self.waits_ms: list[int] = []
        self.errors: list[str] = []
        self.closed: list[int] = []
        self.process = subprocess.Popen(command(client), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.collector = threading.Thread(target=self.collect)
        self.collector.start()

    def __exit__(self, *_: object) -> None:
        with self.process:
            self.process.kill()
            self.collector.join()

    def collect(self) -> None:
        for line in self.process.stdout:
            match line.split():
                case ["acked", number, offset, wait_ms]:
                    self.offsets[int(number)] = int(offset)
                    self.waits_ms.append(int(wait_ms))
                case ["closed", number]:
                    self.closed.append(int(number))
                case _:
                    self.errors.append(line)

    def wait(self, condition, what: str) -> None:
        until(lambda: condition() or self.errors or self.process.poll() is not None, f"{self.client}: {what}")
        assert not self.errors and self.process.poll() is None, f"{self.client}: {self.errors[:5]}"

    def start(self, log: Log, mode: str = "idempotent") -> Application:
        self.mode = mode
        print(log.bootstrap, log.name, mode, file=self.process.stdin, flush=True)
        return self.advance()

    def advance(self) -> Application:
        """Waits for further acknowledgements on each partition."""
        number = max(list(self.offsets), default=0) + 20
        self.wait(lambda: all(number + p in self.offsets for p in range(PARTITIONS)), "acknowledgements")
        return self

    def stop(self) -> None:
        count = len(self.closed)
        print(file=self.process.stdin, flush=True)
        self.wait(lambda: len(self.closed) > count, "the end of the producer")

    def numbers(self) -> list[int]:
        """Those that it has sent since `first`, by partition."""
        return sorted(range(self.first, self.closed[-1]), key=lambda number: number % PARTITIONS)

    def check(self, log: Log, messages: list[Message] | None = None) -> None:
        """After `stop`: the log has each record once, in order, and at the offset that was acknowledged."""
        messages = sorted(messages or read(log.bootstrap, log.name, PARTITIONS), key=Message.partition)
        stored = [(int(m.value()), m.offset()) for m in messages if m.key() == self.client.encode()]
        wrong = [pair for pair in itertools.zip_longest(self.numbers(), (n for n, _ in stored)) if pair[0] != pair[1]]
        assert not wrong, f"{self.client}: expected and stored numbers: {wrong[:10]}"
        # librdkafka has no offset for a batch whose success it infers from that of a later one.
        wrong = [(n, offset, self.offsets[n]) for n, offset in stored if self.offsets[n] not in (offset, -1)]
        assert self.mode == "acks=0" or not wrong, f"{self.client}: numbers, stored and acked offsets: {wrong[:10]}"

    def wait_until_stored(self, log: Log) -> None:
        """After `stop`, which with acks=0 does not wait for the broker."""

        def count() -> int:
            return sum(m.key() == self.client.encode() for m in read(log.bootstrap, log.name, PARTITIONS))

        if self.mode == "acks=0":
            until(lambda: count() >= len(self.numbers()), f"{self.client}: all records")


@contextlib.contextmanager
def stream(log: Log, client: str = "librdkafka"):
    """An idempotent producer that must see no error, go on to the end of the context, and pass `check`."""
    with Application(client) as application:
        yield application.start(log)
        application.advance().stop()
        application.check(log)


def move(mirror: Cutover, source: Log, applications: list[Application], mode: str) -> int:
    """Restarts running applications on Oxbow one by one, and then promotes the topic. None may notice.

    Returns the longest wait for an acknowledgement during the promotion, in milliseconds.
    """

    def advance() -> None:
        for application in applications:
            application.advance()

    for application in applications:
        application.first = application.closed[-1] if application.closed else 0
        application.start(source, mode)
    copy = Log(mirror.broker, source.name)
    mirror.ctl("add", "--topics", source.name)
    until(lambda: mirror.post("forward", source).status == 204, "a copy that has caught up")
    for application in applications:
        application.stop()
        application.wait_until_stored(source)
        application.start(copy, mode)
    advance()
    for application in applications:
        application.waits_ms.clear()
    assert mirror.promote(source)["promoted"]
    ends = [source.offset(partition=p) for p in range(PARTITIONS)]
    advance()
    for application in applications:
        application.stop()
        application.wait_until_stored(copy)
    messages = read(copy.bootstrap, copy.name, PARTITIONS)
    for application in applications:
        application.check(copy, messages)
    for p, end in enumerate(ends):
        old = source.batches(p)
        assert source.offset(partition=p) == end < copy.offset(partition=p) and copy.batches(p)[: len(old)] == old
    return max(wait for application in applications for wait in application.waits_ms)
