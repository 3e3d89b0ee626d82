"""maxPartitionsPerRequest and maxPartitionsPerCluster, on every path that creates partitions."""

import rawpulsar
from oxbowd import SMALL
from protocol import Connection, Error
from rest import topic_path


def create(connection, **counts):
    topics = [{"name": name, "num_partitions": count, "replication_factor": 1} for name, count in counts.items()]
    return connection.call("CreateTopics", 7, topics=topics).topics


def grow(connection, **counts):
    topics = [{"name": name, "count": count, "assignments": None} for name, count in counts.items()]
    return connection.call("CreatePartitions", 3, topics=topics).results


def refused(results, limit):
    return all(result.error_code == Error.POLICY_VIOLATION and limit in result.error_message for result in results)


def auto_create(connection, *names):
    topics = connection.call("Metadata", 12, topics=[{"name": name} for name in names]).topics
    return [topic.error_code for topic in topics]


def test_ten_million_partitions_are_refused_before_any_is_created(shared_broker):
    with Connection(shared_broker.bootstrap) as connection:
        assert refused(create(connection, **{f"t{i}": 100_000 for i in range(100)}), "maxPartitionsPerRequest")
    assert shared_broker.rest("GET", "persistent/public/default").json() == []


def test_a_request_is_limited(new_broker):
    broker = new_broker.start(*SMALL, "maxPartitionsPerRequest=10", "defaultNumPartitions=4")
    with Connection(broker.bootstrap) as connection:
        assert refused(create(connection, a=5, b=6), "maxPartitionsPerRequest")
        assert [result.error_code for result in create(connection, a=5, b=5)] == [Error.NONE] * 2
        assert refused(grow(connection, a=10, b=11), "maxPartitionsPerRequest")
        assert [result.error_code for result in grow(connection, a=10, b=10)] == [Error.NONE] * 2
        assert auto_create(connection, "c", "d", "e") == [Error.NONE, Error.NONE, Error.UNKNOWN_TOPIC_OR_PARTITION]
        assert auto_create(connection, "c", "d", "e") == [Error.NONE] * 3
        assert connection.call("FindCoordinator", 3, key="g").error_code == Error.NONE
        assert len(connection.metadata("__consumer_offsets").partitions) == 16
    for method, topic, count in ("PUT", "f", "11"), ("POST", "a", "21"):
        assert "maxPartitionsPerRequest" in broker.rest(method, f"{topic_path(topic)}/partitions", count).reason()


def test_the_cluster_is_limited(new_broker):
    limit = "maxPartitionsPerCluster"
    broker = new_broker.start(*SMALL, f"{limit}=100", "allowAutoTopicCreationType=partitioned")
    assert broker.rest("PUT", "namespaces/public/other").status == 204
    assert broker.rest("PUT", "non-persistent/public/other/__hidden/partitions", "50").status == 204
    assert broker.rest("PUT", "non-persistent/public/other/__hidden/partitions", "10").status == 409
    broker.restart()
    with Connection(broker.bootstrap) as connection:
        assert create(connection, a=34)[0].error_code == Error.NONE  # Pulsar's transaction coordinators have 16
        assert refused(create(connection, b=1) + grow(connection, a=35), limit)
        assert auto_create(connection, "b") == [Error.POLICY_VIOLATION]
        for method, path, body in (
            ("PUT", "b/partitions", "1"),
            ("POST", "a/partitions", "35"),
            ("GET", "b/partitions?checkAllowAutoCreation=true", None),
            ("PUT", "b/subscription/s", None),
        ):
            answer = broker.rest(method, f"persistent/public/default/{path}", body)
            assert answer.status == 412 and limit in answer.reason()
        with rawpulsar.Connection("127.0.0.1", broker.port, 60) as raw:
            raw.connect()
            assert limit in raw.ask("partition_metadata", topic="b", request_id=1)["message"]
        assert f"limit={limit} max=100" in broker.log()

        assert broker.rest("DELETE", f"{topic_path('a')}/partitions").status == 204
        assert create(connection, b=34)[0].error_code == Error.NONE
        assert broker.rest("POST", f"brokers/configuration/{limit}/101").status in (200, 204)
        assert create(connection, c=1)[0].error_code == Error.NONE
