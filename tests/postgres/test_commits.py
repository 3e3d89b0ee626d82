"""Consumers that commit after each record keep their partitions while each write waits for the bucket."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from cluster import Cluster
from committers import commit_each, java_commit_each
from deviations import Needed
from mirroring import Log, until
from toolchain import need

RECORDS, RATE = 500, 50
GROUPS = {
    "classic": {"session_timeout_ms": 6000, "heartbeat_interval_ms": 1000},
    "consumer": {"group_protocol": "consumer"},
}


@pytest.mark.soak
@pytest.mark.parametrize("state", ["off", "fallback"])
def test_commits_do_not_starve_heartbeats(tmp_path, bucket, state):
    need("java", "mvn")
    settings = [Needed("fastWritesInNewCluster=false", "commits must wait for the bucket")] * (state == "off")
    with Cluster(tmp_path, *settings, storage=bucket, delays={"bucket": 0.1}) as cluster, ThreadPoolExecutor() as pool:
        [broker] = cluster.start(1)
        log = Log(broker, "t").create().write(range(RECORDS))
        if state == "fallback":
            cluster.peers.postgres_standby(cluster.postgres, synchronous=False)
        until(lambda: broker.must("GET", "fast-writes").json()["state"] == state, f"the state {state}")
        java = pool.submit(java_commit_each, broker.bootstrap, "t", RECORDS, RATE)
        for got in pool.map(lambda g: commit_each(broker.bootstrap, "t", g, RECORDS, RATE, **GROUPS[g]), GROUPS):
            assert (got.errors, got.offsets) == ([], list(range(1, RECORDS + 1)))
        java.result()
        broker.kill()
        broker.start()
        assert {Log(broker, log.name).committed(client + g) for client in ("", "java-") for g in GROUPS} == {RECORDS}
