"""The share consumers of Java and librdkafka, with one interface. A record's value is a number that identifies it."""

import contextlib
import subprocess
from pathlib import Path

import jvm
from confluent_kafka import AcknowledgeType, ShareConsumer
from toolchain import need


@contextlib.contextmanager
def java_program():
    need("java", "mvn")
    options = "-Xmx256m", "-Dpeers.log.level=WARN", "-Dpeers.log.target=SYSTEM_ERR"
    command = [*jvm.command("kafka"), *options, Path(__file__).with_name("ShareConsumers.java")]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1) as process:
        yield process


class Java:
    def __init__(self, program, config):
        self.program = program
        self.ask("open", *(f"{key}={value}" for key, value in config.items()))

    def ask(self, *words):
        print(id(self), *words, file=self.program.stdin)
        answer = self.program.stdout.readline()
        assert answer, f"Java has ended at {words}"
        return answer.split()

    def poll(self):
        """The value and the delivery count of each record."""
        return [tuple(map(int, record.split(":"))) for record in self.ask("poll")]

    def acknowledge(self, value, verdict):
        self.ask("acknowledge", value, verdict)

    def commit(self):
        """Returns the errors."""
        return self.ask("commit")

    def close(self):
        self.ask("close")


class Librdkafka:
    def __init__(self, config):
        self.consumer, self.polled = ShareConsumer(config), {}
        self.consumer.subscribe([config["group.id"]])

    def poll(self):
        messages = list(self.consumer.poll(0.1))
        assert not [message.error() for message in messages if message.error()]
        self.polled = {int(message.value()): message for message in messages}
        return [(int(message.value()), message.delivery_count()) for message in messages]

    def acknowledge(self, value, verdict):
        self.consumer.acknowledge(self.polled[value], AcknowledgeType[verdict])

    def commit(self):
        return list(filter(None, self.consumer.commit_sync().values()))

    def close(self):
        self.consumer.close()
