#!/usr/bin/env python3
"""Upgrades a cluster of a release to this build, one broker at a time, under the load of the fault run.

While the versions are mixed, bundles move both ways, and the storage is switched under a leader of each version.
From 0.2.0 on, the cluster also has quotas and forwarded topics, and the mirror's source has packs.
The layout "guests" upgrades the guests of a Pulsar cluster instead. With "postgresql", the cluster runs on PostgreSQL
and buckets, and one broker of the release is killed. From 0.4.0 on, that cluster has fast writes throughout.
From 0.5.0 on, the cluster on ZooKeeper writes back, and brokers of each version demote and promote topics.
$OX_RELEASE_BUILD names a build folder of the release. Without it, the release is built from the git history.
"""

import argparse
import subprocess
import sys

from run import Run, conduct, missing_program  # first: it extends the module path

# isort: split
import jvm
import release_packs
import release_quotas
from binaries import BUILD
from clients import compile_java
from exemptions import FAULT
from faults import killed
from forwarding import FIRST_RECORD, Forwarding
from guest_upgrade import GuestUpgrade
from layouts import PostgresBed, ZooKeeperBed
from network import Host
from release_build import COMMITS, release_build
from row_counts import RowCounts
from runner import SKIP_STATUS
from testbed import NotYet, require
from write_back import WriteBack

LIMIT_SECONDS = 3600
KILLED = "old brokers killed"
BY_ROWS, RESCUES = "entries acknowledged by rows", "rescues of rows"


class Upgrade(Run):
    """What every release that forms a cluster can do."""

    def __init__(self, folder, release):
        super().__init__(self.new_bed(folder), seed=1)
        self.release = release
        for broker in (*self.bed.brokers, self.bed.source):
            broker.build = release
            broker.settings["metadataStoreSessionTimeoutMillis"] = 30000

    def new_bed(self, folder):
        return ZooKeeperBed(folder, Host, zookeepers=1, bookies=2)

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

    def upgrade_leader(self):
        self.restart(self.leader(), BUILD)

    def upgrade_source(self):
        self.restart(self.bed.source, BUILD)

    def use_new_features(self):
        """Is called once the last broker is upgraded."""

    def play(self):
        self.step("an application starts on the mirror's source", self.moves.prepare_mirror)
        self.step("its topics are mirrored", self.moves.mirror)
        self.restart(next(broker for broker in self.bed.brokers if broker is not self.leader()), BUILD)
        for build in (BUILD, self.release):
            assert self.move_all(build), "no bundle has moved"
        self.step("the bundles move at random", self.moves.transfer)
        self.move_storage(self.release)
        self.upgrade_leader()
        for _ in range(20):  # any broker may win an election
            if (leader := self.leader()).build is self.release:
                self.restart(leader, self.release)
        self.move_storage(BUILD)
        self.step("a broker is drained", self.moves.drain)
        for broker in self.brokers_of(self.release):
            self.restart(broker, BUILD)
        self.use_new_features()
        self.upgrade_source()
        for step in ("catch-up", "failover", "resume", "switch", "move-data", "cleanup"):
            self.step(f"{step}, after the upgrade", self.moves.take, step)


class UpgradeFrom010(Upgrade):
    def clean_up(self, leader_build):
        if leader_build is BUILD:
            # An owner of the release cannot delete the copy of a compacted ledger, so this cleanup may leave some.
            self.step("cleanup, with owners of both versions", self.try_cleanup)
            self.move_all(BUILD)
        super().clean_up(leader_build)

    def try_cleanup(self):
        try:
            self.moves.storage("cleanup", "--force")
        except NotYet:
            self.bed.exemptions.used["failed cleanups beside 0.1.0"] += 1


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
        for broker in set(self.bed.brokers) - self.bed.struck:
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


class BucketUpgrade(UpgradeFrom020):
    """On PostgreSQL and buckets. The old leader is killed, so others must recover its ledgers and its journal."""

    evidence = (KILLED,)

    def new_bed(self, folder):
        return PostgresBed(folder, Host)

    def upgrade_leader(self):
        leader = self.leader()
        self.step("all bundles move to the leader", self.moves.transfer, [leader])
        self.say(f"{leader.directory.name} is killed, and one broker of each version is left")
        with self.bed.exemptions.disturbing(FAULT), killed(self.bed, leader):
            self.attend(self.recover)
            self.attend(self.assert_carried)
            self.moves.done[KILLED] += 1
            leader.build = BUILD
            self.say(f"{leader.directory.name} restarts with {BUILD}")
        self.attend(self.recover)

    def summarize(self):
        super().summarize([*self.moves.EVIDENCE, *self.evidence])


class BucketUpgradeFrom030(BucketUpgrade):
    def use_new_features(self):
        self.step("fast writes are switched on", self.switch_fast_writes_on)

    def switch_fast_writes_on(self):
        bed, rows = self.bed, RowCounts(self.bed)
        bed.insist(bed.require_fast_writes, state="off")
        bed.insist(bed.ctl, "brokers", "update-dynamic-config", "-c", "fastWritesTrustFailover", "-v", "true")
        bed.insist(bed.ctl, "fast-writes", "on")
        bed.insist(bed.require_fast_writes, state="active")
        rows.start()
        bed.insist(lambda: require(rows.entries("row"), "no row has acknowledged an entry"))


class FastUpgrade(BucketUpgrade):
    """The release has fast writes. No command switches them on again, and the killed leader leaves rows."""

    evidence = (KILLED, BY_ROWS, RESCUES)

    def __init__(self, folder, release):
        super().__init__(folder, release)
        self.bed.configure(fastWritesTrustFailover="true")
        self.rows = RowCounts(self.bed)

    def start_clients(self):
        self.rows.start()
        super().start_clients()

    def recover(self):
        """After every step, the brokers of both versions must have fast writes."""
        super().recover()
        self.bed.insist(self.bed.require_fast_writes, state="active")
        self.bed.insist(lambda: require(self.rows.are_rising(), "no row acknowledges an entry"))

    def summarize(self):
        self.moves.done.update({BY_ROWS: self.rows.entries("row"), RESCUES: self.rows.rescues()})
        super().summarize()


class UpgradeFrom050(UpgradeFrom020):
    """Adds a write-back and a demoted topic, which swap their roles whenever one version has got all bundles."""

    def __init__(self, folder, release):
        super().__init__(folder, release)
        self.write_back = WriteBack(self.bed)

    def start_clients(self):
        super().start_clients()
        self.say("one topic is written back, and another is demoted")
        self.write_back.start()

    def restart(self, *arguments):
        super().restart(*arguments)
        self.attend(self.write_back.advance)

    def move_all(self, build):
        moved = super().move_all(build)
        self.step(
            f"a demotion and a promotion, with owners of {build}", self.write_back.swap, self.brokers_of(build)[0]
        )
        return moved

    def use_new_features(self):
        self.step("a demotion and a promotion, after the upgrade", self.write_back.swap, self.bed.brokers[0])


# By the release's version, and then by the layout.
RUNS = {
    "0.1.0": {"zookeeper": UpgradeFrom010},
    "0.2.0": {"zookeeper": UpgradeFrom020, "guests": GuestUpgrade},
    "0.3.0": {"zookeeper": UpgradeFrom020, "guests": GuestUpgrade, "postgresql": BucketUpgradeFrom030},
    "0.4.0": {"zookeeper": UpgradeFrom020, "guests": GuestUpgrade, "postgresql": FastUpgrade},
    "0.5.0": {"zookeeper": UpgradeFrom050, "guests": GuestUpgrade, "postgresql": FastUpgrade},
    "0.6.0": {"zookeeper": UpgradeFrom050, "guests": GuestUpgrade, "postgresql": FastUpgrade},
}
# The arguments of each suite, by the end of its name.
UPGRADES = {
    version if layout == "zookeeper" else f"{version}.{layout}": [version, f"--layout={layout}"]
    for version in COMMITS
    for layout in RUNS[version]
}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("version", choices=COMMITS, help="the release to upgrade from")
    parser.add_argument("--layout", default="zookeeper", help="zookeeper (default), guests or postgresql")
    options = parser.parse_args()
    version, layout, runs = options.version, options.layout, RUNS[options.version]
    if layout not in runs:
        parser.error(f"{version} has no layout {layout}; choose from {', '.join(runs)}")

    def job(folder):
        compile_java(folder)
        return runs[layout](folder, release).execute()

    try:
        if missing := missing_program(layout):
            raise jvm.PeerError(missing)
        release = release_build(version)
    except (jvm.PeerError, OSError, subprocess.TimeoutExpired) as error:
        print(f"{error}\nrolling upgrade: skipped: {str(error).splitlines()[0]}")
        sys.exit(SKIP_STATUS)
    printed = subprocess.check_output([release / "oxbowd", "--version"], text=True).split()[-1]
    if printed != version:
        sys.exit(f"{release} is a build of {printed}, not of {version}; check OX_RELEASE_BUILD")
    conduct(f"rolling upgrade from {version} with the layout {layout}", job, LIMIT_SECONDS)


if __name__ == "__main__":
    main()
