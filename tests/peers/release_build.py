"""Builds the broker of the previous release from the git history."""

import fcntl
import os
from pathlib import Path

import jvm

TOP = Path(__file__).resolve().parents[2]
BUILD_SECONDS = 3600
RELEASE, COMMIT = "0.6.0", "14e4e185"  # the oldest release whose brokers can be in a cluster with this build
# The release was written for GCC 12. A newer one has more warnings, no longer clears a whole union for `{0}`, and can
# have a newer libstdc++ than the system.
OPTIONS = (
    "-DCMAKE_C_FLAGS=-w -fzero-init-padding-bits=all",
    "-DCMAKE_CXX_FLAGS=-w",
    f"-DCMAKE_MODULE_LINKER_FLAGS=-static-libstdc++ '-Wl,--version-script={TOP}/cmake/plugin.map'",
)


def release_build() -> Path:
    """The build folder of the release, or $OX_RELEASE_BUILD. Raises PeerError if it cannot be built."""
    if named := os.environ.get("OX_RELEASE_BUILD"):
        return Path(named)
    tree = TOP / "build" / f"release-{COMMIT}"
    tree.mkdir(parents=True, exist_ok=True)
    with (tree / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # suites that run at the same time share the build
        if not (tree / "build/oxbowd").exists():
            print(f"building {COMMIT} in {tree}", flush=True)
            archive = str(tree / "sources.tar")
            jvm.run(["git", "-C", str(TOP), "archive", "-o", archive, COMMIT], f"reading {COMMIT} from git")
            jvm.run(["tar", "-xf", archive, "-C", str(tree)], "unpacking it")
            jvm.run(["cmake", "-S", str(tree), "--preset", "release", *OPTIONS], "configuring it")
            jvm.run(["cmake", "--build", str(tree / "build"), "--target", "oxbowd"], "building it", BUILD_SECONDS)
    return tree / "build"
