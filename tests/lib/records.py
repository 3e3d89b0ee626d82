"""Writing and reading records with librdkafka."""

import contextlib
from collections.abc import Iterable, Iterator
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from waiting import wait_for

CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
DEADLINE = 120  # seconds
# librdkafka pauses for half a second if it is assigned a partition before it knows the leader. A folder whose tests
# do not depend on that pause sets this.
finds_leaders_first = False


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
        if finds_leaders_first and partitions:
            consumer.list_topics(topic, DEADLINE)
        consumer.assign([TopicPartition(topic, i, OFFSET_BEGINNING) for i in range(partitions)])
        yield consumer


def _high_watermark(consumer: Consumer, topic: str, partition: int) -> int:
    return consumer.get_watermark_offsets(TopicPartition(topic, partition), cached=True)[1]


def read(bootstrap: str, topic: str, partitions: int = 1, **options: Any) -> list[Message]:
    """All records, up to where the consumer's position has reached the end of each partition."""
    messages, ended = [], {}
    with assigned(bootstrap, topic, partitions, enable_partition_eof=True, **options) as consumer:
        while len(ended) < partitions:
            message = consumer.poll(DEADLINE)
            assert message is not None, f"the end was not reached after {len(messages)} records"
            if message.error():
                assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
                ended[message.partition()] = message.offset()
            else:
                messages.append(message)
        if finds_leaders_first and any(end < _high_watermark(consumer, topic, p) for p, end in ended.items()):
            # A transaction is open. Its marker may follow the answer to its producer.
            messages += [message for message in consumer.consume(100_000, 0.5) if not message.error()]
    return messages


def transact(broker: Any, topic: str, *transactions: Iterable[str]) -> None:
    """A transaction is its values, followed by C to commit it, A to abort it or O to leave it open."""
    producer = Producer(client_config(broker.bootstrap, transactional_id=topic))
    producer.list_topics(topic, DEADLINE)
    producer.init_transactions(DEADLINE)
    for *values, end in transactions:
        producer.begin_transaction()
        for value in values:
            producer.produce(topic, value, partition=0)
        assert producer.flush(DEADLINE) == 0
        if end != "O":
            (producer.commit_transaction if end == "C" else producer.abort_transaction)(DEADLINE)


def values(server: Any, topic: str) -> list[bytes]:
    """Those of the committed records in partition 0."""
    return [message.value() for message in read(server.bootstrap, topic)]
