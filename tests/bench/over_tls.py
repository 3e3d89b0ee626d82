"""The cost of TLS and tokens, beside a Pulsar standalone with the same settings and an RSA-2048 certificate.

publish     throughput without consumers, also beside the side "plain", which is an Oxbow with neither
reconnects  publish p99 while many clients log in again
production  48 producers send JSON of 100 to 500 bytes with 1,000 keys to 12 topics, in batches of one key, compressed
            with lz4. Each topic has three Key_Shared subscriptions of four consumers. key_shared.c has the clients.

Oxbow and Pulsar have only the settings that turn TLS and tokens on.
"""

import argparse
import contextlib
import json
import os
import resource
import statistics
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from beside_pulsar import (
    Bench,
    Results,
    Side,
    cpu_seconds,
)  # also puts tests/lib, tests/interop and tests/peers on the path

# isort: split
import secured
from binaries import BUILD
from certificates import Authority
from oxbowd import Broker
from peers import Peers
from ports import free_port
from rawpulsar import Connection
from rest import topic_path
from setups import new_folder, start_oxbow
from tls_broker import ROOT_TOKEN, TlsBroker

DIALERS = 50
WARMUP_SECONDS = 2  # of Bench.publish
BATCHES_IN_FLIGHT = 20  # of each producer of the part production


class SecureBench(Bench):
    def __init__(self, args: argparse.Namespace, authority: Authority) -> None:
        super().__init__(args, lambda: sys.exit("Pulsar failed; run the benchmark again"))
        self.authority = authority

    def bench(self, mode: str, side: Side, *options: object) -> Any:
        login = ("--tls-trust-cert-path", self.authority.certificate, "--token", ROOT_TOKEN)
        return super().bench(mode, side, *options, *(login if "+ssl" in side.url else ()))

    def reconnect(self, side: Side, stop: threading.Event) -> list[float]:
        """Logs all clients in and drops them, until `stop`. Returns the seconds that each wave took."""
        context = self.authority.client_context()

        def log_in(_: int) -> Connection:
            client = Connection("127.0.0.1", int(side.url.rsplit(":", 1)[1]), 60)
            client.socket = context.wrap_socket(client.socket, server_hostname="localhost")
            assert client.connect(auth_method_name="token", auth_data=ROOT_TOKEN.encode()).name == "connected"
            return client

        waves = []
        time.sleep(WARMUP_SECONDS)
        # The clients stand in for other machines, so they must not take the CPU from the broker or the producer.
        with ThreadPoolExecutor(DIALERS, initializer=os.nice, initargs=(19,)) as pool:
            while not waves or not stop.is_set():
                began = time.monotonic()
                for client in list(pool.map(log_in, range(self.args.clients))):
                    client.close()
                waves.append(time.monotonic() - began)
        return waves

    def storm(self, side: Side) -> dict[str, float]:
        stop = threading.Event()
        with ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
            stack.callback(stop.set)
            waves = pool.submit(self.reconnect, side, stop)
            p99 = self.publish(side, 1, 1, 0, rate=1000)["p99"]
        return {"p99": p99, "wave": statistics.median(waves.result())}

    def share_keys(self, side: Side, batch: int, seconds: float) -> Results:
        """The measurement lasts from the last login until all subscriptions have received everything."""
        options = {"url": side.url, "trust": self.authority.certificate, "token": ROOT_TOKEN, "prefix": side.topic()}
        options |= {"records": batch, "window": BATCHES_IN_FLIGHT, "ms": round(seconds * 1000)}
        command = [BUILD / "oxbow-bench-key-shared", *(f"{name}={value}" for name, value in options.items())]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as clients:
            assert clients.stdout.readline(), f"the clients did not start with {side.name}"
            before = cpu_seconds(side.pid)
            counts = clients.stdout.readline()
            used = cpu_seconds(side.pid) - before
        assert counts, f"the clients have failed with {side.name}"
        got = json.loads(counts)
        rates = {"rate": got["messages"] / got["seconds"], "MB/s": got["bytes"] / 1e6 / got["seconds"]}
        return rates | {"us": used / got["messages"] * 1e6}

    def production(self, oxbow: Side, _: Side, pulsar: Side) -> None:
        for batch in 3, 100:
            what = f"Key_Shared, batches of {batch}"
            self.share_keys(pulsar, batch, self.args.warmup)
            pulsar.delete_topics()
            got = self.turns(what, [oxbow, pulsar], partial(self.share_keys, batch=batch, seconds=self.args.seconds))
            self.ratio(f"{what}: messages/s", got, "rate", least=3)
            self.ratio(f"{what}: compressed MB/s", got, "MB/s")
            self.ratio(f"{what}: broker CPU, us/message", got, "us")

    def throughput(self, oxbow: Side, plain: Side, pulsar: Side) -> None:
        for what, batch in (("unbatched", 1), ("batched", 1000)):
            got = self.turns(what, [oxbow, plain, pulsar], lambda side, size=batch: self.publish(side, size, 1, 0))
            for other, least in (("pulsar", 2.0), ("plain", 0.7)):
                pair = {name: got[name] for name in ("oxbow", other)}
                self.ratio(f"{what}, against {other}: messages/s", pair, "rate", least=least)
                self.ratio(f"{what}, against {other}: broker CPU, us/message", pair, "us")

    def reconnects(self, oxbow: Side, _: Side, pulsar: Side) -> None:
        got = self.turns("reconnects", [oxbow, pulsar], self.storm)
        self.ratio(f"p99 while {self.args.clients} clients reconnect, ms", got, "p99", most=1)
        self.ratio("all of them are back after, s", got, "wave")


class OxbowSide(Side):
    """Its topics are deleted through the broker's own client, which has the certificate and the token."""

    def __init__(self, name: str, broker: Broker) -> None:
        super().__init__(name, broker.port, broker.process.pid)
        self.broker, self.url = broker, broker.url.replace("localhost", "127.0.0.1")

    def delete_topics(self) -> None:
        for topic in self.broker.must("GET", "persistent/public/default").json():
            if "/bench-" in topic:
                self.broker.must("DELETE", f"{topic_path(topic)}?force=true")


def main() -> None:
    parts = {
        "publish": SecureBench.throughput,
        "reconnects": SecureBench.reconnects,
        "production": SecureBench.production,
    }
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=parts, default=list(parts))
    parser.add_argument("--warmup", type=float, default=30, help="seconds of each load for Pulsar's JIT compiler")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=3)
    parser.add_argument("--clients", type=int, default=1000)
    args = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(new_folder())
        authority, port = Authority(folder / "authority", rsa=True), free_port()
        oxbow = start_oxbow(stack.enter_context(TlsBroker(folder / "secure", authority)))
        plain = start_oxbow(stack.enter_context(Broker(folder / "plain")))
        settings = secured.SETTINGS | secured.BROKER_LOGIN | authority.broker_settings()
        settings |= {"brokerServicePortTls": port, "anonymousUserRole": "root"}  # the readiness probe has no token
        pulsar = stack.enter_context(Peers(folder, benchmark=True)).standalone(**settings)
        peer = Side("pulsar", port, pulsar.process.pid, pulsar.web_url)
        peer.url = f"pulsar+ssl://127.0.0.1:{port}"
        bench = SecureBench(args, authority)
        if args.parts != ["production"]:  # which has its own warm-up
            bench.publish(peer, 1, 1, 0, seconds=args.warmup)
        for part in args.parts:
            parts[part](bench, OxbowSide("oxbow", oxbow), OxbowSide("plain", plain), peer)
    bench.report()


if __name__ == "__main__":
    main()
