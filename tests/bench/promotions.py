"""One promotion of an asynchronous standby while a Java producer writes to every partition. metadata.py runs it."""

import argparse
import contextlib
import subprocess
import time
from typing import NamedTuple

import records
from cluster import Cluster
from postgres import Postgres
from setups import java_client
from transfers import progress

TOPIC = "busy"
Producer = subprocess.Popen[str]


class Case(NamedTuple):
    title: str
    loses_commits: bool
    loses_broker: bool
    limit_seconds: float


CASES = {
    "lossless": Case("nothing lost", False, False, 5),
    "drained": Case("nothing lost, a broker drained", False, True, 5),
    "lagging": Case("commits lost", True, False, 45),
    "killed": Case("commits lost, a broker killed", True, True, 45),
}


def producing(bootstrap: str, pause_ms: int) -> contextlib.AbstractContextManager[Producer]:
    return java_client("RoundProducer.java", bootstrap, TOPIC, pause_ms)


def await_round(producer: Producer, last: bool = False) -> int:
    """Waits until every partition has acknowledged a record that is sent after this call, and returns its offset."""
    assert producer.stdin and producer.stdout
    print("." if last else "?", end="", file=producer.stdin, flush=True)
    line = producer.stdout.readline()
    assert line, "the producer has failed"
    return int(line)


def verify(bootstrap: str, partitions: int, count: int) -> None:
    ends = [0] * partitions
    for message in records.read(bootstrap, TOPIC, partitions):
        partition = message.partition()
        assert int(message.value()) == message.offset() == ends[partition], f"partition {partition}: {ends[partition]}"
        ends[partition] += 1
    assert set(ends) == {count}, f"the partitions end at {set(ends)} instead of {count}"


def end_primary(case: Case, cluster: Cluster, primary: Postgres, standby: Postgres, producer: Producer) -> None:
    """A drain stops the primary first, so the broker cannot hand its bundles over before the promotion."""
    broker = cluster.owner(f"{TOPIC}-partition-0")
    if case.loses_commits:
        standby.catch_up(primary).pause_shipping()
        time.sleep(1)
        await_round(producer)
        assert primary.revision() > standby.revision()
        primary.kill()
    else:
        primary.stop()
    if case.loses_broker:
        (broker.kill if case.loses_commits else broker.process.terminate)()


def measure(case: Case, args: argparse.Namespace, cluster: Cluster, primary: Postgres, standby: Postgres) -> float:
    """The seconds from the request to promote until every partition has acknowledged a new record."""
    bootstrap = ",".join(member.bootstrap for member in cluster.members)
    records.create(bootstrap, TOPIC, args.partitions)
    with producing(bootstrap, args.pause) as producer:
        await_round(producer)
        time.sleep(args.age)
        await_round(producer)
        end_primary(case, cluster, primary, standby, producer)
        time.sleep(0.5)
        began = time.monotonic()
        standby.promote()
        await_round(producer)
        seconds = time.monotonic() - began
        count = await_round(producer, last=True) + 1
    progress(f"{case.title}: {seconds:.1f} s; verifying {count * args.partitions:,} records")
    verify(",".join(member.bootstrap for member in cluster.running()), args.partitions, count)
    assert not [line for member in cluster.members for line in member.events("oxbowd.halted")]
    return seconds
