"""Many Kafka topics, and one topic with many partitions."""

import re

from admin_requests import SET, TOPIC, new
from transactor import batch

from .scene import Scene
from .session import Session

RECORD = batch(b"value", -1, -1, -1, transactional=False)
WAIT = {"timeout_ms": 300_000}
RETENTION = {"name": "retention.ms", "value": "864000000"}

topics = Scene("kafka-topics", 1000, peer="kafka")
partitions = Scene("partitions", 1000, peer="kafka")


def every(session: Session, name: str, member: str, item: object) -> list[dict[str, object]]:
    """A request's list of all partitions of the scene's topics. `item` makes an element from a partition's number."""
    return [{name: topic, member: [item(p) for p in range(count)]} for topic, count in session.values["topics"].items()]


def create(session: Session, counts: dict[str, int]) -> None:
    session.values["topics"] = counts
    session.kafka("CreateTopics", 4, topics=[new(name, num_partitions=count) for name, count in counts.items()], **WAIT)


def produce(session: Session) -> None:
    data = every(session, "name", "partition_data", lambda p: {"index": p, "records": RECORD})
    session.kafka("Produce", 9, acks=-1, topic_data=data, **WAIT)


def fetch(session: Session) -> None:
    wanted = every(session, "topic", "partitions", lambda p: {"partition": p, "partition_max_bytes": 1 << 20})
    while wanted:
        responses = session.kafka("Fetch", 12, max_wait_ms=500, min_bytes=1, topics=wanted).responses
        done = {(t.topic, p.partition_index) for t in responses for p in t.partitions if p.records}
        for topic in wanted:
            topic["partitions"] = [p for p in topic["partitions"] if (topic["topic"], p["partition"]) not in done]
        wanted = [topic for topic in wanted if topic["partitions"]]


def offsets(session: Session, timestamp: int = -1) -> dict[str, object]:
    asked = every(session, "name", "partitions", lambda p: {"partition_index": p, "timestamp": timestamp})
    return {"replica_id": -1, "topics": asked}


def reassignments(session: Session) -> dict[str, object]:
    node = session.kafka("DescribeCluster", 0).brokers[0].broker_id
    return {"topics": every(session, "name", "partitions", lambda p: {"partition_index": p, "replicas": [node]})} | WAIT


def resources(session: Session, **members: object) -> dict[str, object]:
    return {
        "resources": [{"resource_type": TOPIC, "resource_name": name} | members for name in session.values["topics"]]
    }


def add_requests_for_all_partitions(scene: Scene) -> None:
    scene.kafka("ListOffsets, which loads them", 7, "each once", offsets)
    scene.add("Produce", produce, ["Produce"], "each needed")
    scene.add("Fetch", fetch, ["Fetch"], "each")
    scene.kafka("ListOffsets", 7, "each", offsets)
    scene.kafka("ListOffsets by time", 7, "each", lambda s: offsets(s, 1))
    scene.kafka("Metadata", 12, "each", lambda _: {"topics": None})
    scene.kafka("DescribeLogDirs", 4, "each", lambda _: {"topics": None})
    scene.kafka("ListPartitionReassignments", 0, "", lambda _: {"topics": None} | WAIT)
    scene.kafka("AlterPartitionReassignments", 0, "each oxbow", reassignments)
    scene.kafka("ElectLeaders", 2, "each", lambda _: {"topic_partitions": None} | WAIT)
    scene.kafka("DescribeProducers", 0, "each", lambda s: {"topics": every(s, "name", "partition_indexes", int)})
    scene.kafka(
        "OffsetForLeaderEpoch",
        4,
        "each",
        lambda s: {"topics": every(s, "topic", "partitions", lambda p: {"partition": p})},
    )
    scene.add("DescribeTopicPartitions, all pages", describe_pages, ["DescribeTopicPartitions"], "each")
    scene.kafka("OffsetCommit", 8, "each needed", commit)
    scene.kafka("OffsetFetch", 7, "each", lambda _: {"group_id": "billing", "topics": None})


def commit(session: Session) -> dict[str, object]:
    asked = every(session, "name", "partitions", lambda p: {"partition_index": p})
    session.kafka("FindCoordinator", 3, key="billing")
    return {"group_id": "billing", "topics": asked}


def describe_pages(session: Session) -> None:
    cursor, found = None, 0
    while True:
        page = session.kafka("DescribeTopicPartitions", 0, response_partition_limit=500, cursor=cursor)
        found += sum(len(topic.partitions) for topic in page.topics)
        if not (cursor := page.next_cursor and vars(page.next_cursor)):
            assert found >= session.n
            return


def delete_records(session: Session) -> dict[str, object]:
    return {"topics": every(session, "name", "partitions", lambda p: {"partition_index": p, "offset": 1})} | WAIT


def delete_offsets(session: Session) -> dict[str, object]:
    return {"group_id": "billing", "topics": every(session, "name", "partitions", lambda p: {"partition_index": p})}


@topics.case("CreateTopics", "CreateTopics", "each once")
def create_topics(session: Session) -> None:
    create(session, dict.fromkeys(["orders", *session.names("t")[1:]], 1))


add_requests_for_all_partitions(topics)
topics.kafka("Metadata of one topic", 12, "", lambda _: {"topics": [{"name": "orders"}]})
topics.kafka("DescribeCluster", 1, "", lambda _: {})
topics.kafka("ListConfigResources", 1, "each", lambda _: {"resource_types": [TOPIC]})
topics.kafka("DescribeConfigs", 4, "each", lambda s: resources(s, configuration_keys=["retention.ms"]))
topics.kafka("AlterConfigs", 2, "each single", lambda s: resources(s, configs=[RETENTION]))
topics.kafka(
    "IncrementalAlterConfigs",
    1,
    "each single",
    lambda s: resources(s, configs=[RETENTION | {"config_operation": SET, "value": "964000000"}]),
)
topics.kafka("CreateTopics, one more", 7, "needed", lambda s: {"topics": [new(f"more-{s.i}")]} | WAIT)
topics.kafka("DeleteTopics, one", 6, "needed", lambda s: {"topics": [{"name": f"more-{s.i}"}]} | WAIT)
topics.calls(r"""
    each: oxbowctl status
    each: GET kafka/shortfalls
    GET /metrics
    oxbowctl topics list
    oxbowctl topics describe
    oxbowctl topics describe-kafka-topic
    oxbowctl topics usage
    oxbowctl groups describe
    each: oxbowctl groups list
    each: oxbowctl groups reset-offsets billing --all-topics --to-latest --execute
    needed: oxbowctl topics create new-$i -p 3 --config retention.ms=86400000
    oxbowctl topics alter new-$i --config retention.ms=96400000 --partitions 6
    oxbowctl topics follow-defaults new-$i
    oxbowctl topics delete new-$i
    oxbowctl topics create-kafka-topic kafka-$i -p 4
    POST {topic}/kafka {"configs":{"retention.ms":"100000000$i"}}
    PUT {topic}/kafka/defaults
    POST {topic}/kafka/lower-retention {}
    each: POST brokers/configuration/kafkaLogRetentionMs/70000000$i
    each: console overview Busiest topics.*\d
    console topics orders
    console topic?name=orders Kafka lag.*Published
    each: console group?name=billing orders
""")
topics.calls("""
    once pair: oxbowctl brokers undrain $front
    each once pair: oxbowctl brokers drain $broker --wait
    once pair: DELETE ownership/brokers/$broker/drain
    each once pair: PUT ownership/brokers/$front/drain
    each once pair: oxbowctl brokers drain $front --wait
""")


@topics.case("a replicator describes a new topic", "PUT {topic}/kafka/source")
def describe_source(session: Session) -> None:
    description = {"cluster": "east", "partitions": 1, "own": {"retention.ms": "864000000"}}
    session.rest("PUT", "persistent/public/default/replicated-$i/kafka/source", description)


@topics.case("another broker asks what is not replicated", "POST brokers/internal/unreplicated")
def ask_unreplicated(session: Session) -> None:
    session.internal("unreplicated", topic="persistent://public/default/orders-partition-0", cursor="pulsar.repl.east")


@topics.case("another broker has a partition read its configs again", "POST brokers/internal/configure-partition")
def ask_configure(session: Session) -> None:
    session.internal("configure-partition", topic="persistent://public/default/orders-partition-0")


topics.idle()
topics.kafka("DeleteRecords", 2, "each once", delete_records)
topics.kafka("OffsetDelete", 0, "each single", delete_offsets)
topics.kafka(
    "CreatePartitions",
    3,
    "each single",
    lambda s: {"topics": [{"name": name, "count": 2, "assignments": None} for name in s.values["topics"]]} | WAIT,
)
topics.kafka("DeleteTopics", 6, "each once", lambda s: {"topics": [{"name": t} for t in s.values["topics"]]} | WAIT)


@topics.case("GET undo", "GET undo", "needed")
def list_deletions(session: Session) -> int:
    found = session.rest("GET", "undo").json()["entries"]
    session.values["others"] = [e["id"] for e in found if re.search(r"/t-(?!00001)", e.get("topic", ""))]
    return len(found)


@topics.case("GET undo of one topic", "GET undo", "needed")
def find_deletion(session: Session) -> None:
    session.values["id"] = session.rest("GET", "undo?topic=orders").json()["entries"][0]["id"]


@topics.case("DELETE of one undo entry", "DELETE undo/{id}")
def purge_one(session: Session) -> None:
    session.rest("DELETE", f"undo/{session.values['others'][session.i]}")


topics.calls(r"""
    oxbowctl undo list --all
    oxbowctl undo describe $id
    console undo t-0
    single: oxbowctl undo apply $id
    oxbowctl undo purge --topic t-00001$i --yes
    each single: DELETE undo?namespace=public/default&all=true
""")


@partitions.case("CreateTopics", "CreateTopics", "each once")
def create_partitions(session: Session) -> None:
    create(session, {"orders": session.n})


add_requests_for_all_partitions(partitions)
partitions.calls(r"""
    each: GET {topic}/(summary|usage|partitioned-stats|partitioned-internalStats|deletion-preview|subscriptions)
    GET {topic}/(kafka|partitions)
    each: POST {topic}/retention-preview {"retentionMs":1000,"retentionBytes":-1}
    each: oxbowctl topics (describe|usage|partitioned-stats|partitioned-stats-internal|partitioned-lookup)
    oxbowctl topics (get-partitioned-topic-metadata|list-partitioned-topics)
    each: oxbowctl topics create-missed-partitions
    each: oxbowctl topics alter orders --config retention.ms=96400000$i
    each: oxbowctl groups describe
    each: oxbowctl groups reset-offsets
    each: oxbowctl consume orders --last 1
    each: oxbowctl produce orders -m one
    POST /topics/persistent/public/default/orders/partitions/1 {"messages":[{"payload":"1"}]}
    each: oxbowctl topicPolicies set-message-ttl
    each once: oxbowctl topics create-subscription
    each: oxbowctl topics (clear-backlog|reset-cursor)
    each single: oxbowctl topics unsubscribe
    each: console topic?name=orders Kafka lag.*Published
    each: console topic?name=orders&tab=clients billing
    each: console group?name=billing orders
    each single: oxbowctl topics delete-records orders --all --execute
    each single: oxbowctl topics unload
    each single: oxbowctl topics delete-partitioned-topic
""")
