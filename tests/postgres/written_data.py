"""Records and transactions that a test writes before a fault, and the checks that they have survived."""

import shutil

from confluent_kafka import Producer
from records import client_config, create, read
from stores import DEADLINE

ACCOUNTS = "debit", "credit"
PARTITION = "load-partition-0"


def values(broker, topic):
    return [message.value() for message in read(broker.bootstrap, topic, isolation_level="read_committed")]


def ledgers(broker, topic):
    """Loads the topic's first partition, and returns the ids of its ledgers."""
    stats = broker.must("GET", f"persistent/public/default/{topic}-partition-0/internalStats").json()
    return [ledger["ledgerId"] for ledger in stats["ledgers"]]


def reload(broker, topic):
    broker.ctl("topics", "unload", f"{topic}-partition-0")
    ledgers(broker, topic)


def begin(broker, name, topics):
    """An open transaction with one stored record in each topic."""
    producer = Producer(client_config(broker.bootstrap, transactional_id=name, transaction_timeout_ms=600_000))
    for topic in topics:
        create(broker.bootstrap, topic, 1)
        producer.list_topics(topic, DEADLINE)
    producer.init_transactions(DEADLINE)
    producer.begin_transaction()
    for topic in topics:
        producer.produce(topic, b"100", partition=0)
    assert producer.flush(DEADLINE) == 0
    return producer


class Step:
    """An open transaction that has acknowledged the message of NAME-in, and sent one to NAME-out."""

    def __init__(self, client, name, subscription="s"):
        self.client, self.source, self.sink, self.subscription = client, f"{name}-in", f"{name}-out", subscription
        client.consumer(self.sink).close()
        self.transaction = client.begin()
        with client.consumer(self.source, subscription) as consumer, client.producer(self.source) as producer:
            producer.send("input")
            consumer.ack(consumer.receive(), self.transaction)
        with client.producer(self.sink) as producer:
            producer.send("output", transaction=self.transaction)

    def check(self, committed):
        assert self.client.remaining(self.sink) == ["output"] * committed
        assert self.client.remaining(self.source, self.subscription) == ["input"] * (not committed)

    def commit(self):
        self.transaction.commit()
        self.check(committed=True)

    def abort(self):
        self.transaction.abort()
        self.check(committed=False)


def assert_stored(brokers, load):
    """Reads with empty caches, and without any data directory."""
    brokers.stop()
    for member in brokers.members:
        shutil.rmtree(member.data)
    load.assert_stored(brokers.members[0].start().bootstrap)
