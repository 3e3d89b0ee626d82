"""Reads schema files into the model. rules.py then checks what they say."""

import base64
import json
import math
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any, TypeVar

from .model import INTEGERS, PRIMITIVES, Default, Field, Location, Message, SchemaError, Struct
from .versions import Versions

T = TypeVar("T")


class Node:
    """A named JSON object whose properties are consumed one by one, so that misspelled ones are noticed."""

    def __init__(self, parent: Location, value: Any) -> None:
        parent.require(isinstance(value, dict), "syntax", "expected an object")
        self.where = parent
        self.properties: dict[str, Any] = dict(value)
        self.name = self.take("name", str)
        self.where = parent.child(self.name)
        valid = re.fullmatch(r"[A-Za-z][A-Za-z0-9]*", self.name)
        self.where.require(valid, "name", "a name has only letters and digits and starts with a letter")
        self.take("about", str, "")

    def optional(self, key: str, kind: type[T]) -> T | None:
        value: T | None = self.properties.pop(key, None)
        self.where.require(value is None or type(value) is kind, "syntax", f"'{key}' must be of type {kind.__name__}")
        return value

    def take(self, key: str, kind: type[T], default: T | None = None) -> T:
        for value in (self.optional(key, kind), default):
            if value is not None:
                return value
        raise SchemaError(self.where, "missing-property", f"'{key}' is required")

    def versions(self, key: str, default: str | None = None) -> Versions:
        try:
            return Versions.parse(self.take(key, str, default))
        except ValueError as error:
            raise SchemaError(self.where, "version-range", f"{key}: {error}") from None

    def finish(self) -> None:
        self.where.require(not self.properties, "unknown-property", f"unknown property {', '.join(self.properties)}")


def parse_default(type_name: str, text: str) -> Default:
    """The value of a "default" property, which is "" if absent. Raises ValueError if it does not fit the type."""
    if text == "null" or (type_name == "records" and not text):
        return None
    if type_name in INTEGERS and int(text or "0", 0) in INTEGERS[type_name]:
        return int(text or "0", 0)
    if type_name == "float64" and math.isfinite(float(text or "0")):
        return float(text or "0")
    if type_name == "bool" and text in ("", "false", "true"):
        return text == "true"
    if type_name == "uuid" and re.fullmatch(r"([A-Za-z0-9_-]{22})?", text):
        return base64.urlsafe_b64decode(text + "==") or bytes(16)
    if type_name == "string" or not text:
        return text
    raise ValueError(text)


class MessageParser:
    """Parses one message and resolves its struct names."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self.names: set[str] = set()
        self.unparsed: dict[str, Node] = {}
        self.common: dict[str, Struct] = {}

    def declare(self, where: Location, name: str) -> None:
        where.require(name not in self.names, "duplicate-struct", f"struct {name} is declared twice")
        self.names.add(name)

    def fields(self, node: Node) -> list[Field]:
        return [self.field(Node(node.where, value)) for value in node.take("fields", list)]

    def struct(self, node: Node, name: str) -> Struct | None:
        """The struct that a field declares or refers to, or None for a primitive type."""
        if name in PRIMITIVES:
            node.where.require("fields" not in node.properties, "type", f"{name} cannot have fields")
            return None
        node.where.require(re.fullmatch(r"[A-Z][A-Za-z0-9]*", name), "type", f"unknown type '{name}'")
        if "fields" in node.properties:
            self.declare(node.where, name)
            return Struct(node.where, name, self.fields(node))
        if common := self.unparsed.pop(name, None):
            common.versions("versions")
            self.common[name] = Struct(common.where, name, self.fields(common))
            common.finish()
        node.where.require(name in self.common, "unknown-struct", f"{name} is not a common struct, or contains itself")
        return self.common[name]

    def field(self, node: Node) -> Field:
        type_name = node.take("type", str)
        element = type_name.removeprefix("[]")
        node.where.require(not element.startswith("[]"), "type", "an array cannot contain arrays")
        given = node.properties.pop("default", "")
        try:
            default = parse_default(type_name, given if isinstance(given, str) else json.dumps(given))
        except ValueError:
            raise SchemaError(node.where, "default", f"'{given}' is not a value of type {type_name}") from None
        tagged = node.versions("taggedVersions", "none")
        field = Field(
            where=node.where,
            name=node.name,
            element=element,
            array=element != type_name,
            struct=self.struct(node, element),
            versions=node.versions("versions", str(tagged) if tagged else None),
            nullable=node.versions("nullableVersions", "none"),
            flexible=node.versions("flexibleVersions", "0+"),
            tag=node.optional("tag", int),
            tagged=tagged,
            default=default,
            ignorable=node.take("ignorable", bool, False),
            map_key=node.take("mapKey", bool, False),
            zero_copy=node.take("zeroCopy", bool, False),
            entity_type=node.take("entityType", str, "unknown"),
        )
        node.finish()
        return field

    def message(self, keys: Mapping[str, int]) -> Message:
        node = self.node
        for value in node.take("commonStructs", list, []):
            common = Node(node.where, value)
            self.declare(common.where, common.name)
            self.unparsed[common.name] = common
        key = node.optional("apiKey", int)
        message = Message(
            where=node.where,
            name=node.name,
            fields=self.fields(node),
            kind=node.take("type", str),
            api_key=keys.get(re.sub(r"(Request|Response)$", "", node.name)) if key is None else key,
            valid=node.versions("validVersions"),
            flexible=node.versions("flexibleVersions"),
            latest_unstable=node.take("latestVersionUnstable", bool, False),
        )
        # Accepted so that a schema can be pasted from a KIP. Neither changes the wire format.
        node.take("listeners", list, [])
        node.versions("deprecatedVersions", "none")
        node.finish()
        node.where.require(not self.unparsed, "unused-struct", f"no field uses {', '.join(self.unparsed)}")
        return message


def provisional_keys(folder: Path) -> dict[str, int]:
    """The keys of the APIs whose schemas have no apiKey, by API name."""
    file = folder / "provisional-keys.txt"
    rows = re.findall(r"(?m)^(\d+) (\w+)$", file.read_text(encoding="utf-8")) if file.exists() else []
    return {name: int(key) for key, name in rows}


def parse(file: str, text: str, keys: Mapping[str, int] | None = None) -> list[Message]:
    """The messages of one file, which holds a message or a list of them. Lines that start with // are comments."""
    where = Location(file)
    try:
        value = json.loads(re.sub(r"(?m)^[ \t]*//.*$", "", text))
    except json.JSONDecodeError as error:
        raise SchemaError(where, "syntax", str(error)) from None
    values = value if isinstance(value, list) else [value]
    return [MessageParser(Node(where, each)).message(keys or {}) for each in values]


def load(folder: Path) -> list[Message]:
    """The messages of all files in and below a folder."""
    files = sorted(folder.rglob("*.json"))
    Location(str(folder)).require(files, "syntax", "no schema files found")
    keys = provisional_keys(folder)
    return [message for file in files for message in parse(str(file), file.read_text(encoding="utf-8"), keys)]
