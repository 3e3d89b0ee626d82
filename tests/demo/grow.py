"""Grows one embedded broker under load into a cluster on a bucket and PostgreSQL, and then kills that broker."""

import contextlib
import sys
from collections.abc import Iterator
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / folder) for folder in ("lib", "interop", "peers", "kafka")]
from cluster import Cluster  # noqa: E402
from local_postgres import start_stores  # noqa: E402
from peers import Peers  # noqa: E402
from presenter import present, show_ctl  # noqa: E402
from records import DEADLINE, create, read  # noqa: E402
from stream import Stream  # noqa: E402
from waiting import wait_for  # noqa: E402

KAFKA_TOPIC, PULSAR_TOPIC = "orders", "payments"
RATE = 100  # records per second, which Pulsar's Python client sustains also on a busy machine
SETTINGS = (
    "brokerDeduplicationEnabled=true",  # Pulsar's counterpart of an idempotent producer
    "kafkaGroupInitialRebalanceDelayMs=0",
)


class Demo:
    def __init__(self, peers: Peers, running: contextlib.ExitStack, rest: float) -> None:
        self.metadata, self.storage = start_stores(peers)
        self.brokers, self.rest = running.enter_context(Cluster(peers.directory, metadata="", storage="")), rest
        for _ in range(3):
            self.brokers.add().reserve_ports()
        self.first, self.second, self.third = self.brokers.members
        self.clients = running.enter_context(contextlib.ExitStack())
        self.streams: dict[str, Stream] = {}
        self.pauses: dict[str, list[float]] = {}

    def flow(self) -> None:
        for stream in self.streams.values():
            stream.flow(self.rest / len(self.streams))

    @contextlib.contextmanager
    def step(self, name: str) -> Iterator[None]:
        print(f"\n== {name}")
        starts = {stream: stream.now() for stream in self.streams.values()}
        yield
        self.flow()
        self.pauses[name] = [stream.pause_ms(start, stream.now()) for stream, start in starts.items()]

    def start(self) -> None:
        print("\n== One broker starts, with everything in its data directory")
        self.first.start(*SETTINGS)
        print(f"Watch it at {self.first.web_url}/console/")
        create(self.first.bootstrap, KAFKA_TOPIC, 1)
        self.first.ctl("topics", "create", PULSAR_TOPIC)
        self.first.ctl("topics", "create-subscription", PULSAR_TOPIC, "--subscription", "audit")
        print(f"A Kafka and a Pulsar application each write and read {RATE} records a second, until the end.")
        print("Their settings also list the addresses of the two brokers that do not run yet.")
        client = self.brokers.client()
        self.streams = {"Kafka": Stream(KAFKA_TOPIC, RATE), "Pulsar": Stream(PULSAR_TOPIC, RATE)}
        # By default, librdkafka's consumer can wait 30 seconds before it asks for a dead leader's successor.
        refresh = {"topic_metadata_refresh_interval_ms": 2000}
        self.clients.enter_context(self.streams["Kafka"].kafka_clients(client.bootstrap, **refresh))
        self.clients.enter_context(self.streams["Pulsar"].pulsar_clients(client.url, reader=True))
        self.flow()

    def grow(self) -> None:
        def releasable() -> bool:
            return self.first.ctl("storage", "safe-to-release", "default", status=None).returncode == 0

        with self.step("Move the messages to the bucket"):
            show_ctl(self.first, f"storage register bucket --uri '{self.storage}'")
            show_ctl(self.first, "storage switch bucket --wait")
            show_ctl(self.first, "storage move-data bucket --wait")
            show_ctl(self.first, "storage cleanup --force")
            wait_for(releasable, "the embedded store is empty", DEADLINE, 0.2)
            show_ctl(self.first, "storage unregister default")
        with self.step("Move the metadata to PostgreSQL"):
            show_ctl(self.first, f"metadata move {self.metadata} --wait", lines=4)
        with self.step("Add two brokers"):
            for broker in (self.second, self.third):
                print(f"$ oxbowd --set metadataStoreUrl={self.metadata} --set storageUrl='{self.storage}' ...")
                broker.start(*SETTINGS, f"metadataStoreUrl={self.metadata}", f"storageUrl={self.storage}")
            show_ctl(self.third, "brokers status", lines=4)

    def crash(self) -> None:
        for topic in (f"{KAFKA_TOPIC}-partition-0", PULSAR_TOPIC):
            self.brokers.move(topic, self.first)  # in case the balancer has given it to a new broker
        assert len(self.first.events("oxbowd.ready")) == 1, "the first broker has restarted itself"
        with self.step("Kill the first broker, which owns both topics"):
            print(f"$ kill -9 {self.first.process.pid}")
            self.first.kill()
            print("The others notice that its process is gone, and take over.")
        show_ctl(self.second, "brokers status", lines=4)

    def verdict(self) -> bool:
        self.clients.close()
        print("\n== The consumers' longest pauses\n" + "".join(f"{name:>10}" for name in self.streams))
        for step, pauses in self.pauses.items():
            print("".join(f"{ms:7.0f} ms" for ms in pauses) + f"  {step}")
        print("\nNo client was restarted.")
        for name, stream in self.streams.items():
            print(f"{name}: {stream.sent} records sent, " + ", ".join(f"{n} {f}" for f, n in stream.faults().items()))
        stored = {
            "Kafka": [message.value() for message in read(self.second.bootstrap, KAFKA_TOPIC)],
            "Pulsar": self.second.ctl("consume", PULSAR_TOPIC, "--subscription", "audit").stdout.split(),
        }
        intact = all(list(map(int, stored[name])) == list(range(stream.sent)) for name, stream in self.streams.items())
        print("Read again from the start: " + ("each record is stored once, in order." if intact else "A LOG DIFFERS."))
        return intact and not any(any(stream.faults().values()) for stream in self.streams.values())


def run(peers: Peers, running: contextlib.ExitStack, rest: float) -> bool:
    demo = Demo(peers, running, rest)
    demo.start()
    demo.grow()
    demo.crash()
    return demo.verdict()


if __name__ == "__main__":
    present("make demo-grow", __doc__, 4, run)
