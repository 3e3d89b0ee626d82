"""A Kafka Streams application with a state store and exactly_once_v2."""

import collections
import shutil
from pathlib import Path
from random import Random

import jvm
import pytest
from protocol import Connection
from records import assigned, write
from server import Server
from toolchain import need
from waiting import wait_for

WORDS = [f"word{n}" for n in range(40)]


class WordCount(Server):
    def command(self, settings_file):
        options = ["-Xmx256m", f"-Djava.io.tmpdir={self.directory}"]  # RocksDB unpacks its library there
        return [*jvm.command("kafka", "streams"), *options, Path(__file__).with_name("WordCount.java"), settings_file]

    def ready(self):
        return "application state: RUNNING" in self.log()


@pytest.fixture
def application(new_broker, tmp_path):
    need("javac", "mvn")
    new_broker.start("kafkaGroupInitialRebalanceDelayMs=0")
    with Connection(new_broker.bootstrap) as connection:
        connection.create_topic("lines", 3)  # the repartition topic and the store get as many partitions
        connection.create_topic("counts")
    started = WordCount(tmp_path / "application", benchmark=False)
    started.settings = {
        "bootstrap.servers": new_broker.bootstrap,
        "application.id": "count",
        "processing.guarantee": "exactly_once_v2",
        "group.instance.id": "only",  # a restart need not wait for the old session to expire
        "state.dir": tmp_path / "state",
        "statestore.cache.max.bytes": 0,  # every increment is written
        "commit.interval.ms": 300,
        "repartition.purge.interval.ms": 500,
    }
    yield started.start()
    started.kill()


class Text:
    """Feeds the application and knows what it must count."""

    def __init__(self, bootstrap, application):
        self.bootstrap, self.application = bootstrap, application
        self.expected, self.random = collections.Counter(), Random(1)

    def feed(self):
        """Adds lines, and returns once the application is writing counts, most likely in an open transaction."""
        lines = [self.random.choices(WORDS, k=10) for _ in range(300)]
        self.expected.update(word for line in lines for word in line)
        before = self.output_end()
        write(self.bootstrap, "lines", [{"value": " ".join(line)} for line in lines])
        self.wait(lambda: self.output_end() > before + 1, "new counts")  # a marker takes one offset

    def output_end(self):
        with Connection(self.bootstrap) as connection:
            topics = [{"name": "counts", "partitions": [{"partition_index": 0, "timestamp": -1}]}]
            return connection.call("ListOffsets", 1, replica_id=-1, topics=topics).topics[0].partitions[0].offset

    def wait(self, condition, what):
        wait_for(lambda: not self.application.alive() or condition(), what, 240, 0.02)
        assert self.application.alive(), self.application.log()[-8000:]

    def check(self):
        """The committed counts of each word are 1, 2, 3 and so on, up to the number of its occurrences."""
        counts = collections.Counter()

        def complete():
            for message in consumer.consume(10000, 0.1):
                word = message.key().decode()
                counts[word] += 1
                assert int.from_bytes(message.value()) == counts[word] <= self.expected[word], word
            return counts == self.expected

        with assigned(self.bootstrap, "counts", 1, isolation_level="read_committed") as consumer:
            self.wait(complete, "all counts")


@pytest.mark.parametrize("kills", [2, pytest.param(10, marks=pytest.mark.soak)])
def test_counts_are_exact_across_broker_kills(new_broker, application, kills):
    text = Text(new_broker.bootstrap, application)
    for _ in range(kills):
        text.feed()
        new_broker.restart("kill")
    text.feed()
    text.check()


@pytest.mark.soak
def test_a_lost_store_is_restored_without_the_aborted_counts(new_broker, application):
    text = Text(new_broker.bootstrap, application)
    text.feed()
    text.check()
    text.feed()
    application.kill()
    new_broker.restart("kill")
    shutil.rmtree(application.settings["state.dir"])
    application.launch()
    text.feed()
    text.check()
