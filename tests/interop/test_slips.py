"""An operator's slip never destroys or hides data: stale backups, wrong and missing directories, failing disks."""

import json
import os
import re
import shutil

import pytest

from damage import FAILING_SYNC
from oxbowd import SMALL, Broker
from waiting import wait_for


def publish(broker, first, end):
    broker.rest("PUT", "persistent/public/default/t/subscription/keep")
    broker.ctl("produce", "t", stdin="".join(f"message-{i}\n" for i in range(first, end)), direct=True)


def consume(broker, status=0):
    done = broker.ctl("consume", "t", "--from", "earliest", status=status, direct=True)
    return [int(line.removeprefix("message-")) for line in done.stdout.split()], done.stderr


def register(broker, directory, status=0):
    words = ("register", "two", "--metadata-service-uri", f"embedded:{directory}")
    return broker.ctl("bookie-clusters", *words, status=status).stderr


def switch(broker):
    broker.ctl("bookie-clusters", "switch", "two", "--wait")


def owner_file(directory):
    (file,) = directory.glob("owner-*")
    return file


def listing(directory):
    return {path: path.stat().st_mtime_ns for path in directory.rglob("*")}


@pytest.fixture
def two(broker):
    """The directory of a registered second store. The first one holds ten messages."""
    publish(broker, 0, 10)
    register(broker, broker.folder / "two")
    return broker.folder / "two"


@pytest.fixture
def other(tmp_path):
    with Broker(tmp_path / "other") as broker:
        yield broker


@pytest.mark.parametrize(("switched", "how"), [(True, "stop"), (True, "kill"), (False, "stop")])
def test_stale_backup_does_not_start_until_it_is_restored_on_purpose(broker, two, other, switched, how):
    if switched:
        switch(broker)
    broker.stop()
    shutil.copytree(broker.data, other.data)
    broker.start()
    if not switched:
        switch(broker)
    publish(broker, 10, 110)
    getattr(broker, how)()
    before = listing(two)
    assert "is a copy" in other.refused_start()
    assert "ahead of the metadata" in other.replace_original().refused_start()
    assert listing(two) == before
    assert consume(broker.start())[0] == list(range(110))
    broker.stop()

    assert "--restore-metadata" in other.refused_start()
    other.restore_metadata("--accept-loss", settings=SMALL)
    assert consume(other.start())[0] == list(range(110))
    other.stop()
    assert str(two) in broker.refused_start()


def test_a_subscription_at_the_end_does_not_release_recovered_messages(broker):
    def unsubscribe(*words, status):
        return broker.ctl(*words, "-s", "oxbow-restore", status=status).stderr

    for topic in ("moved", "forced"):
        broker.ctl("topics", "create-subscription", topic, "-s", "oxbow-restore")  # as a restore does
        broker.ctl("produce", topic, stdin="recovered\n", direct=True)
        broker.ctl("topics", "create-subscription", topic, "-s", "audit")
    broker.restart()
    assert "subscription audit" in unsubscribe("namespaces", "unsubscribe", "public/default", status=1)
    assert "reset-cursor" in unsubscribe("topics", "unsubscribe", "moved", status=1)
    unsubscribe("topics", "unsubscribe", "forced", "--force", status=0)
    broker.ctl("topics", "reset-cursor", "moved", "-s", "audit", "--messageId", "earliest")
    unsubscribe("namespaces", "unsubscribe", "public/default", status=0)
    subscriptions = broker.rest("GET", "persistent/public/default/moved/stats").json()["subscriptions"]
    assert {name: each["msgBacklog"] for name, each in subscriptions.items()} == {"audit": 1}


def test_status_and_a_metric_show_each_hold_until_it_is_released(broker):
    def held():
        return json.loads(broker.ctl("status", "-o", "json").stdout)["restoreHolds"]

    broker.ctl("namespaces", "create", "public/other")
    broker.must("PUT", "persistent/public/other/wide/partitions", "130")  # more than one batch of the scan
    for topic, name in (("public/other/wide", "oxbow-restore"), ("a b", "oxbow-restore"), ("free", "audit")):
        broker.ctl("topics", "create-subscription", topic, "-s", name)
    assert held() == {}  # there was no restore, so the broker does not scan
    broker.restore_in_place().start(*SMALL, "topicPreloadDelaySeconds=-1")
    wait_for(lambda: broker.metrics()["oxbow_restore_held_topics"] == 132, "the count")  # a restore holds "free" too
    wide = sorted(f"persistent://public/other/wide-partition-{i}" for i in range(130))
    plain = ["persistent://public/default/a b", "persistent://public/default/free"]
    assert held() == {"public/default": plain, "public/other": wide}
    assert broker.must("GET", "broker-stats/load").json()["bundles"] == {}
    shown = broker.ctl("status").stdout
    assert "public/default/a b," in shown and "and 120 more" in shown
    for command in re.findall("'oxbowctl (namespaces unsubscribe .*?)'", shown):
        broker.ctl(*command.split())
    assert held() == {} and broker.metrics()["oxbow_restore_held_topics"] == 0


def test_backup_of_all_directories_is_restored_without_questions(broker, two):
    switch(broker)
    broker.stop()
    for directory in (broker.data, two):
        shutil.copytree(directory, f"{directory}.backup")
    publish(broker.start(), 10, 20)
    broker.stop()
    for directory, problem in ((two, "behind the metadata"), (broker.data, None)):
        shutil.rmtree(directory)
        os.rename(f"{directory}.backup", directory)
        assert problem is None or problem in broker.refused_start()
    assert consume(broker.start())[0] == list(range(10))


def test_snapshot_of_a_running_brokers_metadata_becomes_stale(broker):
    metadata, store = broker.data / "metadata/data.mdb", broker.data / "store"
    snapshot, generation = metadata.read_bytes(), owner_file(store)
    publish(broker, 0, 10)
    wait_for(lambda: not generation.exists(), "a new generation", 60)
    broker.kill()
    metadata.write_bytes(snapshot)
    assert "ahead of the metadata" in broker.refused_start()


def test_directory_with_other_files_is_not_registered(broker, tmp_path):
    (tmp_path / "home/photos").mkdir(parents=True)
    for directory, example in ((broker.data / "metadata", "data.mdb"), (tmp_path / "home", "photos")):
        before = set(listing(directory))
        assert f"{directory} holds other files, such as {example}" in register(broker, directory, status=1)
        assert set(listing(directory)) == before
    (tmp_path / "disk/lost+found").mkdir(parents=True)
    register(broker, tmp_path / "disk")
    broker.restart()
    broker.ctl("bookie-clusters", "unregister", "two")
    register(broker, tmp_path / "disk")


@pytest.mark.parametrize("has_owner_file", [True, False])
def test_another_brokers_store_is_not_registered(broker, other, has_owner_file):
    publish(other.start(), 0, 10)
    other.stop()
    if not has_owner_file:
        owner_file(other.data / "store").unlink()
    assert "another broker" in register(broker, other.data / "store", status=1)
    assert consume(other.start())[0] == list(range(10))


def test_a_restore_adds_no_store_but_its_own(broker, other, tmp_path):
    def refusal(directory, option="--register-storage"):
        before = listing(directory)
        done = broker.restore_metadata("--accept-loss", option, f"two=embedded:{directory}", status=1)
        assert listing(directory) == before
        return done.stderr

    publish(other.start(), 0, 10)
    register(other, tmp_path / "unused")
    broker.stop()
    (tmp_path / "empty").mkdir()
    assert "there is no store" in refusal(tmp_path / "empty", "--register-bucket")
    assert "there is no store" in refusal(tmp_path / "typo") and not (tmp_path / "typo").exists()
    assert (
        "is in use" in broker.restore_metadata(f"--register-storage=two=embedded:{other.data}/store", status=1).stderr
    )
    other.kill()
    assert "there is no store" in refusal(other.data)
    assert "belong to another cluster" in refusal(other.data / "store")
    assert "holds no ledger of this cluster" in refusal(tmp_path / "unused")
    assert consume(other.start())[0] == list(range(10))
    other.stop()
    assert "belong to another cluster" in refusal(other.data / "store")
    assert "two" not in broker.start().ctl("storage", "list").stdout


@pytest.mark.parametrize("name", ["metadata", "metadata/data.mdb", "store"])
def test_missing_part_of_the_data_directory_stops_the_start(broker, name):
    publish(broker, 0, 10)
    broker.stop()
    away = (broker.data / name).rename(broker.folder / "away")
    sentence = broker.refused_start()
    assert "missing" in sentence
    assert str(broker.data / name) in sentence
    assert not (broker.data / name).exists()
    away.rename(broker.data / name)
    assert consume(broker.start())[0] == list(range(10))


@pytest.mark.parametrize("part", ["file", "node"])
def test_damaged_metadata_names_the_restore(broker, part):
    broker.stop()
    file, instance = broker.data / "metadata/data.mdb", (broker.data / "cluster").read_bytes().split()[0]
    good = file.read_bytes()
    file.write_bytes(b"x" * len(good) if part == "file" else good.replace(instance, b"x" * len(instance)))
    assert "run oxbowd --restore-metadata" in broker.refused_start()


def test_store_does_not_start_with_other_metadata(broker):
    publish(broker, 0, 10)
    broker.stop()
    broker.settings = (*SMALL, f"metadataStoreUrl=lmdb:{broker.folder}/typo")
    assert "the metadata is missing" in broker.refused_start()


@pytest.mark.usefixtures("two")
def test_missing_inactive_store_is_named_until_it_is_back(broker):
    switch(broker)
    publish(broker, 10, 20)
    broker.stop()
    store = broker.data / "store"
    away = store.rename(broker.folder / "away")
    broker.start()
    health = broker.rest("GET", "brokers/health")
    assert (health.status, health.text.split(":")[0]) == (200, "degraded")
    assert str(store) in broker.ctl("brokers", "health", status=1).stderr
    assert str(store) in broker.ctl("bookie-clusters", "status").stdout
    assert str(store) in broker.rest("GET", "persistent/public/default/t/subscription/keep/position/1").reason()
    assert str(store) in consume(broker, status=1)[1]
    assert str(store) in broker.events("dispatch.read.failed")[0]
    away.rename(store)
    broker.ctl("bookie-clusters", "register", "default", "--metadata-service-uri", f"embedded:{store}")
    assert broker.ctl("brokers", "health").stdout == "ok\n"
    assert consume(broker)[0] == list(range(20))


@pytest.mark.parametrize("damaged", [1, 2])
def test_consume_prints_what_precedes_a_damaged_message_and_fails(broker, damaged):
    for i in range(3):
        publish(broker, i, i + 1)
    broker.stop()
    (segment,) = (broker.data / "store").glob("seg-*")
    segment.write_bytes(segment.read_bytes().replace(b"message-%d" % damaged, b"message-x"))
    numbers, error = consume(broker.start(), status=1)
    assert numbers == list(range(damaged))
    assert re.search(rf"entry \d+:{damaged} .*damaged", error)


def test_health_fails_once_the_metadata_store_has_failed(new_broker, tmp_path):
    trigger = tmp_path / "trigger"
    broker = new_broker.start(env=FAILING_SYNC | {"FAIL_METADATA": str(trigger)})
    trigger.touch()
    assert broker.rest("PUT", "namespaces/public/new").status >= 500
    trigger.unlink()
    health = broker.rest("GET", "brokers/health")
    assert health.status == 503
    assert "metadata store" in health.reason()
    assert broker.restart("kill").rest("GET", "brokers/health").text == "ok"


@pytest.mark.parametrize("metadata", ["", "memory:"])
def test_file_system_that_cannot_sync_directories_is_named(new_broker, tmp_path, metadata):
    new_broker.settings = (*SMALL, f"metadataStoreUrl={metadata}")
    new_broker.refused_start(env=FAILING_SYNC | {"FAIL_DIRECTORY": str(tmp_path)})
    assert "cannot sync directories" in new_broker.log()
