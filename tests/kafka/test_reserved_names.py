"""Clients cannot take or damage what the broker keeps under its own names: internal topics and property keys."""

import json
import re

import pytest
import rawpulsar
import restgen
from group_requests import Group
from oxbowd import SMALL
from protocol import Error
from rest import topic_path

STATE_LOGS = "__consumer_offsets", "__transaction_state", "__mirror_state"
BODIES = None, "3", "20", "{}"
PLACEHOLDERS = {"{domain}": "persistent", "{tenant}": "public", "{namespace}": "default"}


def ask(broker, command, topic, **fields):
    with rawpulsar.Connection("127.0.0.1", broker.port, 60) as raw:
        raw.connect()
        return raw.ask(command, topic=f"persistent://public/default/{topic}", request_id=1, **fields)


def subscribe(broker, topic, **fields):
    return ask(broker, "subscribe", topic, subscription="s", sub_type=0, consumer_id=1, **fields)


def call_every_route(broker, topic):
    """Calls each route that can change a topic, with `force` and with bodies that some of them accept."""
    for group in restgen.groups().values():
        for route in group["routes"]:
            path = restgen.whole(route["path"])
            if route["method"] == "GET" or "{topic}" not in path:
                continue
            names = PLACEHOLDERS | {"{topic}": topic}
            path = re.sub(r"{\w+}", lambda found, names=names: names.get(found[0], "1"), path)
            for body in BODIES:
                broker.http(route["method"], f"{path}?force=true", body, {"Content-Type": "application/json"})


def stored(broker, names):
    """Which of the names exist, as topics or as partitioned topics."""
    return [name for name in names if broker.rest("GET", f"{topic_path(name)}/partitions").status != 404]


@pytest.mark.parametrize("creation", ["non-partitioned", "partitioned"])
def test_no_client_creates_an_internal_topic(new_broker, creation):
    broker = new_broker.start(*SMALL, f"allowAutoTopicCreationType={creation}")
    consumed = broker.ctl("consume", "__consumer_offsets", "-s", "s", status=None, timeout=30)
    assert consumed.returncode and "internal topic" in consumed.stderr
    names = [*STATE_LOGS, "__consumer_offsets-partition-3", "__change_events-partition-0"]
    for name in names:
        ask(broker, "partition_metadata", name)
        for answer in subscribe(broker, name), ask(broker, "producer", name, producer_id=1):
            assert answer.error() == "NotAllowedError" and "internal topic" in answer["message"]
        broker.rest("GET", f"{topic_path(name)}/partitions?checkAllowAutoCreation=true")
    for name in "__consumer_offsets", "__consumer_offsets-partition-3":
        call_every_route(broker, name)
    assert stored(broker, names) == []
    with Group(broker, "t") as group:
        assert group.commit(5) == Error.NONE


@pytest.mark.parametrize("listener", ["0", ""], ids=["with Kafka", "without Kafka"])
def test_no_route_damages_an_internal_topic(broker, listener):
    log = f"__consumer_offsets-partition-{ord('t') % 16}"
    with Group(broker, "t") as group:
        assert group.commit(5) == Error.NONE
    ttl = f"{topic_path('t')}/messageTTL"
    assert broker.rest("POST", f"{ttl}?messageTTL=77").status == 204
    broker.stop()
    broker.start(*SMALL, f"kafkaServicePort={listener}")
    for name in log, "__consumer_offsets", "__change_events":
        call_every_route(broker, name)
    assert subscribe(broker, log).error() == "NotAllowedError"
    broker.stop()
    broker.start(*SMALL, "kafkaServicePort=0")
    assert broker.rest("GET", "kafka/groups/t").status == 200
    assert broker.rest("GET", f"{topic_path('__consumer_offsets')}/partitions").json()["partitions"] == 16
    assert broker.rest("GET", f"{topic_path(log)}/internalStats").json()["cursors"] == {}
    assert broker.rest("GET", ttl).json() == 77
    assert broker.rest("POST", f"{ttl}?messageTTL=78").status == 204


@pytest.mark.parametrize(
    ("properties", "reason"),
    [
        ({"_pulsar.x": "1"}, "reserved"),
        ({"#pulsar.internal.x": "1"}, "reserved"),
        ({"large": "v" * 300_000}, "256 KiB"),
        ({str(i): "" for i in range(1001)}, "at most 1"),
    ],
)
def test_subscription_properties_that_cannot_be_stored_are_refused(shared_broker, topic, properties, reason):
    pairs = [{"key": key, "value": value} for key, value in properties.items()]
    path = f"{topic_path(topic)}/subscription/s"

    def refused(answer):
        return answer.status == 412 and reason in answer.reason()

    assert reason in subscribe(shared_broker, topic, subscription_properties=pairs).get("message", "")
    assert refused(shared_broker.rest("PUT", path, json.dumps({"properties": properties})))
    assert shared_broker.rest("PUT", path).status == 204
    assert reason in subscribe(shared_broker, topic, subscription_properties=pairs).get("message", "")
    assert refused(shared_broker.rest("PUT", f"{path}/properties", json.dumps(properties)))
    assert shared_broker.rest("GET", f"{path}/properties").json() == {}


def test_a_topic_with_a_reserved_property_is_not_created(shared_broker, topic):
    properties = {"oxbow.state": "1"}
    assert shared_broker.rest("PUT", topic_path(topic), json.dumps(properties)).status == 400
    body = json.dumps({"partitions": 2, "properties": properties})
    assert shared_broker.rest("PUT", f"{topic_path(topic)}/partitions", body).status == 400
    assert stored(shared_broker, [topic]) == []
