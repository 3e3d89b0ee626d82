"""What `oxbowctl topics` says that a topic stores, and the verbs that delete its records."""

import json
import os

from mirroring import until
from records import read, write
from rest import topic_path

MIB = 1 << 20


def offsets(broker, topic, partitions=2):
    records = read(broker.bootstrap, topic, partitions)
    return [[each.offset() for each in records if each.partition() == index] for index in range(partitions)]


def fill(broker, topic, *options):
    """Each of two partitions gets the timestamps 1 s to 5 s."""
    broker.ctl("topics", "create", topic, "-p", 2, "-c", "retention.ms=-1", *options)
    records = [
        {"partition": p, "key": b"%d" % i, "value": b"v", "timestamp": i * 1000} for p in (0, 1) for i in range(1, 6)
    ]
    write(broker.bootstrap, topic, records)


def test_every_size_counts_the_compacted_ledger(new_broker, topic):
    broker = new_broker.start(*new_broker.settings, "managedLedgerTrimDelaySeconds=0")
    partition = topic_path(f"{topic}-partition-0")
    broker.ctl(
        "topics",
        "create",
        topic,
        "-c",
        "cleanup.policy=compact",
        "-c",
        "segment.ms=100",
        "-c",
        "min.cleanable.dirty.ratio=0",
    )
    write(broker.bootstrap, topic, [{"key": b"%d" % i, "value": os.urandom(MIB // 16)} for i in range(16)])
    until(lambda: broker.must("GET", f"{partition}/internalStats").json()["totalSize"] < 10000, "a compaction")

    def listed():
        [row] = [line for line in broker.ctl("topics", "list").stdout.splitlines() if topic in line]
        return row

    metrics = broker.metrics().items()
    sizes = [value for name, value in metrics if name.startswith("pulsar_storage_size{") and topic in name]
    for route in (f"{topic_path(topic)}/partitioned-stats", f"{partition}/backlog"):
        sizes.append(broker.must("GET", route).json()["storageSize"])
    assert [size // MIB for size in sizes] == [1, 1, 1]
    assert "1.0 MiB" in listed()
    broker.must("PUT", f"{partition}/unload")
    assert "1.0 MiB" in listed()


def test_truncate_says_what_it_keeps(shared_broker, topic):
    fill(shared_broker, topic)
    said = shared_broker.ctl("topics", "truncate", topic)
    assert "kept the records at 10 offsets" in said.stderr and "delete-records" in said.stderr and not said.stdout


def test_records_are_deleted_before_an_offset_or_a_time(shared_broker, topic):
    def delete(*options):
        answer = json.loads(shared_broker.ctl("topics", "delete-records", topic, *options, "-o", "json").stdout)
        return [row["newStart"] for row in answer["partitions"]]

    fill(shared_broker, topic)
    assert delete("--all") == delete("--older-than", "1d") == [5, 5]
    assert offsets(shared_broker, topic) == [[0, 1, 2, 3, 4]] * 2
    assert delete("--before-offset", 3, "--partition", 1, "--execute") == [3]
    shared_broker.ctl("topics", "unload", topic)
    assert delete("--before-datetime", "1970-01-01T00:00:01.5Z", "--execute") == [1, 3]
    assert offsets(shared_broker, topic) == [[1, 2, 3, 4], [3, 4]]
    delete("--all", "--execute")
    assert offsets(shared_broker, topic) == [[], []]


def test_a_new_record_without_a_timestamp_is_not_old(shared_broker, topic):
    write(shared_broker.bootstrap, topic, [{"value": b"v", "timestamp": -1}])
    shared_broker.ctl("topics", "delete-records", topic, "--older-than", "1h", "--execute")
    assert offsets(shared_broker, topic, 1) == [[0]]


def test_a_refused_deletion_names_its_cause(shared_broker, topic):
    fill(shared_broker, topic)
    fill(shared_broker, f"{topic}-keyed", "-c", "cleanup.policy=compact")
    shared_broker.must("PUT", topic_path(f"{topic}-pulsar"))
    for name, options, cause in (
        (topic, ["--before-offset", 2], "--partition"),
        (topic, ["--before-offset", 6, "--partition", 0], "beyond its end"),
        (topic, ["--all", "--partition", 2], "no partition 2"),
        (topic, ["--before-datetime", "yesterday"], "must look like"),
        (topic, ["--before-datetime", "2999-01-01T00:00:00"], "in the future"),
        (f"{topic}-keyed", ["--all"], "cleanup.policy"),
        (f"{topic}-pulsar", ["--all"], "Kafka clients do not use it"),
        (f"{topic}-missing", ["--all"], "not found"),
    ):
        assert cause in shared_broker.ctl("topics", "delete-records", name, *options, "--execute", status=1).stderr
    assert offsets(shared_broker, topic) == [[0, 1, 2, 3, 4]] * 2
