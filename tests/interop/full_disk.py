"""A small disk, and the messages that fill it."""

import contextlib
import os
import subprocess

from oxbowd import Broker, end
from python_client import new_client
from rawpulsar import Connection


@contextlib.contextmanager
def tmpfs(folder, megabytes):
    """Creates the folder, and yields whether this process could mount a file system of that size there."""
    folder.mkdir()
    mount = ["mount", "-t", "tmpfs", "-o", f"size={megabytes}m", "tmpfs", folder]
    mounted = os.geteuid() == 0 and subprocess.run(mount, capture_output=True, check=False).returncode == 0
    try:
        yield mounted
    finally:
        if mounted:
            subprocess.run(["umount", "-l", folder], check=True)


@contextlib.contextmanager
def broker_on_small_disk(folder):
    """Without the right to mount, a reserve larger than the disk has the same effect."""
    with tmpfs(folder / "disk", 128) as mounted, Broker(folder, folder / "disk/data") as broker:
        yield broker.start(f"storeReserveMB={256 if mounted else 1048576}")
        end(broker)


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
