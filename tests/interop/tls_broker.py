"""A broker that has only TLS ports and requires tokens."""

import contextlib
from pathlib import Path

import pulsar
import secured
from certificates import Authority
from cluster import Node
from security import SUPERUSER, Access

ROOT_TOKEN = secured.token("root")


class TlsBroker(Node):
    """Unlike the brokers of a Cluster, it has a host name, and a token for its calls to other brokers."""

    host = "localhost"

    def __init__(self, folder: Path, authority: Authority) -> None:
        super().__init__(folder)
        self.secure(Access(authority, SUPERUSER))
        self.authority, self.kafka_options = authority, self.access.kafka_options
        self.own |= {"advertisedAddress": self.host, **secured.BROKER_LOGIN}

    def client(self, url: str | None = None) -> contextlib.closing[pulsar.Client]:
        return self.access.pulsar(url or self.url)
