"""Streams move to a bucket and back while clients of both protocols run."""

import os
import re
import shlex
import subprocess
from pathlib import Path

import pytest
from aftermath import restart_without
from binaries import BUILD
from load import lines
from moving import Operator
from storage_moves import empty, move
from stores import DEADLINE, SETTINGS, Loads, data_objects, on_both_in_soak, storage
from waiting import wait_for

GUIDE = Path(__file__).resolve().parents[2] / "docs/operate/buckets.md"


@on_both_in_soak
def test_scenario_13_a_round_trip_under_load(new_broker, uri):
    broker = new_broker.start(*SETTINGS)
    with Loads(broker) as loads:
        storage(broker, "register", "cloud", "--uri", uri)
        for source, target in (("default", "cloud"), ("cloud", "default")):
            move(broker, target)
            empty(broker, source)
            loads.advance()
    restart_without("cloud", broker)
    loads.assert_stored()


def test_the_bucket_alone_holds_what_was_moved_there(new_broker, uri):
    broker = new_broker.start(*SETTINGS)
    with Loads(broker) as loads:
        storage(broker, "register", "cloud", "--uri", uri)
        move(broker, "cloud")
        empty(broker, "default")
    storage(broker, "unregister", "default")
    assert broker.stop() == 0
    (broker.data / "store").rename(broker.folder / "retired")
    restart_without("default", broker.start())
    loads.assert_stored()


def test_scenario_13_a_namespace_moves_to_the_bucket_and_back(new_broker, uri):
    broker = new_broker.start(*SETTINGS)
    with Loads(broker) as loads:
        storage(broker, "register", "cloud", "--uri", uri)
        storage(broker, "set-target", "public/default", "--target", "cloud")
        storage(broker, "move-data", "cloud", "--wait")
        loads.advance()
        assert Operator(broker).place("cloud")["dataLedgers"] >= 2 * (1 + loads.kafka.PARTITIONS)
        storage(broker, "remove-target", "public/default")
        storage(broker, "move-data", "default", "--wait")
        empty(broker, "cloud")
    restart_without("cloud", broker)
    loads.assert_stored()


@pytest.mark.soak
def test_scenario_13_a_cluster_moves_from_bookkeeper_to_the_bucket_and_back(peers, zookeeper, new_broker, uri):
    bookies = peers.bookkeeper(zookeeper, "bookies", 3)
    broker = new_broker.start(*SETTINGS, f"metadataStoreUrl=zk:{zookeeper.address}/moving", f"storageUrl={bookies.uri}")
    with Loads(broker) as loads:
        storage(broker, "register", "cloud", "--uri", uri)
        for source, target in (("default", "cloud"), ("cloud", "default")):
            move(broker, target)
            empty(broker, source)
            loads.advance()
    restart_without("cloud", broker)
    loads.assert_stored()
    assert broker.stop() == 0
    bookies.kill()


def test_scenario_14_old_data_goes_to_the_bucket_and_comes_back(new_broker, bucket, uri, proxy):
    def chunks():
        return bucket.keys("oxbow/c/")

    broker = new_broker.start(*SETTINGS)
    storage(broker, "register", "cloud", "--uri", uri)
    with Loads(broker) as loads:
        loads.pulsar.advance(500)
        storage(broker, "tier", "cloud", "--namespace", "public/default", "--after", "0s", "--keep", "0s")
        wait_for(lambda: chunks() and not Operator(broker).place("default")["copies"], "cold data", DEADLINE, 0.2)
    broker.ctl("topics", "unload", "busy")  # stores the last second's acknowledgements, which asked for no receipt
    broker.restart("kill")
    gets = proxy.requests["GET"]
    loads.assert_stored()
    assert proxy.requests["GET"] > gets and not bucket.keys("oxbow/j/")
    storage(broker, "untier", "--namespace", "public/default")
    wait_for(lambda: not Operator(broker).place("cloud")["dataLedgers"], "the data's return", DEADLINE, 0.2)
    empty(broker, "cloud")
    restart_without("cloud", broker)
    assert broker.ctl("consume", "busy").stdout == lines(range(loads.pulsar.sent))


def test_the_guide_works_as_written(new_broker, bucket):
    broker = new_broker.start()
    command = shlex.join([str(BUILD / "oxbowctl"), "--url", broker.web_url, "--service-url", broker.url])
    blocks = re.findall(r"^```sh\n(.*?)^```", GUIDE.read_text(), re.DOTALL | re.MULTILINE)
    done = subprocess.run(
        ["bash", "-exo", "pipefail", "-c", f'oxbowctl() {{ {command} "$@"; }}\n' + "".join(blocks)],
        env=os.environ | {"URI": bucket.uri()},
        capture_output=True,
        text=True,
        timeout=DEADLINE,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert "1000" in done.stdout.splitlines() and data_objects(bucket)
    assert broker.restart().ctl("consume", "orders", direct=True).stdout == lines(range(1, 1001))
