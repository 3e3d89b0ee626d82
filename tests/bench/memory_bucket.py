"""A bucket in this process's memory, on loopback, that answers after a delay.

A real bucket takes neither CPU time nor disk bandwidth from the brokers' machine. MinIO behind a proxy takes much of
both, whereas this server only copies each byte from and to a socket. It checks no signatures or checksums.
"""

import bisect
import collections
import contextlib
import ctypes
import re
import socket
import threading
import time
from typing import NamedTuple
from urllib.parse import parse_qs

from bucket_proxy import Peer, header, request_kind
from object_stores import REGION
from ports import HOST, free_port

PAGE_KEYS = 1000
M_TRIM_THRESHOLD, M_MMAP_MAX, M_ARENA_MAX = -1, -4, -8  # of glibc's mallopt


class Answer(NamedTuple):
    status: int
    body: bytes | memoryview = b""
    headers: str = ""


class Stored(NamedTuple):
    data: bytes
    modified: str


def keep_freed_memory() -> None:
    """Touching a new page costs several times as much as filling a used one."""
    for option, value in ((M_TRIM_THRESHOLD, -1), (M_MMAP_MAX, 0), (M_ARENA_MAX, 1)):
        ctypes.CDLL(None).mallopt(option, value)


class MemoryBucket(contextlib.AbstractContextManager):
    """`delays` (in seconds), `requests` and the `bytes` of bodies are by kind, as in BucketProxy."""

    def __init__(self, delays: dict[str, float]) -> None:
        keep_freed_memory()
        self.delays, self.requests = delays, collections.Counter[str]()
        self.bytes, self.keys_listed = collections.Counter[str](), 0
        self._objects: dict[str, Stored] = {}
        self._keys: list[str] = []  # sorted
        self._lock = threading.Lock()
        self._listener = socket.create_server((HOST, free_port(self)), backlog=1024)
        self.uri = f"s3://bucket/oxbow?endpoint=http://{HOST}:{self._listener.getsockname()[1]}&region={REGION}"
        threading.Thread(target=self._accept, daemon=True).start()

    def __exit__(self, *_: object) -> None:
        with self._listener, self._lock:
            self._listener.shutdown(socket.SHUT_RDWR)
            self._objects.clear()
            self._keys.clear()

    def keys(self, prefix: str = "") -> list[str]:
        with self._lock:
            return [key for key in self._keys if key.startswith(prefix)]

    def megabytes(self, prefix: str = "") -> float:
        with self._lock:
            return sum(len(stored.data) for key, stored in self._objects.items() if key.startswith(prefix)) / 1e6

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(self._listener.accept()[0],), daemon=True).start()

    def _serve(self, connection: socket.socket) -> None:
        with contextlib.suppress(OSError), contextlib.closing(Peer(connection)) as client:
            while True:
                self._exchange(client.head(), client)

    def _exchange(self, head: bytes, client: Peer) -> None:
        if header(head, b"expect"):
            client.offer(b"HTTP/1.1 100 Continue\r\n\r\n")
        kind, length = request_kind(head), int(header(head, b"content-length") or 0)
        if len(body := client.file.read(length)) < length:
            raise ConnectionError
        with self._lock:
            self.requests[kind] += 1
            status, data, headers = self._answer(kind, head, body)
            self.bytes[kind] += len(body) + len(data)
        time.sleep(self.delays[kind])
        client.socket.sendall(f"HTTP/1.1 {status} \r\nContent-Length: {len(data)}\r\n{headers}\r\n".encode())
        client.socket.sendall(data)

    def _answer(self, kind: str, head: bytes, body: bytes) -> Answer:
        key, _, query = head.split(b" ", 2)[1].decode().removeprefix("/bucket/").partition("?")
        if kind == "PUT":
            if key not in self._objects:
                bisect.insort(self._keys, key)
            self._objects[key] = Stored(body, time.strftime("%FT%T.000Z", time.gmtime()))
            return Answer(200, headers='ETag: "0"\r\n')
        if kind == "GET" and query:  # the bucket's settings, which a broker checks when it starts
            return Answer(501, b"<Error><Code>NotImplemented</Code></Error>")
        if kind == "GET":
            return self._get(key, *header(head, b"range").removeprefix(b"bytes=").split(b"-"))
        if kind == "LIST":
            words = parse_qs(query)
            return self._list(words["prefix"][0], words.get("continuation-token", words.get("start-after", [""]))[0])
        for each in re.findall("<Key>(.*?)</Key>", body.decode()) or [key]:
            if self._objects.pop(each, None):
                del self._keys[bisect.bisect_left(self._keys, each)]
        return Answer(200, b"<DeleteResult></DeleteResult>") if body else Answer(204)

    def _get(self, key: str, first: bytes, last: bytes) -> Answer:
        if key not in self._objects:
            return Answer(404, b"<Error><Code>NoSuchKey</Code></Error>")
        data = memoryview(self._objects[key].data)
        span = range(len(data))[slice(int(first), int(last) + 1) if first else slice(-int(last), None)]
        if first and not span:
            return Answer(416)
        position = f"Content-Range: bytes {span.start}-{span.stop - 1}/{len(data)}\r\n"
        return Answer(206, data[span.start : span.stop], position)

    def _list(self, prefix: str, after: str) -> Answer:
        first = max(bisect.bisect_left(self._keys, prefix), bisect.bisect_right(self._keys, after))
        keys = [key for key in self._keys[first : first + PAGE_KEYS + 1] if key.startswith(prefix)]
        self.keys_listed += min(len(keys), PAGE_KEYS)
        items = [f"<IsTruncated>{str(len(keys) > PAGE_KEYS).lower()}</IsTruncated>"]
        if len(keys) > PAGE_KEYS:
            items.append(f"<NextContinuationToken>{keys[PAGE_KEYS - 1]}</NextContinuationToken>")
        for key in keys[:PAGE_KEYS]:
            data, modified = self._objects[key]
            facts = f"<Key>{key}</Key><Size>{len(data)}</Size><LastModified>{modified}</LastModified>"
            items.append(f"<Contents>{facts}</Contents>")
        return Answer(200, f"<ListBucketResult>{''.join(items)}</ListBucketResult>".encode())
