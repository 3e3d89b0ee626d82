"""Plots end-to-end latency through each of the three moves, beside the peer's nearest equivalent, as SVG files.

transfer  a bundle moves to a second broker; Pulsar uses the extensible load manager
storage   new entries go to other bookies; Pulsar cannot change clusters, so it changes affinity groups and unloads
failover  clients restart on the copy of a Kafka topic; the peer is MirrorMaker 2 with a second Kafka broker

Each move is measured three times. A plot shows the round whose highest latency is the median.
"""

import argparse
import itertools
import json
import sys
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / folder) for folder in ("lib", "interop", "peers", "kafka", "cluster", "demo", "../tools")]
import steal  # noqa: E402
from beside_pulsar import start_oxbow  # noqa: E402
from binaries import BUILD  # noqa: E402
from brokers import Brokers  # noqa: E402
from kafka_server import Kafka  # noqa: E402
from kafka_variants import MirrorMaker, start  # noqa: E402
from matplotlib import pyplot  # noqa: E402
from mirroring import Log, Mirror, until  # noqa: E402
from oxbowd import Broker  # noqa: E402
from peers import BookieCluster, Peers  # noqa: E402
from report import Median  # noqa: E402
from rest import JSON, request, topic_path  # noqa: E402
from server import announce  # noqa: E402
from stream import RATE, Stream  # noqa: E402
from transfers import EXTENSIBLE, SETTINGS, Node, call  # noqa: E402

BEFORE, AFTER, WARM_UP = 2, 4, 8  # seconds
ROUNDS = 3
NAMESPACE = "/admin/v2/namespaces/public/default"
Trace = tuple[Stream, float]  # and the time at which its move began


def latencies(trace: Trace) -> dict[float, float]:
    """The highest latency in ms of every 20 ms around the move, by seconds since it began."""
    stream, began = trace
    worst: dict[float, float] = {}
    for number, at in stream.first_arrivals().items():
        if -BEFORE <= (x := round((number / RATE - began) * 50) / 50) <= AFTER:
            worst[x] = max(worst.get(x, 0), 1000 * (at - number / RATE))
    return worst


def plot(file: Path, title: str, traces: dict[str, list[Trace]]) -> None:
    figure, axes = pyplot.subplots(figsize=(8, 3.2), layout="constrained")
    for name, rounds in traces.items():
        curves = sorted(map(latencies, rounds), key=lambda curve: max(curve.values()))
        middle, highest = curves[len(curves) // 2], Median(max(curve.values()) for curve in curves)
        axes.plot(middle.keys(), middle.values(), label=name, linewidth=1.2)
        faults = [stream.faults() for stream in dict.fromkeys(stream for stream, _ in rounds)]
        print(f"{title}, {name}: highest latency {highest:.0f} ms; whole run:", *faults)
    axes.axvline(0, color="gray", linestyle=":")
    axes.set(title=title, xlabel="seconds since the move began", ylabel="end-to-end latency (ms)", ylim=(0, None))
    axes.spines[["top", "right"]].set_visible(False)
    axes.legend(frameon=False)
    figure.savefig(file, metadata=dict.fromkeys(("Date", "Creator", "Format", "Type")))


def moves(node: Node, topic: str, move: Callable[[], object]) -> list[Trace]:
    """Two moves before the measured ones warm the JVMs up."""
    stream, traces = Stream(topic), []
    with stream.pulsar_clients(node.url):
        for rest in (WARM_UP, BEFORE):
            stream.flow(rest)
            move()
        stream.flow(AFTER)
        for _ in steal.rounds(ROUNDS, traces):
            stream.flow(BEFORE)
            traces.append((stream, stream.now()))
            move()
            stream.flow(AFTER)
    return traces


def transfer(nodes: Sequence[Node]) -> list[Trace]:
    lookup = f"/lookup/v2/topic/{topic_path('transfer')}"
    owner, bundle = call(nodes[0], "GET", lookup).json()["httpUrl"], call(nodes[0], "GET", f"{lookup}/bundle").text
    destinations = itertools.cycle(sorted(nodes, key=lambda node: node.web_url == owner))

    def move() -> None:
        path = f"{NAMESPACE}/{bundle}/unload?destinationBroker=127.0.0.1:{next(destinations).web_port}"
        assert (answer := call(nodes[0], "PUT", path)).status == 204, answer.text

    return moves(nodes[0], "transfer", move)


def change_affinity(node: Node, bookies: BookieCluster) -> list[Trace]:
    groups = itertools.cycle(("g0", "g1"))

    def post(path: str, **body: str) -> None:
        answer = request("POST", node.web_url + path, json.dumps(body), JSON)
        assert answer.status == 204, answer.text

    def move() -> None:
        post(f"{NAMESPACE}/persistence/bookieAffinity", bookkeeperAffinityGroupPrimary=next(groups))
        assert call(node, "PUT", f"/admin/v2/{topic_path('storage')}/unload").status == 204

    for n, bookie in enumerate(bookies.bookies):
        post(f"/admin/v2/bookies/racks-info/{bookie.address}?group=g{n // 2}", rack="/rack")
    return moves(node, "storage", move)


def plot_beside_pulsar(peers: Peers, folder: Path) -> None:
    zookeeper = peers.zookeeper()
    bookies, spare = peers.bookkeeper(zookeeper, "a", 4), peers.bookkeeper(zookeeper, "b", 2)
    nodes = [peers.pulsar(zookeeper, "/pulsar", bookies, **SETTINGS, loadManagerClassName=EXTENSIBLE) for _ in range(2)]
    transferred, reloaded = transfer(nodes), change_affinity(nodes[0], bookies)
    for node in nodes:
        node.kill()
    stores = f"metadataStoreUrl=zk:{zookeeper.address}/oxbow", f"bookkeeperMetadataServiceUri={bookies.uri}"
    announce("Oxbow", SETTINGS)
    with Brokers(peers.directory, *stores, *map("=".join, SETTINGS.items())) as cluster:
        plot(
            folder / "transfer.svg", "Ownership transfer", {"Oxbow": transfer(cluster.start(2)), "Pulsar": transferred}
        )
        broker, targets = cluster.members[0], itertools.cycle(("b", "default"))
        broker.ctl("bookie-clusters", "register", "b", "--metadata-service-uri", spare.uri)
        switched = moves(
            broker,
            "storage",
            lambda: broker.ctl("bookie-clusters", "switch", next(targets), "--wait"),
        )
    plot(folder / "storage.svg", "Storage switch", {"Oxbow": switched, "Pulsar, affinity change and unload": reloaded})


def failover(source: Log, copy: Log, stop_copying: Callable[[], object]) -> Trace:
    stream = Stream(source.name)
    with stream.kafka_clients(source.bootstrap):
        stream.flow(WARM_UP)
        until(lambda: copy.committed() > 0, "the group's offset has been synced")
        stream.flow(BEFORE)
        began = stream.now()
    until(lambda: copy.offset() >= stream.sent, "the copy has caught up")
    stop_copying()
    with stream.kafka_clients(copy.bootstrap):
        stream.flow(AFTER)
    return stream, began


def failover_with_mirrormaker(peers: Peers, source: Log, target: Kafka) -> Trace:
    copy = Log(target, source.name).create()
    maker = MirrorMaker(peers.directory / source.name, source.bootstrap, target.bootstrap, source.name, True)
    return failover(source, copy, start(peers, maker).kill)


def plot_beside_mirrormaker(peers: Peers, folder: Path) -> None:
    kafka, theirs, numbers = peers.kafka(), [], itertools.count()
    for _ in steal.rounds(ROUNDS, theirs):
        target = peers.kafka()  # in a used one, the new MirrorMaker would wait for the killed one to return
        theirs.append(failover_with_mirrormaker(peers, Log(kafka, f"theirs-{next(numbers)}").create(), target))
        target.kill()
    with Broker(peers.directory) as oxbow:
        mirror = Mirror(start_oxbow(oxbow, "kafkaGroupInitialRebalanceDelayMs=0")).create(kafka, refresh_ms=3000)
        sources = (Log(kafka, f"ours-{number}").create() for number in numbers)
        ours = steal.each(ROUNDS, lambda: failover(source := next(sources), mirror.add(source), mirror.fail_over))
    labelled = {
        f"{name}: {Median(stream.faults()['duplicated'] for stream, _ in rounds):,.0f} records repeated": rounds
        for name, rounds in (("Oxbow", ours), ("MirrorMaker 2", theirs))
    }
    plot(folder / "failover.svg", "Failover from Kafka", labelled)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--folder", type=Path, default=BUILD / "bench", help="where the SVG files go")
    folder = parser.parse_args().folder
    folder.mkdir(parents=True, exist_ok=True)
    pyplot.rcParams["svg.fonttype"] = "none"
    for draw in (plot_beside_pulsar, plot_beside_mirrormaker):
        with tempfile.TemporaryDirectory() as work, Peers(Path(work), benchmark=True) as peers:
            draw(peers, folder)


if __name__ == "__main__":
    main()
