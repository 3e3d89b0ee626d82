"""Random messages for protocol.Codec."""

from kafkagen.emit import snake
from kafkagen.model import INTEGERS

VALUES = {kind: [0, 1, 1, 2, max(span[0], -1), span[0], span[-1], span[-1] // 7] for kind, span in INTEGERS.items()} | {
    "bool": [False, True],
    "float64": [0.0, -1.5, 1e300],
    "uuid": [bytes(16), bytes(range(16))],
    "string": ["", "a", "a", "a", "b", "ü€😀", "zero\0byte", "x" * 127],
    "bytes": [b"", b"\0", bytes(range(200))],
    "records": [b"", bytes(range(70))],
}


def sample(random, layout, version, chance=0.8):
    """Each field that the version has is set with this chance."""

    def element(field):
        return sample(random, field.struct, version, chance) if field.struct else random.choice(VALUES[field.element])

    def value(field):
        if version in field.nullable and random.random() < 0.2:
            return None
        return [element(field) for _ in range(random.choice([0, 1, 1, 2]))] if field.array else element(field)

    def is_set(field):  # records are null by default, even where they must not be
        return random.random() < chance or (field.type == "records" and version not in field.nullable)

    fields = [field for field in layout.fields if version in field.versions and is_set(field)]
    return {snake(field.name): value(field) for field in fields}
