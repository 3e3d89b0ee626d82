"""A topic that has been promoted or has failed over belongs to this cluster. The source is real Kafka."""

import pytest
from cutover import Cutover
from mirroring import EARLIEST, Log, until
from protocol import Connection, Error


@pytest.fixture
def source(kafka, request):
    return Log(kafka, f"t{abs(hash(request.node.nodeid))}").create().write(range(10))


@pytest.mark.parametrize("timeout_ms", [1000, 60000], ids=["given up", "awaited"])
def test_a_deletion_that_the_source_makes_late_spares_the_promoted_topic(kafka, broker, source, timeout_ms):
    mirror = Cutover(broker).create(kafka.gated)
    copy = mirror.add_and_forward(source)
    with Connection(copy.bootstrap) as client:
        with kafka.gated.hold("DeleteTopics") as gate:
            ticket = client.request("DeleteTopics", 5, topic_names=[source.name], timeout_ms=timeout_ms)
            gate.wait()
            answer = client.response(ticket) if timeout_ms == 1000 else None
            mirror.promote()
            copy.write(["only here"])
        assert (answer or client.response(ticket)).responses[0].error_code == Error.REQUEST_TIMED_OUT
    until(lambda: "mirror.admin.dropped" in broker.log(), "the end of the request")
    assert (copy.offset(EARLIEST), copy.offset()) == (0, 11)


def test_no_pattern_takes_back_a_promoted_topic(kafka, broker):
    source = Log(kafka, "Quitted").create().write(range(10))
    source.commit(1)
    mirror = Cutover(broker).create(kafka)
    copy = mirror.add_and_forward(source)
    mirror.promote()
    copy.commit(10)
    mirror.ctl("delete")
    mirror.create(kafka, "--include", source.name)
    until(lambda: "--truncate" in mirror.ctl("describe"), "the refusal")
    mirror.ctl("update", "--exclude", "[^Q].*")  # the topics of other tests
    assert "--truncate" in mirror.ctl("add", "--all-topics", status=1)
    copy.write(["only here"])
    assert copy.committed() == 10


def test_deleting_a_mirror_warns_that_a_silent_source_may_have_more(kafka, broker, source):
    mirror = Cutover(broker).create(kafka.gated)
    mirror.add(source)
    mirror.fail_over()
    with kafka.gated.down():
        until(lambda: not mirror.describe()["sourceReachable"], "the outage")
        assert "may have records that were not copied" in mirror.ctl("delete")
    assert "mirror.left_behind.unknown" in broker.log()
