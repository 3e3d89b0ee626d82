#!/usr/bin/env python3
"""Upgrades a cluster of the previous release to this build, one broker at a time, under the load of the fault run.

While the versions are mixed, bundles move both ways, and the storage is switched under a leader of each version.
The cluster also has quotas and forwarded topics, and the mirror's source has packs.
With the layout "zookeeper", the cluster writes back, and brokers of each version demote and promote topics.
With "postgresql", it runs on PostgreSQL and buckets with fast writes, and one broker of the release is killed.
The layout "guests" upgrades the guests of a Pulsar cluster instead.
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
from release_build import RELEASE, release_build
from row_counts import RowCounts
from runner import SKIP_STATUS
from testbed import require
from write_back import WriteBack

LIMIT_SECONDS = 3600
KILLED = "old brokers killed"
BY_ROWS, RESCUES = "entries acknowledged by rows", "rescues of rows"


class Upgrade(Run):
    """What the layouts with a mirror and a storage switch share. Only the mirror's source has an embedded store."""

    def __init__(self, bed, release):
        super().__init__(bed, seed=1)
        self.release = release
        self.forwarding = Forwarding(self.bed)
        for broker in (*self.bed.brokers, self.bed.source):
            broker.build = release
            broker.settings["metadataStoreSessionTimeoutMillis"] = 30000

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
        assert self.moves.done["bundles transferred"] > before, "no bundle has moved"
        self.attend(self.assert_carried)

    def move_storage(self, leader_build):
        """The bundles move at random after each copy, so each version works on what the other has written."""
        for step in ("switch", "move-data", "transfer", "rollback", "move-data", "transfer"):
            assert self.leader().build is leader_build, "the leader has changed"
            self.step(f"{step}, with a leader of {leader_build}", self.moves.take, step)
        self.step(f"cleanup, with a leader of {leader_build}", self.moves.cleanup)

    def upgrade_leader(self):
        self.restart(self.leader(), BUILD)

    def upgrade_source(self):
        source = self.bed.source
        store, segment_mb = source.directory / "data/store", source.settings["storeSegmentSizeMB"]
        self.step("the source compacts its segments into packs", release_packs.fill, source, store, segment_mb)
        self.restart(source, BUILD, lambda: release_packs.assert_stored(store, FIRST_RECORD))
        self.attend(self.assert_carried)
        self.step("the open transaction commits", self.forwarding.commit)
        self.step("the forwarded topics are promoted", self.forwarding.promote)

    def after_last_broker(self):
        """Is called once the whole cluster is upgraded, but not yet the mirror's source."""

    def play(self):
        self.step("an application starts on the mirror's source", self.moves.prepare_mirror)
        self.step("its topics are mirrored", self.moves.mirror)
        self.restart(next(broker for broker in self.bed.brokers if broker is not self.leader()), BUILD)
        for build in (BUILD, self.release):
            self.move_all(build)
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
        self.after_last_broker()
        self.upgrade_source()
        for step in ("catch-up", "failover", "resume", "switch", "move-data", "cleanup"):
            self.step(f"{step}, after the upgrade", self.moves.take, step)


class BucketUpgrade(Upgrade):
    """The old leader is killed, so others must recover its ledgers, its journal and its rows."""

    def __init__(self, folder, release):
        super().__init__(PostgresBed(folder, Host), release)
        self.bed.configure(fastWritesTrustFailover="true")
        self.rows = RowCounts(self.bed)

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
        super().summarize([*self.moves.EVIDENCE, KILLED, BY_ROWS, RESCUES])


class ZooKeeperUpgrade(Upgrade):
    """Adds a write-back and a demoted topic, which swap their roles whenever one version has got all bundles."""

    def __init__(self, folder, release):
        super().__init__(ZooKeeperBed(folder, Host, zookeepers=1, bookies=2), release)
        self.write_back = WriteBack(self.bed)

    def start_clients(self):
        super().start_clients()
        self.say("one topic is written back, and another is demoted")
        self.write_back.start()

    def restart(self, *arguments):
        super().restart(*arguments)
        self.attend(self.write_back.advance)

    def move_all(self, build):
        super().move_all(build)
        self.step(
            f"a demotion and a promotion, with owners of {build}", self.write_back.swap, self.brokers_of(build)[0]
        )

    def after_last_broker(self):
        self.step("a demotion and a promotion, after the upgrade", self.write_back.swap, self.bed.brokers[0])


UPGRADES = {"zookeeper": ZooKeeperUpgrade, "guests": GuestUpgrade, "postgresql": BucketUpgrade}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--layout", default="zookeeper", choices=UPGRADES)
    layout = parser.parse_args().layout

    def job(folder):
        compile_java(folder)
        return UPGRADES[layout](folder, release).execute()

    try:
        if missing := missing_program(layout):
            raise jvm.PeerError(missing)
        release = release_build()
    except (jvm.PeerError, OSError, subprocess.TimeoutExpired) as error:
        print(f"{error}\nrolling upgrade: skipped: {str(error).splitlines()[0]}")
        sys.exit(SKIP_STATUS)
    printed = subprocess.check_output([release / "oxbowd", "--version"], text=True).split()[-1]
    if printed != RELEASE:
        sys.exit(f"{release} is a build of {printed}, not of {RELEASE}; check OX_RELEASE_BUILD")
    conduct(f"rolling upgrade from {RELEASE} with the layout {layout}", job, LIMIT_SECONDS)


if __name__ == "__main__":
    main()
