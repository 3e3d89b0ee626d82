"""Group consumers with default settings that read a topic again and again, so that they keep fetching."""

import contextlib
import subprocess
import sys
import threading
from pathlib import Path

from confluent_kafka import Consumer, TopicPartition


def reread(bootstrap, topic, protocol):
    """Prints the number of each partition that has delivered records, and "revoked" if it loses partitions."""
    group = {"group.id": f"librdkafka-{protocol}", "group.protocol": protocol, "auto.offset.reset": "earliest"}
    consumer = Consumer({"bootstrap.servers": bootstrap, "log_level": 0} | group)
    consumer.subscribe([topic], on_revoke=lambda *_: print("revoked", flush=True))
    while True:
        for partition in {message.partition() for message in consumer.consume(1000, 0.5) if not message.error()}:
            print(partition, flush=True)
            consumer.seek(TopicPartition(topic, partition, 0))


@contextlib.contextmanager
def rereader(java, *arguments):
    """Yields the growing list of the consumer's lines. `java` is the start of a command, or None for librdkafka."""
    command = [*java, Path(__file__).with_name("Rereader.java")] if java else [sys.executable, "-B", __file__]
    with subprocess.Popen([*command, *arguments], stdout=subprocess.PIPE, text=True) as process:
        lines = []
        listener = threading.Thread(target=lines.extend, args=[map(str.strip, process.stdout)])
        listener.start()
        try:
            yield lines
        finally:
            process.kill()
            listener.join()


if __name__ == "__main__":
    reread(*sys.argv[1:])
