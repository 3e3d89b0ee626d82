"""Refusals have the status and the words that programs written for Pulsar look for."""

import json
import urllib.error
import urllib.request

import pytest
from rawpulsar import Connection, publish
from rest import topic_path

EVENTS = "persistent://public/default/__change_events"


def test_the_status_line_names_the_cause(shared_broker):
    """Java's HTTP look-ups show nothing else of the answer."""
    with pytest.raises(urllib.error.HTTPError) as refusal:
        urllib.request.urlopen(f"{shared_broker.web_url}/lookup/v2/topic/persistent/public/none/t", timeout=30)
    with refusal.value as answer:
        assert (answer.status, answer.reason) == (404, "Not Found: Namespace not found: public/none")


def test_what_is_missing_is_named_in_the_words_of_each_route(shared_broker, topic):
    def reason(path, body=None):
        answer = shared_broker.http("POST" if body else "GET", path, body)
        assert answer.status == 404
        return answer.reason()

    full = f"persistent://public/default/{topic}"
    assert reason(f"/admin/v2/{topic_path(topic)}/stats") == f"Topic {full} not found"
    assert reason(f"/admin/v3/transactions/transactionBufferStats/public/default/{topic}") == f"Topic not found {full}"
    schema = '{"type":"STRING","schema":""}'
    assert reason("/admin/v2/schemas/public/none/t/schema", schema) == "Namespace does not exist: public/none"


def test_a_deleted_partition_has_a_remedy(shared_broker, topic):
    path = topic_path(topic)
    shared_broker.must("PUT", f"{path}/partitions", "1")
    shared_broker.must("DELETE", f"{path}-partition-0")
    assert "Topic partitions were not yet created" in shared_broker.rest("GET", f"{path}-partition-0/stats").reason()
    assert shared_broker.rest("GET", f"{path}-partition-1/stats").reason().endswith("not found")
    shared_broker.must("POST", f"{path}/createMissedPartitions")
    shared_broker.must("GET", f"{path}-partition-0/stats")


def test_an_internal_topic_cannot_be_terminated(shared_broker, topic):
    shared_broker.must("PUT", topic_path(topic))
    shared_broker.must("POST", f"{topic_path(topic)}/maxConsumers", "2")
    assert shared_broker.rest("POST", f"{topic_path(EVENTS)}/terminate").status == 412


def test_whole_reasons_that_programs_compare(shared_broker, topic):
    def refusal(*request):
        answer = shared_broker.rest(*request)
        return answer.status, answer.reason()

    assert refusal("PUT", "persistent/public/none/t") == (404, "Namespace not found")
    assert refusal("DELETE", "tenants/public") == (409, "The tenant still has active namespaces")
    reserved = topic_path(f"{topic}-s__transaction_pending_ack")
    assert refusal("PUT", f"{reserved}/partitions", "2") == (412, "Cannot create topic in system topic format!")
    assert refusal("PUT", reserved)[1] == "Cannot create topic in system topic format!"


def test_the_wrong_kind_of_deletion_names_the_right_one(shared_broker, topic):
    plain, parts = topic_path(topic), topic_path(f"{topic}-parts")
    shared_broker.must("PUT", plain)
    shared_broker.must("PUT", f"{parts}/partitions", "2")
    assert shared_broker.rest("DELETE", f"{plain}/partitions").reason().endswith("please call delete")
    assert shared_broker.rest("DELETE", parts).reason().endswith("please call delete-partitioned-topic")


def test_a_topics_list_with_an_unknown_cluster_says_what_else_has_failed(shared_broker, topic):
    shared_broker.must("PUT", topic_path(topic))
    for query, words in ("", "Can not remove local cluster"), ("?isGlobal=true", "namespace-level replication"):
        answer = shared_broker.rest("POST", f"{topic_path(topic)}/replication{query}", '["nowhere"]')
        assert answer.status == 412 and "nowhere" in answer.reason() and words in answer.reason()


def test_trimming_a_non_persistent_topic_gets_a_warning(shared_broker, topic):
    path = f"non-persistent/public/default/{topic}"
    shared_broker.must("PUT", path)
    assert "no effect" in shared_broker.must("POST", f"{path}/trim").headers["X-Oxbow-Warning"]


def test_a_delay_that_is_too_long_is_told_the_limit(shared_broker, topic):
    shared_broker.must("PUT", topic_path(topic))
    policy = {"active": True, "tickTime": 100, "maxDeliveryDelayInMillis": 5000}
    shared_broker.must("POST", f"{topic_path(topic)}/delayedDelivery", json.dumps(policy))
    with Connection("127.0.0.1", shared_broker.port, timeout=30) as raw:
        raw.connect()
        assert raw.ask("producer", topic=topic, producer_id=1, request_id=1).name == "producer_success"
        raw.send_message(1, 0, b"x", checksum=False, metadata={"deliver_at_time": 2**62})
        assert raw.expect("send_error")["message"] == "Exceeds max allowed delivery delay of 5000 milliseconds"


def test_a_schema_that_may_not_change_is_refused_in_avros_words(shared_broker, topic):
    def upload(name):
        body = {"type": "AVRO", "schema": json.dumps({"type": "record", "name": name, "fields": []}), "properties": {}}
        return shared_broker.rest("POST", f"schemas/public/default/{topic}/schema", json.dumps(body))

    shared_broker.must("PUT", topic_path(topic))
    shared_broker.must("PUT", f"{topic_path(topic)}/schemaCompatibilityStrategy", '"ALWAYS_INCOMPATIBLE"')
    upload("A").ok()
    assert "SchemaValidationException: Unable to read schema: the strategy allows no change" in upload("B").reason()


def test_features_that_are_off_are_not_reported_as_if_they_were_on(broker, topic):
    path = topic_path(topic)
    broker.must("PUT", f"{path}/subscription/s?replicated=true")
    broker.must("POST", f"{path}/maxConsumers", "2")
    assert broker.stats(topic)["subscriptions"]["s"]["replicated"]
    broker.stop()
    broker.start("topicLevelPoliciesEnabled=false", "enableReplicatedSubscriptions=false")
    assert not broker.stats(topic)["subscriptions"]["s"]["replicated"]
    assert broker.rest("GET", f"{path}/maxConsumers").status == 405, "a policy is stored, so 'none' would be false"
    assert broker.must("GET", f"{path}/maxConsumers?applied=true").json() == 0


def test_replicated_policies_need_no_automatic_creation(shared_broker):
    shared_broker.must("PUT", "namespaces/public/manual")
    shared_broker.must("POST", "namespaces/public/manual/autoTopicCreation", '{"allowAutoTopicCreation":false}')
    for name, status in ("__change_events", 200), ("__other", 404):
        path = f"persistent/public/manual/{name}"
        assert shared_broker.http("GET", f"/lookup/v2/topic/{path}").status == status
        assert shared_broker.rest("GET", f"{path}/partitions?checkAllowAutoCreation=true").status == status
    publish(shared_broker, "persistent://public/manual/__change_events")
    shared_broker.must("GET", "persistent/public/manual/__change_events/stats")
