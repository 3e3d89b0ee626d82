"""Live moves of the metadata, and a link that stops one in the middle of its copy."""

import contextlib
import subprocess
import threading

from binaries import BUILD
from link import Link
from rest import topic_path
from stores import DEADLINE

PATIENT = "--hold-timeout", "10s"


class Barrier(Link):
    """A path to a target, on which the copy stops at the first node of the topic "barrier" until `go` is set."""

    def __init__(self, server, url):
        self.reached, self.go = threading.Event(), threading.Event()
        super().__init__(server.port)
        self.url = url.replace(server.address, self.address)

    def __exit__(self, *error):
        self.go.set()
        super().__exit__(*error)

    def new_tap(self):
        def tap(data, reply):
            if not reply and b"/persistent/barrier" in data:
                self.reached.set()
                self.go.wait()
            return data

        return tap

    @contextlib.contextmanager
    def stopped_move(self, broker):
        """Yields a running `oxbowctl metadata move --wait` whose copy has come to the barrier."""
        assert broker.rest("PUT", topic_path("barrier")).status in (204, 409)
        self.reached.clear()
        self.go.clear()
        words = [BUILD / "oxbowctl", "--url", broker.web_url, "metadata", "move", self.url, "--wait", *PATIENT]
        with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as command:
            try:
                first = command.stdout.readline()
                assert first.startswith("copying: "), first
                assert self.reached.wait(DEADLINE), status(broker)
                yield command
            finally:
                command.kill()
                self.go.set()


def status(broker):
    return broker.must("GET", "metadata/move").json()


def move(broker, url, status=0):
    return broker.ctl("metadata", "move", url, "--wait", *PATIENT, status=status).output


def outcome(command, expected_status):
    command.wait(DEADLINE)
    output = command.stdout.read()
    assert command.returncode == expected_status, output
    return output
