"""Measures a server's CPU time, and the longest hold of Oxbow's main thread."""

import collections
import contextlib
import multiprocessing
import os
import select
import socket
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import rawpulsar

POLL_SECONDS = 0.002
QUIET_SHARE, QUIET_CPU_SECONDS_MAX, SETTLE_SECONDS_MAX = 0.1, 0.005, 20
thread_nanoseconds = collections.defaultdict[int, dict[str, int]](dict)  # by process and thread, even if ended


def cpu_seconds(pid: int) -> float:
    """Of all threads, from the process's CPU clock."""
    return time.clock_gettime(~pid << 3 | 2)


def java_cpu_seconds(pid: int) -> float:
    """Of all threads but the JIT compilers. It lacks what a thread has used between the last call and its end."""
    threads = thread_nanoseconds[pid]
    for task in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(OSError):
            if " Compiler" not in (task / "comm").read_text():
                threads[task.name] = int((task / "schedstat").read_text().split()[0])
    return sum(threads.values()) / 1e9


def is_asleep(pid: int) -> bool:
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "S"


def settle(pids: list[int], cpu: Callable[[], float], quiet_seconds: float) -> None:
    """Waits for the work that goes on after an answer. A thread that waits for a CPU is not idle."""
    deadline = time.monotonic() + SETTLE_SECONDS_MAX
    while time.monotonic() < deadline:
        before = cpu()
        time.sleep(quiet_seconds)
        if all(map(is_asleep, pids)) and cpu() - before < min(quiet_seconds * QUIET_SHARE, QUIET_CPU_SECONDS_MAX):
            return


def watch(pid: int, connection: socket.socket, longest: Any) -> None:
    """Raises `longest` to the CPU time that the main thread uses while a ping is unanswered.

    The time is read after the ping has gone, and before a look that finds no answer. So a busy host, which delays this
    process, can only make a hold seem shorter. To add little to the broker's work, it pings only a busy main thread.
    """
    schedstat, ping = os.open(f"/proc/{pid}/schedstat", os.O_RDONLY), rawpulsar.frame(rawpulsar.command("ping"))

    def used() -> float:
        return int(os.pread(schedstat, 100, 0).split()[0]) / 1e9

    while True:
        answered = used()
        while used() - answered < POLL_SECONDS:
            time.sleep(POLL_SECONDS)
        connection.sendall(ping)
        asked = now = used()
        while not select.select([connection], [], [], POLL_SECONDS)[0]:
            longest.value = max(longest.value, now - asked)
            now = used()
        assert connection.recv(100), "the broker has closed the connection"


class Holds:
    """Watches from another process, which does not wait for this one's interpreter."""

    def __init__(self, pid: int, connection: socket.socket) -> None:
        context = multiprocessing.get_context("forkserver")
        self.longest = context.RawValue("d")
        self.process = context.Process(target=watch, args=(pid, connection, self.longest), daemon=True)

    def take(self) -> float:
        """The longest hold since the last call, in seconds."""
        assert self.process.is_alive()
        seconds, self.longest.value = self.longest.value, 0
        return seconds


@contextlib.contextmanager
def watching(pid: int, connection: rawpulsar.Connection) -> Iterator[Holds]:
    with connection:
        holds = Holds(pid, connection.socket)
        holds.process.start()
        try:
            yield holds
        finally:
            holds.process.kill()
