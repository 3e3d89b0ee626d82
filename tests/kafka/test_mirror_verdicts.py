"""What the verbs of a mirror report when a failover would not be safe. The source is another Oxbow cluster."""

import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Producer
from held_ready import ComparisonLink
from mirroring import Log, Mirror, until
from oxbowd import checked_broker
from records import client_config


@pytest.fixture
def source(shared_broker, topic):
    return Log(shared_broker, topic).create().write(range(10), batch_num_messages=1)


@pytest.fixture
def mirror(broker, shared_broker):
    return Mirror(broker).create(shared_broker)


def problems(mirror, *words):
    """The messages of `ready` by their kind. The last of each kind counts."""
    return {problem["kind"]: problem["message"] for problem in mirror.json("ready", *words, status=1)["problems"]}


@contextlib.contextmanager
def trickle(log, pause):
    """A producer so slow that the copy is complete nearly all the time."""

    def produce():
        while not stopped.wait(pause):
            log.write(["late"])

    stopped, thread = threading.Event(), threading.Thread(target=produce)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()


def test_ready_fails_while_a_producer_writes_at_the_source(mirror, source):
    mirror.add(source)
    with trickle(source, 0.3):
        found = [problems(mirror) for _ in range(4)]
    assert any("a producer still writes" in kinds.get("writing", "") for kinds in found)
    mirror.ctl("watch", "--until-caught-up")
    mirror.ctl("ready", "--watch", 1)
    assert mirror.broker.rest("GET", "mirrors/old/ready?watchSeconds=soon").status == 400


def test_records_at_the_source_after_the_failover_are_reported(mirror, source, broker):
    def metric():
        return [value for name, value in broker.metrics().items() if "mirror_left_behind_records" in name]

    mirror.add(source)
    mirror.fail_over()
    mirror.ctl("verify")
    source.write(range(130))
    assert "130 later records exist only at the source" in mirror.ctl("verify", status=1)
    until(lambda: metric() == [130], "the metric")
    assert "130 records exist only at the source" in mirror.ctl("describe")
    assert broker.events("mirror.left_behind")
    mirror.ctl("delete", "--force")
    until(lambda: not metric(), "the end of the watch")


def test_ready_names_a_conflict_and_its_remedies(mirror, source, broker):
    copy = mirror.add(source)
    for group in ("rehearsed", "moved"):
        copy.commit(10, group)
        source.commit(3, group)
    assert not mirror.wait_for_syncs()["conflicting"]
    for group in ("rehearsed", "moved"):
        source.commit(4, group)
    mirror.wait_for_syncs()
    conflict = problems(mirror, "--watch", 0)["conflicting"]
    assert "oxbowctl groups delete" in conflict and "mirror.groups.exclude" in conflict
    broker.ctl("groups", "delete", "rehearsed")
    mirror.ctl("update", "--config", "mirror.groups.exclude=moved")
    mirror.wait_for_syncs()
    mirror.ctl("ready", "--watch", 0)
    assert (copy.committed("rehearsed"), copy.committed("moved")) == (4, 10)


def test_caught_up_includes_the_first_sync_of_groups(broker, shared_broker, source):
    mirror, other = Mirror(broker).create(shared_broker, refresh_ms=3600000), Log(shared_broker, f"{source.name}-out")
    source.commit(7)
    assert mirror.add(source).committed() == 7

    mirror.ctl("pause", "--all-topics")
    source.write([10])
    other.create().write(range(5)).commit(3)
    said = mirror.ctl("add", "--topics", other.name, "--wait", "--timeout", 20, status=1)
    assert f"of topic {source.name}, which is paused or has failed" in said
    assert f"newer offsets wait for records of topic {source.name}" in mirror.ctl("describe")
    assert {"unsynced", "behind"} <= set(problems(mirror, "--topics", other.name, "--watch", 0))
    mirror.ctl("resume", "--all-topics")
    mirror.ctl("watch", "--until-caught-up")
    assert Log(broker, other.name).committed() == 3


def test_ready_names_the_unmirrored_topics_of_a_group(mirror, source, shared_broker):
    names = "counter-words-repartition", "counter-counts-changelog", "counters-other-changelog", "unneeded"
    repartition, changelog, _, unneeded = (Log(shared_broker, name).create().write([0]) for name in names)
    for log in (source, repartition, unneeded):
        log.commit(1, "counter", metadata="AgAAAYxk7Zq0")
    mirror.add(source)
    said = str(mirror.json("ready", "--watch", 0, status=1)["problems"])
    assert [name in said for name in names] == [True, True, False, True]
    mirror.ctl("update", "--exclude", unneeded.name)
    mirror.ctl("add", "--topics", f"{repartition.name},{changelog.name}", "--wait")
    mirror.wait_for_syncs()
    mirror.ctl("ready", "--watch", 0)


def test_an_update_names_the_topics_that_it_fails_over(mirror, source, shared_broker):
    kept, earlier = (Log(shared_broker, f"{source.name}-{name}").create() for name in ("kept", "earlier"))
    mirror.ctl("add", "--topics", f"{source.name},{kept.name},{earlier.name}")
    mirror.ctl("remove", "--topics", earlier.name)
    said = mirror.ctl("update", "--exclude", f"{source.name},{earlier.name}")
    assert (
        f"{source.name}: it matches mirror.topics.exclude, so it fails over" in said and said.count("fails over") == 1
    )
    mirror.wait(source, state="STOPPED")


def test_misspelt_properties_are_pointed_out(mirror, broker):
    for name, meant in (("security.protocl", "security.protocol"), ("fail.on.gap", "mirror.fail.on.gap")):
        assert f"{name} has no effect, and may be meant as {meant}" in mirror.ctl("update", "--config", f"{name}=x")
        assert "no effect" in mirror.ctl("describe")
        assert "no effect" not in mirror.ctl("update", "--config", f"{name}=")
    assert "no effect" not in mirror.ctl("update", "--config", "acks=all", "--config", "ssl.keystore.type=PEM")
    refused = Mirror(broker, "new").ctl(
        "create", "--bootstrap-servers", "", "--config", "bootstrap.server=a:1", status=1
    )
    assert "may be meant as bootstrap.servers" in refused


def test_an_add_that_waits_fails_if_its_topic_is_failed_over(mirror, source):
    mirror.ctl("update", "--throttle", 1)
    source.write(["x" * 100000] * 20, batch_num_messages=1)
    with ThreadPoolExecutor() as pool:
        adding = pool.submit(mirror.ctl, "add", "--topics", source.name, "--wait", "--timeout", 60, status=1)
        mirror.wait(source, state="MIRRORING")
        mirror.fail_over()
        assert "was failed over before it had caught up" in adding.result()


def test_partitions_that_the_source_adds_after_the_failover_are_reported(mirror, source):
    mirror.add(source)
    mirror.fail_over()
    assert source.grow(2) == 0
    producer = Producer(client_config(source.bootstrap))
    producer.produce(source.name, "late", partition=1)
    assert producer.flush(60) == 0
    assert "1 records in partitions that the copy lacks" in mirror.ctl("verify", status=1)


def test_ready_fails_if_an_output_topic_has_failed_over_too_early(mirror, source, shared_broker):
    output = Log(shared_broker, f"{source.name}-out").create().write(range(2))
    mirror.add(source)
    mirror.add(output)
    mirror.ctl("remove", "--topics", output.name, "--wait")
    mirror.ctl("ready", "--watch", 0)
    output.write(range(2, 10))
    source.commit(10)
    for only in ((), ("--topics", source.name)):
        assert "mirror.topics.exclude" in problems(mirror, "--watch", 0, *only)["leftBehind"]
    mirror.ctl("update", "--exclude", output.name)
    mirror.wait_for_syncs()
    mirror.ctl("ready", "--watch", 0)


def test_ready_does_not_vouch_for_a_topic_that_is_added_again_during_the_check(broker, tmp_path):
    with checked_broker(tmp_path / "source") as source, ComparisonLink(source.start()) as link:
        early, late = (Log(source, name).create().write(range(2)) for name in ("early", "late"))
        mirror = Mirror(broker).create(link)
        mirror.add(early)
        mirror.add(late)
        mirror.ctl("remove", "--topics", late.name, "--wait")
        with link.hold_ready(mirror) as answer:
            mirror.ctl("add", "--topics", late.name, "--truncate")
            mirror.wait(late, state="MIRRORING", lag=0)
        found = answer.result().json()["problems"]
        assert {problem["topic"] for problem in found} == {late.name}
        assert any("during the check: run it again" in problem["message"] for problem in found)
        mirror.ctl("ready", "--watch", 0)
