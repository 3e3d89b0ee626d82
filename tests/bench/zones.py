"""The share of stock Kafka clients' bytes that crosses zones, at first and after a rolling restart.

Brokers in three zones run on PostgreSQL and a bucket, with default settings and brokerZone. Each kind of client runs
once in each zone, with client.rack. A relay in front of each broker counts all bytes in both directions.

Parts, of about seven minutes each:
  new      all clients start with the cluster
  restart  the groups start once the partitions are in their zones, and then the brokers restart in turn

The exit status is 1 if a target is missed.
"""

import argparse
import collections
import contextlib
import itertools
import subprocess
import sys
import threading
import time
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers")]
import jvm  # noqa: E402
from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, TopicPartition  # noqa: E402
from confluent_kafka.admin import NewTopic, OffsetSpec  # noqa: E402
from link import Link, Tap  # noqa: E402
from many_partitions import admin_of  # noqa: E402
from object_stores import use_dummy_credentials  # noqa: E402
from report import Report  # noqa: E402
from setups import MemoryCluster  # noqa: E402
from transfers import progress  # noqa: E402
from waiting import wait_for  # noqa: E402

ZONES, ONE, TWO = "abc", ["orders"], ["orders", "payments"]
STRATEGY, NEW = "partition.assignment.strategy", {"group.protocol": "consumer"}
GROUPS: dict[str, tuple[list[str], dict[str, str]]] = {
    "Java range": (ONE, {}),
    "Java range, two topics": (TWO, {}),
    "Java sticky, two topics": (TWO, {STRATEGY: "org.apache.kafka.clients.consumer.CooperativeStickyAssignor"}),
    "Java KIP-848 uniform, two topics": (TWO, NEW),
    "Java KIP-848 range, two topics": (TWO, NEW | {"group.remote.assignor": "range"}),
    "librdkafka range, two topics": (TWO, {}),
    "librdkafka sticky": (ONE, {STRATEGY: "cooperative-sticky"}),
    "librdkafka KIP-848": (ONE, NEW),
}
PRODUCERS: dict[str, dict[str, str]] = {"keyless": {"partitioner.rack.aware": "true"}, "keyed": {}}
TARGETS = dict.fromkeys(GROUPS, 10) | {"keyless": 5}
Counts = collections.Counter[tuple[str, bool]]  # bytes, by the kind of client and whether they cross zones


class Meter(Link):
    """Counts by the client id, KIND@ZONE, of each connection's first request."""

    framed = True

    def __init__(self, zone: str) -> None:
        self.zone, self.counts, self.lock = zone, Counts(), threading.Lock()
        super().__init__(0)

    def new_tap(self) -> Tap:
        kind = zone = ""

        def count(frame: bytes, _: bool) -> bytes:
            nonlocal kind, zone
            if not kind:
                kind, _at, zone = frame[14 : 14 + int.from_bytes(frame[12:14])].decode().partition("@")
            with self.lock:
                self.counts[kind, zone != self.zone] += len(frame)
            return frame

        return count


class ZonedCluster(MemoryCluster):
    """Each broker has a Meter in front of it."""

    def start_brokers(self, args: argparse.Namespace) -> None:
        self.meters = [self.enter_context(Meter(zone)) for zone in ZONES * args.brokers_per_zone]
        for meter in self.meters:
            meter.target_port = self.start(1, f"kafkaAdvertisedAddress={meter.address}")[0].kafka_port
        self.partitions = args.partitions
        self.bootstrap = ",".join(meter.address for meter in self.meters)
        admin = admin_of(self.bootstrap)
        for created in admin.create_topics([NewTopic(topic, args.partitions, 3) for topic in TWO]).values():
            created.result()

    def start_producers(self, java: list[str]) -> None:
        command = [*java, str(Path(__file__).with_name("ZoneClients.java"))]
        self.java = self.enter_context(
            subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True)
        )
        self.consumers: list[Consumer] = []
        for zone, (kind, config) in itertools.product(ZONES, PRODUCERS.items()):
            self.start_client(kind, zone, TWO, config)

    def start_groups(self) -> None:
        """They have offsets. librdkafka goes on fetching a partition that is revoked while it looks for its end."""
        admin = admin_of(self.bootstrap)
        wanted = {TopicPartition(topic, n): OffsetSpec.latest() for topic in TWO for n in range(self.partitions)}
        ends = [
            TopicPartition(p.topic, p.partition, end.result().offset) for p, end in admin.list_offsets(wanted).items()
        ]
        for kind, (topics, config) in GROUPS.items():
            admin.alter_consumer_group_offsets([ConsumerGroupTopicPartitions(kind, ends)])[kind].result()
            for zone in ZONES:
                self.start_client(kind, zone, topics, config | {"group.id": kind})

    def is_placed(self) -> bool:
        """Also starts the moves that the balancer would start within a minute."""
        first = self.members[0]
        is_split = len(first.must("GET", "ownership/bundles").json()) > len(TWO) * self.partitions
        plan = first.rest("POST", "ownership/balance")
        return is_split and plan.status == 202 and not plan.json()["moves"]

    def start_client(self, kind: str, zone: str, topics: list[str], config: dict[str, str]) -> None:
        config = config | {"bootstrap.servers": self.bootstrap, "client.rack": zone, "client.id": f"{kind}@{zone}"}
        if kind.startswith("librdkafka"):
            self.consumers.append(self.enter_context(contextlib.closing(Consumer(config | {"log_level": "0"}))))
            self.consumers[-1].subscribe(topics)
            return
        role = kind if kind in PRODUCERS else "consumer"
        print(role, ",".join(topics), *map("=".join, config.items()), sep="\t", file=self.java.stdin, flush=True)

    def counts(self) -> Counts:
        counts = Counts()
        for meter in self.meters:
            with meter.lock:
                counts += meter.counts
        return counts

    def measure(self, seconds: float) -> dict[str, float]:
        """The percentage that crosses. It is 100 for a group that reads nothing, or under half of what is written."""
        before, until = self.counts(), time.monotonic() + seconds
        while time.monotonic() < until:
            for consumer in self.consumers:
                consumer.consume(1000, 0)
            time.sleep(0.2)
        assert self.java.poll() is None, "a Java client has failed"
        counts = self.counts() - before
        percent = {kind: 100 * counts[kind, True] / total(counts, kind) for kind in (*GROUPS, *PRODUCERS)}
        return percent | {
            kind: 100 for kind in GROUPS if not counts["keyless", False] or times_written(counts, kind) < 0.5
        }


def total(counts: Counts, kind: str) -> int:
    return max(counts[kind, True] + counts[kind, False], 1)


def times_written(counts: Counts, group: str) -> float:
    return total(counts, group) / sum(total(counts, kind) for kind in PRODUCERS) * len(TWO) / len(GROUPS[group][0])


def settle(cluster: ZonedCluster, report: Report, args: argparse.Namespace, title: str) -> None:
    """Waits until the targets are met, and then measures anew."""
    began, missed_at = time.monotonic(), dict[str, float]()
    while time.monotonic() - began < args.patience:
        percent = cluster.measure(10)
        progress(f"{time.monotonic() - began:4.0f} s: " + " ".join(f"{each:3.0f}" for each in percent.values()))
        missed = [kind for kind, target in TARGETS.items() if percent[kind] >= target]
        missed_at |= dict.fromkeys(missed, time.monotonic() - began)
        if not missed:
            break
    for kind, crossing in cluster.measure(args.seconds).items():
        remark = f"above that for {missed_at[kind]:.0f} s" if kind in missed_at else ""
        report.line(f"{title}: {kind}{' producers' * (kind in PRODUCERS)}", crossing, "%", TARGETS.get(kind), remark)


def new(cluster: ZonedCluster, report: Report, args: argparse.Namespace) -> None:
    cluster.start_groups()
    settle(cluster, report, args, "new cluster")


def restart(cluster: ZonedCluster, report: Report, args: argparse.Namespace) -> None:
    cluster.start_client("first", ZONES[0], TWO, {"group.id": "first"})  # placement needs a consumer with a rack
    wait_for(cluster.is_placed, "the placement", args.patience, 2)
    cluster.start_groups()
    cluster.measure(10)
    before = cluster.counts()
    for member in cluster.members:
        began = time.monotonic()
        assert member.stop() == 0
        progress(f"a broker has stopped in {time.monotonic() - began:.1f} s")
        member.start()
        cluster.measure(3)
    settle(cluster, report, args, "restarted")
    most = max(times_written(cluster.counts() - before, group) for group in GROUPS)
    report.line("since the restart began: most bytes of a group, times those written", most, "", 1.5)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--partitions", type=int, default=24, help="of each of the two topics")
    parser.add_argument("--brokers-per-zone", type=int, default=1)
    parser.add_argument("--seconds", type=float, default=30, help="of each measurement")
    parser.add_argument("--patience", type=float, default=600, help="the longest wait for the targets, in seconds")
    parser.add_argument("--parts", nargs="+", choices=["new", "restart"], default=["new", "restart"])
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE", help="a setting of the brokers")
    args, report = parser.parse_args(), Report()
    java = jvm.command("kafka44")  # its download may need the proxy settings, which the next line removes
    use_dummy_credentials()
    for part in (new, restart):
        if part.__name__ in args.parts:
            with ZonedCluster(*args.set, zones=ZONES) as cluster:
                cluster.start_brokers(args)
                cluster.start_producers(java)
                part(cluster, report, args)
    sys.exit(report.missed > 0)


if __name__ == "__main__":
    main()
