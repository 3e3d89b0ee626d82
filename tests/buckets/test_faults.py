"""Brokers that are killed or frozen, and a bucket that fails, lose nothing that was acknowledged."""

import shutil

import pytest
from aftermath import load_everything
from bucket_proxy import FAULTS
from load import KafkaLoad, lines
from stores import DEADLINE, SETTINGS, Loads, on_both_in_soak, on_garage, storage, wait_until_repacked
from waiting import wait_for

PARTITION = "load-partition-0"


def assert_stored(broker, load):
    load_everything(broker)
    load.assert_stored(broker.bootstrap)


def wait_until_down(broker):
    def is_down():
        return [value for name, value in broker.metrics().items() if name.startswith("oxbow_bucket_up")] == [0]

    wait_for(is_down, "oxbow_bucket_up 0", DEADLINE, 0.1)


@on_garage
@pytest.mark.parametrize("kills", [2, pytest.param(20, marks=pytest.mark.soak)])
def test_scenario_02_and_04_a_killed_broker_loses_nothing(broker, bucket, proxy, kills):
    proxy.delays["PUT"] = 0.05  # most kills then come between an upload and its commit
    with KafkaLoad(broker.bootstrap, "load") as load:
        for n in range(kills):
            load.advance()
            broker.ctl("produce", "numbers", stdin=lines(range(100 * n, 100 * n + 100)))
            broker.restart("kill")
        load.advance()
    wait_until_repacked(bucket)
    assert_stored(broker.restart("kill"), load)
    assert broker.ctl("consume", "numbers").stdout == lines(range(100 * kills))


@on_both_in_soak
def test_scenario_04_brokers_of_a_cluster_need_no_data_folder(brokers, bucket):
    first, second = brokers.start(2)
    with KafkaLoad(f"{first.bootstrap},{second.bootstrap}", "load") as load:
        for destination in (second, first):
            load.advance()
            brokers.move(PARTITION, destination)
        load.advance()
        shutil.rmtree(first.kill().data)
        load.advance()
        first.ready_seconds = DEADLINE
        brokers.move(PARTITION, first.start())
        load.advance()
    wait_until_repacked(bucket)
    brokers.stop()
    for member in (first, second):
        shutil.rmtree(member.data)
    assert_stored(first.start(), load)


@pytest.mark.soak
@on_garage
def test_scenario_02_and_05_a_frozen_owner_is_fenced_without_conditional_requests(brokers, bucket, proxy):
    first, second = brokers.start(2)
    with KafkaLoad(f"{first.bootstrap},{second.bootstrap}", "load") as load:
        load.advance()
        brokers.move(PARTITION, second)
        proxy.delays["PUT"] = 0.2
        load.advance()
        with second.frozen():
            wait_for(lambda: second.id not in first.must("GET", "brokers").json(), "the end of its session", DEADLINE)
            first.ctl("produce", "numbers", stdin="1\n")
            wait_for(lambda: brokers.owner(PARTITION) is first, "the takeover", DEADLINE)
            wait_until_repacked(bucket)
        load.advance()
    brokers.stop()
    assert_stored(first.start(), load)


@pytest.mark.parametrize("rounds", [1, pytest.param(10, marks=pytest.mark.soak)])
def test_scenario_08_a_third_of_the_requests_fail(broker, bucket, proxy, rounds):
    with proxy.faults(0.3), KafkaLoad(broker.bootstrap, "load") as load:
        wait_for(lambda: set(proxy.injected) >= set(FAULTS) - {"garbage"}, "every fault", DEADLINE)
        for _ in range(rounds):
            load.advance()
            broker.ready_seconds = DEADLINE
            broker.restart("kill")
        load.advance()
    wait_until_repacked(bucket)
    assert_stored(broker.restart(), load)


def test_scenario_08_a_start_outlasts_listings_that_are_not_xml(broker, proxy):
    broker.ctl("produce", "numbers", stdin=lines(range(100)))
    broker.kill()
    with proxy.faults(1, "garbage"):
        broker.launch()
        wait_for(lambda: proxy.injected["garbage"] >= 3, "three listings", DEADLINE)
    assert broker.wait_ready(), broker.log()
    assert broker.ctl("consume", "numbers").stdout == lines(range(100))


@pytest.mark.parametrize("silent", [False, pytest.param(True, marks=pytest.mark.soak)], ids=["resets", "silence"])
def test_scenario_09_an_outage_holds_up_only_the_topics_in_the_bucket(new_broker, uri, proxy, silent):
    broker = new_broker.start(*SETTINGS)
    storage(broker, "register", "cloud", "--uri", uri)
    storage(broker, "set-target", "public/default", "--target", "cloud")
    broker.ctl("namespaces", "create", "public/fast")
    with Loads(broker) as loads, proxy.outage(silent):
        wait_until_down(broker)
        receipts = len(loads.pulsar.receipts)
        broker.ctl("produce", "public/fast/t", stdin=lines(range(100)))
        assert broker.ctl("consume", "public/fast/t").stdout == lines(range(100))
        assert len(loads.pulsar.receipts) == receipts < loads.pulsar.sent
    broker.restart()
    loads.assert_stored()


@pytest.mark.soak
@pytest.mark.parametrize("silent", [False, True], ids=["resets", "silence"])
def test_scenario_09_writes_are_switched_away_from_a_bucket_that_is_down(broker, proxy, silent):
    storage(broker, "register", "disk", "--uri", f"embedded:{broker.folder}/disk")
    with Loads(broker) as loads:
        with proxy.outage(silent):
            wait_until_down(broker)
            storage(broker, "switch", "disk")
            wanted = loads.pulsar.sent + 100
            wait_for(lambda: len(loads.pulsar.receipts) > wanted, "receipts", DEADLINE)
    broker.restart()
    loads.assert_stored()


@pytest.mark.parametrize("silent", [pytest.param(False, marks=pytest.mark.soak), True], ids=["resets", "silence"])
def test_a_broker_stops_while_its_bucket_is_down(broker, proxy, silent):
    with KafkaLoad(broker.bootstrap, "load") as load:
        load.advance()
        with proxy.outage(silent):
            wait_until_down(broker)
            broker.stop()
        broker.start()
        load.advance()
    assert_stored(broker.restart(), load)
