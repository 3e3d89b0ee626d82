"""The logs of Pulsar's transactions in a cluster: kills, a storage switch, restores and lost ledgers."""

import contextlib

import pytest
from confluent_kafka.admin import AdminClient
from deviations import NO_REPACK, SHORT_SESSION
from failovers import await_restart
from fast_status import wait_status
from pulsar_transactions import OXBOW_SETTINGS, ClientError, Driver, Pipeline
from records import client_config
from stores import DEADLINE, storage, wait_until_repacked
from waiting import wait_for
from written_data import Step

pytestmark = pytest.mark.soak
ACKS = "__transaction_pending_ack"


@pytest.fixture(scope="module")
def driver(tmp_path_factory):
    with Driver(tmp_path_factory.mktemp("java")) as started:
        yield started


def set_fast_writes(broker, enabled):
    broker.ctl("fast-writes", "on" if enabled else "off")
    wait_status(broker, **({"state": "active"} if enabled else {"enabled": False}))


def assert_no_log_has_failed(*members):
    assert not [line for member in members for line in member.events("txn_log.failed", whole=True)]


@pytest.mark.parametrize("fast_writes", [False, True])
def test_transactions_survive_a_killed_broker(brokers, driver, fast_writes):
    first, second = brokers.start(2, SHORT_SESSION, *OXBOW_SETTINGS)
    set_fast_writes(second, fast_writes)
    with driver.client(first.url) as client:
        step, pipeline = Step(client, "open"), Pipeline(client, "in", "out")
        coordinator = f"pulsar/system/transaction_coordinator_assign-partition-{step.transaction.id[0]}"
        for topic in (step.source, "in", f"persistent://{coordinator}"):
            brokers.move(topic, second)
        pipeline.advance()
        second.kill()
        pipeline.advance()
        step.commit()
        pipeline.finish()


def test_open_transactions_follow_a_switch_and_a_move_of_the_metadata(brokers, driver, minio, bucket, postgres, schema):
    first, second = brokers.start(2, *OXBOW_SETTINGS)
    with driver.client(first.url) as client:
        steps = [Step(client, "a"), Step(client, "b", "x-y"), Step(client, "c", "x/y"), Step(client, "unloaded")]
        stranger = f"{steps[0].source}-s{ACKS}"
        assert brokers.bundle(stranger) != brokers.bundle(steps[0].source)
        brokers.move(steps[0].source, first)
        brokers.move(stranger, second)
        first.ctl("topics", "unload", steps[-1].source)
        storage(first, "register", "new", "--uri", minio.new_bucket().uri())
        for words in ("switch new", "move-data new", "rollback", "switch new", "move-data new"):
            storage(first, *words.split(), "--wait")
        storage(first, "cleanup", "--force", "--src-cluster", "default")
        wait_for(lambda: first.ctl("storage", "safe-to-release", "default", status=None).returncode == 0, "safe", 120)
        storage(first, "unregister", "default")
        for key in bucket.keys("oxbow/"):
            bucket.delete(key)
        first.ctl("metadata", "move", postgres.url(schema=f"{schema}_new"), "--wait")
        assert_no_log_has_failed(first, second)
        for namespace in ("public/default", "pulsar/system"):
            first.must("PUT", f"namespaces/{namespace}/unload")
        for step in steps:
            step.commit()
    listed = first.must("GET", "namespaces/public/default/topics?includeSystemTopic=true").json()
    listed += AdminClient(client_config(first.bootstrap)).list_topics(timeout=DEADLINE).topics
    assert steps[0].source in listed and not [name for name in listed if ACKS in name]


@pytest.mark.parametrize("rows", [False, True])
def test_a_backup_from_before_the_first_transaction_is_restored(
    brokers, driver, postgres, schema, bucket, tmp_path, rows
):
    """With fast writes, the last entries of any log may be lost, so an open transaction must not commit."""
    (broker,) = brokers.start(1, SHORT_SESSION)
    set_fast_writes(broker, rows)
    names = "committed", "aborted", "open", "doomed"
    for topic in (f"{name}-{end}" for name in names for end in ("in", "out")):
        broker.must("PUT", f"persistent/public/default/{topic}/subscription/s")
    postgres.tool("pg_dump", "-Fc", "-n", schema, "-f", tmp_path / "dump", user="oxbow")
    broker.stop()
    with driver.client(broker.start(*broker.settings, *OXBOW_SETTINGS).url) as client:
        committed, aborted, still_open, doomed = steps = [Step(client, name) for name in names]
        committed.transaction.commit()
        aborted.transaction.abort()
        wait_until_repacked(bucket)
        broker.kill()
        postgres.tool("pg_restore", "--clean", "--single-transaction", tmp_path / "dump", user="oxbow")
        report = broker.restore_metadata("--accept-loss").stdout
        assert ("lost:" in report) == ("transaction_" in report) == rows
        broker.start()
        with pytest.raises(ClientError, match="InvalidTxnStatus") if rows else contextlib.nullcontext():
            still_open.transaction.commit()
        still_open.check(committed=not rows)
        doomed.abort()
        committed.check(committed=True)
        aborted.check(committed=False)
        assert not {client.begin().id for _ in range(32)} & {step.transaction.id for step in steps}


def test_transactions_survive_the_promotion_of_a_lagging_standby(brokers, driver, new_pair):
    primary, standby = new_pair(synchronous=False)
    members = brokers.start(2, f"metadataStoreUrl={primary.url(standby)}", SHORT_SESSION, NO_REPACK, *OXBOW_SETTINGS)
    with driver.client(members[0].url) as client:
        early = Step(client, "early")
        standby.catch_up(primary).pause_shipping()
        late, aborted = Step(client, "late"), Step(client, "aborted")
        aborted.transaction.abort()
        primary.kill()
        standby.promote()
        await_restart(*members)
        early.commit()
        late.commit()
        aborted.check(committed=False)


@pytest.mark.parametrize("lost", ["message", "acknowledgement"])
def test_a_transaction_cannot_commit_after_a_part_is_given_up(brokers, driver, bucket, minio, lost):
    (broker,) = brokers.start(1, *OXBOW_SETTINGS)
    other = minio.new_bucket()
    storage(broker, "register", "other", "--uri", other.uri())
    log = "persistent://public/default/" + ("damaged-out" if lost == "message" else f"damaged-in-s{ACKS}")
    storage(broker, "set-target", log, "--target", "other")
    with driver.client(broker.url) as client:
        damaged, intact = Step(client, "damaged"), Step(client, "intact")
        storage(broker, "remove-target", log)
        for topic in (damaged.source, damaged.sink):
            broker.ctl("topics", "unload", topic)
            broker.stats(topic)
        wait_until_repacked(other)
        for key in other.keys("oxbow/c/"):
            other.delete(key)
        storage(broker, "give-up", "other", "--accept-loss")
        with pytest.raises(ClientError, match="InvalidTxnStatus"):
            damaged.transaction.commit()
        damaged.check(committed=False)
        intact.commit()
