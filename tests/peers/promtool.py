"""Prometheus' promtool. Installing Debian's package would start a server, so it is only unpacked, into the cache."""

import shutil
import tempfile
from pathlib import Path

import jvm
from toolchain import missing


def program() -> str:
    """The one on the PATH, if there is one. Otherwise the first call downloads it."""
    cached = jvm.CACHE / "promtool"
    if found := shutil.which("promtool") or shutil.which(cached):
        return str(found)
    if not shutil.which("apt-get"):
        missing("promtool is not installed, and cannot be downloaded without apt-get")
    jvm.CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=jvm.CACHE) as folder:
        jvm.run(["env", "-C", folder, "apt-get", "download", "prometheus"], "apt-get download (try apt-get update)")
        jvm.run(["dpkg-deb", "--extract", str(next(Path(folder).glob("*.deb"))), folder], "dpkg-deb")
        Path(folder, "usr/bin/promtool").rename(cached)
    return str(cached)
