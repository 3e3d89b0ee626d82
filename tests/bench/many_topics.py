"""How soon new partitions are writable in a cluster, beside three Kafka brokers as they ship.

The time runs from the first request until every partition has acknowledged one record of a librdkafka producer. Both
sides keep three copies, as in the part "three" of kafka_as_shipped.py. With the default of 10,000 partitions, the cases
are:

  wide    10,000 topics of one partition, 2,500 in a request
  deep    100 topics of 100 partitions, 25 in a request
  single  1,000 topics of 10 partitions, one in a request
  rest    the same, but Oxbow's are created through Pulsar's admin API

Requests are sent one after another. The topics are then deleted, which is timed too: Kafka answers before its brokers
have removed them, and Oxbow afterwards. The exit status is 1 if a target is missed.
"""

import argparse
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers")]
from beside_pulsar import Bench, Results, cpu_seconds, wait_until_idle  # noqa: E402
from confluent_kafka import Producer  # noqa: E402
from confluent_kafka.admin import AdminClient, NewTopic  # noqa: E402
from kafka_as_shipped import Cluster, start_three  # noqa: E402
from oxbowd import Broker  # noqa: E402
from setups import new_peers  # noqa: E402

PATIENCE_SECONDS = 300
PATIENCE = {"operation_timeout": PATIENCE_SECONDS, "request_timeout": PATIENCE_SECONDS}
CLIENT = {"log_level": 0, "socket.timeout.ms": PATIENCE_SECONDS * 1000}
PRODUCER = {
    "allow.auto.create.topics": False,
    "retry.backoff.max.ms": 200,
    "message.timeout.ms": 0,
    "topic.metadata.propagation.max.ms": 3 * PATIENCE_SECONDS * 1000,  # a busy Kafka broker learns of topics late
}
REQUEST_PARTITIONS = 2500  # Kafka refuses a request that needs more than 10,000 metadata records
WRITABLE = "created and writable, s"


class Case(NamedTuple):
    partitions: int  # of a topic
    topics: int  # in a request
    by_rest: bool = False


CASES = {
    "wide": Case(1, REQUEST_PARTITIONS),
    "deep": Case(100, REQUEST_PARTITIONS // 100),
    "single": Case(10, 1),
    "rest": Case(10, 1, by_rest=True),
}


def batches(names: list[str], size: int) -> Iterator[list[str]]:
    return (names[at : at + size] for at in range(0, len(names), size))


def create(admin: AdminClient, names: list[str], case: Case) -> None:
    for some in batches(names, case.topics):
        for created in admin.create_topics([NewTopic(name, case.partitions) for name in some], **PATIENCE).values():
            created.result()


def write(side: Cluster, names: list[str], partitions: int) -> None:
    errors = []
    report = {"on_delivery": lambda error, _: errors.append(error)}
    producer = Producer({"bootstrap.servers": side.bootstrap} | CLIENT | PRODUCER | report)
    for name in names:
        for partition in range(partitions):
            producer.produce(name, b"x", partition=partition)
    waiting = producer.flush(3 * PATIENCE_SECONDS)
    assert not waiting and not any(errors), f"{side.name}: {next(filter(None, errors), 'timed out')}"


def delete(admin: AdminClient, names: list[str], case: Case) -> None:
    for some in batches(names, REQUEST_PARTITIONS // case.partitions):
        for deleted in admin.delete_topics(some, **PATIENCE).values():
            deleted.result()


def measure(side: Cluster, oxbow: Broker, case: Case, partitions: int) -> Results:
    prefix = side.topic().rsplit("/", 1)[1]
    names = [f"{prefix}-{n}" for n in range(max(1, partitions // case.partitions))]
    admin = AdminClient({"bootstrap.servers": side.bootstrap} | CLIENT)
    admin.list_topics(timeout=PATIENCE_SECONDS)
    servers, client, began = sum(map(cpu_seconds, side.pids)), time.process_time(), time.monotonic()
    if case.by_rest and side.name == "oxbow":
        for name in names:
            oxbow.must("PUT", f"persistent/public/default/{name}/partitions", str(case.partitions))
    else:
        create(admin, names, case)
    created = time.monotonic()
    write(side, names, case.partitions)
    results = {
        WRITABLE: time.monotonic() - began,
        "of that, until the last request is answered, s": created - began,
        "server CPU, s": sum(map(cpu_seconds, side.pids)) - servers,
        "client CPU, s": time.process_time() - client,
    }
    began = time.monotonic()
    delete(admin, names, case)
    return results | {"deleted, s": time.monotonic() - began}


def compare(bench: Bench, sides: list[Cluster], oxbow: Broker, name: str) -> None:
    def once(side: Cluster) -> Results:
        results = measure(side, oxbow, CASES[name], bench.args.partitions)
        wait_until_idle(bench.args.settle)
        return results

    what = f"{name}, {bench.args.partitions:,} partitions"
    medians = bench.turns(what, sides, once)
    for key in medians["oxbow"]:
        bench.ratio(f"{what}: {key}", medians, key, most=2 if key == WRITABLE else 0)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cases", nargs="+", choices=CASES, default=list(CASES))
    parser.add_argument("--partitions", type=int, default=10000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--settle", type=float, default=120, help="most seconds to wait for deletions to end")
    bench = Bench(parser.parse_args())
    with new_peers() as peers, Broker(peers.directory) as oxbow:
        sides = start_three(peers, oxbow)
        for side in sides:  # warms the JIT compilers up
            measure(side, oxbow, CASES["wide"], bench.args.partitions // 5)
        wait_until_idle(bench.args.settle)
        for name in bench.args.cases:
            compare(bench, sides, oxbow, name)
    bench.report()


if __name__ == "__main__":
    main()
