"""An application that emits numbered records on a fixed schedule, and notes when each one reaches its consumer.

The schedule goes on while the clients are stopped, so a record's latency includes the time that it waited for them.
"""

import contextlib
import itertools
import os
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import pulsar
from confluent_kafka import Consumer, Producer
from load import count_losses
from records import DEADLINE, client_config
from waiting import wait_for

RATE = 500  # records per second


def record(number: int) -> bytes:
    return b"%0100d" % number


@contextlib.contextmanager
def repeating(step: Callable[[], None]) -> Iterator[None]:
    """Calls `step` over and over in a thread. Leaving the context raises its exception, if any."""
    stop = threading.Event()

    def run() -> None:
        while not stop.is_set():
            step()

    with ThreadPoolExecutor(1) as pool:
        thread = pool.submit(run)
        try:
            yield
        finally:
            stop.set()
        thread.result()


class Stream:
    """The topic has one partition. Times are seconds since the stream was created.

    Kafka's `producers` take turns, so only the records of each one have an order.
    """

    def __init__(self, topic: str, rate: int = RATE, producers: int = 1) -> None:
        self.producers = producers
        self.offsets: list[tuple[int, int]] = []  # with the number that a Kafka consumer found there
        self.topic, self.rate, self.origin, self.sent = topic, rate, time.monotonic(), 0
        self.arrivals: list[tuple[int, float]] = []
        self.assignments = 0  # that its Kafka consumers have received

    def resume_at(self, number: int) -> None:
        """The topic holds the earlier records already, and this one is due now."""
        self.origin, self.sent = time.monotonic() - number / self.rate, number

    def now(self) -> float:
        return time.monotonic() - self.origin

    def next_record(self) -> bytes:
        time.sleep(max(0, self.sent / self.rate - self.now()))
        self.sent += 1
        return record(self.sent - 1)

    def arrived(self, value: bytes) -> None:
        self.arrivals.append((int(value), self.now()))

    def wait_for_record(self, number: float) -> None:
        wait_for(lambda: self.arrivals and self.arrivals[-1][0] >= number, f"record {number:.0f}", DEADLINE)

    def flow(self, seconds: float) -> None:
        """Waits until the consumer has caught up, and then that long."""
        self.wait_for_record(self.now() * self.rate)
        time.sleep(seconds)

    @contextlib.contextmanager
    def kafka_clients(self, bootstrap: str, **options: object) -> Iterator[None]:
        """Idempotent producers and a consumer group, which commits its offset when it stops."""
        config = client_config(bootstrap, retry_backoff_ms=10, **options) | {"log_level": 0}
        producers = [Producer(config | {"enable.idempotence": True}) for _ in range(self.producers)]
        for producer in producers:
            producer.list_topics(self.topic, DEADLINE)
        group = {"group.id": self.topic, "auto.offset.reset": "earliest", "fetch.error.backoff.ms": 10}

        def receive() -> None:
            if (message := consumer.poll(0.02)) and not message.error():
                self.offsets.append((message.offset(), int(message.value())))
                self.arrived(message.value())

        def send() -> None:
            producer = producers[self.sent % self.producers]
            producer.produce(self.topic, self.next_record())
            producer.poll(0)  # a record takes room in the producer's queue until its receipt has been polled

        def assigned(*_: object) -> None:
            self.assignments += 1

        with contextlib.closing(Consumer(config | group | {"fetch.wait.max.ms": 100})) as consumer:
            consumer.subscribe([self.topic], on_assign=assigned)
            with repeating(receive):
                with repeating(send):
                    yield
                for producer in producers:
                    producer.flush(DEADLINE)
                last = set(range(self.sent)[-self.producers :])
                wait_for(lambda: last <= self.first_arrivals().keys(), "each producer's last record", DEADLINE, 0.05)

    @contextlib.contextmanager
    def pulsar_clients(self, url: str, reader: bool = False) -> Iterator[None]:
        """A producer, and a subscription or a reader. Only a reader resumes at its exact position after a crash."""

        def receive() -> None:
            with contextlib.suppress(pulsar.Timeout):
                if reader:
                    self.arrived(consumer.read_next(20).data())
                else:
                    self.arrived((message := consumer.receive(20)).data())
                    consumer.acknowledge(message)

        log = pulsar.FileLogger(pulsar.LoggerLevel.Error, os.devnull)
        with contextlib.closing(pulsar.Client(url, logger=log)) as client:
            if reader:
                consumer = client.create_reader(self.topic, pulsar.MessageId.earliest)
            else:
                consumer = client.subscribe(self.topic, "stream")
            producer = client.create_producer(self.topic, block_if_queue_full=True, send_timeout_millis=DEADLINE * 1000)
            with repeating(receive):
                with repeating(lambda: producer.send_async(self.next_record(), lambda *_: None)):
                    yield
                self.wait_for_record(self.sent - 1)

    def first_arrivals(self) -> dict[int, float]:
        first: dict[int, float] = {}
        for number, at in self.arrivals:
            first.setdefault(number, at)
        return first

    def faults(self) -> dict[str, int]:
        found = sorted(((n % self.producers, n) for n, _ in self.arrivals), key=lambda pair: pair[0])
        return count_losses(((n % self.producers, n) for n in range(self.sent)), found)._asdict()

    def pause_ms(self, start: float, end: float) -> float:
        """The longest time without a new record that overlaps this period."""
        return 1000 * max(b - a for a, b in itertools.pairwise(self.first_arrivals().values()) if b > start and a < end)
