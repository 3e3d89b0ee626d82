"""Behaviour at size: millions of delayed messages and acknowledgement holes, /metrics with many topics, a full disk.

The exit status is 1 if a result is outside its bound.
"""

import argparse
import contextlib
import functools
import sys
import tempfile
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "interop"))
import bulk
from beside_pulsar import cpu_seconds, resident_mb
from full_disk import broker_on_small_disk, consume, send
from oxbowd import Broker
from report import Report
from rest import connect
from waiting import wait_for

TOPIC = "persistent://public/default/t"


def delayed(report: Report, broker: Broker, count: int) -> None:
    bulk.subscribe(broker.port, TOPIC).close()
    bulk.publish(broker.port, TOPIC, count, deliver_at_time=int(time.time() + 3600) * 1000)
    bulk.publish(broker.port, TOPIC, 1, b"now")
    pid = broker.restart().process.pid
    began = time.monotonic()
    with bulk.subscribe(broker.port, TOPIC, permits=1) as consumer:
        assert consumer.expect("message").payload == b"now"
        report.line(f"message behind {count:,} delayed ones, after a restart", time.monotonic() - began, "s")
        report.line("  broker CPU time", cpu_seconds(pid), "s")
        report.line("  peak resident memory", resident_mb(pid, "VmHWM"), "MB", 128)


def holes(report: Report, broker: Broker, count: int) -> None:
    with bulk.subscribe(broker.port, TOPIC) as consumer:
        ledger = bulk.publish(broker.port, TOPIC, 2 * count)
        bulk.acknowledge(consumer, ledger, range(1, 2 * count, 2))
        began = time.monotonic()
        bulk.acknowledge(consumer, ledger, range(1))
        report.line(f"confirmed ack beside {count:,} holes", (time.monotonic() - began) * 1000, "ms")
    backlog = broker.restart().stats(TOPIC)["subscriptions"]["s"]["msgBacklog"]
    report.line("  forgotten by a restart", backlog - (count - 1), "acks", 1)


def metrics(report: Report, broker: Broker, count: int) -> None:
    with bulk.connect(broker.port) as connection:
        for first in range(0, count, 500):
            numbers = range(first, min(first + 500, count))
            for n in numbers:
                connection.send(
                    "subscribe", topic=f"{TOPIC}-{n}", subscription="s", sub_type=0, consumer_id=n, request_id=n
                )
            for _ in numbers:
                connection.expect("success")
    for encoding in ("identity", "gzip"):
        began = time.monotonic()
        with contextlib.closing(connect(broker.web_url, timeout=120)) as connection:
            connection.request("GET", "/metrics", headers={"Accept-Encoding": encoding})
            answer = connection.getresponse()
            assert answer.status == 200, answer.status
            size = sum(map(len, iter(functools.partial(answer.read, 1 << 20), b"")))
        report.line(
            f"/metrics, {count:,} topics, {encoding}", size / 1e6, "MB", None, f"{time.monotonic() - began:.1f} s"
        )


def full_disk(report: Report, broker: Broker, how: str) -> None:
    subscription = "persistent/public/default/t/subscription/s"
    assert broker.rest("PUT", subscription).status == 204
    stored = send(broker, "t", 1000)
    assert 0 < stored < 1000 and not send(broker, "probe", 1), "the disk did not fill up"
    if how == "consumed":
        consume(broker, "t", stored)
    else:
        assert broker.rest("POST", f"{subscription}/skip_all").status == 204
    began = time.monotonic()
    wait_for(lambda: send(broker, "probe", 1), "a producer is accepted", 60, 0.05)
    disk = "tmpfs" if broker.data.parent.is_mount() else "simulated with storeReserveMB"
    report.line(f"producers are back after a full 128 MB disk is {how}", time.monotonic() - began, "s", 10, disk)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--delayed", type=int, nargs="*", default=[2_000_000, 10_000_000])
    parser.add_argument("--holes", type=int, nargs="*", default=[200_000, 1_000_000])
    parser.add_argument("--topics", type=int, nargs="*", default=[100_000])
    parser.add_argument("--full-disk", nargs="*", choices=["consumed", "cleared"], default=["consumed", "cleared"])
    args, report = parser.parse_args(), Report()
    for measure, counts in ((delayed, args.delayed), (holes, args.holes), (metrics, args.topics)):
        for count in counts:
            with tempfile.TemporaryDirectory(dir="/var/tmp") as folder, Broker(folder) as broker:
                measure(report, broker.start("storeSegmentSizeMB=64"), count)
    for how in args.full_disk:
        with tempfile.TemporaryDirectory(dir="/var/tmp") as folder, broker_on_small_disk(Path(folder)) as broker:
            full_disk(report, broker, how)
    sys.exit(report.missed > 0)


if __name__ == "__main__":
    main()
