"""Leaving a real Kafka with oxbowctl: add --all-topics, forward, clients and promote."""

import json
import re

import pytest
from binaries import oxbowctl
from mirroring import Log, Mirror, until


@pytest.fixture
def source(kafka, topic):
    return Log(kafka, topic).create().write(range(10))


@pytest.fixture
def mirror(broker, kafka, topic):
    """It excludes the topics of other tests."""
    return Mirror(broker).create(kafka, "--exclude", f"(?!{topic}).*,.*-private")


@pytest.mark.essential
def test_a_topic_and_its_group_are_forwarded_and_promoted(mirror, source, kafka):
    other = Log(kafka, f"{source.name}-other").create()
    copy, topics = mirror.add(source), ("--topics", source.name)
    assert "not forwarded" in mirror.ctl("promote", *topics, status=1)
    mirror.ctl("pause", *topics)
    assert "paused" in mirror.ctl("forward", *topics, status=1)
    assert "paused" in mirror.ctl("forward", *topics, "--wait", status=1)
    mirror.ctl("resume", *topics)
    assert "forwarding;" in mirror.ctl("forward", *topics, "--wait")
    assert "read-only" in mirror.ctl("forward", "--all-topics", "--stop")
    assert "MIRRORING" in mirror.ctl("describe")
    mirror.ctl("forward", "--all-topics", "--wait", "--transactional-ids", "cli-a{1,2},cli-b")
    assert "not a" in mirror.ctl("forward", *topics, "--transactional-ids", "(", status=1)
    assert "not all of these topics" in mirror.ctl("forward", "--topics", other.name, "--wait", status=1)

    copy.write(range(10, 15))
    source.write(["direct"])
    with source.consumer(client_id="old\x1bapp", auto_offset_reset="earliest") as consumer:
        consumer.subscribe([source.name])
        assert len(consumer.consume(16, 120)) == 16
        until(lambda: any(p["records"] for p in mirror.json("clients")["producers"]), "the direct write")
        clients = mirror.ctl("clients", "--since", "1h")
    assert re.search(rf"^{source.name} +0 +- +1 +\d{{4}}-.* UTC$", clients, re.M)
    assert re.search(rf"^{source.name} +old\S+app +\S*127.0.0.1 +{source.name} ", clients, re.M)
    assert "\x1b" not in clients and re.search(f"not mirrored: .*{other.name}", clients)
    copy.commit(12)
    described = mirror.ctl("describe")
    assert "FORWARDING" in described and "last wrote directly" in described
    assert f"relayed groups: {source.name}\nrelayed transactional ids: cli-a{{1,2}}, cli-b\n" in described
    assert "FORWARDING" in mirror.ctl("watch", "--until-caught-up")

    connected = f"topics: {source.name}\ngroups: {source.name}\ntransactional ids: cli-a{{1,2}}, cli-b\n"
    dry = mirror.ctl("promote", *topics, "--dry-run", "--wait")
    assert dry.startswith(connected) and "and nothing was promoted\n" in dry
    assert mirror.json("promote", "--all-topics", "--dry-run")["promoted"] is False
    refused = mirror.ctl("promote", *topics, "--quiet-time", "5m", status=1)
    assert refused.startswith(connected) and "directly" in refused
    assert "100 ms to 30 s" in mirror.ctl("promote", *topics, "--timeout", "1h", status=1)
    promoted = mirror.ctl("promote", *topics, "--force", "--fence", "--timeout", "30s", "--wait")
    assert promoted.startswith(connected) and re.search(r"promoted; writes were held for at most \d+ ms\n$", promoted)
    assert mirror.ctl("promote", *topics, "--wait").endswith("old: the topics have been promoted already\n")
    assert mirror.describe()["topics"][0]["state"] == "STOPPED"
    assert "PROMOTED" in mirror.ctl("describe") and re.search("PROMOTED\n.*an ACL denies writes", mirror.ctl("watch"))
    assert (copy.write(["here"]).offset(), source.offset(), copy.committed()) == (17, 16, 12)
    mirror.ctl("delete")


def test_remove_says_that_a_group_still_needs_the_source(mirror, source, kafka):
    first, second = mirror.add(source), mirror.add(Log(kafka, f"{source.name}-second").create())
    mirror.ctl("forward", "--all-topics", "--wait")
    first.commit(1, source.name)
    second.commit(0, source.name)
    assert "still need the source" in mirror.ctl("remove", "--topics", first.name, "--wait")
    assert "still need the source" not in mirror.ctl("remove", "--topics", second.name, "--wait")


def test_all_topics_are_added_and_each_that_cannot_be_is_named(mirror, source, kafka):
    def mirrored():
        return {found["name"].removeprefix(source.name): found["state"] for found in mirror.describe()["topics"]}

    for suffix in ("-private", "-taken", "-gone"):
        Log(kafka, source.name + suffix).create()
    taken = Log(mirror.broker, f"{source.name}-taken").create()
    mirror.add(Log(kafka, f"{source.name}-gone"))
    mirror.fail_over()
    refused = mirror.ctl("add", "--all-topics", "--wait", status=1)
    assert re.search(f"{taken.name}.*local topic", refused) and "1 of the source's topics" in refused
    taken.delete()
    assert mirror.ctl("add", "--all-topics", "--wait").endswith("old: the topics have caught up\n")
    assert mirrored() == {"": "MIRRORING", "-taken": "MIRRORING", "-gone": "STOPPED"}
    assert Log(mirror.broker, source.name).batches() == source.batches()
    Log(kafka, f"{source.name}-later").create()
    until(lambda: "-later" in mirrored(), "the new topic")


@pytest.mark.parametrize(
    ("line", "path", "body"),
    [
        ("add m --all-topics", "m", {"config": {"mirror.topics.include": ".*"}}),
        (
            r"forward m -t a --wait --transactional-ids [,]x\,,y --transactional-ids z",
            "m/forward",
            {"topics": ["a"], "transactionalIds": [r"[,]x\,", "y", "z"]},
        ),
        (
            "promote m --all-topics --timeout 250ms --quiet-time 1m --fence --wait",
            "m/promote",
            {"allTopics": True, "timeoutMs": 250, "quietMs": 60000, "fence": True},
        ),
    ],
)
def test_options_become_the_request(line, path, body):
    first, *rest = oxbowctl("--print-request", "mirrors", *line.split()).stdout.splitlines()
    assert first.endswith(f"/admin/v2/mirrors/{path}") and json.loads(rest[-1]) == body


@pytest.mark.parametrize(
    ("line", "status", "said"),
    [
        ("add old", 2, "--all-topics"),
        ("add old -t a --all-topics", 2, "--all-topics"),
        ("forward old", 2, "--all-topics"),
        ("promote old -t a --all-topics", 2, "--all-topics"),
        ("promote old -t a --timeout soon", 2, "--timeout"),
        ("clients old --since x", 2, "--since"),
        ("add old --all-topics", 1, "no mirror"),
        ("forward old -t a", 1, "no mirror"),
        ("forward old -t a --wait", 1, "no mirror"),
        ("promote old -t a", 1, "no mirror"),
        ("clients old", 1, "no mirror"),
    ],
)
def test_bad_input_is_refused(shared_broker, line, status, said):
    done = shared_broker.ctl("mirrors", *line.split(), status=status)
    assert said in done.stderr and not done.stdout
