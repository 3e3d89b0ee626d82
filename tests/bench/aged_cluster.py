"""A cluster that brokers have aged in fast motion, and a meter of what its operations cost. aged.py uses it.

In one round of history, every partition of HISTORY gets a record and a new ledger, and a group commits its offsets.
The last of these topics takes part in every fifth round only, because compacting it would take most of a minute.
"""

import collections
import contextlib
import itertools
import re
import struct
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

from brokers import Member
from golden.wirefmt import crc32c
from cluster import Cluster
from link import Link, Tap
from memory_bucket import Answer, MemoryBucket
from peers import Peers
from protocol import Connection, varint
from setups import DELAYS
from waiting import wait_for

Costs = collections.Counter[str]
Partition = tuple[str, int]

HISTORY = ("slow", "expiring", "compacted")
KEPT = {"retention.ms": "-1"}
ROUND_MS = 4 * 3600 * 1000  # between the timestamps of two rounds
WIDE_PARTITIONS = 100  # of each topic without history
ROUNDS, SLOW_PARTITIONS, OLD_GROUPS = 1100, 4, 8  # the usual history, of six months
PARTITIONS, GROUPS = 5000, 300  # the usual numbers without history
SQL_DELAY = 0.001
PATIENCE = 300
ROLLING = "managedLedgerMaxEntriesPerLedger=1", "managedLedgerMinLedgerRolloverTimeMinutes=0"
REPACKING = "bucketFlushIntervalMs=1", "bucketRepackIntervalSeconds=1"
# Otherwise a benchmark would wait for these, or they would interrupt its measurements.
SETTINGS = (
    "managedLedgerTrimDelaySeconds=0",
    "topicPreloadDelaySeconds=0",
    "loadBalancerSheddingEnabled=false",
    "loadBalancerAutoBundleSplitEnabled=false",
    "storeCompactionRateMBPerSecond=0",
    "producerResendWindowSeconds=0",
)
LONGEST_TURN = re.compile(rb"\noxbow_loop_longest_turn_microseconds (\d+)")
STORE_COUNTERS = {"read_entries": "reads", "batches": "writes", "batch_bytes": "storage bytes"}


def until(condition: Callable[[], Any], what: str) -> Any:
    return wait_for(condition, what, PATIENCE, 0.1)


def batch(time_ms: int) -> bytes:
    """One record of 200 bytes. All records have the same key."""
    record = b"\0\0\0\2k" + varint(2 * 200) + bytes(201)
    body = struct.pack(">hiqqqhii", 0, 0, time_ms, time_ms, -1, -1, -1, 1) + varint(2 * len(record)) + record
    return struct.pack(">qiibI", 0, len(body) + 9, -1, 2, crc32c(body)) + body


def by_topic(partitions: Iterable[Partition], member: str, item: Callable[[int], Any]) -> list[dict[str, Any]]:
    topics = collections.defaultdict(list)
    for name, index in partitions:
        topics[name].append(item(index))
    return [{"name": name, member: items} for name, items in topics.items()]


def cpu_seconds(member: Member) -> float:
    """From the process's CPU clock, which is finer than the ticks in /proc."""
    return time.clock_gettime(~member.process.pid << 3 | 2)


class CountingBucket(MemoryBucket):
    chunk_reads = 0

    def _get(self, key: str, first: bytes, last: bytes) -> Answer:
        self.chunk_reads += key.startswith("oxbow/c/")
        return super()._get(key, first, last)


class SqlLink(Link):
    EXECUTE = b"E\0\0\0\x09\0\0\0\0\0"
    statements = request_bytes = 0

    def new_tap(self) -> Tap:
        def count(data: bytes, reply: bool) -> bytes:
            if not reply:
                self.statements += data.count(self.EXECUTE)
                self.request_bytes += len(data)
            return data

        return count


class Embedded(Cluster):
    """One broker, with the embedded store and embedded metadata."""

    size = 1
    swept = "mledger.sweep.done"

    def __init__(self, folder: Path, peers: Peers | None = None) -> None:
        super().__init__(folder, metadata="", storage="", peers=peers, member=Member, benchmark=True)
        for _ in range(self.size):
            self.add()
        self.topics: dict[str, int] = {}  # and their partitions
        self.groups: dict[str, str] = {}  # and the topics that they read
        self.times_ms = range(0)  # of the rounds
        self.longest_turn_ms = 0.0

    def launch(self, *settings: str, aging: bool = False, count: int = 0) -> None:
        """Replaces the running brokers, so that nothing is loaded or cached."""
        self.stop()
        stores = self.connect(aging)
        members = self.members[: 1 if aging else count or self.size]
        for member in members:
            member.ready_seconds = member.http_seconds = PATIENCE
            member.launch(*stores, *SETTINGS, *settings)
        for member in members:
            assert member.wait_ready(), member.log()[-4000:]
        if len(members) > 1:
            self.assign_bundles()
            self.distribute(members)

    def assign_bundles(self) -> None:
        """A Metadata request gives them owners. Decoding its response would take long."""
        with Connection(self.running()[0].bootstrap) as connection:
            connection.request("Metadata", 1, topics=None)
            connection.receive(int.from_bytes(connection.receive(4)))

    def distribute(self, owners: list[Member]) -> None:
        """Deals the bundles out among these brokers."""

        def is_done() -> bool:
            bundles = owners[0].must("GET", "ownership/bundles").json()
            names = sorted(name for name in bundles if name.startswith("public/default/") and bundles[name]["owner"])
            moves = [(n, o) for n, o in zip(names, itertools.cycle(owners)) if bundles[n]["owner"] != o.id]
            for name, owner in moves:
                owner.rest("PUT", f"namespaces/{name}/unload?destinationBroker={owner.id}")
            return not moves

        until(is_done, "the transfers")

    def stop(self) -> None:
        """All at once, so that they hand nothing over."""
        running = self.running()
        for member in running:
            member.process.terminate()
        for member in running:
            assert member.process.wait(PATIENCE) == 0, member.log()[-4000:]

    def connect(self, aging: bool) -> list[str]:
        """The settings that name the stores."""
        return []

    def settle(self) -> None:
        """Waits for the background work that aging has caused."""

    def events(self, name: str) -> list[str]:
        return [line for member in self.running() for line in member.events(name)]

    # ---- requests

    def create(self, name: str, partitions: int) -> None:
        with Connection(self.running()[0].bootstrap) as connection:
            connection.create_topic(name, partitions, KEPT)
        self.topics[name] = partitions

    def partitions(self, *names: str) -> list[Partition]:
        return [(name, index) for name in names or self.topics for index in range(self.topics[name])]

    def ask(self, wanted: Iterable[Any], send: Callable[..., Any], answers: Callable[[Any], Any]) -> dict[Any, Any]:
        """Sends every broker what is still wanted, until one has answered each item without an error."""
        missing, found = dict.fromkeys(wanted), {}

        def attempt() -> bool:
            with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
                connections = [stack.enter_context(Connection(member.bootstrap)) for member in self.running()]
                for connection, ticket in [(each, send(each, missing)) for each in connections]:
                    for key, answer in answers(connection.response(ticket)):
                        if not answer.error_code:
                            found[key] = answer
                            missing.pop(key, None)
                if missing:
                    self.assign_bundles()
            return not missing

        until(attempt, "an answer for each item")
        return found

    def write(self, *names: str, time_ms: int = 0) -> None:
        """A record to each partition of these topics, or of all."""
        records = batch(time_ms or int(time.time() * 1000))

        def send(connection: Connection, partitions: list[Partition]) -> Any:
            data = by_topic(partitions, "partition_data", lambda index: {"index": index, "records": records})
            return connection.request("Produce", 3, acks=-1, timeout_ms=30000, topic_data=data)

        self.ask(
            self.partitions(*names),
            send,
            lambda reply: (((t.name, p.index), p) for t in reply.responses for p in t.partition_responses),
        )

    def offsets(self, time_ms: int, *names: str) -> dict[Partition, int]:
        def send(connection: Connection, partitions: list[Partition]) -> Any:
            topics = by_topic(partitions, "partitions", lambda index: {"partition_index": index, "timestamp": time_ms})
            return connection.request("ListOffsets", 2, replica_id=-1, topics=topics)

        found = self.ask(
            self.partitions(*names),
            send,
            lambda reply: (((t.name, p.partition_index), p) for t in reply.topics for p in t.partitions),
        )
        return {partition: answer.offset for partition, answer in found.items()}

    def commit(self, group: str, topic: str, offset: int) -> None:
        def send(connection: Connection, partitions: list[Partition]) -> Any:
            topics = by_topic(partitions, "partitions", lambda i: {"partition_index": i, "committed_offset": offset})
            return connection.request("OffsetCommit", 5, group_id=group, topics=topics)

        self.groups[group] = topic
        self.ask(
            self.partitions(topic),
            send,
            lambda reply: (((t.name, p.partition_index), p) for t in reply.topics for p in t.partitions),
        )

    def ledgers(self, topic: str) -> list[int]:
        """The ids of the ledgers of its first partition."""
        stats = self.running()[0].must("GET", f"persistent/public/default/{topic}-partition-0/internalStats")
        return [ledger["ledgerId"] for ledger in stats.json()["ledgers"]]

    # ---- aging

    def age(self, rounds: int, slow_partitions: int, groups: int) -> None:
        self.launch(*ROLLING, aging=True)
        for name in HISTORY:
            self.create(name, slow_partitions if name == "slow" else 1)
        now_ms = int(time.time() * 1000)
        self.times_ms = range(now_ms - rounds * ROUND_MS, now_ms, ROUND_MS)
        for number, time_ms in enumerate(self.times_ms):
            self.write(*(HISTORY[:-1] if number % 5 else HISTORY), time_ms=time_ms)
            self.commit(f"old-{number % groups}", "slow", number)
        self.settle()

    def widen(self, partitions: int, groups: int) -> None:
        """Adds partitions with one record each, and groups that each read one of their topics."""
        self.launch(aging=True)
        names = [f"wide-{number}" for number in range(max(1, partitions // WIDE_PARTITIONS))]
        for name in names:
            self.create(name, min(partitions, WIDE_PARTITIONS))
        self.write(*names)
        for number in range(groups):
            self.commit(f"new-{number}", names[number % len(names)], 0)
        self.settle()

    # ---- measuring

    def scrape(self, member: Member, query: str = "") -> bytes:
        page = member.http("GET", f"/metrics{query}").ok().body
        self.longest_turn_ms = max(self.longest_turn_ms, int(LONGEST_TURN.search(page)[1]) / 1000)
        return page

    def counters(self) -> Costs:
        counts = Costs()
        for member in self.running():
            page = self.scrape(member, "?topics=false").decode()
            for name, column in STORE_COUNTERS.items():
                counts[column] += sum(map(int, re.findall(rf"\noxbow_store_{name}_total\S* (\d+)", page)))
        return counts

    @contextlib.contextmanager
    def measuring(self, costs: Costs) -> Iterator[None]:
        """Fills `costs`. CPU time, memory and stalls are those of the brokers that run at the end."""
        before = self.counters()
        used = {member.process.pid: cpu_seconds(member) for member in self.running()}
        for pid in used:
            Path(f"/proc/{pid}/clear_refs").write_text("5")  # resets the peak of its memory
        self.longest_turn_ms, began = 0, time.monotonic()
        yield
        costs["seconds"] = time.monotonic() - began
        for member in self.running():
            costs["CPU seconds"] += cpu_seconds(member) - used.get(member.process.pid, 0)
            peak = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{member.process.pid}/status").read_text())
            costs["memory bytes"] = max(costs["memory bytes"], int(peak[1]) * 1024)
        costs.update(self.counters() - before)
        costs["stall ms"] = self.longest_turn_ms


class OnBucket(Embedded):
    """Three brokers, with a PostgreSQL of their own. Only while they age do it and the bucket answer at once."""

    size = 3
    swept = "bucket.sweep.done"

    def __init__(self, folder: Path, peers: Peers, delayed: bool = True) -> None:
        super().__init__(folder, peers)
        self.delayed, self.postgres = delayed, peers.postgres()
        self.callback(lambda: self.postgres.kill())
        self.bucket = self.enter_context(CountingBucket({}))
        self.link = self.enter_context(SqlLink(lambda: self.postgres.port))

    @property
    def database_url(self) -> str:
        return self.postgres.url().replace(self.postgres.address, self.link.address)

    def connect(self, aging: bool) -> list[str]:
        delayed = self.delayed and not aging
        self.bucket.delays = {kind: seconds * delayed for kind, seconds in DELAYS.items()}
        self.link.delay = SQL_DELAY * delayed
        return [f"metadataStoreUrl={self.database_url}", f"storageUrl={self.bucket.uri}", *(REPACKING if aging else ())]

    def settle(self) -> None:
        until(lambda: not self.bucket.keys("oxbow/j/"), "the repack")

    def counters(self) -> Costs:
        requests = self.bucket.requests
        counts = {
            "reads": requests["GET"] + requests["LIST"],
            "chunk reads": self.bucket.chunk_reads,
            "writes": requests["PUT"] + requests["DELETE"],
            "keys listed": self.bucket.keys_listed,
            "storage bytes": self.bucket.bytes.total(),
            "SQL statements": self.link.statements,
            "SQL bytes": self.link.request_bytes + self.link.reply_bytes,
        }
        return super().counters() + Costs(counts)
