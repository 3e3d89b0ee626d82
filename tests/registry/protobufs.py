"""Protobuf records of Confluent's Python client, and the message that an index names for each kind of reader."""

import base64
import re

from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf import descriptor_pb2, message_factory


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
