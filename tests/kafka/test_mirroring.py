"""Mirroring from one real Kafka broker, which the mirror reaches through a link that the tests can cut."""

import contextlib
import os
import re
import subprocess

import pytest
from binaries import BUILD
from confluent_kafka import KafkaError, Producer, TopicPartition
from load import KafkaLoad
from mirroring import EARLIEST, Log, Mirror, converge, until
from protocol import TOP, Connection, Error
from records import CODECS, DEADLINE, client_config, read, write
from transactor import Transactor


@pytest.fixture
def broker(new_broker):
    return new_broker.start(*new_broker.settings, "kafkaGroupInitialRebalanceDelayMs=0")


@pytest.fixture
def link(kafka):
    yield kafka.link
    kafka.link.repair()


@pytest.fixture
def mirror(broker, link):
    return Mirror(broker).create(link)


@pytest.fixture
def source(kafka, topic):
    """A topic with the records 0 to 9, each in its own batch."""
    return Log(kafka, topic).create().write(range(10), batch_num_messages=1)


def problems(mirror):
    return {problem["kind"] for problem in mirror.json("ready", status=1)["problems"]}


def test_every_codec_is_copied_byte_for_byte(mirror, source):
    copy = mirror.add(source)
    records = [{"key": str(n), "value": f"{n:01000}", "headers": {"h": str(n)}} for n in range(2500)]
    for codec in CODECS:
        write(source.bootstrap, source.name, records, compression_type=codec, enable_idempotence=True)
    converge(source, copy)
    assert {batch[22] & 7 for batch in copy.batches()} == set(range(len(CODECS)))
    assert copy.metadata(12).topics[0].topic_id == source.metadata(12).topics[0].topic_id
    mirror.wait(copy, state="MIRRORING", sourceOffset=12510, destinationOffset=12510, lag=0, lagMs=0)
    (verified,) = mirror.json("verify")["partitions"]
    assert (verified["from"], verified["to"], verified["bytes"]) == (0, 12510, sum(map(len, source.batches())))
    assert len(copy.texts()) == 12510


def test_transactions_are_copied_and_the_failover_aborts_an_open_one(mirror, kafka, topic):
    source = Log(kafka, topic).create()
    with Connection(kafka.bootstrap) as connection:
        producer = Transactor(connection, topic, 2)
        assert not (producer.init(600000) or producer.write(b"committed") or producer.end(True))
        assert not (producer.write(b"aborted") or producer.end(False) or producer.write(b"open"))
    converge(source.write(["plain"]), copy := mirror.add(source))
    assert copy.texts() == ["committed"]
    mirror.wait(copy, openTransactions=1)
    assert "transactions" in problems(mirror)
    assert "the failover aborted: 1" in mirror.fail_over()
    assert copy.texts() == ["committed", "plain"]
    assert copy.texts(isolation_level="read_uncommitted") == ["committed", "aborted", "open", "plain"]
    mirror.ctl("verify")


def test_a_commit_that_reached_only_one_topic_is_split_and_reported(mirror, kafka, topic):
    sources = [Log(kafka, f"{topic}-{name}").create() for name in "ab"]
    producer = Producer(client_config(kafka.bootstrap, transactional_id=topic, transaction_timeout_ms=600000))
    producer.init_transactions(DEADLINE)
    producer.begin_transaction()
    for source in sources:
        producer.produce(source.name, "half")
    assert producer.flush(DEADLINE) == 0
    early, late = map(mirror.add, sources)
    assert "the failover aborted: 1" in mirror.ctl("remove", "--topics", early.name, "--wait")
    producer.commit_transaction(DEADLINE)
    until(lambda: late.offset() == 2, "the commit marker")
    assert (early.texts(), late.texts()) == ([], ["half"])


def test_a_compacted_topic_keeps_its_gaps_and_tombstones(mirror, kafka, topic):
    configs = {"cleanup.policy": "compact", "segment.ms": 3600000, "min.cleanable.dirty.ratio": 0}
    source = Log(kafka, topic).create(configs=configs)
    records = [{"key": str(n if n % 33 == 0 else n % 5), "value": str(n), "timestamp": 1000} for n in range(100)]
    write(kafka.bootstrap, topic, [*records, {"key": "1", "timestamp": 1000}], batch_num_messages=10)
    write(kafka.bootstrap, topic, [{"key": "rolls the segment", "value": ""}])
    until(lambda: len(read(kafka.bootstrap, topic)) == 9, "compaction at the source")
    converge(source, copy := mirror.add(source))
    assert [m.offset() for m in read(copy.bootstrap, topic)] == [33, 66, 94, 95, 97, 98, 99, 100, 101]
    assert copy.configs()["cleanup.policy"] == "compact"
    mirror.ctl("verify")


def test_a_mirrored_topic_is_read_only_until_the_failover(mirror, source, broker):
    copy, errors = mirror.add(source), []
    for options in ({"acks": 0}, {"acks": 1}, {"enable_idempotence": True}):
        producer = Producer(client_config(broker.bootstrap, on_delivery=lambda e, _: errors.append(e), **options))
        producer.produce(copy.name, "refused")
        assert producer.flush(DEADLINE) == 0
    assert [error.code() for error in errors[1:]] == [KafkaError.POLICY_VIOLATION] * 2
    with Connection(broker.bootstrap) as connection:
        producer = Transactor(connection, copy.name, 1)
        assert (producer.init(), producer.write(b"refused"), producer.end(False)) == (0, Error.POLICY_VIOLATION, 0)
        producer.wait_for_state("CompleteAbort")
    assert "mirror" in broker.ctl("produce", copy.name, stdin="x\n", status=None).stderr.replace(copy.name, "")
    assert broker.rest("DELETE", f"persistent/public/default/{copy.name}/partitions").status // 100 == 4
    assert {copy.grow(2), copy.trim(5)} == {Error.POLICY_VIOLATION}
    deleted = copy.call("DeleteTopics", 4, topic_names=[copy.name, Log(broker, "plain").create().name]).responses
    assert [topic.error_code for topic in deleted] == [Error.POLICY_VIOLATION, Error.NONE]
    converge(source.write([10]), copy)
    mirror.fail_over()
    assert (copy.write([11]).grow(2), copy.trim(5), copy.delete()) == (0, 0, 0)


def test_a_java_group_continues_after_the_failover(broker, link, source, tool):
    def consume(log, count):
        where = "--bootstrap-server", log.bootstrap, "--topic", log.name, "--group", log.name
        return tool("console-consumer", *where, "--from-beginning", "--max-messages", count).split()

    mirror = Mirror(broker).create(link, refresh_ms=3600000)  # only the sync at the failover can bring the offset
    copy = mirror.add(source)
    before = consume(source, 7)
    mirror.ctl("ready")
    mirror.fail_over()
    assert before + consume(copy.write(range(10, 15)), 8) == [str(n) for n in range(15)]
    epochs = [message.leader_epoch() for message in read(copy.bootstrap, copy.name)]
    assert max(epochs[:10]) < min(epochs[10:])


def test_a_failover_without_the_source_loses_only_what_was_not_copied(mirror, link, source):
    source.consume(4, auto_offset_reset="earliest")
    copy = mirror.add(source)
    until(lambda: copy.committed() == 4, "the group's offset")
    link.budget = 0
    source.write(["never copied"]).commit(11)
    assert {"source", "unknown"} <= problems(mirror)
    assert "nothing was compared" in mirror.ctl("verify", status=1)
    mirror.broker.restart("kill")
    mirror.fail_over()
    assert [(m.offset(), int(m.value())) for m in copy.write([10]).consume(7)] == [(n, n) for n in range(4, 11)]


def test_group_offsets_are_clamped_filtered_and_rewound_with_the_source(mirror, source):
    mirror.ctl("update", "--config", "mirror.groups.exclude=left-.*")
    source.commit(3, "left-out")
    source.commit(500)
    copy = mirror.add(source)
    until(lambda: copy.committed() == 10, "the clamped offset")
    assert mirror.wait_for_syncs()["ahead"] == {source.name: [source.name]}
    source.commit(2)
    until(lambda: copy.committed() == 2, "the lower offset")
    assert copy.committed("left-out") < 0


def test_a_group_that_has_moved_here_is_not_overwritten(mirror, source):
    source.commit(2)
    copy = mirror.add(source)
    until(lambda: copy.committed() == 2, "the group's offset")
    with copy.consumer() as consumer:
        consumer.subscribe([copy.name])
        assert consumer.consume(6, DEADLINE)[-1].offset() == 7
        source.commit(3)
        assert mirror.wait_for_syncs()["skipped"] == {copy.name: [copy.name]}
        assert "is in use here" in mirror.ctl("describe") and copy.committed() == 2
        consumer.commit(asynchronous=False)
    mirror.fail_over()
    assert copy.committed() == 8


def test_group_offsets_of_a_stopped_topic_are_left_alone(mirror, kafka, source):
    other = Log(kafka, f"{source.name}-other").create().write([0])
    source.commit(2)
    copy, other_copy = mirror.add(source), mirror.add(other)
    mirror.ctl("remove", "--topics", source.name, "--wait")
    source.commit(9)
    other.commit(1, source.name)
    until(lambda: other_copy.committed(source.name) == 1, "a later sync")
    assert copy.committed() == 2


def test_the_logs_converge_after_cut_connections_and_a_kill(mirror, kafka, link, topic):
    source, copy = Log(kafka, topic), Log(mirror.broker, topic)
    with KafkaLoad(kafka.bootstrap, topic) as load:
        mirror.ctl("add", "--topics", topic)
        until(copy.offset, "the first records")
        link.budget, cuts = 20000, link.cuts
        until(lambda: link.cuts > cuts + 3, "connections cut under load")
        link.budget = 0
        until(lambda: not mirror.describe()["sourceReachable"], "the outage is reported")
        link.repair()
        end = source.offset()
        until(lambda: copy.offset() > end, "progress")
        mirror.broker.restart("kill")
        load.advance()
    converge(source, copy)


def test_a_paused_topic_falls_behind_and_catches_up(mirror, source):
    copy = mirror.add(source)
    for verb in ("add", "resume", "pause", "pause"):
        mirror.ctl(verb, "--topics", source.name)
    mirror.broker.restart()
    source.write(range(10, 17))
    assert "have not been copied: 7" in mirror.ctl("ready", status=1)
    assert "(paused)" in mirror.ctl("watch", "--until-caught-up", status=1)
    assert copy.trim(1) == Error.POLICY_VIOLATION
    mirror.ctl("resume", "--all-topics")
    converge(source, copy)


def test_consumers_beyond_the_copy_wait_for_it(mirror, source):
    copy = mirror.add(source)
    mirror.ctl("pause", "--all-topics")
    source.write(range(10, 20))
    with copy.consumer() as plain, copy.consumer() as validating:
        plain.assign([TopicPartition(copy.name, 0, 15)])
        validating.assign([TopicPartition(copy.name, 0, 15, leader_epoch=0)])
        until(lambda: plain.get_watermark_offsets(TopicPartition(copy.name, 0), cached=True)[1] == 10, "an empty fetch")
        assert validating.poll(0.3) is None
        mirror.ctl("resume", "--all-topics")
        assert [consumer.poll(DEADLINE).value() for consumer in (plain, validating)] == [b"15", b"15"]


def test_partitions_configs_and_the_log_start_follow(mirror, source):
    source.configure({"retention.ms": "86400000", "max.message.bytes": "500000", "segment.bytes": "900000000"})
    mirror.ctl("update", "--config", "mirror.topic.properties.exclude=segment.bytes")
    copy = mirror.add(source)
    until(lambda: copy.configs() == {"retention.ms": "86400000", "max.message.bytes": "500000"}, "the configs")
    source.configure({"retention.ms": "172800000"})
    until(lambda: copy.configs() == {"retention.ms": "172800000"}, "a changed and a removed config")
    copy.configure({"retention.ms": "99999999"}, Error.POLICY_VIOLATION)
    assert copy.configs() == {"retention.ms": "172800000"}
    assert (source.grow(3), source.trim(4), source.offset(partition=2)) == (0, 0, 0)
    producer = Producer(client_config(source.bootstrap))
    producer.produce(source.name, "new", partition=2)
    assert producer.flush(DEADLINE) == 0
    converge(source, copy)
    assert (copy.offset(EARLIEST), copy.offset(partition=2)) == (4, 1)


def test_an_excluded_retention_keeps_an_archive(mirror, source):
    mirror.ctl("update", "--config", "mirror.topic.properties.exclude=retention.*")
    copy = mirror.add(source)
    copy.configure({"retention.ms": "-1"})
    assert source.trim(4) == 0
    for end in (12, 14):  # the second fetch follows the one that has shown the log start
        source.write(range(end - 2, end))
        until(lambda end=end: copy.offset() == end, "the new records")
    assert [int(message.value()) for message in read(mirror.broker.bootstrap, copy.name)] == list(range(14))
    mirror.ctl("verify")
    mirror.ctl("ready")


@pytest.mark.parametrize(
    ("excluded", "followed"),
    [
        ("retention.ms", "retention.bytes,cleanup.policy"),
        ("retention.*", "cleanup.policy"),
        ("retention.*,cleanup.policy", None),
        ("segment.*", None),
    ],
)
def test_an_exclusion_names_what_can_still_delete_the_archive(mirror, excluded, followed):
    said = mirror.ctl("update", "--config", f"mirror.topic.properties.exclude={excluded}")
    assert (f"the source's {followed} can still delete" in said) if followed else ("can still delete" not in said)


def test_patterns_find_new_topics_but_not_stopped_or_internal_ones(mirror, kafka, source):
    source.commit(1)
    mirror.ctl("update", "--include", r"found\..*,__.*", "--exclude", ".*-not")
    _, first, second = (Log(kafka, f"found.{name}").create().write([name]) for name in ("a-not", "first", "second"))
    for log in (first, second):
        converge(log, Log(mirror.broker, log.name))
    mirror.ctl("remove", "--topics", first.name, "--wait")
    mirror.ctl("update", "--exclude", ".*-not,.*second")
    mirror.wait(second, state="STOPPED")
    mirror.wait(Log(kafka, "found.third").create(), state="MIRRORING")
    states = {topic["name"]: topic["state"] for topic in mirror.describe()["topics"]}
    assert states == {"found.first": "STOPPED", "found.second": "STOPPED", "found.third": "MIRRORING"}


def test_a_gap_from_retention_is_counted_logged_and_shown(mirror, link, source):
    copy = mirror.add(source)
    link.budget = 0
    assert source.write(range(10, 25)).write(range(25, 30)).trim(25) == Error.NONE
    link.repair()
    mirror.wait(copy, gapRecords=15, destinationOffset=30)
    assert "deleted 15 records before they were copied, most recently offsets 10 to 24" in mirror.ctl("describe")
    assert mirror.broker.events("mirror.gap")
    assert 15 in [value for name, value in mirror.broker.metrics().items() if "mirror_gap" in name]
    converge(source, copy)


@pytest.mark.parametrize("created_again", [pytest.param(False, marks=pytest.mark.soak), True])
def test_a_deleted_source_topic_fails_and_keeps_our_data(mirror, link, source, created_again):
    copy, batches = mirror.add(source), source.batches()
    link.budget = 0
    assert source.delete() == Error.NONE
    if created_again:
        until(lambda: not source.partitions(), "the deletion")
        source.create().write(range(100, 120), batch_num_messages=1)
    link.repair()
    assert "source" in mirror.wait(copy, state="FAILED", retrying=not created_again)["error"]
    assert ("DIFFERENT at offset 0" if created_again else "NOT VERIFIED") in mirror.ctl("verify", status=1)
    assert "state" in problems(mirror)
    mirror.ctl("delete", status=1)
    mirror.fail_over()
    assert copy.batches() == batches


def test_the_throttle_changes_while_the_mirror_runs(mirror, source):
    mirror.ctl("update", "--throttle", "1K")
    source.write(["x" * 100000] * 200, batch_num_messages=1)
    assert "not finished" in mirror.ctl("add", "--topics", source.name, "--wait", "--timeout", 1, status=1)
    assert "lag" in problems(mirror)
    mirror.ctl("update", "--throttle", 0)
    converge(source, Log(mirror.broker, source.name))


def test_a_refused_add_names_the_cause_and_changes_nothing(mirror, kafka, source, broker):
    good = Log(kafka, f"{source.name}-good").create()
    local = Log(broker, source.name).create().write(["ours"])
    for name, cause in ((source.name, "local topic"), ("no-such-topic", "source"), ("a b", "name")):
        said = mirror.ctl("add", "--topics", f"{good.name},{name}", status=1)
        assert name in said and cause in said.replace(name, ""), said
    assert (mirror.describe()["topics"], Log(broker, good.name).partitions()) == ([], 0)
    assert local.write(["too"]).texts() == ["ours", "too"]
    assert Log(kafka, "no-such-topic").partitions() == 0
    mirror.add(good)
    assert "mirror old" in Mirror(broker, "second").create(kafka).ctl("add", "--topics", good.name, status=1)


@pytest.fixture(scope="module")
def shop(peers):
    """The source of the guide. The guide mirrors all topics, so the shared source with its leftovers will not do."""
    server = peers.kafka()
    for name in ("orders", "payments"):
        Log(server, name).create(3).write(range(5)).commit(2)
    yield server
    server.kill()


@pytest.mark.parametrize(
    "sections", [("# Migrating",), ("1.", "2.", "3.", "4."), ("1.", "2.", "Failing")], ids=" ".join
)
def test_the_commands_of_the_guide_work(broker, shop, sections):
    pages = [(TOP / "docs/move" / name).read_text() for name in ("kafka-migration.md", "kafka-disaster-recovery.md")]
    guide = "".join(s for page in pages for s in page.split("\n## ") if s.startswith(sections))
    script = "".join(re.findall(r"```sh\n(.*?)```", guide, re.S)).replace("kafka1:9092", shop.bootstrap)
    script = script.replace(" && ", "\n").replace("oxbowctl ", f"oxbowctl --url {broker.web_url} ")
    script = script.replace("promote old", "promote old --quiet-time 0")  # the records have only just been written
    subprocess.run(["sh", "-exc", script], env=os.environ | {"PATH": f"{BUILD}:/bin"}, check=True, timeout=DEADLINE)
    log, source = Log(broker, "orders"), Log(shop, "orders")
    end = source.offset()  # the cases share the source
    assert (log.write([end]).offset(), log.committed()) == (end + 1, 2)
    written_back = 0 if "Failing" in sections else 1
    until(lambda: source.offset() == end + written_back, "the source has the record, except after a failover")


@contextlib.contextmanager
def quota(source, bytes_per_second):
    def alter(**operation):
        entry = {"entity": [{"entity_type": "client-id", "entity_name": None}], "ops": [operation]}
        assert source.call("AlterClientQuotas", 1, entries=[entry]).entries[0].error_code == Error.NONE

    def described():
        components = [{"entity_type": "client-id", "match_type": 1, "match": None}]
        return source.call("DescribeClientQuotas", 1, components=components).entries

    alter(key="consumer_byte_rate", value=bytes_per_second)
    until(described, "the quota")
    try:
        yield
    finally:
        alter(key="consumer_byte_rate", remove=True)


@pytest.mark.soak
def test_a_quota_at_the_source_only_slows_the_copy(mirror, source):
    with quota(source, 500000):
        copy = mirror.add(source.write(["x" * 100000] * 100, batch_num_messages=1))
        mirror.ctl("verify")
    assert copy.offset() == 110 and "FAILED" not in mirror.broker.log()


@pytest.mark.soak
def test_a_batch_beyond_the_sources_quota_shows_as_lag(mirror, source):
    copy = mirror.add(source)
    with quota(source, 50000):
        source.write(["x" * 900000]).write(range(100))
        assert mirror.wait(source, lag=101, throttled=True)["destinationOffset"] == 10
        assert "throttled by a quota" in mirror.ctl("watch", "--until-caught-up", "--timeout", 1, status=1)
        assert "lag" in problems(mirror)
    converge(source, copy)


@pytest.mark.soak
@pytest.mark.parametrize("missed", ["tombstone", "marker", "nothing"])
def test_a_copy_that_falls_behind_a_compacted_source(mirror, kafka, topic, missed):
    configs = {"cleanup.policy": "compact", "delete.retention.ms": 3000, "segment.ms": 200}
    source = Log(kafka, topic).create(configs=configs | {"min.cleanable.dirty.ratio": 0})
    producer = Producer(client_config(kafka.bootstrap, transactional_id=topic, transaction_timeout_ms=600000))
    producer.init_transactions(DEADLINE)

    def latest(log):
        return {m.key(): m.value() for m in read(log.bootstrap, topic, isolation_level="read_committed")}

    def offsets_with_records():
        write(kafka.bootstrap, topic, [{"key": "filler", "value": ""}])
        return {int.from_bytes(batch[:8]) for batch in source.batches() if int.from_bytes(batch[57:61])}

    write(kafka.bootstrap, topic, [{"key": "deleted", "value": "personal data"}, {"key": "balance", "value": "100"}])
    producer.begin_transaction()
    producer.produce(topic, "ABORTED", "balance")
    producer.flush(DEADLINE)
    if missed != "marker":
        producer.abort_transaction(DEADLINE)
        until(lambda: source.offset() == 4, "the marker")
    write(kafka.bootstrap, topic, [{"key": "last", "value": ""}])
    copy = mirror.add(source)
    mirror.ctl("pause", "--all-topics")
    first_missed = source.offset()
    if missed == "marker":
        producer.abort_transaction(DEADLINE)
    else:
        write(kafka.bootstrap, topic, [{"key": "deleted" if missed == "tombstone" else "never written"}])
    producer.begin_transaction()
    producer.produce(topic, "committed", "other")
    producer.commit_transaction(DEADLINE)
    until(lambda: first_missed not in offsets_with_records(), "the cleaner removes the tombstone or the marker")
    mirror.ctl("resume", "--all-topics")
    if missed != "nothing":
        assert "delete.retention.ms" in mirror.ctl("watch", "--until-caught-up", status=1)
        assert "state" in problems(mirror)
        assert not mirror.json("verify", status=1)["equal"]
        assert copy.offset() == first_missed or missed == "tombstone"
        mirror.ctl("recover", "--all-topics", "--truncate")
    mirror.ctl("watch", "--until-caught-up")
    mirror.ctl("ready")
    mirror.ctl("verify")
    mirror.fail_over()
    assert latest(copy) == latest(source) and latest(copy)[b"balance"] == b"100"
