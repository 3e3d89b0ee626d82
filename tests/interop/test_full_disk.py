"""With default settings on a full 128 MB disk, producers are accepted again once the backlog is gone."""

import contextlib
import os
import subprocess

import pytest

from conftest import new_client
from oxbowd import Broker, end
from rawpulsar import Connection
from waiting import wait_for


@contextlib.contextmanager
def broker_on_small_disk(folder):
    """Without the right to mount, a reserve larger than the disk has the same effect."""
    disk = folder / "disk"
    disk.mkdir()
    mount = ["mount", "-t", "tmpfs", "-o", "size=128m", "tmpfs", disk]
    mounted = os.geteuid() == 0 and subprocess.run(mount, capture_output=True, check=False).returncode == 0
    try:
        with Broker(folder, disk / "data") as broker:
            yield broker.start(f"storeReserveMB={256 if mounted else 1048576}")
            end(broker)
    finally:
        if mounted:
            subprocess.run(["umount", "-l", disk], check=True)


@pytest.fixture
def broker(tmp_path):
    with broker_on_small_disk(tmp_path) as broker:
        yield broker


def send(broker, topic, count):
    """Sends messages of 200 kB until one is refused, and returns how many were stored."""
    with Connection("127.0.0.1", broker.port, 60) as raw:
        raw.connect()
        if raw.ask("producer", topic=f"persistent://public/default/{topic}", producer_id=1, request_id=1).error():
            return 0
        for i in range(count):
            raw.send_message(1, i, b"%08d" % i + bytes(200_000), checksum=False)
            if raw.receive().name != "send_receipt":
                return i
    return count


def consume(broker, topic, count):
    client = new_client(broker)
    consumer = client.subscribe(topic, "s")
    for i in range(count):
        message = consumer.receive(timeout_millis=60_000)
        assert int(message.data()[:8]) == i
        consumer.acknowledge(message)
    consumer.close()
    client.close()


def test_space_returns_after_a_restart_on_a_full_disk(broker):
    subscription = "persistent/public/default/t/subscription/s"
    broker.must("PUT", subscription)
    assert send(broker, "t", 1000) < 1000
    full = stored_bytes(broker)
    broker.restart().must("POST", f"{subscription}/skip_all")
    limit = (
        64 << 20 if broker.data.parent.is_mount() else full + 1
    )  # a simulated full disk has room for a whole segment
    wait_for(lambda: stored_bytes(broker) < limit, "the space is back", 25, 0.1)  # below the trim delay of 30 s


def stored_bytes(broker):
    try:
        return sum(file.stat().st_size for file in (broker.data / "store").glob("s*-*"))
    except FileNotFoundError:  # renamed meanwhile
        return stored_bytes(broker)


@pytest.mark.parametrize("how", ["consume", "clear", "restart and clear"])
def test_producers_return_when_the_backlog_is_gone(broker, how):
    for topic in ("kept", "idle", "busy"):
        assert broker.rest("PUT", f"persistent/public/default/{topic}/subscription/s").status == 204
    assert send(broker, "kept", 5) == 5  # a backlog that stays, in the same segment
    for _ in range(2):
        stored = {"idle": send(broker, "idle", 150), "busy": send(broker, "busy", 1000)}
        assert 200 < sum(stored.values()) < 650
        if how == "restart and clear":
            send(broker.restart("kill"), "busy", 1000)
        assert broker.rest("GET", "brokers/health").status == 503
        for topic, count in stored.items():
            if how == "consume":
                consume(broker, topic, count)
            else:
                assert broker.rest("POST", f"persistent/public/default/{topic}/subscription/s/skip_all").status == 204
        wait_for(lambda: send(broker, "probe", 1), "a producer is accepted", 25, 0.1)  # below the trim delay of 30 s
    consume(broker, "kept", 5)


def test_a_full_disk_keeps_the_retention_size_until_retention_is_turned_off(broker):
    def entries():
        return broker.must("GET", "persistent/public/default/t/internalStats").json()["numberOfEntries"]

    broker.ctl("namespaces", "set-retention", "public/default", "--time", "-1", "--size", "1M")
    stored = send(broker, "t", 1000)
    assert 200 < stored < 1000
    broker.restart()  # closes the ledger
    broker.must("POST", "persistent/public/default/t/trim")
    assert entries() >= stored
    broker.ctl("namespaces", "set-retention", "public/default", "--time", "0", "--size", "0")
    wait_for(lambda: entries() == 0, "the ledger is deleted", 60, 0.1)
    wait_for(lambda: send(broker, "probe", 1), "a producer is accepted", 60, 0.1)
