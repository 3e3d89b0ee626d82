"""The verbs that end forwarding without a promotion, and what they do about the clients that depend on it."""

import pytest
from cutover import Cutover, Writer, assert_forwarded, assert_promoted
from mirroring import Log, until
from protocol import Connection, Error
from tiers import soak_except
from transactor import Transactor


@pytest.fixture
def mirror(broker, kafka):
    return Cutover(broker).create(kafka.gated)


@pytest.fixture
def source(kafka, topic):
    return Log(kafka, topic).create().write(range(10))


def test_forwarding_does_not_end_under_a_producer_unless_it_is_forced(kafka, mirror, source):
    copy, idle = mirror.add_and_forward(source), mirror.add_and_forward(Log(kafka, f"{source.name}-idle").create())
    topics = "--topics", source.name
    with Writer(copy) as writer:
        writer.write("first")
        for words in (("forward", *topics, "--stop"), ("update", "--exclude", source.name)):
            said = mirror.ctl(*words, status=1)
            assert f"writes to {source.name}" in said and "--force" in said
        assert "forwarded" in mirror.ctl("pause", *topics, status=1) and "promote" in mirror.ctl("delete", status=1)
        assert "without a promotion" in mirror.ctl("update", "--exclude", idle.name)
        assert writer.write("second") + 1 == source.offset()
        mirror.ctl("forward", *topics, "--stop", "--force")
        assert writer.result(writer.begin("third")).error_code == Error.POLICY_VIOLATION


def test_a_failover_is_not_refused_for_a_producer_but_warns(broker, mirror, source):
    with Writer(mirror.add_and_forward(source)) as writer:
        writer.write("forwarded")
        assert "both clusters now take writes" in mirror.fail_over()
        assert writer.write("local") == source.offset()
    assert source.name in broker.events("mirror.forward.abandoned")[0]


@pytest.mark.parametrize("verb", soak_except(["remove", "stop", "exclude"], "remove"))
def test_a_topic_that_the_source_has_deleted_does_not_hold_the_others_back(broker, kafka, source, verb):
    mirror = Cutover(broker).create(kafka.gated, refresh_ms=3600000)
    unused = Log(kafka, f"{source.name}-unused").create()
    copy, _ = mirror.add(source), mirror.add(unused)
    mirror.forward(transactionalIds=[source.name])
    words = {
        "remove": ("remove", "--topics", unused.name),
        "stop": ("forward", "--stop", "--topics", unused.name),
        "exclude": ("update", "--exclude", unused.name),
    }[verb]
    with Connection(broker.bootstrap) as connection:
        producer = Transactor(connection, source.name, 2)
        assert producer.init() == producer.write(b"before") == Error.NONE
        assert "together with" in mirror.ctl(*words, status=1)
        with kafka.gated.hold("DescribeConfigs"):  # no round can notice the deletion
            assert unused.delete() == Error.NONE
            until(lambda: not unused.partitions(), "the deletion")
            assert "mirrors remove" in mirror.post("promote", quietMs=0).reason()
            mirror.ctl(*words)
        assert producer.end(True) == producer.write(b"across") == Error.NONE
        assert mirror.promote()["topics"] == [source.name]
        assert producer.end(True) == Error.NONE
    assert_promoted(source, copy)


def test_the_advice_for_a_part_of_a_pattern_works(kafka, mirror, source):
    copy, other = mirror.add(source), mirror.add(Log(kafka, f"{source.name}-other").create())
    mirror.forward(transactionalIds=[source.name])
    with kafka.gated.down():
        assert "--stop --force" in mirror.refusal(409, "remove", other)
        mirror.forward(other, stop=True, force=True)
        mirror.ctl("remove", "--topics", other.name, "--wait")
    assert_forwarded(source, copy)
