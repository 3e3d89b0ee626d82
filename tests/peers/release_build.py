"""Builds the broker of an earlier release from the git history."""

import fcntl
import os
from pathlib import Path

import jvm

TOP = Path(__file__).resolve().parents[2]
BUILD_SECONDS = 3600
# The commit of each release. Two releases print 0.1.0, and tests build only the second.
COMMITS = {
    "0.1.0": "fe65db3",
    "0.2.0": "64116136",
    "0.3.0": "aa7580b1",
    "0.4.0": "22623385",
    "0.5.0": "b764260f",
    "0.6.0": "14e4e185",
}
# The releases were written for GCC 12. A newer one has more warnings, no longer clears a whole union for `{0}`, and can
# have a newer libstdc++ than the system.
OPTIONS = (
    "-DCMAKE_C_FLAGS=-w -fzero-init-padding-bits=all",
    "-DCMAKE_CXX_FLAGS=-w",
    f"-DCMAKE_MODULE_LINKER_FLAGS=-static-libstdc++ '-Wl,--version-script={TOP}/cmake/plugin.map'",
)


def release_build(release: str) -> Path:
    """The build folder of a version or a commit, or $OX_RELEASE_BUILD. Raises PeerError if it cannot be built."""
    if named := os.environ.get("OX_RELEASE_BUILD"):
        return Path(named)
    commit = COMMITS.get(release, release)
    tree = TOP / "build" / f"release-{commit}"
    tree.mkdir(parents=True, exist_ok=True)
    with (tree / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # suites that run at the same time share the build
        if not (tree / "build/oxbowd").exists():
            print(f"building {commit} in {tree}", flush=True)
            archive = str(tree / "sources.tar")
            jvm.run(["git", "-C", str(TOP), "archive", "-o", archive, commit], f"reading {commit} from git")
            jvm.run(["tar", "-xf", archive, "-C", str(tree)], "unpacking it")
            jvm.run(["cmake", "-S", str(tree), "--preset", "release", *OPTIONS], "configuring it")
            jvm.run(["cmake", "--build", str(tree / "build"), "--target", "oxbowd"], "building it", BUILD_SECONDS)
    return tree / "build"
