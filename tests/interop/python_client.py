"""Pulsar's Python client, and the steps that many tests take with it."""

import pulsar

QUIET = pulsar.ConsoleLogger(pulsar.LoggerLevel.Error)
WAIT_MS = 10000
EARLIEST = pulsar.InitialPosition.Earliest


def new_client(broker, **options):
    return pulsar.Client(broker.url, **{"operation_timeout_seconds": 15, "logger": QUIET, **options})


def receive(consumer, count):
    return [consumer.receive(timeout_millis=WAIT_MS) for _ in range(count)]


def bodies(consumer, count):
    return [m.data() for m in receive(consumer, count)]


def send_numbers(client, topic, count, **options):
    """Sends "0", "1", ... one by one and gives their ids."""
    producer = client.create_producer(topic, **{"batching_enabled": False, **options})
    ids = [producer.send(str(i).encode()) for i in range(count)]
    producer.close()
    return ids


def numbers(first, end):
    return [str(i).encode() for i in range(first, end)]


def read_all(client, topic, **options):
    """What a reader of the compacted topic gets. It skips the empty messages that compaction leaves in a batch."""
    reader = client.create_reader(topic, pulsar.MessageId.earliest, is_read_compacted=True, **options)
    got = []
    while reader.has_message_available():
        message = reader.read_next(WAIT_MS)
        if message.partition_key():
            got.append((message.partition_key(), message.data().decode()))
    reader.close()
    return got


def payloads(broker, topic, count):
    """What the topic holds, from the earliest message on; there must not be more."""
    client = new_client(broker)
    reader = client.create_reader(topic, pulsar.MessageId.earliest)
    got = [reader.read_next(5000).data() for _ in range(count)]
    assert not reader.has_message_available()
    client.close()
    return got
