"""Kafka answers one request at a time on a connection, so each member that waits for a rebalance needs its own."""

import copy

from cutover import Cutover
from group_requests import Classic, Group
from mirroring import Log, until
from protocol import Error

MEMBERS = 30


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
