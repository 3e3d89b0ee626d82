"""ShareFetch and ShareAcknowledge as raw requests, and the delivery state through the moves of one broker."""

import time

import pytest
from admin_requests import COMPACTED
from aftermath import restart_without
from client_quotas import quota
from kafka_security import acl
from moving import Operator
from protocol import Error
from records import read
from rest import topic_path
from share_requests import ACCEPT, REJECT, RELEASE, RENEW, Member, Queue, make_holes
from transactor import Transactor
from waiting import wait_for

from oxbowd import SMALL


@pytest.fixture
def queue(server, topic):
    with Queue(server, topic) as opened:
        yield opened


def test_batch_size_divides_the_acquired_records_between_batches(queue):
    member = queue.member()
    queue.write(10, batch=2)
    partitions = wait_for(lambda: [p for p in member.poll(batch_size=3) if p.acquired_records], "a delivery", 60)
    assert [(r.first_offset, r.last_offset) for r in partitions[0].acquired_records] == [(0, 3), (4, 7), (8, 9)]


def test_members_share_a_batch_and_acknowledge_only_their_own_records(queue):
    first, second = queue.member(), queue.member(version=1)
    queue.write(20, batch=10)
    assert first.take(count=3, exact=True) == [(0, 2, 1)]
    assert second.take(count=3) == [(3, 9, 1)]
    assert first.acknowledge((2, 3, ACCEPT)) == Error.INVALID_RECORD_STATE
    assert first.acknowledge((0, 2, ACCEPT, ACCEPT, RELEASE)) == Error.NONE
    assert first.acknowledge((0, 1, ACCEPT)) == Error.NONE
    assert second.acknowledge((3, 9, ACCEPT)) == Error.NONE
    assert second.acknowledge((3, 9, ACCEPT)) == Error.INVALID_RECORD_STATE  # it is not below the start yet
    assert first.take_up_to(19) == [(2, 2, 2), (10, 19, 1)]


def test_a_released_record_returns_until_the_limit(queue):
    member = queue.member()
    queue.write(3)
    assert member.take() == [(0, 2, 1)]
    assert member.acknowledge((0, 2, ACCEPT, RELEASE, REJECT)) == Error.NONE
    for count in range(2, 6):
        assert member.take() == [(1, 1, count)]
        assert member.acknowledge((1, 1, RELEASE)) == Error.NONE
    queue.write(1)
    assert member.take() == [(3, 3, 1)]


def test_epochs_and_bad_requests(queue):
    member = queue.member()
    queue.write(4)
    assert member.acknowledge() == Error.INVALID_SHARE_SESSION_EPOCH
    assert member.acknowledge(share_session_epoch=1) == Error.SHARE_SESSION_NOT_FOUND
    assert member.call("ShareFetch", (0, 0, ACCEPT)).error_code == Error.INVALID_REQUEST
    assert member.call("ShareFetch", member_id="").error_code == Error.INVALID_REQUEST
    assert member.take() == [(0, 3, 1)]
    assert member.acknowledge(share_session_epoch=999) == Error.INVALID_SHARE_SESSION_EPOCH
    assert member.call("ShareAcknowledge", share_session_epoch=999).acquisition_lock_timeout_ms == 0
    for bad in [(1, 0, ACCEPT)], [(0, 0)], [(0, 2, 1, 1)], [(0, 0, 5)], [(0, 0, RENEW)], [(0, 2, 1), (1, 3, 1)]:
        assert member.acknowledge(*bad) == Error.INVALID_REQUEST, bad
    member.epoch = 0  # a new session keeps the records
    assert member.fetch() == []
    assert member.acknowledge((0, 1, ACCEPT), share_session_epoch=-1) == Error.NONE
    assert member.acknowledge() == Error.SHARE_SESSION_NOT_FOUND
    assert queue.member().take() == [(2, 3, 2)]


def test_a_closed_connection_releases_its_records(server, topic):
    with Queue(server, topic, record_lock_duration_ms=60000, renew_acknowledge_enable="false") as queue:
        first, second = queue.member(), queue.member()
        queue.write(2)
        assert first.take() == [(0, 1, 1)]
        assert first.acknowledge((0, 1, RENEW), is_renew_ack=True) == Error.INVALID_RECORD_STATE
        first.connection.close()
        assert wait_for(second.fetch, "the records, before their lock ends", 40) == [(0, 1, 2)]


@pytest.mark.soak
def test_a_lock_ends_unless_it_is_renewed(server, topic):
    with Queue(server, topic, record_lock_duration_ms=15000) as queue:
        first, second = queue.member(), queue.member()
        queue.write(2)
        assert first.take() == [(0, 1, 1)]

        def renew_and_fetch():
            assert first.acknowledge((1, 1, RENEW), is_renew_ack=True) == Error.NONE
            return second.fetch()

        assert wait_for(renew_and_fetch, "the end of the lock", 60) == [(0, 0, 2)]
        assert first.acknowledge((0, 0, ACCEPT)) == Error.INVALID_RECORD_STATE
        assert first.acknowledge((1, 1, ACCEPT)) == Error.NONE


def test_one_held_record_stops_the_partition_at_the_end_of_the_window(server, topic):
    with Queue(server, topic, partition_max_record_locks=100) as queue:
        slow, quick = queue.member(), queue.member()
        queue.write(150, batch=10)
        assert slow.take(count=1, exact=True) == [(0, 0, 1)]
        assert quick.take_up_to(99) == [(1, 99, 1)]
        assert quick.acknowledge((1, 14, ACCEPT), (15, 15, RELEASE), (16, 99, ACCEPT)) == Error.NONE
        assert quick.take(max_bytes=200) == [(15, 15, 2)]  # a read that is shorter than the window
        assert quick.fetch((15, 15, ACCEPT)) == []
        assert slow.acknowledge((0, 0, ACCEPT)) == Error.NONE
        assert quick.take_up_to(149) == [(100, 149, 1)]


def test_delete_records_passes_acquired_and_available_records(queue):
    member = queue.member()
    queue.write(15, batch=5)
    assert member.take(count=5) == [(0, 4, 1)]
    topics = [{"name": queue.name, "partitions": [{"offset": 12}]}]
    assert (
        queue.admin.call("DeleteRecords", 2, topics=topics, timeout_ms=60000).topics[0].partitions[0].low_watermark
        == 12
    )
    is_oxbow = hasattr(queue.server, "ctl")  # Kafka also delivers the deleted part of the batch
    assert member.take() == [(12 if is_oxbow else 10, 14, 1)]
    assert member.acknowledge((0, 4, RELEASE)) == Error.NONE
    assert member.fetch() == []


def test_compaction_removes_acquired_and_available_records(server, topic):
    with Queue(server, topic, topic_configs=COMPACTED, record_lock_duration_ms=60000) as queue:
        member = queue.member()
        queue.write(1, key="k")
        assert member.take() == [(0, 0, 1)]
        queue.write(3, batch=1, key="k")
        queue.write(1, key="rolls the segment", timestamp=int(time.time() + 5) * 1000)
        wait_for(lambda: [m.offset() for m in read(server.bootstrap, topic)] == [3, 4], "compaction", 60, 0.2)
        assert member.acknowledge((0, 0, RELEASE)) == Error.NONE
        assert member.take_up_to(4) == [(3, 4, 1)]
        assert member.fetch((3, 4, ACCEPT)) == []


@pytest.mark.parametrize("level", ["read_committed", "read_uncommitted"])
def test_open_and_aborted_transactions(server, topic, level):
    with Queue(server, topic, isolation_level=level) as queue:
        member, producer = queue.member(), Transactor(queue.admin, topic, 2)

        def take_records(last):
            """Markers have the odd offsets. Kafka hands them out too, and clients answer with a gap."""
            return [n for a, b, _ in member.take_up_to(last) for n in range(a, b + 1) if n % 2 == 0]

        assert not producer.init()
        for commit in (False, True, False, True):
            assert not producer.write(b"v") and not producer.end(commit)
        assert not producer.write(b"open")
        if level == "read_uncommitted":
            assert take_records(8) == [0, 2, 4, 6, 8]
        else:
            assert take_records(6) == [2, 6] and member.fetch() == []
        assert not producer.end(False) and not producer.write(b"v") and not producer.end(True)
        assert take_records(10) == [10]


def test_partitions_take_turns_until_they_are_forgotten(server, topic):
    with Queue(server, topic, partitions=3) as queue:
        member = queue.member()
        for partition in range(3):
            queue.write(100, partition=partition)

        def served(**fields):
            polls = [member.poll(count=1, exact=True, **fields) for _ in range(20)]
            return {p.partition_index for partitions in polls for p in partitions if p.acquired_records}

        assert served() == {0, 1, 2}
        assert served(forgotten_topics_data=[{"topic_id": queue.topic_id, "partitions": [1]}]) == {0, 2}


def test_a_throttled_member_gets_no_records_but_can_acknowledge(shared_broker, topic):
    with Queue(shared_broker, topic) as queue, quota(queue.admin, {"client-id": topic}, consumer_byte_rate=1000):
        member = queue.member()
        member.connection.client_id = topic.encode()
        queue.write(2, batch=1, value=bytes(200_000))
        assert member.take() == [(0, 0, 1)]
        response = member.call("ShareFetch", (0, 0, RELEASE), max_records=10)
        assert response.throttle_time_ms > 0 and not response.responses[0].partitions[0].acquired_records
        assert queue.member().take_up_to(1) == [(0, 0, 2), (1, 1, 1)]


def test_a_session_ends_its_deliveries_with_its_permission(secured, admin, topic):
    with Queue(secured, topic, connect=lambda: secured.connect("admin")) as queue, secured.connect("alice") as alice:
        member, on_group = Member(queue, alice), acl("alice", "READ", "group", topic)
        admin.set_acls(on_group, acl("alice", "READ", "topic", topic))
        assert member.fetch() == []
        admin.set_acls(on_group)
        assert [p.error_code for p in member.poll()] == [Error.TOPIC_AUTHORIZATION_FAILED]
        assert member.acknowledge((0, 0, ACCEPT)) == Error.TOPIC_AUTHORIZATION_FAILED


def test_holes_survive_a_kill_a_restart_and_a_storage_switch(broker, tmp_path):
    with Queue(broker, "jobs") as queue:
        left = make_holes(queue, queue.member())
        for how in ("kill", "stop"):
            broker.restart(how)
            member = queue.member()
            assert member.take_up_to(9) == left
        assert broker.rest("GET", f"{topic_path('jobs-partition-0')}/subscriptions").json() == []
        assert member.acknowledge((6, 6, ACCEPT)) == Error.NONE
        operator = Operator(broker)
        old = operator.active()
        operator.register("two", tmp_path / "two")
        operator.switch("two")
        assert member.acknowledge((9, 9, ACCEPT)) == Error.NONE
        operator.move_data("two")
        operator.cleanup()
        wait_for(lambda: operator.ask("GET", f"/safe-to-release/{old}")["safe"], "the old store empty", 60, 0.1)
        broker.restart("kill")
        restart_without(old, broker)
        assert queue.member().take_up_to(8) == [*left[:2], (7, 8, 1)]


@pytest.mark.parametrize("how", ["kill", "stop"])
def test_a_restore_of_old_metadata_keeps_the_state(broker, how):
    metadata = broker.data / "metadata/data.mdb"
    with Queue(broker, "jobs") as queue:
        broker.stop()
        backup = metadata.read_bytes()
        broker.start()
        left = make_holes(queue, queue.member())
        getattr(broker, how)()
        metadata.write_bytes(backup)
        broker.restore_metadata(settings=SMALL)
        broker.start()
        assert queue.member().take_up_to(9) == left


def test_the_longest_group_id_fits_the_stores(broker):
    with Queue(broker, "jobs") as queue:
        queue.write(2)
        queue.name = "/ж%" * 250
        topics = [{"topic_name": "jobs", "partitions": [{}]}]
        assert not queue.admin.call("AlterShareGroupOffsets", 0, group_id=queue.name, topics=topics).error_code
        member = queue.member()
        assert member.take() == [(0, 1, 1)] and member.acknowledge((1, 1, ACCEPT)) == Error.NONE
        broker.restart("kill")
        assert queue.member().take() == [(0, 0, 1)]


@pytest.mark.soak
def test_one_user_cannot_fill_the_sessions_with_partitions(broker):
    with Queue(broker, "jobs") as queue:
        greedy = queue.member()
        topics = [{"topic_id": queue.topic_id, "partitions": [{"partition_index": i} for i in range(200_000)]}]
        assert greedy.call("ShareFetch", topics=topics).error_code == Error.NONE
        assert Member(queue, greedy.connection).call("ShareFetch").error_code == Error.SHARE_SESSION_LIMIT_REACHED
        queue.write(1)
        assert queue.member().take() == [(0, 0, 1)]
