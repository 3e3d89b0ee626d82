"""Who is left at the source: consumers that are no group's members, and groups that the mirror may not see."""

import pytest
from confluent_kafka import TopicPartition
from cutover import Cutover
from kafka_security import EVERYTHING, Client, acl
from mirroring import until
from tiers import soak_except


def named(mirror, group):
    return [member for member in mirror.clients()["members"] if member["group"] == group]


def read_and_commit(log, offset):
    with log.consumer() as consumer:
        consumer.assign([TopicPartition(log.name, 0, offset)])
        consumer.commit(consumer.consume(1, 120)[0], asynchronous=False)


def test_a_consumer_that_assigns_its_partitions_is_named_until_it_has_moved(broker, kafka, source):
    source.commit(0, f"{source.name}-idle")
    mirror = Cutover(broker).create(kafka)
    copy = mirror.add_and_forward(source).write(range(10))
    for offset in (0, 1):  # a new group, and a change
        read_and_commit(source, offset)
        reason = mirror.refusal(409, "promote", source, quietMs=600000)
        assert f"group '{source.name}' committed" in reason and "--force" in reason
        assert [member["topics"] for member in named(mirror, source.name)] == [[source.name]]
        assert "assigns its partitions itself" in mirror.ctl("clients")
    assert not named(mirror, f"{source.name}-idle")
    read_and_commit(copy, 2)
    until(lambda: not named(mirror, source.name), "a sync after the relayed commit")
    assert mirror.promote(source, quietMs=600000)["groups"] == [source.name]


@pytest.mark.parametrize("remedy", soak_except(["exclude", "force"], "exclude"))
def test_a_group_that_cannot_be_described_is_named(broker, kafka, source, remedy):
    mirror, group = Cutover(broker).create(kafka), f"{source.name}-secret"
    mirror.add_and_forward(source)
    source.commit(1, group)
    with Client(kafka.bootstrap) as client:
        private = acl("alice", "READ", "group", group)
        client.call("CreateAcls", 3, creations=[private])
        try:
            until(lambda: client.call("DescribeGroups", 5, groups=[group]).groups[0].error_code, "the ACL")
            refusal = mirror.refusal(409, "promote", source, quietMs=0)
            for said in (mirror.ctl("clients"), refusal, mirror.ctl("ready", "--watch", 0, status=1)):
                assert f"group '{group}'" in said and "Describe on the group" in said
            if remedy == "exclude":
                mirror.ctl("update", "--config", f"mirror.groups.exclude={group}")
                assert not named(mirror, group)
            assert mirror.promote(source, force=remedy == "force")["promoted"]
        finally:
            client.call("DeleteAcls", 3, filters=[EVERYTHING | {"resource_name_filter": group}])
            until(lambda: private not in client.acls(), "the end of the ACL")
