"""Writing and reading records with librdkafka, and a steady load that checks itself."""

import contextlib
import itertools
import threading
import time
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from waiting import wait_for

CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
DEADLINE = 120  # seconds


def client_config(bootstrap: str, **options: Any) -> dict[str, Any]:
    """Underscores in the names of options stand for dots, except in those of callbacks."""
    options = {"bootstrap_servers": bootstrap, "reconnect_backoff_max_ms": 200} | options
    return {name if callable(value) else name.replace("_", "."): value for name, value in options.items()}


def create(bootstrap: str, topic: str, partitions: int, **options: Any) -> None:
    """Returns once Metadata shows the topic."""
    admin = AdminClient(client_config(bootstrap, **options))
    admin.create_topics([NewTopic(topic, partitions, 1)])[topic].result(DEADLINE)
    wait_for(lambda: topic in admin.list_topics(timeout=DEADLINE).topics, f"{topic} in Metadata", DEADLINE)


def write(bootstrap: str, topic: str, records: Iterable[dict[str, Any]], **options: Any) -> None:
    """Each record holds arguments of Producer.produce. All must be acknowledged."""
    errors = []
    producer = Producer(client_config(bootstrap, on_delivery=lambda error, _: errors.append(error), **options))
    producer.list_topics(topic, DEADLINE)
    for record in records:
        producer.produce(topic, **{"partition": 0} | record)
    assert producer.flush(DEADLINE) == 0 and not any(errors), errors


@contextlib.contextmanager
def assigned(bootstrap: str, topic: str, partitions: int, **options: Any) -> Iterator[Consumer]:
    options = {"group_id": "unused", "enable_auto_commit": False, "auto_offset_reset": "error"} | options
    config = client_config(bootstrap, check_crcs=True, fetch_wait_max_ms=20, **options)
    with contextlib.closing(Consumer(config)) as consumer:
        consumer.assign([TopicPartition(topic, i, OFFSET_BEGINNING) for i in range(partitions)])
        yield consumer


def read(bootstrap: str, topic: str, partitions: int = 1, **options: Any) -> list[Message]:
    """All records, up to where the consumer's position has reached the end of each partition."""
    messages, ended = [], set()
    with assigned(bootstrap, topic, partitions, enable_partition_eof=True, **options) as consumer:
        while len(ended) < partitions:
            message = consumer.poll(DEADLINE)
            assert message is not None, f"the end was not reached after {len(messages)} records"
            if message.error():
                assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
                ended.add(message.partition())
            else:
                messages.append(message)
    return messages


class Load:
    """An idempotent producer for each codec and a consumer, which run until the context is left.

    The consumer and a second reading must then each have every acknowledged record once, in order and at its offset.
    """

    PARTITIONS = 3

    def __init__(self, bootstrap: str, topic: str, **security: Any) -> None:
        self.bootstrap, self.topic, self.security = bootstrap, topic, security
        self.acked: list[Message] = []
        self.consumed: list[Message] = []
        self.round = 0  # the number in the records that are being sent
        self.stop_writing, self.stop_reading = threading.Event(), threading.Event()

    def __enter__(self) -> "Load":
        create(self.bootstrap, self.topic, self.PARTITIONS, **self.security)
        self.pool = ThreadPoolExecutor()
        self.writer, self.reader = self.pool.submit(self.produce), self.pool.submit(self.consume)
        return self

    def produce(self) -> None:
        options = {"enable_idempotence": True, "on_delivery": lambda _, message: self.acked.append(message)}
        options |= self.security
        producers = {c: Producer(client_config(self.bootstrap, compression_type=c, **options)) for c in CODECS}
        for n in itertools.takewhile(lambda _: not self.stop_writing.is_set(), itertools.count()):
            self.round = n
            for codec, producer in producers.items():
                producer.produce(self.topic, f"{n:0200}", codec, n % self.PARTITIONS)
                producer.poll(0)
            time.sleep(0.005)
        assert not any(producer.flush(DEADLINE) for producer in producers.values())

    def consume(self) -> None:
        with assigned(self.bootstrap, self.topic, self.PARTITIONS, **self.security) as consumer:
            while not self.stop_reading.is_set():
                self.consumed += [m for m in consumer.consume(1000, 0.05) if not m.error()]

    def advance(self) -> None:
        """Waits until the consumer has records that were sent after this call, of every producer and partition."""
        seen, sent = len(self.consumed), self.round

        def streams() -> set[tuple[bytes, int]]:
            return {(m.key(), m.partition()) for m in self.consumed[seen:] if int(m.value()) > sent}

        wait_for(lambda: len(streams()) == len(CODECS) * self.PARTITIONS, "progress", DEADLINE, 0.05)

    def __exit__(self, failure: object, *_: object) -> None:
        with self.pool, contextlib.ExitStack() as stack:
            stack.callback(self.stop_reading.set)
            self.stop_writing.set()
            if failure:
                return
            self.writer.result()
            assert not [m.error() for m in self.acked if m.error()]
            wait_for(lambda: len(self.consumed) >= len(self.acked), "all records consumed", DEADLINE)
        self.reader.result()
        stored = self.streams(read(self.bootstrap, self.topic, self.PARTITIONS, **self.security))
        assert self.streams(self.consumed) == stored
        # librdkafka has no offset for a batch whose success it infers from that of a later one.
        for acked, row in zip(sorted(self.streams(self.acked)), stored, strict=True):
            assert acked in (row, (*row[:3], None)), (acked, row)

    @staticmethod
    def streams(messages: list[Message]) -> list[tuple[int, bytes, int, int]]:
        """Grouped by partition and producer, and otherwise in the order of arrival."""
        return sorted(((m.partition(), m.key(), int(m.value()), m.offset()) for m in messages), key=lambda row: row[:2])
