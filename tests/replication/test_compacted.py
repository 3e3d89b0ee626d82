"""A replicator sends what exists only in the compacted ledger, and loses nothing to a compaction that overtakes it."""

import contextlib
import json
import socket

import pulsar
import pytest
import records
from confluent_kafka.admin import AdminClient, NewTopic
from sites import SECONDS, introduce, new_topic, numbers, running
from waiting import wait_for

KEYS = [f"k{number}" for number in range(10)]
TAIL = [("tail", b"in the log")]
SETTINGS = (
    "replicationStartAt=earliest",
    "managedLedgerTrimDelaySeconds=0",
    "managedLedgerMaxEntriesPerLedger=1",
    "managedLedgerMinLedgerRolloverTimeMinutes=0",
)


@pytest.fixture(scope="module")
def pair(tmp_path_factory):
    new = tmp_path_factory.mktemp
    with running(new("east"), "east", *SETTINGS) as east, running(new("west"), "west") as west:
        introduce(east, west)
        east.ctl("tenants", "update", "public", "--allowed-clusters", "east,west")
        yield east, west


def internal(site, topic):
    return json.loads(site.ctl("topics", "stats-internal", topic, "-o", "json").stdout)


def position(text):
    return tuple(map(int, text.split(":")))


def compact_all(site, topic):
    last = position(internal(site, topic)["lastConfirmedEntry"])

    def is_compacted():
        site.ctl("topics", "compact", topic, status=None)
        return (
            position(internal(site, topic)["cursors"].get("__compaction", {}).get("markDeletePosition", "0:0")) >= last
        )

    wait_for(is_compacted, "the compaction", SECONDS, 0.1)


def wait_until_trimmed(site, topic, entries):
    wait_for(lambda: internal(site, topic)["numberOfEntries"] <= entries, "the log is trimmed", SECONDS, 0.1)


def write_compacted(site, topic, pairs):
    """Leaves these records only in the compacted ledger, and writes TAIL after them."""
    topic.write(site, pairs)
    compact_all(site, topic.partition)
    topic.write(site, TAIL)
    wait_until_trimmed(site, topic.partition, 1)


def all_compacted(east, pairs):
    """A topic whose log is empty."""
    topic = KafkaTopic(east, None, {"segment.ms": "100"})
    topic.write(east, pairs)
    wait_until_trimmed(east, topic.partition, 0)
    return topic


class KafkaTopic:
    def __init__(self, east, _west, configs=None):
        self.name = f"compacted-{next(numbers)}"
        self.partition = f"{self.name}-partition-0"
        configs = {"cleanup.policy": "compact"} | (configs or {})
        admin = AdminClient(records.client_config(east.bootstrap))
        admin.create_topics([NewTopic(self.name, 1, config=configs)])[self.name].result(SECONDS)

    def write(self, site, pairs):
        records.write(site.bootstrap, self.name, [{"key": key, "value": value} for key, value in pairs])

    def read(self, site):
        return [(m.key().decode(), m.value()) for m in records.read(site.bootstrap, self.name)]


class PulsarTopic:
    def __init__(self, east, west):
        self.name = self.partition = new_topic(east, replicated=False, retention_policies=None)
        namespace = self.name.removeprefix("persistent://").rpartition("/")[0]
        west.ctl("namespaces", "create", namespace)
        west.ctl("namespaces", "set-retention", namespace, "--time", "-1", "--size", "-1")
        east.ctl("namespaces", "set-compaction-threshold", namespace, "--threshold", "1G")

    def write(self, site, pairs):
        for key, value in pairs:
            site.send(self.name, [value], partition_key=key)

    def read(self, site):
        with contextlib.closing(site.client.create_reader(self.name, pulsar.MessageId.earliest)) as reader:
            messages = []
            while reader.has_message_available():
                messages.append(reader.read_next(SECONDS * 1000))
        return [(m.partition_key(), m.data()) for m in messages]


@contextlib.contextmanager
def unreachable(east, west):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        east.register(west, brokerServiceUrl=f"pulsar://127.0.0.1:{closed.getsockname()[1]}")
        try:
            yield
        finally:
            east.register(west)


def replicate(east, topic):
    east.ctl("topicPolicies", "set-replication-clusters", topic.name, "--clusters", "east,west")


@pytest.mark.parametrize("kind", [KafkaTopic, PulsarTopic])
def test_earliest_includes_the_compacted_ledger(pair, kind):
    east, west = pair
    topic = kind(east, west)
    latest = [(key, b"new") for key in KEYS]
    write_compacted(east, topic, [(key, b"old") for key in KEYS] + latest)

    replicate(east, topic)
    east.drain(topic.partition, west)
    assert topic.read(west) == latest + TAIL
    east.ctl("topics", "unload", topic.partition)
    topic.write(east, [("k1", b"last")])
    east.drain(topic.partition, west)
    assert topic.read(west) == [*latest, *TAIL, ("k1", b"last")]


@pytest.mark.parametrize("kind", [KafkaTopic, PulsarTopic])
def test_compaction_overtakes_a_replicator(pair, kind):
    east, west = pair
    topic = kind(east, west)
    first = [(key, b"first") for key in KEYS]
    write_compacted(east, topic, first)

    with unreachable(east, west):
        replicate(east, topic)
        wait_for(lambda: east.replicator(topic.partition, west).get("error"), "a failed attempt", SECONDS, 0.05)
        later = [("k0", b"second"), ("k0", b"third")]
        topic.write(east, later)
        compact_all(east, topic.partition)
    east.drain(topic.partition, west)
    assert topic.read(west) == first[1:] + TAIL + later


def test_a_topic_with_an_empty_log_has_a_backlog(pair):
    east, west = pair
    pairs = [(key, b"v") for key in KEYS]
    topic = all_compacted(east, pairs)
    replicate(east, topic)
    east.drain(topic.partition, west)
    assert topic.read(west) == pairs


def test_the_compacted_ledger_is_given_up_only_with_accept_loss(pair):
    east, west = pair
    topic = all_compacted(east, [("k", b"v")])
    with unreachable(east, west):
        replicate(east, topic)
        wait_for(lambda: east.replicator(topic.partition, west).get("error"), "a failed attempt", SECONDS, 0.05)
        remove = ("topicPolicies", "set-replication-clusters", topic.name, "--clusters", "east")
        assert "--accept-loss" in east.ctl(*remove, status=1).stderr
        east.ctl(*remove, "--accept-loss")
        wait_for(lambda: not east.replicator(topic.partition, west), "the replicator is gone", SECONDS, 0.05)
