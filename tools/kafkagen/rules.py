"""The rules that a set of schemas must follow."""

from .model import FIXED_SIZE, Field, Message, Struct
from .versions import ALL, Versions

# What a field names, and the one type that such a field, or each element of such an array, may have.
ENTITY_TYPES = {
    "topicName": "string",
    "groupId": "string",
    "transactionalId": "string",
    "mirrorName": "string",
    "producerId": "int64",
    "brokerId": "int32",
}
KINDS = ("request", "response", "header", "data")


def check_entity_type(field: Field) -> None:
    require, entity = field.where.require, field.entity_type
    if entity == "unknown":
        return
    require(entity in ENTITY_TYPES, "entity-type", f"entity type '{entity}' is not one of {', '.join(ENTITY_TYPES)}")
    wanted = ENTITY_TYPES[entity]
    require(field.element == wanted, "entity-type", f"entity type {entity} requires {wanted}, not {field.type}")


def check_tag(field: Field, message: Message) -> None:
    require, tagged = field.where.require, field.tagged
    require((field.tag is not None) == bool(tagged), "tag", "tag and taggedVersions must be given together")
    if not tagged:
        return
    require(tagged.open_ended, "tagged-versions", f"taggedVersions {tagged} must be open-ended")
    require(tagged <= field.versions, "tagged-versions", f"taggedVersions {tagged} exceeds versions {field.versions}")
    require(tagged <= message.flexible, "tagged-versions", f"taggedVersions {tagged} must all be flexible versions")
    uniform = tagged <= field.nullable or not tagged & field.nullable
    require(uniform, "tagged-nullable", "either all tagged versions are nullable or none is")
    require(not field.map_key, "map-key", "a tagged field cannot be a map key")


def check_field(field: Field, message: Message, present: Versions) -> None:
    require = field.where.require
    require(present, "field-versions", f"versions {field.versions} includes no valid version of the message")
    require(not (field.nullable and field.type in FIXED_SIZE), "nullable", f"{field.type} cannot be nullable")
    if field.default is None and field.type != "records":
        require(present <= field.nullable, "default", "the default can be null only if every version is nullable")
    if field.flexible != ALL:
        require(field.type in ("string", "bytes"), "flexible-override", "only string and bytes can override it")
        require(field.flexible <= message.flexible, "flexible-override", "exceeds the message's flexibleVersions")
    require(not field.zero_copy or field.type == "bytes", "zero-copy", "only bytes can be zeroCopy")
    if field.map_key:
        require(field.type in FIXED_SIZE | {"string"}, "map-key", f"{field.type} cannot be a map key")
    check_tag(field, message)
    check_entity_type(field)


def check_struct(struct: Struct, message: Message) -> None:
    names: set[str] = set()
    free_tags = set(range(sum(field.tag is not None for field in struct.fields)))
    for field in struct.fields:
        field.where.require(field.name not in names, "duplicate-field", "the struct has two fields of this name")
        names.add(field.name)
        check_field(field, message, field.versions & message.valid)
        if field.tag is not None:
            field.where.require(field.tag in free_tags, "tag", "tags must be unique and contiguous from 0")
            free_tags.remove(field.tag)


def check_message(message: Message) -> None:
    require, is_api = message.where.require, message.kind in ("request", "response")
    require(message.kind in KINDS, "message-type", f"type must be one of {', '.join(KINDS)}")
    require(is_api == (message.api_key is not None), "api-key", "requests and responses, and only they, have an apiKey")
    require(0 <= (message.api_key or 0) < 2**15, "api-key", "apiKey must be between 0 and 32767")
    require(not is_api or message.api != message.name, "name", f"the name must end in {message.kind.capitalize()}")
    require(message.valid and not message.valid.open_ended, "valid-versions", "validVersions must be N or N-M")
    flexible = message.flexible
    require(not flexible or flexible.open_ended, "flexible-versions", "flexibleVersions must be none or open-ended")
    require(message.kind == "request" or not message.latest_unstable, "unstable", "only a request can be unstable")
    for struct in message.structs():
        check_struct(struct, message)


def check(messages: list[Message]) -> None:
    """Raises SchemaError for the first broken rule."""
    by_name: dict[str, Message] = {}
    for message in messages:
        check_message(message)
        first = by_name.setdefault(message.name, message)
        message.where.require(first is message, "duplicate-message", f"also defined in {first.where.file}")
    apis: dict[int, str] = {}
    for message in messages:
        if message.api_key is None:
            continue
        require = message.where.require
        owner = apis.setdefault(message.api_key, message.api)
        require(owner == message.api, "api-key", f"apiKey {message.api_key} belongs to {owner}")
        name = message.api + ("Response" if message.kind == "request" else "Request")
        require(name in by_name, "api-pair", f"{name} is missing")
        other = by_name[name]
        same = (other.api_key, other.valid, other.flexible) == (message.api_key, message.valid, message.flexible)
        require(same, "api-pair", f"apiKey, validVersions and flexibleVersions must equal those of {name}")
