"""Produce and Fetch with real clients: codecs, compaction, transactions, and Pulsar clients on the same log."""

import contextlib
import time

import pulsar
import pytest
from admin_requests import COMPACTED
from confluent_kafka import Producer
from aftermath import restart_without
from load import KafkaLoad
from moving import Operator
from protocol import Connection
from rawpulsar import publish
from records import CODECS, DEADLINE, client_config, read, write
from waiting import wait_for

NOW = int(time.time() * 1000)

pytestmark = pytest.mark.essential


def create(broker, topic, configs=None):
    with Connection(broker.bootstrap) as connection:
        connection.create_topic(topic, 1, configs)


def pairs(broker, topic, **options):
    return [(m.offset(), m.value()) for m in read(broker.bootstrap, topic, **options)]


def fetch_bytes(connection, topic):
    topics = [{"topic": topic, "partitions": [{"partition_max_bytes": 1 << 20}]}]
    return bytes(connection.call("Fetch", 12, topics=topics).responses[0].partitions[0].records)


def pulsar_read(client, topic, **options):
    with contextlib.closing(client.create_reader(topic, pulsar.MessageId.earliest, **options)) as reader:
        return [reader.read_next(DEADLINE * 1000) for _ in iter(reader.has_message_available, False)]


def pulsar_read_compacted(client, topic):
    """Unlike the Java client, this one shows each message that was removed from a batch as an empty one."""
    return [m.data() for m in pulsar_read(client, topic, is_read_compacted=True) if m.partition_key()]


@pytest.mark.parametrize("codec", CODECS)
def test_batches_are_stored_as_sent(server, connection, topic, codec):
    copy = f"{topic}-copy"
    for name in (topic, copy):
        connection.create_topic(name)
    records = [{"key": b"k", "value": b"%0900d" % n, "headers": [("h", None)], "timestamp": NOW} for n in range(500)]
    write(server.bootstrap, topic, records, compression_type=codec, linger_ms=10000)
    stored = fetch_bytes(connection, topic)
    batch = stored[: 12 + int.from_bytes(stored[8:12])]
    assert CODECS[batch[22] & 7] == codec
    write(server.bootstrap, copy, [])
    data = [{"name": name, "partition_data": [{"records": batch}]} for name in ("missing", copy)]
    results = connection.call("Produce", 9, acks=-1, timeout_ms=30000, topic_data=data).responses
    assert {r.name: r.partition_responses[0].error_code for r in results} == {"missing": 3, copy: 0}
    assert fetch_bytes(connection, copy) == batch
    assert records == [
        {"key": m.key(), "value": m.value(), "headers": m.headers(), "timestamp": m.timestamp()[1]}
        for m in read(server.bootstrap, topic)
    ]


def test_acks_0_gets_no_response_and_an_error_closes_the_connection(server, connection, topic):
    connection.create_topic(topic)
    write(server.bootstrap, topic, [{"value": b"a"}])
    data = {"name": topic, "partition_data": [{"records": fetch_bytes(connection, topic)}]}
    connection.request("Produce", 9, acks=0, topic_data=[data])
    connection.metadata(topic)
    assert pairs(server, topic) == [(0, b"a"), (1, b"a")]
    with pytest.raises(ConnectionError):
        connection.call("Produce", 9, acks=0, topic_data=[data | {"name": "missing"}])


def test_java_reads_what_the_broker_compressed(shared_broker, topic, tool):
    create(shared_broker, topic)
    values = [codec * 20000 for codec in CODECS[1:]]
    with Connection(shared_broker.bootstrap) as connection:
        for codec, value in zip(CODECS[1:], values, strict=True):
            configs = [{"name": "compression.type", "value": codec}]
            resource = {"resource_type": 2, "resource_name": topic, "configs": configs}
            assert not connection.call("IncrementalAlterConfigs", 1, resources=[resource]).responses[0].error_code
            write(shared_broker.bootstrap, topic, [{"value": value}])
        assert len(fetch_bytes(connection, topic)) < 20000
    where = "--bootstrap-server", shared_broker.bootstrap, "--topic", topic, "--partition", "0", "--offset", "0"
    assert tool("console-consumer", *where, "--max-messages", "4").split()[:4] == values


@pytest.mark.soak
@pytest.mark.parametrize("codec", CODECS)
def test_java_produces(shared_broker, topic, tool, codec):
    create(shared_broker, topic)
    sizes = "--num-records", "2000", "--record-size", "500", "--throughput", "-1"
    where = "--bootstrap-server", shared_broker.bootstrap, "--topic", topic
    tool("producer-perf-test", *where, *sizes, "--command-property", f"compression.type={codec}", "batch.size=400000")
    assert [(offset, len(value)) for offset, value in pairs(shared_broker, topic)] == [(n, 500) for n in range(2000)]


def transact(server, topic, *transactions):
    """Each transaction is (commit, key, value)."""
    producer = Producer(client_config(server.bootstrap, transactional_id=topic))
    producer.init_transactions(DEADLINE)
    producer.list_topics(topic, DEADLINE)
    for commit, key, value in transactions:
        producer.begin_transaction()
        producer.produce(topic, value, key)
        producer.flush(DEADLINE)
        (producer.commit_transaction if commit else producer.abort_transaction)(DEADLINE)
    with Connection(server.bootstrap) as connection:
        wait_for(lambda: end_offset(connection, topic, 0) == end_offset(connection, topic, 1), "the marker", DEADLINE)


def end_offset(connection, topic, isolation):
    topics = [{"name": topic, "partitions": [{"timestamp": -1}]}]
    response = connection.call("ListOffsets", 7, replica_id=-1, isolation_level=isolation, topics=topics)
    return response.topics[0].partitions[0].offset


# fault: K08
def test_end_is_reachable_in_an_empty_topic_and_after_an_aborted_transaction(server, connection, topic):
    connection.create_topic(topic)
    assert (pairs(server, topic), end_offset(connection, topic, 0)) == ([], 0)
    transact(server, topic, (False, "k", "a"))
    assert (pairs(server, topic), end_offset(connection, topic, 1)) == ([], 2)
    assert pairs(server, topic, isolation_level="read_uncommitted") == [(0, b"a")]


# fault: K10
def test_end_is_reachable_after_compaction_removed_the_last_transaction(shared_broker, client, topic):
    create(shared_broker, topic, COMPACTED)
    write(shared_broker.bootstrap, topic, [{"key": key, "value": str(n)} for n in range(100) for key in ("a", "b")])
    transact(shared_broker, topic, (False, "a", "aborted"), (True, "b", None))
    wait_for(lambda: pairs(shared_broker, topic) == [(198, b"99")], "compaction", DEADLINE, 0.2)
    assert pairs(shared_broker, topic, isolation_level="read_uncommitted") == [(198, b"99")]
    assert pulsar_read_compacted(client, f"{topic}-partition-0") == [b"99"]


@pytest.mark.parametrize("codec", CODECS)
def test_pulsar_reads_kafka_records(shared_broker, client, topic, codec):
    create(shared_broker, topic)
    sent = [(f"ключ{n}", b"%0500d" % n, {"n": str(n)}, NOW + n) for n in range(50)]
    records = [dict(zip(("key", "value", "headers", "timestamp"), row, strict=True)) for row in sent]
    write(shared_broker.bootstrap, topic, records, compression_type=codec, batch_num_messages=7)
    got = pulsar_read(client, f"{topic}-partition-0")
    assert [(m.partition_key(), m.data(), m.properties(), m.event_timestamp()) for m in got] == sent


@pytest.mark.parametrize("kind", ["Exclusive", "Shared", "KeyShared"])
def test_pulsar_subscription_gets_committed_transactions_only(shared_broker, client, topic, kind):
    create(shared_broker, topic)
    consumer = client.subscribe(topic, "s", consumer_type=getattr(pulsar.ConsumerType, kind))
    transact(shared_broker, topic, (False, "k", "a"), (True, "k", "b"), (False, "k", "c"))
    message = consumer.receive(DEADLINE * 1000)
    consumer.acknowledge(message)
    partition = f"{topic}-partition-0"
    assert [m.data() for m in (message, *pulsar_read(client, partition))] == [b"b", b"b"]
    wait_for(lambda: shared_broker.stats(partition)["subscriptions"]["s"]["msgBacklog"] == 0, "no backlog", DEADLINE)


@pytest.mark.parametrize("batching", [False, True])
def test_kafka_reads_pulsar_messages(shared_broker, client, topic, batching):
    client.subscribe(topic, "keeps-the-messages").close()
    sent = []
    for codec in pulsar.CompressionType.__members__.values():
        producer = client.create_producer(topic, compression_type=codec, batching_enabled=batching)
        for n in range(len(sent), len(sent) + 10):
            producer.send_async(b"v", lambda *_: None, {"n": str(n)}, f"k{n}", event_timestamp=NOW + n)
            sent.append((n, b"k%d" % n, b"v", [("n", b"%d" % n)], NOW + n))
        producer.flush()
    write(shared_broker.bootstrap, topic, [{"value": b"kafka", "timestamp": NOW}])
    got = [
        (m.offset(), m.key(), m.value(), m.headers(), m.timestamp()[1]) for m in read(shared_broker.bootstrap, topic)
    ]
    assert got == [*sent, (len(sent), None, b"kafka", None, NOW)]


def test_an_event_time_before_1970_gives_way_to_the_publish_time(shared_broker, topic):
    publish(shared_broker, topic, (b"v", {"publish_time": NOW, "event_time": -1000}))
    assert [m.timestamp()[1] for m in read(shared_broker.bootstrap, topic)] == [NOW]


def test_pulsar_compaction_sees_kafka_keys(shared_broker, client, topic):
    client.subscribe(topic, "keeps-the-messages").close()
    client.create_producer(topic).send(b"0", partition_key="a")
    write(shared_broker.bootstrap, topic, [{"key": key, "value": value} for key, value in ("a1", "b2", "a3")])
    shared_broker.compact(topic)
    assert pulsar_read_compacted(client, topic) == [b"2", b"3"]
    assert pairs(shared_broker, topic) == [(n, b"%d" % n) for n in range(4)]


def test_load_survives_kill_and_a_storage_switch(broker, tmp_path):
    operator = Operator(broker)
    create(broker, "table", COMPACTED)
    write(broker.bootstrap, "table", [{"key": "k", "value": value} for value in "ab"])
    with KafkaLoad(broker.bootstrap, "load") as load:
        load.advance()
        broker.restart("kill")
        load.advance()
        wait_for(lambda: pairs(broker, "table") == [(1, b"b")], "compaction", DEADLINE, 0.2)
        old = operator.active()
        operator.register("two", tmp_path / "two")
        operator.switch("two")
        load.advance()
        operator.move_data("two")
        operator.cleanup()
        wait_for(lambda: operator.ask("GET", f"/safe-to-release/{old}")["safe"], "the old store empty", DEADLINE, 0.1)
        broker.restart("kill")
        load.advance()
    restart_without(old, broker)
    assert pairs(broker, "table") == [(1, b"b")]
