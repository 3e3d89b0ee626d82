"""Watches how long a broker's loop is blocked and how much memory it takes, and builds inputs that cost it the most."""

import contextlib
import re
import resource
import struct
import threading
from collections.abc import Iterator
from pathlib import Path

import rawpulsar
from oxbowd import Broker
from protocol import varint

MIB = 1 << 20
PATIENCE = 600  # seconds


class Strain:
    """Collects the cases that block the loop or raise the memory by more than the bounds.

    The longest iteration has two upper bounds: the broker's own measurement, which is wall time, and the processor time
    that the loop's thread used while a ping waited. A busy machine inflates only the first, and a late ping only the
    second, so the smaller one is taken.
    """

    def __init__(self, broker: Broker, seconds_max: float, megabytes_max: int) -> None:
        self.broker, self.proc = broker, Path(f"/proc/{broker.process.pid}")
        broker.must("POST", "brokers/configuration/managedLedgerCacheSizeMB/32")  # a peak includes the cache
        slack = 10 if "libasan" in (self.proc / "maps").read_text() else 1
        if slack == 1:  # a broker that fails the test must not take the machine's memory
            resource.prlimit(broker.process.pid, resource.RLIMIT_DATA, (3000 * MIB, 3000 * MIB))
        self.seconds_max, self.megabytes_max = seconds_max * slack, megabytes_max * slack
        self.findings: list[str] = []

    def loop_seconds(self) -> float:
        return int((self.proc / "task" / self.proc.name / "schedstat").read_text().split()[0]) / 1e9

    def megabytes(self, field: str) -> int:
        return int(re.findall(rf"{field}:\s*(\d+)", (self.proc / "status").read_text())[0]) // 1024

    def longest_iteration(self) -> float:
        page = self.broker.http("GET", "/metrics").text
        return int(re.findall(r"^oxbow_loop_longest_turn_microseconds\S* (\d+)", page, re.M)[0]) / 1e6

    def ping(self, raw: rawpulsar.Connection, stop: threading.Event, waits: list[float], since: float) -> None:
        for last in iter(stop.is_set, None):
            raw.ask("ping")
            waits.append(self.loop_seconds() - since)
            since += waits[-1]
            if last:
                return
            stop.wait(0.005)

    @contextlib.contextmanager
    def watch(self, case: str) -> Iterator[None]:
        (self.proc / "clear_refs").write_text("5")  # resets the peak
        before, stop, waits = self.megabytes("VmRSS"), threading.Event(), [0.0]
        with rawpulsar.Connection("127.0.0.1", self.broker.port, PATIENCE) as raw:
            raw.connect()
            pinger = threading.Thread(target=self.ping, args=(raw, stop, waits, self.loop_seconds()))
            pinger.start()
            try:
                yield
            finally:
                stop.set()
                pinger.join()
        assert self.broker.alive(), f"{case}: {self.broker.log()[-3000:]}"
        seconds, megabytes = max(waits), self.megabytes("VmHWM") - before
        if seconds > self.seconds_max:
            seconds = min(seconds, self.longest_iteration())
        line = f"{case}: the loop was blocked for {seconds:.2f} s, and the memory rose by {megabytes} MB"
        print(line)
        if seconds > self.seconds_max or megabytes > self.megabytes_max:
            self.findings.append(line)


def zstd_with_zeros(head: bytes, zeros: int) -> bytes:
    """A zstd frame of `head` and then that many zero bytes: one raw block, and run-length blocks."""
    sizes = [min(zeros - at, 128 << 10) for at in range(0, zeros, 128 << 10)]
    runs = [(size << 3 | 2 | (i == len(sizes) - 1)).to_bytes(3, "little") + b"\0" for i, size in enumerate(sizes)]
    return b"\x28\xb5\x2f\xfd\x00\x58" + (len(head) << 3).to_bytes(3, "little") + head + b"".join(runs)


def kafka_batch(value_bytes: int, timestamp: int = 1) -> bytes:
    """A zstd batch of one record with the key "k" and a value of zeros. The last zero is its header count."""
    record = b"\0\0\0\x02k" + varint(value_bytes * 2)
    records = zstd_with_zeros(varint((len(record) + value_bytes + 1) * 2) + record, value_bytes + 1)
    checked = struct.pack(">hiqqqhii", 4, 0, timestamp, timestamp, -1, -1, -1, 1) + records
    return struct.pack(">qiibI", 0, len(checked) + 9, -1, 2, rawpulsar.crc32c(checked)) + checked


def pulsar_batch(value_bytes: int) -> tuple[bytes, dict[str, int]]:
    """The payload and the metadata of such a batch in Pulsar's format."""
    single = b"\x12\x01k\x18" + varint(value_bytes)
    head = struct.pack(">I", len(single)) + single
    metadata = {"compression": 3, "uncompressed_size": len(head) + value_bytes, "num_messages_in_batch": 1}
    return zstd_with_zeros(head, value_bytes), metadata
