"""The session of a broker whose process has died ends at once. All others last for their timeout of ten minutes."""

import contextlib
import socket

import pytest
from deviations import Needed
from load import KafkaLoad
from records import create, write
from store_shell import PATIENCE, disconnect, wait_for_renewals
from stores import DEADLINE
from waiting import wait_for
from written_data import PARTITION, assert_stored


LONG_SESSION = "metadataStoreSessionTimeoutMillis=600000"
SURVEYS_OF_THE_LONG_WAIT = 7  # they outlast the 3 s for a port that has never been reached


class Port(socket.socket):
    """A broker's port on loopback. It refuses connections unless it listens, and no other program can take it."""

    def __init__(self):
        super().__init__()
        self.bind(("127.0.0.1", 0))
        self.settimeout(PATIENCE)
        self.node = f"/loadbalance/brokers/127.0.0.1:{self.getsockname()[1]}"

    def register(self, store):
        store.ok("ephemeral", self.node, "x")
        return store

    def expect_probe(self):
        with self.accept()[0] as probe:
            assert probe.recv(1) == b""

    def is_registered(self, observer):
        return {"OK": True, "NOT_FOUND": False}[observer.call("get", self.node).split()[0]]

    def expect_end(self, observer):
        wait_for(lambda: not self.is_registered(observer), "the end of the session", PATIENCE, 0.05)


@pytest.fixture
def port():
    with Port() as bound:
        yield bound


# ---- Brokers


@pytest.mark.parametrize("victim", ["leader", pytest.param("follower", marks=pytest.mark.soak)])
def test_killed_broker_is_replaced_and_its_idle_topics_are_loaded(brokers, victim):
    leader, follower = brokers.start(
        2, LONG_SESSION, Needed("topicPreloadDelaySeconds=3600", "only the takeover may load topics")
    )
    assert leader.must("GET", "brokers/leaderBroker").json()["brokerId"] == leader.id
    killed, survivor = (leader, follower) if victim == "leader" else (follower, leader)
    create(survivor.bootstrap, "idle", 1)
    with KafkaLoad(survivor.bootstrap, "load") as load:
        for topic in ("idle-partition-0", PARTITION):
            brokers.move(topic, killed)
        write(survivor.bootstrap, "idle", [{"value": "x"}])
        load.advance()
        killed.kill()
        load.advance()
    wait_for(lambda: "idle-partition-0" in survivor.must("GET", "broker-stats/topics").text, "the load", DEADLINE, 0.1)


@pytest.mark.soak
def test_broker_that_is_killed_together_with_the_primary_is_replaced(brokers, new_pair):
    primary, standby = new_pair(synchronous=True)
    killed, survivor = brokers.start(2, LONG_SESSION, f"metadataStoreUrl={primary.url(standby)}")
    with KafkaLoad(survivor.bootstrap, "load") as load:
        brokers.move(PARTITION, killed)
        load.advance()
        primary.kill()
        killed.kill()
        standby.promote()
        load.advance()
    assert len(survivor.events("oxbowd.ready")) == 1


@pytest.mark.soak
def test_broker_that_is_restarted_at_once_keeps_its_new_session(brokers):
    restarted, other = brokers.start(2, LONG_SESSION)
    with KafkaLoad(other.bootstrap, "load") as load:
        for _ in range(3):
            brokers.move(PARTITION, restarted)
            load.advance()
            restarted.restart("kill")
            brokers.start(0)
        load.advance()
    assert not restarted.events("oxbowd.registration.lost")


@pytest.mark.soak
@pytest.mark.parametrize("frozen", [False, True])
def test_wrongly_ended_session_loses_nothing(brokers, postgres, schema, frozen):
    other, victim = brokers.start(2, LONG_SESSION)
    end = (
        f"SET search_path = {schema}; SET oxbow.restoring = 0; SELECT FROM oxbow_head FOR UPDATE;"
        "SELECT oxbow_record(oxbow_end_session(session, -1)) FROM oxbow_nodes "
        f"WHERE path = '/loadbalance/brokers/{victim.id}'"
    )
    with KafkaLoad(other.bootstrap, "load") as load:
        brokers.move(PARTITION, victim)
        load.advance()
        with victim.frozen() if frozen else contextlib.nullcontext():
            postgres.sql(end)
            if frozen:
                wait_for(lambda: brokers.owner(PARTITION) is other, "the takeover", DEADLINE)
                other.must("GET", f"persistent/public/default/{PARTITION}/stats")
        wait_for(lambda: len(victim.events("oxbowd.ready")) > 1, "its return", DEADLINE, 0.1)
        load.advance()
    assert_stored(brokers, load)


# ---- The evidence, on stores alone


def test_session_without_a_connection_lasts_until_its_port_is_closed(stores, url, link, port):
    port.listen()
    store = port.register(stores.open(link.url))
    observer = stores.open(url)
    port.expect_probe()
    disconnect(link, store)
    for _ in range(2):
        port.expect_probe()
    assert port.is_registered(observer)
    port.close()
    port.expect_end(observer)


@pytest.mark.parametrize("pooled", [False, pytest.param(True, marks=pytest.mark.soak)])
def test_session_without_a_port_lasts_until_its_connection_is_closed(stores, peers, postgres, schema, port, pooled):
    url = (peers.pgbouncer(postgres, "session") if pooled else postgres).url(schema=schema)
    port.listen()
    store = port.register(stores.open(url))
    observer = stores.open(url)
    port.expect_probe()
    store.freeze()
    port.close()
    wait_for_renewals(postgres, schema, observer, 2)
    assert port.is_registered(observer)
    store.kill()
    port.expect_end(observer)


@pytest.mark.soak
def test_address_that_refuses_while_its_broker_lives_is_no_evidence(stores, postgres, url, schema, link, port):
    store = port.register(stores.open(link.url))
    observer = stores.open(url)
    wait_for_renewals(postgres, schema, observer, 3)
    disconnect(link, store)
    wait_for_renewals(postgres, schema, observer, SURVEYS_OF_THE_LONG_WAIT)
    assert port.is_registered(observer)


@pytest.mark.soak
def test_restart_of_the_server_ends_only_the_session_of_a_dead_process(stores, postgres, url, schema, link, port):
    with Port() as closed:
        port.listen()
        slow, dead = port.register(stores.open(link.url)), closed.register(stores.open(url))
        observer = stores.open(url)
        postgres.stop()
        disconnect(link, slow)
        dead.kill()
        postgres.start()
        closed.expect_end(observer)
    wait_for_renewals(postgres, schema, observer, 2)
    assert port.is_registered(observer)


@pytest.mark.soak
def test_session_that_must_vouch_keeps_its_timeout(stores, postgres, url, schema, port):
    store = port.register(stores.open(url))
    store.kill()
    postgres.sql(f"UPDATE {schema}.oxbow_sessions SET must_vouch = true")
    observer = stores.open(url)
    wait_for_renewals(postgres, schema, observer, SURVEYS_OF_THE_LONG_WAIT)
    assert port.is_registered(observer)


@pytest.mark.soak
def test_role_without_advisory_locks_keeps_the_timeout(stores, postgres, url, schema, port):
    privilege = "EXECUTE ON FUNCTION pg_advisory_lock_shared(bigint), pg_try_advisory_lock(bigint)"
    postgres.sql(f"REVOKE {privilege} FROM PUBLIC")
    try:
        port.register(stores.open(url)).kill()
        observer = stores.open(url)
        wait_for_renewals(postgres, schema, observer, SURVEYS_OF_THE_LONG_WAIT)
        assert port.is_registered(observer)
    finally:
        postgres.sql(f"GRANT {privilege} TO PUBLIC")
