"""Takes one running stream through all three moves: from Kafka to Oxbow, to another broker, and to other bookies."""

import argparse
import contextlib
import shlex
import signal
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / folder) for folder in ("lib", "interop", "peers", "kafka", "cluster", "../tools")]
from brokers import Brokers  # noqa: E402
from jvm import PeerError  # noqa: E402
from mirroring import Log, until  # noqa: E402
from peers import Peers  # noqa: E402
from records import read  # noqa: E402
from stream import RATE, Stream  # noqa: E402

TOPIC = "orders"


class Demo:
    def __init__(self, peers: Peers, running: contextlib.ExitStack, rest: float) -> None:
        zookeeper = peers.zookeeper()
        self.old_bookies = peers.bookkeeper(zookeeper, "old", 2)
        stores = (
            f"metadataStoreUrl=zk:{zookeeper.address}/oxbow",
            f"bookkeeperMetadataServiceUri={self.old_bookies.uri}",
        )
        self.brokers = running.enter_context(Brokers(peers.directory, *stores, "loadBalancerSheddingEnabled=false"))
        self.first, self.second = self.brokers.start(2, "kafkaGroupInitialRebalanceDelayMs=0")
        print(f"Watch the moves at {self.first.web_url}/console/\n\n== Starting Kafka and a second bookie cluster")
        self.new_bookies, self.kafka = peers.bookkeeper(zookeeper, "new", 2), peers.kafka()
        Log(self.kafka, TOPIC).create()
        self.stream, self.rest = Stream(TOPIC), rest
        self.clients = running.enter_context(contextlib.ExitStack())
        self.pauses: dict[str, float] = {}

    def ctl(self, command: str) -> None:
        print(f"$ oxbowctl {command}")
        done = self.first.ctl(*shlex.split(command), status=None)
        print(" ", *done.stdout.splitlines()[-1:])
        if done.returncode:
            sys.exit(done.stderr)

    @contextlib.contextmanager
    def move(self, name: str) -> Iterator[None]:
        print(f"\n== {name}")
        start = self.stream.now()
        yield
        self.stream.flow(self.rest)
        self.pauses[name] = self.stream.pause_ms(start, self.stream.now())

    def leave_kafka(self) -> None:
        print(f"== A producer and a consumer group run on Kafka, at {RATE} records a second")
        self.clients.enter_context(self.stream.kafka_clients(self.kafka.bootstrap))
        self.stream.flow(self.rest)
        with self.move("Mirror the topic from Kafka"):
            self.ctl(f"mirrors create kafka --bootstrap-servers {self.kafka.bootstrap}")
            self.ctl(f"mirrors add kafka --topics {TOPIC} --wait")
        with self.move("Fail over, restarting the clients with Oxbow's address"):
            self.clients.close()
            until(
                lambda: self.first.ctl("mirrors", "ready", "kafka", status=None).returncode == 0,
                "the mirror has caught up",
            )
            self.ctl(f"mirrors remove kafka --topics {TOPIC} --wait")
            self.clients.enter_context(self.stream.kafka_clients(f"{self.first.bootstrap},{self.second.bootstrap}"))
        self.kafka.kill()
        print("Kafka has been killed.")

    def drain(self) -> None:
        with self.move("Drain the broker that owns the topic"):
            self.ctl(f"brokers drain {self.brokers.owner(f'{TOPIC}-partition-0').id} --wait")

    def switch(self) -> None:
        with self.move("Switch to another bookie cluster"):
            self.ctl(f"bookie-clusters register new --metadata-service-uri {self.new_bookies.uri}")
            self.ctl("bookie-clusters switch new --wait")
            self.ctl("bookie-clusters move-data new --wait")
            self.ctl("bookie-clusters cleanup --force")
            until(
                lambda: self.first.ctl("bookie-clusters", "safe-to-release", "default", status=None).returncode == 0,
                "release",
            )
            self.old_bookies.kill()
            print("The old bookies have been killed.")

    def verdict(self) -> bool:
        self.clients.close()
        stored = [(message.offset(), int(message.value())) for message in read(self.first.bootstrap, TOPIC)]
        intact, faults = stored == list(enumerate(range(self.stream.sent))), self.stream.faults()
        print("\n== The consumer's longest pause")
        for name, ms in self.pauses.items():
            print(f"{ms:7.0f} ms  {name}")
        print(f"\n{self.stream.sent} records sent: " + ", ".join(f"{n} {fault}" for fault, n in faults.items()))
        print("Read again from the start: " + ("every record is at its offset." if intact else "THE LOG DIFFERS."))
        return intact and not any(faults.values())


def main() -> int:
    parser = argparse.ArgumentParser(prog="make demo-all", description=__doc__)
    parser.add_argument("--rest", type=float, default=8, help="seconds between the moves (default: 8)")
    rest = parser.parse_args().rest
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    with contextlib.ExitStack() as running:
        folder = Path(running.enter_context(tempfile.TemporaryDirectory(prefix="oxbow-demo-")))
        demo = Demo(running.enter_context(Peers(folder)), running, rest)
        demo.leave_kafka()
        demo.drain()
        demo.switch()
        return 0 if demo.verdict() else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
    except PeerError as error:
        sys.exit(f"make demo-all: {error}")
