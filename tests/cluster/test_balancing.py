"""The load balancer on real brokers: shedding, splitting and placement policies."""

import json
import time

import pytest
from balancing import PLANS_ONLY, QUICK, TOPICS, assert_hot_broker_sheds, assert_large_bundles_split, moves, traffic
from deviations import Needed
from waiting import wait_for

NO_SPLITS_YET = Needed("loadBalancerAutoBundleSplitEnabled=false", "the test switches them on")


def owners(brokers, namespace):
    return {brokers.owner(f"persistent://{namespace}/{topic}") for topic in TOPICS}


def test_hot_broker_sheds_to_a_new_one_after_three_cycles(brokers):
    assert_hot_broker_sheds(brokers)


def test_large_bundles_are_split_up_to_the_maximum(brokers):
    assert_large_bundles_split(brokers)


def test_isolation_policy_reserves_brokers_and_fails_over(brokers):
    shared, primary, secondary = brokers.start(3, *QUICK)
    shared.must("PUT", "namespaces/public/vip")
    assert len(owners(brokers, "public/default")) == 3
    assert len(owners(brokers, "public/vip")) > 1  # ties are broken at random, so it may miss a broker
    failover = {"policy_type": "min_available", "parameters": {"min_limit": "1", "usage_threshold": "80"}}
    policy = {"namespaces": ["public/v.*"], "primary": [primary.id], "secondary": [secondary.id]}
    shared.must(
        "POST",
        "clusters/standalone/namespaceIsolationPolicies/p",
        json.dumps(policy | {"auto_failover_policy": failover}),
    )
    wait_for(lambda: owners(brokers, "public/vip") == {primary}, "the namespace is isolated", 60, 0.1)
    wait_for(lambda: primary not in owners(brokers, "public/default"), "others have left", 60, 0.1)

    refusal = shared.rest("PUT", f"namespaces/{brokers.bundle('orders')}/unload?destinationBroker={primary.id}")
    assert "an isolation policy reserves that broker" in refusal.reason()
    assert primary.stop() == 0
    assert owners(brokers, "public/vip") == {secondary}
    assert secondary.stop() == 0


def test_anti_affinity_group_spreads_over_failure_domains(brokers):
    a, b, c = brokers.start(3)
    a.must("POST", "clusters/standalone/failureDomains/east", json.dumps({"brokers": [a.id, b.id]}))
    for namespace in ("public/one", "public/two"):
        a.must("PUT", f"namespaces/{namespace}")
        a.must("POST", f"namespaces/{namespace}/antiAffinity", "pair")
    a.restart()  # it has read the policies for certain, and it assigns the bundles below
    one, two = owners(brokers, "public/one"), owners(brokers, "public/two")
    assert sorted([one, two], key=len) == [{c}, {a, b}]

    bundle = brokers.bundle("persistent://public/one/orders")
    assert "anti-affinity" in a.rest("PUT", f"namespaces/{bundle}/unload?destinationBroker={two.pop().id}").reason()


def change(broker, **settings):
    for name, value in settings.items():
        broker.must("POST", f"brokers/configuration/{name}/{value}")


def await_plan(broker, condition, what):
    wait_for(lambda: condition(broker.must("GET", "ownership/balance").json()), what, 60, 0.1)


def shedding(plan):
    """The moves that the load calls for. Those that even out the numbers of topics are planned without any load."""
    return plan["moves"] if plan["decision"] in ("Overloaded", "Underloaded") else []


@pytest.mark.soak
def test_settings_of_load_reports(brokers):
    def await_report(condition, **settings):
        change(broker, **settings)
        await_plan(broker, lambda plan: condition(plan["brokers"][0]), str(settings))

    (broker,) = brokers.start(1, *QUICK, "loadBalancerOverrideBrokerNicSpeedGbps=0.001")
    with traffic(broker):
        await_report(lambda report: report["usage"] > 0.3)
        await_report(
            lambda report: report["usage"] == 0,
            loadBalancerHistoryResourcePercentage=0,
            loadBalancerBandwidthInResourceWeight=0,
            loadBalancerCPUResourceWeight=0,
            loadBalancerReportUpdateThresholdPercentage=0,
        )
    await_report(lambda report: report.get("skipped") == "OutDatedData", loadBalancerBrokerLoadDataTTLInSeconds=1)
    await_report(lambda report: not report.get("skipped"), loadBalancerReportUpdateMaxIntervalMinutes=0.003)


@pytest.mark.soak
def test_settings_of_shedding(brokers):
    settings = (
        *QUICK,
        "loadBalancerOverrideBrokerNicSpeedGbps=0.001",
        Needed("loadBalancerEnabled=false", "the test switches it on"),
    )
    (hot,) = brokers.start(1, *settings, "loadBalancerMaxNumberOfBundlesInBundleLoadReport=1")
    with traffic(hot):
        brokers.start(1, *settings)
        await_plan(hot, lambda plan: len(shedding(plan)) == 1, "a move of the only reported bundle")
        assert moves(hot) == []
        change(hot, loadBalancerSheddingConditionHitCountThreshold=0, loadBalancerEnabled="true")
        wait_for(lambda: moves(hot), "a move", 60, 0.1)
        assert "cycles=1 " in hot.log()
        change(hot, loadBalancerEnabled="false", loadBalanceSheddingDelayInSeconds=0)
        await_plan(hot, lambda plan: not any(b.get("skipped") for b in plan["brokers"]), "no cool-down")


@pytest.mark.soak
@pytest.mark.parametrize(
    "limit, size",
    [
        ("loadBalancerNamespaceBundleMaxSessions", 1000),
        ("loadBalancerNamespaceBundleMaxMsgRate", 1000),
        ("loadBalancerNamespaceBundleMaxBandwidthMbytes", 60000),
    ],
)
def test_each_limit_splits_a_bundle(brokers, limit, size):
    settings = (
        NO_SPLITS_YET,
        "loadBalancerNamespaceBundleSplitConditionHitCountThreshold=0",
    )
    (broker,) = brokers.start(1, *QUICK, *settings, f"{limit}=1")
    with traffic(broker, size):
        await_plan(broker, lambda plan: plan["brokers"][0]["bytesPerSecond"] > 0, "a load report")
        assert moves(broker) == []
        change(broker, loadBalancerAutoBundleSplitEnabled="true")
        assert wait_for(lambda: moves(broker), "a split", 60, 0.1)[0]["reason"] == "BundleTooLarge"


@pytest.mark.soak
@pytest.mark.parametrize("transfers", [False, True])
def test_a_cycle_splits_a_limited_number_of_bundles_and_may_move_a_half(brokers, transfers):
    settings = (
        "loadBalancerNamespaceBundleMaxTopics=1",
        "loadBalancerNamespaceBundleSplitConditionHitCountThreshold=0",
        "loadBalancerMaxNumberOfBundlesToSplitPerCycle=1",
        "loadBalancerSplitIntervalMinutes=0.05",
        Needed(f"loadBalancerAutoUnloadSplitBundlesEnabled={transfers}", "it is under test"),
    )
    (broker,) = brokers.start(1, *QUICK, *settings, NO_SPLITS_YET)
    with traffic(broker):
        brokers.start(1, Needed("loadBalancerSplitIntervalMinutes=1000", "only the first broker may split"))
        await_plan(broker, lambda plan: any(b.get("bytesPerSecond") for b in plan["brokers"]), "a load report")
        start = time.monotonic()
        change(broker, loadBalancerAutoBundleSplitEnabled="true")
        wait_for(lambda: [move["reason"] for move in moves(broker)].count("BundleTooLarge") >= 2, "two splits", 60, 0.1)
        assert time.monotonic() - start > 2.9  # the second had to wait for the next cycle
        assert ("Split" in [move["reason"] for move in moves(broker)]) == transfers


@pytest.mark.soak
def test_shedding_spares_bundles_that_have_just_moved_or_have_policies(brokers):
    def await_moves(wanted, **settings):
        change(hot, **settings)
        await_plan(hot, lambda plan: shedding(plan) if wanted else not plan["moves"], str(settings))

    settings = *QUICK, "loadBalancerOverrideBrokerNicSpeedGbps=0.001", PLANS_ONLY
    hot, idle = brokers.start(2, *settings, "loadBalanceSheddingDelayInSeconds=0")
    for destination in (idle, hot):
        for topic in TOPICS:
            brokers.move(topic, destination)
    with traffic(hot):
        await_moves(True, loadBalancerSheddingGracePeriodMinutes=0)
        await_moves(False, loadBalancerSheddingGracePeriodMinutes=30)
        await_moves(True, loadBalancerSheddingGracePeriodMinutes=0)
        hot.must("POST", "namespaces/public/default/antiAffinity", "group")
        await_moves(False)
        await_moves(True, loadBalancerSheddingBundlesWithPoliciesEnabled="true")


@pytest.mark.soak
def test_new_bundles_go_to_a_broker_that_is_idle_by_the_margin(brokers):
    def owners_with(margin):
        change(hot, loadBalancerAverageResourceUsageDifferenceThresholdPercentage=margin)
        hot.must("PUT", f"namespaces/public/m{margin}", json.dumps({"bundles": {"numBundles": 64}}))
        return owners(brokers, f"public/m{margin}")

    settings = *QUICK, "loadBalancerOverrideBrokerNicSpeedGbps=0.001", PLANS_ONLY
    (hot,) = brokers.start(1, *settings)
    with traffic(hot):
        (idle,) = brokers.start(1, *settings)
        for broker in (hot, idle):
            await_plan(broker, shedding, "load reports that show the traffic")
        assert owners_with(0) == {idle}
        assert hot in owners_with(100)  # it has fewer bundles


@pytest.mark.soak
def test_a_transfer_to_a_frozen_broker_is_answered_at_its_time_limit(brokers):
    patient = "loadBalancerInFlightServiceUnitStateWaitingTimeInMillis=600000"
    first, second = brokers.start(2, patient)
    brokers.move("t", first)
    change(first, namespaceBundleUnloadingTimeoutMs=1000)
    path = f"namespaces/{brokers.bundle('t')}/unload?destinationBroker={second.id}"
    with second.frozen():
        assert "no outcome within" in first.rest("PUT", path).reason()
    change(first, namespaceBundleUnloadingTimeoutMs=60000)
