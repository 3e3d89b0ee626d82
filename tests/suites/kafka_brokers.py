"""The brokers that the Kafka clients' suites run against. They have the interface of suite.py's PulsarBroker."""

import contextlib
import json
import shutil
import socket
import sys
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Self

sys.path += [
    str(Path(__file__).resolve().parents[1] / folder)
    for folder in ("lib", "cluster", "interop", "peers", "kafka", "../tools")
]

from cluster import Cluster
from deviations import Needed
from kafka_security import PASSWORD, acl, connect, oxbow_settings
from oxbowd import SMALL, Broker
from ports import HOST, free_port
from rest import request
from secured import Caller, token
from server import Server

PROXY_PORTS = range(29091, 29096)  # hard-coded in sarama's suite
REFUSING_PORT = 65531  # librdkafka's suite expects that nothing listens there


class Toxiproxy(Server):
    def __init__(self, directory: Path, program: Path) -> None:
        super().__init__(directory, benchmark=False)
        self.program, self.url = program, f"http://{self.address}"

    def command(self, settings_file: str) -> list[str]:
        return [str(self.program), "-host", HOST, "-port", str(self.port)]

    def ready(self) -> bool:
        return request("GET", f"{self.url}/version").status == 200

    def forward(self, name: str, listen: str, upstream: str) -> None:
        route = {"name": name, "listen": listen, "upstream": upstream}
        answer = request("POST", f"{self.url}/proxies", json.dumps(route))
        assert answer.status == 201, answer.text


class Single:
    """One broker on the embedded store."""

    def __init__(self, build: Path, settings: Mapping[str, object]) -> None:
        Broker.build = build
        self.folder = Path(tempfile.mkdtemp(prefix="oxbow-suite-"))
        needed = (Needed(f"{name}={value}", "the suite expects it") for name, value in settings.items())
        self.brokers = Cluster(self.folder, *needed, metadata="", storage="")
        self.port = free_port()
        self.bootstrap = f"{HOST}:{self.port}"
        self.separate: list[Broker] = []  # those outside its cluster
        self.unclean = False  # an unclean end raises instead

    def start(self, stack: contextlib.ExitStack) -> None:
        self.brokers.start(1, f"kafkaServicePort={self.port}")

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as stack:
            stack.callback(shutil.rmtree, self.folder)
            stack.enter_context(self.brokers)
            self.start(stack)
            self.serving = [*self.brokers.running(), *self.separate]
            self.cleanup = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        with self.cleanup:
            self.brokers.stop()

    def alive(self) -> bool:
        return all(broker.alive() for broker in self.serving)

    def log(self) -> str:
        """The logs of the brokers that have died."""
        return "".join(broker.log() for broker in self.serving if not broker.alive())


class WithScram(Single):
    """Beside it, a separate broker that requires a login and has one SCRAM user."""

    def __init__(self, build: Path, settings: Mapping[str, object]) -> None:
        super().__init__(build, settings)
        self.secured = Broker(self.folder / "secured")
        self.secured.port, self.secured.kafka_port = free_port(), free_port()
        self.scram_bootstrap, self.scram_login = self.secured.bootstrap, f"app:{PASSWORD}"

    def start(self, stack: contextlib.ExitStack) -> None:
        super().start(stack)
        stack.enter_context(self.secured).start(*SMALL, *oxbow_settings(self.folder))
        with connect(self.scram_bootstrap, "admin") as admin:
            admin.add_scram_user("app")


class Scenarios(Single):
    """Two separate brokers, of which one creates no topic automatically. Clients may do all that no ACL denies."""

    def start(self, stack: contextlib.ExitStack) -> None:
        stack.enter_context(socket.socket()).bind((HOST, REFUSING_PORT))
        self.bootstraps = {}
        settings = (*SMALL, *oxbow_settings(self.folder), "anonymousUserRole=ANONYMOUS", *self.brokers.settings)
        for scenario, creates in (("default", "true"), ("noautocreate", "false")):
            broker = stack.enter_context(Broker(self.folder / scenario))
            broker.port, broker.kafka_port = free_port(), free_port()
            broker.start(*settings, f"allowAutoTopicCreation={creates}")
            self.bootstraps[scenario] = broker.bootstrap
            self.separate.append(broker)
            # A wildcard ACL would show up in the tests that list ACLs.
            tenant = {"adminRoles": ["ANONYMOUS"], "allowedClusters": ["standalone"]}
            Caller(broker, token("admin")).must("POST", "tenants/public", tenant)
            with connect(broker.bootstrap, "admin") as admin:
                admin.set_acls(acl("ANONYMOUS", "ALL", "cluster"))


class Proxied(Single):
    """Brokers with the node ids 1 to 5 on one ZooKeeper and one bookie, each behind a proxy named kafkaID."""

    def __init__(self, build: Path, settings: Mapping[str, object], toxiproxy: Path) -> None:
        super().__init__(build, settings)
        self.proxy = Toxiproxy(self.folder / "toxiproxy", toxiproxy)

    def start(self, stack: contextlib.ExitStack) -> None:
        stack.callback(self.proxy.start().kill)
        peers = self.brokers.peers
        zookeeper = peers.zookeeper()
        storage = (
            f"metadataStoreUrl=zk:{zookeeper.address}/oxbow",
            f"bookkeeperMetadataServiceUri={peers.bookkeeper(zookeeper, 'a', 1).uri}",
            *(f"managedLedgerDefault{size}=1" for size in ("EnsembleSize", "WriteQuorum", "AckQuorum")),
        )
        # Node ids are assigned from 0 in the order of joining, so one broker has to come and go first.
        self.brokers.start(1, *storage)[0].stop()
        for node, port in enumerate(PROXY_PORTS, 1):
            (broker,) = self.brokers.start(1, *storage, f"kafkaAdvertisedAddress={HOST}:{port}")
            self.proxy.forward(f"kafka{node}", f"{HOST}:{port}", broker.bootstrap)
