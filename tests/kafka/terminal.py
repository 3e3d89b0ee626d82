"""Runs oxbowctl on a pseudo-terminal or in the background, and splits the tables that it prints."""

import contextlib
import os
import pty
import subprocess
import termios

from binaries import BUILD
from records import DEADLINE
from waiting import wait_for


@contextlib.contextmanager
def on_terminal(broker, *words):
    """Yields the process, and a function that awaits a prompt and types a reply. Echo must be on at the end."""
    master, slave = pty.openpty()
    command = [BUILD / "oxbowctl", "--url", broker.web_url, *broker.login, *words]
    os.set_blocking(master, False)

    def reply(prompt, text):
        shown = bytearray()

        def prompted():
            with contextlib.suppress(BlockingIOError):
                shown.extend(os.read(master, 65536))
            return prompt.encode() in shown

        wait_for(prompted, prompt, DEADLINE)
        os.write(master, text.encode())
        return shown.decode()

    with subprocess.Popen(command, stdin=slave, stdout=slave, stderr=slave) as process:
        try:
            yield process, reply
            assert termios.tcgetattr(slave)[3] & termios.ECHO
        finally:
            process.kill()
            os.close(master)
            os.close(slave)


@contextlib.contextmanager
def consuming(broker, *words, stdout=subprocess.PIPE):
    command = [BUILD / "oxbowctl", "--url", broker.web_url, "consume", *words]
    with subprocess.Popen(command, stdout=stdout, stderr=subprocess.PIPE) as process:
        try:
            yield process
        finally:
            process.kill()


def rows(done):
    """The lines below the header, with single spaces."""
    return [" ".join(line.split()) for line in done.stdout.splitlines()[1:]]


def cells(text):
    return [line.split() for line in text.splitlines()]
