"""A guest or a Pulsar broker is killed or frozen at a step of a move, under load."""

import contextlib
import json
import signal

import pytest
from loads import VERIFIABLE, verified_load
from oxbowd import CRASH_STATUS
from rest import JSON, connect, topic_path
from sites import SECONDS, PulsarCluster, broker_id
from waiting import wait_for

SOAK = pytest.mark.soak
SESSION_SECONDS = 6
SHORT_SESSION = {"metadataStoreSessionTimeoutMillis": SESSION_SECONDS * 1000}
STEPS = [
    *(("modular", "take", step) for step in ("Assigning", "lock", "Owned")),
    *(("extensible", "take", step) for step in ("Releasing", "Owned")),
    *((manager, "give-back", step) for manager in ("modular", "extensible") for step in ("Releasing", "Free")),
]


def expect_pulsar_to_serve(site, load):
    site.await_no_guests()
    topic = load.workloads[0].topic

    def served():  # the clients look nothing up while they wait for a frozen guest
        answer = site.rest(site.pulsar, "GET", f"/lookup/v2/topic/{topic_path(topic)}", follow=False)
        return answer.status == 200 and site.holder(site.bundle(topic)) is site.pulsar

    wait_for(served, "Pulsar has the bundle", SECONDS, 0.05)


@pytest.mark.parametrize("site", ["modular", pytest.param("extensible", marks=SOAK)], indirect=True)
def test_pulsar_serves_what_a_killed_guest_has_acknowledged(site):
    namespace = site.new_namespace(**VERIFIABLE)
    guest = site.start_guest(**SHORT_SESSION)
    with verified_load(site, namespace, site.pulsar.url) as load:
        site.take(namespace)
        load.advance()
        guest.kill()
        expect_pulsar_to_serve(site, load)
        load.advance()
        topic = load.workloads[0].topic
        acknowledged = len(load.workloads[0].events["receipt"])
        stored = guest.ctl("--service-url", site.pulsar.url, "consume", topic, "-n", acknowledged).stdout.split()
        assert [int(number) for number in stored] == list(range(acknowledged))
        guest.start()
        site.await_held(namespace)


@SOAK
@pytest.mark.parametrize(
    ("site", "point"),
    [
        ("modular", "ownership.take.before_unload"),
        ("modular", "ownership.take.after_lock"),
        ("modular", "ownership.take.before_owned"),
        ("extensible", "ownership.take.before_owned"),
    ],
    indirect=["site"],
)
def test_a_take_survives_a_crash_at_each_point(site, point):
    namespace = site.new_namespace(1, **VERIFIABLE)
    guest = site.start_guest(point, **SHORT_SESSION)
    with verified_load(site, namespace, site.pulsar.url) as load:
        guest.ctl("pulsar", "take", namespace, status=None)
        assert guest.process.wait(SECONDS) == CRASH_STATUS
        expect_pulsar_to_serve(site, load)
        load.advance()
        guest.start()
        site.await_held(namespace)


def interrupt(site, steps, load, namespace, verb, step, number):
    """Sends the guest a signal while its write of a step is on the way to ZooKeeper."""
    if verb == "give-back":
        site.take(namespace)
        load.advance()
    guest = site.guest
    signalled = steps.at(step, namespace, lambda: guest.process.send_signal(number))
    with contextlib.closing(connect(guest.web_url, SECONDS)) as connection:  # the answer may never come
        connection.request("POST", f"/admin/v2/pulsar/{verb}", json.dumps({"namespaces": [namespace]}), JSON)
        signalled()


@SOAK
@pytest.mark.parametrize("fault", ["kill", "freeze"])
@pytest.mark.parametrize(("site", "verb", "step"), STEPS, indirect=["site"])
def test_a_guest_is_killed_or_frozen_at_each_write(site, steps, verb, step, fault):
    namespace = site.new_namespace(1, **VERIFIABLE)
    guest = site.start_guest(**steps.settings(site, SESSION_SECONDS))
    with verified_load(site, namespace, site.pulsar.url) as load:
        interrupt(site, steps, load, namespace, verb, step, signal.SIGKILL if fault == "kill" else signal.SIGSTOP)
        expect_pulsar_to_serve(site, load)
        if fault == "kill":
            load.advance()
            guest.kill().start()
        else:
            guest.process.send_signal(signal.SIGCONT)
            wait_for(lambda: len(guest.events("oxbowd.ready")) == 2, "the guest has restarted", SECONDS)
        if verb == "give-back":
            load.advance()
            site.take(namespace)
        site.await_held(namespace)


@SOAK
@pytest.mark.parametrize("verb", ["take", "give-back"])
@pytest.mark.parametrize("site", ["extensible"], indirect=True)
def test_a_move_that_stalls_until_pulsar_overrides_it_ends_with_one_owner(site, steps, verb):
    namespace = site.new_namespace(1, **VERIFIABLE)
    [bundle] = site.bundles(namespace)
    guest = site.start_guest(**steps.settings(site))
    with verified_load(site, namespace, site.pulsar.url) as load:
        interrupt(site, steps, load, namespace, verb, "Releasing", signal.SIGSTOP)
        wait_for(lambda: site.holder(bundle) is None, "the move has begun", SECONDS)
        wait_for(lambda: site.holder(bundle), "Pulsar's leader has overridden the move", SECONDS, 0.1)
        assert guest.id in site.children("/loadbalance/brokers")
        guest.process.send_signal(signal.SIGCONT)
        load.advance()
        if verb == "take":
            site.await_held(namespace)
        topic, side = load.workloads[0].topic, guest if verb == "take" else site.pulsar
        wait_for(lambda: site.owner(topic) is site.owner(topic, guest) is side, "both sides agree", SECONDS, 0.1)


@pytest.fixture(scope="module")
def pair(peers, bookies):
    with PulsarCluster(peers, bookies, metadataStoreSessionTimeoutMillis=15000) as site:
        site.start_pulsar()
        site.start_pulsar()
        yield site


@SOAK
@pytest.mark.parametrize("fault", ["freeze", "kill", "stop"])
@pytest.mark.parametrize("role", ["owner", "leader"])
def test_a_take_survives_the_loss_and_return_of_a_pulsar_broker(pair, steps, tmp_path, role, fault):
    site = pair
    for broker in site.pulsars:
        broker.start()
    namespace = site.new_namespace(1, **VERIFIABLE)
    [bundle] = site.bundles(namespace)
    leading = wait_for(lambda: site.node("/loadbalance/leader"), "Pulsar has a leader", SECONDS)["brokerId"]
    owner, leader = sorted(site.pulsars, key=lambda broker: broker_id(broker) == leading)
    lookup = f"/lookup/v2/topic/{topic_path(site.topic_in(bundle))}"
    site.must(owner, "GET", f"{lookup}?authoritative=true")
    victim, survivor = (owner, leader) if role == "owner" else (leader, owner)
    with site.visited(tmp_path):
        guest = site.start_guest(**steps.settings(site))
        with verified_load(site, namespace, survivor.url) as load:
            assert site.holder(bundle) is owner
            struck = steps.at(
                "Assigning", namespace, victim.process.terminate if fault == "stop" else getattr(victim, fault)
            )
            guest.ctl("pulsar", "take", namespace)
            struck()
            wait_for(lambda: broker_id(victim) not in site.children("/loadbalance/brokers"), "it has left", SECONDS)
            site.await_held(namespace)
            (victim if fault == "freeze" else victim.stop()).start()
            load.advance()
            for broker in site.pulsars:
                wait_for(lambda b=broker: guest.web_url in site.rest(b, "GET", lookup).text, "it knows", SECONDS, 0.1)
            site.give_back(namespace)
