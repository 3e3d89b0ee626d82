"""A link to PostgreSQL that counts what the brokers ask of their metadata store."""

import collections
import re
import struct
import threading
from collections.abc import Iterator

from link import Link, Tap

RUN_PARAMETERS = 12  # of oxbow_run
KINDS, PATHS = 4, 5  # their positions
ARRAY_HEADER_BYTES = 20
NUMBER = re.compile(rb"(0x)?[0-9a-f]{8,}|\d+")


def values(data: bytes, at: int, count: int) -> Iterator[bytes]:
    for _ in range(count):
        size = max(0, *struct.unpack_from("!i", data, at))
        at += 4 + size
        yield data[at - size : at]


def elements(array: bytes) -> Iterator[bytes]:
    return values(array, ARRAY_HEADER_BYTES, int.from_bytes(array[12:16]))


class MetadataLink(Link):
    """The URL needs sslmode=disable and gssencmode=disable."""

    def __init__(self, target_port: int) -> None:
        super().__init__(target_port)
        self._batches: list[tuple[bytes, bytes]] = []
        self._lock = threading.Lock()

    def take_counts(self) -> collections.Counter[str]:
        """Since the last call: "batch", each kind of step, and "KIND PATH" with N in place of each number."""
        with self._lock:
            batches, self._batches = self._batches, []
        counts = collections.Counter(batch=len(batches))
        for kinds, paths in batches:
            for kind, path in zip(elements(kinds), elements(paths), strict=True):
                counts.update({kind.decode(), (kind + b" " + NUMBER.sub(b"N", path)).decode().strip()})
        return counts

    def _note_bind(self, body: bytes) -> None:
        rest = body.split(b"\0", 2)[2]
        at = 2 + 2 * int.from_bytes(rest[:2])
        if int.from_bytes(rest[at : at + 2]) == RUN_PARAMETERS:
            parameters = list(values(rest, at + 2, PATHS + 1))
            with self._lock:
                self._batches.append((parameters[KINDS], parameters[PATHS]))

    def new_tap(self) -> Tap:
        pending = bytearray(b"\0")  # the first message has no type

        def tap(data: bytes, is_reply: bool) -> bytes:
            if not is_reply:
                pending.extend(data)
                while len(pending) >= 5 and len(pending) >= (end := 1 + int.from_bytes(pending[1:5])):
                    if pending.startswith(b"B"):
                        self._note_bind(bytes(pending[5:end]))
                    del pending[:end]
            return data

        return tap
