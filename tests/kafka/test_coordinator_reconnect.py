"""A librdkafka consumer whose connection to a live coordinator is closed during an offset commit.

The client looks its coordinator up again, on the connection that it fetches from. If the answer takes longer than
retry.backoff.ms, the client fails the commit that it has queued meanwhile, drops the coordinator and starts over.
"""

import contextlib
import threading

import pytest
from confluent_kafka import Consumer
from group_clients import produce
from kafka_server import Kafka
from kafka_variants import KafkaBroker, start
from link import Link
from peers import Peers
from protocol import MESSAGES, Connection
from records import DEADLINE, client_config, create
from toolchain import need
from waiting import wait_for

OFFSET_COMMIT = MESSAGES["OffsetCommitRequest"].api_key
POLL_MS = 2 * DEADLINE * 1000


class Relay(Link):
    """Forwards to the broker at `target_port`. While `armed` is set, the next OffsetCommit closes its connection."""

    framed = True

    def __init__(self, armed):
        self.armed = armed
        super().__init__(0)

    def new_tap(self):
        def tap(frame, reply):
            if not reply and int.from_bytes(frame[4:6]) == OFFSET_COMMIT and self.armed.is_set():
                self.armed.clear()
                return None
            return frame

        return tap


@contextlib.contextmanager
def interrupted_commit(bootstrap, partitions, armed, protocol):
    """Reads a record of each partition of "t", and commits. Yields a condition that holds once the commit succeeds."""
    results = []
    options = {"group_id": protocol, "group_protocol": protocol, "auto_offset_reset": "earliest"}
    options |= {"fetch_wait_max_ms": POLL_MS, "socket_timeout_ms": POLL_MS + 1000, "enable_auto_commit": False}
    config = client_config(bootstrap, on_commit=lambda error, _: results.append(error), **options)

    def succeeded():
        consumer.poll(0.1)
        assert not any(results), results
        return results

    with contextlib.closing(Consumer(config)) as consumer:
        consumer.subscribe(["t"])
        assert {consumer.poll(DEADLINE).partition() for _ in range(partitions)} == set(range(partitions))
        consumer.poll(1)  # by now, the next fetches are waiting
        armed.set()
        consumer.commit(asynchronous=True)
        yield succeeded
        assert not armed.is_set()


@pytest.mark.parametrize("protocol", ["consumer", "classic"])
def test_the_commit_succeeds_while_the_topic_is_idle(new_broker, protocol):
    armed = threading.Event()
    with Relay(armed) as relay:
        new_broker.start(f"kafkaAdvertisedAddress={relay.bootstrap}", "kafkaGroupInitialRebalanceDelayMs=0")
        relay.target_port = new_broker.kafka_port
        create(relay.bootstrap, "t", 1)
        produce(relay.bootstrap, "t", 1, 1)
        with interrupted_commit(relay.bootstrap, 1, armed, protocol) as succeeded:
            wait_for(succeeded, "the commit", DEADLINE / 2)


@contextlib.contextmanager
def two_kafka_brokers(folder, armed):
    """Each is behind a relay, and leads one partition of "t"."""
    need("java", "mvn")
    with Peers(folder) as peers, Relay(armed) as one, Relay(armed) as two:
        first = Kafka(folder / "first", benchmark=False)
        for relay, node in ((one, first), (two, KafkaBroker(folder / "second", first, 1))):
            relay.target_port = node.port
            node.settings["advertised.listeners"] = f"PLAINTEXT://{relay.bootstrap}"
            start(peers, node)
        with Connection(one.bootstrap) as connection:
            wait_for(lambda: len(connection.call("Metadata", 12, topics=[]).brokers) == 2, "both brokers", DEADLINE)
        create(one.bootstrap, "t", 2)
        produce(one.bootstrap, "t", 2, 1)
        yield one.bootstrap


@pytest.mark.soak
def test_on_real_kafka_the_commit_waits_for_the_long_poll(tmp_path):
    """When this fails with a newer librdkafka, that version may no longer need Oxbow's help."""
    armed = threading.Event()
    with (
        two_kafka_brokers(tmp_path, armed) as bootstrap,
        interrupted_commit(bootstrap, 2, armed, "consumer") as succeeded,
    ):
        with pytest.raises(AssertionError, match="not within"):
            wait_for(succeeded, "the commit", 20)
        wait_for(lambda: produce(bootstrap, "t", 2, 1) or succeeded(), "the commit on a busy topic", DEADLINE)
