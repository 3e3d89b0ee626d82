"""The effect of each broker setting for replication."""

import signal
import time

import pytest
from deviations import Needed
from sites import await_error, new_namespace, new_topic, numbered
from waiting import wait_for


@pytest.mark.parametrize(
    "limit", ["dispatchThrottlingRatePerReplicatorInMsg=1", "dispatchThrottlingRatePerReplicatorInByte=100"]
)
def test_the_default_rate(new_sites, limit):
    east, west = new_sites(2, limit)
    topic, began = new_topic(east, west), time.monotonic()
    east.send(topic, numbered("m" * 100, 50))
    assert len(west.read(topic, 2)) <= time.monotonic() - began + 3


def test_starting_at_the_earliest_message(new_sites):
    east, west = new_sites(2, "replicationStartAt=earliest")
    namespace = new_namespace(east, west, replicated=False)
    topic = f"persistent://{namespace}/t"
    east.send(topic, [b"old"])
    east.ctl("namespaces", "set-clusters", namespace, "--clusters", "east,west")
    east.send(topic, [b"new"])
    assert west.read(topic, 2) == [b"old", b"new"]


def test_the_queue_limits_messages_without_a_receipt(new_sites):
    east, west = new_sites(2, "replicationProducerQueueSize=1")
    topic = new_topic(east, west)
    east.send(topic, [b"first"])
    east.drain(topic, west)
    west.process.send_signal(signal.SIGSTOP)
    east.send(topic, numbered("m", 20))
    east.process.send_signal(signal.SIGSTOP)
    west.process.send_signal(signal.SIGCONT)
    arrived = west.read(topic, 2)
    east.process.send_signal(signal.SIGCONT)
    assert arrived == [b"first", b"m-0"]


def test_partitions_are_not_created(new_sites):
    east, west = new_sites(2, Needed("createTopicToRemoteClusterForReplication=false", "it is under test"))
    topic = new_topic(east, west)
    east.ctl("topics", "create-partitioned-topic", topic, "-p", 1)
    east.send(topic, [b"m"])
    assert "does not exist in west" in await_error(east, f"{topic}-partition-0", west)


def test_tls_is_required(new_sites):
    east, west = new_sites(2, "replicationTlsEnabled=true")
    topic = new_topic(east, west)
    east.send(topic, [b"m"])
    assert "brokerServiceUrlTls" in await_error(east, topic, west)


@pytest.mark.parametrize("enabled", [True, False])
def test_metrics_and_subscriptions_can_be_turned_off(new_sites, enabled):
    value = str(enabled).lower()
    east, west = new_sites(
        2,
        Needed(f"replicationMetricsEnabled={value}", "it is under test"),
        Needed(f"enableReplicatedSubscriptions={value}", "it is under test"),
    )
    topic = new_topic(east, west)
    west.ctl("topics", "create", topic)
    east.ctl("topics", "create-subscription", topic, "-s", "s", "--replicated")
    east.send(topic, [b"m"])
    east.drain(topic, west)
    assert ("s" in west.stats(topic)["subscriptions"]) == enabled
    assert any(name.startswith("pulsar_replication_backlog") for name in east.metrics()) == enabled


def test_snapshots_follow_their_interval_and_timeout(new_sites):
    """With an hour between snapshots, west begins none in the time in which two of east's time out."""
    east, west, north = new_sites(3, timeout := "replicatedSubscriptionsSnapshotTimeoutSeconds=1")
    west.stop()
    west.start(
        timeout, Needed("replicatedSubscriptionsSnapshotFrequencyMillis=3600000", "only east may begin snapshots")
    )
    topic = new_topic(east, west, north)
    north.stop()
    for site in (west, east):
        site.ctl("topics", "create-subscription", topic, "-s", site.name, "--replicated")
        site.send(topic, [b"m"])
    late = "pulsar_replicated_subscriptions_timedout_snapshots_total"
    wait_for(lambda: east.metrics()[late] >= 2, "two timeouts, of 30 s each by default", 30, 0.1)
    assert west.metrics()[late] == 0
