"""A consumer that runs across a cut skips none of the records that replace those it has read.

The consumers assign their partition themselves and commit nothing, so no group coordinator can send them back.
"""

import contextlib
import subprocess
import time
from pathlib import Path

import jvm
import pytest
from confluent_kafka import Consumer, TopicPartition
from mirroring import Log, Mirror, converge
from oxbowd import checked_broker
from records import DEADLINE, client_config
from tiers import soak_except
from toolchain import need

SHARED, DIVERGENT, NEW = range(5), range(100, 105), range(5, 20)
SECONDS = int(DEADLINE)


class Java:
    def __init__(self, process):
        self.process = process

    def send(self, *words):
        print(*words, file=self.process.stdin, flush=True)

    def open(self, bootstrap, reset):
        self.send("open", bootstrap, reset.replace("error", "none"))
        self.seek(0)

    def seek(self, offset):
        self.send("seek", offset)

    def pause(self):
        pass

    def start_reading(self, last):
        self.send("read", last, SECONDS)

    def values(self):
        return self.process.stdout.readline().split()

    def close(self):
        self.send("close")


class Librdkafka:
    def open(self, bootstrap, reset):
        self.consumer = Consumer(
            client_config(
                bootstrap, group_id="g", enable_auto_commit=False, auto_offset_reset=reset, fetch_wait_max_ms=20
            )
        )
        self.seek(0)

    def seek(self, offset):
        self.consumer.assign([TopicPartition("t", 0, offset)])

    def pause(self):
        self.consumer.pause(self.consumer.assignment())

    def start_reading(self, last):
        self.last = str(last)
        self.consumer.resume(self.consumer.assignment())

    def values(self):
        values, end = [], time.monotonic() + SECONDS
        while not {self.last, "error"} & {*values} and time.monotonic() < end:
            if (message := self.consumer.poll(0.05)) is not None:
                values.append("error" if message.error() else message.value().decode())
        return values

    def close(self):
        self.consumer.close()


@pytest.fixture(scope="module", params=["java", "librdkafka"])
def client(request):
    if request.param == "librdkafka":
        yield Librdkafka()
        return
    need("java", "mvn")
    command = [*jvm.command("kafka"), "-Dpeers.log.level=ERROR", "-Dpeers.log.target=SYSTEM_ERR"]
    command.append(Path(__file__).with_name("Reader.java"))
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        yield Java(process)


def texts(*ranges):
    return [str(n) for numbers in ranges for n in numbers]


class Divergence:
    """After a failover, the consumer has read records on the cluster that is about to follow the other one."""

    def __init__(self, a, b, fails_back):
        original = Log(a, "t").create().write(SHARED)
        self.forward = Mirror(b, "forward").create(a)
        copy = self.forward.add(original)
        self.forward.fail_over()
        self.mirror = Mirror(a, "back").create(b) if fails_back else self.forward
        self.source, self.log = (copy, original) if fails_back else (original, copy)
        self.source.write(NEW)
        self.log.write(DIVERGENT)

    def cut(self):
        converge(self.source, self.mirror.add(self.source, "--truncate"))


@pytest.fixture
def diverge(client, tmp_path):
    with contextlib.ExitStack() as stack:

        def start(reset, fails_back):
            a, b = (stack.enter_context(checked_broker(tmp_path / name)).start() for name in "ab")
            divergence = Divergence(a, b, fails_back)
            client.open(divergence.log.bootstrap, reset)
            stack.callback(client.close)
            client.start_reading(DIVERGENT[-1])
            assert client.values() == texts(SHARED, DIVERGENT)
            return divergence

        yield start


@pytest.mark.parametrize("fails_back", soak_except([True, False], True), ids=["failback", "failover undone"])
def test_a_polling_consumer_continues_at_the_cut(client, diverge, fails_back):
    divergence = diverge("earliest", fails_back)
    client.start_reading(NEW[-1])
    divergence.cut()
    assert client.values() == texts(NEW)


def test_a_paused_consumer_continues_at_the_cut_after_a_restart(client, diverge):
    """The source's records have a lower epoch than the removed ones."""
    divergence = diverge("latest", fails_back=False)
    client.pause()
    divergence.cut()
    divergence.mirror.broker.restart()
    client.start_reading(NEW[-1])
    assert client.values() == texts(NEW)


@pytest.mark.parametrize("reset", soak_except(["latest", "error"], "latest"))
def test_a_position_without_an_epoch_is_reset(client, diverge, reset):
    divergence = diverge(reset, fails_back=True)
    client.seek(len(SHARED) + len(DIVERGENT))
    client.pause()
    divergence.cut()
    client.start_reading(NEW[-1])
    assert client.values() == (texts(NEW) if reset == "latest" else ["error"])


@pytest.mark.soak
def test_a_consumer_reads_all_again_if_the_new_records_have_its_epoch(client, diverge):
    """Without the peer's mirror, the whole partition is copied again."""
    divergence = diverge("latest", fails_back=True)
    divergence.forward.ctl("delete", "--force")
    client.pause()
    divergence.cut()
    client.start_reading(NEW[-1])
    assert client.values() == texts(SHARED, NEW)
