"""Replication continues through restarts, storage switches and ownership transfers of either cluster."""

import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from sites import SECONDS, introduce, new_namespace, new_topic, numbered
from waiting import wait_for

pytestmark = pytest.mark.soak
SHORT_LEDGERS = ("managedLedgerMaxEntriesPerLedger=50", "managedLedgerMinLedgerRolloverTimeMinutes=0")


def receive_until(consumer, missing):
    def has_all():
        missing.discard(consumer.receive(SECONDS * 1000).data())
        return not missing

    wait_for(has_all, f"the arrival of {missing}", SECONDS, 0)


@contextlib.contextmanager
def traffic(topic, *sites):
    """Publishes in each cluster, and yields a function that waits until new messages have reached all of them.

    Afterwards, each cluster must have each message once and in order.
    """
    stopping, sent = threading.Event(), {site: [] for site in sites}
    consumers = [site.client.subscribe(topic, "progress") for site in sites]

    def publish(site):
        with contextlib.closing(site.client.create_producer(topic, send_timeout_millis=0)) as producer:
            while not stopping.wait(0.01):
                sent[site].append(f"{site.name}-{len(sent[site])}".encode())
                producer.send_async(sent[site][-1], lambda *_: None)
            producer.flush()

    def advance():
        goals = {f"{site.name}-{len(sent[site]) + 20}".encode() for site in sites}
        for consumer in consumers:
            receive_until(consumer, set(goals))

    with ThreadPoolExecutor() as pool:
        publishers = [pool.submit(publish, site) for site in sites]
        try:
            advance()
            yield advance
            advance()
        except BaseException:
            for site in sites:
                site.client.shutdown()
            raise
        finally:
            stopping.set()
    for publisher in publishers:
        publisher.result()
    for site in sites:
        values = site.read(topic, sum(map(len, sent.values())))
        for origin in sites:
            assert [value for value in values if value.startswith(origin.name.encode())] == sent[origin]


def one_way_topic(source, target):
    """The target has no replicator, which would load the topic in the source."""
    namespace = new_namespace(source, target, replicated=False)
    source.ctl("namespaces", "set-clusters", namespace, "--clusters", f"{source.name},{target.name}")
    return f"persistent://{namespace}/t"


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_a_backlog_is_sent_after_a_restart_without_any_client(new_sites, how):
    east, west = new_sites(2)
    topic, values = one_way_topic(east, west), numbered("m", 20)
    west.stop()
    east.send(topic, values)
    east.close_client()
    east.restart(how)
    assert west.start().read(topic, len(values)) == values


def test_either_cluster_is_killed_under_load(new_sites):
    sites = new_sites(2, *SHORT_LEDGERS, "brokerDeduplicationEnabled=true")
    with traffic(new_topic(*sites), *sites) as advance:
        for site in sites * 2:
            site.restart("kill")
            advance()


def switch_storage(site):
    site.ctl("storage", "register", "two", "--metadata-service-uri", f"embedded:{site.folder / 'two'}")
    site.ctl("storage", "switch", "two", "--wait")
    site.ctl("storage", "move-data", "two", "--wait")


def test_either_cluster_switches_its_storage_under_load(new_sites):
    sites = new_sites(2, *SHORT_LEDGERS)
    with traffic(new_topic(*sites), *sites) as advance:
        for site in sites:
            switch_storage(site)
            advance()


@pytest.mark.parametrize("deduplicates", [False, True])
def test_the_topic_changes_its_owner_while_it_sends_and_receives(large_east, start_site, deduplicates):
    east, west = large_east.members[0], start_site("west")
    introduce(east, west)
    topic = new_topic(east, west, deduplicationEnabled=deduplicates)
    with traffic(topic, east, west) as advance:
        for owner in large_east.members * 2:
            large_east.move(topic, owner)
            advance()


def test_a_dead_owners_backlog_is_sent_without_any_client(large_east, start_site):
    east, owner, west = *large_east.members[:2], start_site("west")
    introduce(east, west)
    topic, values = one_way_topic(east, west), numbered("m", 20)
    west.stop()
    large_east.move(topic, owner)
    east.send(topic, values)
    east.close_client()
    owner.kill()
    assert west.start().read(topic, len(values)) == values
