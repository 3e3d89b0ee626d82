"""Real bookies that are gone for good: a whole ensemble of a living cluster, and a whole cluster after a move."""

import json

import pytest
from confluent_kafka import Producer, TopicPartition
from deviations import fixed_owners
from load import lines
from records import DEADLINE, assigned, client_config, create, read, write
from storage_moves import clusters, move, register
from aftermath import restart_without
from bookies import bookie_settings, post, set_rack
from waiting import wait_for

ONE_COPY = tuple(f"managedLedgerDefault{name}=1" for name in ("EnsembleSize", "WriteQuorum", "AckQuorum"))
LOST_OFFSETS = 2**36


def pin_namespace(broker, group):
    post(broker, "namespaces/public/default/persistence/bookieAffinity", bookkeeperAffinityGroupPrimary=group)


def commit_in_transaction(bootstrap, value, offset):
    """Writes one record to "k", and commits an offset for "group" with it."""
    producer = Producer(client_config(bootstrap, transactional_id="id"))
    producer.init_transactions(DEADLINE)
    with assigned(bootstrap, "k", 0, group_id="group") as consumer:
        producer.begin_transaction()
        producer.produce("k", value, partition=0)
        position = [TopicPartition("k", 0, offset)]
        producer.send_offsets_to_transaction(position, consumer.consumer_group_metadata(), DEADLINE)
        producer.commit_transaction(DEADLINE)
        assert consumer.committed([TopicPartition("k", 0)], DEADLINE)[0].offset == offset


def test_topics_serve_again_after_their_ensemble_is_given_up(brokers, cluster_a):
    doomed, *others = cluster_a.bookies
    members = brokers.start(
        2,
        *ONE_COPY,
        "metadataStoreSessionTimeoutMillis=6000",
        "defaultRetentionTimeInMinutes=-1",
        "defaultRetentionSizeInMB=-1",
        fixed_owners("a transfer would roll ledgers over"),
    )
    first = members[0]
    set_rack(first, doomed, "/r", "doomed")
    for bookie in others:
        set_rack(first, bookie, "/r", "living")
    pin_namespace(first, "living")
    first.must("PUT", "persistent/public/default/p")
    first.ctl("topics", "create-subscription", "p", "--subscription", "s")
    first.ctl("produce", "p", stdin=lines(range(10)), direct=True)
    create(first.bootstrap, "k", 1)
    write(first.bootstrap, "k", [{"value": b"kept"}])

    pin_namespace(first, "doomed")
    for topic in ("p", "k-partition-0"):
        first.ctl("topics", "unload", topic)
    for topic in ("p", "deleted"):
        first.ctl("produce", topic, stdin=lines(range(10, 20)), direct=True)
    first.ctl("consume", "p", "-s", "s", "-n", "5", direct=True)
    commit_in_transaction(first.bootstrap, b"lost", 1)
    pin_namespace(first, "living")
    for member in members:
        member.kill()
    doomed.stop()
    for member in members:
        member.start()

    assert "give-up" in first.ctl("topics", "stats", "p", status=1).output
    first.ctl("topics", "delete", "deleted", "--force")
    plan = json.loads(first.ctl("-o", "json", "bookie-clusters", "give-up", "default").stdout)
    assert {"data", "state"} <= {row["kind"] for row in plan["lost"]}
    first.ctl("topics", "stats", "p", status=1)
    assert "public/default/persistent/k-partition-0" in clusters(members[1], "give-up", "default", "--accept-loss")

    first.ctl("produce", "p", stdin=lines([20]), direct=True)
    assert first.ctl("consume", "p", direct=True).stdout == lines([*range(10), 20])
    assert first.ctl("topics", "stats", "p").stdout and " 0 are lost" in clusters(first, "give-up", "default")
    commit_in_transaction(first.bootstrap, b"new", 2)
    assert [(m.offset(), m.value()) for m in read(first.bootstrap, "k")] == [(0, b"kept"), (1 + LOST_OFFSETS, b"new")]

    doomed.start()
    first.ctl("topics", "unload", "p")
    assert first.ctl("consume", "p", direct=True).stdout == lines([*range(10), 20])


@pytest.mark.soak
@pytest.mark.parametrize("with_zookeeper", [False, True])
def test_a_cluster_that_dies_after_the_move_is_unregistered(
    zookeeper, chroot, cluster_a, cluster_b, new_broker, with_zookeeper
):
    broker = new_broker.start(*bookie_settings(zookeeper, chroot, cluster_b.uri))
    for topic in ("t", "deleted"):
        broker.ctl("produce", topic, stdin=lines(range(50)), direct=True)
    register(broker, "a", cluster_a.uri)
    move(broker, "a")
    cluster_b.kill()
    if with_zookeeper:
        cluster_b.zookeeper.kill()
    broker.ctl("topics", "delete", "deleted", "--force")
    clusters(broker, "safe-to-release", "default")
    clusters(broker, "unregister", "default")
    wait_for(lambda: broker.rest("GET", "brokers/health").status == 200, "health", DEADLINE)
    restart_without("default", broker)
    assert broker.ctl("consume", "t", direct=True).stdout == lines(range(50))
