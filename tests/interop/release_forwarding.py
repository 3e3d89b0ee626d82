"""A forwarded topic with a relayed group and an open transaction, as stored from 0.2.0 on, and its promotion."""

import json

from cutover import Cutover
from mirroring import Log
from protocol import Connection, Error
from release_kafka import CONFIGS, FOR_EVER, join_group, values
from transactor import Transactor

PLAN = "/oxbow/mirrors/old"
TOPIC = "transfers"  # and the transactional id
GROUP = "auditors"


def transactor(connection, identity=None):
    producer = Transactor(connection, TOPIC, 1)
    vars(producer).update(identity or {})
    return producer


def fill(broker, source):
    """Returns what the clients remember, as JSON. The broker must be alone in its cluster."""
    mirror = Cutover(broker)
    copy = mirror.add(Log(source, TOPIC).create(1, CONFIGS).write(["direct"]))
    mirror.forward(copy, transactionalIds=[TOPIC])
    with Connection(broker.bootstrap) as connection:
        producer = transactor(connection)
        assert producer.init(FOR_EVER) == Error.NONE
        assert [producer.write(b"committed"), producer.end(True), producer.write(b"open")] == [Error.NONE] * 3
        copy.commit(1, GROUP)
        member = join_group(connection, GROUP, TOPIC)
    mirror.wait_for_syncs()
    return {"producer": {name: getattr(producer, name) for name in ("id", "epoch", "sequence")}, "member": member}


def assert_stored(plan):
    assert json.loads(plan)["format"] in (2, 6)  # releases after 0.6.0 always write 6


def commit(connection, member, offset):
    """Commits as the member, which fails if its group has rebalanced."""
    fields = dict(member, topics=[{"name": TOPIC, "partitions": [{"committed_offset": offset}]}])
    fields["generation_id_or_member_epoch"] = fields.pop("generation_id")
    assert connection.call("OffsetCommit", 8, **fields).topics[0].partitions[0].error_code == Error.NONE


def assert_whole(broker, source, promoted):
    mirror, copy = Cutover(broker), Log(broker, TOPIC)
    mirror.wait(copy, state="STOPPED" if promoted else "MIRRORING")
    described = mirror.describe()
    assert mirror.topic(copy)["promoted" if promoted else "forwarding"]
    assert (described["relayedGroups"], described["transactionalIds"]) == (([], []) if promoted else ([GROUP], [TOPIC]))
    assert (copy.committed(GROUP), Log(source, TOPIC).committed(GROUP)) == ((3, 2) if promoted else (1, 1))
    stable, pending = [b"direct", b"committed"], [b"open", b"forwarded"] if promoted else [b"open"]
    later = [b"promoted"] if promoted else []
    assert values(broker, TOPIC) == (stable + pending + later if promoted else stable)
    assert values(broker, TOPIC, isolation_level="read_uncommitted") == stable + pending + later
    assert values(source, TOPIC, isolation_level="read_uncommitted") == stable + pending


def resume(broker, remembered):
    """The member and the transaction continue through the relay, and then through a promotion.

    The broker must be alone in its cluster.
    """
    mirror, copy, member = Cutover(broker), Log(broker, TOPIC), remembered["member"]
    with Connection(broker.bootstrap) as connection:
        producer = transactor(connection, remembered["producer"])
        producer.sequence -= 1  # the first record is a retry, which must not be stored again
        assert [producer.produce(b"open"), producer.write(b"forwarded")] == [Error.NONE] * 2
        assert connection.call("Heartbeat", 4, **member).error_code == Error.NONE
        commit(connection, member, 2)
        # The transaction began before the partition's leader took over, so it could have a direct write.
        moved = mirror.promote(copy, force=True)
        assert (moved["topics"], moved["groups"], moved["openTransactions"]) == ([TOPIC], [GROUP], 1)
        assert [producer.write(b"promoted"), producer.end(True)] == [Error.NONE] * 2
        producer.wait_for_state("CompleteCommit")
        assert connection.call("Heartbeat", 4, **member).error_code == Error.NONE
        commit(connection, member, 3)
