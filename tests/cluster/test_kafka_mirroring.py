"""A mirror on two brokers and BookKeeper, while its partitions and coordinators move and its storage is switched."""

import pytest
from confluent_kafka import TopicPartition
from cutover import Cutover
from deviations import fixed_owners
from mirroring import Log, Mirror, SourceLinks, converge, until
from protocol import Connection, Error
from records import DEADLINE
from share_requests import ACCEPT, Queue, make_holes
from storage_moves import move, register
from transactor import Transactor


@pytest.fixture(autouse=True)
def source_links(monkeypatch):
    """Mirrors reach their sources through delayed links."""
    with SourceLinks() as links:
        monkeypatch.setattr(Mirror, "links", links)
        yield


def test_mirroring_continues_through_transfers_and_a_storage_switch(brokers, cluster_b, new_broker):
    def advance():
        end = source.write(range(200), batch_num_messages=10, enable_idempotence=True).offset()
        until(lambda: copy.offset() == end, "the new records")

    first, second = brokers.start(2)
    source = Log(new_broker.start(), "t").create(3)
    copy = Mirror(first).create(source, refresh_ms=3000).add(source)
    for leaving in (first, second):
        assert leaving.ctl("brokers", "drain", leaving.id).returncode == 0
        advance()
        assert leaving.ctl("brokers", "drain", leaving.id, "--wait").returncode == 0
        assert leaving.ctl("brokers", "undrain", leaving.id).returncode == 0
    brokers.move("t-partition-0", second)
    advance()
    register(first, "b", cluster_b.uri)
    move(first, "b")
    advance()
    converge(source, copy)
    groups = "abcdefghijklmnop"  # one in each state log
    for group in groups:
        source.commit(1, group)
    for member in (first, second):
        assert "equal" in Mirror(member).ctl("verify")
        Mirror(member).ctl("ready", "--watch", 0)
        assert Mirror(member).describe()["topicCount"] == 1
    Mirror(second).fail_over()
    assert {copy.committed(group) for group in groups} == {1}
    assert copy.write(["ours"]).offset() == source.offset() + 1


@pytest.mark.soak
@pytest.mark.parametrize("owner", [0, 1])
def test_a_share_group_moves_to_two_brokers_and_back(brokers, new_broker, owner):
    members = brokers.start(2, fixed_owners("raw requests go to the owner"))
    with Queue(new_broker.start(), "t", 20) as queue:
        unfinished, source = make_holes(queue, queue.member()), Log(new_broker, "t")
        topics = [{"topic_name": "t", "partitions": [{"partition_index": 0, "start_offset": 4}]}]
        for group in "abcdefghijklmnop":  # one in each state log
            assert not source.call("AlterShareGroupOffsets", 0, group_id=group, topics=topics).error_code
        mirror = Mirror(members[0]).create(source, refresh_ms=3000)
        copy, queue.partitions = mirror.add(source), 1
        brokers.move("t-partition-0", members[owner])
        moved = queue.member(members[owner])
        assert moved.take_up_to(9) == unfinished and moved.acknowledge((1, 1, ACCEPT)) == Error.NONE
        mirror.fail_over()
        for group in "abcdefghijklmnop":
            assert queue.member(members[owner]).take(group_id=group) == [(4, 9, 1)]
        Mirror(new_broker, "back").create(copy, refresh_ms=3000).add(copy)
        assert queue.member().take_up_to(9) == unfinished[1:]


def test_a_consumer_goes_back_to_a_cut_on_another_leader(brokers, new_broker):
    first, second = brokers.start(2)
    source, mirror = Log(new_broker.start(), "t").create().write(range(5)), Mirror(first)
    copy = mirror.create(source).add(source)
    mirror.fail_over()
    brokers.move("t-partition-0", first)
    source.write(range(5, 20))
    with copy.write(range(100, 105)).consumer(auto_offset_reset="latest") as consumer:
        consumer.assign([TopicPartition("t", 0, 0)])
        assert len(consumer.consume(10, DEADLINE)) == 10
        consumer.pause(consumer.assignment())
        brokers.move("t-partition-0", second)
        converge(source, mirror.add(source, "--truncate"))
        consumer.resume(consumer.assignment())
        assert [int(message.value()) for message in consumer.consume(15, DEADLINE)] == [*range(5, 20)]


@pytest.mark.soak
@pytest.mark.parametrize("fault", ["transfer", "kill"])
def test_the_offsets_of_a_relayed_transaction_outlast_their_coordinator(brokers, new_broker, fault):
    def coordinator(key, key_type):
        def found():
            node = Log(first, "t").call("FindCoordinator", 2, key=key, key_type=key_type)
            return not node.error_code and f"{node.host}:{node.port}"

        return Connection(until(found, "a coordinator"))

    first, second = brokers.start(2, fixed_owners("raw requests go to the owner"))
    source = Log(new_broker.start(), "t").create().write(range(5))
    mirror = Cutover(first).create(source, refresh_ms=600000)
    copy = mirror.add(source)
    mirror.ctl("forward", "--all-topics", "--transactional-ids", "t")
    with coordinator("t", 1) as connection:
        producer = Transactor(connection, "t", 2)
        assert producer.init() == Error.NONE
    group_log = f"__consumer_offsets-partition-{ord('g') % 16}"
    copy.committed("g")
    brokers.move(group_log, second if fault == "kill" else first)
    with coordinator("g", 0) as producer.connection:
        assert producer.send_offset("g", 3) == Error.NONE

    if fault == "kill":
        second.restart("kill")
    else:
        brokers.move(group_log, second)
    mirror.describe()
    mirror.settle()
    with coordinator("t", 1) as producer.connection:
        assert producer.end(True) == Error.NONE
    new_broker.stop()
    mirror.fail_over()
    assert copy.committed("g") == 3
