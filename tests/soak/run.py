"""What the fault run and the rolling upgrade share: the load, the count of its records, and the verdict."""

import dataclasses
import os
import shutil
import signal
import sys
import tempfile
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path += [str(TESTS / folder) for folder in ("lib", "peers", "interop", "cluster", "kafka", "../tools")]

from aftermath import load_everything  # noqa: E402
from clients import KafkaClient, PulsarClient  # noqa: E402
from exemptions import RECONNECT  # noqa: E402
from moves import MIRROR, Moves, create_topics  # noqa: E402
from postgres import find_program  # noqa: E402
from testbed import require  # noqa: E402

POLICY = "persistent/public/default/pulsar-java/maxConsumers"


class Run:
    """A subclass has a method `play`, which acts on the servers while the clients run."""

    new_moves = Moves
    has_steady_load = True

    def __init__(self, bed, seed):
        self.bed, self.say = bed, bed.say
        self.clients, self.steady, self.problems = [], [], []
        self.moves = self.new_moves(bed, seed, self.clients)
        self.worker = ThreadPoolExecutor(1)  # waits for the servers, so that the main thread can start and kill them

    def attend(self, job, *arguments):
        """Runs a job on the worker, and keeps the servers running until it ends."""
        future = self.worker.submit(job, *arguments)
        while not future.done():
            self.bed.supervise()
            time.sleep(0.1)
        return future.result()

    def step(self, text, job, *arguments):
        self.say(text)
        self.attend(job, *arguments)
        self.attend(self.recover)

    def restart(self, broker, build, while_stopped=lambda: None):
        self.say(f"{broker.directory.name} restarts with {build}")
        with self.bed.exemptions.disturbing(RECONNECT):
            status = broker.stop().process.returncode
            assert status == 0, f"{broker.directory.name} has stopped with status {status}"
            while_stopped()
            broker.build = build
            broker.start()
        self.attend(self.recover)

    def start_pulsar_clients(self):
        self.clients += [PulsarClient(self.bed, language, f"pulsar-{language}").start() for language in ("java", "cpp")]

    def start_clients(self):
        bed = self.bed
        bed.insist(bed.ctl, "mirrors", "create", MIRROR, "--bootstrap-servers", bed.source.bootstrap)
        if self.has_steady_load:
            self.start_steady_load()

    def start_steady_load(self):
        bed = self.bed
        self.start_pulsar_clients()
        for language in ("java", "librdkafka"):
            self.clients.append(client := KafkaClient(bed, language, f"kafka-{language}"))
            create_topics(bed, bed.bootstrap, client)
            client.start(bed.bootstrap)
        self.steady = list(self.clients)
        self.recover()
        self.set_policies()

    def set_policies(self):
        bed = self.bed
        for topic in ("pulsar-java", "pulsar-cpp"):
            bed.insist(bed.ctl, "topicPolicies", "set-compaction-threshold", topic, "--threshold", "20K")
        bed.insist(bed.ctl, "topicPolicies", "set-max-consumers", "pulsar-java", "--max-consumers", "77")

    def recover(self):
        """Waits until every server that is not struck serves, and every client makes progress."""
        for server in set(self.bed.servers.values()) - self.bed.struck:
            self.bed.insist(lambda s=server: require(s.ready(), f"{s.directory.name} is not ready"))
            self.bed.starting.pop(server, None)
        for broker in set(self.bed.brokers) - self.bed.struck:
            self.bed.insist(self.bed.ctl, "brokers", "health", broker=broker)
        self.advance_clients()

    def advance_clients(self):
        for client, mark in [(client, client.mark()) for client in self.steady]:
            client.advance(mark)

    def restart_without_spare(self):
        """Unregisters and destroys the storage that the last move has emptied, and restarts all brokers at once."""
        bed, spare = self.bed, self.moves.spare
        self.say(f"restarting all brokers without {spare}")
        self.attend(bed.insist, self.moves.storage, "unregister", spare)
        bed.destroy(spare)
        assert [broker.stop().process.returncode for broker in bed.brokers] == [0] * len(bed.brokers)
        for broker in bed.brokers:
            broker.start()
        self.attend(load_everything, bed.brokers[0])

    def count_records(self):
        assert not self.has_steady_load or self.bed.insist(self.bed.get, POLICY) == 77, "the topic policy has changed"
        print(f"\n{'topic':24}{'stream':22}acknowledged  lost  duplicated  reordered  forbidden")
        for client in self.clients:
            if failed := client.events("failed"):
                self.problems.append(f"{client.topic}: {len(failed)} sends failed, although they had no timeout")
            for stream, tally in client.tallies():
                counts = zip(dataclasses.astuple(tally), (12, 6, 12, 11, 11), strict=True)
                print(f"{client.topic:24}{stream:22}{''.join(f'{n:{width}}' for n, width in counts)}")
                if not tally.is_clean():
                    self.problems.append(f"{client.topic}, {stream}: {tally}")

    def summarize(self, evidence=Moves.EVIDENCE):
        """Prints what the operator has done, of which nothing may be missing, and the use of each exemption."""
        self.show(evidence)
        self.problems += [f"no {name}" for name in evidence if not self.moves.done[name]]

    def show(self, evidence):
        print("\n" + "\n".join(f"{name:32}{self.moves.done[name]:6}" for name in evidence))
        print("\nexemptions used", *(f"{name:32}{n:6}" for name, n in self.bed.exemptions.used.items()), sep="\n")

    def execute(self):
        """Returns the problems. No process is left."""
        with self.bed:
            try:
                self.say("starting the servers")
                self.bed.start()
                with self.bed.exemptions.disturbing(RECONNECT):
                    self.attend(self.start_clients)
                self.play()
                for client in self.steady:
                    self.attend(client.finish)
                if self.moves.done["clusters found safe to release"]:
                    self.restart_without_spare()
                self.say("reading every topic again")
                self.attend(self.count_records)
            except (Exception, KeyboardInterrupt) as error:
                traceback.print_exc()
                self.problems.append(f"the run ended early: {error!r}")
            self.bed.ending = True
        self.summarize()
        return self.problems + self.bed.troubles()


def missing_program(layout, *more):
    if layout == "postgresql" and not find_program("postgres"):
        return "it needs PostgreSQL (scripts/setup soak)"
    missing = (name for name in ("java", "javac", "mvn", *more) if not shutil.which(name))
    return next((f"{name} is not installed (scripts/setup test)" for name in missing), None)


def interrupt(number, _):
    raise TimeoutError("the run has not ended in time") if number == signal.SIGALRM else KeyboardInterrupt


def conduct(title, job, seconds):
    """Calls `job(folder)`, which returns the problems, and ends the process. The folder stays if there are any."""
    for number in (signal.SIGALRM, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, interrupt)
    signal.alarm(int(seconds))
    folder = Path(tempfile.mkdtemp(prefix="oxbow-soak-"))
    print(f"{title}: the logs are in {folder}", flush=True)
    if problems := job(folder):
        print("", *problems, f"{title}: FAILED; the logs stay in {folder}", sep="\n", flush=True)
    else:
        shutil.rmtree(folder)
        print(f"\n{title}: passed", flush=True)
    os._exit(bool(problems))  # after a failure, the worker may still wait for a server that is gone
