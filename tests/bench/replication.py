"""Geo-replication from Oxbow to Oxbow, beside that between two Pulsar standalones that sync, with 1 KiB messages.

drain  the rate at which a replicator sends a backlog of unbatched messages
delay  the time from a send in one cluster to its delivery in the other, at 5,000 messages/s
idle   Oxbow's CPU use and the growth of its topics, with idle topics that each have a replicated subscription

Pulsar's JIT compiler is warmed up first, and the sides take turns. The exit status is 1 if a target is missed.
"""

import argparse
import contextlib
import itertools
import json
import signal
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "interop", "peers")]
from beside_pulsar import Bench, Results, Side, SideFailedError, cpu_seconds, wait_until_idle  # noqa: E402
from oxbowd import Broker  # noqa: E402
from peers import Peers, Pulsar  # noqa: E402
from rest import JSON, request, topic_path  # noqa: E402
from setups import new_folder, start_oxbow  # noqa: E402
from waiting import wait_for  # noqa: E402

PARTS, SIDES, CLUSTERS = ("drain", "delay", "idle"), ("oxbow", "pulsar"), ("east", "west")
SECONDS = 240  # the limit of every wait
Server = Broker | Pulsar


def admin(server: Server, method: str, path: str, body: object = None) -> Any:
    answer = request(method, f"{server.web_url}/admin/v2/{path}", None if body is None else json.dumps(body), JSON)
    return json.loads(answer.ok().text or "null")


class Pair(Side):
    """Two clusters that replicate to each other. Producers use the first."""

    def __init__(self, name: str, source: Server, target: Server) -> None:
        super().__init__(name, source.port, source.process.pid)
        self.source, self.target, self.servers = source, target, (source, target)
        for server, cluster, other in ((source, "west", target), (target, "east", source)):
            admin(server, "PUT", f"clusters/{cluster}", {"serviceUrl": other.web_url, "brokerServiceUrl": other.url})
            admin(server, "PUT", "tenants/geo", {"allowedClusters": CLUSTERS})

    def new_namespace(self) -> str:
        self.run += 1
        for server in self.servers:
            admin(server, "PUT", f"namespaces/geo/{self.run}", {"replication_clusters": CLUSTERS})
        return f"geo/{self.run}"

    def replicator(self, topic: str) -> Any:
        return admin(self.source, "GET", f"{topic_path(topic)}/stats")["replication"].get("west", {})

    def create(self, topic: str) -> None:
        admin(self.source, "PUT", topic_path(topic))
        wait_for(lambda: self.replicator(topic).get("connected"), "the replicator", SECONDS, 0.1)

    def await_drained(self, topic: str) -> None:
        wait_for(lambda: self.replicator(topic)["replicationBacklog"] == 0, f"{self.name} drains", SECONDS, 0.03)


def entries(server: Server, topic: str) -> int:
    return admin(server, "GET", f"{topic_path(topic)}/internalStats")["entriesAddedCounter"]


def drain(bench: Bench, pair: Pair) -> Results:
    """The target is suspended while the backlog grows."""
    prefix = f"persistent://{pair.new_namespace()}/t"
    pair.create(topic := f"{prefix}-0")
    pair.target.process.send_signal(signal.SIGSTOP)
    while (missing := bench.args.messages - entries(pair.source, topic)) > 0:
        bench.bench("publish", pair, "--topic", prefix, "--rate", min(missing + 100, 50_000), *times(1, 0))
    wait_until_idle(2)
    backlog = entries(pair.source, topic)
    before, start = sum(cpu_seconds(server.process.pid) for server in pair.servers), time.monotonic()
    pair.target.process.send_signal(signal.SIGCONT)
    pair.await_drained(topic)
    seconds = time.monotonic() - start
    used = sum(cpu_seconds(server.process.pid) for server in pair.servers) - before
    if entries(pair.target, topic) < backlog:
        raise SideFailedError(f"{pair.name}: the target lacks messages")
    return {"rate": backlog / seconds, "us": used / backlog * 1e6}


def times(seconds: float, warmup: float) -> list[str]:
    return ["--duration", f"{seconds * 1000:.0f}ms", "--warmup", f"{warmup * 1000:.0f}ms"]


def delay(bench: Bench, pair: Pair) -> Results:
    prefix = f"persistent://{pair.new_namespace()}/t"
    pair.create(f"{prefix}-0")
    load = "--topic", prefix, "--rate", bench.args.rate, "--consumers", 1, "--consumer-url", pair.target.url
    got = bench.bench("publish", pair, *load, *times(bench.args.seconds, 2))
    if got.get("consumed") != got["done"]:
        raise SideFailedError(f"{pair.name} delivered {got.get('consumed', 0)} of {got['done']} messages")
    return {key: got["endToEndUs"][key] / 1e3 for key in ("p50", "p99")}


def compare(bench: Bench, pairs: list[Pair]) -> None:
    rows = {
        drain: [
            ("draining a backlog, messages/s", "rate", {"least": 3}),
            ("CPU of both clusters, us/message", "us", {}),
        ],
        delay: [
            (f"delay at {bench.args.rate:,}/s: p50, ms", "p50", {}),
            (f"delay at {bench.args.rate:,}/s: p99, ms", "p99", {"most": 0.5}),
        ],
    }
    for part in (part for part in rows if part.__name__ in bench.args.parts):
        warm = time.monotonic() + bench.args.warmup
        while pairs[-1].name == "pulsar" and time.monotonic() < warm:
            part(bench, pairs[-1])
        medians = bench.turns(part.__name__, pairs, lambda pair, part=part: part(bench, pair))
        for what, key, target in rows[part]:
            if len(pairs) > 1:
                bench.ratio(what, medians, key, **target)
            else:
                bench.row(what, "", f"{medians[pairs[0].name][key]:,.2f}", True, pairs[0].name)


def idle(bench: Bench, pair: Pair) -> None:
    count, prefix = bench.args.topics, f"persistent://{pair.new_namespace()}/t"
    topics = [f"{prefix}-{number}" for number in range(count)]
    for topic in topics:
        admin(pair.source, "PUT", f"{topic_path(topic)}/subscription/bench-0?replicated=true")
    wait_for(lambda: all(pair.replicator(topic).get("connected") for topic in topics), "the replicators", SECONDS, 1)
    bench.bench("publish", pair, "--topic", prefix, "--topics", count, "--consumers", 1, "--rate", count, *times(4, 0))
    for topic in topics:
        pair.await_drained(topic)
    time.sleep(5)  # for the last snapshots

    def stored() -> list[int]:
        return list(itertools.starmap(entries, itertools.product(pair.servers, topics)))

    sizes, seconds = stored(), bench.args.idle_seconds
    before = [cpu_seconds(server.process.pid) for server in pair.servers]
    time.sleep(seconds)
    shares = [(cpu_seconds(s.process.pid) - used) / seconds * 100 for s, used in zip(pair.servers, before, strict=True)]
    grown = sum(now != earlier for now, earlier in zip(stored(), sizes, strict=True))
    each = f"source {shares[0]:.2f}; target {shares[1]:.2f}"
    bench.row(f"CPU with {count:,} idle topics, % of a core", "< 2", f"{max(shares):.2f}", max(shares) < 2, each)
    bench.row(f"topics that grew in {seconds:g} s", "0", grown, not grown, "")


@contextlib.contextmanager
def started(side: str) -> Iterator[Pair]:
    with contextlib.ExitStack() as stack:
        work = stack.enter_context(new_folder())
        if side == "pulsar":
            peers = stack.enter_context(Peers(work, benchmark=True))
            yield Pair(side, *(peers.standalone(clusterName=name) for name in CLUSTERS))
        else:
            brokers = {name: stack.enter_context(Broker(work / name)) for name in CLUSTERS}
            yield Pair(side, *(start_oxbow(broker, f"clusterName={name}") for name, broker in brokers.items()))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS)
    parser.add_argument("--sides", nargs="+", choices=SIDES, default=SIDES, help="of drain and delay")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--warmup", type=float, default=30, help="seconds of each part for Pulsar's JIT compiler")
    parser.add_argument("--messages", type=int, default=200_000, help="drain: size of the backlog")
    parser.add_argument("--rate", type=int, default=5000, help="delay: messages per second")
    parser.add_argument("--seconds", type=float, default=6, help="delay: length of one measurement")
    parser.add_argument("--topics", type=int, default=1000, help="idle: number of topics")
    parser.add_argument("--idle-seconds", type=float, default=60, help="idle: length of the measurement")
    args = parser.parse_args()
    bench = Bench(args)
    if set(args.parts) - {"idle"}:
        with contextlib.ExitStack() as stack:
            compare(bench, [stack.enter_context(started(side)) for side in SIDES if side in args.sides])
    if "idle" in args.parts:
        with started("oxbow") as pair:
            idle(bench, pair)
    bench.report()


if __name__ == "__main__":
    main()
