"""Marks that choose a test's S3 server, and settings and steps that the tests share."""

import contextlib
import math

import pytest
from aftermath import registered
from deviations import settings_of
from load import KafkaLoad, PulsarLoad, assert_intact
from security import connect
from waiting import wait_for

DEADLINE = 120  # seconds
on_both = pytest.mark.parametrize("store", ["minio", "garage"], indirect=True)
on_garage = pytest.mark.parametrize("store", ["garage"], indirect=True)
on_both_in_soak = pytest.mark.parametrize(
    "store", ["minio", pytest.param("garage", marks=pytest.mark.soak)], indirect=True
)

SETTINGS = settings_of("buckets")


def storage(broker, *words, status=0):
    """Runs `oxbowctl storage` and returns all that it printed."""
    return broker.ctl("storage", *words, status=status).output


def log_in(broker, credentials):
    """Replaces the credentials of the fixture `embedded`."""
    (broker.folder.parent / "credentials").write_text(credentials.profile())


def refused_register(broker, uri):
    """Returns why the broker refuses this bucket."""
    said = storage(broker, "register", "cloud", "--uri", uri, status=1)
    assert "cloud" not in registered(broker)
    return said


def data_objects(bucket):
    return bucket.keys("oxbow/j/") | bucket.keys("oxbow/c/")


def journal(bucket):
    """The objects that await repacking. Uploads that came late or were never committed await the sweep instead."""
    notes = {}
    for key in bucket.keys("oxbow/n/"):
        if key.startswith("oxbow/n/touched/"):
            continue
        name, number = key.removeprefix("oxbow/n/").split("-")[:2]
        notes[name] = max(int(number), notes.get(name, 0))

    def is_needed(name, number):
        return notes.get(f"{name}/trimmed", 0) < int(number) <= notes.get(f"{name}/sealed", math.inf)

    return {key for key in bucket.keys("oxbow/j/") if is_needed(*key.split("/")[2:])}


def wait_until_repacked(bucket):
    """Waits until the present journal objects have been replaced by chunks."""
    present = journal(bucket)
    wait_for(lambda: not present & journal(bucket), "repacking", DEADLINE, 0.2)
    assert bucket.keys("oxbow/c/")


class Loads(contextlib.ExitStack):
    """Kafka and Pulsar clients that run until the context is left, and must see each record once and in order."""

    def __init__(self, broker, redeliveries=False):
        super().__init__()
        self.broker, self.redeliveries = broker, redeliveries

    def __enter__(self):
        client = self.enter_context(connect(self.broker))
        self.pulsar = self.enter_context(PulsarLoad(client, "busy", self.redeliveries))
        self.kafka = self.enter_context(KafkaLoad(self.broker.bootstrap, "load"))
        self.push(self._finish)
        return self.advance()

    def _finish(self, failure, *_):
        if not failure:
            self.advance().pulsar.finish(self.broker)

    def advance(self):
        self.pulsar.advance(100)
        self.kafka.advance()
        return self

    def assert_stored(self):
        """After a restart, which empties the caches: every record is there, at the offset that was acknowledged."""
        assert_intact(self.broker, "busy", self.pulsar.sent)
        self.kafka.assert_stored(self.broker.bootstrap)
