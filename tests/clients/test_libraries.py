"""kafka-python, KafkaJS and kafka-go, each checked against librdkafka and against what the server has stored."""

import contextlib
import json
import subprocess
import threading
import time

import pytest
import stored
from confluent_kafka import Producer
from protocol import Connection
from records import CODECS, DEADLINE, client_config, create, read, write
from waiting import wait_for

PARTITIONS = 4
BATCH = 250  # records for each partition
START_MS = int(time.time()) * 1000
CLIENT_CODECS = {"kafka_python": CODECS, "old_kafka_python": CODECS, "kafkajs": ("none", "gzip"), "kafka_go": CODECS}
FETCHES = 'oxbow_kafka_requests_total{api="Fetch"}'


def clients(*names):
    return pytest.mark.parametrize("program", names or list(CLIENT_CODECS), indirect=True)


each_codec = pytest.mark.parametrize(
    ("program", "codec"), [(name, c) for name, codecs in CLIENT_CODECS.items() for c in codecs], indirect=["program"]
)


def batch(first_offset):
    """BATCH records for each partition, sorted by partition."""
    return [
        {
            "partition": partition,
            "offset": n,
            "time": START_MS + n,
            "key": f"{partition}-{n}",
            "value": f"größe {n:0200}",
            "headers": {"number": str(n)},
        }
        for partition in range(PARTITIONS)
        for n in range(first_offset, first_offset + BATCH)
    ]


def by_partition(records):
    """Within a partition, the order stays."""
    return sorted(records, key=lambda record: record["partition"])


def run(program, *arguments, records=()):
    lines = "".join(f"{json.dumps(record)}\n" for record in records)
    subprocess.run([*program, *arguments], input=lines, text=True, timeout=DEADLINE, check=True)


def librdkafka_write(server, topic, records, codec="none"):
    producer = Producer(client_config(server.bootstrap, compression_type=codec, enable_idempotence=True, linger_ms=500))
    producer.list_topics(topic, DEADLINE)
    for r in records:
        producer.produce(topic, r["value"], r["key"], r["partition"], timestamp=r["time"], headers=r["headers"])
    assert producer.flush(DEADLINE) == 0


def librdkafka_read(server, topic):
    return by_partition(
        {
            "partition": m.partition(),
            "offset": m.offset(),
            "time": m.timestamp()[1],
            "key": m.key().decode(),
            "value": m.value().decode(),
            "headers": {name: value.decode() for name, value in m.headers()},
        }
        for m in read(server.bootstrap, topic, PARTITIONS)
    )


class Member:
    """A consumer in the group that has the topic's name. When the context is left, it must leave cleanly."""

    def __init__(self, program, server, topic):
        command = [*program, "consume", server.bootstrap, topic, topic]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.records = []
        self.collector = threading.Thread(target=self.collect)
        self.collector.start()

    def collect(self):
        for line in self.process.stdout:
            self.records.append(json.loads(line))

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        with self.process, contextlib.ExitStack() as stack:
            stack.callback(self.collector.join)
            stack.callback(self.process.kill)
            self.process.stdin.close()
            assert failure or self.process.wait(DEADLINE) == 0

    def wait(self, condition, what):
        wait_for(lambda: self.process.poll() is not None or condition(), what, DEADLINE, 0.1)
        assert self.process.poll() is None, f"the consumer ended before {what}"


def wait_committed(member, server, topic, offset):
    member.wait(lambda: set(stored.committed(server, topic, topic, PARTITIONS)) == {offset}, f"the commit of {offset}")


@each_codec
def test_the_client_creates_a_topic_and_writes(program, server, topic, codec):
    run(program, "create", server.bootstrap, topic, str(PARTITIONS))
    with Connection(server.bootstrap) as connection:
        wait_for(lambda: len(connection.metadata(topic).partitions) == PARTITIONS, "the topic", DEADLINE)
    run(program, "produce", server.bootstrap, topic, codec, records=batch(0))
    assert librdkafka_read(server, topic) == batch(0)
    assert stored.codecs(server, topic) == {codec}


@each_codec
def test_the_client_reads(program, server, topic, codec):
    create(server.bootstrap, topic, PARTITIONS)
    librdkafka_write(server, topic, batch(0), codec)
    assert stored.codecs(server, topic) == {codec}
    with Member(program, server, topic) as member:
        wait_committed(member, server, topic, BATCH)
    assert by_partition(member.records) == batch(0)


@clients()
def test_a_group_shares_partitions_and_continues_at_its_offsets(program, server, topic):
    def advance(member, members, round_number):
        member.wait(lambda: stored.stable_members(server, topic) == members, f"a group of {members}")
        librdkafka_write(server, topic, batch(round_number * BATCH))
        wait_committed(member, server, topic, (round_number + 1) * BATCH)

    create(server.bootstrap, topic, PARTITIONS)
    with Member(program, server, topic) as first:
        advance(first, 1, 0)
        with Member(program, server, topic) as second:
            advance(second, 2, 1)
        advance(first, 1, 2)
    with Member(program, server, topic) as third:
        advance(third, 1, 3)
    taken = {record["partition"] for record in second.records}
    assert len(taken) == PARTITIONS // 2
    kept = [record for record in batch(BATCH) if record["partition"] not in taken]
    assert by_partition(first.records) == by_partition(batch(0) + kept + batch(2 * BATCH))
    assert by_partition(second.records) == [record for record in batch(BATCH) if record["partition"] in taken]
    assert by_partition(third.records) == batch(3 * BATCH)


@clients("kafkajs")
def test_only_committed_transactions_are_read(program, server, topic):
    create(server.bootstrap, topic, PARTITIONS)
    batches = [batch(n * (BATCH + 1)) for n in range(3)]  # a marker takes one offset
    for records, outcome in zip(batches, ("commit", "abort", "commit"), strict=True):
        run(program, "transact", server.bootstrap, topic, outcome, records=records)
    expected = by_partition(batches[0] + batches[2])
    with Member(program, server, topic) as member:
        member.wait(lambda: len(member.records) >= len(expected), "the committed records")
    assert by_partition(member.records) == librdkafka_read(server, topic) == expected


@clients()
def test_a_compacted_topic_that_ends_in_an_old_tombstone_is_read_calmly(program, oxbow, topic):
    def compacted():
        return [(m.key(), m.value()) for m in read(oxbow.bootstrap, topic)][:2] != [(b"a", b"1"), (b"z", b"1")]

    configs = {"cleanup.policy": "compact", "segment.ms": 100, "min.cleanable.dirty.ratio": 0}
    with Connection(oxbow.bootstrap) as connection:
        connection.create_topic(topic, 1, configs | {"delete.retention.ms": 100})
    for key, value in [("a", "1"), ("z", "1"), ("z", None)]:
        write(oxbow.bootstrap, topic, [{"key": key, "value": value}])
    oxbow.restart()
    wait_for(compacted, "compaction", DEADLINE, 0.2)
    time.sleep(10)  # the last record must stay, so there is no event to wait for
    with Member(program, oxbow, topic) as member:
        member.wait(lambda: member.records, "the first record")
        before, start = oxbow.metrics()[FETCHES], time.monotonic()
        member.wait(lambda: time.monotonic() > start + 5, "five idle seconds")
        assert (oxbow.metrics()[FETCHES] - before) / (time.monotonic() - start) < 10
        write(oxbow.bootstrap, topic, [{"key": "b", "value": "2"}])
        member.wait(lambda: member.records[-1]["key"] == "b", "a later record")
    found = [(record["offset"], record["key"], record["value"]) for record in member.records]
    assert found == [(0, "a", "1"), (2, "z", None), (3, "b", "2")]


@clients()
def test_markers_of_replicated_subscriptions_are_not_records(program, oxbow, topic):
    path = f"persistent/public/default/{topic}"
    create(oxbow.bootstrap, topic, 1)
    oxbow.rest("PUT", "clusters/without-address", "{}")
    clusters = oxbow.must("GET", "clusters").json()
    oxbow.must("POST", "tenants/public", json.dumps({"allowedClusters": clusters}))
    oxbow.must("POST", f"{path}/replication", json.dumps(clusters))
    write(oxbow.bootstrap, topic, [{"key": "a", "value": "1"}])
    with Member(program, oxbow, topic) as member:
        member.wait(lambda: member.records, "the first record")
        before, start = oxbow.metrics()[FETCHES], time.monotonic()
        oxbow.must("PUT", f"{path}/subscription/s?replicated=true", '"earliest"')
        member.wait(lambda: time.monotonic() > start + 5, "five seconds with only markers")
        assert (oxbow.metrics()[FETCHES] - before) / (time.monotonic() - start) < 10
        write(oxbow.bootstrap, topic, [{"key": "b", "value": "2"}])
        member.wait(lambda: member.records[-1]["key"] == "b", "a later record")
    assert [record["key"] for record in member.records] == ["a", "b"]
    assert member.records[1]["offset"] > 1
