"""Every client reads the Protobuf type that was written, and finds its schema again after any reprint.

The texts imitate Confluent's Java client. confluent/compare.py runs the real one.
"""

import base64
import itertools
import json
import random
import re

import pytest
from applications import schema_id
from confluent_kafka.schema_registry import SchemaRegistryClient
from google.protobuf import descriptor_pb2, descriptor_pool
from protobufs import decoded, descriptor_indexes, encoded, read, record_indexes, text_indexes, write

NODE = {"Confluent-Client-Version": "javascript/1.10.1"}
STRING = {"label": "LABEL_OPTIONAL", "type": "TYPE_STRING"}
SECRET = b"\xc0\xb8\x02\x01"  # (shop.secret) = true
foreign_ids = itertools.count(10_000_000, 100_000)


def new_file():
    file = descriptor_pb2.FileDescriptorProto(name="shop.proto", package="shop", syntax="proto3")
    file.dependency.append("google/protobuf/descriptor.proto")
    file.extension.add(name="secret", number=5000, label=1, type="TYPE_BOOL", extendee=".google.protobuf.FieldOptions")
    return file


def add_message(types, name):
    """Its first field is named after it, so that a decoded record shows its type."""
    return types.add(name=name, field=[{"name": name.lower(), "number": 1} | STRING])


def add_map(message, scope, name, number):
    pair = [{"name": "key", "number": 1} | STRING, {"name": "value", "number": 2} | STRING]
    entry = message.nested_type.add(name=f"{name.capitalize()}Entry", field=pair, options={"map_entry": True})
    message.field.add(name=name, number=number, label=3, type="TYPE_MESSAGE", type_name=f"{scope}.{entry.name}")


def fill(chance, message, scope):
    for number in chance.sample(range(2, 50), chance.randint(1, 5)):
        kind = chance.choice(["field", "oneof", "map", "map", *["message"] * (5 - scope.count("."))])
        if kind == "map":
            add_map(message, scope, f"m{number}", number)
        elif kind == "message":
            fill(chance, add_message(message.nested_type, f"N{number}"), f"{scope}.N{number}")
        elif kind == "oneof":
            for each in (number + 50, number):
                message.field.add(name=f"f{each}", number=each, oneof_index=len(message.oneof_decl), **STRING)
            message.oneof_decl.add(name=f"o{number}")
        else:
            options = message.field.add(name=f"f{number}", number=number, **STRING).options
            options.MergeFromString(chance.choice([SECRET, b"\x18\x01"]))  # or deprecated


def generate(seed):
    chance, file = random.Random(seed), new_file()
    for number in range(chance.randint(1, 2)):
        fill(chance, add_message(file.message_type, f"T{number}"), f".shop.T{number}")
    return file


def order_file():
    file = descriptor_pb2.FileDescriptorProto(name="shop.proto", package="shop", syntax="proto3")
    order = add_message(file.message_type, "Order")
    add_map(order, ".shop.Order", "labels", 2)
    for name in ("Paid", "Refunded"):
        add_message(order.nested_type, name)
    return file


def as_text(file, spells_entries=True, has_custom=True):
    def field(f):
        kind = (f"repeated {f.type_name}" if spells_entries else "map<string, string>") if f.type_name else "string"
        is_secret = has_custom and f.options.SerializeToString() == SECRET
        option = " [(shop.secret) = true]" if is_secret else " [deprecated = true]" * f.options.deprecated
        return f"{kind} {f.name} = {f.number}{option};"

    def message(m):
        lines = ["option map_entry = true;"] * m.options.map_entry
        lines += [field(f) for f in m.field if not f.HasField("oneof_index")]
        for at, oneof in enumerate(m.oneof_decl):
            members = [field(f) for f in m.field if f.HasField("oneof_index") and f.oneof_index == at]
            lines += [f"oneof {oneof.name} {{", *members, "}"]
        lines += [message(n) for n in m.nested_type if spells_entries or not n.options.map_entry]
        return "\n".join([f"message {m.name} {{", *lines, "}"])

    head = ['syntax = "proto3";', "package shop;", *(f'import "{name}";' for name in file.dependency)]
    tail = ["extend .google.protobuf.FieldOptions { bool secret = 5000; }"] * len(file.extension)
    return "\n".join([*head, *map(message, file.message_type), *tail])


def reprinted(text):
    """Java prints the fields of a message before its nested messages, and no comments."""
    blocks = [[]]
    for line in map(str.strip, re.sub("//.*", "", text).splitlines()):
        if line == "}":
            head, *members = blocks.pop()
            blocks[-1].append("\n".join([head, *sorted(members, key=lambda m: m.startswith("message ")), line]))
        elif line.endswith("{"):
            blocks.append([line])
        else:
            blocks[-1].append(line)
    return "\n".join(blocks[0])


def post(broker, path, schema, normalizes=False, headers=None):
    body = {"schemaType": "PROTOBUF", "schema": schema}
    return broker.registry("POST", f"/subjects/{path}?normalize={normalizes}", body, headers).json()


def store(broker, subject, text, version=1):
    """As another registry or an earlier release has stored it."""
    body = {"schemaType": "PROTOBUF", "schema": text, "id": next(foreign_ids), "version": version}
    return broker.registry("POST", f"/oxbow/import/{subject}", body).ok().json()["id"]


def served(broker, number, query=""):
    return broker.registry("GET", f"/schemas/ids/{number}{query}").ok().json()["schema"]


def assert_descriptor_has(broker, number, indexes):
    file = decoded(served(broker, number, "?format=serialized"))
    assert descriptor_indexes(file.message_type) == indexes
    records = [number.to_bytes(5) + bytes(2 * n for n in (len(path), *path)) + b"\n\1x" for path in indexes.values()]
    body = {"records": [base64.b64encode(record).decode() for record in records]}
    shown = broker.registry("POST", f"/oxbow/decode/{number}", body).ok().json()["records"]
    assert [json.loads(each["json"]) for each in shown] == [{name.split(".")[-1].lower(): "x"} for name in indexes]


def assert_readers_see(broker, number, indexes):
    assert text_indexes(served(broker, number)) == indexes
    assert_descriptor_has(broker, number, indexes)


def writers(file):
    """The request of each client, and the indexes in its records."""
    counted, skipped = (descriptor_indexes(file.message_type, counts_entries=counts) for counts in (True, False))
    rebuilt = decoded(encoded(file))
    rebuilt.name = "default"
    for normalizes in (False, True):
        yield (encoded(file), normalizes), counted  # Python
        yield (encoded(file), normalizes, NODE), skipped
        yield (as_text(file), normalizes), skipped if normalizes else counted  # Java's generated classes
        yield (encoded(rebuilt), normalizes), skipped if normalizes else counted  # with schema.format=serialized
        yield (as_text(file, spells_entries=False), normalizes), skipped  # Java with a file


SEEDS = [range(8), pytest.param(range(8, 150), marks=pytest.mark.soak)]


@pytest.mark.parametrize("seeds", SEEDS)
def test_clients_share_a_subject(shared_broker, seeds):
    for seed in seeds:
        print("seed", seed)
        subject, clients = f"shared-{seed}", list(writers(generate(seed)))
        shared_broker.registry("PUT", f"/config/{subject}", {"normalize": seed % 3 == 0}).ok()
        random.Random(seed).shuffle(clients)
        for request, indexes in clients:
            answer = post(shared_broker, f"{subject}/versions", *request)
            assert "id" in answer, answer
            assert_readers_see(shared_broker, answer["id"], indexes)
            assert post(shared_broker, subject, *request)["id"] == answer["id"]
            again = post(shared_broker, subject, reprinted(served(shared_broker, answer["id"])))
            assert_readers_see(shared_broker, again["id"], indexes)
            if " " in request[0]:  # Java asks for the version of each import with the answer's text
                assert "version" in post(shared_broker, subject, reprinted(answer["schema"]), request[1])


@pytest.mark.parametrize("seeds", SEEDS)
def test_a_client_finds_a_migrated_schema_if_and_only_if_the_indexes_agree(shared_broker, seeds):
    for seed, spells_entries, has_custom in itertools.product(seeds, (True, False), (True, False)):
        file, subject = generate(seed), f"migrated-{seed}-{spells_entries}-{has_custom}"
        text = as_text(file, spells_entries, has_custom)
        number = store(shared_broker, subject, text)
        assert_readers_see(shared_broker, number, text_indexes(text))
        for request, indexes in writers(file):
            if has_custom or " " not in request[0]:  # Confluent drops custom options only from a descriptor
                answer = post(shared_broker, subject, *request)
                assert answer.get("id") == (number if indexes == text_indexes(text) else None), (subject, request)
                assert "id" in answer or "indexes count maps" in answer["message"]


def test_java_reads_the_nested_type_that_python_writes(shared_broker, topic):
    paid = descriptor_pool.DescriptorPool().Add(order_file()).pool.FindMessageTypeByName("shop.Order.Paid")
    writer, reader = (SchemaRegistryClient({"url": shared_broker.registry_url}) for _ in range(2))
    record = write(writer, topic, paid, paid="yes")
    assert text_indexes(served(shared_broker, schema_id(record)))["Order.Paid"] == record_indexes(record) == (0, 1)
    assert read(reader, topic, paid, record).paid == "yes"


def test_java_finds_an_import_after_printing_its_fields_first(shared_broker, topic):
    text = 'syntax = "proto3"; message Item { message Part {} map<string, string> labels = 1; }'
    answer = post(shared_broker, f"{topic}/versions", text)
    assert post(shared_broker, topic, reprinted(answer["schema"]))["id"] == answer["id"]


def test_java_forwards_a_record_with_a_map(shared_broker, topic):
    text = as_text(order_file())
    rebuilt = text.replace(".shop.Order.LabelsEntry", "labelsEntry").replace("LabelsEntry", "labelsEntry")
    original = post(shared_broker, f"{topic}/versions", text)["id"]
    assert post(shared_broker, f"{topic}-copy/versions", rebuilt)["id"] == original


def test_a_custom_option_makes_a_new_version_unless_confluent_may_have_dropped_it(shared_broker, topic):
    file = new_file()
    add_message(file.message_type, "User").field[0].options.MergeFromString(SECRET)
    plain = as_text(file, has_custom=False)
    ours = post(shared_broker, f"{topic}/versions", plain)["id"]
    assert post(shared_broker, f"{topic}/versions", encoded(file))["id"] != ours
    theirs = store(shared_broker, f"{topic}-old", plain)
    for mode in ("READONLY", "READWRITE"):
        shared_broker.registry("PUT", f"/mode/{topic}-old", {"mode": mode}).ok()
        assert post(shared_broker, f"{topic}-old/versions", encoded(file))["id"] == theirs


# What release 0.4.0 stored for order_file().
AMBIGUOUS = """syntax = "proto3";
package shop;

message Order {
  string order = 1;
  map<string, string> labels = 2;
  message Paid {
    string paid = 1;
  }
  message Refunded {
    string refunded = 1;
  }
}
"""


def test_an_ambiguous_id_is_served_as_before_and_reported_but_given_to_no_producer(broker):
    old, file = store(broker, "orders-value", AMBIGUOUS), order_file()
    for request, _ in writers(file):
        assert f"(id {old})" in post(broker, "orders-value", *request)["message"]
    for request, indexes in writers(file):
        assert_readers_see(broker, post(broker, "orders-value/versions", *request)["id"], indexes)
    assert served(broker, old) == AMBIGUOUS
    assert_descriptor_has(broker, old, descriptor_indexes(file.message_type))
    (finding,) = json.loads(broker.ctl("registry", "review", "-o", "json").stdout)["findings"]
    assert (finding["id"], finding["kind"]) == (old, "ambiguous") and "shop.Order.Paid" in finding["message"]


def test_a_reader_finds_the_version_of_an_ambiguous_id(shared_broker, topic):
    """Connect's converter asks for it before it returns a record. No serializer takes its id from such a look-up."""

    def version_of(text):
        body = {"schemaType": "PROTOBUF", "schema": text}
        return shared_broker.registry("POST", f"/subjects/{topic}?deleted=true", body).json().get("version")

    texts = [AMBIGUOUS, AMBIGUOUS.replace("order = 1", "order = 1 [(secret) = true]")]
    for version, text in enumerate(texts, 1):
        store(shared_broker, topic, text, version)
    assert [version_of(reprinted(text)) for text in texts] == [1, 2]
    assert version_of(as_text(order_file())) is None and version_of(encoded(order_file())) is None
    assert post(shared_broker, topic, reprinted(AMBIGUOUS))["error_code"] == 40403


@pytest.mark.parametrize("seeds", [range(3), pytest.param(range(3, 40), marks=pytest.mark.soak)])
def test_every_client_finds_a_schema_whose_records_are_top_level_messages(shared_broker, seeds):
    for seed, spells_entries, has_custom in itertools.product(seeds, (True, False), (True, False)):
        file, subject = generate(seed), f"top-{seed}-{spells_entries}-{has_custom}"
        number = store(shared_broker, subject, as_text(file, spells_entries, has_custom))
        shared_broker.registry("PUT", f"/config/{subject}", {"topLevelMessagesOnly": True}).ok()
        for request, _ in writers(file):
            if has_custom or " " not in request[0]:
                assert post(shared_broker, subject, *request).get("id") == number, (subject, request)


def test_an_ambiguous_id_is_given_to_producers_of_top_level_messages(shared_broker, topic):
    old = store(shared_broker, topic, AMBIGUOUS)
    shared_broker.ctl("registry", "set-top-level-only", topic, "--enable")
    assert {post(shared_broker, topic, *request)["id"] for request, _ in writers(order_file())} == {old}
