"""A real Pulsar opens a cursor with far more acknowledgement holes than it would store itself."""

import bulk
import pytest

TOPIC = "persistent://public/default/holes"


@pytest.mark.soak
def test_pulsar_reads_200_000_holes(peers, zookeeper, chroot, cluster_a, broker):
    with bulk.subscribe(broker.port, TOPIC) as consumer:
        ledger = bulk.publish(broker.port, TOPIC, 400_000)
        bulk.acknowledge(consumer, ledger, range(1, 400_000, 2))
    assert broker.restart().stats(TOPIC)["subscriptions"]["s"]["msgBacklog"] == 200_000
    assert broker.stop() == 0

    pulsar = peers.pulsar(zookeeper, chroot, cluster_a)
    try:
        with bulk.connect(pulsar.port) as connection:
            assert connection.ask("lookup", topic=TOPIC, request_id=1).error() is None
        with bulk.subscribe(pulsar.port, TOPIC) as consumer:
            assert consumer.ask("consumer_stats", consumer_id=0, request_id=2)["msg_backlog"] == 200_000
            consumer.send("flow", consumer_id=0, message_permits=200)
            assert [consumer.expect("message")["message_id"]["entry_id"] for _ in range(200)] == [*range(0, 400, 2)]
    finally:
        pulsar.kill()
