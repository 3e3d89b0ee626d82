"""Checks that new schemas read and write every released version as the previous ones did.

Names are not on the wire, so a field may be renamed. Fields are matched by position, or by tag.
"""

from .model import Field, Message, SchemaError, Struct


def untagged(struct: Struct, version: int) -> list[Field]:
    return [field for field in struct.fields if version in field.versions and version not in field.tagged]


def tagged(struct: Struct, version: int) -> dict[int | None, Field]:
    return {field.tag: field for field in struct.fields if version in field.tagged}


def wire_type(field: Field, version: int, flexible: bool) -> str:
    """Without tagged fields, an array of T has the same bytes as an array of structs that hold one T."""
    if not field.struct:
        return field.type
    members = untagged(field.struct, version)
    if field.array and not flexible and len(members) == 1 and version not in members[0].nullable:
        return "[]" + wire_type(members[0], version, flexible)
    return "[]struct" if field.array else "struct"


def check_field(old: Field, new: Field, version: int, flexible: bool) -> None:
    require, released = new.where.require, f"in released version {version}"
    if old.struct and new.struct:
        check_struct(old.struct, new.struct, version, flexible)
    same_type = wire_type(old, version, flexible) == wire_type(new, version, flexible)
    require(same_type, "changed-type", f"the type was {old.type} {released}")
    require((version in old.nullable) == (version in new.nullable), "changed-nullable", f"changed {released}")
    same_encoding = not flexible or (version in old.flexible) == (version in new.flexible)
    require(same_encoding, "changed-flexible", f"the length encoding changed {released}")
    require(old.default == new.default, "changed-default", f"the default was {old.default!r} {released}")


def check_struct(old: Struct, new: Struct, version: int, flexible: bool) -> None:
    before, after = untagged(old, version), untagged(new, version)
    old_names, new_names = {field.name for field in before}, {field.name for field in after}
    if len(after) > len(before):
        added = next(field for field in after if field.name not in old_names)
        raise SchemaError(added.where, "added-field", f"only a tagged field can be added to released version {version}")
    if len(after) < len(before):
        removed = next(field for field in before if field.name not in new_names)
        raise SchemaError(new.where.child(removed.name), "removed-field", f"released version {version} has this field")
    for was, field in zip(before, after, strict=True):
        in_place = field.name == was.name or field.name not in old_names
        field.where.require(in_place, "moved-field", f"released version {version} has {was.name} in this position")
        check_field(was, field, version, flexible)
    tags, tag_by_name = tagged(new, version), {field.name: field.tag for field in new.fields}
    for tag, was in tagged(old, version).items():
        kept = tag in tags and tag_by_name.get(was.name, tag) == tag
        new.where.child(was.name).require(kept, "changed-tag", f"it has tag {tag} in released version {version}")
        check_field(was, tags[tag], version, flexible)


def check(previous: list[Message], current: list[Message]) -> None:
    """Raises SchemaError for the first illegal change. An API may retire its oldest versions; stored data may not."""
    by_name = {message.name: message for message in current}
    stable = {message.api_key: message.stable for message in previous if message.kind == "request"}
    for old in previous:
        old.where.require(old.name in by_name, "removed-message", "a released message cannot be removed")
        new, released = by_name[old.name], stable.get(old.api_key, old.valid)
        require = new.where.require
        require(new.api_key == old.api_key, "changed-api-key", f"apiKey was {old.api_key}")
        kept = released <= new.valid if old.kind == "data" else released.high <= new.valid.high
        require(kept, "removed-version", f"versions {released} are released, but validVersions is {new.valid}")
        for version in released & new.valid:
            flexible = version in old.flexible
            require(flexible == (version in new.flexible), "changed-flexible", f"changed in released version {version}")
            check_struct(old, new, version, flexible)
