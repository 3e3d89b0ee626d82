"""What Confluent's registry has stored can be found, read and evolved."""

import itertools
import json

import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient
from google.protobuf import descriptor_pb2, wrappers_pb2
from old_registry import OldRegistry
from protobufs import decoded, encoded, read
from registry import avro_record

foreign_ids = itertools.count(10_000_000, 1000)
OPTION = 'import "google/protobuf/descriptor.proto"; extend google.protobuf.FieldOptions { int32 size = 5000; }'
# The file's head, more members of its message, and a part of the text that Oxbow must store.
DIALECT = [
    ("", "string user_name = 2; string username = 3;", "string username = 3;"),
    ("", "int64 created_at = 2; optional int64 createdAt = 3;", "optional int64 createdAt = 3;"),
    ("", "bool a_b = 2; map<bool, M> aB = 3;", "map<bool, .M> aB = 3;"),
    ("package eu-shop.orders;", "M next = 2;", ".eu-shop.orders.M next"),
    ("package db-1.2024.orders;", ".db-1.2024.orders.M unit-price = 2;", ".db-1.2024.orders.M unit-price = 2;"),
    ("", 'bool b = 2 [(confluent.field_meta).tags = ["A", "B"], deprecated = true];', 'tags: ["A", "B"]'),
    ("", "bool b = 2 [(confluent.field_meta).tags = []];", "bool b = 2;"),
    ('option (owners) = ["a,]", {b: [1, -2]}];', "", 'option (owners) = "a,]";\noption (owners) = { b : [ 1 , -2 ] };'),
    (OPTION, 'bool b = 2 [(size) = "large"];', '[(size) = "large"]'),
    ("enum A { NONE = 0; } enum B { NONE = 0; B_NONE = 1; }", "B b = 2;", "NONE = 0;\n  B_NONE = 1;"),
    ("enum A { LOW = -1; NONE = 0; }", "A a = 2;", "NONE = 0;\n  LOW = -1;"),
    ("enum A { ONE = 1; }", "A a = 2;", "enum A {\n  ONE = 1;"),
]


def proto(head, members):
    return {"schemaType": "PROTOBUF", "schema": f'syntax="proto3"; {head} message M {{ string value = 1; {members} }}'}


def avro(*fields):
    return {"schema": json.dumps({"type": "record", "name": "R", "fields": fields})}


def document(schema):
    return {"schemaType": "JSON", "schema": json.dumps(schema)}


class Subject:
    def __init__(self, broker, name):
        self.broker, self.name = broker, name

    def migrate(self, body):
        body = body | {"id": next(foreign_ids), "version": 1}
        return self.broker.registry("POST", f"/oxbow/import/{self.name}", body).ok().json()["id"]

    def register(self, body, query=""):
        return self.broker.registry("POST", f"/subjects/{self.name}/versions{query}", body).json()

    def assert_python_reads(self, number):
        client = SchemaRegistryClient({"url": self.broker.registry_url})
        record = number.to_bytes(5) + b"\0\n\1x"
        assert read(client, self.name, wrappers_pb2.StringValue.DESCRIPTOR, record).value == "x"


@pytest.fixture
def subject(shared_broker, topic):
    return Subject(shared_broker, topic)


@pytest.mark.parametrize("twin", ["message a_b {}", "enum a_b { A = 0; }", "enum E { a_b = 0; }", "service a_b {}"])
def test_names_that_would_be_one_in_the_descriptor_are_refused(subject, twin):
    answer = subject.register(proto("message a-b {} " + twin, ""))
    assert answer["error_code"] == 42201 and "two names become a_b" in answer["message"]


@pytest.mark.parametrize("head, members, printed", DIALECT)
def test_protobuf_beyond_the_rules_of_protoc(subject, head, members, printed):
    subject.assert_python_reads(subject.migrate(proto(head, members)))
    evolved = proto(head, members + "bool added = 9;")
    answer = subject.register(evolved)
    assert answer["version"] == 2 and printed in answer["schema"]
    subject.assert_python_reads(answer["id"])
    assert Subject(subject.broker, f"{subject.name}-new").register(evolved)["id"] == answer["id"]
    assert subject.register(proto(head, members + "string added = 9;"))["error_code"] == 40901


def test_an_import_without_a_reference_may_stay(subject):
    head, members = 'import "rules.proto";', "bool b = 2 [(rules.required) = true];"
    assert subject.register(proto(head, members))["error_code"] == 42201
    subject.assert_python_reads(subject.migrate(proto(head, members)))
    assert subject.register(proto(head, members + "bool added = 9;"))["version"] == 2


def test_descriptor_proto_can_be_uploaded(subject):
    file = descriptor_pb2.FileDescriptorProto.FromString(descriptor_pb2.DESCRIPTOR.serialized_pb)
    answer = subject.register({"schemaType": "PROTOBUF", "schema": encoded(file)}, "?format=serialized")
    served = decoded(answer["schema"])
    assert served.package == "google.protobuf"
    assert [each.name for each in served.message_type] == [each.name for each in file.message_type]


def test_extension_ranges_are_found_in_confluents_order(subject):
    stored, sent = ({"schemaType": "PROTOBUF", "schema": f"message M {{ extensions {n}; }}"} for n in ("1, 9", "9, 1"))
    assert subject.migrate(stored) == subject.register(sent, "?normalize=true")["id"]


def test_an_enum_is_found_in_confluents_order(subject):
    old = subject.migrate(proto("enum E { option allow_alias = true; LOW = -1; A = 0; B = 0; }", ""))
    sent = proto("enum E { option allow_alias = true; B = 0; A = 0; LOW = -1; }", "")
    assert subject.register(sent, "?normalize=true")["id"] == old


@pytest.mark.parametrize(
    "kind, sent, stored",
    [
        ("double", 0, 0.0),
        (["float", "null"], 16777217, 1.6777216e7),
        ({"type": "map", "values": {"type": "array", "items": "double"}}, {"a": [1]}, {"a": [1.0]}),
        ({"type": "record", "name": "P", "fields": [{"name": "x", "type": "float"}]}, {"x": 2}, {"x": 2.0}),
    ],
)
def test_avro_is_found_with_its_normalized_default(subject, kind, sent, stored):
    old = subject.migrate(avro({"name": "a", "type": kind, "default": stored}))
    assert subject.register(avro({"name": "a", "type": kind, "default": sent}), "?normalize=true")["id"] == old


def test_avro_may_keep_an_invalid_default_but_not_add_one(subject):
    a, b, c = ({"name": name, "type": "string", "default": None} for name in "abc")
    subject.migrate(avro(a, b))
    assert subject.register(avro(a | {"default": ""}, b))["version"] == 2
    assert "field 'c'" in subject.register(avro(b, c))["message"]
    subject.broker.registry("PUT", f"/config/{subject.name}", {"validateNewSchemas": False}).ok()
    assert subject.register(avro(b, c))["version"] == 3


@pytest.mark.parametrize("draft", [{"$schema": "http://json-schema.org/draft-07/schema#"}, {}])
def test_a_ref_overrides_a_contradicting_type(subject, draft):
    def schema(kind):
        properties = {"a": {"$ref": "#/definitions/a", "type": "object"}}
        return document(draft | {"properties": properties, "definitions": {"a": {"type": kind}}})

    assert [subject.register(schema(kind))["version"] for kind in ("integer", "number")] == [1, 2]
    assert subject.register(schema("string"))["error_code"] == 40901


def test_a_broken_ref_matters_only_where_it_is_used(subject):
    unused = {"definitions": {"a": {"items": {"$ref": "#/gone"}}}}
    assert "#/gone" in subject.register(document(unused | {"items": {"$ref": "#/definitions/a"}}))["message"]
    assert [subject.register(document(unused | {"type": kind}))["version"] for kind in ("integer", "number")] == [1, 2]


@pytest.mark.parametrize(
    "tagged",
    [
        lambda tags: avro({"name": "a", "type": "int", "confluent:tags": tags}),
        lambda tags: document({"properties": {"a": {"confluent:tags": tags}}}),
        lambda tags: proto("", f"bool a = 2 [(confluent.field_meta).tags = {json.dumps(tags)}];"),
    ],
    ids=["avro", "json", "protobuf"],
)
def test_propagating_tags_is_refused_only_if_one_would_be_lost(subject, tagged):
    *kept, lost = (
        subject.register(tagged(list(tags)) | {"propagateSchemaTags": True}) for tags in ("", "A", "BA", "B")
    )
    assert [answer["version"] for answer in kept] == [1, 2, 3]
    assert lost["error_code"] == 42205 and '"A"' in lost["message"]


def test_take_over_names_the_level_and_each_schema_that_is_beyond_oxbow(broker):
    with OldRegistry(broker) as old:
        for number in range(201):  # more than a page
            old.add("a", avro_record(f"R{number}"))
        old.add("z", 'edition = "2023";', schemaType="PROTOBUF")
        said = broker.ctl("registry", "take-over", status=1).stderr
        assert "assumes BACKWARD" in said and "version 1 of z" in said and "editions" in said and " of a " not in said
        old.write({"keytype": "CONFIG", "subject": None, "magic": 0}, {"compatibilityLevel": "FULL"})
    assert "level is FULL" in broker.ctl("registry", "take-over", "--yes").stderr
