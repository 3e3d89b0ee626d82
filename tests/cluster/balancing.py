"""Scenarios of the balancer that must hold on every metadata store, and their traffic."""

import contextlib
import threading

import pulsar
from deviations import fixed_owners
from waiting import wait_for

QUICK = (
    "statsUpdateFrequencyInSecs=1",
    "loadBalancerReportUpdateMinIntervalMillis=100",
    "loadBalancerSheddingIntervalMinutes=0.003",
    "loadBalancerSplitIntervalMinutes=0.003",
)
PLANS_ONLY = fixed_owners("the test reads plans before they are carried out")
TOPICS = [f"order-{n}" for n in range(12)]


@contextlib.contextmanager
def traffic(broker, size=1000, topics=TOPICS):
    """Publishes equally to all topics. Every send must succeed."""
    client, stop, results = pulsar.Client(broker.url), threading.Event(), set()
    producers = [client.create_producer(topic) for topic in topics]

    def publish():
        while not stop.wait(0.1):
            for producer in producers:
                producer.send_async(bytes(size), lambda result, _: results.add(result))

    thread = threading.Thread(target=publish)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
        for producer in producers:
            producer.flush()
        client.close()
    assert results == {pulsar.Result.Ok}


def moves(broker):
    return broker.must("GET", "ownership/moves").json()


def assert_hot_broker_sheds(brokers):
    settings = *QUICK, "loadBalancerOverrideBrokerNicSpeedGbps=0.001", PLANS_ONLY
    (hot,) = brokers.start(1, *settings)
    with traffic(hot, 4000, TOPICS[:3]):  # in three bundles, and too few to be shared by their number
        (new,) = brokers.start(1, *settings)
        wait_for(
            lambda: f"from {hot.id} to {new.id}" in new.ctl("brokers", "balance", "--plan", status=None).stdout,
            "plan",
            60,
            0.3,
        )
        assert moves(hot) == []

        hot.must("POST", "brokers/configuration/loadBalancerSheddingEnabled/true")
        wait_for(lambda: moves(hot), "a move", 60, 0.1)
        assert "cycles=4" in hot.log()
        assert moves(hot)[0]["reason"] in ("Overloaded", "Underloaded")
        assert {brokers.owner(topic) for topic in TOPICS[:3]} == {hot, new}
        assert {b["skipped"] for b in hot.must("GET", "ownership/balance").json()["brokers"]} == {"CoolDown"}


def assert_large_bundles_split(brokers):
    (broker,) = brokers.start(
        1, *QUICK, "loadBalancerNamespaceBundleMaxTopics=1", "loadBalancerNamespaceMaximumBundles=6"
    )
    with traffic(broker):
        wait_for(lambda: len(moves(broker)) >= 2, "two splits", 60, 0.1)
        wait_for(
            lambda: broker.rest("PUT", "namespaces/public/default/HOT/split").status == 204, "a hot bundle", 60, 0.2
        )
    assert [move["reason"] for move in moves(broker)[:2]] == ["BundleTooLarge"] * 2
    assert broker.must("GET", "namespaces/public/default/bundles").json()["numBundles"] == 7
