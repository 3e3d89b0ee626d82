"""Raw Kafka requests, for what stock clients will not send. Fields have the snake-case names of spec/kafka.

connection.call("Metadata", 12, topics=[{"name": "t"}]).topics[0].error_code == Error.NONE
"""

import enum
import functools
import io
import re
import socket
import struct
from pathlib import Path
from types import SimpleNamespace

from kafkagen import emit
from kafkagen.parse import load
from waiting import wait_for

TOP = Path(__file__).resolve().parents[2]
MESSAGES = {message.name: message for message in load(TOP / "spec/kafka")}
CODES = re.findall(r"\((\w+), (-?\d+)\)", (TOP / "src/wire/kafka/errors.def").read_text())
Error = enum.IntEnum("Error", {name: int(code) for name, code in CODES})
FORMATS = dict(bool="?", int8="b", int16="h", uint16="H", int32="i", uint32="I", int64="q", float64="d", uuid="16s")
snake = functools.cache(emit.snake)


def varint(number):
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + varint(number >> 7)


def read_varint(source):
    byte = source.read(1)[0]
    return byte if byte < 0x80 else byte & 0x7F | read_varint(source) << 7


def read_fixed(source, kind):
    return struct.unpack(">" + FORMATS[kind], source.read(struct.calcsize(FORMATS[kind])))[0]


def default(field):
    if field.default != "" or field.type == "string":
        return field.default
    if field.struct and not field.array:
        return SimpleNamespace(**{snake(member.name): default(member) for member in field.struct.fields})
    return [] if field.array else b""


class Codec:
    """One version of one message. It writes dicts, whose missing fields get their defaults, and reads namespaces."""

    def __init__(self, name, version):
        self.message, self.version = MESSAGES[name], version
        self.flexible = version in self.message.flexible

    def length_kind(self, field, array):
        if self.flexible and self.version in field.flexible:
            return None
        return "int16" if field.element == "string" and not array else "int32"

    def write_value(self, field, value, array):
        if field.element in FORMATS and not array:
            return struct.pack(">" + FORMATS[field.element], value)
        if field.struct and not array:
            marker = b"\x01" if self.version in field.nullable and not field.array else b""
            return b"\xff" if value is None else marker + self.write(value or {}, field.struct)
        value = value.encode() if isinstance(value, str) else value
        length, kind = -1 if value is None else len(value), self.length_kind(field, array)
        head = struct.pack(">" + FORMATS[kind], length) if kind else varint(length + 1)
        return head + (
            b"".join(self.write_value(field, item, False) for item in value or ()) if array else value or b""
        )

    def write(self, values, layout=None):
        values, plain, tags = dict(values), b"", {}
        for field in (layout or self.message).fields:
            given = snake(field.name) in values
            data = self.write_value(field, values.pop(snake(field.name), field.default), field.array)
            if self.version in field.tagged and given:
                tags[field.tag] = varint(field.tag) + varint(len(data)) + data
            elif self.version in field.versions and self.version not in field.tagged:
                plain += data
        assert not values, f"unknown fields: {list(values)}"
        return plain + (varint(len(tags)) + b"".join(tags[tag] for tag in sorted(tags)) if self.flexible else b"")

    def read_value(self, field, source, array):
        if field.element in FORMATS and not array:
            return read_fixed(source, field.element)
        if field.struct and not array:
            null = self.version in field.nullable and not field.array and read_fixed(source, "int8") < 0
            return None if null else self.read(source, field.struct)
        kind = self.length_kind(field, array)
        length = read_fixed(source, kind) if kind else read_varint(source) - 1
        if length < 0:
            return None
        if array:
            return [self.read_value(field, source, False) for _ in range(length)]
        return source.read(length).decode(errors="replace") if field.element == "string" else source.read(length)

    def read(self, source, layout=None):
        fields, values = (layout or self.message).fields, {}
        for field in fields:
            present = self.version in field.versions and self.version not in field.tagged
            values[snake(field.name)] = self.read_value(field, source, field.array) if present else default(field)
        for _ in range(read_varint(source) if self.flexible else 0):
            field = {field.tag: field for field in fields}[read_varint(source)]
            values[snake(field.name)] = self.read_value(
                field, io.BytesIO(source.read(read_varint(source))), field.array
            )
        return SimpleNamespace(**values)


class Connection(socket.socket):
    client_id = b"test"

    def __init__(self, address):
        super().__init__()
        host, port = address.rsplit(":", 1)
        self.settimeout(60)
        self.connect((host, int(port)))
        self.sent = 0

    def send_frame(self, data):
        self.sendall(struct.pack(">i", len(data)) + data)

    def request(self, api, version, /, **fields):
        """Sends a request and returns the ticket for `response`."""
        codec = Codec(f"{api}Request", version)
        self.sent += 1
        header = struct.pack(">hhih", codec.message.api_key, version, self.sent, len(self.client_id)) + self.client_id
        self.send_frame(header + b"\0" * codec.flexible + codec.write(fields))
        return api, version, self.sent

    def receive(self, count):
        data = bytearray()
        while len(data) < count:
            if not (more := self.recv(count - len(data))):
                raise ConnectionResetError("the broker closed the connection")
            data += more
        return data

    def response(self, ticket):
        api, version, correlation_id = ticket
        codec, source = Codec(f"{api}Response", version), io.BytesIO(self.receive(int.from_bytes(self.receive(4))))
        header = Codec("ResponseHeader", int(codec.flexible and api != "ApiVersions")).read(source)
        body = codec.read(source)
        assert (header.correlation_id, source.read()) == (correlation_id, b"")
        return body

    def call(self, api, version, /, **fields):
        return self.response(self.request(api, version, **fields))

    def metadata(self, name):
        return self.call("Metadata", 12, topics=[{"name": name}], allow_auto_topic_creation=False).topics[0]

    def create_topic(self, name, partitions=1, configs=None):
        """Returns the topic's id, once Metadata shows the topic."""
        configs = [{"name": key, "value": str(value)} for key, value in (configs or {}).items()]
        topic = {"name": name, "num_partitions": partitions, "replication_factor": 1, "configs": configs}
        result = self.call("CreateTopics", 7, topics=[topic]).topics[0]
        assert result.error_code == Error.NONE, result
        wait_for(lambda: self.metadata(name).topic_id == result.topic_id, f"{name} in Metadata")
        return result.topic_id
