"""Runs oxbowctl and the other programs of the build under test, which OX_BUILD names."""

import dataclasses
import os
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import IO, Any

BUILD = Path(os.environ.get("OX_BUILD", Path(__file__).resolve().parents[2] / "build"))


def is_sanitized() -> bool:
    """Whether oxbowd was built with AddressSanitizer, which makes it slower and larger."""
    return (BUILD / "oxbowd").exists() and b"__asan_init" in (BUILD / "oxbowd").read_bytes()


@dataclasses.dataclass
class Finished:
    """A program that has ended. Its output keeps the line endings that it wrote."""

    returncode: int
    stdout: str
    stderr: str

    @property
    def output(self) -> str:
        return self.stdout + self.stderr


def run(
    program: str,
    *words: object,
    status: int | None = 0,
    stdin: str | bytes = "",
    stdout: int | IO[str] = subprocess.PIPE,
    env: Mapping[str, str] | None = None,
    cwd: Path | None = None,
    timeout: float | None = 120,
) -> Finished:
    """Runs a program to its end, and asserts its exit status unless `status` is None.

    `env` is added to this process's environment, from which the proxy settings are removed.
    """
    inherited = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    arguments = [str(word) for word in words]
    process = subprocess.run(
        [BUILD.absolute() / program, *arguments],
        input=stdin.encode() if isinstance(stdin, str) else stdin,
        stdout=stdout,
        stderr=subprocess.PIPE,
        env={**inherited, **(env or {})},
        cwd=cwd,
        timeout=timeout,
    )
    done = Finished(process.returncode, (process.stdout or b"").decode(), process.stderr.decode())
    if status not in (None, done.returncode):
        raise AssertionError(f"{program} {arguments} ended with {done.returncode}, not {status}:\n{done.output}")
    return done


def oxbowctl(*words: object, **options: Any) -> Finished:
    """Takes the options of `run`. Broker.ctl adds a broker's address."""
    return run("oxbowctl", *words, **options)
