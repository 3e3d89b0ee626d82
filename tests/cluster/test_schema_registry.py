"""The schema registry on ZooKeeper and real bookies."""

import base64
import json
from concurrent.futures import ThreadPoolExecutor

import pytest
import schemas
from java_client import client_jars
from oxbowd import CRASH_STATUS
from schema_calls import BROKEN, GOLDEN, V0, V1, transcript
from schemas import Topic, attached, avro
from waiting import wait_for


def stored(cluster, topic):
    """The ids of all ledgers that belong to the topic's schema, according to BookKeeper."""
    return {
        ledger for ledger, text in cluster.ledgers().items() if base64.b64encode(topic.id.encode()).decode() in text
    }


def test_racing_brokers_agree_and_leak_no_ledger(brokers, cluster_a):
    topics = [Topic(member, "schema-race") for member in brokers.start(3)]
    with ThreadPoolExecutor(12) as pool:
        versions = list(pool.map(lambda n: topics[n % 3].upload(avro(f"f{n % 4}")), range(12)))
    assert sorted(versions[:4]) == [0, 1, 2, 3] and versions == versions[:4] * 3
    assert stored(cluster_a, topics[0]) == set(topics[1].ledgers())
    brokers.members[0].must("PUT", f"{topics[0].path}/partitions", "4")
    brokers.members[1].must("DELETE", f"{topics[0].path}/partitions")
    assert [topic.upload(BROKEN) for topic in topics] == [0, 0, 0]
    assert stored(cluster_a, topics[0]) == set(topics[2].ledgers())


# fault: S09
def test_missing_ledger_is_named_and_restored(broker, cluster_a):
    topic = Topic(broker, "schema-lost")
    assert [topic.produce(V0), topic.produce(V1)] == [0, 1]
    lost = topic.ledgers()[1]
    cluster_a.shell("deleteledger", "-ledgerid", str(lost), "-force")
    broker.restart()
    answer = topic.rest("GET", "schema")
    assert answer.status == 500 and f"ledger {lost} " in answer.reason() and "missing" in answer.reason()
    assert topic.ask("get_schema").error() == "PersistenceError"
    assert [topic.produce(None), topic.subscribe(V1), topic.produce(BROKEN)] == ["ok", "ok", "IncompatibleSchema"]
    assert topic.versions() == [0]
    assert topic.produce(V1) == 1
    assert topic.versions() == [0, 1] and lost not in topic.ledgers()


@pytest.mark.soak
def test_ledger_of_a_crashed_registration_is_deleted(broker, cluster_a):
    topic = Topic(broker.restart(crash_point="schema.after_close"), "schema-crash")
    with pytest.raises(OSError):
        topic.upload(V0)
    assert broker.process.wait(30) == CRASH_STATUS
    assert len(stored(cluster_a, topic)) == 1
    broker.start()
    wait_for(lambda: not stored(cluster_a, topic), "the sweep", 120)


@pytest.mark.soak
def test_pulsar_and_oxbow_on_bookies_give_the_recorded_answers(peers, zookeeper, chroot, cluster_a, broker):
    pulsar = peers.pulsar(zookeeper, f"{chroot}-pulsar", cluster_a)
    for server in (attached(pulsar), broker):
        assert transcript(server) == json.loads(GOLDEN.read_text())
        schemas.run_java(client_jars(), server.url, *schemas.JAVA_SCENARIOS)
    pulsar.kill()
