"""Ports on loopback that no other test takes, even one in another process."""

import itertools
import os
import socket

HOST = "127.0.0.1"
# Below the kernel's range for outgoing connections, which could take the port of a server while it restarts.
PORTS = range(12000, 27000)

_candidates = itertools.count(os.getpid() * 100)
_reservations: list[socket.socket] = []


def free_port() -> int:
    """An unused port, reserved against other users of this function until the process ends."""
    for _ in PORTS:
        port = PORTS[next(_candidates) % len(PORTS)]
        reservation = socket.socket(socket.AF_UNIX)
        try:
            reservation.bind(f"\0oxbow-peers-{port}")
            with socket.socket() as probe:
                probe.bind((HOST, port))
        except OSError:
            reservation.close()
            continue
        _reservations.append(reservation)
        return port
    raise RuntimeError(f"no port between {PORTS.start} and {PORTS.stop} is free")
