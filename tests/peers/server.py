"""A server process with its own directory and log, which can be stopped, killed, frozen and started again."""

import functools
import re
import shutil
import signal
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Self

import jvm
from jvm import PeerError
from ports import HOST, free_port

READY_SECONDS = 240
STOP_SECONDS = 30
# Settings that only say who and where a server is.
IDENTITY = re.compile(
    r"Ports?$|PortTls$|Address$|Loopback$|Interface$|Ur[il]$|Dir|dirs$|listener|quorum\.|node\.id|roles|clusterName|servers$"
)


def _pairs(settings: Mapping[str, object]) -> list[str]:
    return [f"{key}={str(value).lower() if isinstance(value, bool) else value}" for key, value in settings.items()]


@functools.cache
def _print_once(text: str) -> None:
    print(text, flush=True)


def announce(name: str, changed: Mapping[str, object], flags: Sequence[str] = ()) -> None:
    """Prints how a benchmark runs a program. Servers that differ only in addresses and directories share one entry."""
    listed = _pairs({key: value for key, value in changed.items() if not IDENTITY.search(key)})
    _print_once(
        f"{name}\n  changed settings: {' '.join(listed) or 'none'}" + (f"\n  JVM: {' '.join(flags)}" if flags else "")
    )


def write_settings(path: Path, settings: Mapping[str, object]) -> str:
    """Writes a Java properties file and returns its path."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join(f"{pair}\n" for pair in _pairs(settings)))
    return str(path)


class Server(ABC):
    """Keeps its port and data across restarts. Changes to `settings` apply at the next start.

    In a benchmark it runs as it ships, and prints every entry of `settings` that departs from that.
    """

    process: subprocess.Popen[bytes]
    title = ""
    shipped_jvm: Sequence[str] = ()
    shipped_settings: Mapping[str, object] = {}

    def __init__(self, directory: Path, benchmark: bool) -> None:
        self.directory, self.benchmark = directory, benchmark
        self.host, self.port = HOST, free_port()
        self.prefix: list[str] = []  # the command that runs the server's, for example in a network namespace
        self.settings: dict[str, object] = {}
        directory.mkdir(parents=True)

    @property
    def address(self) -> str:
        return f"{self.host}:{self.port}"

    @abstractmethod
    def command(self, settings_file: str) -> list[str]:
        """The command line."""

    @abstractmethod
    def ready(self) -> bool:
        """Whether the server serves. An OSError counts as False."""

    def java(self, *parts: str, in_tests: Sequence[str]) -> list[str]:
        """The start of the command line. Tests use the flags `in_tests` instead of the shipped ones."""
        java = jvm.command(*parts, shipped=self.shipped_jvm) if self.benchmark else [*jvm.command(*parts), *in_tests]
        # A JVM that is killed leaves the libraries that it has unpacked, about 12 MB for a bookie.
        temporary = self.directory / "tmp"
        shutil.rmtree(temporary, ignore_errors=True)
        temporary.mkdir()
        return [*java, f"-Djava.io.tmpdir={temporary}"]

    def launch(self) -> Self:
        """Starts the process without waiting. The kernel kills it if the calling thread ends first."""
        base = dict(self.shipped_settings) if self.benchmark else {}
        if self.benchmark:
            announce(self.title, {k: v for k, v in self.settings.items() if base.get(k) != v}, self.shipped_jvm)
        command = self.command(write_settings(self.directory / "server.conf", base | self.settings))
        with (self.directory / "log").open("ab") as log:
            self.process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", *self.prefix, *command],
                cwd=self.directory,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                process_group=0,  # Ctrl-C goes to the caller alone, which stops the servers in order
            )
        return self

    def wait_ready(self) -> Self:
        deadline = time.monotonic() + READY_SECONDS
        while self.alive() and time.monotonic() < deadline:
            try:
                if self.ready():
                    return self
            except OSError:
                pass
            time.sleep(0.1)
        self.kill()
        raise PeerError(f"{self.directory.name} did not become ready. The end of its log:\n{self.log()[-4000:]}")

    def start(self) -> Self:
        """Starts the server unless it runs, and waits until it is ready."""
        return (self.thaw() if self.alive() else self.launch()).wait_ready()

    def alive(self) -> bool:
        return hasattr(self, "process") and self.process.poll() is None

    def stop(self) -> Self:
        """Shuts the server down cleanly, or kills it if that takes too long."""
        if self.alive():
            self.thaw().process.terminate()
            try:
                self.process.wait(STOP_SECONDS)
            except subprocess.TimeoutExpired:
                self.kill()
        return self

    def kill(self) -> Self:
        if self.alive():
            self.process.kill()
            self.process.wait()
        return self

    def freeze(self) -> Self:
        """Suspends the process; its connections stay open."""
        self.process.send_signal(signal.SIGSTOP)
        return self

    def thaw(self) -> Self:
        self.process.send_signal(signal.SIGCONT)
        return self

    def log(self) -> str:
        return (self.directory / "log").read_text(errors="replace")
