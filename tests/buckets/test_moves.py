"""Streams move to a bucket and back while clients of both protocols run."""

import pytest
from aftermath import restart_without
from moving import Operator
from stores import SETTINGS, Loads, on_both_in_soak, storage
from test_switch import empty, move


@on_both_in_soak
def test_scenario_13_a_round_trip_under_load(new_broker, uri):
    broker = new_broker.start(*SETTINGS)
    with Loads(broker) as loads:
        storage(broker, "register", "cloud", "--uri", uri)
        for source, target in (("default", "cloud"), ("cloud", "default")):
            move(broker, target)
            empty(broker, source)
            loads.advance()
    restart_without("cloud", broker)
    loads.assert_stored()


def test_the_bucket_alone_holds_what_was_moved_there(new_broker, uri):
    broker = new_broker.start(*SETTINGS)
    with Loads(broker) as loads:
        storage(broker, "register", "cloud", "--uri", uri)
        move(broker, "cloud")
        empty(broker, "default")
    storage(broker, "unregister", "default")
    assert broker.stop() == 0
    (broker.data / "store").rename(broker.folder / "retired")
    restart_without("default", broker.start())
    loads.assert_stored()


def test_scenario_13_a_namespace_moves_to_the_bucket_and_back(new_broker, uri):
    broker = new_broker.start(*SETTINGS)
    with Loads(broker) as loads:
        storage(broker, "register", "cloud", "--uri", uri)
        storage(broker, "set-target", "public/default", "--target", "cloud")
        storage(broker, "move-data", "cloud", "--wait")
        loads.advance()
        assert Operator(broker).place("cloud")["dataLedgers"] >= 2 * (1 + loads.kafka.PARTITIONS)
        storage(broker, "remove-target", "public/default")
        storage(broker, "move-data", "default", "--wait")
        empty(broker, "cloud")
    restart_without("cloud", broker)
    loads.assert_stored()


@pytest.mark.soak
def test_scenario_13_a_cluster_moves_from_bookkeeper_to_the_bucket_and_back(peers, zookeeper, new_broker, uri):
    bookies = peers.bookkeeper(zookeeper, "bookies", 3)
    broker = new_broker.start(*SETTINGS, f"metadataStoreUrl=zk:{zookeeper.address}/moving", f"storageUrl={bookies.uri}")
    with Loads(broker) as loads:
        storage(broker, "register", "cloud", "--uri", uri)
        for source, target in (("default", "cloud"), ("cloud", "default")):
            move(broker, target)
            empty(broker, source)
            loads.advance()
    restart_without("cloud", broker)
    loads.assert_stored()
    assert broker.stop() == 0
    bookies.kill()
