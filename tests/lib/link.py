"""A TCP relay on loopback that stands for the network path to a server: it can delay, drop, edit and break."""

import contextlib
import math
import queue
import socket
import threading
import time
from collections.abc import Callable

from ports import HOST, free_port

# Gets the bytes that pass, and whether they are a reply. Returns the bytes to pass on, or None to end the connection.
Tap = Callable[[bytes, bool], bytes | None]
Pieces = queue.SimpleQueue[tuple[float, bytes]]


class Link(contextlib.AbstractContextManager):
    """Listens on `host` and forwards to a port of 127.0.0.1. Changes of the public members apply at once.

    `target_port` may be a function, for a server that gets its port later. A subclass can override `new_tap`.
    """

    framed = False  # whether a tap gets whole frames, each with its four-byte size, as Kafka and Pulsar send them

    def __init__(
        self, target_port: int | Callable[[], int], host: str = HOST, port: int = 0, origin: str = HOST
    ) -> None:
        self.origin = origin  # the address from which the server sees the connections come
        self.delay = 0.0  # of each reply, in seconds
        self.drop_requests = self.drop_replies = False  # also hides that the sender has closed the connection
        self.refuse = False
        self.reply_bytes = 0
        self.budget = math.inf  # a connection is cut when its replies reach this many bytes
        self.cuts = 0  # by the budget
        self.target_port, self.port = target_port, port or free_port()
        self.address = self.bootstrap = f"{host}:{self.port}"
        self._sockets: list[socket.socket] = []
        self._listener = socket.create_server((host, self.port))
        threading.Thread(target=self._accept, daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self._end(self._listener)
        self.cut()

    def cut(self) -> None:
        """Breaks the present connections."""
        while self._sockets:
            self._end(self._sockets.pop())

    def connections(self) -> int:
        """How many are open."""
        return sum(end.fileno() >= 0 for end in self._sockets) // 2

    def repair(self) -> None:
        """Lifts the budget."""
        self.budget = math.inf

    def new_tap(self) -> Tap:
        """Is called for each new connection. Requests and replies reach its tap on different threads."""
        return lambda data, _: data

    @staticmethod
    def _end(connection: socket.socket) -> None:
        with contextlib.suppress(OSError), connection:
            connection.shutdown(socket.SHUT_RDWR)

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                self._join(self._listener.accept()[0])

    def _join(self, client: socket.socket) -> None:
        server, tap = socket.socket(), self.new_tap()
        port = self.target_port() if callable(self.target_port) else self.target_port
        if self.origin != HOST:
            server.bind((self.origin, 0))
        if self.refuse or server.connect_ex(("127.0.0.1", port)):
            server.close()
            client.close()
            return
        for end in (client, server):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._sockets.append(end)
        for source, sink in ((client, server), (server, client)):
            pieces: Pieces = queue.SimpleQueue()
            threading.Thread(target=self._receive, args=(source, tap, pieces, source is server), daemon=True).start()
            threading.Thread(target=self._deliver, args=(sink, pieces, source is server), daemon=True).start()

    def _read(self, source: socket.socket) -> bytes:
        """Returns nothing at the end of the stream."""
        if not self.framed:
            return source.recv(1 << 16)
        size = source.recv(4, socket.MSG_WAITALL)
        frame = size + source.recv(int.from_bytes(size), socket.MSG_WAITALL) if size else b""
        return frame if len(frame) == 4 + int.from_bytes(size) else b""

    def _receive(self, source: socket.socket, tap: Tap, pieces: Pieces, reply: bool) -> None:
        replied = 0
        with contextlib.suppress(OSError):
            while (data := self._read(source)) and (data := tap(data, reply)):
                replied += len(data) * reply
                if replied >= self.budget:
                    self.cuts += 1
                    break
                self.reply_bytes += len(data) * reply
                pieces.put((time.monotonic() + self.delay * reply, data))
        pieces.put((0, b""))

    def _deliver(self, sink: socket.socket, pieces: Pieces, reply: bool) -> None:
        data = b"."
        with contextlib.suppress(OSError):
            while data:
                due, data = pieces.get()
                if (early := due - time.monotonic()) > 0:
                    time.sleep(early)
                if self.drop_replies if reply else self.drop_requests:
                    continue
                if data:
                    sink.sendall(data)
                else:
                    self._end(sink)


class KafkaLink(Link):
    """Keeps Kafka clients on the links that share `ports`, by replacing the nodes' addresses in each reply."""

    framed = True

    def __init__(self, target_port: int, ports: dict[int, int]) -> None:
        super().__init__(target_port)
        self.ports, ports[target_port] = ports, self.port

    def new_tap(self) -> Tap:
        def tap(frame: bytes, reply: bool) -> bytes:
            for pair in self.ports.items() if reply else ():
                frame = frame.replace(*(HOST.encode() + port.to_bytes(4) for port in pair))
            return frame

        return tap
