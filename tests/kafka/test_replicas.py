"""The embedded store reports its one copy. tests/buckets/test_shared_replicas.py has the shared storage."""

from admin_requests import new
from mirroring import Log
from protocol import Connection, Error


def test_a_reassignment_cannot_promise_more_copies(shared_broker, topic):
    with Connection(shared_broker.bootstrap) as connection:
        connection.create_topic(topic)
        topics = [{"name": topic, "partitions": [{"replicas": [0, 0]}]}]
        (result,) = connection.call("AlterPartitionReassignments", 0, topics=topics).responses[0].partitions
        assert result.error_code == Error.INVALID_REPLICA_ASSIGNMENT and "keeps one copy" in result.error_message


def test_status_says_that_more_copies_were_wanted(broker):
    def attention():
        return [row["message"] for row in broker.attention() if "more were wanted" in row["message"]]

    Log(broker, "single").create()
    assert attention() == []
    with Connection(broker.bootstrap) as connection:
        (created,) = connection.call("CreateTopics", 7, topics=[new("orders", replication_factor=3)]).topics
        assert created.replication_factor == len(connection.metadata("orders").partitions[0].replica_nodes) == 1
    broker.restart()
    Log(broker, "orders").configure({"retention.ms": "1000"})
    assert "(1, such as orders)" in attention()[0]
    Log(broker, "orders").delete()
    assert attention() == []
