"""One steady load for each protocol. Each counts what was lost, duplicated or reordered, and fails if anything was."""

import contextlib
import itertools
import threading
import time
from collections.abc import Iterable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, NamedTuple, Self

import pulsar
from confluent_kafka import Message, Producer
from oxbowd import Broker
from records import CODECS, DEADLINE, assigned, client_config, create, read
from waiting import wait_for


class Losses(NamedTuple):
    lost: int = 0
    duplicated: int = 0
    reordered: int = 0


def count_losses(acknowledged: Iterable[Any], found: list[Any]) -> Losses:
    """The records were sent in ascending order. Of 0 to 3, the reading 1, 0, 1, 3 has one fault of each kind."""
    firsts = dict.fromkeys(found)
    reordered = sum(later < earlier for earlier, later in itertools.pairwise(firsts))
    return Losses(len(set(acknowledged) - set(firsts)), len(found) - len(firsts), reordered)


class KafkaLoad:
    """An idempotent producer for each codec and a consumer, which run until the context is left.

    The consumer and a second reading must then each have every acknowledged record once, in order and at its offset.
    The load creates its topic, unless that `exists` and is empty.
    """

    PARTITIONS = 3

    def __init__(self, bootstrap: str, topic: str, pause: float = 0.005, exists: bool = False, **options: Any) -> None:
        self.bootstrap, self.topic, self.pause, self.exists, self.options = bootstrap, topic, pause, exists, options
        self.acked: list[Message] = []
        self.consumed: list[Message] = []
        self.round = 0  # the number in the records that are being sent
        self.stop_writing, self.stop_reading = threading.Event(), threading.Event()

    def __enter__(self) -> Self:
        if not self.exists:
            create(self.bootstrap, self.topic, self.PARTITIONS, **self.options)
        self.pool = ThreadPoolExecutor()
        self.writer, self.reader = self.pool.submit(self.produce), self.pool.submit(self.consume)
        return self

    def produce(self) -> None:
        options = {"enable_idempotence": True, "on_delivery": lambda _, message: self.acked.append(message)}
        options |= self.options
        producers = {c: Producer(client_config(self.bootstrap, compression_type=c, **options)) for c in CODECS}
        for n in itertools.takewhile(lambda _: not self.stop_writing.is_set(), itertools.count()):
            self.round = n
            for codec, producer in producers.items():
                producer.produce(self.topic, f"{n:0200}", codec, n % self.PARTITIONS)
                producer.poll(0)
            time.sleep(self.pause)
        assert not any(producer.flush(DEADLINE) for producer in producers.values())

    def consume(self) -> None:
        with assigned(self.bootstrap, self.topic, self.PARTITIONS, **self.options) as consumer:
            while not self.stop_reading.is_set():
                self.consumed += [m for m in consumer.consume(1000, 0.05) if not m.error()]

    def advance(self, seconds: float = DEADLINE) -> None:
        """Waits until the consumer has records that were sent after this call, of every producer and partition."""
        seen, sent = len(self.consumed), self.round

        def streams() -> set[tuple[bytes, int]]:
            for ended in filter(Future.done, (self.writer, self.reader)):
                ended.result()  # raises its error
            return {(m.key(), m.partition()) for m in self.consumed[seen:] if int(m.value()) > sent}

        wait_for(lambda: len(streams()) == len(CODECS) * self.PARTITIONS, "progress", seconds, 0.05)

    def __exit__(self, failure: object, *_: object) -> None:
        with self.pool, contextlib.ExitStack() as stack:
            stack.callback(self.stop_reading.set)
            self.stop_writing.set()
            if failure:
                return
            self.writer.result()
            assert not [m.error() for m in self.acked if m.error()]
            stored = self._read_again(self.bootstrap)
            wait_for(lambda: len(self.consumed) >= len(self.acked), "all records consumed", DEADLINE)
        self.reader.result()
        assert self.streams(self.consumed) == stored

    def assert_stored(self, bootstrap: str) -> None:
        """Repeats the second reading, for example after a restart."""
        assert self._read_again(bootstrap) == self.streams(self.consumed)

    def _read_again(self, bootstrap: str) -> list[tuple[int, bytes, int, int]]:
        """Sets `losses`, and returns the `streams`."""
        stored = self.streams(read(bootstrap, self.topic, self.PARTITIONS, **self.options))
        self.losses = count_losses((row[:3] for row in self.streams(self.acked)), [row[:3] for row in stored])
        assert self.losses == Losses(), self.losses
        # librdkafka has no offset for a batch whose success it infers from that of a later one.
        for acked, row in zip(sorted(self.streams(self.acked)), stored, strict=True):
            assert acked in (row, (*row[:3], None)), (acked, row)
        return stored

    @staticmethod
    def streams(messages: list[Message]) -> list[tuple[int, bytes, int, int]]:
        """Grouped by partition and producer, and otherwise in the order of arrival."""
        return sorted(((m.partition(), m.key(), int(m.value()), m.offset()) for m in messages), key=lambda row: row[:2])


class PulsarLoad(contextlib.AbstractContextManager):
    """Publishes numbers until it is finished, while the subscription "holes" acknowledges all but every tenth.

    A consumer that reconnects gets its unacknowledged messages again, which only `redeliveries` allows.
    """

    def __init__(self, client: pulsar.Client, topic: str, redeliveries: bool = False, pause: float = 0.002) -> None:
        self.topic, self.redeliveries, self.pause = topic, redeliveries, pause
        self.sent, self.newest, self.receipts, self.received = 0, -1, [], []
        earliest = pulsar.InitialPosition.Earliest
        self.consumer = client.subscribe(topic, "holes", initial_position=earliest, message_listener=self._receive)
        self.producer = client.create_producer(topic, batching_enabled=False, send_timeout_millis=0)
        self.stopping, self.thread = threading.Event(), threading.Thread(target=self._publish, daemon=True)
        self.thread.start()

    def __exit__(self, failure: object, *_: object) -> None:
        if not failure and not self.stopping.is_set():
            self.finish()
        self.stopping.set()

    def _publish(self) -> None:
        while not self.stopping.wait(self.pause):
            if self.sent - len(self.receipts) < 500:
                self.producer.send_async(b"%d" % self.sent, lambda result, _: self.receipts.append(result))
                self.sent += 1

    def _receive(self, consumer: pulsar.Consumer, message: pulsar.Message) -> None:
        self.received.append(number := int(message.data()))
        if number % 10:
            consumer.acknowledge(message)
        self.newest = max(self.newest, number)

    def advance(self, count: int = 1, seconds: float = DEADLINE) -> Self:
        """Waits until the consumer has this many messages that were sent after this call."""
        wanted = self.sent + count
        wait_for(lambda: self.newest >= wanted, "progress of Pulsar's clients", seconds)
        return self

    def finish(self, broker: Broker | None = None) -> int:
        """Stops, checks what the clients saw, and returns the number of messages. `broker` must get all acks."""
        self.stopping.set()
        self.thread.join()
        wait_for(lambda: min(len(self.receipts), self.newest + 1) >= self.sent, "the last messages", DEADLINE)
        assert set(self.receipts) == {pulsar.Result.Ok}
        self.losses = count_losses(range(self.sent), self.received.copy())
        assert self.losses == Losses(duplicated=self.losses.duplicated if self.redeliveries else 0), self.losses
        if broker:
            wait_for(lambda: backlog(broker, self.topic) == len(range(0, self.sent, 10)), "the last acks", DEADLINE)
        self.producer.close()
        self.consumer.close()
        return self.sent


def lines(numbers: Iterable[int]) -> str:
    return "".join(f"{number}\n" for number in numbers)


def backlog(broker: Broker, topic: str) -> int:
    return broker.stats(topic)["subscriptions"]["holes"]["msgBacklog"]


def assert_intact(broker: Broker, topic: str, count: int) -> None:
    """The topic of a PulsarLoad holds each number once and in order, and its subscription is owed every tenth."""
    stored = [int(line) for line in broker.ctl("consume", topic, direct=True).stdout.splitlines()]
    assert stored == list(range(count)), count_losses(range(count), stored)
    owed = range(0, count, 10)
    assert backlog(broker, topic) == len(owed)
    assert broker.ctl("consume", topic, "-s", "holes", "-n", str(len(owed)), direct=True).stdout == lines(owed)
