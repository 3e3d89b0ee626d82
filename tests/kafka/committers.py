"""Group members that commit asynchronously after each record of a topic with one partition."""

import contextlib
import dataclasses
import logging
import re
import subprocess
import time
from pathlib import Path
from typing import Any

import jvm
from confluent_kafka import Consumer
from records import DEADLINE, client_config


@dataclasses.dataclass
class Commits:
    offsets: list[int] = dataclasses.field(default_factory=list)  # that were committed, in the order of the answers
    errors: list[object] = dataclasses.field(default_factory=list)  # of commits, and losses of the partition
    seconds: float = 0  # from the first record to the last answer


class HeartbeatWaits(logging.Logger):
    """Collects the round-trip times of heartbeats from librdkafka's log. Pass `options` to the consumer."""

    def __init__(self) -> None:
        super().__init__("librdkafka")
        self.ms: list[float] = []
        self.options = {"debug": "protocol", "logger": self}

    def log(self, _level: int, *words: object, **_: object) -> None:
        if found := re.search(r"Received \w*HeartbeatResponse .* rtt ([\d.]+)ms", str(words[-1])):
            self.ms.append(float(found[1]))


def commit_each(bootstrap: str, topic: str, group: str, count: int, rate: float, **options: Any) -> Commits:
    """librdkafka reads `count` records, at most `rate` a second. It stops at the first error."""
    got = Commits()

    def answered(error: object, partitions: list[Any]) -> None:
        if error := error or partitions[0].error:
            got.errors.append(error)
        else:
            got.offsets.append(partitions[0].offset)

    options |= {"group_id": group, "enable_auto_commit": False, "auto_offset_reset": "earliest", "on_commit": answered}
    with contextlib.closing(Consumer(client_config(bootstrap, **options))) as consumer:
        consumer.subscribe([topic], on_lost=lambda *_: got.errors.append("the partition was lost"))
        began, read = time.monotonic(), 0
        while len(got.offsets) < count and not got.errors:
            assert time.monotonic() < began + count / rate + DEADLINE, f"{len(got.offsets)} of {read} were answered"
            if (message := consumer.poll(0.01)) is None:
                continue
            assert not message.error(), message.error()
            began, read = began if read else time.monotonic(), read + 1
            consumer.commit(message, asynchronous=True)
            if (early := began + read / rate - time.monotonic()) > 0:
                time.sleep(early)
        got.seconds = time.monotonic() - began
    return got


def java_commit_each(bootstrap: str, topic: str, count: int, rate: int) -> None:
    """The same with commitAsync, in the groups java-classic and java-consumer. All commits must succeed."""
    command = [*jvm.command("kafka"), "-Dpeers.log.level=WARN", Path(__file__).with_name("Committers.java")]
    subprocess.run([*command, bootstrap, topic, str(count), str(rate)], check=True, timeout=count / rate + 2 * DEADLINE)
