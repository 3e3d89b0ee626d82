"""Topics whose older ledgers are in a bucket, while that bucket is down or has lost them."""

import pytest
from cold_tier import NEW, OLD, read, tier, wait_for_tiers, write
from moving import Operator
from stores import DEADLINE, SETTINGS, on_both_in_soak, storage
from waiting import wait_for


@pytest.mark.soak
@pytest.mark.parametrize("silent", [False, True])
def test_topics_load_and_take_writes_while_their_cold_bucket_is_down(new_broker, uri, proxy, silent):
    broker = new_broker.start(*SETTINGS)
    tier(broker, uri, keep="0s")
    wait_for(lambda: not Operator(broker).place("default")["copies"], "the deletion of the sources", DEADLINE, 0.2)
    with proxy.outage(silent=silent):
        broker.restart("kill")
        write(broker, NEW)
        broker.ctl("produce", "events", "-m", "new")
        wait_for_tiers(broker, "the cold tier is waiting")
    assert read(broker) == OLD + NEW
    assert broker.ctl("consume", "events").stdout == "old\nnew\n"


@on_both_in_soak
def test_the_source_copies_outlive_a_bucket_that_has_lost_its_chunks(new_broker, bucket, uri):
    broker = new_broker.start(*SETTINGS)
    tier(broker, uri, keep="1h")
    for key in bucket.keys("oxbow/c/"):
        bucket.delete(key)
    storage(broker, "tier", "cloud", "--namespace", "public/default", "--after", "0s", "--keep", "0s")
    wait_for_tiers(broker, "in storage cloud cannot be read")
    broker.restart("kill")
    assert read(broker) == OLD
    storage(broker, "untier", "--namespace", "public/default")
    wait_for_tiers(broker, "cold tier: 0 ledgers")
    storage(broker, "verify", "default")
    assert read(broker) == OLD
