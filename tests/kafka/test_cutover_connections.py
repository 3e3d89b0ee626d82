"""Kafka answers one request at a time on a connection, so each member that waits for a rebalance needs its own."""

import copy

import pytest
from cutover import Cutover
from group_requests import Classic, Group
from mirroring import Log, until
from protocol import Error

MEMBERS = 30


@pytest.mark.soak
def test_the_connections_of_a_rebalance_are_closed_after_it(broker, kafka, topic):
    with Group(kafka, topic) as there:
        Cutover(broker).create(kafka.link).add_and_forward(Log(kafka, topic))
        here = copy.copy(there)
        here.server = broker
        Log(broker, topic).committed()
        first, before = Classic(there).settle(), kafka.link.connections()
        members = [Classic(here).start_join() for _ in range(MEMBERS)]
        there.await_state("PreparingRebalance", MEMBERS + 1)
        assert kafka.link.connections() >= MEMBERS
        assert {each.error_code for each in (first.join(), *map(Classic.joined, members))} == {Error.NONE}
        until(lambda: kafka.link.connections() <= before + 2, "the end of the idle connections")
        assert members[0].heartbeat() == Error.NONE


def test_forward_names_a_limit_on_connections_that_a_rebalance_could_reach(broker, kafka, topic):
    def limit(value):
        configs = [{"name": "max.connections.per.ip", "config_operation": int(value is None), "value": value}]
        resources = [{"resource_type": 4, "resource_name": "", "configs": configs}]
        assert log.call("IncrementalAlterConfigs", 1, resources=resources).responses[0].error_code == Error.NONE

    with Group(kafka, topic) as there:
        mirror, log = Cutover(broker).create(kafka), Log(kafka, topic)
        mirror.add(log)
        Classic(there).settle()
        for _ in range(MEMBERS + 1):  # the largest group is named, and that of the test above may still exist
            Classic(there).start_join()
        there.await_state("PreparingRebalance", MEMBERS + 2)
        assert "max.connections" not in mirror.ctl("forward", "--all-topics")
        limit("60")
        try:
            until(lambda: "max.connections.per.ip is 60" in mirror.ctl("forward", "--all-topics"), "the warning")
            assert f"group '{topic}'" in mirror.ctl("clients")
        finally:
            limit(None)
