"""On shared storage, every Kafka API reports the replication factor that was asked for."""

import pytest
from deviations import fixed_owners
from kafka_server import tool
from mirroring import Log, Mirror, until
from oxbowd import SMALL, checked_broker
from protocol import Connection, Error

PARTITIONS = 8


def replicas(server, name):
    found = Log(server, name).metadata().topics[0].partitions
    assert all(p.isr_nodes == p.replica_nodes and not p.offline_replicas for p in found)
    return {p.partition_index: p.replica_nodes for p in found}


def reassign(connection, name, *lists, **fields):
    """One list for each partition, from 0. All must have the same outcome."""
    topics = [{"name": name, "partitions": [{"partition_index": i, "replicas": ids} for i, ids in enumerate(lists)]}]
    (result,) = connection.call("AlterPartitionReassignments", 1, topics=topics, **fields).responses
    (code,) = {partition.error_code for partition in result.partitions}
    return code


def factors(server, name):
    return {len(ids) for ids in replicas(server, name).values()}


def test_all_apis_agree_on_the_replicas(brokers):
    members = brokers.start(3, fixed_owners("it compares successive lists of replicas"))
    for factor in (1, 2, 3, 5):
        name = f"factor-{factor}"
        with Connection(members[0].bootstrap) as connection:
            topic = {"name": name, "num_partitions": PARTITIONS, "replication_factor": factor}
            assert connection.call("CreateTopics", 7, topics=[topic]).topics[0].replication_factor == factor
        log = Log(members[0], name)
        for partition in range(PARTITIONS):
            log.offset(partition=partition)
        metadata, listed = log.metadata(), replicas(members[0], name)
        for p in metadata.topics[0].partitions:
            assert p.replica_nodes[0] == p.leader_id and len(p.replica_nodes) == factor
            assert len(set(p.replica_nodes)) == min(factor, 3)
        for node in metadata.brokers:
            with Connection(f"{node.host}:{node.port}") as connection:

                def paged(connection=connection, name=name):
                    (page,) = connection.call("DescribeTopicPartitions", 0, topics=[{"name": name}]).topics
                    return {
                        p.partition_index: p.replica_nodes for p in page.partitions if p.isr_nodes == p.replica_nodes
                    }

                until(lambda listed=listed: paged() == listed, "the same replicas on every broker")
                (directory,) = connection.call("DescribeLogDirs", 4, topics=None).results
                held = {p.partition_index for t in directory.topics if t.name == name for p in t.partitions}
                assert held == {partition for partition, ids in listed.items() if node.node_id in ids}
                assert reassign(connection, name, listed[0]) == Error.NONE
                other = next(each.node_id for each in metadata.brokers if each.node_id != listed[0][0])
                assert reassign(connection, name, [other, *listed[0][1:]]) == Error.INVALID_REPLICA_ASSIGNMENT
    assert "more were wanted" not in members[0].ctl("status").output

    # Terraform keeps each list and adds any other brokers. A tool may repeat its request.
    everyone = [node.node_id for node in metadata.brokers]
    lists = [ids + [n for n in everyone if n not in ids] for _, ids in sorted(replicas(members[0], "factor-1").items())]
    with Connection(members[1].bootstrap) as connection:
        assert reassign(connection, "factor-1", *lists) == reassign(connection, "factor-1", *lists) == Error.NONE
    until(lambda: all(factors(member, "factor-1") == {3} for member in members), "the factor on every broker")


def test_a_reassignment_sets_the_factor(broker):
    with Connection(broker.bootstrap) as connection:
        connection.call("Metadata", 12, topics=[{"name": "automatic"}])
        broker.must("PUT", "persistent/public/default/of-pulsar/partitions", "2")
        broker.must("PUT", "persistent/public/default/plain")
        broker.ctl("topics", "create", "minimum", "--config", "min.insync.replicas=2")
        for name, factor in (("automatic", 3), ("of-pulsar", 3), ("minimum", 1)):
            assert reassign(connection, name, [0] * factor) == Error.NONE
            assert factors(broker, name) == {factor}
        for lists in ([[0], [0, 0]], [[0, 7]], [[]], [[0] * 33]):
            assert reassign(connection, "of-pulsar", *lists) == Error.INVALID_REPLICA_ASSIGNMENT
        fixed = reassign(connection, "automatic", [0], allow_replication_factor_change=False)
        assert fixed == Error.INVALID_REPLICATION_FACTOR
        assert reassign(connection, "plain", [0, 0]) == Error.INVALID_REPLICA_ASSIGNMENT
        assert reassign(connection, "missing", [0]) == Error.UNKNOWN_TOPIC_OR_PARTITION
    broker.restart()
    assert [factors(broker, name) for name in ("automatic", "of-pulsar", "minimum")] == [{3}, {3}, {1}]


def test_new_topics_get_the_default_factor(broker):
    broker.ctl("topics", "create", "earlier", "-p", 1)
    broker.must("POST", "brokers/configuration/kafkaDefaultReplicationFactor/3")
    broker.ctl("topics", "create", "by-ctl", "-p", 1)
    with Connection(broker.bootstrap) as connection:
        connection.call("Metadata", 12, topics=[{"name": "automatic"}])
        topics = [{"name": f"asked{n}", "num_partitions": 1, "replication_factor": n} for n in (-1, 1)]
        assert [t.replication_factor for t in connection.call("CreateTopics", 7, topics=topics).topics] == [3, 1]
        wanted = {"resource_type": 4, "resource_name": "0", "configuration_keys": ["default.replication.factor"]}
        assert connection.call("DescribeConfigs", 4, resources=[wanted]).results[0].configs[0].value == "3"
    for name, factor in (("earlier", 1), ("by-ctl", 3), ("automatic", 3), ("asked-1", 3), ("asked1", 1)):
        assert factors(broker, name) == {factor}


def test_a_topic_without_a_factor_is_not_below_its_minimum(broker):
    Log(broker, "one").create(configs={"min.insync.replicas": 2}, replication_factor=1)
    assert replicas(broker, "one") == {0: [0]}
    broker.ctl("topics", "create", "two", "--config", "min.insync.replicas=2")
    assert replicas(broker, "two") == {0: [0, 0]}
    assert broker.ctl("topics", "create", "three", "--replication-factor", 3).stderr == ""
    assert replicas(broker, "three") == {0: [0, 0, 0]}


def test_a_mirror_copies_the_factor(broker, tmp_path_factory):
    source = Log(broker, "t").create(replication_factor=3)
    with checked_broker(tmp_path_factory.mktemp("embedded")) as other:
        Mirror(other.start(*SMALL)).create(broker).add(source)
        assert (replicas(broker, "t"), replicas(other, "t")) == ({0: [0, 0, 0]}, {0: [0]})
        assert "more were wanted" in other.ctl("status").output


@pytest.mark.soak
def test_javas_admin_client_sees_no_partition_below_its_minimum(broker):
    topics = "topics", "--bootstrap-server", broker.bootstrap
    tool(*topics, "--create", "--topic", "t", "--replication-factor", 3, "--config", "min.insync.replicas=2")
    assert "ReplicationFactor: 3" in tool(*topics, "--describe", "--topic", "t")
    assert tool(*topics, "--describe", "--under-min-isr-partitions").strip() == ""
