"""Runs Go for all tests, benchmarks and demos. The caller checks that `go` is installed."""

import contextlib
import fcntl
import functools
import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from binaries import BUILD

HOME = BUILD.resolve() / "go"  # the programs that were built
# Go downloads no other toolchain, and its compiler spends less time collecting garbage.
ENVIRONMENT = {"GOTOOLCHAIN": "local", "GOGC": "400"}
# No inlining and no debug data. All tests use the same flags, so that they share the compiled packages.
QUICK = ("-ldflags=-s -w", "-gcflags=all=-l -dwarf=false")


class GoError(Exception):
    """A Go command failed. The message has the end of its output."""


@contextlib.contextmanager
def _lock(name: str) -> Iterator[None]:
    HOME.mkdir(parents=True, exist_ok=True)
    with (HOME / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def go(*words: str | Path, folder: Path, **variables: str) -> str:
    """Runs a Go command in a folder and returns its output."""
    command = ["go", *map(str, words)]
    done = subprocess.run(command, cwd=folder, env=os.environ | ENVIRONMENT | variables, capture_output=True, text=True)
    if done.returncode:
        raise GoError(f"{' '.join(command[:4])} failed: {(done.stdout + done.stderr)[-2000:]}")
    return done.stdout


def download(module: str, folder: Path) -> None:
    """Replaces the folder with a writable copy of MODULE@VERSION."""
    answer = go("mod", "download", "-json", module, folder=folder.parent)
    shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(json.loads(answer)["Dir"], folder)
    for path in [folder, *folder.rglob("*")]:
        path.chmod(path.stat().st_mode | 0o200)


@functools.cache
def build(package: Path, name: str, flags: tuple[str, ...] = QUICK) -> Path:
    """Builds the program in the folder `package`, and returns its path. `name` is unique among all programs."""
    with _lock(name):
        go("build", "-buildvcs=false", *flags, "-o", HOME / name, ".", folder=package)
    return HOME / name
