"""Replicated subscriptions between Oxbow clusters, and what their markers must not disturb."""

import contextlib
import json
import shutil

import confluent_kafka
import pulsar
import pytest
import secured
from pulsar_transactions import OXBOW_SETTINGS, Driver
from sites import SECONDS, TOKEN_PLUGIN, SecureGeoBroker, introduce, new_topic, numbered, running
from waiting import wait_for

FAST = "replicatedSubscriptionsSnapshotFrequencyMillis=20"


@pytest.fixture(scope="module")
def shared_sites(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        names = "east", "west", "north"
        sites = [stack.enter_context(running(tmp_path_factory.mktemp(name), name, FAST)) for name in names]
        introduce(*sites)
        yield sites


def until(condition, what):
    wait_for(condition, what, SECONDS, 0.02)


def path(topic):
    return topic.replace("://", "/")


def subscribe(site, topic, name="s", **options):
    """The consumer asks for the latest position, which would skip all messages if the subscription were missing."""
    return contextlib.closing(site.client.subscribe(topic, name, replicate_subscription_state_enabled=True, **options))


def receive(consumer, count):
    return [consumer.receive(SECONDS * 1000) for _ in range(count)]


def subscription(site, topic, name="s"):
    answer = site.rest("GET", f"{path(topic)}/stats")
    return answer.json()["subscriptions"].get(name, {}) if answer.status == 200 else {}


def await_no_backlog(topic, *sites, name="s"):
    until(lambda: all(subscription(site, topic, name).get("msgBacklog") == 0 for site in sites), "no backlog")


def await_snapshot(source, target, topic):
    """Waits for a snapshot that covers all messages: only that can empty another cluster's subscription."""
    source.must("POST", f"{path(topic)}/subscription/probe/resetcursor", '"latest"')
    source.drain(topic, target)
    await_no_backlog(topic, target, name="probe")


def next_value(site, topic):
    return site.rest("GET", f"{path(topic)}/subscription/s/position/1").body


@pytest.mark.parametrize(("count", "kind"), [(2, "Shared"), (3, "Exclusive")])
def test_a_consumer_moves_from_cluster_to_cluster(shared_sites, count, kind):
    sites = shared_sites[:count]
    topic = new_topic(*sites, deduplicationEnabled=True)
    options = {"consumer_type": getattr(pulsar.ConsumerType, kind)}
    with subscribe(sites[0], topic, **options):
        until(lambda: all(subscription(site, topic).get("isReplicated") for site in sites), "it is announced")
    for active in reversed(sites):
        sent = {site: numbered(f"{site.name}-for-{active.name}", 3) for site in sites}
        for site, values in sent.items():
            site.send(topic, values)
            site.drain(topic, *[other for other in sites if other is not site])
        active.send(topic, [b"last"])
        with subscribe(active, topic, **options) as consumer:
            messages = receive(consumer, 3 * count + 1)
            assert [each.data() for each in messages] == [*(value for site in sites for value in sent[site]), b"last"]
            for message in messages:
                consumer.acknowledge(message)
            active.drain(topic, *[other for other in sites if other is not active])
            await_no_backlog(topic, *sites)


@pytest.mark.soak
def test_a_consumer_far_behind_fails_over_after_crashes(new_sites):
    east, west = new_sites(2, FAST)
    topic = new_topic(east, west)
    values = numbered("m", 25)
    for name in ("s", "probe"):
        east.must("PUT", f"{path(topic)}/subscription/{name}?replicated=true", '"earliest"')
    for value in values:
        east.send(topic, [value])
        await_snapshot(east, west, topic)
    east.close_client()
    east.restart()
    with subscribe(east, topic) as consumer:
        consumer.acknowledge_cumulative(receive(consumer, 12)[-1])
        until(lambda: next_value(west, topic) == values[12], "west follows")
    east.drain(topic, west)
    east.close_client()
    east.kill()
    west.restart("kill")
    with subscribe(west, topic) as consumer:
        messages = receive(consumer, 13)
        assert [each.data() for each in messages] == values[12:]
        consumer.acknowledge_cumulative(messages[-1])
        east.start(*east.settings)
        await_no_backlog(topic, east, west)


def consume(site, topic, values):
    with subscribe(site, topic) as consumer:
        messages = receive(consumer, len(values))
        assert [each.data() for each in messages] == values
        consumer.acknowledge_cumulative(messages[-1])


def expect_kept(site, topic, values):
    """Waits for the update that acknowledges all other messages, and consumes these."""
    until(lambda: subscription(site, topic)["msgBacklog"] == 0 or unacknowledged(site, topic) == values, "the update")
    assert unacknowledged(site, topic) == values
    assert any(topic in line and "are kept" in line for line in site.log().splitlines())
    consume(site, topic, values)
    await_no_backlog(topic, site)


def unacknowledged(site, topic):
    count = subscription(site, topic)["msgBacklog"]
    answers = [site.rest("GET", f"{path(topic)}/subscription/s/position/{n + 1}") for n in range(count)]
    return [answer.body for answer in answers if answer.status == 200 and answer.body.startswith(b"m-")]


def test_an_update_keeps_what_was_not_meant_for_its_cluster(east, west, north):
    topic = new_topic(east, west, north)
    with subscribe(east, topic):
        until(lambda: subscription(west, topic), "it is announced")
    west.send(topic, [b"m-first"])
    west.send(topic, [b"m-local"], disable_replication=True)
    north.send(topic, [b"m-restricted"], replication_clusters=["west"])
    north.drain(topic, west)
    west.send(topic, [b"m-last"])
    consume(east, topic, [b"m-first", b"m-last"])
    expect_kept(west, topic, [b"m-local", b"m-restricted"])


@pytest.mark.parametrize("publisher", ["east", "west"])
def test_an_update_keeps_what_its_cluster_lost_in_a_restore(new_sites, tmp_path, publisher):
    east, west = new_sites(2, FAST)
    source, target = (east, west) if publisher == "east" else (west, east)
    topic = new_topic(east, west)
    east.must("PUT", f"{path(topic)}/subscription/s?replicated=true", '"earliest"')
    source.send(topic, [b"m-before"])
    consume(east, topic, [b"m-before"])
    source.drain(topic, target)
    await_no_backlog(topic, west)
    east.close_client()
    east.stop()
    shutil.copytree(east.data, tmp_path / "backup")
    east.start(*east.settings)
    lost = numbered("m-lost", 3)
    source.send(topic, lost)
    source.drain(topic, target)
    east.close_client()
    east.kill()
    shutil.rmtree(east.data)
    shutil.move(tmp_path / "backup", east.data)
    east.start(*east.settings)
    source.send(topic, [b"m-after"])
    consume(east, topic, [b"m-after"])
    source.drain(topic, target)
    expect_kept(west, topic, lost)


def test_readers_and_other_subscriptions_reach_the_end(east, west):
    topic = new_topic(east, west)
    east.must("PUT", f"{path(topic)}/subscription/plain", '"earliest"')
    with subscribe(east, topic, "probe"):
        await_snapshot(east, west, topic)
        await_no_backlog(topic, east, name="plain")
        assert east.read(topic) == west.read(topic) == []
    east.send(topic, [b"old", b"new"], partition_key="k")
    await_snapshot(east, west, topic)
    assert east.read(topic) == west.read(topic) == [b"old", b"new"]
    assert not subscription(west, topic, "plain")
    east.must("PUT", f"{path(topic)}/compaction")
    until(lambda: east.must("GET", f"{path(topic)}/compaction").json()["status"] == "SUCCESS", "it is compacted")
    with subscribe(east, topic):
        await_no_backlog(topic, west)
    with contextlib.closing(
        east.client.create_reader(topic, pulsar.MessageId.earliest, is_read_compacted=True)
    ) as reader:
        assert reader.has_message_available() and reader.read_next(SECONDS * 1000).data() == b"new"
        assert not reader.has_message_available()


def test_a_kafka_consumer_passes_many_markers(new_sites):
    """librdkafka reports an error after ten responses in a row without a record."""
    east, west = new_sites(2, FAST)
    topic = "persistent://public/default/k-partition-0"
    for site in (east, west):
        site.must("POST", "tenants/public", json.dumps({"allowedClusters": ["east", "west"]}))
        site.must("PUT", "persistent/public/default/k/partitions", "1")
        site.must("POST", "namespaces/public/default/replication", '["east", "west"]')
    producer = confluent_kafka.Producer({"bootstrap.servers": east.bootstrap})
    settings = {
        "bootstrap.servers": east.bootstrap,
        "group.id": "g",
        "enable.partition.eof": True,
        "fetch.wait.max.ms": 10,
    }
    partition = confluent_kafka.TopicPartition("k", 0, 0)
    offsets, records = [], []

    def produce(value):
        producer.produce("k", value, on_delivery=lambda _, record: offsets.append(record.offset()))
        assert producer.flush(SECONDS) == 0

    def read_to(end):
        while not (event := consumer.poll(SECONDS)).error() or event.offset() < end:
            if event.error():
                assert event.error().code() == confluent_kafka.KafkaError._PARTITION_EOF, event.error()
            else:
                records.append((event.offset(), event.value()))
        return event.offset()

    with contextlib.closing(confluent_kafka.Consumer(settings)) as consumer:
        produce(b"first")
        consumer.assign([partition])
        end = read_to(1)
        for number in range(15):
            east.must("PUT", f"{path(topic)}/subscription/s{number}?replicated=true", '"earliest"')
            end = read_to(end + 1)
        assert consumer.position([partition])[0].offset == end
        produce(b"second")
        read_to(offsets[1] + 1)
    assert records == [(offsets[0], b"first"), (offsets[1], b"second")]


@pytest.mark.soak
def test_a_role_that_may_only_produce_moves_no_subscription(start_site):
    east, west = (start_site(name, FAST, member=SecureGeoBroker) for name in ("east", "west"))
    introduce(east, west)
    east.register(west, authenticationPlugin=TOKEN_PLUGIN, authenticationParameters=f"token:{secured.token('copier')}")
    topic = new_topic(east, west)
    grant = f"namespaces/{topic.removeprefix('persistent://').removesuffix('/t')}/permissions/copier"
    west.must("POST", grant, '["produce"]')
    west.must("PUT", path(topic))
    with subscribe(east, topic) as consumer:
        east.send(topic, [b"first"])
        east.drain(topic, west)
        assert west.read(topic) == [b"first"] and not subscription(west, topic)
        assert "replicated subscription marker" in west.log()
        west.must("POST", grant, '["produce", "consume"]')
        east.send(topic, [b"second"])
        consumer.acknowledge_cumulative(receive(consumer, 2)[-1])
        await_no_backlog(topic, west)


@pytest.mark.soak
def test_only_committed_messages_are_replicated_and_the_subscription_follows(start_site, tmp_path):
    east, west = start_site("east", FAST, *OXBOW_SETTINGS), start_site("west", FAST)
    introduce(east, west)
    topic = new_topic(east, west)
    with Driver(tmp_path) as driver, driver.client(east.url) as client, subscribe(east, topic) as consumer:
        producer, aborted, committed = client.producer(topic), client.begin(), client.begin()
        for value, transaction in ("first", None), ("aborted", aborted), ("committed", committed), ("held", None):
            producer.send(value, transaction=transaction)
        aborted.abort()
        assert west.read(topic, 1) == [b"first"]
        committed.commit()
        assert west.read(topic, 3) == [b"first", b"committed", b"held"]
        consumer.acknowledge_cumulative(receive(consumer, 3)[-1])
        await_no_backlog(topic, east, west)
