"""A broker whose clock is eight days ahead of ZooKeeper's warns, and deletes nothing by age."""

import contextlib
import os
import subprocess
import time
from pathlib import Path

import pulsar
import pytest
from rest import topic_path
from waiting import wait_for

SOURCE = Path(__file__).parents[1] / "interop/shifted_clock.c"


@pytest.fixture
def eight_days_ahead(tmp_path):
    """The environment that shifts one process's clock."""
    library = tmp_path / "shifted_clock.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, SOURCE], check=True)
    sanitizer = f"{os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0"
    return {"LD_PRELOAD": str(library), "CLOCK_SHIFT_SECONDS": str(8 * 86400), "ASAN_OPTIONS": sanitizer}


# fault: G11
def test_a_broker_that_is_ahead_keeps_fresh_messages(broker, eight_days_ahead):
    for topic in ("retained", "subscribed"):
        assert broker.rest("PUT", topic_path(topic)).status == 204
    retention = '{"retentionTimeInMinutes": 1440, "retentionSizeInMB": -1}'
    assert broker.rest("POST", "namespaces/public/default/retention", retention).status == 204
    assert broker.rest("PUT", topic_path("subscribed") + "/subscription/s").status == 204
    with contextlib.closing(pulsar.Client(broker.url, logger=pulsar.ConsoleLogger(pulsar.LoggerLevel.Error))) as client:
        for topic in ("retained", "subscribed"):
            client.create_producer(topic).send(b"fresh")
    broker.restart()
    assert broker.rest("GET", topic_path("retained") + "/internalStats").json()["numberOfEntries"] == 1
    assert broker.metrics().get("oxbow_clock_suspect", 0) == 0

    broker.restart(env=eight_days_ahead)
    expiry = broker.rest("POST", topic_path("subscribed") + "/subscription/s/expireMessages/86400")
    broker.rest("POST", topic_path("retained") + "/trim")
    time.sleep(1)  # a wrong deletion would run in the background
    assert broker.stats("subscribed")["subscriptions"]["s"]["msgBacklog"] == 1
    assert broker.rest("GET", topic_path("retained") + "/internalStats").json()["numberOfEntries"] == 1
    assert expiry.status == 503 and "clock" in expiry.reason()
    wait_for(lambda: broker.events("clock.skew"), "the warning")
    metrics = broker.metrics()
    assert metrics["oxbow_clock_suspect"] == 1 and abs(metrics["oxbow_clock_skew_seconds"] - 8 * 86400) < 60
