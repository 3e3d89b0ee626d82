"""The web console publishes with schemas, searches what it shows, and moves a group past a record."""

import contextlib
import datetime as dt
import json
import re
from decimal import Decimal

import pytest
from browser import shell
from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import SerializationContext
from playwright.sync_api import expect
from records import client_config, create, read, write
from rest import topic_path

TYPES = {
    "order": "long",
    "price": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2},
    "day": {"type": "int", "logicalType": "date"},
    "note": "string",
}
ORDER = json.dumps({"type": "record", "name": "Order", "fields": [{"name": n, "type": t} for n, t in TYPES.items()]})
VALUE = {"order": 48203, "price": Decimal("125.94"), "day": dt.date(2026, 12, 31), "note": "tea"}
SHOWN = '"order": 48203, "price": 125.94, "day": "2026-12-31", "note": "tea"'


@pytest.fixture
def client(registry):
    return SchemaRegistryClient({"url": registry.registry_url})


def test_publish_encodes_with_the_subjects_that_the_schema_tab_shows(registry, client, console):
    registry.must("PUT", f"{topic_path('sales')}/kafka", '{"partitions": 7, "configs": {"cleanup.policy": "compact"}}')
    registry.register("sales-value", ORDER)
    keys = 'syntax = "proto3"; message Other {} message Key { int32 id = 1; }'
    key = registry.register("sales-key", keys, schemaType="PROTOBUF").to_bytes(5) + b"\2\2\x08\xc8\1"
    console.open(registry.web_url, "topic", name="sales", tab="schema")
    console.shows(
        re.compile("sales-value, version 1.*decimal.*sales-key, version 1.*int32", re.S), console.card("Subjects")
    )
    console.snapshot("topic-subjects")
    console.follow("Messages")

    def begin():
        console.press("Publish")
        console.dialog.get_by_label("Key", exact=True).fill('{"id": 200}')
        console.fill("Message type of the key", "Key")

    begin()
    value, encodes = console.dialog.get_by_label("Value", exact=True), console.dialog.get_by_label("sales-value")
    encodes.uncheck()
    console.shows("without its schema can stop", console.dialog)
    encodes.check()
    value.fill("{" + SHOWN.replace("125.94", "125.945") + "}")
    console.press("Publish", console.dialog)
    console.shows("at /price: expected a decimal", console.dialog)
    console.snapshot("publish-encoded")
    value.fill("{" + SHOWN + "}")
    shell(console.command())
    console.submit()
    expect(console.page.locator(".preview", has_text=SHOWN)).to_have_count(2)
    begin()
    console.check("Send a tombstone instead")
    console.submit()
    records = read(registry.bootstrap, "sales", 7)
    assert {(m.partition(), m.key()) for m in records} == {(records[0].partition(), key)}
    context = SerializationContext("sales", "value")
    assert [AvroDeserializer(client)(m.value(), context) for m in records] == [VALUE, VALUE, None]


def test_the_search_sees_what_the_page_shows_in_all_partitions(registry, client, console):
    create(registry.bootstrap, "orders", 18)
    serialize, context = AvroSerializer(client, ORDER), SerializationContext("orders", "value")
    other = VALUE | {"order": 1, "price": Decimal(2)}
    values = [VALUE, other | {"note": "x" * 30_000 + "48203"}, *[other] * 500]
    write(registry.bootstrap, "orders", [{"value": serialize(value, context), "partition": 17} for value in values])
    write(registry.bootstrap, "orders", [{"value": v} for v in (b'{"order":48203}', b"\0\0\0\7\7?", b"other")])
    held = []
    console.page.route("**/orders-partition-17/messages?before=*", lambda route: held.append(route))
    console.open(registry.web_url, "topic", name="orders")
    console.fill("Filter", "48203")
    console.shows(re.compile("Searching: 1 match so far.*finished 17 of 18 partitions"))
    console.snapshot("search-running")
    console.press("Stop")
    console.shows("Paused: 1 match so far")
    console.page.unroute_all()
    console.press("Continue")
    console.shows("Searched 18 partitions: 3 matches")
    console.shows("decoding failed: 1 value")
    console.shows(SHOWN)
    console.snapshot("search-done")
    for text, result in ('"order": 48203', "2 matches."), ("125.94", "1 match."), ("48204", "No message matches"):
        console.fill("Filter", text)
        console.shows(result)


def test_one_partition_of_a_group_moves_past_a_record(registry, console):
    create(registry.bootstrap, "jobs", 2)
    write(registry.bootstrap, "jobs", [{"value": b"job", "partition": n % 2} for n in range(20)])
    partitions = [TopicPartition("jobs", partition, 4) for partition in range(2)]
    with contextlib.closing(Consumer(client_config(registry.bootstrap, group_id="workers"))) as consumer:
        consumer.commit(offsets=partitions, asynchronous=False)
        console.open(registry.web_url, "group", name="workers")
        console.shows("12 records behind")
        console.snapshot("group-partitions")
        console.press("Move", console.row("1"))
        console.shows("continues at offset 5. This skips 1 offset.", console.dialog)
        console.snapshot("group-move")
        console.submit("workers")
        assert [each.offset for each in consumer.committed(partitions, 120)] == [4, 5]
        console.press("Move", console.row("0"))
        console.fill("Continue at offset", "2")
        console.shows("This replays 2 offsets.", console.dialog)
        shell(console.command())
        assert [each.offset for each in consumer.committed(partitions, 120)] == [2, 5]
