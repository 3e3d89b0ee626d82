"""The client programs of the fault run, and what they and a final reading of their topics have seen."""

import collections
import contextlib
import os
import subprocess
import sys
from pathlib import Path

import jvm
import pulsar
import workloads
from exemptions import UNKNOWN_OUTCOMES
from records import read
from tally import tally, tally_compacted, tally_counts
from testbed import DEADLINE, require

HERE = Path(__file__).resolve().parent
PAUSE_MS = 100  # between the sends of one producer
PARTITIONS = 3
KEY_RUN = 50  # so many consecutive Pulsar messages have the same key


def key(number):
    return number // KEY_RUN


def javac(folder, source, *parts):
    """Downloads the jars if necessary, so it needs the machine's network."""
    command = ["javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", f"{jvm.classpath(*parts)}:{folder}"]
    jvm.run([*command, "-d", str(folder), str(source)], f"compiling {source.name}")


def compile_java(folder, with_streams=False):
    javac(folder, workloads.FOLDER / "Workload.java", "pulsar")
    javac(folder, HERE / "KafkaWorkload.java", "kafka")
    if with_streams:
        javac(folder, HERE / "StreamsWorkload.java", "kafka", "streams")


def java(folder, main, *parts):
    *options, classpath = jvm.command(*parts)
    options.insert(1, f"-Djava.io.tmpdir={folder}")  # Streams keeps its stores there
    return [*options, f"{classpath}:{folder}", "-Xmx128m", "-Dpeers.log.target=SYSTEM_ERR", main]


class Client:
    """The programs that have used one topic, one after the other."""

    def __init__(self, bed, language, topic):
        self.bed, self.language, self.topic = bed, language, topic
        self.programs = []

    def launch(self, *words):
        log = self.bed.enter_context((self.bed.folder / f"{self.topic}.log").open("a"))
        command = [*self.bed.clients.prefix, "env", f"WORKLOAD_PAUSE_MS={PAUSE_MS}", *words]
        self.programs.append(workloads.Program(["setpriv", "--pdeathsig", "KILL", *command], log))
        self.bed.callback(self.programs[-1].close)

    def events(self, name):
        return [number for program in self.programs for number in program.events[name]]

    def times(self, name):
        return [moment for program in self.programs for moment in program.times[name]]

    def deliveries(self, stream):
        """What a consumer has got, without the redeliveries that the run has caused."""
        return self.bed.exemptions.without_redeliveries(self.events(stream), self.times(stream))

    def await_events(self, condition, what):
        def attempt():
            status = self.programs[-1].process.poll()
            assert status is None, f"the client of {self.topic} has ended with status {status}"
            require(condition(self.programs[-1].events), f"{self.topic}: {what}")

        self.bed.insist(attempt)

    def mark(self):
        """For each stream, the last record that has been acknowledged so far."""
        return {stream: max(self.programs[-1].events[source], default=-1) for stream, source in self.STREAMS.items()}

    def advance(self, mark=None):
        """Waits until every stream has a record that was acknowledged after the mark, or else after this call."""
        for stream, last in (mark or self.mark()).items():
            self.await_events(lambda events, s=stream, n=last: max(events[s], default=-1) > n, f"{stream} is stuck")

    def finish(self):
        """Stops the producers, lets the consumers catch up, and ends the program."""
        program = self.programs[-1]
        print(file=program.process.stdin, flush=True)
        self.await_events(self.all_answered, "a send has no answer")
        for stream, source in self.STREAMS.items():
            with contextlib.suppress(AssertionError):  # the tally counts what is missing
                self.await_events(lambda events, s=stream, a=source: set(events[a]) <= set(events[s]), stream)
        self.close()

    def close(self):
        program = self.programs[-1]
        program.process.stdin.close()
        with contextlib.suppress(subprocess.TimeoutExpired):
            program.process.wait(DEADLINE)
        program.close()

    @staticmethod
    def all_answered(events):
        return events["total"] and len(events["receipt"]) + len(events["failed"]) >= events["total"][0]


class PulsarClient(Client):
    STREAMS = dict.fromkeys(workloads.STREAMS[1:], "receipt")

    def start(self):
        words = java(self.bed.folder, "Workload", "pulsar") if self.language == "java" else workloads.command("python")
        self.launch(*words, self.bed.url, self.topic)
        return self

    def stored(self, **options):
        logger = pulsar.FileLogger(pulsar.LoggerLevel.Info, os.fspath(self.bed.folder / "reader.log"))
        with contextlib.closing(pulsar.Client(self.bed.url, logger=logger, operation_timeout_seconds=120)) as client:
            reader = client.create_reader(self.topic, pulsar.MessageId.earliest, **options)
            while reader.has_message_available():
                # The C++ client delivers the members of a batch that compaction has removed, without a payload.
                if data := reader.read_next(DEADLINE * 1000).data():
                    yield int(data)

    def finish(self):
        """A short run may have to go on until the topic reaches its compaction threshold."""

        def attempt():
            with contextlib.closing(self.stored(is_read_compacted=True)) as numbers:
                require(next(numbers, 0) > 0, f"{self.topic} has never been compacted")

        self.bed.insist(attempt)
        super().finish()

    def tally_compacted(self, has_tail):
        return tally_compacted(self.events("receipt"), list(self.stored(is_read_compacted=True)), key, has_tail)

    def tallies(self):
        """Yields (stream, tally)."""
        acked, failed = self.events("receipt"), self.events("failed")
        yield "log", tally(acked, list(self.stored()), lambda _: 0, failed)
        yield "compacted log", self.tally_compacted(has_tail=True)
        self.bed.insist(self.bed.ctl, "topics", "compact", self.topic)
        self.bed.insist(self.bed.ctl, "topics", "compaction-status", self.topic, "--wait-complete")
        yield "compacted once more", self.tally_compacted(has_tail=False)
        for stream in self.STREAMS:
            lane = {"Shared": lambda n: n, "Key_Shared": key}.get(stream, lambda _: 0)
            yield stream, tally(acked, self.deliveries(stream), lane, failed)


class KafkaClient(Client):
    """kafka_workload.py describes the programs."""

    STREAMS = {"group": "receipt", "isolated": "committed"}

    @property
    def topics(self):
        return [self.topic, f"{self.topic}-txn"]

    def start(self, bootstrap):
        python = [sys.executable, HERE / "kafka_workload.py"]
        words = java(self.bed.folder, "KafkaWorkload", "kafka") if self.language == "java" else python
        self.launch(*words, bootstrap, self.topic, str(len(self.programs) * PARTITIONS * 10**6))
        return self

    def unknown_outcomes(self):
        """The transactions whose outcome the producer did not learn. Each needs a cause since the last commit."""
        reports = zip(self.events("uncertain"), self.times("uncertain"), strict=True)
        reported = {number // PARTITIONS: moment for number, moment in reports}
        for transaction, until in reported.items():
            since = max((moment for moment in self.times("committed") if moment < until), default=0)
            granted = self.bed.exemptions.grant(UNKNOWN_OUTCOMES, since, until)
            assert granted, f"{self.topic}: transaction {transaction} has failed, which no fault of the run explains"
        return reported.keys()

    def tallies(self):
        def lane(number):
            return number % PARTITIONS

        plain, isolated = ([int(m.value()) for m in read(self.bed.bootstrap, t, PARTITIONS)] for t in self.topics)
        acked, failed = self.events("receipt"), self.events("failed")
        yield "log", tally(acked, plain, lane, failed)
        yield "group", tally(acked, self.deliveries("group"), lane, failed)
        # A transaction whose outcome the producer did not learn must be there whole, or not at all.
        present = collections.Counter(number // PARTITIONS for number in set(isolated))
        committed = self.events("committed")
        complete = {transaction for transaction in self.unknown_outcomes() if present[transaction] == PARTITIONS}
        whole = [number for number in isolated if number // PARTITIONS in complete]
        yield "transactions", tally(committed, isolated, lane, whole)
        yield "read_committed group", tally(committed, self.deliveries("isolated"), lane, whole)


class StreamsClient(Client):
    """Kafka Streams counts the records of another client, which must finish first."""

    RUN = 10  # so many consecutive records share a count

    def __init__(self, bed, source):
        super().__init__(bed, "java", "streams")
        self.source, self.topics = source, [self.topic]

    def start(self):
        words = java(self.bed.folder, "StreamsWorkload", "kafka", "streams")
        self.launch(*words, self.bed.bootstrap, self.source.topic, self.topic, str(self.RUN))
        return self

    def mark(self):
        return {"counted": self.source.mark()["group"] // self.RUN}

    def tally(self):
        counts = [(int(m.key()), int.from_bytes(m.value())) for m in read(self.bed.bootstrap, self.topic, PARTITIONS)]
        return tally_counts([number // self.RUN for number in self.source.events("receipt")], counts)

    def finish(self):
        with contextlib.suppress(AssertionError):  # the tally counts what is missing
            self.await_events(lambda _: not self.tally().lost, "a count is too low")
        self.close()

    def tallies(self):
        yield "exactly_once_v2", self.tally()
