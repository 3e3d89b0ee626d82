"""No command calls a migration from real Kafka complete while records would be lost."""

import contextlib

import pytest
from confluent_kafka import Consumer
from cutover import Cutover, assert_forwarded
from mirroring import Log, until

NEVER_MS = 3600000


@pytest.fixture
def source(kafka, request):
    return Log(kafka, f"v{abs(hash(request.node.nodeid))}").create().write(range(10))


def problems(mirror, route="ready?watchSeconds=0"):
    return {(found["kind"], found["topic"]) for found in mirror.rest("GET", f"/{route}").ok().json()["problems"]}


def test_a_selected_topic_without_a_copy_is_a_problem(broker, kafka, source):
    taken = Log(kafka, f"{source.name}b").create().write(range(3))
    Log(broker, taken.name).create()
    mirror = Cutover(broker).create(kafka, "--include", f"{source.name}.*")
    copy = mirror.add_and_forward(source)
    said = mirror.ctl("ready", "--watch", 0, status=1)
    assert f"problem: {taken.name}: it matches a pattern" in said and "local topic" in said
    assert problems(mirror, "caught-up") == {("notMirrored", taken.name)}
    assert taken.name in mirror.refusal(409, "promote", quietMs=0)
    assert_forwarded(source, copy)
    mirror.ctl("ready", "--watch", 0, "--topics", source.name)
    mirror.ctl("update", "--exclude", taken.name)
    mirror.ctl("ready", "--watch", 0)
    mirror.promote()


def test_a_topic_that_is_new_at_the_source_is_a_problem(broker, kafka, source):
    mirror = Cutover(broker).create(kafka, "--include", f"{source.name}.*", refresh_ms=NEVER_MS)
    mirror.add(source)
    mirror.settle()
    new = Log(kafka, f"{source.name}-new").create().write(range(3))
    found = {topic for _, topic in problems(mirror, "caught-up")}
    assert found == {new.name} or [topic["lag"] for topic in mirror.describe()["topics"]] == [0, 0]


@pytest.mark.parametrize(
    ("config", "value"), [("retention.ms", "1000"), ("retention.bytes", "1"), ("cleanup.policy", "compact")]
)
def test_a_copy_that_would_delete_what_the_source_keeps_is_not_ready(broker, kafka, source, config, value):
    mirror = Cutover(broker).create(kafka, "--config", f"mirror.topic.properties.exclude={config}")
    copy = mirror.add_and_forward(source)
    mirror.ctl("ready", "--watch", 0)
    copy.configure(copy.configs() | {config: value})
    assert problems(mirror) == {("retention", source.name)}
    assert not problems(mirror, "caught-up")
    reason = mirror.refusal(409, "promote", source, quietMs=0)
    assert "keeps less than its source" in reason and "--force" in reason
    mirror.promote(source, force=True)


@pytest.mark.parametrize("config", ["min.compaction.lag.ms", "delete.retention.ms"])
def test_a_copy_that_compacts_sooner_than_its_source_is_not_ready(broker, kafka, source, config):
    source.configure({"cleanup.policy": "compact", config: "864000000"})
    mirror = Cutover(broker).create(kafka, "--config", f"mirror.topic.properties.exclude={config}")
    copy = mirror.add(source)
    assert problems(mirror) == {("retention", source.name)}
    copy.configure(copy.configs() | {config: "864000000"})
    assert not problems(mirror)


def test_ready_fails_if_the_default_of_an_excluded_retention_is_shorter(broker, kafka, source):
    source.configure({"retention.ms": "-1"})
    mirror = Cutover(broker).create(kafka, "--config", "mirror.topic.properties.exclude=retention.*")
    mirror.add(source)
    assert "retention.ms is 604800000 here and -1 there" in mirror.ctl("ready", "--watch", 0, status=1)


def test_promote_names_all_that_force_would_override(broker, kafka, source):
    taken = [Log(kafka, f"{source.name}-{i}").create().name for i in range(22)]
    for name in taken:
        Log(broker, name).create()
    exclusion = "mirror.topic.properties.exclude=retention.ms"
    mirror = Cutover(broker).create(kafka, "--include", f"{source.name}.*", "--config", exclusion)
    copy = mirror.add_and_forward(source)
    copy.configure(copy.configs() | {"retention.ms": "1000"})
    reader = Consumer({"bootstrap.servers": source.bootstrap, "group.id": source.name, "enable.auto.commit": False})
    with contextlib.closing(reader):
        reader.subscribe([source.name])
        until(lambda: reader.poll(0.1) or reader.assignment(), "a member at the source")
        reason = mirror.refusal(409, "promote", quietMs=0)
    assert "keeps less than its source" in reason and f"group '{source.name}' has a member" in reason
    assert sum(f"{name}: it matches a pattern" in reason for name in taken) == 20
    assert "2 more problems of these kinds" in reason and "--force" in reason
    warnings = mirror.post("promote?accept=notMirrored,retention", quietMs=0, timeoutMs=15000).ok().json()["warnings"]
    assert sum("it matches a pattern" in each for each in warnings) == 20
    assert any("keeps less than its source" in each for each in warnings)
    assert "2 more warnings of these kinds are left out" in warnings


def test_a_wait_ends_if_nothing_is_copied_and_the_source_is_dead(broker, kafka, source):
    mirror = Cutover(broker).create(kafka.gated, "--include", source.name)
    mirror.add(source)
    mirror.fail_over()
    mirror.ctl("watch", "--until-caught-up")
    with kafka.gated.down():
        assert "every topic has failed over" in mirror.ctl("watch", "--until-caught-up", "--timeout", 1, status=1)


def test_remove_reports_what_a_paused_topic_lacks(broker, kafka, source):
    mirror = Cutover(broker).create(kafka, refresh_ms=NEVER_MS)
    mirror.add(source)
    mirror.ctl("pause", "--all-topics")
    source.write(range(10))
    said = mirror.fail_over()
    assert "at least 10 records exist only at the source" in said and "it was paused" in said


def test_remove_shows_a_lag_of_zero_only_if_the_source_has_answered(broker, kafka, source):
    other = Log(kafka, f"{source.name}-other").create().write([0])
    mirror = Cutover(broker).create(kafka.gated, refresh_ms=NEVER_MS)
    mirror.add(source)
    mirror.add(other)
    assert mirror.json("remove", "--topics", other.name, "--wait")["topics"][0]["lag"] == 0
    with kafka.gated.down():
        source.write(range(10))
        assert f"{source.name}: records may be missing" in mirror.fail_over()
        assert mirror.topic(source)["lag"] == -1


@pytest.mark.soak
def test_a_wait_for_all_topics_names_one_that_cannot_be_copied(broker, kafka, source):
    taken = Log(kafka, f"{source.name}b").create()
    Log(broker, taken.name).create()
    mirror = Cutover(broker).create(kafka, "--include", f"{source.name}.*")
    mirror.add(source)
    assert f"there is no copy of topic {taken.name}" in mirror.ctl("watch", "--until-caught-up", status=1)
