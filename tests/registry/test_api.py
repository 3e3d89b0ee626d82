"""The routes, queries and error codes of Confluent's API, through HTTP."""

import base64
import hashlib
import json
import uuid

import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.message_factory import GetMessages
from registry import MEDIA_TYPE, avro_record, quoted
from rest import request

LEVELS = ["NONE", "BACKWARD", "FORWARD", "FULL", "BACKWARD_TRANSITIVE", "FORWARD_TRANSITIVE", "FULL_TRANSITIVE"]


class Api:
    """A call is "METHOD PATH", and its keywords are the body."""

    def __init__(self, broker):
        self.broker = broker
        self.register = broker.register

    def send(self, call, **body):
        return self.broker.registry(*call.split(), body or None)

    def __call__(self, call, **body):
        return self.send(call, **body).ok().json()

    def error(self, call, **body):
        answer = self.send(call, **body)
        assert answer.json().get("message"), answer.text
        assert str(answer.json()["error_code"]).startswith(str(answer.status))
        return answer.json()["error_code"]


@pytest.fixture
def api(shared_broker):
    return Api(shared_broker)


@pytest.fixture
def record(topic):
    """Builds Avro records that no other test has."""
    return lambda *fields: avro_record(topic.replace("-", "_"), *fields)


def avro_field(kind, **members):
    return json.dumps({"type": "record", "name": "R", "fields": [{"name": "a", "type": kind}], **members})


def proto(text):
    return f'syntax = "proto3"; {text}'


# A schema; one that reads more; one that reads the same; and one that has nothing in common with these.
FAMILIES = {
    "AVRO": (avro_field("int"), avro_field("long"), avro_field("int", doc="other"), avro_field("boolean")),
    "JSON": ('{"type":"integer"}', '{"type":"number"}', '{"type":"integer","title":"other"}', '{"type":"string"}'),
    "PROTOBUF": (
        proto("message M { int32 a = 1; }"),
        proto("message M { int32 a = 1; } message N {}"),
        proto("message M { int64 b = 1; }"),
        proto("message M { string a = 1; }"),
    ),
}


@pytest.mark.parametrize("kind", FAMILIES)
@pytest.mark.parametrize("level", LEVELS)
def test_every_level_against_each_type(api, topic, kind, level):
    narrow, wide, same, unrelated = FAMILIES[kind]
    cases = [
        ([narrow], same, LEVELS),
        ([narrow], wide, ["NONE", "BACKWARD", "BACKWARD_TRANSITIVE"]),
        ([wide], narrow, ["NONE", "FORWARD", "FORWARD_TRANSITIVE"]),
        ([narrow], unrelated, ["NONE"]),
        ([unrelated, narrow], same, ["NONE", "BACKWARD", "FORWARD", "FULL"]),
        ([wide, narrow], same, ["NONE", "BACKWARD", "FORWARD", "FULL", "FORWARD_TRANSITIVE"]),
    ]
    for number, (history, new, accepting) in enumerate(cases):
        subject = f"{topic}.{number}"
        api(f"PUT /config/{subject}", compatibility="NONE")
        for old in history:
            api.register(subject, old, schemaType=kind)
        api(f"PUT /config/{subject}", compatibility=level)
        verdict = api(f"POST /compatibility/subjects/{subject}/versions?verbose=true", schema=new, schemaType=kind)
        assert verdict["is_compatible"] == (level in accepting) == (not verdict["messages"]), (number, verdict)
        answer = api.send(f"POST /subjects/{subject}/versions", schema=new, schemaType=kind)
        assert (answer.status, answer.json().get("error_code")) == ((200, None) if level in accepting else (409, 40901))


def test_a_check_against_one_version(api, topic):
    check = f"POST /compatibility/subjects/{topic}/versions"
    assert api(f"{check}/latest", schema='"int"') == {"is_compatible": True}
    api.register(topic, '"int"')
    api.register(topic, '"double"')
    assert api(f"{check}/1", schema='"long"')["is_compatible"]
    assert not api(f"{check}/1?level=FORWARD", schema='"long"')["is_compatible"]
    assert "Version 2" in api(f"{check}/latest?verbose=true", schema='"long"')["messages"][0]
    assert not api(check, schema="{}", schemaType="JSON")["is_compatible"]
    assert api.error(f"{check}/3", schema='"long"') == 40402
    assert api.error(check, schema="{") == 42201
    assert not api(f"{check}?verbose=true", schema="{")["is_compatible"]
    api(f"DELETE /subjects/{topic}/versions/2")
    assert api(check, schema='"long"')["is_compatible"]


def test_one_schema_has_one_id_in_any_layout(api, topic, record):
    text, spaced = record("a"), json.dumps(json.loads(record("a")), indent=2)
    number = api.register(topic, spaced)
    assert api.register(topic, text) == api.register(f"{topic}.b", spaced) == number
    guid = str(uuid.UUID(hashlib.md5(text.encode()).hexdigest()))
    schema = {"guid": guid, "schemaType": "AVRO", "schema": text}
    assert api(f"GET /schemas/ids/{number}?subject=&unknown=1") == api(f"GET /schemas/guids/{guid}") == schema
    assert api(f"GET /schemas/guids/{guid}/ids") == [{"context": ".", "id": number}]
    version = schema | {"subject": topic, "version": 1, "id": number, "deleted": False}
    assert api(f"POST /subjects/{topic}?normalize=False", schema=spaced) == version
    for name in ("1", "-1", "latest"):
        assert api(f"GET /subjects/{topic}/versions/{name}") == version
    assert api.send(f"GET /subjects/{topic}/versions/1/schema").text == text
    assert api.send(f"GET /schemas/ids/{number}/schema").text == text
    assert api(f"GET /schemas/ids/{number}/subjects") == [topic, f"{topic}.b"]
    assert api(f"GET /schemas/ids/{number}/versions?offset=1") == [{"subject": f"{topic}.b", "version": 1}]
    highest = api.register(topic, record("b"))
    assert api(f"GET /schemas/ids/{number}?fetchMaxId=true")["maxId"] == highest == number + 1


def test_normalize_ignores_the_order_of_attributes(api, topic):
    first, second = '{"type":"int","b":1,"a":2}', '{"type":"int","a":2,"b":1}'
    number = api.register(topic, first)
    assert api(f"POST /subjects/{topic}?normalize=true", schema=second)["id"] == number
    assert api.error(f"POST /subjects/{topic}", schema=second) == 40403
    api(f"PUT /config/{topic}", normalize=True)
    assert api.register(topic, second) == number


def test_errors_of_reads(api, topic):
    api.register(topic, '"int"')
    codes = {
        "GET /subjects/absent/versions": 40401,
        "GET /subjects/absent/versions/1": 40401,
        f"GET /subjects/{topic}/versions/2": 40402,
        f"GET /subjects/{topic}/versions/0": 42202,
        f"GET /subjects/{topic}/versions/4294967297": 42202,
        "GET /schemas/ids/4294967297": 40403,
        "GET /schemas/ids/2000000000/versions": 40403,
        "GET /schemas/guids/abc": 40403,
        "GET /subjects?offset=-1": 400,
        "GET /associations/resources/-/orders": 404,
        "DELETE /schemas/types": 405,
    }
    assert {call: api.error(call) for call in codes} == codes


def test_lists_are_sorted_filtered_and_paged(api, topic, record):
    a, b, c = (f"{topic}.{name}" for name in "abc")
    for subject, field in ((c, "x"), (a, "x"), (b, "x"), (a, "y")):
        api.register(subject, record(field))
    api(f"DELETE /subjects/{b}")
    subjects = {"limit=-1": [a, c], "deleted=True": [a, b, c], "deletedOnly=true": [b], "offset=1&limit=1": [c]}
    assert {query: api(f"GET /subjects?subjectPrefix={topic}.&{query}") for query in subjects} == subjects
    schemas = {"latestOnly=true": [(a, 2), (c, 1)], "deleted=true&offset=1&limit=2": [(a, 2), (b, 1)], "offset=3": []}
    for query, expected in schemas.items():
        assert [(v["subject"], v["version"]) for v in api(f"GET /schemas?subjectPrefix={topic}.&{query}")] == expected
    assert sorted(api("GET /schemas/types")) == list(FAMILIES)
    assert api("GET /") == {}


def test_soft_and_permanent_deletion(api, topic, record):
    path = f"/subjects/{topic}"
    first, second = api.register(topic, record("a")), api.register(topic, record("b"))
    api(f"PUT /config/{topic}", compatibility="FULL")
    assert api.error(f"DELETE {path}/versions/2?permanent=true") == 40407
    assert api(f"DELETE {path}/versions/latest") == 2
    assert api.error(f"DELETE {path}/versions/2") == 40406
    assert api.error(f"GET {path}/versions/2") == 40402
    assert api(f"POST {path}?deleted=true", schema=record("b"))["deleted"]
    assert api(f"GET {path}/versions?deletedAsNegative=true") == [1, -2]
    assert api(f"GET /schemas/ids/{second}")["schema"] == record("b")
    assert api.register(topic, record("b")) == second
    assert api.error(f"DELETE {path}?permanent=true") == 40405
    assert api(f"DELETE {path}") == [1, 3]
    assert api.error(f"DELETE {path}") == 40404
    assert api(f"GET /config/{topic}") == {"compatibilityLevel": "FULL"}
    assert api(f"DELETE {path}?permanent=true") == [1, 3]
    assert api.error(f"DELETE {path}") == 40401
    assert api.error(f"GET /config/{topic}") == 40408
    assert api.error(f"GET /schemas/ids/{first}") == 40403
    assert api.register(topic, record("a")) > second


REFERRERS = {
    "AVRO": ("Part", avro_record("Part", "x"), avro_field("Part")),
    "JSON": ("part.json", '{"type":"string"}', '{"properties":{"a":{"$ref":"part.json"}}}'),
    "PROTOBUF": ("part.proto", proto("message Part {}"), proto('import "part.proto"; message M { Part a = 1; }')),
}


@pytest.mark.parametrize("kind", REFERRERS)
def test_references(api, topic, kind):
    name, part, whole = REFERRERS[kind]
    members = {"schemaType": kind, "references": [{"name": name, "subject": f"{topic}.part", "version": 1}]}
    assert api.error(f"POST /subjects/{topic}/versions", schema=whole, **members) == 42201
    api.register(f"{topic}.part", part, schemaType=kind)
    number = api.register(topic, whole, **members)
    assert api(f"GET /schemas/ids/{number}")["references"] == members["references"]
    assert api(f"GET /subjects/{topic}.part/versions/1/referencedby") == [number]
    assert api.error(f"DELETE /subjects/{topic}.part/versions/1") == 42206
    serialized = api(f"GET /subjects/{topic}/versions/1?format=serialized")["schema"]
    assert api.register(topic, serialized, **members) == number
    if kind == "PROTOBUF":
        assert FileDescriptorProto.FromString(base64.b64decode(serialized)).dependency == [name]
    if kind == "AVRO":
        inlined = avro_field(json.loads(part))
        assert api(f"GET /schemas/ids/{number}/schema?format=resolved") == json.loads(inlined)
        assert api(f"POST /subjects/{topic}", schema=inlined)["id"] == number


def test_configs(api, topic):
    assert api("GET /config") == {"compatibilityLevel": "BACKWARD"}
    assert api("PUT /config", compatibility="forward") == {"compatibility": "FORWARD"}
    inherited = api(f"GET /config/{topic}?defaultToGlobal=true")
    assert api("DELETE /config") == inherited == {"compatibilityLevel": "FORWARD"}
    assert api.error(f"PUT /config/{topic}", compatibility="SIDEWAYS") == 42203
    for member in ({"alias": "other"}, {"validateFields": True}, {"normalize": "yes"}, {"unknown": 1}):
        assert api.error(f"PUT /config/{topic}", compatibility="FULL", **member) == 42205
    assert api.error(f"DELETE /config/{topic}") == 40401
    api(f"PUT /config/{topic}", compatibility="FULL", compatibilityGroup="major")
    api(f"PUT /config/{topic}", normalize=True, compatibilityGroup=None)
    assert api(f"DELETE /config/{topic}") == {"compatibilityLevel": "FULL", "normalize": True}


def test_read_only_modes_accept_only_known_schemas(api, topic, record):
    number = api.register(topic, record("a"))
    assert api("GET /mode") == api(f"GET /mode/{topic}?defaultToGlobal=true") == {"mode": "READWRITE"}
    assert api.error(f"GET /mode/{topic}") == 40409
    assert api.error(f"PUT /mode/{topic}", mode="OPEN") == 42204
    for path, mode in (("/mode", "READONLY_OVERRIDE"), (f"/mode/{topic}", "READONLY")):
        api(f"PUT /mode/{topic}", mode="READWRITE")
        api(f"PUT {path}", mode=mode)
        assert api.register(topic, record("a")) == number
        assert api.error(f"POST /subjects/{topic}/versions", schema=record("b")) == 42205
        assert api.error(f"DELETE /subjects/{topic}") == 42205
        assert api.error(f"PUT /config/{topic}", compatibility="NONE") == 42205
        assert api(f"DELETE {path}") == {"mode": mode}


def test_an_import_is_verbatim_and_repeatable(api, topic, record):
    register = f"POST /subjects/{topic}/versions"
    number = api.register(topic, record("a")) + 100
    imported = {"schema": '{ "type" : "boolean"\t}\r\n', "id": number, "version": 7}
    assert api.error(register, **imported) == 42205
    assert api.error(f"PUT /mode/{topic}", mode="IMPORT") == 42205
    api(f"PUT /mode/{topic}?force=true", mode="IMPORT")
    assert api.error(register, schema=record("b")) == 42205
    assert api.error(register, schema="{", id=number) == 42201
    assert api(register, **imported).items() >= imported.items()
    assert api.register(topic, '"boolean"') == number
    api(f"DELETE /subjects/{topic}/versions/7")
    end = api("GET /oxbow/status")["endOffset"]
    assert api(register, **imported)["deleted"]
    assert api("GET /oxbow/status")["endOffset"] == end
    api(f"DELETE /mode/{topic}")
    assert api(register, schema=record("b")).items() >= {"id": number + 1, "version": 8}.items()


def test_metadata_and_rules_are_kept_inherited_and_hashed(api, topic, record):
    register = f"POST /subjects/{topic}/versions"
    rules = {"domainRules": [{"name": "hide", "type": "ENCRYPT", "tags": ["PII"]}]}
    first = api(register, schema=record("a"), metadata={"properties": {"z": "1", "major": "1"}}, ruleSet=rules)
    hashed = record("a") + "\1major1z1\1hideTRANSFORMWRITEREADENCRYPTPII"
    assert uuid.UUID(first["guid"]).hex == hashlib.md5(hashed.encode()).hexdigest()
    assert api.register(topic, record("a")) == first["id"]
    second = api(f"GET /schemas/ids/{api.register(topic, record('b'))}")
    assert (second["metadata"], second["ruleSet"]) == (first["metadata"], rules)
    assert api(f"GET /subjects/{topic}/metadata?key=z&value=1&key=major&value=1")["version"] == 2
    assert api.error(f"GET /subjects/{topic}/metadata?key=z&value=2&key=major&value=1") == 40403

    api(f"PUT /config/{topic}", compatibilityGroup="major", overrideMetadata={"properties": {"owner": "us"}})
    assert api.error(register, schema='"int"') == 40901
    third = api(register, schema='"int"', metadata={"properties": {"major": "2", "owner": "them"}})
    assert third["metadata"] == {"properties": {"major": "2", "owner": "us"}}
    assert api(register, ruleSet={}).items() >= {"version": 4, "schema": '"int"', "ruleSet": {}}.items()
    assert api.error(register, schema='"int"', ruleSet={"domainRules": [{"name": "untyped"}]}) == 42210
    assert api.error(register, schema='"int"', metadata={"unknown": 1}) == 42201
    assert api.error(register, schema='"int"', schemaTagsToAdd=[{"tags": ["PII"]}]) == 42205


def test_an_old_schema_can_become_the_latest_version(api, topic, record):
    register = f"POST /subjects/{topic}/versions"
    api.register(topic, record("a"))
    api.register(topic, record("b"))
    assert api.error(register, schema=record("a"), version=9) == 42201
    for version in (-1, -1, 3):
        answer = api(register, schema=record("a"), version=version)
        assert (answer["version"], answer["metadata"]) == (3, {"properties": {"confluent:version": "3"}})


@pytest.mark.parametrize("subject", ["a/b/c.proto", "100%", "%2F", "größe-注文-🙂", 'a b+c?d#e&"\\', ":.eu:a", ":a:"])
def test_unusual_subjects(api, subject):
    number = api.register(subject, '"bytes"')
    assert subject in api("GET /subjects")
    assert api(f"GET /subjects?subjectPrefix={quoted(subject)}") == [subject]
    assert api(f"GET /schemas/ids/{number}?subject={quoted(subject)}")["subject"] == subject
    assert api(f"DELETE /subjects/{quoted(subject)}") == [1]


def test_invalid_subjects_and_bodies(api):
    for subject in ("a%0Ab", "a%C2%85", "x" * 1025, "__GLOBAL", ":.eu:", ":.__GLOBAL:a"):
        assert api.error(f"POST /subjects/{subject}/versions", schema='"int"') == 42208, subject
    for members in ({"schema": 1}, {"schema": ""}, {"schemaType": "XML"}, {"references": [{"name": "a"}]}):
        assert api.error("POST /subjects/a/versions", **{"schema": '"int"'} | members) == 42201, members
    for body in ("", "[]", '{"schema":"', '{"a":' * 10000, '{"a":[' + "{}," * 500000 + "{}]}"):
        assert request("POST", f"{api.broker.registry_url}/subjects/a/versions", body, MEDIA_TYPE).status == 400


@pytest.mark.parametrize(
    ("kind", "opening", "inner", "closing"),
    [
        ("AVRO", '{"type":"array","items":', '"int"', "}"),
        ("JSON", '{"not":', "{}", "}"),
        ("PROTOBUF", "message M {", "", "}"),
    ],
)
def test_oversized_and_deep_definitions_are_refused(api, topic, kind, opening, inner, closing):
    register = f"POST /subjects/{topic}/versions"
    assert api.error(register, schemaType=kind, schema=opening + inner + closing + " " * 2**20) == 42209
    for depth in (1000, 20000):
        assert api.error(register, schemaType=kind, schema=opening * depth + inner + closing * depth) == 42209
    assert api(register, schemaType=kind, schema=opening * 5 + inner + closing * 5)["version"] == 1


def test_a_chain_of_named_types_is_not_inlined_without_limit(api, topic):
    chain = [{"type": "fixed", "name": "T0", "size": 1}]
    chain += [{"type": "record", "name": f"T{n + 1}", "fields": [{"name": "a", "type": f"T{n}"}]} for n in range(600)]
    api.register(f"{topic}.chain", json.dumps(chain))
    number = api.register(topic, '["T600"]', references=[{"name": "T600", "subject": f"{topic}.chain", "version": 1}])
    assert api(f"GET /schemas/ids/{number}?format=resolved")["schema"].count('"record"') == 499


def test_one_python_client_writes_and_reads_protobuf(api, topic):
    """It caches the text in a registration's answer, and its deserializer expects a descriptor there."""
    file = FileDescriptorProto(name="count.proto", syntax="proto3")
    file.message_type.add(name="Count").field.add(name="n", number=1, type="TYPE_INT32", label="LABEL_OPTIONAL")
    count = GetMessages([file])["Count"]
    context = SerializationContext(topic, "value")
    with SchemaRegistryClient({"url": api.broker.registry_url}) as client:
        data = ProtobufSerializer(count, client)(count(n=5), context)
        assert ProtobufDeserializer(count, {}, client)(data, context).n == 5


def test_recursive_types_are_compared_and_empty_cycles_are_refused(api, topic):
    tree = '{"type":"object","properties":{"next":{"$ref":"#"},"n":{"type":"%s"}}}'
    recursive = {
        "AVRO": (avro_field(["null", "R"]), avro_field(["null", "R", "int"])),
        "JSON": (tree % "integer", tree % "number"),
        "PROTOBUF": (proto("message M { M a = 1; }"), proto("message M { M a = 1; M b = 2; }")),
    }
    for kind, texts in recursive.items():
        assert len({api.register(f"{topic}.{kind}", text, schemaType=kind) for text in texts}) == 2
    register = f"POST /subjects/{topic}/versions"
    cycle = '{"$ref":"#/definitions/a","definitions":{"a":{"$ref":"#/definitions/b"},"b":{"$ref":"#/definitions/a"}}}'
    assert api.error(register, schema=cycle, schemaType="JSON") == 42201
    assert api.error(register, schema='"R"', references=[{"name": "R", "subject": topic, "version": 1}]) == 42201


def test_the_largest_schema_is_stored_and_deleted(api, topic):
    text = '{"type":"int","note":"' + '\\"' * 200000
    text = text.ljust(2**20 - 2, "x") + '"}'
    number = api.register(topic, text)
    assert api(f"DELETE /subjects/{topic}/versions/1") == 1
    assert api(f"GET /schemas/ids/{number}")["schema"] == text
