"""What Kafka clients store with a release, the check that all of it is still there, and how they go on using it."""

import contextlib
import itertools

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition
from group_requests import payload
from kafka_security import Client, acl
from kafka_security import sasl as login
from mirroring import EARLIEST, Log, Mirror, converge, until
from protocol import Connection, Error
from records import CODECS, DEADLINE, assigned, client_config, write
from transactor import Transactor

FOR_EVER = 2**31 - 1
# The brokers' clocks are set back to the time of the recording, so a client's timestamps lie in their future.
CONFIGS = {"retention.ms": -1, "message.timestamp.after.max.ms": 2**62}
COMPACTED = CONFIGS | {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": 0.01}
TRIMMED = 5  # the start offset of "events"
GROUPS = {"classic": 20, "consumer": 30}  # where a group of each protocol has stopped in "events"
ACLS = (
    acl("app", "ALL", "topic", "ev", resource_pattern_type=4),
    acl("app", "READ", "group", "*"),
    acl("app", "WRITE", "topic", "events", permission_type=2),
)


def event(n):
    return {"key": b"k%d" % n, "value": b"%d" % n * 20, "headers": [("n", b"%d" % n)], "timestamp": 10**12 + n}


def write_events(broker, numbers):
    for codec, n in zip(itertools.cycle(CODECS), numbers[::10]):
        options = {"compression_type": codec, "enable_idempotence": True, "linger_ms": 1000}
        write(broker.bootstrap, "events", map(event, range(n, n + 10)), **options)


def messages(broker, topic, **options):
    """All records of partition 0. librdkafka pauses for 0.5 s if it is assigned a partition whose leader is unknown."""
    found = []
    with assigned(broker.bootstrap, topic, 0, enable_partition_eof=True, **options) as consumer:
        consumer.list_topics(topic, DEADLINE)
        consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
        while (message := consumer.poll(DEADLINE)) is not None and not message.error():
            found.append(message)
    assert message is not None, f"the end of {topic} was not reached after {len(found)} records"
    assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
    return found


def values(broker, topic, **options):
    return [message.value() for message in messages(broker, topic, **options)]


def profiles(broker):
    return [(m.offset(), m.key(), m.value()) for m in messages(broker, "profiles")]


def compact_profiles(broker, records, wanted):
    """Writes the records, closes their ledger, and waits until only `wanted` is left."""
    write(broker.bootstrap, "profiles", ({"key": key, "value": value} for key, value in records))
    assert broker.rest("PUT", "persistent/public/default/profiles-partition-0/unload").status == 204
    until(lambda: profiles(broker) == wanted, "the compaction of profiles")


def transactor(connection, identity=None):
    producer = Transactor(connection, "payments", 1)
    vars(producer).update(identity or {})
    return producer


def fill_transactions(connection):
    """Commits one transaction, aborts one, and leaves one open, which holds a group's offset too."""
    producer = transactor(connection)
    assert producer.init(FOR_EVER) == Error.NONE
    for value, commit in ((b"committed", True), (b"aborted", False)):
        assert (producer.write(value), producer.end(commit)) == (Error.NONE, Error.NONE)
    assert producer.write(b"open") == Error.NONE
    fields = producer.identity() | {"group_id": "pending"}
    assert producer.call("AddOffsetsToTxn", 3, **fields) == Error.NONE
    fields["topics"] = [{"name": "events", "partitions": [{"committed_offset": 42}]}]
    assert producer.call("TxnOffsetCommit", 3, lambda r: r.topics[0].partitions[0].error_code, **fields) == Error.NONE
    return {name: getattr(producer, name) for name in ("id", "epoch", "sequence")}


def consume_events(broker, protocol, count):
    options = {"group_id": protocol, "group_protocol": protocol, "auto_offset_reset": "earliest"}
    with contextlib.closing(Consumer(client_config(broker.bootstrap, enable_auto_commit=False, **options))) as consumer:
        consumer.subscribe(["events"])
        offsets = [message.offset() for message in consumer.consume(count, 120)]
        consumer.commit(asynchronous=False)
    return offsets


def join_group(connection, group, topic):
    """Leaves a stable group with one member behind."""
    member = {"group_id": group, "group_instance_id": "one"}
    protocols = [{"name": "range", "metadata": payload("ConsumerProtocolSubscription", topics=[topic])}]
    timeouts = {"session_timeout_ms": 1800000, "rebalance_timeout_ms": 60000}
    joined = connection.call("JoinGroup", 9, protocol_type="consumer", protocols=protocols, **member | timeouts)
    member |= {"member_id": joined.member_id, "generation_id": joined.generation_id}
    shares = [{"member_id": joined.member_id, "assignment": b"all"}]
    assert connection.call("SyncGroup", 4, assignments=shares, **member).assignment == b"all"
    return member


def fill_mirror(broker, source):
    """The mirror logs in with SCRAM. It copies "feed", and has failed "legacy" over."""
    with Client(source.bootstrap) as client:
        client.add_scram_user("admin")
    feed, legacy = (Log(source, name).create(1, CONFIGS).write(range(30)) for name in ("feed", "legacy"))
    feed.commit(12)
    properties = (f"--config={key.replace('_', '.')}={value}" for key, value in login("admin", "SCRAM-SHA-512").items())
    mirror = Mirror(broker).create(source, *properties)
    mirror.add(feed)
    copy = mirror.add(legacy)
    mirror.ctl("remove", "--topics", "legacy", "--wait")
    copy.write(["ours"])
    mirror.wait_for_syncs()


def fill(broker, source):
    """Returns what the clients remember, as JSON. The broker must be alone in its cluster."""
    events = Log(broker, "events").create(1, CONFIGS)
    write_events(broker, range(50))
    assert events.trim(TRIMMED) == Error.NONE
    for protocol, offset in GROUPS.items():
        consume_events(broker, protocol, offset - TRIMMED)
    Log(broker, "profiles").create(1, COMPACTED)
    records = [(b"k%d" % (n % 3), b"%d" % n) for n in range(9)] + [(b"k0", None)]
    compact_profiles(broker, records, [(7, b"k1", b"7"), (8, b"k2", b"8"), (9, b"k0", None)])
    Log(broker, "payments").create(1, CONFIGS)
    fill_mirror(broker, source)
    with Client(broker.bootstrap) as client:
        client.add_scram_user("app")
        client.set_acls(*ACLS)
        topic_id = client.metadata("events").topic_id.hex()
        producer = fill_transactions(client)
        events.commit(7, "live")
        return {"producer": producer, "member": join_group(client, "live", "events"), "topic_id": topic_id}


def assert_logins(broker):
    with Client(broker.bootstrap) as client:
        assert client.has_acls(*ACLS)
    for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512"):
        assert values(broker, "events", **login("app", mechanism))[0] == event(TRIMMED)["value"]


def assert_whole(broker, source, remembered, resumed):
    """`resumed` says whether `resume` has run."""
    events = Log(broker, "events")
    stored = messages(broker, "events")
    assert [(m.offset(), m.key(), m.value(), m.headers(), m.timestamp()[1]) for m in stored] == [
        (n, *event(n).values()) for n in range(TRIMMED, 70 if resumed else 60)
    ]
    assert events.offset(EARLIEST) == TRIMMED
    assert events.configs() == {key: str(value) for key, value in CONFIGS.items()}
    assert events.metadata(12).topics[0].topic_id.hex() == remembered["topic_id"]
    assert {name: events.committed(name) - 10 * resumed for name in GROUPS} == GROUPS
    assert (events.committed("live"), events.committed("pending")) == (7, 42 if resumed else -1)
    kept = [(7, b"k1", b"7"), (8, b"k2", b"8"), (9, b"k0", None)]
    assert profiles(broker) == ([*kept[1:], (10, b"k1", b"10")] if resumed else kept)
    later = [b"open", b"resumed"] if resumed else []
    assert values(broker, "payments") == [b"committed", *later]
    assert (
        values(broker, "payments", isolation_level="read_uncommitted")
        == [b"committed", b"aborted", b"open"] + later[1:]
    )
    assert values(broker, "legacy") == [b"%d" % n for n in range(30)] + [b"ours"]
    converge(Log(source, "feed"), Log(broker, "feed"))
    assert values(broker, "feed") == [b"%d" % n for n in range(40 if resumed else 30)]
    assert Log(broker, "feed").committed() == (35 if resumed else 12)
    assert Mirror(broker).json("verify")["equal"]
    assert_logins(broker)


def resume(broker, source, remembered):
    """Every client continues where it was. The broker must be alone in its cluster."""
    write_events(broker, range(60, 70))
    for protocol, offset in GROUPS.items():
        assert consume_events(broker, protocol, 10) == list(range(offset, offset + 10))
    compact_profiles(broker, [(b"k1", b"10")], [(8, b"k2", b"8"), (9, b"k0", None), (10, b"k1", b"10")])
    with Connection(broker.bootstrap) as connection:
        assert connection.call("Heartbeat", 4, **remembered["member"]).error_code == Error.NONE
        producer = transactor(connection, remembered["producer"])
        producer.sequence -= 1  # the first record is a retry, which must not be stored again
        assert [producer.produce(b"open"), producer.write(b"resumed"), producer.end(True)] == [Error.NONE] * 3
        producer.wait_for_state("CompleteCommit")
    Log(source, "feed").write(range(30, 40)).commit(35)
    until(lambda: Log(broker, "feed").committed() == 35, "the mirrored group's offset")
