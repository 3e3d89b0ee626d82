"""The fault run's outages on PostgreSQL that outlast every timeout, and that nobody mends while they last."""

import contextlib
import time

from exemptions import STORE_FAULT
from faults import partitioned
from testbed import require

AWAY_SECONDS = 60


class LongOutages:
    def __init__(self, run):
        self.run, self.bed = run, run.bed

    def play(self):
        events = {
            "the busiest broker loses the buckets": lambda: self.cut_broker("s3"),
            "the busiest broker loses its peers": lambda: self.cut_broker("broker"),
            "the busiest broker loses PostgreSQL": lambda: self.cut_broker("postgres"),
            "the busiest broker vanishes": lambda: self.cut_broker("all"),
            "the busiest broker vanishes with the primary": self.lose_zone,
            "the primary is away": lambda: self.take_away(self.bed.primary),
            "the buckets are away": lambda: self.take_away(self.bed.s3),
            "the buckets answer every two seconds": self.slow_buckets,
            "another application takes all connections": self.crowd_primary,
            "the primary goes on without its standbys": self.lose_standbys,
        }
        for text, event in events.items():
            self.run.await_rows()
            self.bed.say(text)
            with self.bed.exemptions.disturbing(STORE_FAULT):
                event()
                self.run.attend(self.run.recover)

    def cut(self, server, side):
        return partitioned(self.bed, self.run.network, server, side)

    def busiest(self):
        owners = list(self.run.attend(self.bed.insist, self.run.moves.owners).values())
        return max(self.bed.brokers, key=lambda broker: owners.count(broker.address))

    def await_progress(self):
        self.run.attend(self.run.advance_clients)

    def await_successors(self, broker):
        other = next(each for each in self.bed.brokers if each is not broker)

        def check():
            owners = [row["owner"] for row in self.bed.get("ownership/bundles", other).values()]
            require(broker.address not in owners, f"{broker.directory.name} still has bundles")

        self.run.attend(self.bed.insist, check)
        self.await_progress()

    def cut_broker(self, side):
        with self.cut(broker := self.busiest(), side):
            self.await_successors(broker)

    def lose_zone(self):
        with self.cut(broker := self.busiest(), "all"), self.cut(self.bed.primary, "all"):
            self.bed.fail_over()
            self.await_successors(broker)
            self.bed.struck.add(self.bed.standbys[1].kill())
        self.bed.rebuild_former_primary()

    def take_away(self, server):
        with self.cut(server, "all"):
            self.run.attend(time.sleep, AWAY_SECONDS)

    def slow_buckets(self):
        for _ in range(8):
            self.bed.s3.freeze()
            time.sleep(2)
            self.bed.s3.thaw()
            time.sleep(0.1)

    def crowd_primary(self):
        with self.bed.primary.crowded():
            self.run.attend(time.sleep, 5)
            self.await_progress()

    def lose_standbys(self):
        with contextlib.ExitStack() as cuts:
            for standby in self.bed.standbys:
                cuts.enter_context(self.cut(standby, "all"))
            self.run.attend(time.sleep, 5)
            self.run.attend(self.bed.fall_back)
            self.await_progress()
        for standby in self.bed.standbys:
            standby.catch_up(self.bed.primary)
        self.bed.primary.require_one_of(*self.bed.standbys)
