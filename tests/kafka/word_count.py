"""A Kafka Streams application with a state store and exactly_once_v2, its input, and the check of its output."""

import atexit
import collections
import functools
import shutil
import tempfile
from pathlib import Path
from random import Random

import jvm
from protocol import Connection
from records import assigned, write
from server import Server
from toolchain import need
from waiting import wait_for

WORDS = [f"word{n}" for n in range(40)]


@functools.cache
def classes():
    """Compiles the application once, instead of at each start. Other test processes have their own folder."""
    directory = Path(tempfile.mkdtemp(prefix="oxbow-word-count-"))
    atexit.register(shutil.rmtree, directory)
    source = Path(__file__).with_name("WordCount.java")
    quick = "-proc:none", "-J-XX:TieredStopAtLevel=1"
    jvm.run(["javac", *quick, "-cp", jvm.classpath("kafka", "streams"), "-d", str(directory), str(source)], "javac")
    return directory


class WordCount(Server):
    """One instance. It is a static member, so a restart need not wait for the old session to expire."""

    def __init__(self, directory, bootstrap):
        need("javac", "mvn")
        super().__init__(directory, benchmark=False)
        self.settings = {
            "bootstrap.servers": bootstrap,
            "application.id": "count",
            "processing.guarantee": "exactly_once_v2",
            "group.instance.id": directory.name,
            "state.dir": directory / "state",
            "statestore.cache.max.bytes": 0,  # every increment is written
            "commit.interval.ms": 300,
            "repartition.purge.interval.ms": 500,
        }

    def command(self, settings_file):
        options = ["-Xmx256m", f"-Djava.io.tmpdir={self.directory}"]  # RocksDB unpacks its library there
        *java, classpath = jvm.command("kafka", "streams")
        return [*java, f"{classpath}:{classes()}", *options, "WordCount", settings_file]

    def ready(self):
        return "application state: RUNNING" in self.log()


class Text:
    """Feeds the application and knows what it must count."""

    def __init__(self, bootstrap, *instances):
        self.bootstrap, self.instances = bootstrap, instances
        self.expected, self.random = collections.Counter(), Random(1)

    def line(self):
        """A new line, which the caller must write."""
        words = self.random.choices(WORDS, k=10)
        self.expected.update(words)
        return " ".join(words)

    def feed(self):
        """Adds lines, and returns once the application is writing counts, most likely in an open transaction."""
        before = self.output_end()
        write(self.bootstrap, "lines", [{"value": self.line()} for _ in range(300)])
        self.wait(lambda: self.output_end() > before + 1, "new counts")  # a marker takes one offset

    def output_end(self):
        with Connection(self.bootstrap) as connection:
            topics = [{"name": "counts", "partitions": [{"partition_index": 0, "timestamp": -1}]}]
            return connection.call("ListOffsets", 1, replica_id=-1, topics=topics).topics[0].partitions[0].offset

    def wait(self, condition, what):
        wait_for(lambda: not all(instance.alive() for instance in self.instances) or condition(), what, 240, 0.02)
        for instance in self.instances:
            assert instance.alive(), instance.log()[-8000:]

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
