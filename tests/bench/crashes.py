"""One kill -9 of a broker while a Java producer writes to every partition. metadata.py runs it."""

import argparse
import collections
import time
from typing import NamedTuple

import records
from brokers import Member
from cluster import Cluster
from memory_bucket import MemoryBucket
from postgres import Postgres
from promotions import TOPIC, await_round, producing, verify
from transfers import progress


class Outcome(NamedTuple):
    resumed_seconds: float  # from the kill until every partition has acknowledged a record that was sent after it
    read_seconds: float  # for one consumer to read all partitions from their start afterwards


class Meter:
    """Counts the requests to the bucket and the commits of metadata."""

    def __init__(self, bucket: MemoryBucket, postgres: Postgres) -> None:
        self.bucket, self.postgres = bucket, postgres
        self.counts, self.began = self.read(), time.monotonic()

    def read(self) -> collections.Counter[str]:
        return self.bucket.requests + collections.Counter(commit=self.postgres.revision())

    def lap(self, title: str) -> float:
        """Prints the counts since the last call, and returns the seconds."""
        seconds, counts = time.monotonic() - self.began, self.read()
        used = ", ".join(f"{count:,} {kind}s" for kind, count in sorted((counts - self.counts).items()))
        progress(f"{title}: {seconds:.2f} s, {used}")
        self.counts, self.began = counts, time.monotonic()
        return seconds


def count_topics(member: Member) -> int:
    return int(member.metrics()["pulsar_broker_topics_count"])


def measure(args: argparse.Namespace, cluster: Cluster, bucket: MemoryBucket, postgres: Postgres) -> Outcome:
    """Kills the broker with the most partitions."""
    bootstrap = ",".join(member.bootstrap for member in cluster.members)
    records.create(bootstrap, TOPIC, args.partitions)
    with producing(bootstrap, args.pause) as producer:
        await_round(producer)
        meter = Meter(bucket, postgres)
        time.sleep(args.age)
        victim = max(cluster.members, key=count_topics)
        topics = count_topics(victim)
        await_round(producer)
        meter.lap("writing")
        victim.kill()
        await_round(producer)
        resumed_seconds = meter.lap(f"takeover of {topics:,} topics")
        count = await_round(producer, last=True) + 1
    verify(",".join(member.bootstrap for member in cluster.running()), args.partitions, count)
    read_seconds = meter.lap(f"verifying {count * args.partitions:,} records")
    assert not [line for member in cluster.members for line in member.events("oxbowd.halted")]
    return Outcome(resumed_seconds, read_seconds)
