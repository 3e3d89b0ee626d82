"""Protobuf records of Confluent's Python client, and the message that an index names for each kind of reader."""

import base64
import itertools
import json
import re

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf import descriptor_pb2, message_factory

STRING = {"label": "LABEL_OPTIONAL", "type": "TYPE_STRING"}
SECRET = b"\xc0\xb8\x02\x01"  # (shop.secret) = true
foreign_ids = itertools.count(10_000_000, 100_000)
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


def encoded(file):
    return base64.b64encode(file.SerializeToString()).decode()


def decoded(text):
    return descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(text))


def descriptor_indexes(types, path=(), scope="", counts_entries=True):
    """The indexes of each message, by its name without the package."""
    found = {}
    for index, each in enumerate(t for t in types if counts_entries or not t.options.map_entry):
        if not each.options.map_entry:
            found[scope + each.name] = (*path, index)
            found |= descriptor_indexes(each.nested_type, (*path, index), f"{scope}{each.name}.", counts_entries)
    return found


def text_indexes(text):
    """Likewise as Java's client reads a text: it counts what is declared with `message`."""
    blocks = [descriptor_pb2.DescriptorProto()]
    for token in re.finditer(r'"(?:\\.|[^"])*"|message (\w+) *\{|[{}]|map_entry', text):
        if token[0] == "}":
            blocks.pop()
        elif token[0] == "map_entry":
            blocks[-1].options.map_entry = True
        elif token[0].endswith("{"):
            blocks.append(blocks[-1].nested_type.add(name=token[1]) if token[1] else None)
    return descriptor_indexes(blocks[0].nested_type)


def record_indexes(record):
    numbers = re.findall(rb"[\x80-\xff]*[\x00-\x7f]", record[5:])
    count, *indexes = (sum((byte & 127) << 7 * at for at, byte in enumerate(n)) // 2 for n in numbers)
    return tuple(indexes[:count]) or (0,)


def write(client, topic, descriptor, config=None, **fields):
    kind = message_factory.GetMessageClass(descriptor)
    return ProtobufSerializer(kind, client, config)(kind(**fields), SerializationContext(topic, "value"))


def read(client, topic, descriptor, record):
    kind = message_factory.GetMessageClass(descriptor)
    return ProtobufDeserializer(kind, None, client)(record, SerializationContext(topic, "value"))


def add_message(types, name):
    """Its first field is named after it, so that a decoded record shows its type."""
    return types.add(name=name, field=[{"name": name.lower(), "number": 1} | STRING])


def add_map(message, scope, name, number):
    pair = [{"name": "key", "number": 1} | STRING, {"name": "value", "number": 2} | STRING]
    entry = message.nested_type.add(name=f"{name.capitalize()}Entry", field=pair, options={"map_entry": True})
    message.field.add(name=name, number=number, label=3, type="TYPE_MESSAGE", type_name=f"{scope}.{entry.name}")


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


def client(broker):
    return SchemaRegistryClient({"url": broker.registry_url})
