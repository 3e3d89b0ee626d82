"""Fields of Pulsar's requests that are easy to overlook, and negative numbers in those that are unsigned."""

import json

import pytest
from rawpulsar import Connection, publish
from rest import topic_path
from waiting import wait_for

EARLIEST = STICKY = STRING = 1
KEY_SHARED = 3
KEYS = [f"key-{n}" for n in range(20)]
LOW, HIGH = (0, 32767), (32768, 65535)


@pytest.fixture
def filled(shared_broker, topic):
    shared_broker.must("PUT", f"{topic_path(topic)}/subscription/s")
    publish(shared_broker, topic, *((b"x", {"partition_key": key}) for key in KEYS))
    return topic


def subscribe(raw, topic, *ranges, **values):
    usual = {"subscription": "s", "sub_type": 0, "consumer_id": 1, "request_id": 1, "initial_position": EARLIEST}
    if ranges:
        usual["key_shared_meta"] = {
            "key_shared_mode": STICKY,
            "hash_ranges": [{"start": a, "end": b} for a, b in ranges],
        }
    return raw.ask("subscribe", topic=topic, **usual | values)


def take(raw, count):
    raw.send("flow", consumer_id=1, message_permits=count)
    return [raw.expect("message").metadata["partition_key"] for _ in range(count)]


def close(raw):
    assert raw.ask("close_consumer", consumer_id=1, request_id=2).name == "success"


def keys_by_range(raw, topic):
    """How a Key_Shared subscription divides the keys."""
    keys = {8: [], 9: []}
    for consumer, hashes in zip(keys, (LOW, HIGH), strict=True):
        subscribe(raw, topic, hashes, subscription="shared", sub_type=KEY_SHARED, consumer_id=consumer)
    for consumer in keys:
        raw.send("flow", consumer_id=consumer, message_permits=100)
    for message in (raw.expect("message") for _ in KEYS):
        keys[message["consumer_id"]].append(message.metadata["partition_key"])
    assert all(keys.values())
    return {LOW: keys[8], HIGH: keys[9]}


@pytest.mark.parametrize("durable", [False, True])
def test_a_reader_gets_the_keys_of_its_ranges(raw, filled, durable):
    for hashes, keys in keys_by_range(raw, filled).items():
        subscribe(raw, filled, hashes, subscription="reader", durable=durable)
        assert take(raw, len(keys)) == keys
        close(raw)
    subscribe(raw, filled, subscription="reader", durable=durable)
    assert take(raw, len(KEYS)) == KEYS


def test_a_reader_with_bad_ranges_leaves_nothing_behind(shared_broker, raw, filled):
    assert subscribe(raw, filled, (0, 9), (9, 20), subscription="r", durable=False).error() == "ConsumerAssignError"
    wait_for(lambda: list(shared_broker.stats(filled)["subscriptions"]) == ["s"], "the reader's subscription to go")


@pytest.mark.parametrize("time_ms", [-1, -(2**63)])
def test_a_seek_to_a_negative_time_goes_to_the_beginning(shared_broker, raw, filled, time_ms):
    shared_broker.must("POST", f"{topic_path(filled)}/subscription/s/skip/5")
    subscribe(raw, filled)
    assert raw.ask("seek", consumer_id=1, request_id=2, message_publish_time=time_ms).name == "close_consumer"
    raw.expect("success")
    assert shared_broker.stats(filled)["subscriptions"]["s"]["msgBacklog"] == len(KEYS)


def test_a_negative_rollback_is_none(shared_broker, raw, filled):
    subscribe(raw, filled, subscription="late", initial_position=0, start_message_rollback_duration_sec=-1)
    assert shared_broker.stats(filled)["subscriptions"]["late"]["msgBacklog"] == 0


def test_a_negative_epoch_blocks_no_later_redelivery(raw, filled):
    subscribe(raw, filled, consumer_epoch=-1)
    for epoch in (1, -1, 2, 3):
        assert take(raw, 1) == KEYS[:1]
        raw.send("redeliver", consumer_id=1, consumer_epoch=epoch)


def test_deduplication_compares_signed_sequence_ids(shared_broker, raw, filled):
    shared_broker.must("POST", f"{topic_path(filled)}/deduplicationEnabled", "true")
    raw.ask("producer", topic=filled, producer_id=1, request_id=1, producer_name="signed")
    for first, highest in ((-2, 1), (1, 1), (5, -1), (5, -1)):
        raw.send_message(1, first, b"x", highest_sequence_id=highest)
        raw.expect("send_receipt")
    assert shared_broker.stats(filled)["subscriptions"]["s"]["msgBacklog"] == len(KEYS) + 2


def test_java_can_parse_the_headers_of_negative_numbers(shared_broker, topic):
    publish(shared_broker, topic, (b"x", {"sequence_id": -5, "event_time": -1000}))
    headers = shared_broker.must("GET", f"{topic_path(topic)}/examinemessage").headers
    assert (headers["X-Pulsar-sequence-id"], headers.get("X-Pulsar-event-time")) == ("-5", None)


def test_a_transaction_with_a_negative_timeout_expires(new_broker):
    new_broker.start("transactionCoordinatorEnabled=true")
    with Connection("127.0.0.1", new_broker.port, timeout=30) as raw:
        raw.connect()
        wait_for(lambda: not raw.ask("tc_connect", request_id=1, tc_id=0).error(), "the coordinator")
        assert raw.ask("new_txn", request_id=2, tc_id=0, txn_ttl_seconds=-1).error() is None
    wait_for(lambda: new_broker.events("transaction.timed_out"), "the timeout")


def test_details_that_transaction_statistics_lack_get_a_warning(shared_broker, filled):
    path = f"/admin/v3/transactions/transactionBufferStats/public/default/{filled}"
    for name in ("lowWaterMarks", "segmentStats"):
        assert name in shared_broker.http("GET", f"{path}?{name}=true").ok().headers["X-Oxbow-Warning"]
        assert "X-Oxbow-Warning" not in shared_broker.http("GET", f"{path}?{name}=false").ok().headers


def test_the_cursor_of_a_reader_is_open(shared_broker, raw, filled):
    subscribe(raw, filled, subscription="r", durable=False)
    assert shared_broker.must("GET", f"{topic_path(filled)}/internalStats").json()["cursors"]["r"]["state"] == "Open"


def test_a_client_of_all_partitions_is_listed_once(shared_broker, client, raw, topic):
    shared_broker.must("PUT", f"{topic_path(topic)}/partitions", "3")
    producers = [client.create_producer(topic, producer_name=name) for name in (None, None, "named")]
    for number, (name, partition) in enumerate([("all", 0), ("one", 1), ("all", 1), ("all", 2)]):
        subscribe(raw, f"{topic}-partition-{partition}", sub_type=1, consumer_id=number, consumer_name=name)
        raw.send("flow", consumer_id=number, message_permits=10)
    raw.ask("ping")
    stats = shared_broker.must("GET", f"{topic_path(topic)}/partitioned-stats").json()
    consumers = [(c["consumerName"], c["availablePermits"]) for c in stats["subscriptions"]["s"]["consumers"]]
    assert consumers == [("all", 30), ("one", 10)]
    assert {len(each["publishers"]) for each in (stats, *stats["partitions"].values())} == {len(producers)}


def test_java_producers_of_different_partitions_are_listed_apart(shared_broker, topic):
    shared_broker.must("PUT", f"{topic_path(topic)}/partitions", "2")
    with Connection("127.0.0.1", shared_broker.port, timeout=30) as raw:
        raw.connect(client_version="Pulsar-Java-v4.0.7")
        for n in range(2):
            raw.ask("producer", topic=f"{topic}-partition-{n}", producer_id=n, request_id=n)
        assert len(shared_broker.must("GET", f"{topic_path(topic)}/partitioned-stats").json()["publishers"]) == 2


def test_the_internal_info_of_a_partitioned_topic_has_each_partition(shared_broker, topic):
    shared_broker.must("PUT", f"{topic_path(topic)}/partitions", "2")
    shared_broker.must("PUT", f"{topic_path(topic)}/subscription/s")
    partitions = shared_broker.must("GET", f"{topic_path(topic)}/internal-info").json()["partitions"]
    cursors = {name: list(info["cursors"]) for name, info in partitions.items()}
    assert cursors == {f"persistent://public/default/{topic}-partition-{n}": ["s"] for n in range(2)}


def test_a_missing_list_of_clusters_is_refused_like_an_empty_one(shared_broker, filled):
    for body in (None, "null", "[]"):
        assert shared_broker.rest("POST", f"{topic_path(filled)}/replication", body).status == 412


def test_a_new_ttl_reaches_many_partitions_at_once(shared_broker, topic):
    path = topic_path(topic)
    shared_broker.must("PUT", f"{path}/partitions", "20")
    shared_broker.must("PUT", f"{path}/subscription/s")
    for partition in range(20):
        publish(shared_broker, f"{topic}-partition-{partition}", (b"x", {}))

    def backlog_after_change():
        shared_broker.must("POST", f"{path}/messageTTL?messageTTL=1")
        return shared_broker.must("GET", f"{path}/partitioned-stats").json()["subscriptions"]["s"]["msgBacklog"]

    wait_for(lambda: backlog_after_change() == 0, "the expiry", pause=0.5)


@pytest.mark.parametrize("path", ["namespaces/public/quota", "persistent/public/default/quota"])
def test_a_backlog_quota_above_the_retention_gets_a_warning(shared_broker, path):
    def warns(policy, value):
        answer = shared_broker.must("POST", f"{path}/{policy}", json.dumps(value))
        return "not below" in answer.headers.get("X-Oxbow-Warning", "")

    shared_broker.must("PUT", path)
    assert not warns("retention", {"retentionTimeInMinutes": 10, "retentionSizeInMB": 10})
    assert warns("backlogQuota", {"limitSize": 10 << 20, "policy": "producer_exception"})
    assert not warns("backlogQuota", {"limitSize": 9 << 20, "policy": "producer_exception"})
    assert warns("retention", {"retentionTimeInMinutes": 10, "retentionSizeInMB": 9})


def test_the_error_for_an_old_style_name_says_so(shared_broker):
    for method, path in (("PUT", "/admin/namespaces/a/b/c"), ("GET", "/lookup/v2/destination/persistent/a/b/c/t")):
        answer = shared_broker.http(method, path)
        assert answer.status == 404 and "old-style names" in answer.reason()


def test_the_id_of_another_topics_message_expires_nothing(shared_broker, topic):
    shared_broker.must("PUT", f"{topic_path(topic)}/partitions", "2")
    shared_broker.must("PUT", f"{topic_path(topic)}/subscription/s")
    name = f"{topic}-partition-0"
    publish(shared_broker, name, (b"x", {}))
    first = shared_broker.must("GET", f"{topic_path(name)}/lastMessageId").json()
    publish(shared_broker, name, (b"y", {}))

    def expire(**changes):
        path = f"{topic_path(name)}/subscription/s/expireMessages"
        status = shared_broker.rest("POST", path, json.dumps(first | changes)).status
        return status, shared_broker.stats(name)["subscriptions"]["s"]["msgBacklog"]

    assert expire(partitionIndex=1) == (412, 2)
    assert expire(ledgerId=first["ledgerId"] + 1) == (409, 2)
    assert expire() == expire(partitionIndex=-1) == (204, 1)
    assert expire(ledgerId=2**63 - 1, entryId=2**63 - 1) == (204, 0)


def test_an_incompatible_schema_gets_the_words_that_pulsar_uses(shared_broker, raw, topic):
    def upload(kind, field):
        record = json.dumps({"type": "record", "name": "R", "fields": [{"name": field, "type": "int"}]})
        body = json.dumps({"type": kind, "schema": record, "properties": {}})
        return shared_broker.rest("POST", f"schemas/public/default/{topic}/schema", body)

    assert upload("AVRO", "a").status < 300
    assert "Incompatible schema: exists schema type AVRO, new schema type JSON" in upload("JSON", "a").reason()
    assert "Unable to read schema" in upload("AVRO", "b").reason()
    assert "HTTP 409" in upload("AVRO", "b").reason()
    refusal = subscribe(raw, topic, schema={"name": "", "schema_data": b"", "type": STRING})
    assert refusal["message"].startswith("IncompatibleSchemaException")


def test_a_topic_adds_up_the_acknowledged_ranges_of_its_subscriptions(shared_broker, raw, filled):
    last = shared_broker.must("GET", f"{topic_path(filled)}/lastMessageId").json()
    ids = [{"ledger_id": last["ledgerId"], "entry_id": entry} for entry in (2, 4)]
    for name in "st":
        subscribe(raw, filled, subscription=name)
        raw.ask("ack", consumer_id=1, ack_type=0, message_id=ids, request_id=3)
        close(raw)
    stats, size = shared_broker.stats(filled), "nonContiguousDeletedMessagesRangesSerializedSize"
    assert stats["nonContiguousDeletedMessagesRanges"] == 4
    assert stats[size] == 2 * stats["subscriptions"]["s"][size] and 4 * 14 <= stats[size] <= 4 * 18
