"""Snapshots of the metadata: when they are taken and shown, and what a restore refuses."""

import json
import re
import shutil
import time

import pytest
from audit_lines import new_values
from backups import announced_jump
from cluster import Cluster
from deviations import Needed
from oxbowd import CRASH_STATUS
from records import read, write
from snapshots import COMMAND, await_snapshot, drop, lines, listed, lose_machines, objects, restore, take
from stores import DEADLINE, SETTINGS, storage
from waiting import wait_for

AGE = "oxbow_metadata_snapshot_age_seconds"
UNSCHEDULED = Needed("metadataSnapshotIntervalSeconds=0", "the test takes each snapshot itself")


def add(broker, *numbers):
    write(broker.bootstrap, "orders", [{"value": str(number)} for number in numbers])


def assert_has(broker, count, jump_before_last=0):
    expected = [(n + jump_before_last * (n == count - 1), n) for n in range(count)]
    assert [(m.offset(), int(m.value())) for m in read(broker.bootstrap, "orders")] == expected


def is_empty(postgres, schema):
    """A session leaves only the parents of its nodes."""
    return postgres.sql(f"SELECT count(*) FROM {schema}.oxbow_nodes WHERE value <> '' AND session = 0") == "0"


def test_an_operator_finds_the_way_back_through_each_refusal(brokers, new_broker, postgres, schema, bucket):
    (broker,) = brokers.start(1, UNSCHEDULED)
    add(broker, 0)
    assert "Metadata snapshot in default: none, so this bucket alone cannot restore" in broker.ctl("status").stdout
    assert re.search(r"^default +1 ", broker.ctl("metadata", "snapshot").stdout, re.M)
    add(broker, 1)
    assert take(broker) == 2
    assert new_values(broker, "POST", "metadata/snapshots") == [None, None]
    add(broker, 2)
    shown = json.loads(broker.ctl("metadata", "snapshots", "-o", "json").stdout)["buckets"][0]["snapshots"]
    sizes = [(number, sum(bucket.keys(f"oxbow/s/{number:010}-").values())) for number in (2, 1)]
    assert [(each["number"], each["bytes"]) for each in shown] == sizes
    assert re.search(r"Metadata snapshot in default: \d+.* old", broker.ctl("status").stdout)

    new_broker.settings = *brokers.settings, f"metadataStoreUrl={postgres.url(schema=f'{schema}_other')}"
    assert f"live broker {broker.id}" in restore(new_broker, "--accept-loss", status=1)
    assert is_empty(postgres, f"{schema}_other")
    add(broker, 3)
    brokers.stop()
    assert "is not empty" in restore(broker, "--accept-loss", status=1)

    drop(postgres, schema)
    assert COMMAND in broker.refused_start()
    shutil.rmtree(broker.data)
    assert COMMAND in broker.refused_start()
    drop(postgres, schema)

    (part,) = bucket.keys("oxbow/s/0000000002-").keys() - {key for key in bucket.keys() if key.endswith("manifest")}
    bucket.put(part, bucket.get(part)[:-1])
    before = objects(bucket)
    assert re.search("snapshot 2 .* is damaged.* add --snapshot 1$", restore(broker, status=1), re.M)
    assert "has no snapshot 7, but these: 2 1" in restore(broker, "--snapshot", 7, status=1)
    plan = restore(broker, "--snapshot", 1, "--dry-run")
    assert "comes from snapshot 1 of" in plan and not lines(plan, "lost")
    assert is_empty(postgres, schema) and objects(bucket) == before

    restore(broker, "--snapshot", 1, env={"OXBOW_CRASH_POINT": "from_bucket.imported"}, status=CRASH_STATUS)
    assert COMMAND in broker.refused_start()
    report = restore(broker, "--snapshot", 1)
    add(broker.start(), 4)
    assert_has(broker, 5, announced_jump(report))
    assert take(broker) == 3


@pytest.mark.soak
@pytest.mark.parametrize("end", ["stop", "kill"])
def test_a_revoked_acl_stays_revoked(tmp_path, postgres, bucket, end):
    acl = "--user", "app", "--topic", "orders", "--operation", "read"
    with Cluster(tmp_path, metadata=postgres, storage=bucket, logins=True) as cluster:
        (broker,) = cluster.start(1)
        broker.ctl("acls", "create", *acl)
        granted = take(broker)
        broker.ctl("acls", "delete", *acl, "--yes")
        getattr(broker, end)()
        drop(postgres, cluster.schema)
        lose_machines(broker)
        refused = restore(broker, "--snapshot", granted, status=1)
        assert [line for line in lines(refused, "lost") if "a revoked right" in line]
        assert not lines(restore(broker), "lost change")
        assert "orders" not in broker.start().ctl("acls", "list").stdout


@pytest.mark.soak
def test_a_dump_is_not_called_lossless_without_the_last_object(brokers, postgres, schema, bucket, tmp_path):
    (broker,) = brokers.start(1, Needed("fastWritesInNewCluster=false", "the end of a phase would name the object"))
    add(broker, 0)
    postgres.tool("pg_dump", "-Fc", "-n", schema, "-f", tmp_path / "dump", user="oxbow")
    add(broker, 1)
    brokers.stop()
    postgres.tool("pg_restore", "--clean", "--single-transaction", tmp_path / "dump", user="oxbow")
    assert "loses nothing." in restore(broker, source="--dry-run")
    keys = sorted(bucket.keys("oxbow/j/"))
    for key in keys[1:]:
        bucket.delete(key)
    assert "journal object is missing" in broker.restore_metadata(status=1).stdout
    broker.restore_metadata("--accept-loss")
    storage(broker.start(), "give-up", "default", "--accept-loss")
    add(broker, 2)
    assert read(broker.bootstrap, "orders")[-1].offset() > 2**36


@pytest.mark.soak
def test_the_command_works_on_what_a_refused_start_has_left(brokers, postgres, schema):
    (broker,) = brokers.start(1)
    add(broker, 0)
    take(broker)
    drop(postgres, schema)
    wait_for(lambda: COMMAND in broker.log(), "the running broker names the command", DEADLINE, 0.2)
    lose_machines(broker)
    assert COMMAND in broker.refused_start()
    restore(broker)
    assert_has(broker.start(), 1)


@pytest.mark.soak
def test_a_bucket_without_a_snapshot_and_a_live_embedded_broker_are_refused(brokers, new_broker, url, bucket):
    new_broker.start(*SETTINGS, UNSCHEDULED, f"storageUrl={bucket.uri()}")
    add(new_broker, 0)
    other = brokers.add()
    other.settings = brokers.settings
    assert "has no snapshot of the metadata" in restore(other, status=1)
    take(new_broker)
    assert "in use by a live broker" in restore(other, "--accept-loss", status=1)
    add(new_broker, 1)
    assert_has(new_broker.restart(), 2)


@pytest.mark.soak
def test_a_change_through_any_broker_is_in_a_snapshot_within_a_minute(brokers, postgres, schema):
    members = brokers.start(2)
    await_snapshot(members[0], 0)
    (leader,) = wait_for(lambda: [member for member in members if AGE in member.metrics()], "the metric", DEADLINE)
    (follower,) = set(members) - {leader}
    changed = time.time()
    follower.ctl("tenants", "create", "late")
    await_snapshot(follower, changed)
    assert listed(follower)[0]["takenAt"] / 1000 - changed < 60
    wait_for(lambda: 3 <= leader.metrics()[AGE] <= time.time() - changed, "the age grows", DEADLINE, 0.2)
    assert not leader.attention()
    drop(postgres, schema)
    lose_machines(*members)
    assert not lines(restore(leader), "lost")
    assert "late" in leader.start().must("GET", "tenants").json()


@pytest.mark.soak
def test_the_interval_renews_snapshots_and_a_few_stay(new_broker, bucket):
    broker = new_broker.start(*SETTINGS, f"storageUrl={bucket.uri()}", "metadataSnapshotIntervalSeconds=1")
    wait_for(lambda: len(broker.events("oxbowd.snapshot.taken")) >= 9, "nine snapshots", DEADLINE, 0.2)
    assert broker.stop() == 0
    kept = sorted(int(key.split("/")[2][:10]) for key in bucket.keys("oxbow/s/") if key.endswith("manifest"))
    assert 3 <= len(kept) <= 5 and kept[-1] >= 9 and kept[-3] == kept[-1] - 2


@pytest.mark.soak
def test_an_outdated_retention_deletes_nothing_after_an_embedded_brokers_restore(new_broker, bucket):
    broker = new_broker.start(*SETTINGS, UNSCHEDULED, f"storageUrl={bucket.uri()}")
    broker.ctl("topics", "create", "orders", "-p", 1, "--config", "retention.ms=30000")
    add(broker, 0, 1)
    take(broker.restart())  # the topic gains nothing afterwards
    broker.ctl("topics", "alter", "orders", "--config", "retention.ms=-1")
    lose_machines(broker)
    assert "oxbow-restore holds 1 topic" in restore(broker)
    assert_has(broker.start(), 2)
    time.sleep(25)  # without the hold, they are gone by then
    assert_has(broker, 2)
    assert any("suspended the retention" in each for each in map(str, broker.attention()))


@pytest.mark.soak
def test_a_bucket_under_the_originals_uri_may_be_a_copy(brokers, postgres, schema, bucket):
    """An endpoint's name can mean another server in each network, so the restore cannot tell."""
    (broker,) = brokers.start(1)
    add(broker, 0)
    broker.ctl("clusters", "create", "west", "--url", "http://127.0.0.1:1", "--broker-url", "pulsar://127.0.0.1:1")
    take(broker)
    elsewhere = bucket.uri("second", endpoint=bucket.store.url.replace("127.0.0.1", "localhost"))
    lose_machines(broker)
    drop(postgres, schema)
    assert not lines(restore(broker, "--dry-run", "--replace-original"), "copy")
    assert "west is paused" in restore(broker)
    assert_has(broker.start(), 1)
    assert broker.must("GET", "clusters/west").json()["oxbowPaused"]

    broker.ctl("storage", "register", "second", "--uri", elsewhere)
    take(broker)
    lose_machines(broker)
    drop(postgres, schema)
    before = objects(bucket)
    assert "from the original cluster" in restore(broker, "--accept-loss", status=1)
    assert objects(bucket) == before
    assert not lines(restore(broker, "--replace-original"), "lost")


@pytest.mark.soak
def test_a_copy_refuses_the_originals_bucket_unless_it_replaces_it(brokers, postgres, schema, bucket):
    (broker,) = brokers.start(1)
    add(broker, 0)
    broker.ctl("clusters", "create", "west", "--url", "http://127.0.0.1:1", "--broker-url", "pulsar://127.0.0.1:1")
    take(broker)
    original, before = broker.settings, None
    for flags in ([], ["--replace-original"]):
        lose_machines(broker)
        drop(postgres, schema)
        copy, before = bucket.store.new_bucket(), before or objects(bucket)
        for key, data in before.items():
            copy.put(key, data)
        broker.settings = *original, f"storageUrl={copy.uri()}"
        assert ("west is paused" in restore(broker, *flags)) == (not flags)
        if not flags:
            refused = restore(
                broker, "--accept-loss", settings=[f"storageUrl={bucket.uri()}"], source="--dry-run", status=1
            )
            assert "stays the original's" in refused
        assert_has(broker.start(), 1)
        assert ("oxbowPaused" in broker.must("GET", "clusters/west").json()) == (not flags)
    assert objects(bucket) == before


@pytest.mark.soak
def test_a_copy_adds_no_store_of_the_original(brokers, postgres, schema, bucket, tmp_path):
    (broker,) = brokers.start(1)
    add(broker, 0)
    snapshot, two = take(broker), tmp_path / "two"
    storage(broker, "register", "two", "--uri", f"embedded:{two}")
    storage(broker, "switch", "two", "--wait")
    add(broker, 1)
    lose_machines(broker)
    drop(postgres, schema)
    copy, before = bucket.store.new_bucket(), sorted(two.iterdir())
    for key, data in objects(bucket).items():
        copy.put(key, data)
    broker.settings += (f"storageUrl={copy.uri()}",)
    flags = "--snapshot", str(snapshot), "--accept-loss", f"--register-storage=two=embedded:{two}"
    assert "from the original cluster" in restore(broker, *flags, status=1)
    assert sorted(two.iterdir()) == before
    restore(broker, *flags, "--replace-original")
    assert_has(broker.start(), 2)
