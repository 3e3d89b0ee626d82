"""The pause of a bundle transfer, on two Oxbow brokers and on two Pulsar brokers with the extensible load manager.

Both use the same ZooKeeper, the same two bookies and the stock Go client. Every topic has a subscription and is loaded
before each move; some have a producer and a consumer. A move transfers all four bundles, one after another. A pause is
the longest time between two receipts of one producer during a move, so it includes the interval between its sends.

A move starts once the broker keeps up with the load. The default run takes about five minutes on two cores.
Exits with status 1 if a target is missed.
"""

import argparse
import bisect
import dataclasses
import itertools
import functools
import json
import re
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers", "cluster")]
import golang  # noqa: E402
import steal  # noqa: E402
from brokers import Member  # noqa: E402
from peers import Peers, Pulsar  # noqa: E402
from rawpulsar import Connection  # noqa: E402
from report import Median, Report  # noqa: E402
from rest import REDIRECTS, Answer, request, topic_path  # noqa: E402
from setups import BenchCluster  # noqa: E402
from waiting import wait_for  # noqa: E402
from workloads import FOLDER  # noqa: E402

Node = Member | Pulsar
BOUNDS_MS = (25, 50, 100, 200, 400, 800, 1600, float("inf"))
BUNDLES = ("0x00000000_0x40000000", "0x40000000_0x80000000", "0x80000000_0xc0000000", "0xc0000000_0xffffffff")
SETTINGS = {"loadBalancerSheddingEnabled": "false", "loadBalancerAutoBundleSplitEnabled": "false"}
EXTENSIBLE = "org.apache.pulsar.broker.loadbalance.extensions.ExtensibleLoadManagerImpl"
LOOKUPS = re.compile(r"^pulsar_broker_lookup_(?:answers|redirects|failures)_total\S* (\S+)", re.MULTILINE)


@dataclasses.dataclass
class Result:
    publish_ms: list[float] = dataclasses.field(default_factory=list)
    delivery_ms: list[float] = dataclasses.field(default_factory=list)
    calm_ms: list[float] = dataclasses.field(default_factory=list)
    longest_ms: list[float] = dataclasses.field(default_factory=list)  # publish pause of each move
    lookups: float = 0
    redelivered: int = 0
    failed: int = 0
    stalled: int = 0

    @property
    def times(self) -> list[list[float]]:
        """What a round that is repeated takes back. Its faults still count."""
        return [self.publish_ms, self.delivery_ms, self.calm_ms, self.longest_ms]


def progress(text: str) -> None:
    print(time.strftime("%H:%M:%S"), text, file=sys.stderr, flush=True)


def call(node: Node, method: str, path: str) -> Answer:
    """Follows any number of redirects: during a move, two brokers may name each other for a while."""
    answer = request(method, node.web_url + path, follow=False)
    while answer.status in REDIRECTS:
        answer = request(method, answer.headers["Location"], follow=False)
    return answer


def lookups(nodes: Sequence[Node]) -> float:
    return sum(float(count) for node in nodes for count in LOOKUPS.findall(call(node, "GET", "/metrics/").text))


def move(source: Node, destination: Node) -> list[Answer]:
    unload = f"unload?destinationBroker=127.0.0.1:{destination.web_port}"
    return [call(source, "PUT", f"/admin/v2/namespaces/public/default/{bundle}/{unload}") for bundle in BUNDLES]


def load_topics(owner: Node, topics: list[str]) -> None:
    for first in range(0, len(topics), 250):
        batch = topics[first : first + 250]
        with Connection("127.0.0.1", owner.port, timeout=120) as client:
            client.connect()
            for i, topic in enumerate(batch):
                client.send("subscribe", topic=topic, subscription="s", sub_type=1, consumer_id=i, request_id=i)
            for _ in batch:
                client.expect("success")


def start_client(node: Node, topics: list[str], rate: int) -> subprocess.Popen[str]:
    command = [client_program(), node.url, str(rate), *topics]
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


@functools.cache
def client_program() -> str:
    return str(golang.build(FOLDER / "go/pauses", "pauses", flags=()))


def window(client: subprocess.Popen[str], seconds: float) -> list[dict[str, Any]]:
    """What each topic's clients have seen from the previous call until that much later."""
    time.sleep(seconds)
    print(file=client.stdin, flush=True)
    assert client.stdout
    return list(json.loads(client.stdout.readline()))


def flows(windows: Sequence[dict[str, Any]]) -> bool:
    return any(seen["Received"] for seen in windows[1:]) and any(seen["Receipts"]["LongestMs"] for seen in windows[1:])


def settle(client: subprocess.Popen[str], seconds: float) -> list[list[dict[str, Any]]]:
    """Each topic's windows until all topics flow again, so that no pause is cut short, or for that long."""
    deadline = time.monotonic() + seconds
    topics = [[seen] for seen in window(client, 0.5)]
    while not all(map(flows, topics)) and (time.monotonic() < deadline or len(topics[0]) < 2):
        for windows, seen in zip(topics, window(client, 0.5), strict=True):
            windows.append(seen)
    return topics


def await_calm(client: subprocess.Popen[str], rate: int) -> list[float]:
    """Waits for a second in which the broker keeps up with the load, so that no pause includes a backlog."""
    window(client, 0)
    for _ in range(30):
        topics = window(client, 1)
        received, gaps = sum(t["Received"] for t in topics), [t["Receipts"]["LongestMs"] for t in topics]
        if abs(received - rate) < rate / 20 and max(gaps) < 100 + 1000 * len(topics) / rate:
            return gaps
    progress(f"the broker does not keep up: {received} messages/s, gaps of {max(gaps):.0f} ms; try a lower --rate")
    return gaps


def record_pauses(client: subprocess.Popen[str], result: Result, seconds: float) -> list[float]:
    """Adds the move that has just ended to `result`, and returns the publish pause of each topic that flows again."""
    first = len(result.publish_ms)
    for windows in settle(client, seconds):
        result.stalled += not flows(windows)
        if flows(windows):
            result.publish_ms.append(max(seen["Receipts"]["LongestMs"] for seen in windows))
            result.delivery_ms.append(max(seen["Deliveries"]["LongestMs"] for seen in windows))
        result.redelivered += sum(seen["Redelivered"] for seen in windows)
        result.failed += sum(seen["Failed"] for seen in windows)
    pauses = result.publish_ms[first:]
    result.longest_ms.append(max(pauses or [0]))
    return pauses


def measure_move(client: subprocess.Popen[str], nodes: list[Node], rate: int, result: Result) -> None:
    result.lookups -= lookups(nodes)
    calm = await_calm(client, rate)
    result.calm_ms += calm
    began = time.monotonic()
    if refused := [answer.text for answer in move(*nodes) if answer.status != 204]:
        raise SystemExit(refused[0])
    pauses = record_pauses(client, result, 10)
    result.lookups += lookups(nodes)
    progress(
        f"moved in {time.monotonic() - began:.1f} s; {len(pauses)} topics paused for up to {max(pauses or [0]):.0f} ms"
    )
    nodes.reverse()


def measure(nodes: list[Node], topics: list[str], args: argparse.Namespace) -> Result:
    """Leaves the owner of all bundles first in `nodes`."""
    progress(f"loading {len(topics)} topics")
    for topic in topics[:40]:  # assigns the bundles
        call(nodes[0], "GET", f"/lookup/v2/topic/{topic_path(topic)}")
    move(nodes[1], nodes[0])
    result = Result()
    for number in itertools.chain(range(-args.warm_up, 0), steal.rounds(args.moves, *result.times)):
        load_topics(nodes[0], topics[args.producers :])
        # A new client for each move, so that one that stays paused does not spoil the later moves.
        with start_client(nodes[0], topics[: args.producers], args.rate) as client:
            window(client, 0)
            progress(f"move {number + 1}" if number >= 0 else "warm-up move")
            window(client, 10 if number == -args.warm_up else 0)
            measure_move(client, nodes, args.rate, result if number >= 0 else Result())
    return result


def takeover_seconds(owner: Node, heir: Node, topics: list[str], rate: int, freeze: bool = False) -> float:
    """From kill -9 or a freeze until each topic has stored a message again, if producers reconnect without backoff."""
    with start_client(owner, topics, rate) as load:
        window(load, 0)
        window(load, 5)
        stats = [call(owner, "GET", f"/admin/v2/{topic_path(topic)}/stats").json() for topic in topics]
        names = [topic["publishers"][0]["producerName"] for topic in stats]
        began = time.monotonic()
        if freeze:
            owner.process.send_signal(signal.SIGSTOP)
        else:
            owner.kill()
        load.kill()
    for topic in topics if isinstance(heir, Pulsar) else ():  # Pulsar takes a bundle only when it is looked up
        lookup = f"/lookup/v2/topic/{topic_path(topic)}"
        wait_for(lambda path=lookup: heir.web_url in call(heir, "GET", path).text, "the lookup", 120, 0.05)
    with Connection("127.0.0.1", heir.port, timeout=120) as client:
        client.connect()
        waiting = set(range(len(topics)))

        def attach() -> bool:
            for i in waiting:
                client.send("producer", topic=topics[i], producer_id=i, request_id=i, producer_name=names[i], epoch=1)
            answers = [client.receive() for _ in waiting]
            waiting.difference_update(answer["request_id"] for answer in answers if not answer.error())
            return not waiting

        wait_for(attach, "the takeover", 120, 0.02)
        for i in range(len(topics)):
            client.send_message(i, 10**9, bytes(100))
        for _ in topics:
            client.expect("send_receipt")
        return time.monotonic() - began


def show(results: dict[str, Result]) -> None:
    print(f"{'pauses up to (ms)':<36}" + "".join(f"{bound:>7g}" for bound in BOUNDS_MS) + "  median     max")
    for name, result in results.items():
        rows = {"publish": result.publish_ms, "delivery": result.delivery_ms, "publish, no move": result.calm_ms}
        for what, pauses in rows.items():
            buckets = [bisect.bisect_left(BOUNDS_MS, pause) for pause in pauses]
            counts = "".join(f"{buckets.count(i):>7}" for i in range(len(BOUNDS_MS)))
            print(f"{name + ', ' + what:<36}{counts}{statistics.median(pauses or [0]):>8.0f}{max(pauses or [0]):>8.0f}")


def judge(results: dict[str, Result], takeover: float, session: int) -> Report:
    report = Report()
    for name, result in results.items():
        none = 1 if name == "Oxbow" else None
        report.line(f"{name}: longest publish pause of a move", Median(result.longest_ms), "ms")
        report.line(f"{name}: lookups during the moves", result.lookups, "", none)
        report.line(f"{name}: acknowledged messages redelivered", result.redelivered, "", none)
        report.line(f"{name}: failed sends", result.failed, "", none)
        report.line(f"{name}: topics still paused after 10 s (not in the table)", result.stalled, "", none)
    longest = max(results["Oxbow"].publish_ms)
    report.line("Oxbow: longest publish pause of all moves", longest, "ms", 200)
    if "Pulsar" in results and results["Pulsar"].publish_ms:
        report.line("as a share of Pulsar's", longest / max(results["Pulsar"].publish_ms), "", 0.25)
    report.line(f"Oxbow: takeover after kill -9, with a session of {session} s", takeover, "s", session + 2)
    return report


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--topics", type=int, default=1000)
    parser.add_argument("--producers", type=int, default=50, help="each has a topic and a consumer of its own")
    parser.add_argument("--rate", type=int, default=5000, help="messages per second, in all")
    parser.add_argument("--moves", type=int, default=4, help="each is one round")
    parser.add_argument("--warm-up", type=int, default=2, help="moves before the measured ones")
    parser.add_argument("--session", type=int, default=10, help="Oxbow's ZooKeeper session timeout, in seconds")
    parser.add_argument("--no-pulsar", action="store_true")
    parser.add_argument("--steps", action="store_true", help="print Oxbow's own record of each transfer")
    return parser.parse_args()


def main() -> None:
    args, results = arguments(), {}
    topics = [f"persistent://public/default/t{number}" for number in range(args.topics)]
    with tempfile.TemporaryDirectory() as folder, Peers(Path(folder), benchmark=True) as peers:
        zookeeper = peers.zookeeper()
        bookies = peers.bookkeeper(zookeeper, "bookies", 2)
        if not args.no_pulsar:
            progress("starting Pulsar")
            pulsar = SETTINGS | {"loadManagerClassName": EXTENSIBLE}
            nodes: list[Node] = [peers.pulsar(zookeeper, "/pulsar", bookies, **pulsar) for _ in range(2)]
            results["Pulsar"] = measure(nodes, topics, args)
            for node in nodes:
                node.kill()
        settings = SETTINGS | {"metadataStoreSessionTimeoutMillis": str(args.session * 1000)}
        stores = {"metadata": f"zk:{zookeeper.address}/oxbow", "storage": bookies}
        with BenchCluster(*map("=".join, settings.items()), **stores) as cluster:
            nodes = list(cluster.start(2))
            results["Oxbow"] = measure(nodes, topics, args)
            for record in call(nodes[0], "GET", "/admin/v2/ownership/moves").json() if args.steps else ():
                print(*(f"{key}={value:g}" for key, value in record.items() if isinstance(value, int | float)))
            progress("killing the owner")
            takeover = takeover_seconds(nodes[0], nodes[1], topics[: args.producers], args.rate)
    show(results)
    sys.exit(1 if judge(results, takeover, args.session).missed else 0)


if __name__ == "__main__":
    main()
