"""Lists the ways to damage a data directory: every kind of file, and every kind of record in it.

The byte tables are in src/ledger/store/format/format.h and src/io/lmdb/verify.c.
"""

import dataclasses
import os
import pathlib
import re
import struct
from collections.abc import Iterator

from binaries import BUILD

BLOCK = 4096
LENGTHS = {"flip": 1, "garble": 2, "zero": BLOCK}
RECORD_TYPES = {1: "entry", 2: "create", 3: "close", 4: "delete", 5: "id", 6: "moved"}
Part = tuple[str, int, int]  # kind, offset, length
MARK = b"THIS-ENTRY-WILL-BE-DAMAGED"
FAILING_SYNC = {"LD_PRELOAD": str(BUILD / "tests/interop/libfailing_sync.so")}


@dataclasses.dataclass(frozen=True)
class Damage:
    file: str  # relative to the data directory
    action: str  # remove, truncate, flip (one bit), garble (two bytes) or zero (one block)
    kind: str = "file"
    offset: int = 0
    bit: int = 0

    def apply(self, data: pathlib.Path) -> None:
        path = data / self.file
        if self.action == "remove":
            path.unlink()
        elif self.action == "truncate":
            os.truncate(path, self.offset)
        else:
            with path.open("r+b") as file:
                old = os.pread(file.fileno(), LENGTHS[self.action], self.offset)
                new = bytes(0 if self.action == "zero" else byte ^ 1 << self.bit for byte in old)
                os.pwrite(file.fileno(), new, self.offset)

    def hits(self, offset: int, length: int) -> bool:
        if self.action in ("remove", "truncate"):
            return self.offset < offset + length
        return self.offset < offset + length and offset < self.offset + LENGTHS[self.action]


def batches(segment: bytes) -> Iterator[tuple[int, int]]:
    """The offset and length of each batch."""
    at = BLOCK
    while segment[at + 4 : at + 16] == b"OXB1" + segment[16:24]:
        (length,) = struct.unpack_from("<I", segment, at + 20)
        yield at, length
        at += length


def records(segment: bytes) -> Iterator[Part]:
    for at, _ in batches(segment):
        directory, count = struct.unpack_from("<II", segment, at + 24)
        for i in range(count):
            word, length = struct.unpack_from("<II", segment, at + directory + 32 * i)
            yield RECORD_TYPES[word & 7], at + (word & ~7), 48 + length


def segment_parts(segment: bytes) -> Iterator[Part]:
    yield from (("segment magic", 0, 8), ("segment version", 8, 4), ("segment header", 12, 64))
    end = BLOCK
    for at, length in batches(segment):
        yield "batch header", at, 64
        yield "batch directory", at + struct.unpack_from("<I", segment, at + 24)[0], 32
        end = at + length
    for kind, at, length in records(segment):
        owner = "message " if b"<message" in segment[at : at + length] else ""
        owner = "cursor " if b"pulsar/cursor" in segment[at : at + length] else owner
        yield f"{owner}{kind} header", at, 48
        if length > 48:
            yield f"{owner}{kind} payload", at + 48, length - 48
    if segment[end + 4 : end + 8] == b"OXF1":
        yield from (("footer", end, 32), ("index items", end + BLOCK, 8), ("index runs", end + 2 * BLOCK, 40))


def lmdb_page_parts(file: bytes, page: int, table: str) -> Iterator[Part]:
    if page < 0:
        return
    start = page * struct.unpack_from("<I", file, 40)[0]
    kind, lower = struct.unpack_from("<HH", file, start + 10)
    yield f"{table} page header", start, lower
    for (offset,) in struct.iter_unpack("<H", file[start + 16 : start + lower]):
        at = start + offset
        size, flags, key_length = struct.unpack_from("<IHH", file, at)
        key, value = file[at + 8 : at + 8 + key_length], at + 8 + key_length
        yield f"{table} node header", at, 8
        if kind == 1:
            yield from lmdb_page_parts(file, size, table)
        elif flags == 2:
            yield from (("table name", at + 8, key_length), ("table header", value, 48))
            yield from lmdb_page_parts(file, struct.unpack_from("<q", file, value + 40)[0], key.decode())
        elif flags == 0:
            name = {"nodes": f"record {key[8:20]!r}", "rows": f"record {key[:1]!r}", "info": f"info {key!r}"}
            yield name.get(table, table), at + 8, key_length + size


def lmdb_parts(file: bytes) -> Iterator[Part]:
    metas = (0, struct.unpack_from("<I", file, 40)[0])
    for at in metas:
        yield from ((f"meta {at}", at, 144), (f"root {at}", at + 128, 1), (f"transaction {at}", at + 144, 1))
    newest = max(metas, key=lambda at: struct.unpack_from("<Q", file, at + 144))
    for table, at in (("free", 80), ("main", 128)):
        yield from lmdb_page_parts(file, struct.unpack_from("<q", file, newest + at)[0], table)


def parts(name: str, content: bytes) -> list[Part]:
    if name.endswith(".mdb"):
        return list(lmdb_parts(content))
    if "/seg-" in name or "/pack-" in name:
        return list(segment_parts(content))
    return [("content", 0, len(content))] if content else []


def flip(store: pathlib.Path, pattern: bytes) -> list[tuple[str, int]]:
    """Flips a bit wherever a store has the pattern. Returns the file and the offset of each place."""
    found = []
    for path in sorted([*store.glob("seg-*"), *store.glob("pack-*")]):
        data = path.read_bytes()
        found += [(path.name, match.start()) for match in re.finditer(re.escape(pattern), data)]
        path.write_bytes(data.replace(pattern, pattern[:-1] + bytes([pattern[-1] ^ 0x40])))
    assert found, pattern
    return found
