"""Runs the same workload with the stock Java, Python and Go clients, and checks what they saw.

Each program in workload/ takes a service URL and a topic. It attaches a subscription of each type and a reader, and
publishes 0, 1, 2 ... with the key `number // 50` until a line arrives on its input. It prints "EVENT NUMBER" lines:
receipt, failed, total (after the last send), and reader or the subscription's type for each delivery. The Java and
Python programs pause for $WORKLOAD_PAUSE_MS (5) after each send.
"""

import collections
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path
from typing import TextIO

import conda
import golang
import jvm
from waiting import wait_for

FOLDER = Path(__file__).with_name("workload")
DEADLINE = 120  # seconds
STREAMS = ("receipt", "reader", "Exclusive", "Shared", "Key_Shared", "Failover")


def go_program(version: str) -> Path:
    """Builds the workload with another release of the Go client."""
    with tempfile.TemporaryDirectory() as module:
        shutil.copytree(FOLDER / "go", module, dirs_exist_ok=True)
        golang.go("get", f"github.com/apache/pulsar-client-go@v{version}", "./workload", folder=Path(module))
        return golang.build(Path(module, "workload"), f"workload-{version}")


def old_python_client(version: str) -> list[str]:
    """The command of a Python that has an old release of the client. The first call installs both."""
    python = conda.program(conda.OLD_PYTHON, "python")
    folder = jvm.CACHE / f"pulsar-client-{version}-{conda.OLD_PYTHON.replace('=', '-')}"
    if not (folder / "complete").exists():
        pip = [sys.executable, "-m", "pip", "--python", python, "install", "--upgrade", "--target", str(folder)]
        jvm.run([*pip, f"pulsar-client=={version}"], "pip")
        (folder / "complete").touch()
    return ["env", f"PYTHONPATH={folder}", python]


def command(client: str) -> list[str]:
    """`client` is a language, or LANGUAGE@VERSION for another release than the tests' usual one."""
    language, _, version = client.partition("@")
    if language == "java":
        return [*jvm.command(f"client@{version}" if version else "pulsar"), str(FOLDER / "Workload.java")]
    if language == "go":
        return [str(go_program(version) if version else golang.build(FOLDER / "go/workload", "workload"))]
    return [*(old_python_client(version) if version else [sys.executable]), str(FOLDER / "workload.py")]


class Program:
    """A running program, and the numbers of each event that it has printed. Its other output goes to `log`."""

    def __init__(self, words: list[str | Path], log: TextIO | None = None) -> None:
        self.log = log
        self.events: dict[str, list[int]] = collections.defaultdict(list)
        self.times: dict[str, list[float]] = collections.defaultdict(list)  # of the events, by time.monotonic
        self.receipt_times = self.times["receipt"]
        self.process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True)
        self.collector = threading.Thread(target=self.collect)
        self.collector.start()

    def close(self) -> None:
        with self.process:
            self.process.kill()
            self.collector.join()

    def collect(self) -> None:
        for line in self.process.stdout or ():
            event, _, number = line.strip().partition(" ")
            if number.isdigit():
                self.times[event].append(time.monotonic())
                self.events[event].append(int(number))
            else:
                print(line, end="", file=self.log, flush=True)


class Workload(Program):
    """For Java and Python, `login` can be a file of trusted certificates and a token."""

    def __init__(self, language: str, url: str, topic: str, *login: str | Path) -> None:
        super().__init__([*command(language), url, topic, *login])
        self.topic = topic

    def reach(self, count: int, streams: tuple[str, ...]) -> None:
        for stream in streams:
            wait_for(lambda s=stream: len(set(self.events[s])) >= count, f"{self.topic}: {stream} at {count}", DEADLINE)

    def advance(self) -> None:
        """Waits until more messages have been published and consumed. Failover pauses after each reconnect."""
        self.reach(len(self.events["receipt"]) + 20, STREAMS[:-1])

    def finish(self, redeliveries: bool = False) -> None:
        """Stops publishing. Every stream must have every message exactly once, and in the order that it promises.

        With `redeliveries`, only the first delivery of each message counts.
        """
        print(file=self.process.stdin, flush=True)
        [total] = wait_for(lambda: self.events["total"], f"{self.topic}: the last send", DEADLINE)
        assert not self.events["failed"]
        self.reach(total, STREAMS)
        seen = {stream: self.events[stream] for stream in STREAMS}
        if redeliveries:
            seen |= {stream: list(dict.fromkeys(seen[stream])) for stream in STREAMS[1:]}
        seen["Shared"] = sorted(seen["Shared"])
        seen["Key_Shared"] = sorted(seen["Key_Shared"], key=lambda number: number // 50)
        for stream, numbers in seen.items():
            wrong = next((i for i, number in enumerate(numbers) if number != i), None)
            assert wrong is None, f"{self.topic}: {stream} has {numbers[wrong : wrong + 20]} at {wrong}"
