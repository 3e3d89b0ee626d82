"""Writes C structs and the descriptor tables that src/wire/kafka interprets. No code is generated, only data."""

import re
from collections.abc import Iterator

from .model import INTEGERS, Field, Message, Struct
from .versions import Versions

BANNER = "// Generated from spec/kafka by tools/kafkagen. Do not edit."
# Schema type: C type, and enum ox_kafka_kind.
TYPES = {name: (f"{name}_t ", "NUMBER") for name in INTEGERS} | {
    "bool": ("bool ", "BOOL"),
    "float64": ("double ", "NUMBER"),
    "uuid": ("struct ox_kafka_uuid ", "UUID"),
    "string": ("const char *", "STRING"),
    "bytes": ("struct ox_buf ", "BYTES"),
    "records": ("struct ox_kafka_records ", "RECORDS"),
}


def snake(name: str) -> str:
    return re.sub(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])", "_", name).lower()


def c_name(message: Message, struct: Struct) -> str:
    return "oxk_" + snake(message.name if struct is message else message.name + struct.name)


def c_type(message: Message, field: Field) -> str:
    return f"struct {c_name(message, field.struct)} " if field.struct else TYPES[field.element][0]


def c_range(versions: Versions) -> str:
    return f"{{{versions.low}, {versions.high}}}"


def shape(field: Field) -> str:
    return "ARRAY" if field.array else "POINTER" if field.struct and field.nullable else "VALUE"


def c_default(message: Message, field: Field) -> str | None:
    """The initializer of a member, or None if zeroed memory is its default."""
    value = field.default
    if value is None:
        return None
    if field.array:
        return "(void *)&ox_kafka_empty"
    if field.struct:
        pointer = f"(void *)&{c_name(message, field.struct)}_defaults"
        return pointer if field.nullable else c_defaults(message, field.struct)
    if field.element == "bytes":
        return '{.data = (const uint8_t *)""}'
    if isinstance(value, str):
        return '"' + "".join(f"\\{byte:03o}" for byte in value.encode()) + '"'
    if isinstance(value, bytes):
        return "{{" + ", ".join(map(str, value)) + "}}" if any(value) else None
    return "INT64_MIN" if value == -(2**63) else str(value).lower() if value else None


def c_defaults(message: Message, struct: Struct) -> str:
    members = [f".{snake(field.name)} = {value}" for field in struct.fields if (value := c_default(message, field))]
    return "{" + (", ".join(members) or "0") + "}"


def declaration(message: Message, struct: Struct) -> Iterator[str]:
    name = c_name(message, struct)
    yield f"struct {name} {{"
    for field in struct.fields:
        notes = [f"v{field.versions}"]
        notes += [f"nullable {field.nullable}"] if field.nullable else []
        notes += [f"default {field.default}"] if isinstance(field.default, int) and field.default else []
        pointer = "" if shape(field) == "VALUE" else "*"
        yield f"    {c_type(message, field)}{pointer}{snake(field.name)}; // {', '.join(notes)}"
        if field.array:
            yield f"    size_t n_{snake(field.name)};"
    if not struct.fields:
        yield "    char unused;"
    yield f"}};\nextern const struct ox_kafka_type {name}_type;"


def field_descriptor(message: Message, struct: Struct, field: Field) -> str:
    members = [
        f'"{field.name}"',
        f"&{c_name(message, field.struct)}_type" if field.struct else "NULL",
        "OX_KAFKA_KIND_" + ("STRUCT" if field.struct else TYPES[field.element][1]),
        "OX_KAFKA_SHAPE_" + shape(field),
        f"offsetof(struct {c_name(message, struct)}, {snake(field.name)})",
        f"sizeof({c_type(message, field).strip()})",
        *map(c_range, (field.versions, field.nullable, field.flexible & message.flexible, field.tagged)),
        *(str(int(value)) for value in (field.tag or 0, field.ignorable, field.map_key)),
    ]
    return f"    {{{', '.join(members)}}},"


def descriptor(message: Message, struct: Struct) -> Iterator[str]:
    name = c_name(message, struct)
    yield f"static const struct {name} {name}_defaults = {c_defaults(message, struct)};"
    yield f"static const struct ox_kafka_field {name}_fields[] = {{"
    yield from [field_descriptor(message, struct, field) for field in struct.fields] or ["    {0},"]
    yield "};"
    tags = sum(field.tag is not None for field in struct.fields)
    yield f'const struct ox_kafka_type {name}_type = {{"{struct.name}", &{name}_defaults, sizeof(struct {name}),'
    yield f"    {name}_fields, {len(struct.fields)}, {tags}, {c_range(message.valid)}, {c_range(message.flexible)}}};\n"


def requests(messages: list[Message]) -> list[Message]:
    return sorted((message for message in messages if message.kind == "request"), key=lambda each: each.api_key or 0)


def header(messages: list[Message]) -> Iterator[str]:
    yield f'{BANNER}\n#ifndef GEN_KAFKA_MESSAGES_H\n#define GEN_KAFKA_MESSAGES_H\n\n#include "wire/kafka/types.h"\n'
    yield "enum ox_kafka_api_key {"
    yield from (f"    OX_KAFKA_API_{snake(request.api).upper()} = {request.api_key}," for request in requests(messages))
    yield f"}};\n#define OX_KAFKA_APIS {len(requests(messages))}\n#define OX_KAFKA_MESSAGES {len(messages)}"
    yield "extern const struct ox_kafka_api ox_kafka_apis[OX_KAFKA_APIS]; // sorted by key"
    yield "extern const struct ox_kafka_type *const ox_kafka_messages[OX_KAFKA_MESSAGES];"
    for message in messages:
        yield f"\n// {message.name}, versions {message.valid}"
        for struct in message.structs():
            yield from declaration(message, struct)
    yield "\n// The descriptor of the struct that p points to; NULL for other types. p is not evaluated."
    yield "#define OX_KAFKA_TYPE(p) _Generic(*(p), \\"
    names = (c_name(message, struct) for message in messages for struct in message.structs())
    yield from (f"    struct {name}: &{name}_type, \\" for name in names)
    yield "    default: (const struct ox_kafka_type *)NULL)\n\n#endif"


def source(messages: list[Message]) -> Iterator[str]:
    yield f'{BANNER}\n#include "gen/kafka_messages.h"\n'
    for message in messages:
        for struct in message.structs():
            yield from descriptor(message, struct)
    yield "const struct ox_kafka_api ox_kafka_apis[] = {"
    for request in requests(messages):
        types = ", ".join(f"&oxk_{snake(request.api)}_{kind}_type" for kind in ("request", "response"))
        yield f'    {{"{request.api}", {types}, {request.api_key}, {c_range(request.stable)}}},'
    yield "};\n\nconst struct ox_kafka_type *const ox_kafka_messages[] = {"
    yield from (f"    &{c_name(message, message)}_type," for message in messages)
    yield "};"
