"""Installs the servers that come from npm."""

import fcntl
import hashlib
import shutil
from pathlib import Path

import jvm


def install(name: str) -> Path:
    """A copy of the folder `name` with the packages of its lock file. The first call downloads them."""
    files = sorted((jvm.HERE / name).glob("p*.js*"))
    digest = hashlib.sha256(b"".join(file.read_bytes() for file in files)).hexdigest()[:12]
    directory = jvm.CACHE / f"{name}-{digest}"
    jvm.CACHE.mkdir(parents=True, exist_ok=True)
    with (jvm.CACHE / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not directory.exists():
            partial = directory.with_suffix(".partial")
            shutil.rmtree(partial, ignore_errors=True)
            partial.mkdir()
            for file in files:
                shutil.copy(file, partial)
            jvm.run(["npm", "ci", "--prefix", str(partial), "--ignore-scripts", "--no-audit", "--no-fund"], "npm ci")
            partial.rename(directory)
    return directory
