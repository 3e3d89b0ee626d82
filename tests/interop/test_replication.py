"""Oxbow as the target of Pulsar's geo-replication, with a replicator that is played frame by frame."""

import pytest
from oxbowd import SMALL
from python_client import payloads
from rawpulsar import dropped, stored
from replicator import Replicator
from rest import topic_path
from waiting import wait_for

DEDUPLICATION = "brokerDeduplicationEnabled=true"
OTHER_PREFIX = "geo.east-->west"


def ids(receipt):
    return receipt["sequence_id"], receipt.get("highest_sequence_id", 0)


@pytest.fixture
def broker(new_broker):
    return new_broker.start(*SMALL, DEDUPLICATION)


@pytest.mark.essential
@pytest.mark.parametrize("by_position", [True, False])
def test_a_producer_that_restarts_at_the_source_loses_nothing(broker, by_position):
    """The flag is missing when a broker that does not know it relays the sends during a transfer."""
    with Replicator(broker, by_position=by_position) as east:
        receipts = [east.copy(f"7:{i}", sequence_id=i % 10) for i in range(20)]
        assert [stored(receipt) for receipt in receipts] == [True] * 20
        assert [ids(receipt) for receipt in receipts] == [(7, i) if by_position else (i % 10, 0) for i in range(20)]
        assert east.features["supports_repl_dedup_by_lid_and_eid"]
    assert payloads(broker, "t", 20) == [b"7:%d" % i for i in range(20)]


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_each_source_has_a_position_that_survives_a_restart(broker, how):
    with Replicator(broker) as east, Replicator(broker, source="north") as north:
        assert stored(east.copy("7:9")) and stored(east.copy("8:1")) and stored(north.copy("2:5"))
    broker.restart(how)
    with Replicator(broker) as east, Replicator(broker, source="north") as north:
        assert dropped(east.copy("7:9")) and dropped(north.copy("2:5"))
        again = east.copy("8:1")
        assert dropped(again) and ids(again) == (8, 1)
        assert stored(east.copy("8:2")) and stored(north.copy("2:6"))
        local = east.ask("producer", topic="t", producer_id=2, request_id=2, producer_name="p")
        assert local["last_sequence_id"] == -1


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_a_rebuilt_source_starts_again_at_a_lower_position(broker, how):
    with Replicator(broker) as east:
        assert stored(east.copy("900:0"))
    broker.restart()
    with Replicator(broker) as east:
        assert stored(east.copy("3:0", publish_time=2000)) and stored(east.copy("3:1", publish_time=2000))
    broker.restart(how)
    with Replicator(broker) as east:
        assert dropped(east.copy("3:1", publish_time=2000)) and stored(east.copy("3:2", publish_time=2000))


def test_chunks_markers_and_copied_properties(broker):
    chunks = [{"uuid": "u", "num_chunks_from_msg": 2, "total_chunk_msg_size": 6, "chunk_id": i} for i in range(2)]
    with Replicator(broker) as east:
        assert stored(east.copy("7:0", **chunks[0])) and dropped(east.copy("7:0", **chunks[0]))
        assert stored(east.copy("7:1", **chunks[1]))
        for position in "7:2", "7:3":
            marker = east.copy(position, producer_name="pulsar.marker", marker_type=10)
            assert stored(marker) and ids(marker) == (0, -(1 << 63))
        dead_letter = east.copy("1:1", "7:4")
        assert stored(dead_letter) and ids(dead_letter) == (1, 1)


@pytest.mark.parametrize("deduplication", ["true", "false"])
def test_nothing_is_stored_beyond_a_refused_message(new_broker, deduplication):
    """A replicator takes a message below the position of its last receipt for stored, with or without deduplication."""
    broker = new_broker.start(*SMALL, f"brokerDeduplicationEnabled={deduplication}")
    broker.must("PUT", topic_path("t"))
    broker.must("POST", f"{topic_path('t')}/maxMessageSize", "1000")
    with Replicator(broker) as east:
        east.push("7:0", payload=bytes(2000))
        east.push("7:1", sequence_id=1)
        (line,) = wait_for(lambda: broker.events("replicator.halted"), "the error")
        assert "larger than" in line and east.ask("ping").name == "pong"
    broker.must("DELETE", f"{topic_path('t')}/maxMessageSize")
    with Replicator(broker) as east:
        assert stored(east.copy("7:0", payload=bytes(2000))) and stored(east.copy("7:1", sequence_id=1))


def test_a_source_with_another_replicator_prefix(broker):
    with Replicator(broker, name=OTHER_PREFIX) as east:
        east.push("7:0", crc=1)
        east.push("7:1")
        wait_for(lambda: broker.events("replicator.halted"), "the error")
    with Replicator(broker, name=OTHER_PREFIX) as east:
        receipts = [east.copy(f"7:{i}") for i in (0, 1, 1)]
        assert [stored(receipt) for receipt in receipts[:2]] == [True, True] and dropped(receipts[2])
        assert [ids(receipt) for receipt in receipts] == [(7, 0), (7, 1), (7, 1)]


def test_a_replicator_is_known_by_its_name_and_its_messages(shared_broker, topic):
    with Replicator(shared_broker, topic, name=OTHER_PREFIX) as east:
        assert ids(east.copy("7:3", sequence_id=5)) == (7, 3)
    with Replicator(shared_broker, topic, name="geo.east", by_position=False) as old:
        assert stored(old.copy(payload=b"m", producer_name="pulsar.marker", marker_type=10))
    with Replicator(shared_broker, topic, name="forwarder") as ordinary:
        assert ids(ordinary.copy("7:3", sequence_id=5)) == (5, 0)
    with Replicator(shared_broker, topic, name="orders-->billing") as ordinary:
        ordinary.send_message(1, 4, b"m")
        assert ids(ordinary.expect("send_receipt")) == (4, 0)
        assert ids(ordinary.copy("7:3", sequence_id=5)) == (5, 0)


def test_an_old_replicator_is_deduplicated_by_sequence_id(broker):
    with Replicator(broker, by_position=False) as east:
        first = east.copy(payload=b"a", sequence_id=5)
        assert stored(first) and ids(first) == (5, 0)
        assert dropped(east.copy(payload=b"a", sequence_id=5))
        assert stored(east.copy(payload=b"b", sequence_id=5, highest_sequence_id=6, num_messages_in_batch=2))


def test_receipts_without_deduplication(shared_broker, topic):
    with Replicator(shared_broker, topic) as east:
        assert ids(east.copy("7:3", sequence_id=5)) == (7, 3)
    with Replicator(shared_broker, f"non-persistent://public/default/{topic}") as east:
        assert ids(east.copy("7:3", sequence_id=5)) == (5, 0)
