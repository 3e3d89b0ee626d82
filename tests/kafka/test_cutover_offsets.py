"""An offset never passes between a topic and another one of its name, even before the mirror has noticed the change.

No round can notice it while DescribeConfigs is held.
"""

from concurrent.futures import ThreadPoolExecutor

import pytest
from cutover import Cutover
from mirroring import Log, until
from protocol import Connection, Error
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
        assert copy.committed() == -1


def test_a_commit_by_topic_id_cannot_be_overtaken_by_the_new_topic(broker, kafka, source):
    copy = Cutover(broker).create(kafka.gated, refresh_ms=NEVER_MS).add_and_forward(source)
    copy.commit(120)
    with ThreadPoolExecutor() as pool, kafka.gated.hold("DescribeConfigs"), kafka.gated.hold("OffsetCommit") as gate:
        errors = pool.submit(commit, copy, 121, 10, copy.metadata(12).topics[0].topic_id)
        gate.wait()
        recreate(source)
    assert (errors.result(), source.committed()) == ([Error.UNKNOWN_TOPIC_ID], -1)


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
