"""A parsed schema: messages, structs and fields."""

from collections.abc import Iterator
from dataclasses import dataclass

from .versions import Versions

INTEGERS = {
    "int8": range(-(2**7), 2**7),
    "int16": range(-(2**15), 2**15),
    "uint16": range(2**16),
    "int32": range(-(2**31), 2**31),
    "uint32": range(2**32),
    "int64": range(-(2**63), 2**63),
}
FIXED_SIZE = {*INTEGERS, "bool", "float64", "uuid"}
PRIMITIVES = FIXED_SIZE | {"string", "bytes", "records"}

# None is null. The empty string also stands for empty bytes, an empty array and a struct of defaults.
Default = None | bool | int | float | str | bytes


class SchemaError(Exception):
    """A schema breaks a rule. The message names the file, the field and the rule."""

    def __init__(self, where: Location, rule: str, detail: str) -> None:
        super().__init__(f"{where}: {detail} [{rule}]")
        self.where, self.rule = where, rule


@dataclass(frozen=True)
class Location:
    file: str
    path: str = ""

    def child(self, name: str) -> Location:
        return Location(self.file, f"{self.path}.{name}" if self.path else name)

    def require(self, condition: object, rule: str, detail: str) -> None:
        if not condition:
            raise SchemaError(self, rule, detail)

    def __str__(self) -> str:
        return f"{self.file}: {self.path}" if self.path else self.file


@dataclass(frozen=True)
class Field:
    where: Location
    name: str
    element: str  # a primitive type or the name of a struct
    array: bool
    struct: Struct | None
    versions: Versions
    nullable: Versions
    flexible: Versions  # ALL unless the field overrides its message's flexible versions
    tag: int | None
    tagged: Versions
    default: Default
    ignorable: bool
    map_key: bool
    zero_copy: bool
    entity_type: str

    @property
    def type(self) -> str:
        return f"[]{self.element}" if self.array else self.element


@dataclass(frozen=True, eq=False)
class Struct:
    where: Location
    name: str
    fields: list[Field]

    def walk(self) -> Iterator[Struct]:
        """This struct, after those that it contains. A common struct comes once for each use."""
        for field in self.fields:
            if field.struct:
                yield from field.struct.walk()
        yield self


@dataclass(frozen=True, eq=False)
class Message(Struct):
    kind: str  # request, response, header or data
    api_key: int | None
    valid: Versions
    flexible: Versions
    latest_unstable: bool

    @property
    def api(self) -> str:
        return self.name.removesuffix(self.kind.capitalize())

    @property
    def stable(self) -> Versions:
        return self.valid & Versions(0, self.valid.high - self.latest_unstable)

    def structs(self) -> list[Struct]:
        """Each struct once, inner ones first."""
        return list(dict.fromkeys(self.walk()))
