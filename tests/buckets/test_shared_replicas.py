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


def reassign(connection, name, ids):
    topics = [{"name": name, "partitions": [{"partition_index": 0, "replicas": ids}]}]
    return connection.call("AlterPartitionReassignments", 0, topics=topics).responses[0].partitions[0].error_code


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
                assert reassign(connection, name, listed[0] + listed[0][:1]) == Error.INVALID_REPLICA_ASSIGNMENT
    assert "more were wanted" not in members[0].ctl("status").output


def test_a_topic_is_never_below_its_minimum(broker):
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
