"""A broker that has lost the bucket or its peers leaves its topics to the others."""

import contextlib
import time

import pytest
from cloud import PARTITIONS, TOPIC, await_writes, pulsar_load
from confluent_kafka import Producer
from deviations import fixed_owners
from load import KafkaLoad
from pulsar_transactions import OXBOW_SETTINGS, Driver, Pipeline
from records import DEADLINE, client_config, read
from toolchain import need
from waiting import wait_for

PULSAR_TOPIC = "persistent/public/default/pulsar"
PATIENCE = 120


def state(broker):
    return broker.must("GET", "ownership/brokers").json()[broker.id]


def has_yielded(broker):
    now = state(broker)
    return now["yielding"] and now["bundles"] == now["leaving"] == 0


def give_pulsar_topic(broker):
    """Whether the broker owns that topic's bundle afterwards."""
    bundle = broker.http("GET", f"/lookup/v2/topic/{PULSAR_TOPIC}/bundle").text.strip('"')
    answer = broker.rest("PUT", f"namespaces/public/default/{bundle}/unload?destinationBroker={broker.id}")
    return answer.status == 204 or "already owns" in answer.text


def commit(cloud, producer, value):
    """Commits a record to each partition, and waits until consumers see them all."""
    producer.begin_transaction()
    for partition in range(PARTITIONS):
        producer.produce(TOPIC, value, partition=partition)
    producer.commit_transaction(DEADLINE)

    def visible():
        return [m.value() for m in read(cloud.bootstrap, TOPIC, PARTITIONS)].count(value)

    wait_for(lambda: visible() == PARTITIONS, "the markers", DEADLINE)


@contextlib.contextmanager
def yielded(cloud, victim, *lost):
    """Cuts the links under load. The body runs once all clients have made progress without the victim."""
    producer = Producer(client_config(cloud.bootstrap, transactional_id="links"))
    producer.init_transactions(DEADLINE)
    with KafkaLoad(cloud.bootstrap, "load") as load, pulsar_load(cloud) as messages:
        cloud.cluster.move("pulsar", victim)
        commit(cloud, producer, b"before")
        load.advance()
        messages.advance()
        with cloud.cut_off(victim, *lost):
            wait_for(lambda: has_yielded(victim), "the broker has yielded", PATIENCE, 0.2)
            await_writes(cloud.bootstrap)
            commit(cloud, producer, b"during")
            load.advance()
            messages.advance()
            assert victim not in cloud.leaders()
            assert [b for b in cloud.brokers if not b.is_ready()] == [victim]
            assert victim.metrics()["oxbow_cluster_yielding"] == 1
            yield


def check_return(cloud, victim):
    wait_for(lambda: give_pulsar_topic(victim), "the broker takes a bundle again", PATIENCE, 1)
    await_writes(cloud.bootstrap)
    assert victim.is_ready() and victim.rest("GET", "brokers/health").status == 200
    assert sum(len(broker.events("ownership.yield")) for broker in cloud.brokers) == 1


def test_a_broker_without_the_bucket_yields(cloud):
    victim = cloud.start().busiest()
    link = f"{victim.id} cannot write to the storage default"
    with yielded(cloud, victim, cloud.bucket):
        assert all(link in broker.health() for broker in cloud.brokers)
        assert "switch" not in victim.health() and "rollback" not in victim.health()
        assert link in victim.events("ownership.yield")[0]


@pytest.mark.soak
def test_a_broker_without_its_peers_yields_and_returns(cloud):
    victim = cloud.start().busiest()
    with yielded(cloud, victim, *cloud.others(victim)):
        assert victim.metrics()["oxbow_cluster_unreachable_brokers"] == 2
        for other in cloud.others(victim):
            assert f"{victim.id} cannot reach {other.id}" in victim.health()
            assert f"{other.id} cannot reach {victim.id}" in other.health()
            assert f"to={victim.id} " in other.events("ownership.link.cut")[0]
    check_return(cloud, victim)


@pytest.mark.soak
def test_nothing_moves_if_all_lose_the_bucket(cloud):
    before = cloud.start(fixed_owners("the leaders must be the same afterwards")).leaders()
    with KafkaLoad(cloud.bootstrap, "load") as load:
        load.advance()
        with cloud.cut_off(cloud.bucket, *cloud.brokers):
            wait_for(lambda: all("switch NAME" in b.health() for b in cloud.brokers), "all know it", PATIENCE, 0.5)
            time.sleep(10)  # longer than a broker hesitates
            assert all(broker.is_ready() for broker in cloud.brokers)
        await_writes(cloud.bootstrap)
        load.advance()
    assert cloud.leaders() == before
    assert not any(broker.events("ownership.yield") for broker in cloud.brokers)


@pytest.fixture(scope="module")
def java(tmp_path_factory):
    """Fetches the Java client before the test enters its private network."""
    need("java", "javac", "mvn")
    with Driver(tmp_path_factory.mktemp("driver")):
        pass


@pytest.mark.soak
@pytest.mark.parametrize("lost", ["bucket", "peers"])
def test_pulsar_transactions_stay_exact(java, cloud, tmp_path, lost):
    victim = cloud.start(*OXBOW_SETTINGS).busiest()
    for topic in ("in", "out"):
        victim.must("PUT", f"persistent/public/default/{topic}/partitions", "8")
    with Driver(tmp_path) as driver, driver.client(cloud.url) as client:
        pipeline = Pipeline(client, "in", "out")
        pipeline.advance()
        with cloud.cut_off(victim, *(cloud.others(victim) if lost == "peers" else [cloud.bucket])):
            wait_for(lambda: has_yielded(victim), "the broker has yielded", PATIENCE, 0.2)
            pipeline.advance()
            pipeline.finish()
