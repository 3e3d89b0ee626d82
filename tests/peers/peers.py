"""Real ZooKeeper, BookKeeper and Pulsar servers on loopback. README.md has an example."""

import contextlib
import re
import socket
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Self

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
import jvm
import shipped
from kafka_server import Kafka
from object_stores import MinIO, use_dummy_credentials
from ports import HOST, free_port
from postgres import PgBouncer, Postgres
from rest import request
from server import Server, write_settings

if TYPE_CHECKING:
    from kazoo.client import KazooClient

# For loopback, and for a disk with little free space.
BOOKIE_SETTINGS = shipped.STORAGE | {
    "listeningInterface": "lo",
    "advertisedAddress": HOST,
    "allowLoopback": True,
    "journalMaxSizeMB": 256,
    "journalMaxBackups": 1,
    "diskUsageThreshold": 0.99,
    "diskUsageWarnThreshold": 0.985,
    "diskUsageLwmThreshold": 0.985,
}
SMALL_CACHES: dict[str, object] = {
    "dbStorage_writeCacheMaxSizeMb": 64,
    "dbStorage_readAheadCacheMaxSizeMb": 32,
    "dbStorage_rocksDB_blockCacheSize": 16 << 20,
}


class ZooKeeper(Server):
    """Accepts session timeouts from 1 to 60 seconds. It syncs its log only in benchmarks."""

    title, shipped_jvm = "ZooKeeper 3.9.3", shipped.ZOOKEEPER_JVM

    def __init__(self, directory: Path, benchmark: bool) -> None:
        super().__init__(directory, benchmark)
        self.settings = {
            "tickTime": 500,
            "maxSessionTimeout": 60000,
            "dataDir": directory / "data",
            "clientPort": self.port,
            "clientPortAddress": HOST,
            "maxClientCnxns": 0,
            "admin.enableServer": False,
            "4lw.commands.whitelist": "*",
        }
        if not benchmark:
            self.settings |= {"forceSync": "no", "preAllocSize": 4096}

    def command(self, settings_file: str) -> list[str]:
        main = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
        return [*self.java("pulsar", in_tests=["-Xmx512m"]), main, settings_file]

    def ask(self, word: str) -> str:
        """The answer to a four-letter command."""
        with socket.create_connection((self.host, self.port), timeout=2) as connection:
            connection.sendall(word.encode())
            return connection.makefile().read()

    def ready(self) -> bool:
        return "Mode:" in self.ask("srvr")

    @contextlib.contextmanager
    def client(self) -> Iterator[KazooClient]:
        from kazoo.client import KazooClient  # imported late: a standalone needs only the standard library

        client = KazooClient(self.address)
        client.start(timeout=60)
        try:
            yield client
        finally:
            client.stop()
            client.close()


class Bookie(Server):
    """One bookie; its `address` is its id."""

    title, shipped_jvm, shipped_settings = "BookKeeper 4.17.2", shipped.BOOKIE_JVM, shipped.BOOKIE

    def __init__(self, directory: Path, benchmark: bool, cluster: BookieCluster) -> None:
        super().__init__(directory, benchmark)
        self.cluster = cluster
        self.settings = BOOKIE_SETTINGS | {
            "metadataServiceUri": cluster.uri,
            "bookiePort": self.port,
            "journalDirectories": directory / "journal",
            "ledgerDirectories": directory / "ledgers",
        }
        if not benchmark:
            self.settings |= SMALL_CACHES | {"zkTimeout": 10000}

    def command(self, settings_file: str) -> list[str]:
        http = ["pulsar"] if self.settings.get("httpServerEnabled") else []  # the HTTP server is among Pulsar's jars
        java = self.java("bookkeeper", *http, in_tests=["-Xmx256m", "-XX:MaxDirectMemorySize=1g"])
        return [*java, "org.apache.bookkeeper.server.Main", "--conf", settings_file]

    def _registrations(self) -> list[str]:
        return [f"{self.cluster.root}/{parent}/{self.address}" for parent in ("available", "available/readonly")]

    def launch(self) -> Self:
        """Deletes the registration of a killed process first; it would make the new one look ready too early."""
        with self.cluster.zookeeper.client() as zookeeper:
            for path in self._registrations():
                zookeeper.delete(path, recursive=True)  # in this form, a missing node is no error
        return super().launch()

    def ready(self) -> bool:
        socket.create_connection((self.host, self.port), timeout=2).close()
        with self.cluster.zookeeper.client() as zookeeper:
            return any(zookeeper.exists(path) for path in self._registrations())


class BookieCluster:
    """A ledger root and its bookies."""

    def __init__(self, directory: Path, zookeeper: ZooKeeper, name: str) -> None:
        self.zookeeper, self.root = zookeeper, f"/{name}/ledgers"
        self.uri = f"zk+hierarchical://{zookeeper.address}{self.root}"
        self.bookies: list[Bookie] = []
        settings = BOOKIE_SETTINGS | SMALL_CACHES | {"metadataServiceUri": self.uri}
        self.shell_settings = write_settings(directory / f"{name}-shell.conf", settings)

    def format(self) -> Self:
        with self.zookeeper.client() as client:
            client.ensure_path(self.root.removesuffix("/ledgers"))
        self.shell("initnewcluster")
        return self

    def shell(self, *arguments: str) -> str:
        """Runs BookKeeper's own shell and returns its output."""
        main = ["org.apache.bookkeeper.bookie.BookieShell", "-conf", self.shell_settings]
        return jvm.run([*jvm.command("bookkeeper"), "-Xmx256m", *main, *arguments], f"bookkeeper shell {arguments[0]}")

    def ledgers(self) -> dict[int, str]:
        """Every ledger's metadata by id, as the shell prints it."""
        pieces = re.split(r"ledgerID: (\d+)", self.shell("listledgers", "-m"))
        return {int(ledger): text for ledger, text in zip(pieces[1::2], pieces[2::2], strict=True)}

    def start(self) -> Self:
        """Starts or thaws whatever part of the cluster does not run."""
        self.zookeeper.start()
        for bookie in self.bookies:
            if not bookie.alive():
                bookie.launch()
        for bookie in self.bookies:
            bookie.start()
        return self

    def kill(self) -> Self:
        """Kills the bookies; ZooKeeper keeps running."""
        for bookie in self.bookies:
            bookie.kill()
        return self


class Pulsar(Server):
    """A Pulsar broker. Without the setting metadataStoreUrl it is a standalone with its own bookie."""

    title, shipped_jvm = "Pulsar 4.0.7", shipped.PULSAR_JVM
    jars = "pulsar"  # a file of maven/

    def __init__(self, directory: Path, benchmark: bool) -> None:
        super().__init__(directory, benchmark)
        self.web_port, self.bookie_port = free_port(), free_port()
        self.url, self.web_url = f"pulsar://{self.address}", f"http://{HOST}:{self.web_port}"
        self.settings = {
            "clusterName": "standalone",
            "brokerServicePort": self.port,
            "webServicePort": self.web_port,
            "bindAddress": HOST,
            "advertisedAddress": HOST,
            "loadBalancerAutoBundleSplitEnabled": False,
        }
        if not benchmark:
            self.settings["managedLedgerCacheSizeMB"] = 64
            # These threads share a namespace's snapshot reader without a lock. One can take what another waits for.
            self.settings["numTransactionReplayThreadPoolSize"] = 1

    def command(self, settings_file: str) -> list[str]:
        drivers = "org.apache.pulsar.metadata.bookkeeper.PulsarMetadata"
        java = [
            *self.java(self.jars, in_tests=["-Xms256m", "-Xmx512m", "-XX:MaxDirectMemorySize=512m"]),
            f"-Dbookkeeper.metadata.bookie.drivers={drivers}BookieDriver",
            f"-Dbookkeeper.metadata.client.drivers={drivers}ClientDriver",
        ]
        if "metadataStoreUrl" in self.settings:
            return [*java, "org.apache.pulsar.PulsarBrokerStarter", "--broker-conf", settings_file]
        return [
            *java,
            *("org.apache.pulsar.PulsarStandaloneStarter", "--config", settings_file, "-nss", "-nfw"),
            *("--metadata-dir", "metadata", "--bookkeeper-dir", "bookkeeper"),
            *("--bookkeeper-port", str(self.bookie_port), "--advertised-address", HOST),
        ]

    def ready(self) -> bool:
        paths = ("brokers/ready", "namespaces/public/default")
        return all(request("GET", f"{self.web_url}/admin/v2/{path}", timeout=30).status == 200 for path in paths)

    def initialize_metadata(self, zookeeper: ZooKeeper, chroot: str) -> None:
        """Runs Pulsar's initialize-cluster-metadata, unless the chroot holds this cluster already."""
        cluster, store = str(self.settings["clusterName"]), str(self.settings["metadataStoreUrl"])
        with zookeeper.client() as client:
            client.ensure_path(chroot)
            if client.exists(f"{chroot}/admin/clusters/{cluster}"):
                return
        arguments = [
            *("--cluster", cluster, "--metadata-store", store, "--configuration-metadata-store", store),
            *("--existing-bk-metadata-service-uri", str(self.settings["bookkeeperMetadataServiceUri"])),
            *("--web-service-url", self.web_url, "--broker-service-url", self.url),
            *("--default-namespace-bundle-number", "4", "--initial-num-transaction-coordinators", "2"),
        ]
        main = "org.apache.pulsar.PulsarClusterMetadataSetup"
        jars = "pulsar" if self.jars == "pulsar5" else self.jars
        jvm.run([*jvm.command(jars), main, *arguments], "initialize-cluster-metadata")


class Proxy(Server):
    """Pulsar's proxy with its WebSocket service, in front of Pulsar or Oxbow."""

    title = "Pulsar proxy 4.0.8"

    def __init__(self, directory: Path, broker_url: str, broker_web_url: str) -> None:
        super().__init__(directory, benchmark=False)
        self.web_port = free_port()
        self.url, self.web_url = f"pulsar://{self.address}", f"http://{HOST}:{self.web_port}"
        self.websocket_url = f"ws://{HOST}:{self.web_port}/ws/v2"
        self.settings = {
            "clusterName": "standalone",
            "servicePort": self.port,
            "webServicePort": self.web_port,
            "bindAddress": HOST,
            "advertisedAddress": HOST,
            "brokerServiceURL": broker_url,
            "brokerWebServiceURL": broker_web_url,
            "brokerProxyAllowedHostNames": HOST,
            "brokerProxyAllowedIPAddresses": HOST,
            "brokerProxyAllowedTargetPorts": "*",
            "webSocketServiceEnabled": True,
        }

    def command(self, settings_file: str) -> list[str]:
        java = self.java("proxy", "pulsar", in_tests=["-Xmx256m", "-XX:MaxDirectMemorySize=256m"])
        return [*java, "org.apache.pulsar.proxy.server.ProxyServiceStarter", "--config", settings_file]

    def ready(self) -> bool:
        return request("GET", f"{self.web_url}/status.html", timeout=30).status < 500  # the HTTP server starts last


def quorums(ensemble: int, write: int, ack: int) -> dict[str, object]:
    """The broker settings for these quorums; Pulsar and Oxbow use the same names."""
    return {
        "managedLedgerDefaultEnsembleSize": ensemble,
        "managedLedgerDefaultWriteQuorum": write,
        "managedLedgerDefaultAckQuorum": ack,
    }


class Peers:
    """Starts servers below one directory and kills them all on exit. Keyword arguments are server settings."""

    def __init__(self, directory: Path, benchmark: bool = False) -> None:
        self.directory, self.benchmark = directory, benchmark
        self.servers: list[Server] = []
        self.postgres_version: int | None = None  # of the primaries that start from now on

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for server in reversed(self.servers):
            server.kill()

    def _directory(self, name: str) -> Path:
        return self.directory / f"{len(self.servers)}-{name}"

    def _add[AnyServer: Server](self, server: AnyServer, settings: dict[str, object]) -> AnyServer:
        server.settings |= settings
        self.servers.append(server)
        return server

    def zookeeper(self, **settings: object) -> ZooKeeper:
        return self._add(ZooKeeper(self._directory("zookeeper"), self.benchmark), settings).start()

    def postgres(self, **settings: object) -> Postgres:
        """A primary with an empty database. postgres.py has an example."""
        primary = Postgres(self._directory("postgres"), self.benchmark, self.postgres_version)
        return self._add(primary, settings).create()

    def postgres_standby(self, primary: Postgres, synchronous: bool = True, **settings: object) -> Postgres:
        standby = Postgres(self._directory("postgres-standby"), self.benchmark)
        return self._add(standby, primary.settings | settings).follow(primary, synchronous)

    def minio(self) -> MinIO:
        """Also gives its dummy credentials to the programs that this process starts."""
        server = self._add(MinIO(self._directory("minio"), self.benchmark), {}).start()
        use_dummy_credentials()  # after the download, which may need the user's proxy
        return server

    def pgbouncer(self, server: Postgres, pool_mode: str = "transaction", **settings: object) -> PgBouncer:
        return self._add(PgBouncer(self._directory("pgbouncer"), server), {"pool_mode": pool_mode} | settings).start()

    def bookkeeper(self, zookeeper: ZooKeeper, name: str, bookies: int, **settings: object) -> BookieCluster:
        """A new cluster at /NAME/ledgers."""
        cluster = BookieCluster(self.directory, zookeeper, name).format()
        for _ in range(bookies):
            bookie = Bookie(self._directory(f"bookie-{name}"), self.benchmark, cluster)
            cluster.bookies.append(self._add(bookie, settings))
        return cluster.start()

    def pulsar(self, zookeeper: ZooKeeper, chroot: str, bookies: BookieCluster, **settings: object) -> Pulsar:
        """A broker whose metadata is at the chroot ("/name"). With jars="pulsar5", it is Pulsar 5."""
        jars = str(settings.pop("jars", Pulsar.jars))
        stores: dict[str, object] = {
            "metadataStoreUrl": f"zk:{zookeeper.address}{chroot}",
            "bookkeeperMetadataServiceUri": bookies.uri.replace("zk+hierarchical", "zk+null"),
        }
        broker = self._add(Pulsar(self._directory("pulsar"), self.benchmark), stores | settings)
        broker.jars = jars
        broker.initialize_metadata(zookeeper, chroot)
        return broker.start()

    def proxy(self, broker_url: str, broker_web_url: str, **settings: object) -> Proxy:
        """A proxy that sends lookups and admin requests to these URLs. A setting of None has the proxy's default."""
        proxy = self._add(Proxy(self._directory("proxy"), broker_url, broker_web_url), settings)
        proxy.settings = {key: value for key, value in proxy.settings.items() if value is not None}
        return proxy.start()

    def kafka(self, settings: dict[str, object] | None = None, more_listeners: str = "") -> Kafka:
        """A Kafka cluster of one node. `more_listeners` begins with a comma."""
        node = Kafka(self._directory("kafka"), self.benchmark)
        return self._add(
            node, {"listeners": f"{node.settings['listeners']}{more_listeners}", **(settings or {})}
        ).start()

    def standalone(self, **settings: object) -> Pulsar:
        """A Pulsar standalone. Its bookie syncs the journal only in benchmarks; as it ships, it does not."""
        server = Pulsar(self._directory("standalone"), self.benchmark)
        server.title, server.shipped_settings = f"{server.title} standalone", shipped.STANDALONE
        server.settings |= BOOKIE_SETTINGS | {"allowEphemeralPorts": True, "journalSyncData": self.benchmark}
        if not self.benchmark:
            server.settings |= SMALL_CACHES | quorums(1, 1, 1) | {"bookkeeperNumberOfChannelsPerBookie": 1}
        return self._add(server, settings).start()


def install() -> None:
    """Downloads the servers and starts each once to archive its classes. Both steps are cached."""
    if jvm.missing_program() or all(jvm.class_archive(part).exists() for part in ("pulsar", "bookkeeper", "kafka")):
        return
    with tempfile.TemporaryDirectory() as directory, Peers(Path(directory)) as peers, jvm.recording_classes():
        zookeeper = peers.zookeeper()
        cluster = peers.bookkeeper(zookeeper, "bookies", 1)
        broker = peers.pulsar(zookeeper, "/pulsar", cluster, **quorums(1, 1, 1))
        request("GET", f"{broker.web_url}/admin/v2/brokers/health").ok()  # loads the classes for topics
        jvm.save_class_archive("pulsar", broker.process.pid)
        jvm.save_class_archive("bookkeeper", cluster.bookies[0].process.pid)
        jvm.save_class_archive("kafka", peers.kafka().process.pid)
