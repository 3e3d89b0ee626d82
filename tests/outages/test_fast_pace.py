"""Fast writes go on wherever stopping them would protect nothing."""

import contextlib
import os
import time

import pytest
from cloud import pulsar_load
from deviations import fixed_owners
from load import KafkaLoad
from records import DEADLINE, create, read, write
from release_build import release_build
from waiting import wait_for

PENDING = "oxbow_fast_writes_pending_bytes"
LATE = "bytes of acknowledged records are only in PostgreSQL"


def await_health(broker, text):
    wait_for(lambda: text in broker.health(), f"'{text}' in the health check", DEADLINE, 0.2)


def await_status(broker, **wanted):
    wait_for(lambda: wanted.items() <= broker.must("GET", "fast-writes").json().items(), str(wanted), DEADLINE, 0.2)


def await_rows(cloud, advance, topic="load"):
    """Waits until rows acknowledge entries on each broker that leads a partition of the topic."""
    for broker in set(cloud.leaders(topic)):

        def by_rows(broker=broker):
            advance()
            return broker.metrics()['oxbow_fast_writes_entries_total{by="row"}']

        before = by_rows()
        wait_for(lambda before=before: by_rows() > before, "a row acknowledges an entry", DEADLINE)


def keep_advancing(seconds, *loads):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        for load in loads:
            load.advance()


def fallbacks(cloud):
    return [line for broker in cloud.brokers for line in broker.events("fast_writes.fallback")]


@pytest.mark.soak
def test_rows_carry_the_clients_through_a_slow_bucket_and_a_minute_of_503(cloud):
    cloud.start()
    with KafkaLoad(cloud.bootstrap, "load") as load, pulsar_load(cloud) as messages:
        keep_advancing(3, messages)
        await_rows(cloud, load.advance)
        leaders = cloud.leaders("load")
        cloud.bucket.delays = dict.fromkeys(("PUT", "GET", "LIST", "DELETE"), 2)
        keep_advancing(20, load, messages)
        assert not [line for line in fallbacks(cloud) if "bucket_behind" in line]
        cloud.bucket.delays = {}
        with cloud.bucket.faults(1, "503"):
            keep_advancing(60, load, messages)
            assert LATE in leaders[0].health() and leaders[0].is_ready()
            assert cloud.leaders("load") == leaders
        wait_for(lambda: leaders[0].health() == "ok", "the uploads catch up", DEADLINE, 0.2)


@pytest.mark.soak
@pytest.mark.parametrize("rescuers", ["this", "previous"])
def test_rows_up_to_their_limit_are_rescued(cloud, rescuers):
    writer, *others = cloud.brokers
    for other in others if rescuers == "previous" else ():
        other.build = release_build()
    create(cloud.start(fixed_owners("one broker must collect all rows")).bootstrap, "large", 1)
    values = []

    def send(size=100):
        values.append(os.urandom(size))
        write(writer.bootstrap, "large", [{"value": values[-1]}])

    send()
    cloud.cluster.move("large-partition-0", writer)
    await_rows(cloud, send, "large")
    with cloud.bucket.faults(1, "503"):
        while writer.metrics()[PENDING] < 128 << 20:
            send(990_000)
        await_status(writer, cause="bucket_behind")
        writer.kill()
    assert [message.value() for message in read(others[0].bootstrap, "large")] == values
    assert any(other.events("bucket.journal.rescued") for other in others)


@pytest.mark.soak
def test_brokers_keep_their_connections_when_another_application_takes_all_others(cloud):
    with KafkaLoad(cloud.start().bootstrap, "load") as load, contextlib.ExitStack() as held:
        for broker in cloud.brokers:
            await_status(broker, state="active")
        for _ in range(5):
            held.enter_context(cloud.primary.crowded())
            keep_advancing(1, load)
        await_rows(cloud, load.advance)
        assert not [line for line in fallbacks(cloud) if "cause=connections" in line]


def test_health_names_a_lost_standby_and_the_operator_can_keep_the_pace(cloud):
    broker = cloud.start().brokers[0]
    with KafkaLoad(cloud.bootstrap, "load") as load:
        await_rows(cloud, load.advance)
        with cloud.vanished(cloud.standby):
            await_health(broker, "commits wait for a synchronous standby")
            cloud.primary.configure(synchronous_standby_names="")
            await_status(broker, state="fallback", cause="async_standby")
            load.advance()
            broker.must("POST", "brokers/configuration/fastWritesWithoutStandby/true")
            await_rows(cloud, load.advance)
            await_health(broker, "because of fastWritesWithoutStandby")
            assert "commits wait for a synchronous standby" not in broker.health()
