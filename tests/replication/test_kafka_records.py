"""Records of Kafka producers replicate as a Pulsar consumer sees them."""

import contextlib

import pulsar
import pytest
import records
from confluent_kafka import Producer
from sites import SECONDS, numbered, numbers


def create(east, west):
    """Returns a new topic's name in Kafka, and the name of its only partition in Pulsar."""
    name = f"records-{next(numbers)}"
    records.create(east.bootstrap, name, 1)
    east.ctl("tenants", "update", "public", "--allowed-clusters", "east,west,north")
    east.ctl("topicPolicies", "set-replication-clusters", name, "--clusters", f"{east.name},{west.name}")
    return name, f"{name}-partition-0"


def seen_by_pulsar(site, topic, count):
    with contextlib.closing(site.client.create_reader(topic, pulsar.MessageId.earliest)) as reader:
        messages = [reader.read_next(SECONDS * 1000) for _ in range(count)]
    return [(m.data(), m.partition_key(), m.properties(), m.event_timestamp()) for m in messages]


def test_records_keep_their_keys_and_headers(east, west):
    name, topic = create(east, west)
    sent = [{"key": b"k", "value": value, "headers": [("h", b"v")]} for value in (*numbered("m", 20), None)]
    records.write(east.bootstrap, name, sent, compression_type="gzip")
    east.drain(topic, west)
    assert seen_by_pulsar(west, topic, len(sent)) == seen_by_pulsar(east, topic, len(sent))
    assert [
        {"key": m.key(), "value": m.value(), "headers": m.headers()} for m in records.read(west.bootstrap, name)
    ] == sent


@pytest.mark.parametrize("outcome", ["abort", pytest.param("commit", marks=pytest.mark.soak)])
def test_only_committed_transactions_are_replicated(east, west, outcome):
    name, topic = create(east, west)
    producer = Producer(records.client_config(east.bootstrap, transactional_id=name))
    producer.init_transactions(SECONDS)

    def begin(value):
        producer.begin_transaction()
        producer.produce(name, value)
        assert producer.flush(SECONDS) == 0

    begin(b"aborted")
    producer.abort_transaction(SECONDS)
    begin(b"committed")
    producer.commit_transaction(SECONDS)
    east.drain(topic, west)
    begin(b"open")
    records.write(east.bootstrap, name, [{"value": b"plain"}])
    east.ctl("topics", "unload", topic)
    assert east.replicator(topic, west)["replicationBacklog"] >= 2
    assert west.read(topic) == [b"committed"]

    getattr(producer, f"{outcome}_transaction")(SECONDS)
    east.drain(topic, west)
    assert west.read(topic) == [b"committed", *[b"open"] * (outcome == "commit"), b"plain"]


def test_oxbowctl_deletes_unreplicated_records_only_with_accept_loss(east, west):
    name, topic = create(east, west)
    east.ctl("produce", name, "-m", "sent")
    east.drain(topic, west)
    assert west.ctl("consume", name, "--last", 1).stdout == "sent\n"
    west.ctl("topics", "terminate", topic)
    east.ctl("produce", name, "-m", "stuck")
    for words in ((), ("--force",)):
        refusal = east.ctl("topics", "delete", name, *words, status=1).stderr
        assert "--accept-loss" in refusal and "--force" not in refusal
    east.ctl("topics", "delete", name, "--force", "--accept-loss")
