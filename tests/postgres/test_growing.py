"""One broker on embedded metadata grows into a cluster, and no client is restarted."""

import contextlib
import json
import subprocess

import pytest
from members import PARTITIONS, Applications, feeding
from mirroring import Log
from oxbowd import CRASH_STATUS
from protocol import Connection
from records import create, read, write
from rest import topic_path
from toolchain import need
from waiting import wait_for
from workloads import Workload

EMBEDDED = "metadataStoreUrl="
SESSION = "metadataStoreSessionTimeoutMillis=10000"
EVENTS = "persistent://public/default/events"
POLICY_LOG = "persistent://public/default/__change_events"


def leaders(broker):
    with Connection(broker.bootstrap) as connection:
        return {p.partition_index: (p.leader_id, p.leader_epoch) for p in connection.metadata("in").partitions}


def attachments(broker):
    stats = broker.stats(EVENTS)
    consumers = [consumer for each in stats["subscriptions"].values() for consumer in each["consumers"]]
    return sorted((client["address"], client["connectedSince"]) for client in stats["publishers"] + consumers)


def retain(broker, minutes):
    policy = {"retentionTimeInMinutes": minutes, "retentionSizeInMB": -1}
    broker.must("POST", f"{topic_path(EVENTS)}/retention", json.dumps(policy))


def retention(broker):
    return broker.must("GET", f"{topic_path(EVENTS)}/retention?applied=true").json()["retentionTimeInMinutes"]


def values(broker, topic):
    records = read(broker.bootstrap, topic, len(PARTITIONS))
    return [[int(record.value()) for record in records if record.partition() == p] for p in PARTITIONS]


def move(broker, url, **options):
    """Returns the state in which the move ends."""

    def outcome():
        state = broker.must("GET", "metadata/move").json()["move"]["state"]
        return state in ("completed", "aborted") and state

    broker.must("POST", "metadata/move", json.dumps({"url": url} | options))
    return wait_for(outcome, "the end of the move", 120)


def test_clients_outlast_an_aborted_move_a_restart_a_move_a_transfer_and_a_kill(brokers, url, peers):
    need("java", "mvn")
    [first] = brokers.start(1, EMBEDDED, SESSION)
    for topic in ("in", "in.java"):
        create(first.bootstrap, topic, len(PARTITIONS))
    first.must("PUT", topic_path(EVENTS))
    retain(first, 60)
    second = brokers.enter_context(brokers.new_member(brokers.folder / "second"))
    second.reserve_ports()
    both = f"{first.url},127.0.0.1:{second.port}"  # a Pulsar client looks up topics only at these addresses

    def advance(broker):
        pulsar.advance()
        copiers.wait_for_commits(Log(broker, "in"))

    @contextlib.contextmanager
    def unnoticed():
        advance(first)
        wait_for(lambda: len(attachments(first)) == 6, "the producer, the reader and four consumers", 120)
        before = attachments(first)
        with copiers.undisturbed():
            yield
            advance(first)
        assert attachments(first) == before
        assert set(leaders(first).values()) == {(0, 0)}
        assert len(first.events("ownership.enrolled")) == 1

    with (
        contextlib.closing(Workload("python", both, EVENTS)) as pulsar,
        Applications(peers, "in", "copier", ["java"]) as copiers,
    ):
        copiers.start(copiers.a, first)
        with feeding(Log(first, "in"), count=1):  # only one producer's records have an order
            with unnoticed():
                assert move(first, url, holdTimeoutMs=1) == "aborted"
            first.restart()
            with unnoticed():
                assert move(first, url) == "completed"

            brokers.members.append(second.start(*brokers.settings, SESSION))
            for topic in (EVENTS, POLICY_LOG, "in-partition-0"):
                brokers.move(topic, second)
            advance(second)
            assert leaders(second)[0] == (1, 1)
            assert retention(second) == 60
            brokers.move(EVENTS, first)
            assert brokers.owner(POLICY_LOG) is second
            retain(second, 120)
            assert retention(first) == 120

            first.kill()
            wait_for(lambda: {node for node, _ in leaders(second).values()} == {1}, "the takeover", 120)
            advance(second)
            assert retention(second) == 120
        pulsar.finish(redeliveries=True)
        copiers.finish(Log(second, "in"))
    written = values(second, "in")
    assert written == [list(range(p, sum(map(len, written)), len(PARTITIONS))) for p in PARTITIONS]
    wait_for(lambda: values(second, "in.java") == written, "each record is copied once", 60)


def test_metadata_can_be_copied_after_a_crash_in_the_move(new_broker, url):
    broker = new_broker.start(crash_point="metadata_move.enrolled")
    write(broker.bootstrap, "in", [{"value": b"before"}])
    with pytest.raises(OSError):  # noqa: PT011 - the connection can end in several ways
        move(broker, url)
    assert broker.process.wait(60) == CRASH_STATUS
    command = [*broker.command(), "--copy-metadata-to", url]
    copied = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert copied.returncode == 0, copied.stderr
    broker.web_port = 0  # the records now name another broker
    broker.start(*copied.stdout.splitlines()[1:])
    write(broker.bootstrap, "in", [{"value": b"after"}])
    assert [record.value() for record in read(broker.bootstrap, "in")] == [b"before", b"after"]


def test_settings_that_do_not_suit_a_cluster_refuse_the_move(new_broker, url):
    listeners = "kafkaListeners=A://127.0.0.1:0,B://127.0.0.1:0"
    broker = new_broker.start(listeners, "kafkaListenerSecurityProtocolMap=A:PLAINTEXT,B:PLAINTEXT")
    answer = broker.rest("POST", "metadata/move", json.dumps({"url": url}))
    assert answer.status == 409 and "kafkaInterBrokerListenerName" in answer.text, answer.text
    assert not broker.events("ownership.enrolled")
    broker.must("PUT", topic_path(EVENTS))
