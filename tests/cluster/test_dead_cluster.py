"""The new BookKeeper cluster dies after a move, and brokers disagree with the registry about the active cluster."""

import pytest
from bookies import SETTINGS
from moving import Operator
from records import DEADLINE, values, write
from storage_moves import clusters, move, register
from waiting import wait_for

VALUES = [b"record-%02d" % number for number in range(50)]
PARTITION = "orders-partition-0"


def fill(broker, topic):
    write(broker.bootstrap, topic, ({"value": value} for value in VALUES))


def status_of(broker):
    return Operator(broker).ask("GET", "/status")


def test_a_second_broker_follows_the_recorded_cluster(brokers, cluster_b):
    (first,) = brokers.start(1)
    register(first, "new", cluster_b.uri)
    (second,) = brokers.start(1, "bookieClusterSwitch.currentClusterName=new")
    for broker in (first, second):
        assert broker.metrics()['bookie_cluster_active{cluster="default"}'] == 1
        assert broker.metrics()['bookie_cluster_active{cluster="new"}'] == 0
    assert second.events("storage.current.ignored")
    assert "is active" in second.ctl("bookie-clusters", "unregister", "default", status=None).stderr


@pytest.mark.parametrize("zookeeper_dies", [False, pytest.param(True, marks=pytest.mark.soak)])
def test_rollback_from_dead_bookies_serves_the_copies(brokers, cluster_b, zookeeper_dies):
    first, second = brokers.start(2, *SETTINGS, "managedLedgerCacheSizeMB=0")
    fill(first, "orders")
    register(first, "new", cluster_b.uri)
    move(first, "new")
    brokers.move(PARTITION, second if brokers.owner(PARTITION) is first else first)  # no ledger stays open
    assert values(first, "orders") == VALUES
    cluster_b.kill()
    if zookeeper_dies:
        cluster_b.zookeeper.kill()
    wait_for(lambda: "rollback" in first.rest("GET", "brokers/health").text, "failing health", DEADLINE, 0.2)
    for broker in (first, second):
        clusters(broker, "rollback", "--wait")
        assert (status_of(broker)["active"], status_of(broker)["epoch"]) == ("default", 2)
    assert values(first, "orders") == VALUES
    assert brokers.owner(PARTITION).events("ledger.copy.serving")
    fill(first, "orders")
    brokers.move(PARTITION, second if brokers.owner(PARTITION) is first else first)
    assert values(first, "orders") == VALUES + VALUES


@pytest.mark.soak
def test_brokers_start_without_the_new_cluster_and_roll_back(brokers, cluster_b):
    first, second = brokers.start(2, *SETTINGS)
    register(first, "new", cluster_b.uri)
    move(first, "new")
    cluster_b.kill().zookeeper.kill()
    for broker in (first, second):
        broker.restart()
        assert broker.rest("GET", "brokers/health").status == 503
    clusters(second, "rollback", "--wait")
    for broker in (first, second):
        wait_for(lambda broker=broker: broker.rest("GET", "brokers/health").status == 200, "health", DEADLINE, 0.2)
    fill(first, "orders")
    assert values(second, "orders") == VALUES
