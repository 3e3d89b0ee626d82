"""The one Go toolchain of all tests, benchmarks and demos.

Debian 12's Go is too old for the clients, but it can download a newer toolchain, which is a Go module. The caller
checks that a `go` of any version is installed.
"""

import contextlib
import fcntl
import functools
import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from pathlib import Path

from binaries import BUILD

VERSION = (1, 26, 8)
HOME = BUILD.resolve() / "go"  # the downloaded toolchain, and the programs that were built
# No inlining and no debug data. All tests use the same flags, so that they share the compiled packages.
QUICK = ("-ldflags=-s -w", "-gcflags=all=-l -dwarf=false")


class GoError(Exception):
    """A Go command failed. The message has the end of its output."""


def _run(command: list[str], folder: Path, environment: Mapping[str, str]) -> str:
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)
    if done.returncode:
        raise GoError(f"{' '.join(command[:4])} failed: {(done.stdout + done.stderr)[-2000:]}")
    return done.stdout


@contextlib.contextmanager
def _lock(name: str) -> Iterator[None]:
    HOME.mkdir(parents=True, exist_ok=True)
    with (HOME / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def _download(module: str, folder: Path, environment: Mapping[str, str]) -> None:
    answer = _run(["go", "mod", "download", "-json", module], folder.parent, environment)
    shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(json.loads(answer)["Dir"], folder)
    for path in [folder, *folder.rglob("*")]:
        path.chmod(path.stat().st_mode | 0o200)


def _install(name: str) -> Path:
    root = HOME / name
    with _lock(name):
        if not os.access(root / "bin/go", os.X_OK):
            _download(f"golang.org/toolchain@v0.0.1-{name}", root, os.environ)
            # A module archive holds neither nested go.mod files nor execute permissions.
            for path in root.rglob("_go.mod"):
                shutil.copy(path, path.with_name("go.mod"))
            for path in [*root.glob("pkg/tool/*/*"), root / "bin/gofmt", root / "bin/go"]:
                path.chmod(0o755)
    return root


@functools.cache
def _toolchain() -> dict[str, str]:
    """The environment variables that select the toolchain."""
    local = {"GOTOOLCHAIN": "local", "GOGC": "400"}  # the compiler then spends less time collecting garbage
    found, system, machine = _run(["go", "env", "GOVERSION", "GOOS", "GOARCH"], Path(), os.environ | local).splitlines()
    if tuple(map(int, re.findall(r"\d+", found)[:2])) >= VERSION[:2]:
        return local
    root = _install(f"go{'.'.join(map(str, VERSION))}.{system}-{machine}")
    return local | {"GOROOT": str(root), "PATH": f"{root}/bin:{os.environ['PATH']}"}


def go(*words: str | Path, folder: Path, **variables: str) -> str:
    """Runs a Go command in a folder and returns its output."""
    return _run(["go", *map(str, words)], folder, os.environ | _toolchain() | variables)


def download(module: str, folder: Path) -> None:
    """Replaces the folder with a writable copy of MODULE@VERSION."""
    _download(module, folder, os.environ | _toolchain())


@functools.cache
def build(package: Path, name: str, flags: tuple[str, ...] = QUICK) -> Path:
    """Builds the program in the folder `package`, and returns its path. `name` is unique among all programs."""
    with _lock(name):
        go("build", "-buildvcs=false", *flags, "-o", HOME / name, ".", folder=package)
    return HOME / name
