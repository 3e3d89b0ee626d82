"""The PostgreSQL metadata store in a process of its own, without a broker, and a link that holds its requests."""

import queue
import signal
import subprocess
import threading

from binaries import BUILD
from link import Link
from waiting import wait_for

PATIENCE = 90
ANY, ABSENT = -2, -1
WAITS_FOR_STANDBY = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'"


class Store:
    """A process with one store, which watches /watched. By default no timeout ends before the test's patience."""

    def __init__(self, url, timeout_ms=600_000, grace_ms=600_000, predecessor=0, mode="plain", env=None):
        arguments = map(str, (url, timeout_ms, grace_ms, predecessor, mode))
        command = ["setpriv", "--pdeathsig", "KILL", BUILD / "tests/test_metastore_postgres_shell", *arguments]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=env)
        self.answers, self.events = queue.SimpleQueue(), []
        self.frozen = False
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        for line in self.process.stdout:
            (self.events.append if line[0] == "!" else self.answers.put)(line.strip("! \n"))
        self.answers.put("the process has ended")

    def send(self, verb, path="/", value="", version=ANY):
        print(verb, path, value, version, file=self.process.stdin, flush=True)
        return self

    def answer(self):
        return self.answers.get(timeout=PATIENCE)

    def call(self, *words):
        return self.send(*words).answer()

    def ok(self, *words):
        outcome, _, result = self.call(*words).partition(" ")
        assert outcome == "OK", (outcome, result)
        return result

    def expect(self, event):
        """Waits for an event, and forgets it and the earlier ones."""
        wait_for(lambda: event in self.events, event, PATIENCE)
        del self.events[: self.events.index(event) + 1]

    def expect_warning(self, text):
        wait_for(lambda: text in self.ok("warning"), text, PATIENCE, 0.05)

    def expect_no_warning(self):
        wait_for(lambda: not self.ok("warning"), "no warning", PATIENCE, 0.05)

    def freeze(self):
        self.process.send_signal(signal.SIGSTOP)
        self.frozen = True

    def thaw(self):
        if self.frozen:  # this signal can hang the leak check of a sanitized process that is exiting
            self.process.send_signal(signal.SIGCONT)
        self.frozen = False

    def kill(self):
        self.process.kill()
        self.process.wait()

    def close(self):
        self.thaw()
        self.process.stdin.close()
        assert self.process.wait(PATIENCE) in (0, -signal.SIGKILL)


class Stores(list):
    def launch(self, url, **config):
        self.append(Store(url, **config))
        return self[-1]

    def open(self, url, **config):
        store = self.launch(url, **config)
        assert (answer := store.answer()) == "OK", answer
        return store

    def expect_refusal(self, url, error, cause, **config):
        answer = self.launch(url, **config).answer()
        assert answer.startswith(error) and cause in answer and "secret" not in answer, answer


class HoldingLink(Link):
    """Holds back a request that contains `text`, from the offset `cut_at` on, and ends no connection to the server."""

    def __init__(self, server):
        super().__init__(server.port)
        self.text, self.cut_at, self.held = b"held", 0, queue.SimpleQueue()

    def _receive(self, source, tap, pieces, reply):
        def hold(data, _):
            if reply or self.text not in data:
                return data
            if self.cut_at:
                pieces.put((0, data[: self.cut_at]))
            release = threading.Event()
            self.held.put((lambda: self._end(source), release.set))
            release.wait()
            return data[self.cut_at :]

        super()._receive(source, hold, pieces, reply)


def disconnect(link, store):
    link.refuse = True
    link.cut()
    store.expect("DISCONNECTED")


def wait_for_renewals(server, schema, store, count):
    renewals = f"SELECT renewals FROM {schema}.oxbow_sessions WHERE id = {store.ok('session')}"
    server.wait_for(f"SELECT ({renewals}) >= {server.sql(renewals)} + {count}")
