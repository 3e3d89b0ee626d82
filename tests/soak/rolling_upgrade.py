#!/usr/bin/env python3
"""Upgrades a cluster of the last release to this build, one broker at a time, under the load of the fault run.

While the versions are mixed, bundles move both ways, and the storage is switched under a leader of each version.
$OX_RELEASE_BUILD names a build folder of the release. Without it, the release is built from the git history.
"""

import contextlib
import os
import subprocess
import sys
from pathlib import Path

from run import TESTS, Run, conduct, missing_program  # first: it extends the module path

# isort: split
import jvm
from binaries import BUILD
from clients import compile_java
from network import Host
from runner import SKIP_STATUS
from testbed import NotYet, Testbed, require

RELEASE = "fe65db3"  # 0.2.0
LIMIT_SECONDS = 3600


def release_build():
    """Raises PeerError if the release cannot be built."""
    if named := os.environ.get("OX_RELEASE_BUILD"):
        return Path(named)
    tree = TESTS.parent / "build" / f"release-{RELEASE}"
    if not (tree / "build/oxbowd").exists():
        print(f"building {RELEASE} in {tree}", flush=True)
        tree.mkdir(parents=True, exist_ok=True)
        archive = str(tree / "sources.tar")
        jvm.run(["git", "-C", str(TESTS.parent), "archive", "-o", archive, RELEASE], f"reading {RELEASE} from git")
        jvm.run(["tar", "-xf", archive, "-C", str(tree)], "unpacking it")
        jvm.run(["cmake", "-S", str(tree), "--preset", "release"], "configuring it")
        jvm.run(["cmake", "--build", str(tree / "build"), "--target", "oxbowd"], "building it", LIMIT_SECONDS)
    return tree / "build"


class Upgrade(Run):
    def __init__(self, folder, release):
        super().__init__(Testbed(folder, Host, zookeepers=1, bookies=2), seed=1)
        self.release = release
        for broker in (*self.bed.brokers, self.bed.source):
            broker.build = release
            broker.settings["metadataStoreSessionTimeoutMillis"] = 30000

    def brokers_of(self, build):
        return [broker for broker in self.bed.brokers if broker.build is build]

    def step(self, text, job, *arguments):
        self.say(text)
        self.attend(job, *arguments)
        self.attend(self.recover)

    def restart(self, broker, build):
        self.say(f"{broker.directory.name} restarts with {build}")
        status = broker.stop().process.returncode
        assert status == 0, f"{broker.directory.name} has stopped with status {status}"
        broker.build = build
        broker.start()
        self.attend(self.recover)

    def leader(self):
        def attempt():
            address = self.bed.get("brokers/leaderBroker")["brokerId"]
            found = [broker for broker in self.bed.brokers if broker.address == address]
            require(found, f"the leader is {address}")
            return found[0]

        return self.bed.insist(attempt)

    def move_all(self, build):
        before = self.moves.done["bundles transferred"]
        self.step(f"all bundles move to the brokers of {build}", self.moves.transfer, self.brokers_of(build))
        return self.moves.done["bundles transferred"] - before

    def move_storage(self, leader_build):
        """The bundles move at random after each copy, so each version works on what the other has written."""
        for step in ("switch", "move-data", "transfer", "rollback", "move-data", "transfer"):
            assert self.leader().build is leader_build, "the leader has changed"
            self.step(f"{step}, with a leader of {leader_build}", self.moves.take, step)
        if leader_build is BUILD:
            # An owner of the release cannot delete the copy of a compacted ledger, so this cleanup may leave some.
            self.step("cleanup, with owners of both versions", self.try_cleanup)
            self.move_all(BUILD)
        self.step(f"cleanup, with a leader of {leader_build}", self.moves.cleanup)

    def try_cleanup(self):
        with contextlib.suppress(NotYet):
            self.moves.storage("cleanup", "--force")

    def play(self):
        self.step("an application starts on the mirror's source", self.moves.prepare_mirror)
        self.step("its topics are mirrored", self.moves.mirror)
        self.restart(next(broker for broker in self.bed.brokers if broker is not self.leader()), BUILD)
        for build in (BUILD, self.release):
            assert self.move_all(build), "no bundle has moved"
        self.step("the bundles move at random", self.moves.transfer)
        self.move_storage(self.release)
        self.restart(self.leader(), BUILD)
        for _ in range(20):  # any broker may win an election
            if (leader := self.leader()).build is self.release:
                self.restart(leader, self.release)
        self.move_storage(BUILD)
        self.step("a broker is drained", self.moves.drain)
        for broker in (*self.brokers_of(self.release), self.bed.source):
            self.restart(broker, BUILD)
        for step in ("catch-up", "failover", "resume", "switch", "move-data", "cleanup"):
            self.step(f"{step}, after the upgrade", self.moves.take, step)
        assert not self.bed.restarts, f"{self.bed.restarts} exited without being asked to"


def main():
    def job(folder):
        compile_java(folder)
        return Upgrade(folder, release).execute()

    try:
        if missing := missing_program():
            raise jvm.PeerError(missing)
        release = release_build()
    except (jvm.PeerError, OSError, subprocess.TimeoutExpired) as error:
        print(f"{error}\nrolling upgrade: skipped: {str(error).splitlines()[0]}")
        sys.exit(SKIP_STATUS)
    else:
        conduct("rolling upgrade", job, LIMIT_SECONDS)


if __name__ == "__main__":
    main()
