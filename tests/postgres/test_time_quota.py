"""request_percentage and the view of the busiest users, in a cluster of two brokers."""

import json

import pytest
from protocol import Connection

from waiting import wait_for


def throttle_ms(broker):
    with Connection(broker.bootstrap) as connection:
        return connection.call("Metadata", 12, topics=[]).throttle_time_ms


@pytest.mark.soak
def test_the_quota_and_the_view_cover_all_brokers(brokers):
    first, second = brokers.start(2)
    assert throttle_ms(first) == 0
    second.ctl("quotas", "create", "--default-user", "--request-percentage", "0.00001")
    wait_for(lambda: throttle_ms(first) and throttle_ms(second), "the quota on both brokers")
    usage = json.loads(first.ctl("quotas", "usage", "-o", "json").stdout)["usage"]
    assert len({row["broker"] for row in usage if row["clientId"] == "test"}) == 2
