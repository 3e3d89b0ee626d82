"""A private network: one namespace for each host, and one for the bridge between them.

No namespace has an interface or a route that leads to the machine's own network.
"""

import collections
import contextlib
import ctypes
import os
import socket
import subprocess
from dataclasses import dataclass

SUBNET = "192.0.2"  # reserved for documentation (RFC 5737)
NOBODY = "02:00:00:00:00:ff"  # a hardware address that no host has
CLOSED_PORT = 9
CLONE_NEWNET = 0x40000000


def ip(*words):
    done = subprocess.run(["ip", *words], capture_output=True, text=True, timeout=60)
    if done.returncode:
        raise OSError(f"ip {' '.join(words)}: {done.stderr.strip()}")


@contextlib.contextmanager
def inside(namespace):
    """Moves the calling thread into a namespace. Its new sockets, threads and processes belong there."""

    def enter(file):
        if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), f"cannot enter {file.name}")

    with open("/proc/thread-self/ns/net") as before, open(f"/run/netns/{namespace}") as wanted:
        enter(wanted)
        try:
            yield
        finally:
            enter(before)


@dataclass(frozen=True)
class Host:
    name: str
    namespace: str | None = None  # None: this machine itself
    address: str = "127.0.0.1"

    @property
    def prefix(self):
        """Runs the command that follows it on this host."""
        return ["ip", "netns", "exec", self.namespace] if self.namespace else []

    def reaches(self, other):
        """Whether a packet gets there and back: the other host refuses the connection instead of staying silent."""
        with inside(self.namespace), socket.socket() as probe:
            probe.settimeout(0.5)
            try:
                probe.connect((other.address, CLOSED_PORT))
            except OSError as error:
                return isinstance(error, ConnectionRefusedError)
        return True


class Network(contextlib.ExitStack):
    """While the context lasts, the calling thread is beside the bridge, where no partition affects it."""

    def __init__(self):
        super().__init__()
        self.hosts = {}
        self.cuts = collections.Counter()  # how many partitions separate each pair of hosts

    def namespace(self, name):
        namespace = f"oxbow-{os.getpid()}-{name}"
        ip("netns", "add", namespace)
        self.callback(ip, "netns", "delete", namespace)
        ip("-n", namespace, "link", "set", "lo", "up")
        return namespace

    def open(self):
        self.hub = self.namespace("hub")
        ip("-n", self.hub, "link", "add", "name", "switch", "up", "type", "bridge")
        # Without an address of its own, a bridge takes that of one of its ports, which changes as hosts are added.
        ip("-n", self.hub, "link", "set", "switch", "address", "02:00:00:00:00:01")
        ip("-n", self.hub, "address", "add", f"{SUBNET}.1/24", "dev", "switch")
        self.enter_context(inside(self.hub))

    def add(self, name):
        host = self.hosts[name] = Host(name, self.namespace(name), f"{SUBNET}.{len(self.hosts) + 10}")
        ip("-n", self.hub, "link", "add", "name", name, "type", "veth", "peer", "name", "eth0", "netns", host.namespace)
        ip("-n", self.hub, "link", "set", "dev", name, "master", "switch", "up")
        ip("-n", host.namespace, "address", "add", f"{host.address}/24", "dev", "eth0")
        ip("-n", host.namespace, "link", "set", "eth0", "up")
        return host

    def cut(self, one, other):
        """Drops all packets between two hosts, silently: each sends them to a hardware address that does not exist."""
        for sender, receiver in ((one, other), (other, one)):
            self.cuts[sender, receiver] += 1
            entry = receiver.address, "dev", "eth0", "lladdr", NOBODY, "nud", "permanent"
            ip("-n", sender.namespace, "neighbour", "replace", *entry)

    def mend(self, one, other):
        for sender, receiver in ((one, other), (other, one)):
            self.cuts[sender, receiver] -= 1
            if not self.cuts[sender, receiver]:
                ip("-n", sender.namespace, "neighbour", "delete", receiver.address, "dev", "eth0")


def why_no_network():
    """Why this machine cannot have a private network, or None."""
    if os.geteuid() != 0:
        return "creating network namespaces needs root"
    with Network() as network:
        try:
            network.open()
            network.add("probe")
        except OSError as error:
            return f"this machine allows no private network: {error}"
    return None
