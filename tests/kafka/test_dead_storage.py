"""An embedded store dies or is damaged during a move, and the operator answers with oxbowctl."""

import json
import shutil

import pulsar
import pytest
from confluent_kafka.admin import AdminClient, NewTopic
from damage import flip
from pulsar.schema import StringSchema
from records import read, values, write

from aftermath import restart_without
from oxbowd import SMALL
from rest import topic_path
from security import connect
from tiers import soak_except
from waiting import wait_for

DEADLINE = 120  # seconds
SETTINGS = (*SMALL, "topicPreloadDelaySeconds=-1", "defaultRetentionTimeInMinutes=-1", "defaultRetentionSizeInMB=-1")
VALUES = [b"record-%02d" % number for number in range(50)]


def clusters(broker, *words, status=0):
    return broker.ctl("bookie-clusters", *words, status=status).output


def status_of(broker):
    return json.loads(broker.ctl("-o", "json", "bookie-clusters", "status").output)


def health(broker):
    return broker.rest("GET", "brokers/health")


def fill(broker, topic):
    write(broker.bootstrap, topic, ({"value": value} for value in VALUES))


def move(broker):
    clusters(broker, "switch", "new", "--wait")
    clusters(broker, "move-data", "new", "--wait")


@pytest.fixture
def disk(tmp_path):
    return tmp_path / "new"


@pytest.fixture
def broker(new_broker, disk):
    """A broker with a second store, `new`, which is registered and empty."""
    new_broker.start(*SETTINGS)
    clusters(new_broker, "register", "new", "--metadata-service-uri", f"embedded:{disk}")
    return new_broker


@pytest.mark.soak
def test_the_broker_starts_without_the_new_disk_and_rolls_back(broker, disk):
    fill(broker, "idle")
    broker.restart()
    move(broker)
    fill(broker, "busy")  # its only ledger is open, on the new disk
    broker.kill()
    disk.rename(disk.with_name("aside"))
    broker.start()
    assert health(broker).status == 503 and "rollback" in health(broker).text and str(disk) in health(broker).text
    for path in ("brokers/internal-configuration", "bookie-clusters", "bookie-clusters/inventory"):
        assert broker.rest("GET", path).status == 200
    assert [value for name, value in broker.metrics().items() if name.startswith("pulsar_health")] == [0]

    clusters(broker, "rollback", "--wait")
    assert health(broker).status == 200
    fill(broker, "later")
    assert values(broker, "later") == VALUES
    waiting = broker.rest("GET", f"{topic_path('busy-partition-0')}/stats")
    assert waiting.status >= 500 and "give-up" in waiting.reason(), waiting.text

    disk.with_name("aside").rename(disk)
    wait_for(lambda: str(disk) not in health(broker).text, "the new disk", DEADLINE, 0.2)
    assert values(broker, "busy") == values(broker, "idle") == VALUES
    assert health(broker).text == "ok"  # the failed load counts until the topic has loaded


def test_a_lost_disk_costs_only_what_was_written_to_it(broker, disk):
    fill(broker, "orders")
    move(broker)
    write(broker.bootstrap, "orders", [{"value": b"only on the new disk"}])
    broker.kill()
    shutil.rmtree(disk)
    broker.start()
    clusters(broker, "rollback", "--wait")
    assert "orders" in clusters(broker, "move-data", "default", "--wait", status=1)
    assert "orders" in clusters(broker, "give-up", "new", "--accept-loss")
    clusters(broker, "unregister", "new")
    fill(broker, "orders")
    assert values(broker, "orders") == VALUES + VALUES
    assert health(broker).text == "ok"
    restart_without("new", broker)


def test_copies_serve_after_the_new_disk_is_lost(broker, disk):
    fill(broker, "orders")
    with connect(broker) as client:
        producer = client.create_producer("typed", schema=StringSchema())
        for text in ("replaced", "text"):
            producer.send(text, partition_key="key")
    broker.ctl("topics", "compact", "typed")
    broker.ctl("topics", "compaction-status", "typed", "--wait-complete")
    broker.ctl("topicPolicies", "set-max-producers", "typed", "--max-producers", "7")
    move(broker)
    clusters(broker, "rollback", "--wait")
    broker.kill()
    shutil.rmtree(disk)
    broker.start()
    assert values(broker, "orders") == VALUES
    with connect(broker) as client:
        reader = client.create_reader("typed", pulsar.MessageId.earliest, StringSchema(), is_read_compacted=True)
        assert reader.read_next(DEADLINE * 1000).value() == "text"
    assert "STRING" in broker.ctl("schemas", "get", "typed").output
    assert "7" in broker.ctl("topicPolicies", "get-max-producers", "typed").output
    assert "was read from its copy in default, because it is unreadable in new" in clusters(broker, "status")
    assert broker.metrics()["bookie_cluster_copy_reads_total"] > 0
    assert any("persistent/orders" in line for line in broker.events("ledger.copy.serving"))


def test_the_copy_serves_a_damaged_entry_until_a_move_replaces_it(broker, disk):
    fill(broker, "orders")
    move(broker)
    broker.stop()
    flip(disk, b"record-25")
    broker.start()
    assert values(broker, "orders") == VALUES
    assert "damaged" in status_of(broker)["copyReads"]["last"]
    clusters(broker, "verify", "new", status=1)
    clusters(broker, "rollback", "--wait")
    clusters(broker, "move-data", "default", "--wait")
    move(broker)
    clusters(broker, "cleanup", "--force")
    broker.restart()
    assert values(broker, "orders") == VALUES
    assert "copyReads" not in status_of(broker)


def move_after_a_backup(broker):
    """Leaves the broker stopped, with metadata from before the move."""
    fill(broker, "orders")
    broker.stop()
    backup = shutil.copytree(broker.data / "metadata", broker.data.with_name("backup"))
    move(broker.start())
    broker.stop()
    shutil.rmtree(broker.data / "metadata")
    backup.rename(broker.data / "metadata")


def restore(broker):
    return broker.restore_metadata("--accept-loss", settings=SETTINGS).stdout


@pytest.mark.parametrize("damaged", soak_except(["original", "copy"], "copy"))
def test_a_restore_keeps_the_copies_that_the_backup_lacks(broker, disk, damaged):
    for value in VALUES[:5]:  # an entry each, because a restore reads only the first and the last
        write(broker.bootstrap, "single", [{"value": value.upper()}])
    move_after_a_backup(broker)
    flip(disk if damaged == "copy" else broker.data / "store", b"RECORD-02")
    for _ in range(2):
        restore(broker)
    expected = [value.upper() for value in VALUES[:5]]
    assert broker.start().ctl("consume", "single", "--offset", 0).stdout.encode().split() == expected
    assert json.loads(clusters(broker, "plan", "new", "-o", "json"))["withoutCopying"] == 0  # they have no digest
    clusters(broker, "give-up", "default", "--accept-loss")
    move(broker)
    clusters(broker, "cleanup", "--force")
    clusters(broker, "verify", "new")
    broker.restart()
    assert (values(broker, "single"), values(broker, "orders")) == (expected, VALUES)


def test_a_restore_says_how_to_start_without_a_store_that_does_not_open(broker, disk):
    move_after_a_backup(broker)
    table = disk / "table.mdb"
    table.write_bytes(b"x" * table.stat().st_size)
    assert "rename its directory" in restore(broker)
    disk.rename(disk.with_name("aside"))
    assert values(broker.start(), "orders") == VALUES


def test_the_precheck_notices_at_once_that_the_store_was_removed(broker, disk):
    clusters(broker, "precheck", "new")
    shutil.rmtree(disk.rename(disk.with_name("aside")))  # the broker may be adding a file
    assert "were removed" in clusters(broker, "precheck", "new", status=1)


def test_a_second_rollback_changes_nothing(broker):
    clusters(broker, "switch", "new", "--wait")
    clusters(broker, "rollback", "--wait")
    for _ in range(2):
        said = clusters(broker, "rollback", "--wait")
        assert (status_of(broker)["active"], status_of(broker)["epoch"]) == ("default", 2)
        assert "nothing has changed" in said
        broker.restart("kill")
    clusters(broker, "switch", "new", "--wait")
    assert status_of(broker)["active"] == "new"


def test_a_throttle_set_before_the_first_switch_survives_a_restart(broker):
    clusters(broker, "throttle", "--bytes", "3M")
    broker.restart("kill")
    clusters(broker, "switch", "new", "--wait")
    assert status_of(broker)["switch"]["throttle"]["bytesPerSecond"] == 3 << 20


def test_the_configuration_may_name_the_new_cluster_after_a_rollback(broker, disk):
    fill(broker, "orders")
    clusters(broker, "switch", "new", "--wait")
    broker.stop()
    broker.start(*SETTINGS, f"bookkeeperMetadataServiceUri=embedded:{disk}")
    clusters(broker, "rollback", "--wait")
    broker.restart()
    assert status_of(broker)["active"] == "default"
    assert values(broker, "orders") == VALUES


def test_register_takes_the_option_of_pip_477(broker, tmp_path):
    clusters(broker, "register", "--name", "third", "--uri", f"embedded:{tmp_path / 'third'}")
    assert "third" in clusters(broker, "list")


@pytest.mark.parametrize("removed", soak_except(["directory", "segment"], "segment"))
def test_a_store_that_is_removed_under_the_broker_is_no_evidence(broker, disk, removed):
    fill(broker, "orders")
    move(broker)
    if removed == "directory":
        shutil.rmtree(disk.rename(disk.with_name("aside")))  # the broker may be adding a file
    else:
        min(disk.glob("seg-*")).unlink()
    assert "would not survive a restart" in clusters(broker, "cleanup", "--force", status=1)
    clusters(broker, "verify", "new", status=1)
    clusters(broker, "safe-to-release", "default", status=1)
    assert health(broker).status == 503
    clusters(broker, "rollback", "--wait")
    clusters(broker, "move-data", "default", "--wait")
    broker.kill()
    shutil.rmtree(disk, ignore_errors=True)
    broker.start(*SETTINGS)
    assert values(broker, "orders") == VALUES


def test_a_skipped_entry_keeps_the_offsets_of_later_pulsar_messages(new_broker):
    broker = new_broker.start(*SETTINGS, "autoSkipNonRecoverableData=true")
    broker.ctl("topics", "create-partitioned-topic", "orders", "-p", "1")
    with connect(broker) as client:
        producer = client.create_producer("orders", batching_enabled=False)
        for value in VALUES[:20]:
            producer.send(value)
    assert values(broker, "orders") == VALUES[:20]
    broker.stop()
    flip(broker.data / "store", VALUES[5])
    left = [(offset, value) for offset, value in enumerate(VALUES[:20]) if offset != 5]
    for skips in ("true", "false"):
        broker.start(*SETTINGS, f"autoSkipNonRecoverableData={skips}")
        assert [(message.offset(), message.value()) for message in read(broker.bootstrap, "orders")] == left
        broker.kill()


def test_a_flipped_byte_in_a_compacted_ledger_loses_one_key(new_broker):
    broker = new_broker.start(*SETTINGS, "producerResendWindowSeconds=0", "managedLedgerTrimDelaySeconds=0")
    admin = AdminClient({"bootstrap.servers": broker.bootstrap})
    config = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0", "segment.ms": "1000"}
    admin.create_topics([NewTopic("t", 1, 1, config=config)])["t"].result(DEADLINE)
    del admin  # it would keep reconnecting
    records = [{"key": b"%d" % number, "value": b"value-%03d" % number} for number in range(1000)]
    write(broker.bootstrap, "t", records, batch_num_messages=1)
    broker.restart()
    stats = f"{topic_path('t-partition-0')}/internalStats"
    wait_for(lambda: broker.rest("GET", stats).json()["numberOfEntries"] == 0, "the originals are trimmed", DEADLINE)
    assert broker.stop() == 0
    flip(broker.data / "store", b"value-500")

    said = clusters(broker.start(), "give-up", "default", "--accept-loss")
    left = [(offset, record["value"]) for offset, record in enumerate(records) if offset != 500]
    assert [(message.offset(), message.value()) for message in read(broker.bootstrap, "t")] == left
    assert "offsets 500 to 500" in said
