"""Edge cases that stock clients run into. Most are replayed frame by frame, so that no timing is involved."""

import json
import re
import struct
import time
import zlib

import pulsar
import pytest
from oxbowd import SMALL
from python_client import new_client, read_all
from rawpulsar import Connection, command, crc32c, encode, frame, message_part
from rest import topic_path
from waiting import wait_for

CUMULATIVE = EARLIEST = 1
ZLIB = 2
SNAPPY = 4
YEAR_MS = 365 * 24 * 3600 * 1000


def producer(topic, **values):
    return frame(
        command("producer", **{"topic": topic, "producer_id": 1, "request_id": 1, "producer_name": "raw"} | values)
    )


def subscribe(topic, **values):
    usual = {"subscription": "s", "sub_type": 0, "consumer_id": 1, "request_id": 1, "initial_position": EARLIEST}
    return frame(command("subscribe", topic=topic, **usual | values))


def ask(raw, data, answer):
    raw.send_bytes(data)
    return raw.expect(answer)


def send(raw, sequence_id, payload=b"x", **metadata):
    raw.send_message(1, sequence_id, payload, metadata=metadata)
    receipt = raw.expect("send_receipt")["message_id"]
    return {name: receipt[name] for name in ("ledger_id", "entry_id")}


def unload(broker, raw, topic, producers=1):
    assert broker.rest("PUT", f"{topic_path(topic)}/unload").status == 204
    for _ in range(producers):
        raw.expect("close_producer")


def backlog(broker, topic):
    return broker.stats(topic)["subscriptions"]["s"]["msgBacklog"]


def batch(*keys, size=1):
    heads = [encode({2: ("key", "text"), 3: ("size", "int")}, {"key": key, "size": size}) for key in keys]
    return b"".join(struct.pack(">I", len(head)) + head + b"v" * size for head in heads)


@pytest.mark.parametrize("domain", ["persistent", "non-persistent"])
def test_consumer_epoch_zero_is_sent(raw, topic, domain):
    topic = f"{domain}://public/default/{topic}"
    for number, epoch in enumerate([0, None]):
        ask(raw, subscribe(topic, consumer_id=number, subscription=f"s{number}", consumer_epoch=epoch), "success")
        raw.send("flow", consumer_id=number, message_permits=1)
    ask(raw, producer(topic), "producer_success")
    raw.send_message(1, 0, b"x")
    frames = [raw.receive() for _ in range(3)]
    assert {f["consumer_id"]: f.get("consumer_epoch") for f in frames if f.name == "message"} == {0: 0, 1: None}


def test_chunked_messages_reach_shared_consumers_and_are_redelivered(shared_broker, client, topic):
    deliveries = []

    def listener(consumer, message):
        (consumer.acknowledge if message.redelivery_count() else consumer.negative_acknowledge)(message)
        deliveries.append((message.data()[0], len(message.data()), message.redelivery_count()))

    options = {"message_listener": listener, "negative_ack_redelivery_delay_ms": 100}
    for _ in range(3):
        client.subscribe(topic, "s", pulsar.ConsumerType.Shared, **options)
    sender = client.create_producer(topic, chunking_enabled=True)
    for i in range(6):
        sender.send(bytes([i]) * (12 << 20))
    wait_for(lambda: len(deliveries) >= 12 and backlog(shared_broker, topic) == 0, "all are acknowledged", 40)
    assert sorted(deliveries) == [(i, 12 << 20, count) for i in range(6) for count in (0, 1)]


@pytest.mark.parametrize("kind", ["unfinished zlib stream", "zero byte in the metadata"])
def test_deleted_key_does_not_survive_in_a_batch(shared_broker, client, raw, topic, kind):
    payload = batch("k", "j")
    metadata = {"num_messages_in_batch": 2, "uncompressed_size": len(payload)}
    if "zlib" in kind:
        stream = zlib.compressobj()
        payload = stream.compress(payload) + stream.flush(zlib.Z_SYNC_FLUSH)
        metadata["compression"] = ZLIB
    else:
        metadata["properties"] = [{"key": "a", "value": "\0"}]
    ask(raw, producer(topic), "producer_success")
    send(raw, 0, payload, **metadata)
    send(raw, 2, b"", partition_key="k", null_value=1)
    shared_broker.compact(topic)
    assert read_all(client, topic) == [("j", "v")]


def framed_snappy(plain):
    """Snappy's framing format: the stream identifier, then one uncompressed chunk with its masked checksum."""
    crc = crc32c(plain)
    masked = ((crc >> 15 | crc << 17) + 0xA282EAD8) & 0xFFFFFFFF
    return b"\xff\x06\0\0sNaPpY" + struct.pack("<II", (len(plain) + 4) << 8 | 1, masked) + plain


@pytest.mark.parametrize(
    ("size", "pack", "metadata"),
    [
        pytest.param(1, bytes, {"encryption_keys": [{"key": "a", "value": "b"}]}, id="encrypted"),
        pytest.param(1, bytes, {"compression": SNAPPY}, id="damaged"),
        pytest.param(1, framed_snappy, {"compression": SNAPPY}, id="framed Snappy"),
        pytest.param(8 << 20, zlib.compress, {"compression": ZLIB}, id="above 16 MiB"),
    ],
)
def test_tombstones_stay_after_a_batch_that_compaction_cannot_read(shared_broker, raw, topic, size, pack, metadata):
    plain = batch("k", "j", size=size)
    ask(raw, producer(topic), "producer_success")
    send(raw, 0, b"", partition_key="earlier")
    send(raw, 1, pack(plain), num_messages_in_batch=2, uncompressed_size=len(plain), **metadata)
    send(raw, 3, b"", partition_key="k")
    for sequence_id in (4, 5):
        send(raw, sequence_id, partition_key="last")
        shared_broker.compact(topic)
    ask(raw, subscribe(topic, read_compacted=1), "success")
    raw.send("flow", consumer_id=1, message_permits=10)
    for sequence_id in (1, 3, 5):
        assert raw.expect("message").metadata["sequence_id"] == sequence_id
    assert any(topic in line for line in shared_broker.events("compaction.opaque"))


def test_malformed_metadata_is_not_reported_as_a_checksum_error(raw, topic):
    """After ChecksumError the Java client resends a message whose checksum is correct."""
    body = struct.pack(">I", 3) + b"\xff\xff\xff" + b"payload"
    part = struct.pack(">HI", 0x0E01, crc32c(body)) + body
    ask(raw, producer(topic), "producer_success")
    refusal = ask(raw, frame(command("send", producer_id=1, sequence_id=7), part), "send_error")
    assert (refusal.error(), refusal["sequence_id"]) == ("NotAllowedError", 7)
    assert send(raw, 8)["entry_id"] == 0


def test_refused_batch_is_named_by_its_highest_id_and_the_next_message_is_stored_once(shared_broker, raw, topic):
    assert shared_broker.rest("PUT", topic_path(topic)).status == 204
    assert shared_broker.rest("POST", f"{topic_path(topic)}/maxMessageSize", "1000").status == 204
    refused, stored = [], []
    for epoch in range(2):
        ask(raw, producer(topic, epoch=epoch), "producer_success")
        raw.send_message(1, 0, b"x" * 1200, metadata={"num_messages_in_batch": 2}, highest_sequence_id=1)
        refused.append(raw.expect("send_error")["sequence_id"])
        stored.append(send(raw, 2, publish_time=1))
        unload(shared_broker, raw, topic)
    assert (refused, stored[0]) == ([1, 1], stored[1])


@pytest.mark.parametrize(
    ("times", "new"), [([5, 5], 3), ([4, 5], 3), ([5], 2)], ids=["stored twice", "id repeats", "stored once"]
)
def test_identical_sends_around_a_reconnect_are_stored(shared_broker, raw, topic, times, new):
    ask(raw, producer(topic), "producer_success")
    before = [send(raw, 7, publish_time=ms) for ms in times]
    unload(shared_broker, raw, topic)
    ask(raw, producer(topic, epoch=1), "producer_success")
    assert sum(send(raw, 7, publish_time=5) not in before for _ in range(3)) == new


def test_resend_is_recognised_after_a_restarted_producer_reused_its_id(shared_broker, raw, topic):
    ask(raw, producer(topic), "producer_success")
    send(raw, 0, b"old", publish_time=4)
    stored = send(raw, 0, b"new", publish_time=5)
    unload(shared_broker, raw, topic)
    ask(raw, producer(topic, epoch=1), "producer_success")
    assert send(raw, 0, b"new", publish_time=5) == stored


def test_resent_chunks_are_stored_once(shared_broker, raw, topic):
    receipts = []
    for epoch in range(2):
        ask(raw, producer(topic, epoch=epoch), "producer_success")
        receipts.append([send(raw, 7, publish_time=5, uuid="u", num_chunks_from_msg=3, chunk_id=i) for i in range(3)])
        unload(shared_broker, raw, topic)
    assert receipts[0] == receipts[1]


def test_pattern_matches_the_name_of_a_partitioned_topic(shared_broker, raw):
    name = "persistent://public/default/a"
    request = {"request_id": 1, "namespace": "public/default", "topics_pattern": re.escape(name) + "$"}
    assert raw.ask("watch_topics", watcher_id=1, **request).name == "watch_topics_success"
    assert shared_broker.rest("PUT", f"{topic_path(name)}/partitions", "1").status == 204
    assert raw.expect("watch_topics_update")["new_topics"] == [f"{name}-partition-0"]
    assert raw.ask("get_topics", **request)["topics"] == [f"{name}-partition-0"]


@pytest.mark.parametrize("ahead", [0, 4, 9])
def test_message_dated_ahead_expires_with_its_ledger(shared_broker, raw, topic, ahead):
    path = f"{topic_path(topic)}/subscription/s"
    ask(raw, producer(topic), "producer_success")
    assert shared_broker.rest("PUT", path).status == 204
    for i in range(10):
        send(raw, i, publish_time=int(time.time() * 1000) + YEAR_MS * (i == ahead))
    unload(shared_broker, raw, topic)
    shared_broker.rest("POST", f"{path}/expireMessages/3600")
    assert backlog(shared_broker, topic) == 10
    wait_for(
        lambda: shared_broker.rest("POST", f"{path}/expireMessages/1") and not backlog(shared_broker, topic), "expiry"
    )


def test_message_dated_ahead_does_not_defeat_a_backlog_age_quota(new_broker):
    broker = new_broker.start(*SMALL, "backlogQuotaCheckIntervalInSeconds=1")
    client = new_client(broker)
    client.subscribe("t", "s").close()
    client.close()
    with Connection("127.0.0.1", broker.port) as raw:
        raw.connect()
        ask(raw, producer("t"), "producer_success")
        send(raw, 0, publish_time=int(time.time() * 1000) + YEAR_MS)
        unload(broker, raw, "t")
    quota = '{"limitTime": 1, "policy": "consumer_backlog_eviction"}'
    assert (
        broker.rest("POST", "namespaces/public/default/backlogQuota?backlogQuotaType=message_age", quota).status == 204
    )
    wait_for(lambda: backlog(broker, "t") == 0, "eviction", 20)


@pytest.mark.parametrize("first_is_open", [False, True])
def test_producer_id_is_reused_without_waiting_for_the_close(raw, topic, first_is_open):
    first = producer(topic, producer_access_mode=1)
    if first_is_open:
        ask(raw, first, "producer_success")
        first = frame(command("send", producer_id=1, sequence_id=0), message_part(b"x"))
    close = frame(command("close_producer", producer_id=1, request_id=2))
    raw.send_bytes(first + close + producer(topic, producer_access_mode=1, request_id=3))
    if first_is_open:
        raw.expect("send_receipt")
    assert raw.expect("success")["request_id"] == 2
    assert raw.expect("producer_success")["request_id"] == 3
    send(raw, 1)


def test_consumer_id_is_reused_without_waiting_for_the_close(shared_broker, raw, topic):
    close = frame(command("close_consumer", consumer_id=1, request_id=2))
    raw.send_bytes((subscribe(topic) + close) * 2 + subscribe(topic, request_id=3, consumer_name="last"))
    assert [raw.expect("success")["request_id"] for _ in range(3)] == [2, 2, 3]
    assert [c["consumerName"] for c in shared_broker.stats(topic)["subscriptions"]["s"]["consumers"]] == ["last"]


def test_cumulative_ack_with_several_ids_is_ignored(shared_broker, raw, topic):
    ask(raw, subscribe(topic), "success")
    ask(raw, producer(topic), "producer_success")
    ids = [send(raw, i) for i in range(4)]
    assert raw.ask("ack", consumer_id=1, ack_type=CUMULATIVE, message_id=ids[1:3], request_id=2).error() is None
    assert backlog(shared_broker, topic) == 4


@pytest.mark.parametrize(
    "bad",
    [{"sub_type": 9}, {"initial_position": 9}, {"key_shared_meta": {"key_shared_mode": 9}}, {"subscription": "a\0b"}],
)
def test_bad_value_fails_only_its_request(raw, topic, bad):
    assert ask(raw, subscribe(topic, **bad), "error").error() == "NotAllowedError"
    ask(raw, subscribe(topic), "success")


def test_zero_byte_in_a_property_is_accepted(shared_broker, raw, topic):
    ask(raw, producer(topic, metadata=[{"key": "k", "value": "a\0b"}]), "producer_success")
    assert shared_broker.stats(topic)["publishers"][0]["metadata"] == {"k": "a\x1ab"}


def test_sends_in_flight_of_many_closed_producers_keep_the_connection(shared_broker, raw, topic):
    for i in range(100):
        ask(raw, producer(topic, producer_id=i, producer_name=None), "producer_success")
    unload(shared_broker, raw, topic, producers=100)
    for i in range(100):
        raw.send_message(i, 0, b"late")
    assert raw.ask("ping").name == "pong"


@pytest.mark.parametrize(
    ("index", "excluded", "entry", "ack_set"),
    [(0, False, 0, None), (1, False, 0, [0b110]), (1, True, 0, [0b100]), (2, True, 1, None), (-1, True, 1, None)],
)
def test_cursor_is_reset_into_a_batch(shared_broker, raw, topic, index, excluded, entry, ack_set):
    path = f"{topic_path(topic)}/subscription/s"
    assert shared_broker.rest("PUT", path).status == 204
    ask(raw, producer(topic), "producer_success")
    first = send(raw, 0, batch("a", "b", "c"), num_messages_in_batch=3)
    send(raw, 3)
    body = {"ledgerId": first["ledger_id"], "entryId": 0, "batchIndex": index, "excluded": excluded}
    assert shared_broker.rest("POST", f"{path}/resetcursor", json.dumps(body)).status == 204
    ask(raw, subscribe(topic), "success")
    message = raw.ask("flow", consumer_id=1, message_permits=1)
    assert (message["message_id"]["entry_id"], message.get("ack_set")) == (entry, ack_set)


def test_consumer_over_the_topic_limit_leaves_no_subscription(shared_broker, raw, topic):
    ask(raw, subscribe(topic), "success")
    assert shared_broker.rest("POST", f"{topic_path(topic)}/maxConsumers", "1").status == 204
    assert ask(raw, subscribe(topic, consumer_id=2, subscription="other"), "error").error() == "ConsumerBusy"
    assert list(shared_broker.stats(topic)["subscriptions"]) == ["s"]


def test_readers_count_towards_the_subscription_limit_over_rest_too(shared_broker, raw, topic):
    ask(raw, subscribe(topic, durable=0), "success")
    assert shared_broker.rest("POST", f"{topic_path(topic)}/maxSubscriptionsPerTopic", "1").status == 204
    assert shared_broker.rest("PUT", f"{topic_path(topic)}/subscription/other").status == 412
