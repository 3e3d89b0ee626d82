#!/usr/bin/env python3
"""Upgrades a cluster of a release to this build, one broker at a time, under the load of the fault run.

While the versions are mixed, bundles move both ways, and the storage is switched under a leader of each version.
From 0.2.0 on, the cluster also has quotas and forwarded topics, the mirror's source has packs, and a second part
upgrades the guests of a Pulsar cluster.
$OX_RELEASE_BUILD names a build folder of the release. Without it, the release is built from the git history.
"""

import argparse
import contextlib
import subprocess
import sys

from run import Run, conduct, missing_program  # first: it extends the module path

# isort: split
import jvm
import release_packs
import release_quotas
from binaries import BUILD
from clients import compile_java
from forwarding import FIRST_RECORD, Forwarding
from guest_upgrade import GuestUpgrade
from layouts import ZooKeeperBed
from network import Host
from release_build import release_build
from runner import SKIP_STATUS
from testbed import NotYet, require

VERSIONS = {"fe65db3": "0.1.0", "64116136": "0.2.0"}  # what the programs of each release print
RELEASES = tuple(VERSIONS)
LIMIT_SECONDS = 3600


class Upgrade(Run):
    """What every release that forms a cluster can do."""

    def __init__(self, folder, release):
        super().__init__(ZooKeeperBed(folder, Host, zookeepers=1, bookies=2), seed=1)
        self.release = release
        for broker in (*self.bed.brokers, self.bed.source):
            broker.build = release
            broker.settings["metadataStoreSessionTimeoutMillis"] = 30000

    def brokers_of(self, build):
        return [broker for broker in self.bed.brokers if broker.build is build]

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
        self.clean_up(leader_build)

    def clean_up(self, leader_build):
        self.step(f"cleanup, with a leader of {leader_build}", self.moves.cleanup)

    def upgrade_source(self):
        self.restart(self.bed.source, BUILD)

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
        for broker in self.brokers_of(self.release):
            self.restart(broker, BUILD)
        self.upgrade_source()
        for step in ("catch-up", "failover", "resume", "switch", "move-data", "cleanup"):
            self.step(f"{step}, after the upgrade", self.moves.take, step)
        assert not self.bed.restarts, f"{self.bed.restarts} exited without being asked to"


class UpgradeFrom010(Upgrade):
    def clean_up(self, leader_build):
        if leader_build is BUILD:
            # An owner of the release cannot delete the copy of a compacted ledger, so this cleanup may leave some.
            self.step("cleanup, with owners of both versions", self.try_cleanup)
            self.move_all(BUILD)
        super().clean_up(leader_build)

    def try_cleanup(self):
        with contextlib.suppress(NotYet):
            self.moves.storage("cleanup", "--force")


class UpgradeFrom020(Upgrade):
    """Adds what 0.2.0 was the first to store. Only the mirror's source has an embedded store, and so packs."""

    def __init__(self, folder, release):
        super().__init__(folder, release)
        self.forwarding = Forwarding(self.bed)

    def start_clients(self):
        super().start_clients()
        release_quotas.fill(self.bed.brokers[0])
        self.say("two applications start on forwarded topics, and a transaction stays open")
        self.clients += self.forwarding.clients
        self.steady += self.forwarding.clients
        self.forwarding.start()
        self.assert_carried()

    def assert_carried(self):
        self.forwarding.assert_relayed()
        for broker in self.bed.brokers:
            release_quotas.assert_whole(broker)

    def move_all(self, build):
        moved = super().move_all(build)
        self.attend(self.assert_carried)
        return moved

    def upgrade_source(self):
        source = self.bed.source
        store, segment_mb = source.directory / "data/store", source.settings["storeSegmentSizeMB"]
        self.step("the source compacts its segments into packs", release_packs.fill, source, store, segment_mb)
        self.restart(source, BUILD, lambda: release_packs.assert_stored(store, FIRST_RECORD))
        self.attend(self.assert_carried)
        self.step("the open transaction commits", self.forwarding.commit)
        self.step("the forwarded topics are promoted", self.forwarding.promote)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit", choices=RELEASES, help="the release to upgrade from")
    commit = parser.parse_args().commit
    parts = {"cluster": UpgradeFrom010}
    if VERSIONS[commit] != "0.1.0":
        parts = {"cluster": UpgradeFrom020, "guests": GuestUpgrade}

    def job(folder):
        for name, part in parts.items():
            (folder / name).mkdir()
            compile_java(folder / name)
            if problems := part(folder / name, release).execute():
                return problems
        return []

    try:
        if missing := missing_program():
            raise jvm.PeerError(missing)
        release = release_build(commit)
    except (jvm.PeerError, OSError, subprocess.TimeoutExpired) as error:
        print(f"{error}\nrolling upgrade: skipped: {str(error).splitlines()[0]}")
        sys.exit(SKIP_STATUS)
    printed = subprocess.check_output([release / "oxbowd", "--version"], text=True).split()[-1]
    if printed != VERSIONS[commit]:
        sys.exit(f"{release} is a build of {printed}, but {commit} prints {VERSIONS[commit]}; check OX_RELEASE_BUILD")
    conduct(f"rolling upgrade from {commit}", job, LIMIT_SECONDS)


if __name__ == "__main__":
    main()
