"""librdkafka's send_offsets_to_transaction when the group coordinator leaves the cluster."""

import contextlib
import itertools
import sys
from pathlib import Path

import pytest
from confluent_kafka import TopicPartition
from deviations import fixed_owners
from kafka_variants import KafkaBroker, start
from peers import Peers
from protocol import Connection
from records import DEADLINE, assigned, create, read, write
from toolchain import need
from waiting import wait_for
from workloads import Program

PARTITIONS = 8
RECORDS = 100
GROUP, TRANSACTION = 0, 1  # the key types of FindCoordinator
numbers = itertools.count()


class Loop(Program):
    """Drives transform_loop.py with a group and a transactional id whose coordinators are the given brokers."""

    def __init__(self, group_coordinator, transaction_coordinator):
        self.group, self.commands = new_key(group_coordinator, GROUP), 0
        bootstrap = f"{group_coordinator.bootstrap},{transaction_coordinator.bootstrap}"
        arguments = [bootstrap, self.group, new_key(transaction_coordinator, TRANSACTION)]
        super().__init__([sys.executable, Path(__file__).with_name("transform_loop.py"), *arguments])

    def begin(self, command):
        self.commands += 1
        print(command, self.commands, file=self.process.stdin, flush=True)

    def reaches(self, event, seconds=DEADLINE):
        wait_for(lambda: self.commands in self.events[event], f"{self.group}: {event} {self.commands}", seconds)

    def run(self, command):
        self.begin(command)
        self.reaches("done")

    def check(self, server, count):
        """The first `count` records were copied once each and in order, and their offset is committed."""

        def copied():
            messages = [m for m in read(server.bootstrap, "out", PARTITIONS) if m.key().decode() == self.group]
            found = [[int(m.value()) for m in messages if m.partition() == i] for i in range(PARTITIONS)]
            return all(len(values) >= count for values in found) and found

        assert wait_for(copied, "the last commit", DEADLINE) == [list(range(count))] * PARTITIONS
        with assigned(server.bootstrap, "in", 0, group_id=self.group) as consumer:
            assert consumer.committed([TopicPartition("in", 0)], DEADLINE)[0].offset == count


def coordinates(server, key, key_type):
    with Connection(server.bootstrap) as connection:
        found = connection.call("FindCoordinator", 3, key=key, key_type=key_type)
    return f"{found.host}:{found.port}" == server.bootstrap


def new_key(server, key_type):
    """An unused group or transactional id that this broker coordinates."""
    return wait_for(lambda: coordinates(server, key := f"key-{next(numbers)}", key_type) and key, "a key", DEADLINE)


def wait_alone(server):
    with Connection(server.bootstrap) as connection:
        wait_for(lambda: len(connection.call("Metadata", 12, topics=[]).brokers) == 1, "the departure", DEADLINE)


def create_topics(server):
    create(server.bootstrap, "in", 1)
    create(server.bootstrap, "out", PARTITIONS)
    write(server.bootstrap, "in", [{"value": str(n)} for n in range(RECORDS)])


@pytest.fixture
def pair(brokers):
    """Two brokers that share the bundles of the topics and of both kinds of coordinator."""
    started = brokers.start(2, fixed_owners("it chooses the coordinator"), "metadataStoreSessionTimeoutMillis=8000")
    create_topics(started[0])
    by_bundle = {brokers.bundle(name): name for name in (f"out-partition-{i}" for i in range(PARTITIONS))}
    for number, name in enumerate(by_bundle.values()):
        brokers.move(name, started[number % 2])
    return started


def test_offsets_are_sent_after_the_client_has_dropped_their_coordinator(pair):
    staying, leaving = pair
    with contextlib.closing(Loop(leaving, staying)) as loop:
        loop.run("copy")
        assert leaving.stop() == 0
        wait_alone(staying)
        for command in ("refresh", "copy", "copy"):
            loop.run(command)
        loop.check(staying, 3)


@pytest.mark.soak
def test_running_loops_continue_if_their_coordinator_is_killed_and_stays_away(pair):
    """The kill meets the loops at different steps, and half of them lose their transaction coordinator too."""
    staying, leaving = pair
    with contextlib.ExitStack() as stack:
        loops = [stack.enter_context(contextlib.closing(Loop(leaving, pair[n % 2]))) for n in range(12)]
        for loop in loops:
            loop.run("copy")
        for _, loop in itertools.product(range(RECORDS - 1), loops):
            loop.begin("copy")
        wait_for(lambda: all(len(loop.events["done"]) > 2 for loop in loops), "running loops", DEADLINE)
        leaving.kill()
        with contextlib.suppress(AssertionError):
            wait_for(lambda: all(RECORDS in loop.events["done"] for loop in loops), "the end", DEADLINE)
        assert [len(loop.events["done"]) for loop in loops] == [RECORDS] * len(loops)
        for loop in loops:
            loop.check(staying, RECORDS)


@pytest.mark.soak
def test_the_client_hangs_on_real_kafka(tmp_path):
    """When this fails with a newer librdkafka, that version may no longer need Oxbow's help."""
    need("java", "mvn")
    with Peers(tmp_path) as peers:
        staying = peers.kafka({"offsets.topic.replication.factor": 2})
        create_topics(staying)
        new_key(staying, TRANSACTION)  # creates the transaction log while there is one broker
        leaving = start(peers, KafkaBroker(tmp_path / "leaving", staying, 1))
        with contextlib.closing(Loop(leaving, staying)) as loop:
            loop.run("copy")
            leaving.kill()
            wait_alone(staying)
            wait_for(lambda: coordinates(staying, loop.group, GROUP), "the new coordinator", DEADLINE)
            loop.run("refresh")
            loop.begin("copy")
            loop.reaches("sending")
            with pytest.raises(AssertionError):
                loop.reaches("done", 30)
