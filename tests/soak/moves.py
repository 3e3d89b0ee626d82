"""The steps of the three moves, as an operator takes them. Each repeats its commands until it sees their effect."""

import collections
import itertools
import json
import random

from clients import PARTITIONS, KafkaClient
from confluent_kafka import KafkaError, KafkaException
from exemptions import RECONNECT
from records import create
from testbed import NotYet, require

MIRROR = "old"


def create_topics(bed, bootstrap, client):
    def attempt(topic):
        try:
            create(bootstrap, topic, PARTITIONS)
        except KafkaException as error:
            if error.args[0].code() != KafkaError.TOPIC_ALREADY_EXISTS:
                raise NotYet(error) from error

    for topic in client.topics:
        bed.insist(attempt, topic)


class Moves:
    """`done` counts what was seen to happen."""

    EVIDENCE = (
        *("switches", "ledgers moved", "rollbacks", "copies deleted", "clusters found safe to release"),
        *("bundles transferred", "brokers drained", "mirrors found equal", "failovers"),
    )

    def __init__(self, bed, seed, clients):
        self.bed, self.rng, self.clients = bed, random.Random(seed), clients
        self.done = collections.Counter()
        self.active, self.spare = "default", "second"
        self.languages = itertools.cycle(("librdkafka", "java"))

    def take(self, step):
        getattr(self, step.replace("-", "_"))()

    def storage(self, *words):
        return self.bed.ctl("bookie-clusters", *words)

    def inventory(self, name):
        return next(place for place in self.bed.get("bookie-clusters/inventory")["places"] if place["name"] == name)

    def activate(self, *order):
        """Gives the order, and after a switch with failures repeats the switch, as the guide says."""

        def attempt():
            status = self.bed.get("bookie-clusters/status")
            if status["active"] != self.active:
                self.storage(*order, "--wait")
            elif status["switch"]["state"] == "DONE_WITH_FAILURES":
                self.storage("switch", self.active, "--wait")
            status = self.bed.get("bookie-clusters/status")
            require((status["active"], status["switch"]["state"]) == (self.active, "DONE"), status)

        self.active, self.spare = self.spare, self.active
        self.bed.insist(attempt)

    def switch(self):
        self.activate("switch", self.spare)
        self.done["switches"] += 1

    def rollback(self):
        self.activate("rollback")
        self.done["rollbacks"] += 1

    def move_data(self):
        def attempt():
            self.storage("move-data", self.active, "--wait")
            require(not (left := self.inventory(self.spare))["dataLedgers"], left)

        self.bed.insist(attempt)
        self.done["ledgers moved"] += self.bed.insist(self.inventory, self.spare)["copies"]

    def cleanup(self):
        def attempt():
            self.storage("cleanup", "--force")
            require(not (left := self.inventory(self.spare))["copies"], left)

        self.bed.insist(self.storage, "verify", self.active)
        copies = self.bed.insist(self.inventory, self.spare)["copies"]
        self.bed.insist(attempt)
        self.done["copies deleted"] += copies
        self.bed.insist(self.storage, "safe-to-release", self.spare)
        self.done["clusters found safe to release"] += 1

    def owners(self):
        """Of the bundles of all namespaces, including those of the Kafka coordinators."""
        return {bundle: row["owner"] for bundle, row in self.bed.get("ownership/bundles").items()}

    def transfer(self, destinations=None):
        """Moves each bundle to another broker, or to one of `destinations` unless it is there already."""

        def attempt(bundle):
            if bundle not in (owners := self.owners()):  # the balancer has split it
                return
            owner, (namespace, _, hashes) = owners[bundle], bundle.rpartition("/")
            others = [b for b in destinations or self.bed.brokers if b.address != owner and b not in self.bed.struck]
            if destinations and len(others) < len(destinations):
                return
            destination = self.rng.choice(others).address
            self.bed.ctl("namespaces", "unload", namespace, "-b", hashes, "-d", destination)
            require(self.owners().get(bundle) == destination, f"{bundle} is not on {destination}")
            self.done["bundles transferred"] += 1

        with self.bed.exemptions.disturbing(RECONNECT):
            seen = set()
            while bundles := [bundle for bundle in self.bed.insist(self.owners) if bundle not in seen]:
                seen.update(bundles)
                for bundle in bundles:
                    self.bed.insist(attempt, bundle)

    def drain(self):
        address = self.rng.choice(self.bed.brokers).address
        with self.bed.exemptions.disturbing(RECONNECT):
            self.bed.insist(self.bed.ctl, "brokers", "drain", address, "--wait")
        self.bed.insist(self.bed.ctl, "brokers", "undrain", address)
        self.done["brokers drained"] += 1

    def prepare_mirror(self):
        """Starts an application on the source, with topics of its own."""
        language = next(self.languages)
        self.migrant = KafkaClient(self.bed, language, f"mirrored-{len(self.clients)}-{language}")
        self.clients.append(self.migrant)
        create_topics(self.bed, self.bed.source.bootstrap, self.migrant)
        self.migrant.start(self.bed.source.bootstrap).advance()

    def mirrors(self, verb, *words):
        return self.bed.ctl("mirrors", verb, MIRROR, "--topics", ",".join(self.migrant.topics), *words)

    def states(self):
        return [t["state"] for t in self.bed.get(f"mirrors/{MIRROR}")["topics"] if t["name"] in self.migrant.topics]

    def mirror(self):
        def attempt():
            if not self.states():
                self.mirrors("add")
            require(self.states() == ["MIRRORING"] * 2, self.bed.get(f"mirrors/{MIRROR}"))

        self.bed.insist(attempt)

    def catch_up(self):
        """Stops the application, and waits until the mirror says that a failover loses nothing."""
        self.migrant.advance()
        self.migrant.finish()
        self.bed.insist(self.mirrors, "ready")
        assert json.loads(self.bed.insist(self.mirrors, "verify", "-o", "json"))["equal"]
        self.done["mirrors found equal"] += 1

    def failover(self):
        def attempt():
            if self.states() != ["STOPPED"] * 2:
                self.mirrors("remove", "--wait")
            require(self.states() == ["STOPPED"] * 2, self.bed.get(f"mirrors/{MIRROR}"))

        self.bed.insist(attempt)

    def resume(self):
        """Runs the application on the new cluster."""
        with self.bed.exemptions.disturbing(RECONNECT):
            self.migrant.start(self.bed.bootstrap).advance()
        self.migrant.finish()
        self.done["failovers"] += 1
