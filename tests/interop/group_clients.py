"""librdkafka consumers of one group, which together must read every record exactly once."""

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer
from waiting import wait_for

DEADLINE = 120
QUICK = {"reconnect.backoff.max.ms": 200, "retry.backoff.max.ms": 200, "log_level": 0}
PROTOCOLS = {
    "classic": {"heartbeat.interval.ms": 200, "session.timeout.ms": DEADLINE * 1000},
    "consumer": {"group.protocol": "consumer"},
}
COORDINATOR_MOVES = (
    KafkaError.NOT_COORDINATOR,
    KafkaError.COORDINATOR_NOT_AVAILABLE,
    KafkaError.COORDINATOR_LOAD_IN_PROGRESS,
    KafkaError._TRANSPORT,
)


def produce(bootstrap: str, topic: str, partitions: int, count: int, first_ms: int = 0) -> None:
    """Appends `count` numbered records to each partition."""
    producer = Producer({"bootstrap.servers": bootstrap} | QUICK)
    for partition in range(partitions):
        for i in range(count):
            producer.produce(topic, str(i), partition=partition, timestamp=first_ms and first_ms + 1000 * i)
    assert producer.flush(DEADLINE) == 0


class Readers:
    """The group has the name of the topic. Offsets are committed by `read_to` and before partitions are given up."""

    def __init__(self, bootstrap: str, topic: str, partitions: int) -> None:
        self.settings = QUICK | {"bootstrap.servers": bootstrap, "group.id": topic, "auto.offset.reset": "earliest"}
        self.settings["fetch.wait.max.ms"] = 50
        self.settings |= {"debug": "consumer,topic", "log_level": 7}  # a failure shows rebalances and offset resets
        self.topic, self.next = topic, [0] * partitions
        self.consumers: list[Consumer] = []

    def __enter__(self) -> Readers:
        return self

    def __exit__(self, *_: object) -> None:
        for consumer in self.consumers:
            consumer.close()

    def poll(self) -> list[int]:
        """Returns the next offset of each partition."""
        for consumer in self.consumers:
            for record in consumer.consume(1000, 0.02):
                assert not record.error(), record.error()
                offset, expected = record.offset(), self.next[record.partition()]
                assert offset == expected, (
                    f"{'skip' if offset > expected else 'repeat'} in partition {record.partition()}: consumer "
                    f"{self.consumers.index(consumer)} got offset {offset} of epoch {record.leader_epoch()}, expected "
                    f"{expected} of {self.next}; "
                    f"assigned {[[p.partition for p in c.assignment()] for c in self.consumers]}"
                )
                self.next[record.partition()] += 1
        return self.next

    def balanced(self) -> bool:
        self.poll()
        return all(len(c.assignment()) == len(self.next) // len(self.consumers) for c in self.consumers)

    def fetching(self) -> bool:
        self.poll()
        return all(c.get_watermark_offsets(p, cached=True)[1] >= 0 for c in self.consumers for p in c.assignment())

    def add(self, protocol: str) -> None:
        # A rebalance during ListOffsets makes librdkafka reset the offset again 500 ms later, and repeat records.
        wait_for(self.fetching, "a Fetch response for every partition", DEADLINE)
        self.consumers.append(Consumer(self.settings | PROTOCOLS[protocol]))
        self.consumers[-1].subscribe([self.topic])
        wait_for(self.balanced, "equal shares", DEADLINE)

    def remove_oldest(self) -> None:
        self.consumers.pop(0).close()
        wait_for(self.balanced, "equal shares", DEADLINE)

    def committed(self) -> bool:
        for consumer in self.consumers:
            try:
                consumer.commit(asynchronous=False)
            except KafkaException as failure:
                if failure.args[0].code() in COORDINATOR_MOVES:
                    return False
                assert failure.args[0].code() == KafkaError._NO_OFFSET, failure
        return True

    def read_to(self, end: int) -> None:
        wait_for(lambda: set(self.poll()) == {end}, f"offset {end} in every partition", DEADLINE)
        wait_for(self.committed, "the coordinator", DEADLINE)
