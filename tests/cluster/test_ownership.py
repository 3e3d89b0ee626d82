"""Brokers that start together, crash and freeze, on real ZooKeeper and BookKeeper."""

import json

import pulsar
import pytest
from brokers import Member
from deviations import Needed
from rawpulsar import Closed, Connection, publish
from security import connect
from waiting import wait_for

TOPIC = "persistent://public/default/t"
KEEP = "defaultRetentionTimeInMinutes=-1", "defaultRetentionSizeInMB=-1"
SHORT_SESSION = "metadataStoreSessionTimeoutMillis=4000"


@pytest.fixture
def stored(zookeeper, chroot):
    """Reads a node as JSON."""
    with zookeeper.client() as client:
        yield lambda path: json.loads(client.get(chroot + path)[0])


def payloads(broker):
    with connect(broker) as client:
        reader, found = client.create_reader(TOPIC, pulsar.MessageId.earliest), []
        while reader.has_message_available():
            found.append(reader.read_next(30000).data())
        return found


def test_brokers_that_start_together_form_one_cluster(brokers, zookeeper, stored):
    brokers.members += [brokers.enter_context(Member(brokers.folder / name)) for name in "abc"]
    zookeeper.freeze()
    for member in brokers.members:
        member.launch(*brokers.settings)
    zookeeper.thaw()
    for member in brokers.members:
        assert member.wait_ready(), member.log()
    assert {stored(f"/loadbalance/brokers/{m.id}")["oxbow"]["nodeId"] for m in brokers.members} == {0, 1, 2}
    owner = brokers.owner(TOPIC)
    record = stored(f"/service_unit_state/{brokers.bundle(TOPIC)}")
    assert (record["state"], record["dstBroker"], record["versionId"]) == ("Owned", owner.id, 2)
    assert stored("/loadbalance/extension/leader")["brokerId"] in {member.id for member in brokers.members}


def test_topics_of_a_killed_leader_are_taken_over(brokers, stored):
    (old,), (new,) = brokers.start(1, *KEEP, SHORT_SESSION), brokers.start(1, *KEEP)
    brokers.move(TOPIC, old)
    record = f"/service_unit_state/{brokers.bundle(TOPIC)}"
    publish(old, TOPIC, (b"before", None))
    old.kill()
    wait_for(lambda: stored(record)["dstBroker"] == new.id, "the takeover", 60, 0.1)
    assert payloads(new) == [b"before"]
    assert stored("/loadbalance/extension/leader")["brokerId"] == new.id
    assert new.must("GET", "ownership/moves").text.count("BrokerLost") >= 1


def test_owner_frozen_past_its_session_acknowledges_nothing_on_waking(brokers, stored):
    """Nobody loads the topic meanwhile, so the old owner's ledger is not fenced."""
    (new,) = brokers.start(1, *KEEP, Needed("topicPreloadDelaySeconds=-1", "a load would fence the ledger"))
    (old,) = brokers.start(1, *KEEP, SHORT_SESSION)
    brokers.move(TOPIC, old)
    record = f"/service_unit_state/{brokers.bundle(TOPIC)}"
    with Connection("127.0.0.1", old.port, timeout=60) as raw:
        raw.connect()
        assert raw.ask("producer", topic=TOPIC, producer_id=1, request_id=1).name == "producer_success"
        raw.send_message(1, 0, b"before")
        raw.expect("send_receipt")
        with old.frozen():
            wait_for(lambda: stored(record)["dstBroker"] == new.id, "the takeover", 60, 0.1)
            raw.send_message(1, 1, b"stale")
        with pytest.raises(Closed):
            raw.receive()
    wait_for(lambda: len(old.events("oxbowd.ready")) == 2, "the old owner joins again", 60)
    assert stored(record)["dstBroker"] == new.id
    assert payloads(new)[0] == b"before"


@pytest.mark.parametrize("resent, epoch, closed", [(990, 1, False), (5, 1, True), (5, 0, False)])
def test_resends_are_recognised_within_and_beyond_the_brief_scan(brokers, resent, epoch, closed):
    """After a crash, only the last seconds of a topic are read at first. This topic has ten."""

    def attach(client, epoch):
        client.send("producer", topic=TOPIC, producer_id=1, request_id=epoch, producer_name="raw", epoch=epoch)
        client.expect("producer_success")

    def send(client, numbers):
        for n in numbers:
            client.send_message(1, n, b"%d" % n, metadata={"publish_time": 10**12 + 10 * n})

    (owner,) = brokers.start(1, *KEEP)
    with Connection("127.0.0.1", owner.port, timeout=60) as client:
        client.connect()
        attach(client, 0)
        send(client, range(1000))
        ids = [client.expect("send_receipt")["message_id"] for _ in range(1000)]
    owner.kill()
    owner.start(*brokers.settings, *KEEP)
    with Connection("127.0.0.1", owner.port, timeout=60) as client:
        client.connect()
        attach(client, epoch)
        if closed:
            send(client, range(resent, resent + 3))
            client.expect("close_producer")
            attach(client, epoch + 1)
        send(client, range(resent, 1001))
        assert [client.expect("send_receipt")["message_id"] for _ in range(resent, 1001)][:-1] == ids[resent:]
    assert payloads(owner) == [b"%d" % n for n in range(1001)]
