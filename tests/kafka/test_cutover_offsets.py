"""An offset never passes between a topic and another one of its name, even before the mirror has noticed the change.

No round can notice it while DescribeConfigs is held.
"""

import struct
from concurrent.futures import ThreadPoolExecutor

import pytest
from committers import commit_each
from confluent_kafka import Producer
from cutover import Cutover
from mirroring import Log, until
from protocol import Connection, Error
from records import DEADLINE, client_config
from transactor import Transactor

NEVER_MS = 3600000


@pytest.fixture
def source(kafka, topic):
    return Log(kafka, topic).create().write(range(121))


def recreate(source):
    assert source.delete() == Error.NONE
    until(lambda: not source.partitions() and source.committed() < 0, "the deletion")
    source.create().write(range(150))


def commit(log, offset, version, topic_id, *others):
    """The errors of the topic and of the others, which are named."""
    partitions = [{"committed_offset": offset}]
    topics = [{"name": each.name, "topic_id": topic_id, "partitions": partitions} for each in (log, *others)]
    answer = log.call("OffsetCommit", version, group_id=log.name, topics=topics)
    return [each.partitions[0].error_code for each in answer.topics]


def test_offsets_are_not_relayed_between_the_old_topic_and_the_new(broker, kafka, source):
    mirror = Cutover(broker).create(kafka.gated, refresh_ms=NEVER_MS)
    other = Log(kafka, f"{source.name}-other").create()
    copy, _ = mirror.add(source), mirror.add(other)
    mirror.forward(transactionalIds=[source.name])
    old_id = copy.metadata(12).topics[0].topic_id
    copy.commit(120)
    assert (commit(copy, 121, 10, old_id), source.committed()) == ([Error.NONE], 121)
    with Connection(broker.bootstrap) as connection, kafka.gated.hold("DescribeConfigs"):
        producer = Transactor(connection, source.name, 2)
        assert producer.init() == Error.NONE
        recreate(source)
        assert commit(copy, 121, 9, old_id, other) == [Error.UNKNOWN_TOPIC_OR_PARTITION, Error.NONE]
        assert commit(copy, 121, 10, old_id) == [Error.UNKNOWN_TOPIC_ID]
        assert producer.send_offset(source.name, 121) == Error.UNKNOWN_TOPIC_OR_PARTITION
        assert (source.committed(), other.committed(source.name)) == (-1, 121)
        source.commit(7)
        asked = [{"name": source.name, "partition_indexes": [0]}]
        answer = copy.call("OffsetFetch", 7, group_id=source.name, topics=asked)
        assert answer.error_code == Error.COORDINATOR_LOAD_IN_PROGRESS


@pytest.mark.parametrize("version", [2, 9, 10])
def test_a_commit_cannot_be_overtaken_by_the_new_topic(broker, kafka, source, version):
    copy = Cutover(broker).create(kafka.gated, refresh_ms=NEVER_MS).add_and_forward(source)
    copy.commit(120)
    with ThreadPoolExecutor() as pool, kafka.gated.hold("DescribeConfigs"), kafka.gated.hold("OffsetCommit") as gate:
        errors = pool.submit(commit, copy, 121, version, copy.metadata(12).topics[0].topic_id)
        gate.wait()
        recreate(source)
    refusal = Error.UNKNOWN_TOPIC_ID if version >= 10 else Error.UNKNOWN_TOPIC_OR_PARTITION
    assert (errors.result(), source.committed()) == ([refusal], -1)


def test_a_commit_gets_the_errors_of_its_own_version(broker, kafka, source):
    def error(log, version):
        topics = [{"name": log.name, "partitions": [{"committed_offset": 1}]}]
        member = {"group_id": f"{log.name}-unknown", "member_id": "gone", "generation_id_or_member_epoch": 1}
        return log.call("OffsetCommit", version, topics=topics, **member).topics[0].partitions[0].error_code

    copy = Cutover(broker).create(kafka).add_and_forward(source)
    copy.committed(f"{source.name}-unknown")
    for log in (source, copy):
        assert [error(log, 8), error(log, 9)] == [Error.ILLEGAL_GENERATION, Error.GROUP_ID_NOT_FOUND]


def test_a_sync_that_has_begun_does_not_copy_the_offsets_of_the_new_topic(broker, kafka, source):
    source.commit(3)
    mirror = Cutover(broker).create(kafka.gated)
    copy = mirror.add(source)
    with kafka.gated.hold("Fetch"):
        with kafka.gated.hold("ListGroups") as gate:
            gate.wait()
            recreate(source)
            source.commit(100)
            before = mirror.describe()["groups"]["at"]
        until(lambda: mirror.describe()["groups"]["at"] != before, "the end of the sync")
        assert copy.committed() == 3


def test_a_promotion_takes_neither_the_ends_nor_the_offsets_of_the_new_topic(broker, kafka, source):
    mirror, other = (
        Cutover(broker).create(kafka.gated, refresh_ms=NEVER_MS),
        Log(kafka, f"{source.name}-other").create(),
    )
    copy = mirror.add(source)
    mirror.add_and_forward(other).commit(0, source.name)
    mirror.forward(source)
    copy.commit(3)
    with kafka.gated.hold("Fetch"), kafka.gated.hold("DescribeConfigs"):
        recreate(source)
        source.commit(100)
        assert "re-created" in mirror.refusal(409, "promote", source, force=True, timeoutMs=500)
        mirror.ctl("remove", "--topics", source.name)
    mirror.wait_for_topic(source, state="STOPPED")
    assert mirror.promote(other, force=True)["groups"] == [source.name]
    assert copy.committed() == 3


def test_a_member_joins_again_before_it_commits_in_the_new_topic(broker, kafka, source):
    def join(member_id):
        metadata = struct.pack(">hih", 0, 1, len(copy.name)) + copy.name.encode() + bytes(4)
        fields = {"protocol_type": "consumer", "protocols": [{"name": "range", "metadata": metadata}]}
        fields |= {"session_timeout_ms": 300000, "rebalance_timeout_ms": 10000}
        joined = copy.call("JoinGroup", 3, group_id=copy.name, member_id=member_id, **fields)
        member = {"group_id": copy.name, "member_id": joined.member_id}
        assert copy.call("SyncGroup", 2, generation_id=joined.generation_id, **member).error_code == Error.NONE
        return member, joined.generation_id

    def commit_and_beat():
        topics = [{"name": copy.name, "partitions": [{"committed_offset": 121}]}]
        answer = copy.call("OffsetCommit", 9, topics=topics, generation_id_or_member_epoch=generation, **member)
        beat = copy.call("Heartbeat", 2, generation_id=generation, **member)
        return answer.topics[0].partitions[0].error_code, beat.error_code, source.committed()

    copy = Cutover(broker).create(kafka).add_and_forward(source)
    old = copy.metadata(12).topics[0]
    copy.committed()
    member, generation = join("")
    recreate(source)
    until(lambda: (t := copy.metadata(12).topics[0]).partitions and t.topic_id != old.topic_id, "the new topic")
    until(lambda: copy.offset() == 150, "its records")
    # librdkafka ignores a leader whose epoch has gone back.
    assert copy.metadata().topics[0].partitions[0].leader_epoch > old.partitions[0].leader_epoch
    assert commit_and_beat() == (Error.UNKNOWN_TOPIC_OR_PARTITION, Error.ILLEGAL_GENERATION, -1)
    member, generation = join(member["member_id"])
    assert commit_and_beat() == (Error.NONE, Error.NONE, 121)


@pytest.mark.parametrize("protocol", ["classic", pytest.param("consumer", marks=pytest.mark.soak)])
def test_a_group_with_a_member_on_each_cluster_skips_no_record_of_the_new_topic(broker, kafka, topic, protocol):
    def fill(prefix, count):
        producer = Producer(client_config(kafka.bootstrap))
        values = {f"{prefix}{p}-{n}".encode(): p for p in (0, 1) for n in range(count)}
        for value, partition in values.items():
            producer.produce(topic, value, partition=partition)
        assert producer.flush(DEADLINE) == 0
        return set(values)

    def poll():
        for member in members:
            read.update(message.value() for message in member.consume(1000, 0.02))
        return [len(member.assignment()) for member in members]

    source, read = Log(kafka, topic).create(2), set()
    mirror = Cutover(broker).create(kafka, refresh_ms=NEVER_MS)
    copy = mirror.add_and_forward(source)
    options = {"auto_offset_reset": "earliest", "group_protocol": protocol}
    options |= {"heartbeat_interval_ms": 100} if protocol == "classic" else {}
    # The direct member does not commit: a late retry of that would reach the new topic, on Kafka alone too.
    with (
        source.consumer(topic_metadata_refresh_interval_ms=200, **options) as direct,
        copy.consumer(enable_auto_commit=True, **options) as moved,
    ):
        members = direct, moved
        direct.subscribe([topic])
        until(lambda: poll() == [2, 0], "the direct member leads the group")
        moved.subscribe([topic])
        until(lambda: poll() == [1, 1], "a partition for each member")
        old = fill("old", 121)
        until(lambda: poll() and old <= read, "the old records")
        assert source.delete() == Error.NONE
        until(lambda: not poll()[0], "the direct member notices the deletion")
        source.create(2)
        new = fill("new", 150)
        # The consumer protocol assigns by topic id, which the moved member knows only once the mirror follows.
        until(lambda: poll() == [1, int(protocol == "classic")] and new & read, "the rebalance")
        assert 121 not in {source.committed(partition=p) for p in (0, 1)}
        mirror.ctl("update", "--config", "mirror.metadata.refresh.interval.ms=200")
        until(lambda: poll() and new <= read, "all new records")


def test_a_member_that_commits_after_each_record_keeps_its_partitions(broker, kafka, topic, monkeypatch):
    """One commit after another would take 20 seconds."""
    source = Log(kafka, topic).create().write(range(100))
    Cutover(broker).create(kafka.link).add_and_forward(source)
    monkeypatch.setattr(kafka.link, "delay", 0.1)
    got = commit_each(broker.bootstrap, topic, topic, 100, 200, session_timeout_ms=6000, heartbeat_interval_ms=500)
    assert (got.errors, got.offsets, source.committed()) == ([], list(range(1, 101)), 100)
