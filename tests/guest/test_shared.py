"""What Pulsar and its guests share: policies, partitioned topics, admin calls, and what a guest must not write."""

import contextlib
import itertools
import json
import re
import socket
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pulsar
import pytest
import restgen
from confluent_kafka import Producer
from pulsar_admin import QUIET
from replicator import Replicator
from rest import topic_path
from sites import SECONDS
from waiting import wait_for

PARTITIONS = 4
KEEP = {"retentionTimeInMinutes": -1, "retentionSizeInMB": -1}
OFFLOAD = {"managedLedgerOffloadDriver": "filesystem", "fileSystemURI": "file:///nowhere"}


def client_of(server):
    return contextlib.closing(pulsar.Client(server.url, logger=QUIET, operation_timeout_seconds=SECONDS))


def events_bundle(site, namespace):
    return site.bundle(f"persistent://{namespace}/__change_events")


class Half:
    """A namespace of which guests hold two bundles: that of __change_events, and `ours`."""

    def __init__(self, site, namespace):
        site.take(namespace, "--bundles", 2)
        self.site, self.namespace = site, namespace
        others = [bundle for bundle in site.bundles(namespace) if bundle != events_bundle(site, namespace)]
        self.ours, self.theirs = others[0], others[1]

    def topic(self, bundle, prefix="t"):
        topic = self.site.topic_in(bundle, prefix)
        self.site.must(self.site.pulsar, "PUT", topic_path(topic))
        return topic

    def partitioned(self, first, prefix="p"):
        """Creates a topic with a partition in each bundle, the first one in `first`, and its name on the other side."""
        other = self.theirs if first == self.ours else self.ours
        names = (f"persistent://{self.namespace}/{prefix}{number}" for number in range(1000))
        topic = next(n for n in names if [self.site.bundle(n + end) for end in ("-partition-0", "")] == [first, other])
        self.site.must(self.site.guest, "PUT", f"{topic_path(topic)}/partitions", PARTITIONS)
        return topic

    def part(self, topic, bundle):
        names = (f"{topic}-partition-{i}" for i in range(PARTITIONS))
        return next(name for name in names if self.site.bundle(name) == bundle)


@pytest.fixture
def half(site, namespace, guest):
    return Half(site, namespace)


def set_quota(site, server, topic, size):
    quota = {"limitSize": size, "limitTime": -1, "policy": "producer_exception"}
    site.must(server, "POST", f"{topic_path(topic)}/backlogQuota", quota)


def await_quota(site, topic, size):
    """Waits until the topic's owner applies the quota."""

    def applied():
        return site.must(site.pulsar, "GET", f"{topic_path(topic)}/stats")["backlogQuotaLimitSize"] == size

    wait_for(applied, f"{topic} has a quota of {size}", SECONDS)


def stored_topics(site, namespace):
    return {name for name in site.children(f"/managed-ledgers/{namespace}/persistent") if not name.startswith("__")}


def read_all(client, topic):
    reader = client.create_reader(topic, pulsar.MessageId.earliest)
    found = []
    while reader.has_message_available():
        found.append(int(reader.read_next(SECONDS * 1000).data()))
    return found


# ---- topic policies


def test_topic_policies_change_through_either_side(site, half, guest):
    ours, theirs = half.topic(half.ours), half.topic(half.theirs)
    led_by_us, led_by_them = half.partitioned(half.ours), half.partitioned(half.theirs)
    sizes = itertools.count(1_000_000)
    for server, topic in itertools.product((site.pulsar, guest), (ours, theirs, led_by_us, led_by_them)):
        size = next(sizes)
        set_quota(site, server, topic, size)
        for part in [topic] if topic in (ours, theirs) else [half.part(topic, b) for b in (half.ours, half.theirs)]:
            await_quota(site, part, size)
        for asked in (site.pulsar, guest):
            quotas = site.must(asked, "GET", f"{topic_path(topic)}/backlogQuotaMap")
            assert quotas["destination_storage"]["limitSize"] == size

    for topic, status in ((ours, 200), (led_by_us, 200), (theirs, 307), (led_by_them, 307)):
        answer = site.rest(guest, "GET", f"{topic_path(topic)}/backlogQuotaMap?authoritative=true", follow=False)
        assert answer.status == status
        assert "authoritative" not in answer.headers.get("Location", "")

    answer = site.rest(guest, "POST", f"{topic_path(ours)}/offloadPolicies", OFFLOAD)
    assert answer.status == 409 and "offloading" in answer.reason(), answer.text
    assert site.rest(guest, "PUT", f"{topic_path(ours)}/shadowTopics", [theirs]).status == 501
    assert site.rest(guest, "POST", f"{topic_path(ours)}/entryFilters", {"entryFilterNames": "f"}).status == 400

    site.give_back(half.namespace)
    await_quota(site, ours, 1_000_004)


@pytest.mark.soak
def test_a_policy_that_pulsar_writes_reaches_every_guest(site, half, guest):
    other = site.start_guest()
    site.take(half.namespace, "--bundles", 2)  # compares the new guest's settings
    topic = half.partitioned(half.theirs)
    site.must(guest, "PUT", f"namespaces/{half.ours}/unload?destinationBroker={other.id}")
    for size in range(1_000_000, 1_000_005):
        set_quota(site, site.pulsar, topic, size)
        await_quota(site, half.part(topic, half.ours), size)
        site.must(guest, "PUT", f"persistent/{half.namespace}/__change_events/unload")
    assert (site.holder(half.ours), site.holder(events_bundle(site, half.namespace))) == (other, guest)


@pytest.mark.soak
def test_a_guest_deletes_nothing_until_it_has_taken_the_policies_back_from_pulsar(site, namespace):
    first = site.start_guest()
    half, events = Half(site, namespace), events_bundle(site, namespace)
    often = {
        "brokerDeleteInactiveTopicsFrequencySeconds": 1,
        "brokerDeleteInactiveTopicsMaxInactiveDurationSeconds": 60,
    }
    guest = site.start_guest(metadataStoreSessionTimeoutMillis=40000, **often)
    site.take(namespace, "--bundles", 2)  # compares the new guest's settings
    site.must(guest, "PUT", f"namespaces/{half.ours}/unload?destinationBroker={guest.id}")
    kept, doomed = (half.partitioned(half.theirs, prefix) for prefix in ("kept", "doomed"))
    delete = {"inactiveTopicDeleteMode": "delete_when_no_subscriptions", "maxInactiveDurationSeconds": 1}
    with client_of(site.pulsar) as client:
        for topic in (kept, doomed):
            client.create_producer(half.part(topic, half.ours)).send(b"1")
            policy = delete | {"deleteWhileInactive": True}
            site.must(guest, "POST", f"{topic_path(topic)}/inactiveTopicPolicies", policy)
        set_quota(site, guest, kept, 1_000_000)
        await_quota(site, half.part(kept, half.ours), 1_000_000)
        with guest.frozen():
            first.kill()
            wait_for(lambda: site.holder(events) is not first, "the dead guest's session has ended", SECONDS)
            policy = delete | {"deleteWhileInactive": False}
            site.must(site.pulsar, "POST", f"{topic_path(kept)}/inactiveTopicPolicies", policy)
            assert site.holder(events) is site.pulsar
        wait_for(lambda: guest.events("topic.policies.unheld"), "the guest has noticed", SECONDS)
    gone = half.part(doomed, half.ours).rsplit("/", 1)[1]
    wait_for(lambda: gone not in stored_topics(site, namespace), "the guest deletes by policy again", SECONDS)
    assert site.holder(events) is guest
    with client_of(guest) as client:
        assert read_all(client, half.part(kept, half.ours)) == [1]


@pytest.mark.soak
def test_a_bundle_goes_back_when_pulsar_accepts_a_policy_that_oxbow_lacks(site, half, guest):
    topic = half.partitioned(half.theirs)
    with client_of(guest) as client:
        producer = client.create_producer(half.part(topic, half.ours))
        site.must(guest, "POST", f"{topic_path(topic)}/offloadPolicies", OFFLOAD)
        wait_for(lambda: site.holder(half.ours) is not guest, "the bundle has gone back", SECONDS)
        site.must(guest, "DELETE", f"{topic_path(topic)}/offloadPolicies")
        producer.send(b"1")


# ---- partitioned topics and namespaces


@pytest.mark.parametrize("side", ["pulsar", "guest"])
def test_a_partitioned_topic_spans_both_sides(site, half, guest, side):
    server = getattr(site, side)
    topic = half.partitioned(half.theirs if side == "guest" else half.ours)  # that side has the name, and deletes it
    path, namespace = topic_path(topic), f"namespaces/{half.namespace}"

    def backlogs():
        stats = site.must(server, "GET", f"{path}/partitioned-stats")
        return {name: subscription["msgBacklog"] for name, subscription in stats["subscriptions"].items()}

    for name in "abcd":
        site.must(server, "PUT", f"{path}/subscription/{name}")
    assert site.rest(server, "PUT", f"{path}/subscription/a").status == 409
    site.must(server, "POST", f"{path}/partitions", 2 * PARTITIONS)
    with client_of(server) as client:
        for i in range(2 * PARTITIONS):
            client.create_producer(f"{topic}-partition-{i}").send(b"1")
    assert backlogs() == dict.fromkeys("abcd", 2 * PARTITIONS)
    assert len(site.must(server, "GET", f"{path}/partitioned-internalStats")["partitions"]) == 2 * PARTITIONS
    assert sorted(site.must(server, "GET", f"{path}/subscriptions")) == list("abcd")

    site.must(server, "POST", f"{path}/subscription/a/skip_all")
    site.must(server, "DELETE", f"{path}/subscription/b")
    assert site.rest(server, "DELETE", f"{path}/subscription/b").status == 404
    site.must(server, "POST", f"{namespace}/clearBacklog/c")
    assert backlogs() == {"a": 0, "c": 0, "d": 2 * PARTITIONS}
    assert len(site.must(server, "GET", f"{namespace}/topics")) == 2 * PARTITIONS

    with client_of(server) as client:
        client.create_producer(topic)
        assert site.rest(server, "DELETE", f"{path}/partitions").status == 412
    site.must(server, "PUT", f"{path}/unload")
    site.must(server, "DELETE", f"{path}/partitions")  # no partition is loaded
    assert stored_topics(site, half.namespace) == set()
    assert site.must(server, "GET", f"persistent/{half.namespace}/partitioned") == []


@pytest.mark.soak
def test_no_route_of_a_topic_redirects_in_a_loop(site, half, guest):
    """`request` fails after too many redirects. No body is sent, so most changes are refused."""
    routes = [row for group in restgen.groups().values() for row in group["routes"]]
    for row, first in itertools.product(routes, (half.ours, half.theirs)):
        if row["path"].startswith("{topic}/") and row["method"] != "PUT":
            topic = half.partitioned(first, f"r{routes.index(row)}-")
            path = topic_path(topic) + re.sub(r"\{\w+\}", "1", row["path"].removeprefix("{topic}"))
            site.rest(guest, row["method"], path)
            site.rest(site.pulsar, row["method"], path)


@pytest.mark.soak
def test_concurrent_schema_uploads_get_distinct_versions(site, half, guest):
    topic = site.topic_in(half.theirs)  # Pulsar would redirect a name that falls into a guest's bundle
    site.must(guest, "PUT", f"{topic_path(topic)}/partitions", PARTITIONS)
    path = f"schemas/{topic.split('//')[1]}"

    def upload(number):
        fields = [{"name": f"f{number}", "type": "int", "default": 0}]
        definition = json.dumps({"type": "record", "name": "R", "fields": fields})
        body = {"type": "AVRO", "schema": definition, "properties": {}}
        return site.must((site.pulsar, guest)[number % 2], "POST", f"{path}/schema", body)["version"]["version"]

    with ThreadPoolExecutor(8) as pool:
        versions = list(pool.map(upload, range(8)))
    assert sorted(versions) == list(range(8))
    for server in (site.pulsar, guest):
        for number, version in enumerate(versions):
            assert f'"f{number}"' in site.must(server, "GET", f"{path}/schema/{version}")["data"]


@pytest.mark.soak
@pytest.mark.parametrize("side", ["pulsar", "guest"])
def test_namespace_wide_calls_reach_both_sides(site, half, guest, side):
    server, namespace = getattr(site, side), f"namespaces/{half.namespace}"
    topics = [half.topic(half.ours), half.topic(half.theirs)]
    names = (f"non-persistent://{half.namespace}/n{number}" for number in range(1000))
    transient = [next(name for name in names if site.bundle(name) == bundle) for bundle in (half.ours, half.theirs)]
    for bundle in site.bundles(half.namespace):  # Pulsar unsubscribes only in bundles that have an owner
        site.owner(site.topic_in(bundle))
    with client_of(server) as client:
        for topic in transient:
            client.create_producer(topic)
            assert site.must(server, "GET", f"{topic_path(topic)}/partitions")["partitions"] == 0
        assert sorted(site.must(server, "GET", f"non-persistent/{half.namespace}")) == sorted(transient)
    absent = next(name for name in names if site.bundle(name) == half.theirs)
    assert site.rest(server, "GET", f"{topic_path(absent)}/partitions").status == 404

    for topic in topics:
        site.must(server, "PUT", f"{topic_path(topic)}/subscription/s")
    site.must(server, "POST", f"{namespace}/unsubscribe/s")
    assert [site.must(server, "GET", f"{topic_path(topic)}/subscriptions") for topic in topics] == [[], []]

    answer = site.rest(guest, "PUT", f"namespaces/{half.theirs}/unload?destinationBroker={guest.id}")
    assert answer.status == 409 and "pulsar take" in answer.reason()
    answer = site.rest(guest, "GET", f"{topic_path(topics[1])}/messages")
    assert answer.status == 409 and "Pulsar serves" in answer.reason()
    site.must(server, "PUT", f"namespaces/{half.theirs}/unload")
    assert site.holder(half.theirs) is None
    site.owner(topics[1])
    site.must(server, "PUT", f"{namespace}/unload")
    assert site.holder(half.theirs) is None


@pytest.mark.soak
@pytest.mark.parametrize("bundles", [2, 4])
def test_a_namespace_is_deleted_with_the_topics_of_both_sides(new_site, bundles):
    site = new_site(forceDeleteNamespaceAllowed=True)
    guest, namespace = site.start_guest(), site.new_namespace()
    site.take(namespace, "--bundles", bundles)
    topics = [site.topic_in(bundle) for bundle in site.bundles(namespace)]
    with client_of(guest) as client:
        for topic in topics:
            client.create_producer(topic).send(b"1")
            set_quota(site, guest, topic, 1_000_000)
            site.must(guest, "PUT", f"{topic_path(topic)}/unload")
    assert site.rest(guest, "DELETE", f"namespaces/{namespace}").status == 409
    site.must(guest, "DELETE", f"namespaces/{namespace}?force=true")
    assert site.node(f"/admin/policies/{namespace}") is None
    assert site.children(f"/managed-ledgers/{namespace}/persistent") == []
    assert site.children(f"/namespace/{namespace}") == []


# ---- deduplication


def test_a_deduplicated_producer_without_a_receipt_is_moved(site, guest):
    """The Python client restarts its sequence ids after the broker's last one, if it has had no receipt yet.

    If its very first messages wait for the reconnection, it uses their ids again. That loses messages in any unload.
    """
    namespace = site.new_namespace(1, deduplicationEnabled=True, retention_policies=KEEP)
    topic, numbers = f"persistent://{namespace}/t", itertools.count()
    with client_of(site.pulsar) as client:

        def connect():
            return client.create_producer(topic, producer_name="p", send_timeout_millis=0, block_if_queue_full=True)

        def connected():
            return site.must(site.pulsar, "GET", f"{topic_path(topic)}/stats")["publishers"]

        for move in (site.take, site.give_back, site.take):
            producer = connect()
            move(namespace)
            wait_for(connected, "the producer has reconnected", SECONDS)
            for _ in range(3):
                producer.send(b"%d" % next(numbers))
            producer.close()
        assert read_all(client, topic) == list(range(9))


@pytest.mark.soak
def test_both_sides_read_the_position_of_a_replicator(site, guest):
    namespace = site.new_namespace(1, deduplicationEnabled=True)
    topic = f"persistent://{namespace}/t"
    site.must(site.pulsar, "PUT", f"{topic_path(topic)}/subscription/s")
    cluster = site.must(site.pulsar, "GET", "brokers/configuration/runtime")["clusterName"]

    def stored(entries):
        with Replicator(site.owner(topic), topic, target=cluster) as east:
            return [entry for entry in entries if east.copy(f"7:{entry}")["message_id"]["entry_id"] >= 0]

    site.take(namespace)
    assert stored([1]) == [1]
    site.give_back(namespace)
    assert stored(range(1, 1002)) == list(range(2, 1002))  # Pulsar writes a snapshot after 1,000 entries
    site.take(namespace)
    assert stored([2, 1001, 1002]) == [1002]


@pytest.mark.soak
@pytest.mark.parametrize("deduplication", [True, False])
def test_resent_messages_are_stored_once(site, guest, deduplication):
    """Without deduplication, only Oxbow recognizes a resend, so the producer sends only during takes."""
    namespace = site.new_namespace(1, deduplicationEnabled=deduplication, retention_policies=KEEP)
    topic, results, numbers = f"persistent://{namespace}/t", [], itertools.count()
    with client_of(site.pulsar) as client, ThreadPoolExecutor(1) as pool:
        producer = client.create_producer(
            topic, send_timeout_millis=0, max_pending_messages=200, block_if_queue_full=True
        )

        def send(stop):
            while not stop.is_set():
                producer.send_async(b"%d" % next(numbers), lambda result, _: results.append(result))
            producer.flush()

        for move in (site.take, site.give_back) * 5:
            producer.send(b"%d" % next(numbers))
            stop = threading.Event()
            sending = pool.submit(send, stop) if deduplication or move == site.take else pool.submit(int)
            try:
                move(namespace)
            finally:
                stop.set()
            sending.result()
        assert set(results) == {pulsar.Result.Ok}
        assert read_all(client, topic) == list(range(next(numbers)))


# ---- what a guest must not write


def test_a_guest_refuses_what_pulsar_could_not_follow(site, namespace, guest):
    bundle = site.bundles(namespace)[0]
    for method, path, body in (
        ("POST", "bookie-clusters/second", {"metadataServiceUri": site.bookies.uri}),
        ("POST", "bookie-clusters/switch", {"target": "second"}),
        ("PUT", f"bookie-clusters/namespaces/{namespace}/target", {"target": "second"}),
        ("POST", "bookie-clusters/give-up/default", None),
        ("POST", "metadata/move", {"url": f"zk:{site.bookies.zookeeper.address}/moved"}),
        ("POST", "metadata/snapshots", None),
        ("PUT", "fast-writes", None),
        ("PUT", "mirrors/m", {}),
        ("GET", "mirrors", None),
        ("GET", "kafka/groups", None),
        ("DELETE", "kafka/groups/g", None),
        ("GET", "kafka/acls", None),
        ("POST", "kafka/quotas", {"user": "u", "producerByteRate": 1}),
        ("PUT", f"namespaces/{bundle}/split", None),
        ("PUT", f"namespaces/{namespace}/LARGEST/split", None),
    ):
        answer = site.rest(guest, method, path, body)
        assert answer.status == 409 and "pulsar finish" in answer.reason(), answer.asked
    site.must(guest, "GET", "bookie-clusters/status")

    with socket.create_connection(("127.0.0.1", guest.kafka_port), SECONDS) as kafka:
        assert kafka.recv(1) == b""
    wait_for(lambda: guest.events("kafka.connection.guest"), "the log says why", SECONDS)

    answer = site.rest(guest, "POST", "brokers/configuration/defaultRetentionTimeInMinutes/5", follow=False)
    assert answer.headers["Location"].startswith(site.pulsar.web_url)
    site.must(guest, "PUT", "tenants/brief", {"allowedClusters": ["standalone"]})
    assert site.rest(guest, "DELETE", "tenants/brief", follow=False).status == 307
    site.must(guest, "DELETE", "tenants/brief")
    site.must(guest, "POST", "brokers/configuration/producerResendWindowSeconds/200")
    site.must(guest, "DELETE", "brokers/configuration/producerResendWindowSeconds")


@pytest.mark.soak
def test_storage_switch_kafka_and_splits_work_after_finish(new_site, peers, bookies):
    site = new_site()
    site.must(site.pulsar, "DELETE", "namespaces/public/default")
    guest, namespace = site.start_guest(), site.new_namespace()
    assert site.node("/admin/policies/public/default") is None
    site.must(guest, "PUT", "namespaces/public/default")
    second = peers.bookkeeper(bookies.zookeeper, "second", 1)
    register = ("bookie-clusters", "register", "second", "--uri", second.uri)
    split = f"namespaces/{site.bundles(namespace)[0]}/split"
    site.take("--all")
    assert "pulsar finish" in guest.ctl(*register, status=1).stderr
    assert "pulsar finish" in site.rest(site.pulsar, "PUT", split).reason()

    site.pulsar.stop()
    wait_for(lambda: not site.status()["pulsarBrokers"], "Pulsar has left", SECONDS)
    restore = [*site.guests.add().command(*site.guest_settings()), "--restore-metadata"]
    done = subprocess.run(restore, capture_output=True, text=True, timeout=SECONDS, check=False)
    assert done.returncode == 1 and f"the broker {guest.id} is registered" in done.stderr, done.stderr

    guest.ctl("pulsar", "finish")
    site.must(guest, "PUT", split)
    assert len(site.bundles(namespace)) == 5
    producer = Producer({"bootstrap.servers": guest.bootstrap})
    errors = []
    producer.produce("k", b"1", on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(SECONDS) == 0 and errors == [None]
    assert site.must(guest, "GET", "mirrors") is not None
    site.must(guest, "GET", "kafka/groups")
    guest.ctl(*register)
    guest.ctl("bookie-clusters", "switch", "second", "--wait")
