"""PostgreSQL, or a broker's machine, falls silent. With -s, the tests print how long writes stood still."""

import contextlib
import socket
import time

import jvm
import pulsar
import pytest
from cloud import PARTITIONS, TOPIC, await_writes, pulsar_load
from hosts import Hosts
from load import KafkaLoad
from records import DEADLINE
from rereaders import rereader
from waiting import wait_for

TIMEOUTS = "SELECT timeout_ms FROM oxbow.oxbow_sessions WHERE id > 0 ORDER BY 1"


@pytest.fixture(scope="module")
def java():
    """It is set up before `cloud`, whose network allows no download."""
    return [*jvm.command("kafka"), "-Xmx128m", "-Dpeers.log.level=ERROR", "-Dpeers.log.target=SYSTEM_ERR"]


@contextlib.contextmanager
def running_clients(cloud):
    """Yields a function that waits for the progress of fresh clients, and of running ones of both protocols."""
    with KafkaLoad(cloud.bootstrap, "load") as load, pulsar_load(cloud) as messages:

        def advance():
            began = time.monotonic()
            print(f"fresh clients wrote after {await_writes(cloud.bootstrap) - began:.1f} s")
            load.advance()
            messages.advance()

        load.advance()
        messages.advance()
        yield advance


def await_event(broker, name, count=1):
    wait_for(lambda: len(broker.events(name)) >= count, name, DEADLINE, 0.1)


def assert_undisturbed(brokers):
    for broker in brokers:
        assert not broker.events("ownership.abandoned") + broker.events("oxbowd.registration.lost")


def test_a_broker_without_the_database_turns_its_clients_away(cloud):
    assert cloud.start().primary.sql(TIMEOUTS).split() == ["9000"] * 3
    with running_clients(cloud) as advance:
        victim = cloud.cluster.owner("pulsar")
        idle = socket.create_connection((victim.host, victim.kafka_port), DEADLINE)
        with idle, cloud.cut_off(victim, cloud.primary, cloud.standby):
            advance()
            assert idle.recv(1) == b""
            assert not victim.is_ready()
            assert "another broker reaches" in victim.events("ownership.abandoned")[0]
        await_event(victim, "oxbowd.ready", 2)


@pytest.mark.soak
def test_a_machine_vanishes(cloud):
    with running_clients(cloud.start()) as advance, cloud.vanished(victim := cloud.cluster.owner("pulsar")):
        backends = f"SELECT count(*) FROM pg_stat_activity WHERE client_addr = '{victim.host}'"
        assert cloud.primary.sql(backends) != "0"
        advance()
        wait_for(lambda: cloud.primary.sql(backends) == "0", "the end of its connections", 20, 0.5)
        assert_undisturbed(cloud.others(victim))


@pytest.mark.soak
def test_a_zone_vanishes_with_a_broker_and_the_primary(cloud):
    with running_clients(cloud.start()) as advance, cloud.vanished(victim := cloud.busiest(), cloud.primary):
        for broker in cloud.others(victim):
            await_event(broker, "ownership.suspended")
        cloud.promote()
        advance()
        assert_undisturbed(cloud.others(victim))


@pytest.mark.soak
def test_a_failover_by_dns(cloud, tmp_path):
    hosts = Hosts(tmp_path)
    hosts.set("database.test", cloud.primary.host)
    cloud.standby.stop().port = cloud.primary.port
    cloud.standby.start()
    cloud.start(f"metadataStoreUrl={cloud.primary.url().replace(cloud.primary.host, 'database.test')}", env=hosts.env)
    with running_clients(cloud) as advance, cloud.vanished(cloud.primary):
        cloud.promote()
        for broker in cloud.brokers:
            await_event(broker, "ownership.suspended")
        hosts.set("database.test", cloud.primary.host)
        advance()
        assert_undisturbed(cloud.brokers)


def await_rereads(consumers):
    """Each partition must deliver twice, because the first records may have been fetched earlier."""
    for name, lines in [*consumers.items()] * 2:
        assert "revoked" not in lines, name
        start = len(lines)
        wait_for(lambda: len(set(lines[start:])) >= PARTITIONS, f"records for {name}", DEADLINE, 0.1)  # noqa: B023


@pytest.mark.soak
def test_the_database_is_away_for_a_minute(java, cloud):
    with running_clients(cloud.start()) as advance, contextlib.ExitStack() as stack:
        consumers = {
            (client, protocol): stack.enter_context(rereader(command, cloud.bootstrap, TOPIC, protocol))
            for client, command in [("Java", java), ("librdkafka", None)]
            for protocol in ("classic", "consumer")
        }
        await_rereads(consumers)
        owner = cloud.cluster.owner("pulsar")
        with cloud.cut_off(cloud.primary, *cloud.brokers):  # a standby that was cut off too would reconnect late
            end = time.monotonic() + 60
            while time.monotonic() < end:
                await_rereads(consumers)
            for broker in cloud.brokers:
                assert broker.is_ready() and "not healthy" in broker.health()
            with contextlib.closing(pulsar.Client(owner.url)) as client:
                reader = client.create_reader("pulsar", pulsar.MessageId.earliest)
                assert reader.read_next(DEADLINE * 1000).data() == b"0"
        advance()
        await_rereads(consumers)
        assert_undisturbed(cloud.brokers)
        assert not [line for broker in cloud.brokers for line in broker.events("topic.failed")]


@pytest.mark.soak
def test_longer_sessions_keep_their_timeouts(cloud):
    *configured, other = cloud.start().brokers
    for broker in configured:
        broker.stop()
        broker.start(*broker.settings, "metadataStoreSessionTimeoutMillis=30000")
    assert cloud.primary.sql(TIMEOUTS).split() == ["9000", "30000", "30000"]
    with running_clients(cloud) as advance:
        with cloud.vanished(*configured):
            time.sleep(13)  # longer than the short timeout
        advance()
        with cloud.vanished(cloud.primary, cloud.standby):
            await_event(other, "ownership.suspended")
        advance()
        assert_undisturbed(cloud.brokers)
        with cloud.cut_off(other, cloud.primary, cloud.standby):
            advance()
