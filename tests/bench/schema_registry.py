"""The schema registry with many versions: look-ups by id, the time until it answers, and memory.

One broker on its embedded store gives the start time and the memory. Two brokers on PostgreSQL and a bucket give the
transfer and the look-ups. Those ask for random ids at a fixed rate, and their latency counts from when each was due.
The exit status is 1 if a target is missed.
"""

import argparse
import contextlib
import gc
import json
import random
import re
import select
import socket
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / folder) for folder in ("lib", "interop", "peers", "kafka", "../tools")]
import records  # noqa: E402
import steal  # noqa: E402
from cluster import Cluster  # noqa: E402
from confluent_kafka.admin import AdminClient, NewTopic  # noqa: E402
from deviations import fixed_owners  # noqa: E402
from registry import RegistryBroker, avro_record, checked_registry  # noqa: E402
from report import Median, Report  # noqa: E402

PARTITION = "_schemas-partition-0"
CONNECTIONS = 32
OWNER_P99_MS, RELAYED_P99_MS, READY_SECONDS = 2, 5, 2
LENGTH = re.compile(rb"Content-Length: (\d+)", re.IGNORECASE)


def stored(number: int) -> dict[str, str]:
    """Each subject has ten versions, of 10 to 19 fields."""
    subject, version = divmod(number, 10)
    name = {"subject": f"topic-{subject}-value", "version": version + 1}
    schema = avro_record(f"Record{subject}", *(f"field{i}" for i in range(10 + version)))
    return {
        "key": json.dumps({"keytype": "SCHEMA", **name, "magic": 1}, separators=(",", ":")),
        "value": json.dumps(name | {"id": number + 1, "schema": schema, "deleted": False}),
    }


def fill(broker: RegistryBroker, versions: int) -> None:
    admin = AdminClient({"bootstrap.servers": broker.bootstrap})
    admin.create_topics([NewTopic("_schemas", 1, 1, config={"cleanup.policy": "compact"})])["_schemas"].result(60)
    for first in range(0, versions, 50_000):  # a registry writes one version in each batch
        part = map(stored, range(first, min(versions, first + 50_000)))
        records.write(broker.bootstrap, "_schemas", part, batch_num_messages=1)
    assert broker.registry("POST", "/oxbow/take-over", {}).ok().json()["versions"] == versions


def look_up(broker: RegistryBroker, args: argparse.Namespace) -> list[float]:
    """The sorted latencies in milliseconds."""
    latencies, busy, sent, count = [], {}, 0, int(args.rate * args.seconds)
    with contextlib.ExitStack() as stack:
        address = "127.0.0.1", broker.registry_port
        idle = [stack.enter_context(socket.create_connection(address)) for _ in range(CONNECTIONS)]
        began = time.perf_counter() + 0.05
        while len(latencies) < count:
            due = began + sent / args.rate
            wait = due - time.perf_counter() if idle and sent < count else 1
            if wait <= 0:
                client = idle.pop()
                client.sendall(
                    b"GET /schemas/ids/%d HTTP/1.1\r\nHost: bench\r\n\r\n" % random.randint(1, args.versions)
                )
                busy[client] = due, bytearray()
                sent += 1
            for client in select.select(list(busy), [], [], max(0, wait))[0]:
                asked, response = busy[client]
                response += (data := client.recv(65536))
                assert data, "the broker has closed the connection"
                head, _, body = response.partition(b"\r\n\r\n")
                if body and len(body) == int(LENGTH.search(head)[1]):
                    assert head.startswith(b"HTTP/1.1 200"), response
                    latencies.append((time.perf_counter() - asked) * 1e3)
                    del busy[client]
                    idle.append(client)
    return sorted(latencies)


def ready_seconds(broker: RegistryBroker, versions: int, action: Callable[[], object]) -> float:
    began = time.perf_counter()
    action()
    broker.registry("GET", f"/schemas/ids/{versions}").ok()
    return time.perf_counter() - began


def resident_mb(broker: RegistryBroker) -> float:
    return int(re.search(r"VmRSS:\s*(\d+)", Path(f"/proc/{broker.process.pid}/status").read_text())[1]) / 1024


def work_done(brokers: Cluster, asked: RegistryBroker) -> tuple[float, float]:
    """The brokers' CPU seconds, and the requests that one of them has answered."""
    seconds = sum(member.metrics()["process_cpu_seconds_total"] for member in brokers.members)
    return seconds, asked.metrics()['oxbow_schema_registry_requests_total{status="2xx"}']


def alone(folder: Path, args: argparse.Namespace, report: Report) -> None:
    def restart() -> float:
        broker.stop()
        return ready_seconds(broker, args.versions, broker.start)

    with checked_registry(folder) as broker:
        broker.settings, broker.registry_on = (), False
        report.line("memory with the port off and no data", resident_mb(broker.start()), "MB")
        broker.registry_on = True
        fill(broker.restart(), args.versions)
        report.line("ready after a start", Median(steal.each(args.rounds, restart)), "s", READY_SECONDS)
        report.line("memory with the port on", resident_mb(broker), "MB")
        broker.registry_on = False
        report.line("memory with the port off", resident_mb(broker.restart()), "MB")


def clustered(brokers: Cluster, args: argparse.Namespace, report: Report) -> None:
    def other() -> RegistryBroker:
        return next(member for member in brokers.members if member is not brokers.owner(PARTITION))

    def transfer() -> float:
        target = other()
        return ready_seconds(target, args.versions, lambda: brokers.move(PARTITION, target))

    fill(brokers.start(2)[0], args.versions)
    places = [("through another broker", other, RELAYED_P99_MS)]
    if not args.only_relayed:
        places.insert(0, ("at the owner", lambda: brokers.owner(PARTITION), OWNER_P99_MS))
        report.line("ready after a transfer", Median(steal.each(args.rounds, transfer)), "s", READY_SECONDS)
    gc.disable()
    for where, find, p99_ms in places:
        broker = find()
        before = work_done(brokers, broker)
        rounds = steal.each(args.rounds, look_up, broker, args)
        seconds, requests = (now - then for now, then in zip(work_done(brokers, broker), before, strict=True))
        report.line(f"look-up {where}, the brokers' CPU", seconds / requests * 1e6, "µs")
        for percent, limit in ((50, None), (99, p99_ms)):
            latency = Median(each[len(each) * percent // 100] for each in rounds)
            report.line(f"look-up {where}, p{percent}", latency, "ms", limit)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--versions", type=int, default=50_000, help="500000 for ten times the size of the targets")
    parser.add_argument("--rate", type=int, default=5000, help="look-ups per second")
    parser.add_argument("--seconds", type=float, default=4, help="of one round of look-ups")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--only-relayed", action="store_true", help="only the look-ups through another broker")
    args, report = parser.parse_args(), Report()
    with tempfile.TemporaryDirectory() as work:
        if not args.only_relayed:
            alone(Path(work, "alone"), args, report)
        relayed = fixed_owners("it measures relayed calls")
        with Cluster(Path(work), relayed, member=RegistryBroker, benchmark=True) as brokers:
            clustered(brokers, args, report)
    sys.exit(1 if report.missed else 0)


if __name__ == "__main__":
    main()
