"""A server process with its own directory and log, which can be stopped, killed, frozen and started again."""

import signal
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Mapping
from pathlib import Path
from typing import Self

from jvm import PeerError
from ports import HOST, free_port

READY_SECONDS = 240
STOP_SECONDS = 30


def write_settings(path: Path, settings: Mapping[str, object]) -> str:
    """Writes a Java properties file and returns its path."""
    path.parent.mkdir(parents=True, exist_ok=True)
    lines = (f"{key}={str(value).lower() if isinstance(value, bool) else value}\n" for key, value in settings.items())
    path.write_text("".join(lines))
    return str(path)


class Server(ABC):
    """Keeps its port and data across restarts. Changes to `settings` apply at the next start."""

    process: subprocess.Popen[bytes]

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

    def launch(self) -> Self:
        """Starts the process without waiting. The kernel kills it if the calling thread ends first."""
        command = self.command(write_settings(self.directory / "server.conf", self.settings))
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
