"""Forwarding to sources that take long to start: three Kafka brokers, and Kafka 3."""

import contextlib

import pytest
from cutover import Cutover
from kafka_variants import KafkaBroker, OldKafka, start
from mirroring import Log, until
from producers import CLIENTS, PARTITIONS, Application, move, stream

pytestmark = pytest.mark.soak


@pytest.fixture
def trio(servers):
    """The first broker is also the controller."""
    first = servers.kafka({"broker.session.timeout.ms": 4000, "broker.heartbeat.interval.ms": 500})
    others = [start(servers, KafkaBroker(servers.directory / f"node-{n}", first, n)) for n in (1, 2)]
    until(lambda: len(Log(first, "t").metadata().brokers) == 3, "all brokers")
    return first, *others


def replicated(trio):
    return Log(trio[0], "t").create(PARTITIONS, {"min.insync.replicas": 2}, replication_factor=3)


def lead(source, node):
    """Makes the node the leader of all partitions, once it is in sync."""

    def elected():
        source.call("ElectLeaders", 2, topic_partitions=[{"topic": source.name, "partitions": [*range(PARTITIONS)]}])
        return all(p.leader_id == node and len(p.isr_nodes) == 3 for p in source.metadata().topics[0].partitions)

    partitions = [{"partition_index": p, "replicas": [(node + n) % 3 for n in range(3)]} for p in range(PARTITIONS)]
    source.call("AlterPartitionReassignments", 0, topics=[{"name": source.name, "partitions": partitions}])
    until(elected, f"node {node} as the leader")


def move_all(broker, kafka, source):
    with contextlib.ExitStack() as stack:
        applications = [stack.enter_context(Application(client)) for client in CLIENTS]
        return move(Cutover(broker).create(kafka), source, applications, "idempotent")


def test_scenario_01_producers_move_from_three_brokers(broker, trio, record_property):
    record_property("longest_pause_ms", move_all(broker, trio[0], replicated(trio)))


def test_scenario_01_producers_move_from_kafka_3(broker, servers, record_property):
    kafka = start(servers, OldKafka(servers.directory / "kafka3", "kafka3", servers.zookeeper().address))
    record_property("longest_pause_ms", move_all(broker, kafka, Log(kafka, "t").create(PARTITIONS)))


def test_scenario_08_the_source_changes_leaders_restarts_and_dies(broker, trio):
    source, mirror = replicated(trio), Cutover(broker).create(trio[0])
    copy = mirror.add_and_forward(source)
    with contextlib.ExitStack() as stack:
        producers = [stack.enter_context(stream(copy, client)) for client in CLIENTS]

        def advance():
            for producer in producers:
                producer.advance()

        for node in (0, 1, 2, 0):
            lead(source, node)
            advance()
        for node, end in ((1, trio[1].stop), (2, trio[2].kill)):
            lead(source, node)
            end()
            advance()
            trio[node].start()
        lead(source, 2)
        advance()
        assert mirror.clients()["producers"] == []
        trio[0].freeze()
        for server in trio[1:]:
            server.kill()
        assert "remove" in mirror.refusal(412, "promote", source)
        mirror.fail_over()
