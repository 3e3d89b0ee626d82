"""Marks that choose a test's S3 server, and settings and steps that the tests share."""

import base64
import contextlib
import hashlib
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
PAGES = "/metrics", "/admin/v2/bookie-clusters", "/admin/v2/brokers/configuration/runtime"
EXPIRE = "<Expiration><Days>30</Days></Expiration>"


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


def restart_cold(broker, bucket):
    """Afterwards all reads come from chunks."""
    broker.restart("kill")
    wait_until_repacked(bucket)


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


def assert_kept(secrets, broker, bucket):
    """No secret is in the log, the data folder, the bucket or an answer."""
    texts = {page: broker.http("GET", page).ok().body for page in PAGES}
    for verb in ("get", "precheck"):
        texts[verb] = storage(broker, verb, "default", "-o", "json").encode()
    assert broker.stop() == 0
    texts |= {path: path.read_bytes() for path in (broker.log_file, *broker.data.rglob("*")) if path.is_file()}
    # The broker's last delete may still be on its way, so any answer will do.
    texts |= {key: bucket.store.call("GET", f"/{bucket.name}/{key}").body for key in bucket.keys()}
    assert not [where for where, text in texts.items() if any(secret.encode() in text for secret in secrets)]


def assert_no_append_failed(bucket):
    """Clients would hide a failure by sending again. But a broker that fails an append begins a new journal."""
    assert len({key.split("/")[2] for key in bucket.keys() if key.startswith(("oxbow/j/", "oxbow/n/"))}) == 1


def configure(bucket, what, xml):
    body = f"<{what}Configuration>{xml}</{what}Configuration>".encode()
    md5 = base64.b64encode(hashlib.md5(body).digest()).decode()
    bucket.store.call("PUT", f"/{bucket.name}", f"{what.lower()}=", body, more={"content-md5": md5}).ok()


def rule(matching="", action=EXPIRE, status="Enabled"):
    return f"<Rule><Status>{status}</Status><Filter>{matching}</Filter>{action}</Rule>"


def health_warning(broker):
    answer = broker.must("GET", "brokers/health")
    assert answer.text == "ok"
    return answer.headers.get("X-Oxbow-Warning", "")
