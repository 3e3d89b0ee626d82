"""What schemas cost: publishing with and without one, and creating a producer on a topic with many versions.

Publishing is measured on the embedded store, where the broker's share of the work is largest. Producers are created on
Oxbow and on a Pulsar broker that use the same three bookies. The exit status is 1 if a ratio is outside its bound.
"""

import argparse
import itertools
import os
import statistics
import sys
import time
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers")]
import steal  # noqa: E402
from beside_pulsar import Bench, Results, Side  # noqa: E402
from oxbowd import Broker  # noqa: E402
from peers import Peers, quorums  # noqa: E402
from rawpulsar import Connection  # noqa: E402
from report import Median  # noqa: E402
from schemas import Body, Topic, attached, avro, outcome, wire  # noqa: E402
from setups import new_folder, start_oxbow  # noqa: E402


def publishing(bench: Bench, broker: Broker) -> None:
    """The two kinds of run take turns at going first, and the result is the median ratio of neighbouring runs."""
    side = Side("oxbow", broker.port, broker.process.pid)
    load = ("--rate", 0, "--window", 10000, "--consumers", 0, "--duration", bench.args.duration, "--warmup", "500ms")
    rates: dict[bool, list[float]] = {True: [], False: []}
    for turn in steal.rounds(bench.args.rounds, *rates.values()):
        for typed in (turn % 2 == 0, turn % 2 == 1):
            schema = ("--avro-schema", '{"type":"fixed","name":"Block","size":1024}') if typed else ()
            prefix = side.topic()
            topic = Topic(broker, f"{prefix}-0".removeprefix("persistent://"))
            rates[typed].append(bench.bench("publish", side, "--topic", prefix, *load, *schema)["perSecond"])
            assert topic.versions() == ([0] if typed else [])
            assert broker.rest("DELETE", f"{topic.path}?force=true").status == 204
            os.sync()
    medians = {"with": {"rate": Median(rates[True])}, "without": {"rate": Median(rates[False])}}
    bench.ratio("publishing with a schema, messages/s", medians, "rate", least=0.98)


def creation_ms(topic: Topic, bodies: list[Body]) -> float:
    """The median time to create a producer, over one connection."""
    times = []
    with Connection("127.0.0.1", topic.broker.port, timeout=60) as connection:
        connection.connect()
        for n, body in enumerate(bodies):
            began = time.perf_counter()
            answer = connection.ask("producer", topic=topic.name, producer_id=n, request_id=n, schema=wire(body))
            times.append((time.perf_counter() - began) * 1000)
            assert isinstance(outcome(answer), int), answer
            connection.ask("close_producer", producer_id=n, request_id=n)
    return statistics.median(times)


def creating(args: argparse.Namespace, broker: Broker) -> Results:
    """Each round has a topic of its own."""
    bodies = [avro(*"abcdefghij", f"field{n}") for n in range(args.versions + 10)]
    known, new = bodies[:-10], bodies[-10:]
    rounds, numbers = [], itertools.count()
    for _ in steal.rounds(args.creation_rounds, rounds):
        topic = Topic(broker, f"versions-{next(numbers)}")
        assert [topic.produce(body) for body in known] == list(range(args.versions))
        creation_ms(topic, known * 3)  # warms up Pulsar's JIT compiler
        rounds.append((creation_ms(topic, known), creation_ms(topic, new)))
    return dict(zip(("a known schema", "a new schema"), map(Median, zip(*rounds, strict=True)), strict=True))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=16, help="pairs of publishing runs")
    parser.add_argument("--duration", default="1500ms", help="length of one publishing run")
    parser.add_argument("--creation-rounds", type=int, default=3)
    parser.add_argument("--versions", type=int, default=100)
    args = parser.parse_args()
    bench = Bench(args)
    with new_folder() as work:
        with Broker(work / "embedded") as embedded:
            publishing(bench, start_oxbow(embedded, "brokerDeleteInactiveTopicsEnabled=false"))
        with Peers(work, benchmark=True) as peers, Broker(work) as oxbow:
            zookeeper = peers.zookeeper()
            cluster = peers.bookkeeper(zookeeper, "bookies", 3)
            settings = quorums(3, 3, 2)
            theirs = creating(args, attached(peers.pulsar(zookeeper, "/pulsar", cluster, **settings)))
            settings |= {
                "metadataStoreUrl": f"zk:{zookeeper.address}/oxbow",
                "bookkeeperMetadataServiceUri": cluster.uri,
            }
            ours = creating(args, start_oxbow(oxbow, *(f"{key}={value}" for key, value in settings.items())))
    for case in ours:
        what = f"creating a producer with {case}, {args.versions} versions, ms"
        bench.ratio(what, {"oxbow": ours, "pulsar": theirs}, case, most=1)
    bench.report()


if __name__ == "__main__":
    main()
