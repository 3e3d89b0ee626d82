"""`--restore-metadata` and `give-up` on a bucket, as a Kafka client sees them."""

import shutil

import pytest
from backups import JUMP, announced_jump, back_up, put_back
from brokers import Member
from confluent_kafka.admin import AdminClient, NewTopic
from oxbowd import end
from records import create, read, write
from stores import SETTINGS, storage, wait_until_repacked
from waiting import wait_for


def produce(broker, numbers):
    write(broker.bootstrap, "k", [{"value": str(number)} for number in numbers])


def offsets(broker):
    """By value."""
    return {int(message.value()): message.offset() for message in read(broker.bootstrap, "k")}


@pytest.fixture
def new_broker(tmp_path, proxy):
    """Like the usual one, but it can be frozen for a backup."""
    with Member(tmp_path) as member:
        yield member
        end(member)


def restore(broker, *flags):
    """Goes back to the backup, and returns the report."""
    put_back(broker.kill(), "metadata")
    return broker.restore_metadata("--accept-loss", *flags).stdout


def test_scenario_19_a_restore_finds_every_acknowledged_record(broker, bucket):
    create(broker.bootstrap, "k", 1)
    produce(broker, range(10))
    back_up(broker)
    produce(broker, range(10, 20))
    wait_until_repacked(bucket)
    produce(broker.restart("kill"), range(20, 30))
    report = restore(broker)
    assert "lost:" not in report and "so Kafka offsets jump ahead" in report  # nothing names the last object
    produce(broker.start(), [30])
    assert offsets(broker) == {number: number for number in range(30)} | {30: 2**36 + 30}


@pytest.mark.soak
def test_a_restore_registers_a_bucket_that_the_backup_lacks(new_broker, uri):
    broker = new_broker.start(*SETTINGS)
    create(broker.bootstrap, "k", 1)
    produce(broker, range(10))
    back_up(broker)
    storage(broker, "register", "cloud", "--uri", uri)
    storage(broker, "switch", "cloud", "--wait")
    produce(broker, range(10, 20))
    broker.stop()
    assert "lost:" not in restore(broker, "--register-bucket", f"cloud={uri}")
    produce(broker.start(), [20])
    assert offsets(broker) == {number: number for number in range(20)} | {20: JUMP + 20}


@pytest.mark.soak
def test_a_bucket_names_the_storage_that_a_restored_data_directory_lacks(broker, bucket, tmp_path):
    create(broker.bootstrap, "k", 1)
    produce(broker, range(10))
    broker.stop()
    shutil.copytree(broker.data, tmp_path / "whole")
    broker.start()
    for name in ("two", "gone"):
        storage(broker, "register", name, "--uri", bucket.uri(name))
    storage(broker.restart(), "unregister", "gone")
    storage(broker, "switch", "two", "--wait")
    produce(broker, range(10, 20))
    broker.stop()
    shutil.rmtree(broker.data)
    shutil.copytree(tmp_path / "whole", broker.data)
    done = broker.restore_metadata(status=1)
    assert "storage two is not in the backup" in done.stdout
    assert "storage gone" not in done.stdout
    report = broker.restore_metadata("--register-storage", f"two={bucket.uri('two')}").stdout
    produce(broker.start(), [20])
    assert offsets(broker) == {number: number for number in range(20)} | {20: announced_jump(report) + 20}


@pytest.mark.soak
def test_a_restore_finds_a_compacted_ledger_whose_input_is_trimmed(new_broker, bucket, uri):
    trimming = "defaultRetentionTimeInMinutes=0", "defaultRetentionSizeInMB=0", "managedLedgerTrimDelaySeconds=0"
    broker = new_broker.start(*SETTINGS, *trimming, "managedLedgerMaxEntriesPerLedger=2", f"storageUrl={uri}")
    topic = "persistent/public/default/k-partition-0"
    admin = AdminClient({"bootstrap.servers": broker.bootstrap})
    admin.create_topics([NewTopic("k", 1, config={"cleanup.policy": "compact", "segment.ms": "1"})])["k"].result(90)
    del admin
    back_up(broker)
    for number in range(10):
        write(broker.bootstrap, "k", [{"key": str(number), "value": str(number)}])

    def is_trimmed():
        broker.rest("PUT", f"{topic}/compaction")
        broker.rest("POST", f"{topic}/trim")
        return len(broker.must("GET", f"{topic}/internalStats").json()["ledgers"]) <= 2

    wait_for(is_trimmed, "compaction and trimming", 30, 0.2)
    wait_until_repacked(bucket)
    restore(broker)
    assert offsets(broker.start()) == {number: number for number in range(10)}


def test_scenario_11_the_offsets_of_an_object_that_is_given_up_are_not_used_again(new_broker, bucket, uri):
    broker = new_broker.start(*SETTINGS, "bucketRepackIntervalSeconds=600", f"storageUrl={uri}")
    create(broker.bootstrap, "k", 1)
    produce(broker, range(10))
    kept = bucket.keys("oxbow/j/").keys()
    produce(broker, range(10, 20))
    broker.kill()
    for key in bucket.keys("oxbow/j/").keys() - kept:
        bucket.delete(key)
    listed = storage(broker.start(), "give-up", "default")
    assert "this journal object is missing" in listed and "(part)" in listed
    storage(broker, "give-up", "default", "--accept-loss")
    produce(broker, [20])
    found = offsets(broker)
    assert found.pop(20) >= 20
    assert found == {number: number for number in range(10)}
    assert "0 are lost" in storage(broker, "give-up", "default")
