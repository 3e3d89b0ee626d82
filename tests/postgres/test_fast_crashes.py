"""Brokers die or freeze at each step of fast writes. Kafka and Pulsar clients see no loss, duplicate or reordering."""

import contextlib
import signal
from pathlib import Path

import pytest
from bucket_proxy import BucketProxy
from deviations import SHORT_SESSION, Needed, fixed_owners
from mirroring import until
from oxbowd import CRASH_STATUS
from records import read, write
from stores import DEADLINE, Loads, wait_until_repacked

TOPICS = "busy", *(f"load-partition-{n}" for n in range(3))
SETTINGS = "brokerDeduplicationEnabled=true", "bucketFlushIntervalMs=100", "defaultNumberOfNamespaceBundles=1"
AT_FIRST_OFF = Needed("fastWritesInNewCluster=false", "they begin once the writer owns the topics")
ONE_WRITER = fixed_owners("each fault must strike the broker that writes all topics")
BY_ROWS = 'oxbow_fast_writes_entries_total{by="row"}'
THROTTLED = "oxbow_fast_writes_throttled_ms_total"
RESCUE_POINTS = (
    "bucket.rescue.before_fence",
    "bucket.rescue.after_fence",
    "bucket.rescue.after_put",
    "bucket.rescue.after_seal",
)


def is_frozen(broker):
    return "State:\tT" in Path(f"/proc/{broker.process.pid}/status").read_text()


def await_rise(broker, metric):
    before = broker.metrics()[metric]
    until(lambda: broker.metrics()[metric] > before, f"a rise of {metric}")


class Cluster:
    """Two brokers. The clients look topics up through `heir`, which takes over when `writer` fails."""

    def __init__(self, brokers, bucket, proxy, postgres, schema):
        self.brokers, self.bucket, self.proxy, self.postgres, self.schema = brokers, bucket, proxy, postgres, schema

    @contextlib.contextmanager
    def under_load(self, *settings, heir_point=None, writer_point=None):
        """Fast writes begin once the writer owns the topics. In the end, every record is read with empty caches."""
        storage = f"storageUrl={self.bucket.uri(endpoint=self.proxy.url)}"
        settings = *SETTINGS, storage, AT_FIRST_OFF, ONE_WRITER, *settings
        (self.heir,) = self.brokers.start(1, *settings, crash_point=heir_point)
        (self.writer,) = self.brokers.start(1, *settings, crash_point=writer_point)
        self.brokers.move("busy", self.writer)
        with Loads(self.heir, redeliveries=True) as loads:
            assert {self.brokers.owner(topic) for topic in TOPICS} == {self.writer}
            self.heir.must("PUT", "fast-writes")
            yield loads
        self.brokers.stop()
        self.heir.start()
        loads.assert_stored()

    def has_rows_without_object(self):
        query = (
            f"SELECT lpad(to_hex(journal), 16, '0'), max(object) FROM {self.schema}.oxbow_rows "
            "WHERE journal <> 0 GROUP BY journal"
        )
        last = (line.split("|") for line in self.postgres.sql(query).splitlines())
        return {f"oxbow/j/{journal}/{int(number):010}" for journal, number in last} - self.bucket.keys(
            "oxbow/j/"
        ).keys()

    def strike_writer(self, number):
        """Signals the writer while only rows have its last acknowledged entries."""
        await_rise(self.writer, BY_ROWS)
        with self.proxy.outage():
            until(self.has_rows_without_object, "rows whose object is not stored")
            self.writer.process.send_signal(number)

    def rescues(self):
        return [line for member in self.brokers.members for line in member.events("bucket.journal.rescued", whole=True)]

    def wake_after_takeover(self, frozen, other):
        """It wakes when its journal objects are gone, and restarts itself. A second restart disarms its crash point."""
        until(lambda: frozen.id not in other.must("GET", "brokers").json(), "the end of its session")
        wait_until_repacked(self.bucket)
        frozen.process.send_signal(signal.SIGCONT)
        until(lambda: len(frozen.events("oxbowd.ready")) > 1 or is_frozen(frozen), "its restart")
        frozen.restart("kill")


@pytest.fixture
def cluster(brokers, bucket, postgres, schema):
    with BucketProxy(bucket.store.port) as proxy:
        yield Cluster(brokers, bucket, proxy, postgres, schema)
        brokers.stop()


def test_the_rows_of_a_killed_writer_are_rescued(cluster):
    with cluster.under_load():
        cluster.strike_writer(signal.SIGKILL)
    assert cluster.rescues()


@pytest.mark.soak
@pytest.mark.parametrize("freezes", [False, True], ids=["kill", "freeze"])
@pytest.mark.parametrize("point", ["bucket.rows.after_open", "bucket.rows.after_append:200", "bucket.rows.after_close"])
def test_a_writer_fails_at_each_step(cluster, point, freezes):
    with cluster.under_load(SHORT_SESSION, writer_point=f"stop:{point}" if freezes else point):
        if point == "bucket.rows.after_close":
            await_rise(cluster.writer, BY_ROWS)
            cluster.heir.must("DELETE", "fast-writes")
        if freezes:
            until(lambda: is_frozen(cluster.writer), point)
            cluster.wake_after_takeover(cluster.writer, cluster.heir)
        else:
            assert cluster.writer.process.wait(DEADLINE) == CRASH_STATUS


@pytest.mark.soak
def test_a_frozen_writer_wakes_after_the_rescue(cluster):
    with cluster.under_load(SHORT_SESSION):
        cluster.strike_writer(signal.SIGSTOP)
        until(cluster.rescues, "the rescue")
        cluster.writer.process.send_signal(signal.SIGCONT)
        until(lambda: len(cluster.writer.events("oxbowd.ready")) > 1, "its restart")


@pytest.mark.soak
@pytest.mark.parametrize("point", RESCUE_POINTS)
def test_a_recoverer_dies_at_each_step(cluster, point):
    with cluster.under_load(heir_point=point):
        cluster.strike_writer(signal.SIGKILL)
        assert cluster.heir.process.wait(DEADLINE) == CRASH_STATUS
        cluster.heir.ready_seconds = DEADLINE
        cluster.heir.start()
    assert cluster.rescues()


@pytest.mark.soak
@pytest.mark.parametrize("point", RESCUE_POINTS)
def test_a_second_recoverer_overtakes_one_that_is_frozen(cluster, point):
    with cluster.under_load(SHORT_SESSION, heir_point=f"stop:{point}"):
        cluster.strike_writer(signal.SIGKILL)
        until(lambda: is_frozen(cluster.heir), point)
        cluster.writer.ready_seconds = DEADLINE
        cluster.wake_after_takeover(cluster.heir, cluster.writer.restart("kill"))
    assert cluster.rescues()


@pytest.mark.soak
def test_a_flapping_budget_keeps_the_order(cluster):
    """Rows and objects take turns at acknowledging the entries of each ledger."""
    sent = []

    def write_burst():
        sent.extend(burst := range(len(sent), len(sent) + 40))
        write(cluster.heir.bootstrap, "bulk", ({"value": f"{n:100000}"} for n in burst), enable_idempotence=True)
        return cluster.writer.metrics()[THROTTLED]

    with cluster.under_load() as loads:
        for _ in range(3):
            cluster.writer.must("POST", "brokers/configuration/fastWritesMaxMBPerSecond/32")
            await_rise(cluster.writer, BY_ROWS)
            throttled = write_burst()
            cluster.writer.must("POST", "brokers/configuration/fastWritesMaxMBPerSecond/1")
            until(lambda before=throttled: write_burst() > before, "a wait for the budget")
            loads.advance()
        cluster.writer.kill()
    assert [int(message.value()) for message in read(cluster.heir.bootstrap, "bulk")] == sent
