"""request_percentage and the view of the busiest users, in a cluster that is being upgraded."""

import json

import pytest
from protocol import Connection
from release_build import release_build

from waiting import wait_for


def throttle_ms(broker):
    with Connection(broker.bootstrap) as connection:
        return connection.call("Metadata", 12, topics=[]).throttle_time_ms


@pytest.mark.soak
def test_the_quota_and_the_view_cover_all_brokers_after_the_last_upgrade(brokers):
    create = "quotas", "create", "--default-user", "--request-percentage", "0.00001"
    (new,) = brokers.start(1)
    brokers.new_member = type("Released", (brokers.new_member,), {"build": release_build("0.5.0")})
    (old,) = brokers.start(1)
    assert "release 0.6 on all brokers" in new.ctl(*create, status=1).stderr
    assert throttle_ms(new) == 0
    partial = new.ctl("quotas", "usage")
    assert "ANONYMOUS" in partial.stdout and "only this broker" in partial.stderr

    old.build = new.build
    old.restart().ctl(*create)
    wait_for(lambda: throttle_ms(new) and throttle_ms(old), "the quota on both brokers")
    usage = json.loads(new.ctl("quotas", "usage", "-o", "json").stdout)["usage"]
    assert len({row["broker"] for row in usage if row["clientId"] == "test"}) == 2
