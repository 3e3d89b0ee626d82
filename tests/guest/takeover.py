"""Replaces a Pulsar cluster and its bookies under load. test_finish.py runs this, and `make demo-pulsar` shows it."""

import contextlib
import shlex
import time
from collections.abc import Iterator, Sequence

from aftermath import restart_without
from link import Link
from loads import VERIFIABLE, Load
from peers import Peers
from sites import SECONDS, PulsarCluster, broker_id
from waiting import wait_for


class Takeover(contextlib.ExitStack):
    """`rest` is the number of seconds to wait after each stage, for a person who watches."""

    def __init__(self, peers: Peers, languages: Sequence[str], rest: float = 0) -> None:
        super().__init__()
        self.peers, self.languages, self.rest = peers, languages, rest
        self.pauses: dict[str, float] = {}

    def ctl(self, command: str) -> None:
        print(f"$ oxbowctl {command}")
        for line in list(filter(None, self.site.guest.ctl(*shlex.split(command)).stdout.splitlines()))[-4:]:
            print(" ", line)

    @contextlib.contextmanager
    def stage(self, name: str) -> Iterator[None]:
        print(f"\n== {name}")
        began = time.monotonic()
        yield
        self.load.advance()
        self.pauses[name] = self.load.pause_ms(began)
        time.sleep(self.rest)

    def start_pulsar(self, brokers: int) -> None:
        print("== Starting ZooKeeper, BookKeeper and Pulsar")
        zookeeper = self.peers.zookeeper()
        self.callback(zookeeper.kill)
        self.old = self.peers.bookkeeper(zookeeper, "old", 1)
        self.callback(self.old.kill)
        self.site = site = self.enter_context(PulsarCluster(self.peers, self.old))
        for _ in range(brokers):
            site.start_pulsar()
        # This relay stands for the load balancer or DNS name in the clients' service URL.
        self.service = self.enter_context(Link(site.pulsar.port))
        self.load = self.enter_context(Load())
        print("Stock clients start. Each has a producer, a reader and a subscription of each type.")
        for language in self.languages:
            topic = f"persistent://{site.new_namespace(**VERIFIABLE)}/{language}"
            self.load.add(language, f"pulsar://{self.service.address}", topic)
        self.load.advance()
        self.show_owners()

    def show_owners(self) -> None:
        for workload in self.load.workloads:
            owner = self.site.owner(workload.topic, self.site.guest if self.site.guests.members else None)
            print(f"{workload.topic} is on {'Pulsar' if owner in self.site.pulsars else 'Oxbow'} {broker_id(owner)}")

    def take_namespaces(self) -> None:
        site = self.site
        with self.stage("Two Oxbow brokers join as guests"):
            site.start_guest()
            site.start_guest()
            print(f"Watch the moves at {site.guest.web_url}/console/")
            self.ctl("pulsar check")
        with self.stage("Take all namespaces"):
            self.ctl("pulsar take --all --wait")
            self.show_owners()
            assert all(site.owner(workload.topic) in site.guests.members for workload in self.load.workloads)

    def leave_pulsar(self) -> None:
        site = self.site
        with self.stage("Point the service URL at Oxbow, and stop Pulsar"):
            self.service.target_port = site.guest.port
            for broker in site.pulsars:
                broker.stop()
            wait_for(lambda: not site.status()["pulsarBrokers"], "Pulsar's brokers have left", SECONDS, 0.1)
        with self.stage("Leave guest mode"):
            self.ctl("pulsar finish")

    def leave_bookies(self, uri: str) -> None:
        def releasable() -> bool:
            return self.site.guest.ctl("bookie-clusters", "safe-to-release", "default", status=None).returncode == 0

        with self.stage("Switch to the new storage"):
            self.ctl(f"storage register new --uri {shlex.quote(uri)}")
            self.ctl("storage switch new --wait")
            self.ctl("storage move-data new --wait")
        with self.stage("Release the old bookies"):
            self.ctl("storage cleanup --force")
            wait_for(releasable, "the old bookies can be released", SECONDS, 0.5)
            self.ctl("storage safe-to-release default")
            self.old.kill()
            print("The old bookies have been killed.")

    def verify(self) -> None:
        """Raises an AssertionError if a message is lost, reordered or stored twice."""
        for workload in self.load.workloads:  # so that the final read cannot come from a cache
            self.site.guest.ctl("topics", "unload", workload.topic)
        self.load.verify(self.site.guest)
        assert all(len(guest.events("oxbowd.ready", whole=True)) == 1 for guest in self.site.guests.members)

    def run(self) -> None:
        self.start_pulsar(brokers=2)
        new = self.peers.bookkeeper(self.old.zookeeper, "new", 1)
        self.callback(new.kill)
        self.take_namespaces()
        self.leave_pulsar()
        self.leave_bookies(new.uri)
        self.verify()
        restart_without("default", *self.site.guests.members)
        self.site.guests.stop()
        print("\n== The longest publish pause")
        for name, ms in self.pauses.items():
            print(f"{ms:7.0f} ms  {name}")
        sent = sum(len(workload.events["receipt"]) for workload in self.load.workloads)
        print(f"\n{sent:,} messages sent. Each subscription got all of them in order, and each is stored once.")
        print("No client and no Oxbow broker was restarted for the moves. After a restart, every topic loads.")
