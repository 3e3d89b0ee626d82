"""A Pulsar cluster in which a guest of a release has claimed namespaces: recorded, and joined by today's build.

The guest was killed while it held its bundles. Pulsar has served nothing since.
"""

import contextlib
import socket
import subprocess

from release_sites import pin, relocatable_bookie, reserve_ports, write_archive  # first: it extends the module path

# isort: split
from peers import BookieCluster, Peers, ZooKeeper
from release_pulsar import acknowledge, assert_backlog, connect, subscribe
from rest import topic_path
from sites import SECONDS, PulsarCluster
from waiting import wait_for

PORTS = {"zookeeper": 27105, "bookie": 27106}
WHOLE, PART, UNCLAIMED = (f"public/{name}" for name in ("whole", "part", "unclaimed"))
CLAIMS = {WHOLE: "all", PART: 1}
TOPIC = f"persistent://{WHOLE}/orders"
ACKED = [0, 1, 2, 13]


class Guest(contextlib.ExitStack):
    """One ZooKeeper, one bookie, one Pulsar broker and one guest. Leaving the context kills them."""

    archive = "guest.tar.xz"
    stored = ("zookeeper/data", "bookie/journal", "bookie/ledgers")

    def __init__(self, folder):
        super().__init__()
        self.folder = folder
        reserve_ports(self.enter_context(socket.socket(socket.AF_UNIX)), PORTS)
        self.zookeeper = pin(self, ZooKeeper(folder / "zookeeper", False), "clientPort", PORTS)
        self.bookies = BookieCluster(folder, self.zookeeper, "bookies")
        relocatable_bookie(self, folder / "bookie", self.bookies, PORTS)

    def start_pulsar(self):
        self.bookies.start()
        peers = self.enter_context(Peers(self.folder / "peers"))
        self.site = self.enter_context(PulsarCluster(peers, self.bookies, "/pulsar"))
        self.site.start_pulsar()

    def publish(self, numbers):
        with connect(self.site.pulsar) as client:
            producer = client.create_producer(TOPIC)
            for n in numbers:
                producer.send(b"%d" % n)

    def record(self, out):
        self.zookeeper.start()
        self.bookies.format()
        self.start_pulsar()
        site = self.site
        for namespace in (*CLAIMS, UNCLAIMED):
            policies = {"bundles": {"numBundles": 2}, "replication_clusters": ["standalone"]}
            site.must(site.pulsar, "PUT", f"namespaces/{namespace}", policies)
        site.must(site.pulsar, "PUT", f"{topic_path(TOPIC)}/subscription/s")
        self.publish(range(10))
        site.start_guest()
        site.take(WHOLE)
        site.take(PART, "--bundles", CLAIMS[PART])
        self.publish(range(10, 20))
        with connect(site.pulsar) as client:
            acknowledge(subscribe(client, TOPIC, "s"), 20, ACKED)
        site.must(site.guest, "PUT", f"{topic_path(TOPIC)}/unload")  # stores the cursor
        self.assert_served(20)
        site.close()  # kills the guest and Pulsar
        self.bookies.bookies[0].stop()
        wait_for(lambda: "Ephemerals (0)" in self.zookeeper.ask("dump"), "the end of all sessions", SECONDS, 0.2)
        self.zookeeper.stop()
        write_archive(out / self.archive, self.folder, self.stored)

    def open(self, recorded):
        """Starts everything but the guest."""
        subprocess.run(["tar", "-xf", recorded / self.archive, "--no-same-owner", "-C", self.folder], check=True)
        self.start_pulsar()
        return self

    def assert_served(self, count):
        """The guest holds what is claimed and nothing else, and has every message and acknowledgement."""
        site = self.site
        for namespace, claim in CLAIMS.items():
            wait_for(lambda name=namespace: site.status(name)["settled"], f"the claim of {namespace}", 30, 0.05)
            assert site.status(namespace)["claim"] == claim
        held = {name: [site.holder(b) for b in site.bundles(name)].count(site.guest) for name in CLAIMS}
        assert held == {WHOLE: 2, PART: 1}
        assert site.owner(f"persistent://{UNCLAIMED}/t", site.guest) is site.pulsar
        assert site.owner(TOPIC) is site.guest
        with connect(site.pulsar) as client:
            assert_backlog(client, TOPIC, "s", count, ACKED)

    def resume(self):
        """A new guest takes the claimed bundles from Pulsar, although it gets no command."""
        site = self.site
        stored = site.node("/oxbow/guest")
        assert (stored["format"], stored["phase"], stored["claims"]) == (1, "guest", CLAIMS)
        assert site.owner(TOPIC) is site.pulsar
        site.start_guest()
        self.assert_served(20)
        self.publish(range(20, 30))
        self.assert_served(30)

    def give_back(self):
        site = self.site
        site.give_back("--all")
        site.guests.stop()
        assert site.owner(TOPIC) is site.pulsar
        with connect(site.pulsar) as client:
            assert_backlog(client, TOPIC, "s", 30, ACKED)
