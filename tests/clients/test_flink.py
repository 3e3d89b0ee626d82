"""A Flink job with keyed state, a Kafka source and an exactly-once Kafka sink."""

import subprocess

import pytest
import stored
from confluent_kafka import Producer
from oxbowd import Broker
from records import DEADLINE, assigned, client_config, create, read
from waiting import wait_for

PARTITIONS = 3
WORDS = [f"word{n}" for n in range(30)]
ROUND = 100  # records of each word


class Job:
    """Feeds flink/RunningCount.java and knows what it must write."""

    def __init__(self, server, topic, process, log):
        self.server, self.input, self.output, self.process, self.log = server, topic, f"{topic}-out", process, log
        self.expected = {}  # the lines of each word
        self.ends = [0] * PARTITIONS

    def feed(self, words, count):
        """A word stays in one partition, so the job counts its records in order."""
        producer = Producer(client_config(self.server.bootstrap, enable_idempotence=True))
        for _ in range(count):
            for index, word in enumerate(words):
                lines = self.expected.setdefault(word, [])
                number = len(lines) + 1
                producer.produce(self.input, f"{word} {number}", partition=index % PARTITIONS)
                lines.append(f"{word} {number} {number}")
                self.ends[index % PARTITIONS] += 1
        assert producer.flush(DEADLINE) == 0

    def wait(self, condition, what):
        wait_for(lambda: self.process.poll() is not None or condition(), what, 3 * DEADLINE, 0.2)
        assert self.process.poll() is None, self.log.read_text()[-8000:]

    def written(self, line):
        """How often the line is in the output, committed or not."""
        messages = read(self.server.bootstrap, self.output, isolation_level="read_uncommitted")
        return [message.value().decode() for message in messages].count(line)

    def check(self):
        """Once a checkpoint covers the input, the committed output is exactly the expected one."""
        found = {}

        def complete():
            for message in consumer.consume(10000, 0.1):
                if not message.error():
                    line = message.value().decode()
                    found.setdefault(line.split()[0], []).append(line)
            return sum(map(len, found.values())) >= sum(self.ends)

        self.wait(
            lambda: stored.committed(self.server, self.input, self.input, PARTITIONS) == self.ends, "a checkpoint"
        )
        with assigned(self.server.bootstrap, self.output, 1, isolation_level="read_committed") as consumer:
            self.wait(complete, "the committed output")
        assert found == self.expected


@pytest.fixture
def job(program, server, topic, tmp_path):
    create(server.bootstrap, topic, PARTITIONS)
    create(server.bootstrap, f"{topic}-out", 1)
    command = [*program, f"-Djava.io.tmpdir={tmp_path}", "RunningCount", server.bootstrap, topic, f"{topic}-out"]
    log = tmp_path / "flink.log"
    with log.open("w") as file, subprocess.Popen(command, stdin=subprocess.PIPE, stdout=file, stderr=file) as process:
        yield Job(server, topic, process, log)
        process.kill()


@pytest.mark.parametrize("program", ["flink"], indirect=True)
def test_counts_are_exact_after_a_restore_from_a_checkpoint(server, job):
    job.feed(WORDS, ROUND)
    job.check()

    job.feed(WORDS, ROUND)
    job.feed(["fail"], 1)
    job.wait(lambda: job.written("fail 1 1"), "a record in an open transaction")
    job.process.stdin.close()
    job.feed(WORDS, ROUND)
    job.check()
    assert "restored checkpoint" in job.log.read_text()
    assert job.written("fail 1 1") >= 2, "the first copy was aborted"

    job.feed(WORDS, ROUND)
    if isinstance(server, Broker):
        server.restart("kill")
    job.feed(WORDS, ROUND)
    job.check()
    assert stored.codecs(server, job.output) == {"zstd"}
