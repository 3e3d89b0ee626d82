#!/usr/bin/env python3
"""Moves storage, ownership and mirrored topics under load, while servers are killed, frozen and cut off.

It needs root. README.md describes the run and its summary.
"""

import argparse
import collections
import contextlib
import dataclasses
import itertools
import sys
import threading
import time

from run import Run, conduct, missing_program  # first: it extends the module path

# isort: split
import conda
import round_trip
import schedule
from clients import StreamsClient, compile_java
from exemptions import FAULT
from faults import find_targets, killed, strike
from layouts import PostgresBed, ZooKeeperBed
from long_outages import LongOutages
from moves import Moves, create_topics
from network import Network, why_no_network
from row_counts import RowCounts
from runner import SKIP_STATUS
from server import Server

BEDS = {"zookeeper": ZooKeeperBed, "postgresql": PostgresBed}
OVERTIME_SECONDS = 3600  # after which a run that has not ended fails
BY_ROWS, BY_OBJECTS = "entries acknowledged by rows", "entries acknowledged by objects"
PROMOTIONS, RESCUES = "promotions with rows in use", "rescues of rows"


class FaultRun(Run):
    new_moves = round_trip.MovesWithCutover

    def __init__(self, folder, network, layout, seed, seconds, only, light):
        super().__init__(BEDS[layout](folder, network.add), seed)
        self.layout = schedule.LAYOUTS[layout]
        self.kinds = *schedule.KINDS, *dict.fromkeys(self.layout.failovers)
        self.network, self.seed, self.seconds = network, seed, seconds
        self.has_steady_load = not light
        self.only = only  # the numbers of the episodes of a partial run
        self.struck = collections.Counter()  # by (kind, move) and (kind, role)
        self.replaced = None  # the lasting fault of a primary whose standby has been promoted

    def play(self):
        end = time.monotonic() + self.seconds
        for episode in schedule.episodes(self.seed, self.layout):
            if episode.number > max(self.only, default=self.layout.round) and (self.only or time.monotonic() >= end):
                break
            if not self.only or episode.number in self.only:
                self.play_episode(episode)

    def take_steps(self, episode, begun, injected):
        """A step that has a fault does not end before the fault has begun.

        Only a transfer runs during a lag. The other steps are administrative changes, whose loss needs an operator.
        """

        def await_faults(index, kinds):
            for fault in episode.faults:
                while fault.step == index and fault.kind in kinds and not injected[fault].wait(1):
                    assert not self.bed.ending

        for index, step in enumerate(episode.steps):
            if any(fault.step == index and fault.kind == "lag" for fault in episode.faults):
                self.bed.fall_back()
            begun[index] = time.monotonic()
            if step != "transfer":
                await_faults(index, ["lag"])
            self.say(f"  step {index + 1}: {step}")
            self.moves.take(step)
            await_faults(index, self.kinds)

    def play_episode(self, episode):
        self.say(f"episode {episode}")
        if episode.move == "mirror":
            self.attend(self.moves.prepare_mirror)
        elif episode.move == "cutover":
            self.attend(self.moves.prepare_cutover)
        targets = self.attend(find_targets, self.bed)
        begun, injected, active = {}, {fault: threading.Event() for fault in episode.faults}, {}
        steps = self.worker.submit(self.take_steps, episode, begun, injected)
        while active or not steps.done():
            self.bed.supervise()
            for fault in episode.faults:
                server, due = targets[fault.target], begun.get(fault.step, float("inf")) + fault.delay
                if not injected[fault].is_set() and time.monotonic() >= due and server.alive():
                    active[fault] = contextlib.ExitStack(), time.monotonic() + fault.seconds
                    active[fault][0].enter_context(self.strike(targets, fault))
                    injected[fault].set()
                    self.say(f"    {dataclasses.replace(fault, target=server.directory.name)}")
                    self.struck.update([(fault.kind, episode.move), (fault.kind, fault.role)])
                if fault in active and time.monotonic() >= active[fault][1]:
                    self.end_fault(fault, server, active.pop(fault)[0])
            time.sleep(0.02)
        steps.result()
        self.attend(self.recover)
        if episode.move == "cutover":
            self.attend(self.moves.check_cutover)
        if self.replaced:
            self.replaced.close()
            self.replaced = None
            if (former := self.bed.standbys[1]).alive():
                former.wait_ready()
            self.bed.rebuild_former_primary()

    def strike(self, targets, fault):
        return strike(self.bed, self.network, targets, fault)

    def end_fault(self, fault: schedule.Fault, server: Server, effect: contextlib.ExitStack) -> None:
        """After a failover, the brokers must recover while the old primary is still dead or silent."""
        if fault.role == "failover":
            self.bed.fail_over()
            self.replaced = effect
            self.say(f"    {self.bed.primary.directory.name} is promoted")
            if fault.kind == "drain":
                effect.close()
        else:
            effect.close()
            self.say(f"    the {fault.kind} of {server.directory.name} is over")

    def summarize(self, evidence=Moves.EVIDENCE):
        columns = (*schedule.MOVES, *self.layout.roles)
        print(f"\n{'faults':12}{''.join(f'{column:>11}' for column in columns)}")
        for kind in self.kinds:
            print(f"{kind:12}{''.join(f'{self.struck[kind, column]:11}' for column in columns)}")
        evidence = *evidence, *round_trip.EVIDENCE
        if self.only:
            self.show(evidence)
            return
        pairs = itertools.product(schedule.KINDS, schedule.MOVES)
        self.problems += [f"no {kind} during a move of {move}" for kind, move in pairs if not self.struck[kind, move]]
        pairs = itertools.product(schedule.KINDS, self.layout.thorough)
        self.problems += [f"no {kind} in the role {role}" for kind, role in pairs if not self.struck[kind, role]]
        spared = (role for role in self.layout.roles if not any(self.struck[kind, role] for kind in schedule.KINDS))
        self.problems += [f"no fault of a {role}" for role in spared]
        self.problems += [f"no {kind}" for kind in set(self.layout.failovers) if not self.struck[kind, "failover"]]
        super().summarize(evidence)


class PostgresFaultRun(FaultRun):
    """With fast writes and Kafka Streams. The run promotes the most advanced standby, so it vouches for the quorum."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.bed.configure(fastWritesTrustFailover="true", fastWritesMaxPendingSeconds=120)
        self.rows = RowCounts(self.bed)

    def start_clients(self):
        self.rows.start()
        super().start_clients()

    def start_steady_load(self):
        super().start_steady_load()
        streams = StreamsClient(self.bed, next(client for client in self.clients if client.topic == "kafka-java"))
        create_topics(self.bed, self.bed.bootstrap, streams)
        self.clients.append(streams.start())
        self.steady.append(streams)
        self.recover()

    def play(self):
        if not self.only:
            self.kill_only_owner()
            LongOutages(self).play()
        super().play()

    def kill_only_owner(self):
        """The schedule's kills can all strike brokers that have no rows."""
        victim = self.bed.brokers[0]
        self.step(f"all bundles move to {victim.directory.name}, which is then killed", self.moves.transfer, [victim])
        self.await_rows()
        with self.bed.exemptions.disturbing(FAULT), killed(self.bed, victim):
            self.attend(self.recover)
        self.attend(self.recover)

    def await_rows(self):
        self.attend(lambda: self.bed.insist(self.bed.require_fast_writes, state="active"))

    def play_episode(self, episode):
        self.await_rows()
        super().play_episode(episode)

    def strike(self, targets, fault):
        self.moves.done[PROMOTIONS] += fault.role == "failover" and fault.kind != "lag" and self.rows.are_rising()
        return super().strike(targets, fault)

    def summarize(self):
        by_rows, by_objects = self.rows.entries("row"), self.rows.entries("object")
        self.moves.done.update({BY_ROWS: by_rows, BY_OBJECTS: by_objects, RESCUES: self.rows.rescues()})
        super().summarize([*Moves.EVIDENCE, BY_ROWS, BY_OBJECTS, PROMOTIONS, RESCUES])
        print("\ncommits lost in each lagging promotion:", *self.bed.lost_commits)
        if by_rows <= by_objects:
            self.problems.append("most entries have waited for their object")


def why_not(layout):
    return missing_program(layout, "ip") or why_no_network()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--layout", choices=BEDS, default="zookeeper", help="with bookies (default), or with buckets")
    parser.add_argument("--seed", type=int, default=int(time.time()), help="selects the schedule (default: the time)")
    parser.add_argument("--minutes", type=float, default=30, help="how long new episodes begin (default: 30)")
    parser.add_argument("--schedule", type=int, metavar="COUNT", help="only print the first COUNT episodes")
    parser.add_argument("--episodes", type=int, nargs="+", default=[], metavar="N", help="play only these episodes")
    parser.add_argument("--light", action="store_true", help="with --episodes: run only their own clients")
    options = parser.parse_args()
    if options.light and not options.episodes:
        parser.error("--light needs --episodes")
    layout, seed, seconds = options.layout, options.seed, options.minutes * 60

    def job(folder):
        compile_java(folder, with_streams=layout == "postgresql" and not options.light)
        if layout == "postgresql":
            conda.program(conda.MINIO, "minio")  # the private network allows no download
        with Network() as network:
            network.open()
            run = PostgresFaultRun if layout == "postgresql" else FaultRun
            return run(folder, network, layout, seed, seconds, options.episodes, options.light).execute()

    if options.schedule:
        print(*itertools.islice(schedule.episodes(seed, schedule.LAYOUTS[layout]), options.schedule), sep="\n")
    elif reason := why_not(layout):
        print(f"fault run: skipped: {reason}")
        sys.exit(SKIP_STATUS)
    else:
        conduct(f"fault run on {layout} with seed {seed}", job, seconds + OVERTIME_SECONDS)


if __name__ == "__main__":
    main()
