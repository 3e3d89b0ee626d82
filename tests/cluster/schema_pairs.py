"""Generates histories of schemas, each version a small random edit of the one before, as bodies for the REST API."""

import base64
import copy
import json
import random

VALUES = {"null": None, "boolean": True, "int": 1, "long": 2, "float": 1.5, "double": 2.5, "bytes": "b", "string": "s"}
PRIMITIVES = ["STRING", "BOOLEAN", "INT8", "INT32", "INT64", "DOUBLE", "TIMESTAMP", "LOCAL_DATE"]


def default_of(kind):
    if isinstance(kind, list):
        return default_of(kind[0])
    if isinstance(kind, str):
        return VALUES.get(kind)
    if kind["type"] == "record":
        return {field["name"]: default_of(field["type"]) for field in kind["fields"]}
    if kind["type"] == "enum":
        return kind["symbols"][0]
    return {"array": [], "map": {}, "fixed": "ab"}.get(kind["type"], 3)


def objects(node):
    """Yields every type and field that is written as a JSON object."""
    if isinstance(node, dict):
        yield node
        node = [node.get(key) for key in ("type", "fields", "items", "values")]
    if isinstance(node, list):
        for child in node:
            yield from objects(child)


class Generator(random.Random):
    def name(self, prefix):
        return f"{prefix}{self.randrange(10**6)}"

    def record(self, depth, name=None):
        fields = [self.field(depth) for _ in range(self.randint(1, 3))]
        return {"type": "record", "name": name or self.name("R"), "fields": fields}

    def field(self, depth):
        field = {"name": self.name("f"), "type": self.kind(depth + 1)}
        return field | {"default": default_of(field["type"])} if self.random() < 0.5 else field

    def branch(self, depth):
        return self.choice(
            [
                lambda: self.record(depth),
                lambda: self.record(depth),
                lambda: {"type": "enum", "name": self.name("E"), "symbols": self.sample("ABCD", 3)},
                lambda: {"type": "fixed", "name": self.name("F"), "size": 2},
                lambda: {"type": "array", "items": self.kind(depth + 1)},
                lambda: {"type": "map", "values": self.kind(depth + 1)},
            ]
        )()

    def kind(self, depth):
        if depth > 2 or self.random() < 0.35:
            return self.choice([*VALUES, ["null", "shop.Root"], {"type": "long", "logicalType": "timestamp-millis"}])
        if self.random() < 0.5:
            return self.branch(depth)
        records = [self.record(depth) for _ in range(self.randrange(2))]
        return [*self.sample(list(VALUES), self.randint(1, 2)), self.branch(depth), *records]

    def rename(self, node):
        if self.random() < 0.6:
            node["aliases"] = [node["name"]]
        node["name"] = self.name(node["name"][0])

    def edit_field(self, field):
        old = field["type"]
        choices = [self.choice(list(VALUES)), self.choice(["long", "double", "bytes"]), old]
        if isinstance(old, list):
            choices += [old[::-1], old[-1], old[1:] or old, [*old, self.record(2)]]
        elif old != "null":
            choices += [["null", old], [old, "null"]]
        field["type"] = self.choice(choices)
        if field["type"] == "shop.Root":  # no finite value has this type, and some of Pulsar's checks fail on it
            field["type"] = old
        field.pop("default", None)
        if self.random() < 0.5:
            field["default"] = default_of(field["type"])

    def edit_node(self, node):
        name, roll = node.get("name", "shop.Root"), self.random()
        if roll < 0.05:
            node[self.choice(["doc", "owner"])] = "text"
        elif name != "shop.Root" and roll < 0.35:
            self.rename(node)
        elif name[0] in "REF" and roll < 0.55:
            node["namespace"] = "moved"
        elif name[0] == "f":
            self.edit_field(node)
        elif "fields" in node:
            fields = node["fields"]
            node["fields"] = self.choice([[*fields, self.field(1)], fields[1:], fields[::-1]])
        elif "symbols" in node:
            node["symbols"] = self.sample("ABCDE", self.randint(1, 4))
        elif "size" in node:
            node["size"] += 1
        else:
            node["values" if "values" in node else "items"] = self.kind(2)

    def avro_history(self, length):
        history = [self.record(0, "shop.Root")]
        while len(history) < length:
            schema = copy.deepcopy(history[-1])
            for _ in range(self.randint(1, 2)):
                self.edit_node(self.choice(list(objects(schema))))
            # Pulsar cannot add a version to a history with a wrong default, so only the last one keeps stale defaults.
            for node in objects(schema) if len(history) < length - 1 else ():
                if node.pop("default", ...) is not ... and "Root" not in str(node):
                    node["default"] = default_of(node["type"])
            history.append(schema)
        return history

    def native(self):
        def tagged(number, data):
            return bytes([number << 3 | 2, len(data)]) + data

        field = tagged(2, tagged(1, b"item") + bytes([0x18, 1, 0x20, 1, 0x28, self.choice([5, 9])]))
        message = tagged(1, b"Order") + field + tagged(3, tagged(1, b"Line"))
        file = tagged(1, b"shop.proto") + tagged(2, b"shop") + tagged(4, message)
        return body(
            "PROTOBUF_NATIVE",
            {
                "fileDescriptorSet": base64.b64encode(tagged(1, file)).decode(),
                "rootFileDescriptorName": "shop.proto",
                "rootMessageTypeName": self.choice(["shop.Order", "shop.Order", "shop.Order.Line"]),
            },
        )

    def key_value(self, value):
        properties = {"key.schema.type": self.choice(["STRING"] * 5 + ["INT32"]), "value.schema.type": "AVRO"}
        return body("KEY_VALUE", {"key": "", "value": value}, properties | {"kv.encoding.type": "INLINE"})

    def history(self):
        """Two or three versions. The last is the one to judge."""
        schemas, roll = self.avro_history(self.choice([2, 2, 3])), self.random()
        if roll < 0.04:
            return [body(self.choice(PRIMITIVES), None) for _ in schemas]
        if roll < 0.08:
            return [self.native() for _ in schemas]
        if roll < 0.18:
            return [self.key_value(schema) for schema in schemas]
        kind = self.choice(["AVRO", "AVRO", "JSON", "PROTOBUF"])
        return [body(kind if self.random() < 0.97 else "JSON", schema) for schema in schemas]


def body(kind, definition, properties=None):
    return {"type": kind, "schema": json.dumps(definition) if definition else "", "properties": properties or {}}
