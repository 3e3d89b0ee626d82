"""`--restore-metadata` while a store is missing, out of date, or unknown to the backup."""

import json
import re
import shutil

import pytest
import undo
from backups import JUMP, back_up, fetch, produce, put_back
from brokers import Member
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic
from oxbowd import SMALL
from waiting import wait_for

SCHEMA = "schemas/public/default/k/schema"


@pytest.fixture
def broker(tmp_path):
    """A running broker with the Kafka topic k, which has the values 0 to 9."""
    with Member(tmp_path / "member") as member:
        admin = AdminClient({"bootstrap.servers": member.start().bootstrap})
        admin.create_topics([NewTopic("k", 1)])["k"].result(90)
        produce(member, "k", range(10))
        yield member
        assert member.trouble() is None, member.trouble()


def clusters(broker, *words):
    broker.ctl("bookie-clusters", *words)


def register(broker):
    clusters(broker, "register", "two", "--uri", f"embedded:{broker.folder}/two")


def switch_and_produce(broker):
    clusters(broker, "switch", "two", "--wait")
    produce(broker, "k", range(10, 20))


def run_restore(broker, *flags):
    return broker.restore_metadata(*flags, settings=SMALL, status=None)


def losses(done):
    return [line for line in done.stdout.splitlines() if line.startswith("lost: ")]


def consent(refused):
    return re.search(r"--accept-loss=[0-9a-f]+", refused.stderr)[0]


def restore(broker, *flags):
    """Restores, and returns the losses. The run that accepts them must list the same ones as the run that refuses."""
    first = run_restore(broker, *flags)
    assert first.returncode == int(bool(losses(first))), first.stdout + first.stderr
    if losses(first):
        second = run_restore(broker, *flags, consent(first))
        assert (second.returncode, losses(second)) == (0, losses(first)), second.stderr
    return "\n".join(losses(first))


def next_offset(broker):
    produce(broker, "k", [100])
    return fetch(broker, "k", 100)[100]


def test_copies_are_used_when_the_original_store_is_gone(broker):
    register(broker)
    back_up(broker)
    switch_and_produce(broker)
    clusters(broker, "move-data", "two", "--wait")
    broker.stop()
    shutil.rmtree(broker.data / "store")
    put_back(broker, "metadata")
    assert "k-partition-0" not in restore(broker)
    clusters(broker.start(), "switch", "two", "--wait")
    broker.ctl("bookie-clusters", "cleanup", "--force", status=None)
    assert fetch(broker, "k", 19) == {number: number for number in range(20)}


def test_open_ledger_without_a_copy_is_listed_before_it_is_dropped(broker):
    register(broker)
    back_up(broker)
    switch_and_produce(broker)
    broker.stop()
    shutil.rmtree(broker.data / "store")
    put_back(broker, "metadata")
    assert "k-partition-0: ledger" in restore(broker)


def test_complete_copy_wins_over_a_short_original(broker):
    register(broker)
    back_up(broker)
    produce(broker, "k", range(10, 20))
    clusters(broker, "switch", "two", "--wait")
    clusters(broker, "move-data", "two", "--wait")
    broker.stop()
    put_back(broker, "metadata")
    put_back(broker, "store")
    lost = restore(broker)
    assert "k-partition-0" not in lost
    assert "storage default is no newer than the metadata" in lost
    assert fetch(broker.start(), "k", 19) == {number: number for number in range(20)}


def test_original_is_used_when_the_store_of_its_copy_is_gone(broker):
    register(broker)
    clusters(broker, "switch", "two", "--wait")
    back_up(broker)
    clusters(broker, "move-data", "two", "--wait")
    clusters(broker, "cleanup", "--force")
    broker.stop()
    shutil.rmtree(broker.folder / "two")
    put_back(broker, "store")
    restore(broker)
    broker.start().ctl("bookie-clusters", "rollback", "--wait", status=None)
    clusters(broker, "give-up", "two", "--accept-loss")
    assert fetch(broker.restart(), "k", 9) == {number: number for number in range(10)}


@pytest.mark.parametrize("copy", ["kept", "lost"])
def test_schema_that_was_moved_is_found_or_listed(broker, copy):
    broker.must("POST", SCHEMA, '{"type": "STRING", "schema": "", "properties": {}}')
    register(broker)
    back_up(broker)
    clusters(broker, "switch", "two", "--wait")
    clusters(broker, "move-data", "two", "--wait")
    clusters(broker, "cleanup", "--force")
    broker.stop()
    put_back(broker, "metadata")
    if copy == "lost":
        shutil.rmtree(broker.folder / "two")
        assert "/schemas/public/default/k: version 0" in restore(broker)
    else:
        assert restore(broker) == ""
        assert broker.start().must("GET", SCHEMA).json()["type"] == "STRING"


def test_store_that_was_away_during_a_restore(broker):
    register(broker)
    back_up(broker)
    switch_and_produce(broker)
    broker.stop()
    put_back(broker, "metadata")
    (broker.folder / "two").rename(broker.folder / "away")
    assert "storage two" in restore(broker)
    assert next_offset(broker.start()) >= 20
    broker.stop()
    (broker.folder / "away").rename(broker.folder / "two")
    assert "is in storage two, but the topic has continued without it" in restore(broker)


def test_store_that_the_backup_does_not_know(broker):
    back_up(broker)
    register(broker)
    switch_and_produce(broker)
    broker.stop()
    put_back(broker, "metadata")
    assert "storage two is not in the backup" in restore(broker)
    assert next_offset(broker.start()) >= 20


@pytest.mark.parametrize("ending", ["stop", "kill"])  # after a kill, only the journal has the store's ledgers
def test_a_restore_adds_a_store_that_the_backup_does_not_know(broker, ending):
    back_up(broker)
    register(broker)
    switch_and_produce(broker)
    (old,) = (broker.folder / "backup/store").glob("owner-*")
    wait_for(lambda: ending == "stop" or not (broker.data / "store" / old.name).exists(), "a new generation")
    getattr(broker, ending)()
    put_back(broker, "metadata")
    assert "add --register-storage two=URI" in run_restore(broker).stdout
    done = run_restore(broker, "--register-storage", f"two=embedded:{broker.folder}/two")
    assert (done.returncode, losses(done)) == (0, []), done.stderr
    produce(broker.start(), "k", [20])
    assert fetch(broker, "k", 20) == {number: number for number in range(20)} | {20: JUMP + 20}
    clusters(broker, "switch", "two", "--wait")


def test_a_new_store_is_on_record_before_it_acknowledges(broker):
    """The periodic advance would put it there within a second, so this hurries."""
    for name in ("two", "three", "four"):
        broker.must(
            "POST", f"bookie-clusters/{name}", json.dumps({"metadataServiceUri": f"embedded:{broker.folder}/{name}"})
        )
        broker.must("PUT", f"persistent/public/default/{name}")
        broker.must("PUT", f"bookie-clusters/topics/public/default/{name}/target", json.dumps({"target": name}))
        broker.must("PUT", f"persistent/public/default/{name}/unload")
        broker.ctl("produce", name, "-m", "x")
        assert name in (broker.data / "cluster").read_text().splitlines()[3].split()


def test_two_histories_with_the_same_offsets_are_listed(broker):
    two, other = broker.folder / "two", broker.folder / "other"
    register(broker)
    broker.stop()
    shutil.copytree(broker.data, broker.folder / "backup")
    shutil.copytree(two, other)
    for _ in range(3):  # so that its ledger gets the higher id
        broker.start().ctl("topics", "stats", "k-partition-0")
        broker.stop()
    switch_and_produce(broker.start())
    broker.stop()
    shutil.rmtree(broker.data)
    (broker.folder / "backup").rename(broker.data)
    newer = two.rename(broker.folder / "newer")
    other.rename(two)
    produce(broker.start(), "k", range(20, 25))
    broker.stop()
    shutil.rmtree(two)
    newer.rename(two)
    assert "begins at Kafka offset 10, but the offsets below 15 are in use" in restore(broker)


def test_store_that_went_back_has_lost_the_end_of_an_open_ledger(broker):
    back_up(broker)
    produce(broker, "k", range(10, 20))
    broker.stop()
    put_back(broker, "store")
    assert "k-partition-0: ledger" in restore(broker)
    assert next_offset(broker.start()) >= 20
    assert list(fetch(broker, "k", 100)) == [*range(10), 100]


def test_consent_to_a_list_does_not_cover_a_further_loss(broker):
    register(broker)
    back_up(broker)
    broker.ctl("topics", "delete", "k", "--force")
    undo.purge_all(broker)
    broker.stop()
    put_back(broker, "metadata")
    accepted = consent(run_restore(broker))
    (broker.folder / "two").rename(broker.folder / "away")
    refused = run_restore(broker, accepted)
    assert refused.returncode == 1
    assert "are not the list" in refused.stderr
    (broker.folder / "away").rename(broker.folder / "two")
    assert run_restore(broker, "--accept-loss=no").returncode == 2
    assert losses(run_restore(broker, accepted))
    again = run_restore(broker)
    assert not losses(again)
    assert "lost earlier: persistent://public/default/k-partition-0: " in again.stdout
    assert "finds no further loss" in again.stdout


def test_offsets_of_a_named_storage_are_skipped(broker):
    broker.stop()
    assert "has only these storages: default" in run_restore(broker, "--restored-storage", "defualt").stderr
    assert "which comes from a backup" in restore(broker, "--restored-storage", "default")
    assert next_offset(broker.start()) > 2**36


@pytest.mark.parametrize("before", [["0"], []], ids=["in_the_middle", "at_the_start"])
def test_a_jump_stays_when_the_given_up_store_is_back(broker, before):
    def publish(*values):
        broker.ctl("produce", "p", stdin="".join(f"{value}\n" for value in values), direct=True)

    register(broker)
    broker.ctl("namespaces", "set-retention", "public/default", "--time", "-1", "--size", "-1")
    broker.ctl("topics", "create-partitioned-topic", "p", "--partitions", "1")
    publish(*before)
    clusters(broker, "switch", "two", "--wait")
    publish(1)
    clusters(broker, "rollback", "--wait")
    publish(2)
    back_up(broker)
    broker.stop()
    away = (broker.folder / "two").rename(broker.folder / "away")
    clusters(broker.start(), "give-up", "two", "--accept-loss")
    jumped = fetch(broker, "p", 2)[2]
    assert jumped >= 2**36
    broker.stop()
    away.rename(broker.folder / "two")
    put_back(broker, "metadata")
    assert "p-partition-0" not in restore(broker)
    offsets = fetch(broker.start(), "p", 2)
    assert offsets[2] == jumped
    assert 1 in offsets


def send(producer, value):
    """Returns the offset."""
    answers = []
    producer.produce("k", str(value), key="key", on_delivery=lambda *answer: answers.append(answer))
    producer.flush(90)
    [(error, message)] = answers
    assert error is None
    return message.offset()


@pytest.mark.parametrize(("policy", "restarts"), [("delete", 0), ("delete", 2), ("compact", 0)])
def test_wholly_trimmed_partition_needs_no_consent_and_its_producer_continues(broker, policy, restarts):
    partition = "persistent/public/default/k-partition-0"
    producer = Producer({"bootstrap.servers": broker.bootstrap, "enable.idempotence": True, "log_level": 0})
    admin = AdminClient({"bootstrap.servers": broker.bootstrap, "log_level": 0})
    config = ConfigEntry("cleanup.policy", policy, incremental_operation=AlterConfigOpType.SET)
    [altered] = admin.incremental_alter_configs([ConfigResource("topic", "k", incremental_configs=[config])]).values()
    altered.result(90)
    if policy == "compact":
        undo.purge(broker, undo.find(broker, topic="k"))
    send(producer, 10)
    broker.stop()
    back_up(broker.start("producerResendWindowSeconds=0"))
    for value in (11, 12):
        send(producer, value)
        broker.must("PUT", f"{partition}/unload")
    if policy == "delete":
        [deleted] = admin.delete_records([TopicPartition("k", 0, 13)]).values()
        deleted.result(90)
        undo.purge(broker, undo.find(broker, topic="k"))
    else:
        broker.must("PUT", f"{partition}/compaction")
    wait_for(lambda: len(broker.must("GET", f"{partition}/internalStats").json()["ledgers"]) == 1, "the trim", 60)
    for _ in range(restarts):
        broker.restart().must("GET", f"{partition}/stats")
    broker.stop()
    put_back(broker, "metadata")
    assert restore(broker) == ""
    broker.start()
    assert send(producer, 13) == JUMP + 13


def test_a_topic_without_new_records_is_held_against_the_backups_retention(broker):
    produce(broker, "idle", range(3))
    broker.restart().stop()  # so that the topic has no ledger that could have grown
    shutil.copytree(broker.data, broker.folder / "backup")
    broker.start().ctl("topics", "alter", "idle", "--config", "retention.ms=-1")
    broker.stop()
    put_back(broker, "metadata")
    report = broker.restore_metadata().stdout
    assert "unknown: no record shows whether settings" in report and "loses no" not in report
    subscriptions = broker.start().must("GET", "persistent/public/default/idle-partition-0/subscriptions").json()
    assert subscriptions == ["oxbow-restore"]


def restore_after_a_stop(broker):
    """Returns the report, with the broker running again."""
    assert broker.stop() == 0
    put_back(broker, "metadata")
    done = run_restore(broker)
    assert done.returncode == 0, done.stdout + done.stderr
    broker.start()
    return done.stdout


@pytest.mark.parametrize("then", ["nothing", "restart", "reload", "unload"])
def test_acknowledgements_survive_a_clean_stop_and_a_restore(broker, then):
    broker.ctl("topics", "create-subscription", "t", "-s", "old")
    broker.ctl("produce", "t", stdin="read\n" * 100)
    back_up(broker)
    broker.ctl("topics", "create-subscription", "t", "-s", "new", "--messageId", "earliest")
    for name in ("old", "new"):
        assert broker.ctl("consume", "t", "--subscription", name).stdout == "read\n" * 100
    broker.ctl("produce", "t", stdin="unread\n")
    if then == "restart":
        broker.restart()
    elif then != "nothing":
        broker.ctl("topics", "unload", "t")
    if then != "unload":
        broker.stats("t")
    report = restore_after_a_stop(broker)
    redelivered = [line.split()[1:3] for line in report.splitlines() if line.startswith("redeliver: ")]
    assert redelivered == ([["persistent://public/default/t:", "old"]] if then == "unload" else [])
    if then != "unload":
        assert broker.stats("t")["subscriptions"].keys() >= {"old", "new"}
        for name in ("old", "new"):
            assert broker.ctl("consume", "t", "--subscription", name).stdout == "unread\n"


def test_unused_partitions_are_restored(broker):
    back_up(broker)
    admin = AdminClient({"bootstrap.servers": broker.bootstrap})
    admin.create_topics([NewTopic("kafka", 8)])["kafka"].result(90)
    broker.must("PUT", "persistent/public/default/pulsar/partitions", "8")
    broker.must("POST", "persistent/public/default/k/partitions", "8")
    for partition in ("kafka-partition-1", "pulsar-partition-1", "k-partition-0"):
        broker.ctl("produce", partition, stdin="1\n")
    restore_after_a_stop(broker)
    for topic in ("kafka", "pulsar", "k"):
        assert broker.must("GET", f"persistent/public/default/{topic}/partitions").json()["partitions"] == 8, topic
        broker.ctl("produce", f"{topic}-partition-7", stdin="7\n")
        assert broker.ctl("consume", f"{topic}-partition-7").stdout == "7\n"


def test_the_hold_stays_while_nothing_else_keeps_the_recovered_messages(broker):
    back_up(broker)
    subscribe = "topics", "create-subscription", "t", "-s", "s", "--messageId", "earliest"
    broker.ctl(*subscribe)
    broker.ctl("produce", "t", stdin="unread\n")
    restore_after_a_stop(broker)
    release = "namespaces", "unsubscribe", "public/default", "--sub", "oxbow-restore"
    assert "t has no other subscription" in broker.ctl(*release, status=1).stderr
    broker.ctl(*subscribe)
    broker.ctl(*release)
    assert broker.ctl("consume", "t", "--subscription", "s").stdout == "unread\n"


def test_a_registration_says_what_backups_need(broker):
    said = broker.ctl("storage", "register", "two", "--uri", f"embedded:{broker.folder}/two").stdout
    assert f"backups include {broker.folder}/two" in said and "Take a new backup" in said
