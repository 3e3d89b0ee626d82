"""Host names whose addresses can change, and addresses that drop packets, all on loopback and without root."""

import contextlib
import os
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path


class Hosts:
    """A hosts file that replaces the resolver, through nss_wrapper, of each process that is started with `env`."""

    def __init__(self, directory: Path) -> None:
        self.path = directory / "hosts"
        self.names: dict[str, tuple[str, ...]] = {}
        self.version = 0
        library, source = directory / "serial_lookups.so", Path(__file__).with_name("serial_lookups.c")
        subprocess.run(["cc", "-shared", "-fPIC", "-D_GNU_SOURCE", "-o", library, source], check=True)
        self.env = {
            "LD_PRELOAD": f"{library} libnss_wrapper.so",
            "NSS_WRAPPER_HOSTS": str(self.path),
            "NSS_WRAPPER_DISABLE_DEEPBIND": "1",  # this and the next setting are for sanitized builds
            "ASAN_OPTIONS": f"{os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0",
        }
        self.set("localhost", "127.0.0.1")

    def set(self, name: str, *addresses: str) -> None:
        """From now on, `name` resolves to these addresses, in this order. Without any, it does not resolve."""
        self.names[name] = addresses
        draft = self.path.with_suffix(".new")
        draft.write_text("".join(f"{address} {host}\n" for host, known in self.names.items() for address in known))
        self.version += 1
        os.utime(draft, (self.version, self.version))  # nss_wrapper compares modification times in whole seconds
        draft.replace(self.path)


@contextlib.contextmanager
def silent(address: str, port: int) -> Iterator[None]:
    """Connections to this loopback address get no answer: the kernel drops packets for a listener that is full."""
    with socket.create_server((address, port), backlog=0), socket.create_connection((address, port)):
        yield
