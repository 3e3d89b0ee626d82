"""Producers of every kind on a topic that is written back, and the comparison of what consumers read on both sides."""

import contextlib
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from confluent_kafka import KafkaException, Producer
from mirroring import Log, until
from records import DEADLINE, client_config, read

PARTITIONS, BACKLOG_OFFSETS = 3, 100


class MixedLoad:
    """A plain, an idempotent and two transactional producers, which abort every third transaction.

    They take turns in each partition, and transactions cost the write-back round trips. To keep a slow machine
    from falling ever further behind, they pause while the source lacks more than a few rounds, except for `advance`.
    """

    def __init__(self, source: Log, copy: Log) -> None:
        self.source, self.copy, self.has_room = source, copy, False
        self.bootstrap, self.topic, self.stop = copy.bootstrap, copy.name, threading.Event()
        self.kinds: list[dict[str, Any]] = [
            {"compression_type": "lz4"},
            {"compression_type": "gzip", "enable_idempotence": True},
            {"compression_type": "zstd", "transactional_id": f"{copy.name}-1", "transaction_timeout_ms": 120000},
            {"transactional_id": f"{copy.name}-2", "transaction_timeout_ms": 120000},
        ]
        self.rounds, self.wanted = [0] * len(self.kinds), [0] * len(self.kinds)

    def __enter__(self) -> MixedLoad:
        self.pool = ThreadPoolExecutor(len(self.kinds) + 1)
        self.futures = [self.pool.submit(self.produce, index) for index in range(len(self.kinds))]
        self.futures.append(self.pool.submit(self.pace))
        return self

    def __exit__(self, *_: object) -> None:
        self.stop.set()
        with self.pool:
            for future in self.futures:
                future.result()

    def pace(self) -> None:
        while not self.stop.wait(0.1):
            self.has_room = False
            with contextlib.suppress(OSError):
                self.has_room = self.copy.offset() - self.source.offset() < BACKLOG_OFFSETS

    def produce(self, index: int) -> None:
        producer = Producer(client_config(self.bootstrap, **self.kinds[index]))
        if transactional := "transactional_id" in self.kinds[index]:
            producer.init_transactions(DEADLINE)
        producer.list_topics(self.topic, DEADLINE)
        while not self.stop.wait(0.02):
            if not self.has_room and self.rounds[index] >= self.wanted[index]:
                continue
            if transactional:
                producer.begin_transaction()
            try:
                self.send(producer, f"{index}-{self.rounds[index]}")
                if transactional:
                    (producer.commit_transaction if self.rounds[index] % 3 else producer.abort_transaction)(DEADLINE)
            except KafkaException:
                if not transactional:
                    raise
                producer.abort_transaction(DEADLINE)
            self.rounds[index] += 1

    def send(self, producer: Producer, label: str) -> None:
        for partition, n in itertools.product(range(PARTITIONS), range(3)):
            producer.produce(self.topic, label * 30 if n else None, f"{label}-{n}", partition, headers={"n": str(n)})
        assert producer.flush(DEADLINE) == 0

    def advance(self) -> None:
        """Waits until every producer has completed a commit and an abort that began after this call."""
        self.wanted = [count + 4 for count in self.rounds]

        def has_advanced() -> bool:
            assert not [future.result() for future in self.futures if future.done()]
            return all(count >= least for count, least in zip(self.rounds, self.wanted, strict=True))

        until(has_advanced, "the producers' progress")


def wait_until_written_back(source: Log, copy: Log) -> None:
    """Waits until the source has the offsets that the copy has now."""
    for p in range(copy.partitions()):
        end = copy.offset(partition=p)
        until(lambda p=p, end=end: source.offset(partition=p) >= end, f"offset {end} of partition {p} at the source")


def records_of(log: Log, isolation: str = "read_committed") -> list[tuple[Any, ...]]:
    messages = read(log.bootstrap, log.name, log.partitions(), isolation_level=isolation)
    return sorted((m.partition(), m.offset(), m.key(), m.value(), m.headers(), m.timestamp()) for m in messages)


def assert_same_records(source: Log, copy: Log) -> None:
    """At both of its isolation levels, the source has the committed records of the copy, and the same end."""
    for p in range(copy.partitions()):
        until(lambda p=p: source.offset(partition=p) == copy.offset(partition=p), f"the same end of partition {p}")
    committed = records_of(copy)
    wait_until_written_back(source, copy)  # the last marker may follow the answer to its producer
    assert committed and records_of(source) == records_of(source, "read_uncommitted") == committed
