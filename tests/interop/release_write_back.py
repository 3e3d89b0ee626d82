"""A running write-back and a demoted topic, as stored from 0.5.0 on. After the upgrade, the topics swap their roles."""

import json

from cutover import Cutover
from mirroring import Log, until
from release_kafka import CONFIGS, messages

PLAN = "/oxbow/mirrors/old"
PROMOTED, DEMOTED = "payments", "refunds"  # each has a group of its name
PRODUCER_ID = slice(43, 51)  # in a batch


def assert_log(broker, topic, count):
    """Each record's value is its offset."""
    assert [(m.offset(), int(m.value())) for m in messages(broker, topic)] == [(n, n) for n in range(count)]


def await_both(broker, source, topic, count, committed):
    for server in (broker, source):
        log = Log(server, topic)
        until(lambda log=log: (log.offset(), log.committed()) == (count, committed), f"the offsets of {topic}")
        assert_log(server, topic, count)


def fill(broker, source):
    """Kills the source before the records 10 to 14 of PROMOTED, and before its group's last commit."""
    mirror = Cutover(broker).create(source)
    for topic in (PROMOTED, DEMOTED):
        copy = mirror.add_and_forward(Log(source, topic).create(1, CONFIGS).write(range(5)))
        mirror.promote(copy, writeBack=True)
        copy.write(range(5, 10)).commit(7)
        await_both(broker, source, topic, 10, 7)
    mirror.demote(Log(broker, DEMOTED))
    Log(broker, DEMOTED).write(range(10, 15)).commit(12)
    source.kill()
    Log(broker, PROMOTED).write(range(10, 15)).commit(12)


def assert_stored(node, joined):
    """From 0.6.0 on, a write-back has `joined` producers by default."""
    plan = json.loads(node)
    flags = "forwarding", "promoted", "writesBack", "demoted"
    states = {name: {flag for flag in flags if topic.get(flag)} for name, topic in plan["topics"].items()}
    assert (plan["format"], plan["topics"][PROMOTED].get("joinsProducers")) == ((6, True) if joined else (5, None))
    assert states == {PROMOTED: {"forwarding", "promoted", "writesBack"}, DEMOTED: {"forwarding", "demoted"}}, plan


def assert_behind(source):
    """The mirror's broker has not started yet."""
    assert_log(source, PROMOTED, 10)
    assert Log(source, PROMOTED).committed() == 7


def assert_whole(broker, source, resumed):
    for topic in (PROMOTED, DEMOTED):
        await_both(broker, source, topic, *((25, 22) if resumed else (15, 12)))
    assert Cutover(broker).json("verify")["equal"]


def resume(broker, source, joined):
    mirror, promoted, demoted = Cutover(broker), Log(broker, PROMOTED), Log(broker, DEMOTED)
    for log in (promoted, demoted):
        log.write(range(15, 20), enable_idempotence=True)
    assert Log(source, DEMOTED).offset() == 20, "a forwarded record was acknowledged before the source had it"
    assert mirror.demote(promoted)["topics"] == [PROMOTED]
    ours, theirs = (Log(server, PROMOTED).batches()[-1][PRODUCER_ID] for server in (broker, source))
    assert (ours != theirs) == joined, "the write-back has not kept the rule for producer ids with which it began"
    assert mirror.promote(demoted, writeBack=True)["topics"] == [DEMOTED]
    for log in (promoted, demoted):
        log.write(range(20, 25)).commit(22)
