"""Ports on loopback that no other test takes, even one in another process."""

import itertools
import os
import socket
import weakref

HOST = "127.0.0.1"
# Below the range from which the kernel chooses ports, since it could give away the port of a server that restarts.
PORTS = range(12000, 27000)

_candidates = itertools.count(os.getpid() * 100)
_reservations: list[socket.socket] = []


def free_port(owner: object = None) -> int:
    """An unused port, reserved against other users of this function until its owner is freed or the process ends."""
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
        if owner is None:
            _reservations.append(reservation)
        else:
            weakref.finalize(owner, reservation.close)
        return port
    raise RuntimeError(f"no port between {PORTS.start} and {PORTS.stop} is free")
