"""Sources that take long to start: two Kafka brokers and older releases. Also the way back with MirrorMaker 2."""

import contextlib

import pytest
from confluent_kafka import ShareConsumer
from group_requests import set_configs
from kafka_variants import KafkaBroker, MirrorMaker, OldKafka, start
from load import KafkaLoad
from mirroring import Log, Mirror, converge, until
from protocol import Connection, Error
from records import CODECS, read
from transactor import Transactor

pytestmark = pytest.mark.soak


@pytest.fixture
def pair(servers):
    first = servers.kafka()
    second = start(servers, KafkaBroker(servers.directory / "second", first, 1))
    until(lambda: len(Log(first, "t").metadata().brokers) == 2, "both brokers")
    return first, second


def placement(log):
    return next(p for p in log.metadata().topics[0].partitions if p.partition_index == 0)


def test_the_copy_follows_leader_moves_and_outlives_the_source(broker, pair):
    source, copy, mirror = Log(pair[0], "t"), Log(broker, "t"), Mirror(broker).create(pair[0])
    groups = [f"group-{n}" for n in range(8)]  # some on each broker
    assert all(source.committed(group) < 0 for group in groups)  # `add` allows only 10 s for the coordinators to start
    with KafkaLoad(source.bootstrap, "t"):
        mirror.ctl("add", "--topics", "t")
        for node in (1, 0) * 3:
            topics = [{"name": "t", "partitions": [{"replicas": [node]}]}]
            source.call("AlterPartitionReassignments", 0, topics=topics)
            until(lambda node=node: placement(source).replica_nodes == [node], "the reassignment")
            end = source.offset()
            until(lambda end=end: copy.offset() > end, "records from the new leader")
    converge(source, copy)
    assert len({batch[12:16] for batch in copy.batches()}) >= 6
    for group in groups:
        source.commit(5, group)
    until(lambda: mirror.describe()["groups"]["synced"] == len(groups), "all groups")
    mirror.ctl("verify")
    pair[0].freeze()
    pair[1].kill()
    mirror.fail_over()
    assert {copy.committed(group) for group in groups} == {5}


def test_an_unclean_election_fails_unless_it_is_allowed(broker, pair, servers):
    first, leader = pair
    follower = start(servers, KafkaBroker(servers.directory / "third", first, 2))
    until(lambda: len(Log(first, "t").metadata().brokers) == 3, "all brokers")
    source = Log(first, "t").create(-1, replication_factor=-1, assignments=[{"broker_ids": [1, 2]}]).write(range(10))
    follower.stop()
    mirror = Mirror(broker).create(first)
    copy, before = mirror.add(source.write(range(100, 105))), source.batches()
    broker.stop()
    leader.stop()
    follower.start()
    election = {"election_type": 1, "topic_partitions": [{"topic": "t", "partitions": [0]}]}
    until(lambda: source.call("ElectLeaders", 2, **election) and placement(source).leader_id == 2, "the election")
    assert source.write(range(10, 15)).offset() == 15, "the logs have the same length"
    broker.start()
    assert "unclean" in mirror.wait(copy, state="FAILED", retrying=False)["error"]
    assert copy.batches() == before and "DIFFERENT at offset 10" in mirror.ctl("verify", status=1)
    mirror.ctl("update", "--config", "mirror.unclean.leader.election.enable=true")
    mirror.ctl("recover", "--topics", "t")
    mirror.wait(copy, state="MIRRORING", divergentRecords=5)
    converge(source, copy)


@pytest.mark.parametrize("release", ["kafka3", "kafka2"])
def test_an_older_kafka_is_mirrored(broker, servers, release):
    kafka = start(servers, OldKafka(servers.directory / release, release, servers.zookeeper().address))
    source, mirror = Log(kafka, "t").create(1, {"retention.ms": 86400000}), Mirror(broker).create(kafka)
    copy = mirror.add(source)
    with Connection(kafka.bootstrap) as connection:
        producer = Transactor(connection, "t", 1)
        failed = producer.init(version=3) or producer.add(0, version=1) or producer.produce(b"aborted", 8)
        assert (failed or producer.end(False, 1)) == Error.NONE
    for codec in CODECS:
        source.write([codec * 100] * 10, compression_type=codec)
    with Connection(broker.bootstrap) as connection:
        set_configs(connection, "queue", {"share.auto.offset.reset": "earliest"})
    before = source.consume(20, auto_offset_reset="earliest")
    converge(source, copy)
    mirror.ctl("verify")
    with contextlib.closing(ShareConsumer({"bootstrap.servers": broker.bootstrap, "group.id": "queue"})) as consumer:
        consumer.subscribe(["t"])  # the source knows no share groups, so nothing keeps this one waiting
        until(lambda: len(consumer.poll(0.2)), "a delivery")
    mirror.fail_over()
    assert [m.offset() for m in before + copy.consume(30)] == [m.offset() for m in read(kafka.bootstrap, "t")]
    assert copy.configs()["retention.ms"] == "86400000"


def test_mirrormaker_copies_a_topic_back_to_kafka(broker, servers):
    broker.must("POST", "brokers/configuration/kafkaLogRetentionMs/-1")
    ours, theirs = Log(broker, "orders").create().write(range(1000)), Log(servers.kafka(), "orders")
    ours.commit(1000)
    start(servers, MirrorMaker(servers.directory / "maker", ours.bootstrap, theirs.bootstrap, "orders"))
    until(lambda: theirs.offset() == 1000 and theirs.committed() > 0, "the records and the group")
    assert theirs.configs().get("retention.ms") == "-1"
    assert [int(message.value()) for message in read(theirs.bootstrap, "orders")] == [*range(1000)]
