"""Pulsar, or one of its users, acts in the middle of a take."""

# ruff: noqa: F811 (the fixtures are imported)
import types

import pytest
from loads import VERIFIABLE, verified_load
from rest import topic_path
from sites import SECONDS
from handover import java, mark_offloaded  # noqa: F401
from waiting import wait_for


def claim(site, namespace, *options):
    site.guest.ctl("pulsar", "take", namespace, *options)


def await_refusal(site, bundle, cause):
    namespace, name = bundle.rsplit("/", 1)

    def refused():
        state = site.status(namespace)["bundles"].get(name, {})
        return state.get("refused") and state["side"] != "oxbow" and not state["moving"] and state["problem"]

    assert cause in wait_for(refused, f"{bundle} is refused", SECONDS, 0.1)


def loaded_topics(guest):
    return sum(value for name, value in guest.metrics().items() if name.startswith("pulsar_topics_count"))


def ledgers_of_oxbow(guest):
    return [line for line in guest.log().splitlines() if " mledger." in line]


@pytest.mark.soak
def test_a_guest_that_loses_the_race_opens_no_ledger_and_tries_again(site, steps):
    namespace = site.new_namespace(1, **VERIFIABLE)
    guest = site.start_guest(**steps.settings(site))
    with verified_load(site, namespace, site.pulsar.url) as load:

        def pulsar_serves():
            load.advance()
            return site.owner(load.workloads[0].topic)

        winner = steps.at("lock", namespace, pulsar_serves)
        opened = steps.at("lock", namespace, lambda: (loaded_topics(guest), ledgers_of_oxbow(guest)))
        claim(site, namespace)
        assert winner() is site.pulsar
        assert opened() == (0, [])
        site.await_held(namespace)
        load.advance()
        assert loaded_topics(guest) and ledgers_of_oxbow(guest)


@pytest.mark.soak
@pytest.mark.parametrize(
    ("site", "step"), [("modular", "Assigning"), ("modular", "lock"), ("extensible", "Releasing")], indirect=["site"]
)
def test_a_bundle_that_pulsar_splits_during_a_take_is_taken_in_its_parts(site, steps, step):
    namespace = site.new_namespace(1, **VERIFIABLE)
    [parent] = site.bundles(namespace)
    guest = site.start_guest(**steps.settings(site))
    with verified_load(site, namespace, site.pulsar.url) as load:

        def split():
            site.owner(load.workloads[0].topic)
            site.must(site.pulsar, "PUT", f"namespaces/{parent}/split?unload=false")
            wait_for(lambda: site.holder(parent) is None, "the end of the parent", SECONDS)

        was_split = steps.at(step, parent, split)
        steps.at("Owned", parent, lambda: None)
        claim(site, namespace)
        was_split()
        site.await_held(namespace)
        assert len(site.bundles(namespace)) == 2
        assert steps.planned and site.holder(parent) is None, "the guest has taken the parent"
        load.advance()
        assert site.owner(load.workloads[0].topic) is guest
        site.give_back(namespace)


@pytest.mark.soak
@pytest.mark.parametrize(("site", "step"), [("modular", "Assigning"), ("extensible", "Releasing")], indirect=["site"])
def test_a_topic_that_is_offloaded_after_the_check_stays_on_pulsar(site, steps, step):
    namespace = site.new_namespace(1, **VERIFIABLE)
    [bundle], cold = site.bundles(namespace), f"persistent://{namespace}/cold"
    guest = site.start_guest(**steps.settings(site))
    for _ in range(2):  # Pulsar would drop the mark from the last ledger
        guest.ctl("produce", cold, stdin="a\n", direct=True)
        site.must(site.pulsar, "PUT", f"{topic_path(cold)}/unload")
    stores = types.SimpleNamespace(chroot=site.chroot, namespace=namespace, zookeeper=site.bookies.zookeeper)
    with verified_load(site, namespace, site.pulsar.url) as load:
        offloaded = steps.at(step, namespace, lambda: mark_offloaded(stores, "cold"))
        claim(site, namespace)
        offloaded()
        await_refusal(site, bundle, "tiered storage")
        load.advance()
        assert site.holder(bundle) is site.pulsar and not ledgers_of_oxbow(guest)


@pytest.mark.soak
def test_a_topic_that_gets_a_transaction_after_the_check_stays_on_pulsar(new_site, steps, java):
    site = new_site(transactionCoordinatorEnabled=True)
    namespace = site.new_namespace(1, **VERIFIABLE)
    [bundle] = site.bundles(namespace)
    guest = site.start_guest(**steps.settings(site), transactionCoordinatorEnabled=False)
    site.must(site.pulsar, "PUT", f"persistent/{namespace}/in/subscription/s")
    java(site.pulsar.url, "send", f"{namespace}/in", "a b")
    with verified_load(site, namespace, site.pulsar.url) as load:
        transact = (site.pulsar.url, "begin", f"{namespace}/out", f"{namespace}/in")
        transacted = steps.at("Assigning", namespace, lambda: java(*transact))
        claim(site, namespace, "--assume-no-transactions")
        transacted()
        await_refusal(site, bundle, "transaction")
        load.advance()
        assert site.holder(bundle) is site.pulsar
        assert all("mledger.transaction.open" in line for line in ledgers_of_oxbow(guest))
        java(site.pulsar.url, "transact", *transact[2:])


@pytest.mark.soak
@pytest.mark.parametrize("site", ["modular", "extensible"], indirect=True)
def test_a_held_namespace_that_gets_an_offload_policy_returns_to_pulsar(site, guest):
    namespace = site.new_namespace(**VERIFIABLE)
    with verified_load(site, namespace, site.pulsar.url) as load:
        site.take(namespace)
        site.must(site.pulsar, "PUT", f"namespaces/{namespace}/offloadThreshold", 1 << 30)
        for bundle in site.bundles(namespace):
            await_refusal(site, bundle, "offload")
        load.advance()
        assert site.owner(load.workloads[0].topic) is site.pulsar
