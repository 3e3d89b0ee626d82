"""Small experiments on one topic. Each returns True if it has seen the restriction that its name describes."""

import contextlib
import itertools
import json
import time

import protocol
import rawpulsar
from protocol import Error
from rest import topic_path
from transactor import batch
from waiting import wait_for

EXCLUSIVE, SHARED, FAILOVER, KEY_SHARED = range(4)
PATIENCE = 30  # seconds
RATE = 10  # messages per second; a message has over 100 bytes
STRING = {"name": "", "schema_data": b"", "type": 1}


class Topic(contextlib.ExitStack):
    """A new topic with one partition, and a connection of each protocol. `kind` is the protocol that creates it."""

    def __init__(self, broker, name, kind="pulsar"):
        super().__init__()
        self.broker, self.name, self.path, self.ids = broker, name, topic_path(name), itertools.count(1)
        self.partition = f"persistent://public/default/{name}-partition-0"
        self.kafka = self.enter_context(protocol.Connection(broker.bootstrap))
        self.raw, self.reader = (self.connect() for _ in range(2))
        if kind == "kafka":
            self.kafka.create_topic(name)
        else:
            broker.must("PUT", f"{self.path}/partitions", "1")

    def connect(self):
        raw = self.enter_context(rawpulsar.Connection("127.0.0.1", self.broker.port, PATIENCE))
        raw.connect()
        return raw

    def producer(self, **fields):
        """The id of a new producer, or None if it is refused."""
        number = next(self.ids)
        fields = {"topic": self.partition, "producer_id": number, "request_id": number} | fields
        return None if self.raw.ask("producer", **fields).error() else number

    def send(self, producer, payload=bytes(100), sequence=None, **metadata):
        sequence = next(self.ids) if sequence is None else sequence
        self.raw.send_message(producer, sequence, payload, checksum=False, metadata=metadata)
        return self.raw.receive()

    def consumer(self, subscription="s", kind=SHARED, permits=0, **fields):
        """The id of a new consumer on the connection `reader`, or None if it is refused."""
        number = next(self.ids)
        usual = {"topic": self.partition, "consumer_id": number, "request_id": number, "initial_position": 1}
        fields = usual | {"subscription": subscription, "sub_type": kind} | fields
        self.reader.send("subscribe", **fields)
        if self.receive("success", "error").error():
            return None
        if permits:
            self.reader.send("flow", consumer_id=number, message_permits=permits)
        return fields["consumer_id"]

    def receive(self, *names):
        """The next frame on `reader` that has one of the names."""
        return next(frame for frame in iter(self.reader.receive, None) if frame.name in names)

    def close_consumer(self, consumer):
        self.reader.send("close_consumer", consumer_id=consumer, request_id=next(self.ids))
        self.receive("success")

    def produce(self):
        """Writes one record through Kafka, and returns the error code."""
        wait_for(lambda: not self.kafka.metadata(self.name).error_code, "the topic in Metadata", PATIENCE)
        data = [{"name": self.name, "partition_data": [{"records": batch(bytes(40), -1, -1, -1, False)}]}]
        response = self.kafka.call("Produce", 9, acks=-1, timeout_ms=1000 * PATIENCE, topic_data=data)
        return response.responses[0].partition_responses[0].error_code

    def stats(self, route="stats"):
        return self.broker.must("GET", f"{topic_path(self.partition)}/{route}").json()

    def upload(self, *fields):
        """Uploads an Avro schema with these optional fields, and returns whether it is accepted."""
        fields = [{"name": name, "type": "int", "default": 0} for name in fields]
        schema = {"type": "AVRO", "schema": json.dumps({"type": "record", "name": "R", "fields": fields})}
        return self.broker.rest("POST", f"schemas/public/default/{self.name}/schema", json.dumps(schema)).status < 300


def is_slow(action):
    """A limit lets the first RATE calls pass at once. A busy machine only makes the others slower."""
    start = time.monotonic()
    for _ in range(RATE * 3 // 2):
        action()
    return time.monotonic() - start > 0.25


def one_producer(t):
    return t.producer() and not t.producer()


def one_consumer_per_topic(t):
    return t.consumer("a") and not t.consumer("b")


def one_consumer_per_subscription(t):
    return t.consumer("a") and t.consumer("b") and not t.consumer("a")


def one_subscription(t):
    return t.consumer("a") and t.consumer("a") and not t.consumer("b")


def only_shared(t):
    return t.consumer("a") and not t.consumer("b", EXCLUSIVE)


def no_new_subscription(t):
    return not t.consumer()


def one_subscribe(t):
    t.close_consumer(t.consumer(consumer_id=1, consumer_name="c"))
    return not t.consumer(consumer_id=1, consumer_name="c")


def no_new_topic(t):
    name = f"{t.name}-new"
    kafka = t.kafka.call("Metadata", 12, topics=[{"name": name}], allow_auto_topic_creation=True).topics[0]
    return not t.producer(topic=f"{name}-too") and kafka.error_code and name not in topics(t.broker)


def topics(broker):
    return " ".join(broker.must("GET", "persistent/public/default/partitioned").json())


def slow_publishing(t):
    producer = t.producer()
    return is_slow(lambda: t.send(producer)) and is_slow(t.produce)


def slow_dispatch(t):
    producer, _ = t.producer(), t.consumer(permits=100)
    return is_slow(lambda: (t.send(producer), t.receive("message")))


def one_unacknowledged(t):
    producer, _ = t.producer(), t.consumer(permits=100)
    t.send(producer), t.receive("message"), t.send(producer)
    subscription = t.stats()["subscriptions"]["s"]
    by_consumer = subscription["consumers"][0]["blockedConsumerOnUnackedMsgs"]
    return by_consumer or subscription["blockedSubscriptionOnUnackedMsgs"]


def no_duplicates(t):
    producer = wait_for(lambda: t.producer(producer_name="raw"), "a producer", PATIENCE)
    return [t.send(producer, sequence=7)["message_id"]["entry_id"] for _ in range(2)][1] < 0


def quick_snapshots(t):
    t.broker.must("POST", f"{t.path}/deduplicationEnabled", "true")
    assert no_duplicates(t)
    return wait_for(lambda: t.stats("internalStats")["cursors"]["pulsar.dedup"]["properties"], "a snapshot", PATIENCE)


def send_delayed(t, seconds):
    return t.send(t.producer(), deliver_at_time=int((time.time() + seconds) * 1000))


def no_delay(t):
    t.consumer(permits=1), send_delayed(t, 3600)
    return t.receive("message")


def short_delays_only(t):
    return send_delayed(t, 3600).name == "send_error"


def no_backlog(t):
    t.consumer(), t.produce()
    wait_for(lambda: t.produce() == Error.POLICY_VIOLATION, "the refusal of Kafka producers", PATIENCE, 0.1)
    return not t.producer()


def only_encrypted(t):
    return not t.producer() and t.producer(encrypted=True) and t.produce() == Error.POLICY_VIOLATION


def only_with_schema(t):
    return t.upload("a") and not t.producer()


def no_schema_from_clients(t):
    return not t.producer(schema=STRING)


def no_schema_change(t):
    return t.upload("a") and not t.upload("a", "b")


def deleted_when_caught_up(t):
    t.close_consumer(t.consumer())
    return wait_for(lambda: any(t.name in line for line in t.broker.events("topic.inactive")), "deletion", PATIENCE)


def compacted(t):
    t.send(t.producer(), partition_key="k")
    return wait_for(lambda: t.stats("compaction")["status"] == "SUCCESS", "a compaction", PATIENCE, 0.05)
