"""Packs the build under test as a Debian package."""

import os
import re
import subprocess

from binaries import BUILD
from roots import TOP

VERSION = re.search(r'OX_VERSION "(.*)"', (TOP / "src/base/version.h").read_text()).group(1)


def pack(folder):
    folder.mkdir(exist_ok=True)
    quick = ["-D", "CPACK_DEBIAN_COMPRESSION_TYPE=gzip"]  # xz takes a minute of CPU time
    done = subprocess.run(
        ["cpack", *quick, "--config", BUILD / "CPackConfig.cmake", "-B", folder],
        cwd=BUILD,
        capture_output=True,
        text=True,
        env={**os.environ, "SOURCE_DATE_EPOCH": "1764590400"},
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return next(folder.glob("oxbow_*.deb"))
