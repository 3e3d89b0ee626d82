"""A mirror on two brokers and BookKeeper, while its partitions and coordinators move and its storage is switched."""

from mirroring import Log, Mirror, converge, until
from test_switch import move, register


def test_mirroring_continues_through_transfers_and_a_storage_switch(brokers, cluster_b, new_broker):
    def advance():
        end = source.write(range(200), batch_num_messages=10, enable_idempotence=True).offset()
        until(lambda: copy.offset() == end, "the new records")

    first, second = brokers.start(2)
    source = Log(new_broker.start(), "t").create(3)
    copy = Mirror(first).create(source, refresh_ms=3000).add(source)
    for leaving in (first, second):
        assert leaving.ctl("brokers", "drain", leaving.id).returncode == 0
        advance()
        assert leaving.ctl("brokers", "drain", leaving.id, "--wait").returncode == 0
        assert leaving.ctl("brokers", "undrain", leaving.id).returncode == 0
    brokers.move("t-partition-0", second)
    advance()
    register(first, "b", cluster_b.uri)
    move(first, "b")
    advance()
    converge(source, copy)
    groups = "abcdefghijklmnop"  # one in each state log
    for group in groups:
        source.commit(1, group)
    for member in (first, second):
        assert "equal" in Mirror(member).ctl("verify")
        Mirror(member).ctl("ready", "--watch", 0)
        assert Mirror(member).describe()["topicCount"] == 1
    Mirror(second).fail_over()
    assert {copy.committed(group) for group in groups} == {1}
    assert copy.write(["ours"]).offset() == source.offset() + 1
