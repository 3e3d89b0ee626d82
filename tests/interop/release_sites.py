"""A whole installation of a release, embedded or on ZooKeeper with BookKeeper: recorded, and opened by today's build.

Its brokers were killed after a storage switch with `move-data` and before the cleanup, so the first bookie cluster
retains its copies. A second Oxbow cluster is the source of its mirror. From 0.2.0 on, it also has a forwarded topic
and quotas, and its embedded stores have packs. From 0.3.0 on, the metadata in ZooKeeper has been moved from another
chroot, which the brokers' settings still name.
"""

import contextlib
import json
import shutil
import socket
import subprocess
import sys
import tarfile
import time
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path += [str(TESTS / folder) for folder in ("lib", "kafka", "cluster", "guest", "peers", "../tools")]

import pytest  # noqa: E402
import release_forwarding  # noqa: E402
import release_kafka  # noqa: E402
import release_packs  # noqa: E402
import release_pulsar  # noqa: E402
import release_quotas  # noqa: E402
import schemas  # noqa: E402
from aftermath import load_everything  # noqa: E402
from binaries import run  # noqa: E402
from brokers import Member  # noqa: E402
from clocks import shifted_clock  # noqa: E402
from cluster import Cluster as Builder  # noqa: E402
from mirroring import Log, Mirror, until  # noqa: E402
from moving import Operator  # noqa: E402
from oxbowd import Broker  # noqa: E402
from peers import Bookie, BookieCluster, ZooKeeper, quorums  # noqa: E402
from ports import HOST  # noqa: E402
from release_pulsar import call, connect  # noqa: E402
from schema_calls import BROKEN, V0, V1  # noqa: E402
from secured import settings  # noqa: E402
from waiting import wait_for  # noqa: E402

# The metadata holds the absolute path of each store. This one is right wherever the archive is unpacked.
HERE = Path("/proc/self/cwd")
# It holds these ports too. They lie between those of `free_port` and the kernel's range for outgoing connections.
PORTS = {"source": 27101, "zookeeper": 27102, "default": 27103, "second": 27104}
SETTINGS = (
    *release_pulsar.SETTINGS,
    *settings(anonymousUserRole="admin", superUserRoles="admin"),
    *(f"{key}={value}" for key, value in quorums(1, 1, 1).items()),
    f"kafkaTransactionMaxTimeoutMs={release_kafka.FOR_EVER}",
    "kafkaGroupInitialRebalanceDelayMs=0",
    "brokerServiceCompactionMonitorIntervalInSeconds=1",
    "loadBalancerSheddingEnabled=false",
)
THROTTLE = {"bytesPerSecond": 50 << 20, "opsPerSecond": 0}
PINNED = "/topics/shop/eu/batches/target"
STORES = {"default": "data/store", "second": "second"}  # of the embedded installation, in its broker's folder


def releases(archive):
    """The folders of the releases that have this archive."""
    return sorted(path.parent for path in (TESTS / "interop/released").glob(f"*/{archive}"))


def version_of(recorded):
    """The name decides what a recording must hold, so that one which lacks something fails."""
    return tuple(map(int, recorded.name.partition("-")[0].split(".")))


def recordings(archive):
    """The releases as parameters of a slow test. Only the newest and 0.1.0 run outside `make soak`."""
    found = releases(archive)
    long = [each for each in found[:-1] if version_of(each) > (0, 1, 0)]
    return [pytest.param(each, id=each.name, marks=pytest.mark.soak if each in long else ()) for each in found]


def node_of(broker, path):
    """The value of a node in the embedded metadata of a broker that does not run, or None."""
    lines = run("oxbow-inspect", broker.folder / "data", "nodes", path, status=None).stdout.splitlines()
    return bytes.fromhex(json.loads(lines[0])["hex"]) if lines else None


def write_archive(file, folder, names):
    """Leaves out the brokers' session files, which name the machine and have no effect in a copy."""
    with tarfile.open(file, "w:xz") as archive:
        for name in names:
            archive.add(folder / name, name, filter=lambda item: None if "zookeeper-session" in item.name else item)


def reserve_ports(lock, ports):
    """Waits for other users of the ports to end. No broker may connect to a port that something else has taken."""

    def free():
        with contextlib.suppress(OSError):
            lock.bind(f"\0oxbow-release-ports-{min(ports.values())}")
            return True
        return False

    wait_for(free, "the end of another test of a recorded release", 1800, 0.2)
    for port in ports.values():
        socket.create_server((HOST, port)).close()


def pin(stack, server, setting, ports):
    """Gives a server the port that is named like its directory. It is killed when the stack closes."""
    server.port = server.settings[setting] = ports[server.directory.name]
    stack.callback(server.kill)
    return server


def relocatable_bookie(stack, directory, cluster, ports):
    """Adds a bookie whose data can be unpacked anywhere, although its cookie holds the names of its directories."""
    cluster.bookies.append(bookie := pin(stack, Bookie(directory, False, cluster), "bookiePort", ports))
    bookie.settings |= {"journalDirectories": "journal", "ledgerDirectories": "ledgers"}
    bookie.settings |= {"journalPreAllocSizeMB": 1, "journalMaxBackups": 0}


class Embedded(contextlib.ExitStack):
    """The servers of an installation in one folder. Leaving the context kills them."""

    archive = "embedded.tar.xz"
    stored = ("source/data", "broker-0/data", "broker-0/second")

    def __init__(self, folder):
        super().__init__()
        self.folder, self.env, self.remembered = folder, {}, {}
        self.from_0_2_0 = self.from_0_3_0 = True
        reserve_ports(self.enter_context(socket.socket(socket.AF_UNIX)), PORTS)
        self.source = self.enter_context(Broker(folder / "source", HERE / "data"))
        self.brokers = self.enter_context(Builder(folder, metadata="", storage="", member=Member))
        self.callback(self.brokers.kill)
        self.broker = self.add_broker()

    def add_broker(self):
        member = self.brokers.add()
        member.data = HERE / "data"
        return member

    def start_broker(self, broker, *more):
        broker.folder.mkdir(exist_ok=True)
        with contextlib.chdir(broker.folder):
            return broker.start(*SETTINGS, *more, env=self.env)

    def start_stores(self):
        """Starts the servers that the brokers need."""

    def start_brokers(self):
        self.start_broker(self.source, f"kafkaServicePort={PORTS['source']}")
        self.start_broker(self.broker, *self.stores())

    def stores(self):
        return ()

    def uri(self, name):
        return f"embedded:{HERE / name}"

    def node(self, path):
        """The value of a metadata node, or None. No broker may run."""
        return node_of(self.broker, path)

    def pack(self, name):
        release_packs.fill(self.broker, self.broker.folder / STORES[name], release_pulsar.SEGMENT_MB)

    def assert_packed(self):
        for store in STORES.values():
            release_packs.assert_stored(self.broker.folder / store, b"aborted")  # a record of "payments"

    def spread(self):
        """Lets further brokers take a share of the topics."""

    def halt(self):
        self.brokers.kill()
        self.source.kill()

    def destroy(self, name):
        """Removes a bookie cluster while no broker runs."""
        shutil.rmtree(self.broker.folder / STORES[name])

    def fill(self):
        broker, operator = self.broker, Operator(self.broker)
        with connect(broker) as client:
            release_pulsar.fill(broker, client)
            for topic, schema, value in schemas.python_samples():
                client.subscribe(topic, "s", schema=schema).close()
                client.create_producer(topic, schema=schema).send(value)
        assert [schemas.Topic(broker, "typed").upload(body) for body in (V0, V1)] == [0, 1]
        self.remembered = release_kafka.fill(broker, self.source)
        self.remembered["forwarding"] = release_forwarding.fill(broker, self.source)
        release_quotas.fill(broker)
        self.pack("default")
        operator.ask("POST", "/second", {"metadataServiceUri": self.uri("second")})
        operator.switch("second")
        operator.ask("PUT", "/throttle", THROTTLE)
        operator.ask("PUT", PINNED, {"target": "second"})
        operator.move_data("second")
        self.pack("second")
        with connect(broker) as client:
            release_pulsar.publish_orders(client, range(100, 120))
        release_kafka.write_events(broker, range(50, 60))

    def record(self, out):
        self.start_stores()
        self.start_brokers()
        self.fill()
        self.spread()
        self.assert_whole(resumed=False)
        self.halt()
        (self.folder / "clients.json").write_text(json.dumps(self.remembered | {"time": int(time.time())}))
        write_archive(out / self.archive, self.folder, (*self.stored, "clients.json"))

    def open(self, recorded):
        """Starts the servers with their clocks set to a minute after the recording, so that nothing has expired."""
        subprocess.run(["tar", "-xf", recorded / self.archive, "--no-same-owner", "-C", self.folder], check=True)
        self.remembered = json.loads((self.folder / "clients.json").read_text())
        self.env = shifted_clock(self.folder, self.remembered["time"] + 60 - int(time.time()))
        self.from_0_2_0, self.from_0_3_0 = (version_of(recorded) >= first for first in ((0, 2, 0), (0, 3, 0)))
        self.start_stores()
        if self.from_0_2_0:
            self.assert_stored()
        self.start_brokers()
        return self

    def assert_stored(self):
        """The recording has the formats that 0.2.0 introduced. Today's brokers have not touched it yet."""
        self.assert_packed()
        release_forwarding.assert_stored(self.node(release_forwarding.PLAN))
        release_quotas.assert_stored(self.node(release_quotas.NODE))

    def assert_whole(self, resumed):
        broker, typed = self.broker, schemas.Topic(self.broker, "typed")
        release_pulsar.assert_whole(broker, 130 if resumed else 120)
        release_kafka.assert_whole(broker, self.source, self.remembered, resumed)
        if self.from_0_2_0:
            release_forwarding.assert_whole(broker, self.source, promoted=resumed)
            release_quotas.assert_whole(broker)
        stored = [one["data"] for one in typed.rest("GET", "schemas").json()["getSchemaResponses"]]
        assert stored == [body["schema"] for body in (V0, V1)]
        assert typed.rest("POST", "schema", BROKEN).status == 409
        with connect(broker) as client:
            for topic, schema, value in schemas.python_samples():
                assert [m.value() for m in release_pulsar.read_all(client, topic, schema=schema)] == [value]

    def resume(self):
        """Checks the recorded state, and lets every client continue."""
        operator = Operator(self.broker)
        assert (operator.active(), operator.state()) == ("second", "DONE")
        assert operator.status()["switch"]["throttle"] == THROTTLE
        assert operator.ask("GET", PINNED)["source"] == "topic"
        assert operator.place("default")["copies"] > 0
        self.assert_whole(resumed=False)
        with connect(self.broker) as client:
            release_pulsar.publish_orders(client, range(115, 130))  # the first five are duplicates
        if self.from_0_2_0:  # first, because its open transaction holds back the mirror's group offsets
            release_forwarding.resume(self.broker, self.remembered["forwarding"])
        release_kafka.resume(self.broker, self.source, self.remembered)
        self.spread()
        self.assert_whole(resumed=True)

    def retire(self, name):
        """Finishes the switch or rolls it back, destroys the bookie cluster `name`, and checks everything again."""
        operator, kept = Operator(self.broker), {"default": "second", "second": "default"}[name]
        operator.ask("DELETE", PINNED)
        if kept == "default":
            operator.rollback()
        operator.move_data(kept)
        assert call(self.broker, "GET", f"bookie-clusters/verify/{kept}")["badCount"] == 0
        operator.cleanup()
        until(lambda: operator.ask("GET", f"/safe-to-release/{name}")["safe"], f"the release of {name}")
        operator.ask("DELETE", f"/{name}")
        self.brokers.stop()
        self.destroy(name)
        self.start_broker(self.broker, *self.stores())
        self.assert_whole(resumed=True)
        load_everything(self.broker)
        Mirror(self.broker).fail_over()
        assert Log(self.broker, "feed").write(["ours"]).offset() == 41
        self.brokers.stop()
        assert (self.source.stop(), self.source.trouble()) == (0, None)


class Cluster(Embedded):
    """Two brokers, one ZooKeeper, and two bookie clusters of one bookie each."""

    archive = "cluster.tar.xz"
    stored = (
        *(f"{name}/data" for name in ("source", "broker-0", "broker-1", "zookeeper")),
        *(f"{name}/{part}" for name in ("default", "second") for part in ("journal", "ledgers")),
    )

    def __init__(self, folder):
        super().__init__(folder)
        self.zookeeper = pin(self, ZooKeeper(folder / "zookeeper", False), "clientPort", PORTS)
        self.clusters = {name: BookieCluster(folder, self.zookeeper, name) for name in ("default", "second")}
        for name, cluster in self.clusters.items():
            relocatable_bookie(self, folder / name, cluster, PORTS)

    def start_stores(self):
        # Brokers compare their clocks with ZooKeeper's, so it is set back too.
        self.zookeeper.prefix = ["env", *(f"{key}={value}" for key, value in self.env.items())]
        self.zookeeper.start()
        for cluster in self.clusters.values():
            if not self.remembered:
                cluster.format()
            cluster.bookies[0].launch()
        for cluster in self.clusters.values():
            cluster.start()

    def stores(self):
        metadata = f"metadataStoreUrl=zk:{self.zookeeper.address}/{'former' if self.from_0_3_0 else 'oxbow'}"
        return metadata, f"bookkeeperMetadataServiceUri={self.uri('default')}"

    def uri(self, name):
        return self.clusters[name].uri

    def node(self, path):
        with self.zookeeper.client() as client:
            return client.get(f"/oxbow{path}")[0] if client.exists(f"/oxbow{path}") else None

    def fill(self):
        super().fill()
        self.broker.ctl("metadata", "move", f"zk:{self.zookeeper.address}/oxbow", "--wait", "--hold-timeout", "10s")

    def assert_stored(self):
        super().assert_stored()
        if self.from_0_3_0:
            assert json.loads(self.node("/oxbow-move"))["state"] == "completed"
            with self.zookeeper.client() as client:
                imports = client.get_children("/oxbow/oxbow-imports")  # the offsets of the moved nodes' versions
            assert {self.node(f"/oxbow-imports/{name}/nodes")[0] for name in imports} == {1}

    def pack(self, name):
        """Bookies have no packs."""

    def assert_packed(self):
        pass

    def spread(self):
        other = self.start_broker(self.add_broker(), *self.stores())
        until(lambda: other.id in call(self.broker, "GET", "brokers"), "the second broker")
        for topic in (release_pulsar.ORDERS, "payments-partition-0", "feed-partition-0", "transfers-partition-0"):
            self.brokers.move(topic, other)

    def halt(self):
        """Waits for the brokers' sessions to expire. Otherwise every test would have to."""
        super().halt()
        for cluster in self.clusters.values():
            cluster.bookies[0].stop()
        until(lambda: "Sessions with Ephemerals (0)" in self.zookeeper.ask("dump"), "the end of all sessions")
        self.zookeeper.stop()

    def destroy(self, name):
        self.clusters[name].kill()
