"""What Pulsar clients and operators store with a release, and the check that all of it is still there."""

import contextlib
import json

import pulsar
from rest import topic_path
from waiting import wait_for

RECEIVE_MS = 60000
SEGMENT_MB = 8
SETTINGS = (
    f"storeSegmentSizeMB={SEGMENT_MB}",
    "maxMessageSize=1048576",
    "managedLedgerMaxEntriesPerLedger=20",
    "managedLedgerMinLedgerRolloverTimeMinutes=0",
    "managedLedgerMaxUnackedRangesToPersistInMetadataStore=5",  # the cursor "holes" needs a ledger
)
ORDERS, BATCHES, PRICES, PARTS = (f"persistent://shop/eu/{name}" for name in ("orders", "batches", "prices", "parts"))
# The messages that each subscription of ORDERS has acknowledged, out of 120.
ACKED = {"untouched": [], "prefix": range(50), "one-hole": [0, 1, 3], "holes": range(0, 100, 3)}
ACKED_IN_BATCHES = [1, 4, 5, 17]
POLICIES = {
    "namespaces/shop/eu/retention": {"retentionTimeInMinutes": -1, "retentionSizeInMB": 100},
    "namespaces/shop/eu/maxProducersPerTopic": 7,
    f"{topic_path(ORDERS)}/deduplicationEnabled": True,
    f"{topic_path(ORDERS)}/maxConsumers": 9,
}


def call(broker, method, path, body=None):
    answer = broker.must(method, path, None if body is None else json.dumps(body))
    return answer.json() if answer.text else None


def connect(broker):
    return contextlib.closing(pulsar.Client(broker.url, logger=pulsar.ConsoleLogger(pulsar.LoggerLevel.Error)))


def subscribe(client, topic, name):
    return client.subscribe(topic, name, initial_position=pulsar.InitialPosition.Earliest, batch_index_ack_enabled=True)


def publish_orders(client, numbers):
    producer = client.create_producer(ORDERS, producer_name="till")
    for n in numbers:
        producer.send(b"%d" % n, partition_key=f"k{n % 7}", properties={"n": str(n)}, sequence_id=n)
    producer.close()


def acknowledge(consumer, count, numbers):
    for n, message in enumerate([consumer.receive(RECEIVE_MS) for _ in range(count)]):
        if n in numbers:
            consumer.acknowledge(message)
    consumer.close()


def fill(broker, client):
    call(broker, "PUT", "tenants/shop", {"adminRoles": ["owner"], "allowedClusters": ["standalone"]})
    call(broker, "PUT", "namespaces/shop/eu")
    call(broker, "PUT", topic_path(ORDERS))
    call(broker, "PUT", f"{topic_path(PARTS)}/partitions", 3)
    call(broker, "POST", "brokers/configuration/maxConsumersPerTopic/11")
    for path, value in POLICIES.items():
        call(broker, "POST", path, value)
    publish_orders(client, range(100))
    for name, numbers in ACKED.items():
        acknowledge(subscribe(client, ORDERS, name), 100, numbers)

    batching = {"batching_enabled": True, "batching_max_messages": 10, "batching_max_publish_delay_ms": 60000}
    batches = client.create_producer(BATCHES, compression_type=pulsar.CompressionType.LZ4, **batching)
    prices, parts = client.create_producer(PRICES), client.create_producer(PARTS)
    for n in range(30):
        batches.send_async(b"%d" % n, None)
        prices.send(b"%d" % n, partition_key=f"k{n % 3}")
        parts.send(b"%d" % n)
    acknowledge(subscribe(client, BATCHES, "s"), 30, ACKED_IN_BATCHES)
    prices.send(b"", partition_key="k0")
    call(broker, "PUT", f"{topic_path(PRICES)}/compaction")
    wait_for(lambda: call(broker, "GET", f"{topic_path(PRICES)}/compaction")["status"] == "SUCCESS", "compaction", 60)
    prices.send(b"30", partition_key="k1")


def read_all(client, topic, **options):
    reader = client.create_reader(topic, pulsar.MessageId.earliest, **options)
    while reader.has_message_available():
        yield reader.read_next(RECEIVE_MS)
    reader.close()


def assert_backlog(client, topic, subscription, count, acked):
    wanted = [n for n in range(count) if n not in acked]
    with contextlib.closing(subscribe(client, topic, subscription)) as consumer:
        assert [int(consumer.receive(RECEIVE_MS).data()) for _ in wanted] == wanted, subscription


def assert_whole(broker, orders):
    assert {path: call(broker, "GET", path) for path in POLICIES} == POLICIES
    assert call(broker, "GET", "tenants/shop")["adminRoles"] == ["owner"]
    assert call(broker, "GET", "brokers/configuration/values") == {"maxConsumersPerTopic": "11"}
    backlogs = {name: stats["msgBacklog"] for name, stats in broker.stats(ORDERS)["subscriptions"].items()}
    assert backlogs == {name: orders - len(acked) for name, acked in ACKED.items()}
    with connect(broker) as client:
        stored = [(int(m.data()), m.partition_key(), m.properties()) for m in read_all(client, ORDERS)]
        assert stored == [(n, f"k{n % 7}", {"n": str(n)}) for n in range(orders)]
        for name, acked in ACKED.items():
            assert_backlog(client, ORDERS, name, orders, acked)
        assert_backlog(client, BATCHES, "s", 30, ACKED_IN_BATCHES)
        compacted = [(m.partition_key(), m.data()) for m in read_all(client, PRICES, is_read_compacted=True)]
        assert compacted == [("k1", b"28"), ("k2", b"29"), ("k1", b"30")]
        partitions = client.get_topic_partitions(PARTS)
        assert sorted(int(m.data()) for name in partitions for m in read_all(client, name)) == list(range(30))
        assert client.create_producer(ORDERS, producer_name="till").last_sequence_id() == orders - 1
