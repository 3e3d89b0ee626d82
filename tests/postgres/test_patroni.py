"""Real Patroni switches over, fails over and restarts PostgreSQL. No broker may need an operator."""

import pytest
from failovers import Acknowledged
from mirroring import Log
from patroni import Patroni
from producers import PARTITIONS, stream
from stores import Loads
from toolchain import need

pytestmark = pytest.mark.soak


@pytest.fixture
def new_member(zookeeper, schema, tmp_path):
    """Creates members of one Patroni cluster, and does not start them."""
    need("patroni")
    members = []

    def add(synchronous=False):
        members.append(Patroni(tmp_path / f"patroni-{len(members)}", zookeeper, schema, synchronous))
        return members[-1]

    yield add
    for member in members:
        member.kill()


def assert_no_halt(brokers):
    assert not [line for member in brokers.members for line in member.events("oxbowd.halted", whole=True)]


@pytest.mark.parametrize("standby_role", ["synchronous", "replica"])
def test_a_switchover_and_a_failover_under_load(new_member, brokers, standby_role):
    """The failover takes a broker with it. Without a synchronous standby, it also loses commits."""
    synchronous = standby_role == "synchronous"
    first = new_member(synchronous).create()
    second = new_member(synchronous).start().await_role(standby_role)
    survivor, victim = brokers.start(2, f"metadataStoreUrl={first.url(second)}", "brokerDeduplicationEnabled=true")
    with stream(Log(survivor, "java").create(PARTITIONS), "java") as java, Loads(survivor, redeliveries=True) as loads:
        first.switch_over(second)
        java.advance()
        loads.advance()
        assert [len(member.events("oxbowd.ready")) for member in brokers.members] == [1, 1]
        first.await_role(standby_role)
        brokers.move("java-partition-0", victim)
        java.advance()
        if not synchronous:
            first.catch_up(second)
            second.lock_standbys_out()
            java.advance()
            assert second.revision() > first.revision()
        victim.kill()
        second.kill()
        first.await_role("primary")
    brokers.stop()
    survivor.start()
    loads.assert_stored()
    assert_no_halt(brokers)


@pytest.mark.parametrize("meanwhile", ["running", "stop", "kill"])
def test_a_single_server_restarts(new_member, brokers, meanwhile):
    """Patroni starts it as a standby and promotes it, so the restart looks like a failover."""
    server = new_member().create()
    (broker,) = brokers.start(1, f"metadataStoreUrl={server.url()}")
    broker.ready_seconds = 120
    written = Acknowledged(broker)
    written.add("old")
    if meanwhile != "running":
        getattr(broker, meanwhile)()
    timeline = server.timeline()
    assert server.stop().start().await_role("primary").timeline() > timeline
    if meanwhile != "running":
        broker.start()
    written.add("old")
    written.check()
    assert_no_halt(brokers)
