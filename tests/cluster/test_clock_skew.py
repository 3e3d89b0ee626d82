"""A broker whose clock is eight days ahead of ZooKeeper's warns, and deletes nothing by age."""

import time

from clocks import shifted_clock
from rest import topic_path
from security import connect
from waiting import wait_for


# fault: G11
def test_a_broker_that_is_ahead_keeps_fresh_messages(broker):
    for topic in ("retained", "subscribed"):
        assert broker.rest("PUT", topic_path(topic)).status == 204
    retention = '{"retentionTimeInMinutes": 1440, "retentionSizeInMB": -1}'
    assert broker.rest("POST", "namespaces/public/default/retention", retention).status == 204
    assert broker.rest("PUT", topic_path("subscribed") + "/subscription/s").status == 204
    with connect(broker) as client:
        for topic in ("retained", "subscribed"):
            client.create_producer(topic).send(b"fresh")
    broker.restart()
    assert broker.rest("GET", topic_path("retained") + "/internalStats").json()["numberOfEntries"] == 1
    assert broker.metrics().get("oxbow_clock_suspect", 0) == 0
    assert "clock" not in broker.ctl("status").stdout.partition("Needs attention")[2]

    broker.restart(env=shifted_clock(broker.folder, 8 * 86400))
    expiry = broker.rest("POST", topic_path("subscribed") + "/subscription/s/expireMessages/86400")
    broker.rest("POST", topic_path("retained") + "/trim")
    time.sleep(1)  # a wrong deletion would run in the background
    assert broker.stats("subscribed")["subscriptions"]["s"]["msgBacklog"] == 1
    assert broker.rest("GET", topic_path("retained") + "/internalStats").json()["numberOfEntries"] == 1
    assert expiry.status == 503 and "clock" in expiry.reason()
    wait_for(lambda: broker.events("clock.skew"), "the warning")
    metrics = broker.metrics()
    assert metrics["oxbow_clock_suspect"] == 1 and abs(metrics["oxbow_clock_skew_seconds"] - 8 * 86400) < 60
    assert "the system clock cannot be trusted" in broker.ctl("status").stdout
