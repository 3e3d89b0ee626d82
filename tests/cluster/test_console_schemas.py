"""The web console's views of the schema registry, and the records that its browser decodes."""

import io
import json
import re

import fastavro
import pytest
from browser import MARKUP
from confluent_kafka import Producer
from playwright.sync_api import expect
from records import client_config
from registry import avro_record, checked_registry, quoted
from rest import topic_path
from secured import Caller, settings, token

LONG_MAX = 2**63 - 1
ORDER = {
    "type": "record",
    "name": "Order",
    "fields": [{"name": "id", "type": "long"}, {"name": "note", "type": "string"}],
}


def framed(schema_id, data):
    return b"\0" + schema_id.to_bytes(4, "big") + data


def order(schema_id, note):
    out = io.BytesIO()
    fastavro.schemaless_writer(out, ORDER, {"id": LONG_MAX, "note": note})
    return framed(schema_id, out.getvalue())


def produce(broker, topic, pairs):
    producer, errors = Producer(client_config(broker.bootstrap)), []
    for key, value in pairs:
        producer.produce(topic, key=key, value=value, partition=0, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(120) == 0 and not any(errors)


def test_versions_are_listed_compared_and_checked(registry, console):
    subject = f"eu/Größe%2F+{MARKUP}"
    registry.register("money/ü", avro_record("Money", "amount"))
    registry.registry("PUT", f"/config/{quoted(subject)}", {"compatibility": "NONE"}).ok()
    registry.register(subject, json.dumps(ORDER))
    priced = ORDER | {"fields": [*ORDER["fields"], {"name": "price", "type": "Money", "doc": "<b>net</b>"}]}
    references = [{"name": "Money", "subject": "money/ü", "version": 1}]
    latest = registry.register(subject, json.dumps(priced), references=references)
    registry.registry("DELETE", f"/subjects/{quoted(subject)}/versions/1").ok()

    console.open(registry.web_url, "schemas")
    console.shows("AvroBACKWARD", console.row("money/ü"))
    console.snapshot("schemas")
    console.fill("Search", "größe%2F+")
    console.shows(f"{subject} AvroNONE12{latest}1–1 of 1")
    console.follow(subject)
    console.shows("Version 1 Soft-deleted", console.card("Versions"))
    console.shows("Defined in", console.card("Version 2"))
    console.snapshot("schema")
    console.follow("money/ü, version 1")
    console.follow(f"Schema {latest}")
    console.shows("<b>net</b>", console.card(f"Schema {latest}"))
    console.snapshot("schema-by-id")
    console.follow(f"{subject}, version 2")
    console.follow("Compare")
    console.shows(re.compile("BACKWARD: version 2 cannot read.*price.*FORWARD: version 1 can read"))
    expect(console.page.locator("ins")).to_contain_text(["Money is money/ü, version 1", "<b>net</b>"])
    console.snapshot("schema-compare")

    registry.registry("PUT", f"/config/{quoted(subject)}", {"compatibility": "BACKWARD"}).ok()
    console.follow("Check a new schema")
    console.press("Check")
    console.shows(re.compile("Compatible.*The definitions are the same"))
    console.fill("New schema", "{")
    expect(console.main).not_to_contain_text("Compatible")
    console.press("Check")
    console.shows("Invalid schema", console.page.get_by_role("alert"))
    console.fill("New schema", json.dumps(priced).replace("long", "int"))
    console.press("Check")
    console.shows(re.compile("Incompatible.*long"), console.page.locator(".notice"))
    expect(console.page.locator("del")).to_have_text('- "type": "long"')
    console.snapshot("schema-check")
    assert registry.registry("GET", f"/subjects/{quoted(subject)}/versions").json() == [2]


def test_keys_and_values_are_decoded_or_shown_with_the_cause(registry, console):
    avro = registry.register("orders-value", json.dumps(ORDER))
    plain = registry.register("orders-key", '{"type":"object"}', schemaType="JSON")
    proto = registry.register("counts", 'syntax = "proto3"; message Count { uint64 n = 1; }', schemaType="PROTOBUF")
    as_json, as_proto = framed(plain, b'{"n":%d}' % LONG_MAX), framed(proto, b"\0\x08" + b"\xff" * 9 + b"\x01")
    pairs = [(as_json, order(avro, "<b>é</b>")), (as_proto, as_json), (order(avro, "key"), as_proto)]
    pairs += [(None, value) for value in (framed(avro, b"\x02"), framed(999, b"?"), order(avro, "x" * 20_000 + "end"))]
    produce(registry, "orders", pairs)

    console.open(registry.web_url, "topic", name="orders", offset=0)
    badges = console.page.locator("summary .badge")
    expect(badges).to_have_text(["Avro", "JSON Schema", "Protobuf", "Binary", "Binary", "Binary"])
    expect(console.page.locator(".key")).to_contain_text([str(LONG_MAX), str(2**64 - 1), str(LONG_MAX)])
    expect(console.page.locator(".preview")).to_contain_text([str(LONG_MAX), str(LONG_MAX), str(2**64 - 1)])
    good, _, _, short, unknown, large = console.page.locator("details").all()
    for message in good, short, unknown, large:
        message.locator("summary").click()
    console.shows(f'schema {avro} (Avro).{{ "id": {LONG_MAX}, "note": "<b>é</b>" }}', good)
    console.shows(re.compile(f"shown as stored: .+00 00 00 00 {avro:02x} 02"), short)
    console.shows(re.compile("schema 999, but is shown as stored: .*999.*00 00 00 03 e7 3f"), unknown)
    console.shows('xxend"', large)
    console.snapshot("topic-decoded")
    console.choose("Show as", "Hex")
    expect(badges).to_have_text(["Hex"] * 6)
    console.choose("Show as", "Auto")
    good.get_by_role("link", name=f"schema {plain}").click()
    console.shows("JSON SchemaRegistered asorders-key, version 1")


@pytest.mark.soak
def test_the_live_tail_decodes_and_a_refresh_finds_a_late_schema(registry, console):
    known = registry.register("tail-value", json.dumps(ORDER | {"doc": "early"}))
    produce(registry, "tail", [(None, order(known + 1, "late"))])
    console.open(registry.web_url, "topic", name="tail", live=1)
    expect(console.page.locator("summary .warn")).to_have_count(1)
    produce(registry, "tail", [(None, framed(known, b"")), (None, order(known, "live"))] * 20)
    expect(console.page.locator(".preview", has_text="live")).to_have_count(20)
    assert registry.register("tail-value", json.dumps(ORDER | {"doc": "late"})) == known + 1
    console.press("Refresh")
    console.shows('"note": "late"')
    console.follow("Schema")
    console.follow("Subjects in the schema registry")
    console.shows(re.compile("tail-value.*1–1 of 1"))


@pytest.mark.soak
def test_a_consumer_pages_and_compares_protobuf_versions(tmp_path, console):
    with checked_registry(tmp_path) as broker:
        root = Caller(broker.start(*settings()), token("root"))
        root.must("POST", "namespaces/public/default/permissions/reader", ["consume"])
        root.must("PUT", "schema-registry/config", {"compatibility": "NONE"})
        for kind in "float", "double", "sint32", "int32", "int64", "string":
            text = f'syntax = "proto3"; message Order {{ string customer = 1; {kind} amount = 2; }}'
            root.must(
                "POST", "schema-registry/subjects/orders-value/versions", {"schema": text, "schemaType": "PROTOBUF"}
            )
        console.open(broker.web_url, "topics")
        console.fill("Token", token("reader"))
        console.press("Log in")
        for name in "Schemas", "orders-value", "Compare":
            console.follow(name)
        console.shows(re.compile("version 6 cannot read.*amount.*version 5 cannot read"))
        expect(console.page.locator("del, ins")).to_have_text(["- int64 amount = 2;", "+ string amount = 2;"])
        console.snapshot("schema-protobuf")
        console.follow("Next page")
        console.follow("Version 1")
        console.shows("Changes from version 1 to 2")
        console.choose("Compared with", "4")
        expect(console.page.locator("del, ins")).to_have_text(["- float amount = 2;", "+ int32 amount = 2;"])


def foreign_version(number):
    key = {"keytype": "SCHEMA", "subject": f"team-{number:05}", "version": 1, "magic": 1}
    value = {"subject": key["subject"], "version": 1, "id": number + 1, "schema": avro_record(f"R{number}")}
    return json.dumps(key), json.dumps(value | {"deleted": number == 7})


@pytest.mark.parametrize("subjects", [120, pytest.param(50_000, marks=pytest.mark.soak)])
def test_the_registry_is_off_and_then_follows_another(tmp_path, console, subjects):
    with checked_registry(tmp_path) as broker:
        broker.registry_on = False
        broker.start()
        broker.must("PUT", f"{topic_path('_schemas')}/kafka", '{"configs": {"cleanup.policy": "compact"}}')
        produce(broker, "_schemas", map(foreign_version, reversed(range(subjects))))
        console.open(broker.web_url, "schemas")
        console.shows("schemaRegistryPort=8081")
        console.snapshot("schemas-off")
        console.page.goto("about:blank")
        broker.stop()
        broker.registry_on = True
        broker.start()
        console.open(broker.web_url, "schemas")
        console.shows(re.compile(f"Read-only: .*take-over.*team-00000.*team-00050.*1–50 of {subjects - 1:,}"))
        console.follow("Next page")
        console.shows(re.compile("Its idteam-00051.*51–100 of"))
        console.fill("Search", "M-0000")
        console.check("Include soft-deleted")
        console.shows(re.compile("team-00007 Soft-deleted.*1–10 of 10"))
        console.snapshot("schemas-read-only")
