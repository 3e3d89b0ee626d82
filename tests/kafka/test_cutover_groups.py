"""Consumer groups that move from a real Kafka while their topics are forwarded, and are then promoted."""

import pytest
from cutover import HEARTBEAT_MS, Cutover, through
from group_clients import produce
from group_requests import Classic, Group, Modern, payload
from members import PARTITIONS, Applications, feeding
from mirroring import Log
from protocol import Error
from tiers import soak_except

KINDS = ("eager", "cooperative", "static", "consumer")


@pytest.fixture
def broker(new_broker):
    quick = "kafkaGroupInitialRebalanceDelayMs=0", f"kafkaGroupConsumerHeartbeatIntervalMs={HEARTBEAT_MS}"
    return new_broker.start(*new_broker.settings, *quick)


@pytest.fixture
def there(kafka, topic):
    """A group at the source. Each partition of its topic has ten records."""
    with Group(kafka, topic) as group:
        produce(kafka.bootstrap, topic, len(PARTITIONS), 10)
        yield group


@pytest.fixture
def source(kafka, there):
    return Log(kafka, there.name)


@pytest.fixture
def log(mirror, source):
    """The forwarded topic."""
    mirror.forward(added := mirror.add(source))
    return added


@pytest.fixture
def here(broker, there, log):
    """The same group through Oxbow."""
    return through(broker, there)


def direct_members(mirror, *groups):
    return [member for member in mirror.clients()["members"] if member["group"] in groups]


def subscription(*topics):
    return [{"name": "range", "metadata": payload("ConsumerProtocolSubscription", topics=topics)}]


@pytest.mark.parametrize("kind", soak_except(KINDS, "cooperative"))
def test_scenario_11_members_on_both_clusters_form_one_group(peers, kafka, broker, mirror, source, log, kind):
    with Applications(peers, log.name, kind) as applications:
        with feeding(log):
            applications.start(applications.a, kafka)
            applications.start(applications.b, broker)
            applications.wait_for_commits(source)
            assert set(mirror.describe()["relayedGroups"]) == set(applications.groups)
            direct = direct_members(mirror, *applications.groups)
            assert {member["client"] for member in direct} == {member.name for member in applications.a}
            applications.start(applications.b, kafka)  # it continues from its commits through Oxbow
            applications.wait_for_commits(source)
        applications.finish(source)
        applications.check_records(source)


def test_scenario_11_a_commit_crosses_clusters_without_its_leader_epoch(peers, kafka, source, here):
    """A Java consumer reads nothing while the committed leader epoch is higher than the partition's."""

    def commit(group, offset):
        partitions = [
            {"partition_index": p, "committed_offset": offset, "committed_leader_epoch": 11} for p in PARTITIONS
        ]
        answer = group.admin.call(
            "OffsetCommit", 8, group_id=name, topics=[{"name": here.name, "partitions": partitions}]
        )
        assert {p.error_code for p in answer.topics[0].partitions} == {Error.NONE}

    def fetch(log):
        found = log.ask_coordinator("OffsetFetch", name, partition_indexes=[0])
        return found.committed_offset, found.committed_leader_epoch

    with Applications(peers, here.name, "eager", ["java"]) as applications:
        (name,) = applications.groups
        Log(here.server, here.name).committed(name)
        commit(here, 7)
        assert fetch(source) == (7, -1)
        applications.start(applications.a, kafka)
        applications.finish(source)
        assert sorted(applications.a[0].records) == [(p, offset) for p in PARTITIONS for offset in (7, 8, 9)]
        assert fetch(source) == (10, 0) and fetch(Log(here.server, here.name)) == (10, -1)


@pytest.mark.parametrize("kind", soak_except(KINDS, "eager"))
def test_scenario_12_groups_are_promoted_without_a_rebalance(peers, kafka, broker, mirror, source, kind):
    with Applications(peers, source.name, kind) as applications:
        applications.start(applications.members, kafka)
        applications.wait_for_commits(source, beyond=0)
        mirror.forward(log := mirror.add(source))
        with feeding(log):
            applications.start(applications.a, broker)
            applications.wait_for_commits(source)
            with applications.undisturbed():
                assert source.name + "." in mirror.refusal(409, "promote", log, quietMs=0), "it names a group"
                applications.wait_for_commits(source)
            applications.start(applications.b, broker)
            applications.wait_for_commits(source)
            with applications.undisturbed():
                assert set(mirror.promote(log)["groups"]) == set(applications.groups)
                applications.wait_for_commits(log)
                mirror.wait(log, state="STOPPED")
                applications.wait_for_commits(log)
            assert not mirror.describe()["relayedGroups"] and not direct_members(mirror, *applications.groups)
            applications.start(applications.a, broker)  # Oxbow conducts this rebalance
            applications.wait_for_commits(log)
        applications.finish(log)
        applications.check_records(log)


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_scenario_12_a_member_at_the_source_blocks_the_promotion(mirror, source, log, there, protocol):
    member = Classic(there).settle() if protocol == "classic" else Modern(there).await_count(4)
    expected = {"group": there.name, "member": member.id, "client": "test", "host": "/127.0.0.1", "topics": [log.name]}
    assert direct_members(mirror, there.name) == [expected]
    assert there.name in mirror.refusal(409, "promote", log, quietMs=0)
    assert log.write(["forwarded"]).offset() == source.offset() == 11 and member.heartbeat() == Error.NONE
    assert mirror.promote(log, force=True)["promoted"]
    assert (log.write(["local"]).offset(), source.offset()) == (12, 11)


@pytest.mark.parametrize("protocol", soak_except(["classic", "consumer"], "classic"))
def test_scenario_12_a_group_is_promoted_after_a_restart_of_oxbow(broker, mirror, log, here, protocol):
    member = Classic(here).settle() if protocol == "classic" else Modern(here).await_count(4)
    fields = {"member_id": member.id, "generation": member.generation if protocol == "classic" else member.epoch}
    assert here.commit(3, **fields) == Error.NONE
    member.group = here = through(broker.restart("kill"), here)
    member.connection = here.admin
    mirror.wait(log, state="MIRRORING")
    assert member.heartbeat() == Error.NONE
    assert mirror.promote(log)["groups"] == [here.name]
    assert member.heartbeat() in (Error.NONE, Error.REBALANCE_IN_PROGRESS), "the leader may be unknown"
    assert here.offsets() == {0: 3} and here.commit(4, **fields) == Error.NONE


def test_forwarding_does_not_stop_while_members_come_through_oxbow(mirror, log, here):
    member = Classic(here).settle()
    assert here.name in mirror.refusal(409, "forward", log, stop=True)
    assert member.heartbeat() == member.leave() == Error.NONE
    mirror.forward(log, stop=True)


def test_a_subscription_to_an_unmirrored_topic_is_refused(broker, kafka, log, here, there):
    other = Log(kafka, f"{log.name}.unmirrored").create().name
    assert Classic(here).join(protocols=subscription(log.name, other)).error_code == Error.POLICY_VIOLATION
    assert Modern(here, subscribed_topic_names=[log.name, other]).heartbeat() == Error.POLICY_VIOLATION
    assert other in broker.events("mirror.group.refused")[0]
    assert not there.describe().members
    member = Classic(here).settle()
    assert member.join(protocols=subscription(log.name, other)).error_code == Error.POLICY_VIOLATION
    assert member.heartbeat() == Error.NONE and [m.member_id for m in there.describe().members] == [member.id]


@pytest.mark.parametrize("remedy", soak_except(["leave", "exclude"], "leave"))
def test_a_group_that_elects_a_leader_has_members_on_one_cluster_only(broker, mirror, here, there, remedy):
    old, new = Classic(there), Classic(here)
    assert old.join(protocol_type="sr").leader == old.id
    assert new.join(protocol_type="sr").error_code == Error.COORDINATOR_LOAD_IN_PROGRESS
    assert "still has some" in broker.events("mirror.group.refused")[0]
    if remedy == "leave":
        assert old.leave() == Error.NONE
    else:
        mirror.ctl("update", "--config", f"mirror.groups.exclude={here.name}")
    response = new.join(protocol_type="sr")
    assert (response.error_code, response.leader) == (Error.NONE, new.id)
    assert mirror.describe()["relayedGroups"] == []


def test_a_subscription_by_pattern_joins_the_group_at_the_source(kafka, log, here, there):
    pattern = {"subscribed_topic_names": [], "subscribed_topic_regex": f"{log.name}(-.*)?"}
    Modern(there).await_count(4)
    assert Modern(here, **pattern).heartbeat() == Error.NONE
    assert len(there.admin.call("ConsumerGroupDescribe", 0, group_ids=[there.name]).groups[0].members) == 2


@pytest.mark.parametrize("why", ["excluded", "in use"])
def test_a_local_group_is_not_relayed(broker, mirror, source, there, why):
    log, here = mirror.add(source), through(broker, there)
    if why == "excluded":
        mirror.ctl("update", "--config", f"mirror.groups.exclude={here.name}")
        mirror.forward(log)
    member = Classic(here).settle()
    mirror.forward(log)
    assert member.commit(4) == Error.NONE
    assert (here.offsets(), there.offsets(), mirror.describe()["relayedGroups"]) == ({0: 4}, {}, [])
    assert mirror.promote(log)["groups"] == [] and member.heartbeat() == Error.NONE


@pytest.mark.parametrize(
    "kind, remedy", [("share", "exclude"), pytest.param("streams", "force", marks=pytest.mark.soak)]
)
def test_share_and_streams_groups_block_the_promotion(peers, kafka, mirror, source, log, there, kind, remedy):
    def stable():
        listed = there.admin.call("ListGroups", 5, states_filter=["Stable"], types_filter=[kind]).groups
        return name in [group.group_id for group in listed]

    with Applications(peers, log.name, kind, ["java"]) as applications:
        (name,) = applications.groups
        applications.a[0].start(kafka)
        applications.wait(stable, "the group at the source")
        assert name in mirror.refusal(409, "promote", log, quietMs=0)
        assert log.write(["forwarded"]).offset() == source.offset() == 11
        if remedy == "exclude":
            mirror.ctl("update", "--config", f"mirror.groups.exclude={name}")
        assert mirror.promote(log, force=remedy == "force")["promoted"]


@pytest.mark.soak
def test_the_group_tool_works_on_a_relayed_group(broker, mirror, here, there, tool):
    def run(*words):
        return tool("consumer-groups", "--bootstrap-server", broker.bootstrap, "--group", here.name, *words)

    assert here.commit(1) == Error.NONE
    share = payload("ConsumerProtocolAssignment", assigned_partitions=[{"topic": here.name, "partitions": [0]}])
    member = Classic(there).settle(share)
    assert member.commit(3) == Error.NONE
    row = [here.name, here.name, "0", "3", "10", "7", member.id, "/127.0.0.1", "test"]
    assert row in map(str.split, run("--describe").splitlines())
    assert member.leave() == Error.NONE
    run("--reset-offsets", "--topic", f"{here.name}:0", "--shift-by", 2, "--execute")
    assert there.offsets() == here.offsets() == {0: 5}
    assert "successful" in run("--delete")
    assert there.offsets() == here.offsets() == {}
    mirror.promote()
    assert here.offsets() == {}


@pytest.mark.soak
def test_relayed_commits_survive_the_death_of_the_source(peers, broker, topic):
    kafka = peers.kafka()
    mirror, source = Cutover(broker).create(kafka, refresh_ms=600000), Log(kafka, topic).create(len(PARTITIONS))
    source.commit(0, "first")
    mirror.forward(log := mirror.add(source))
    with Applications(peers, topic, "eager") as applications:
        with feeding(log):
            applications.start(applications.members, broker)
            applications.wait_for_commits(source)
        applications.finish(source)
        kafka.kill()
        mirror.fail_over()
        with feeding(log):
            applications.start(applications.members, broker)
            applications.wait_for_commits(log)
        applications.finish(log)
        applications.check_records(log)
