"""The cost of TLS and tokens, beside a Pulsar standalone with the same settings and an RSA-2048 certificate.

scripts/bench over_tls [--rounds 2] [--seconds 3] [--clients 1000]
"""

import argparse
import contextlib
import math
import os
import resource
import statistics
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from beside_pulsar import Bench, Side  # also puts tests/lib, tests/interop and tests/peers on the path

# isort: split
import secured
from binaries import BUILD
from certificates import Authority
from oxbowd import Broker
from peers import Peers
from ports import free_port
from rawpulsar import Connection
from tls_broker import ROOT_TOKEN, TlsBroker

DIALERS = 50
WARMUP_SECONDS = 2  # of Bench.publish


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

    def measure(self, oxbow: Side, plain: Side, pulsar: Side) -> None:
        self.publish(pulsar, 1, 1, 0, seconds=10)  # for its JIT compiler
        for what, batch in (("unbatched", 1), ("batched", 1000)):
            got = self.turns(what, [oxbow, plain, pulsar], lambda side, size=batch: self.publish(side, size, 1, 0))
            for other, least in (("pulsar", 2.0), ("plain", 0.7)):
                ratio = got["oxbow"]["rate"] / (got[other]["rate"] or math.nan)
                sides = [f"{name} {got[name]['rate']:.0f}/s, {got[name]['us']:.1f} us CPU" for name in ("oxbow", other)]
                self.row(f"{what} rate / {other}", f">= {least}", f"{ratio:.2f}", ratio >= least, "; ".join(sides))
        got = self.turns("reconnects", [oxbow, pulsar], self.storm)
        ratio = got["oxbow"]["p99"] / (got["pulsar"]["p99"] or math.nan)
        sides = [f"{name} {one['p99']:.1f} ms, all back in {one['wave']:.1f} s" for name, one in got.items()]
        self.row(
            f"p99 while {self.args.clients} reconnect / pulsar", "<= 1", f"{ratio:.2f}", ratio <= 1, "; ".join(sides)
        )


def tls_side(name: str, port: int, pid: int) -> Side:
    side = Side(name, port, pid)
    side.url = f"pulsar+ssl://127.0.0.1:{port}"
    return side


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--seconds", type=float, default=3)
    parser.add_argument("--clients", type=int, default=1000)
    parser.set_defaults(build=BUILD)
    args = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=os.environ.get("TMPDIR", "/var/tmp"))))
        authority, port = Authority(folder / "authority", rsa=True), free_port()
        oxbow = stack.enter_context(TlsBroker(folder / "secure", authority)).start("logLevel=info")
        plain = stack.enter_context(Broker(folder / "plain")).start("logLevel=info")
        settings = secured.SETTINGS | secured.BROKER_LOGIN | authority.broker_settings()
        settings |= {"brokerServicePortTls": port, "anonymousUserRole": "root"}  # the readiness probe has no token
        pulsar = stack.enter_context(Peers(folder, benchmark=True)).standalone(**settings)
        bench = SecureBench(args, authority)
        bench.measure(
            tls_side("oxbow", oxbow.port, oxbow.process.pid),
            Side("plain", plain.port, plain.process.pid),
            tls_side("pulsar", port, pulsar.process.pid),
        )
    bench.report()


if __name__ == "__main__":
    main()
