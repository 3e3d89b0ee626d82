"""Three brokers on a bucket forward to a real Kafka that is 30 ms away, and are drained in turn."""

import contextlib
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from cluster import Cluster
from confluent_kafka import Producer
from cutover import Cutover
from mirroring import Log, until
from producers import PARTITIONS, Application
from records import DEADLINE, read

pytestmark = pytest.mark.soak


def produce_with_defaults(copy, stop):
    """librdkafka's producer is not idempotent by default. Returns how many records it has sent."""
    errors, producer = [], Producer({"bootstrap.servers": copy.bootstrap})
    for n in itertools.takewhile(lambda _: not stop.wait(0.01), itertools.count()):
        producer.produce(copy.name, str(n), "default", n % PARTITIONS, lambda error, _: errors.append(error))
    assert producer.flush(DEADLINE) == 0 and not any(errors)
    return len(errors)


def keep_restarting(application, copy, stop):
    while not stop.is_set():
        application.stop()
        application.start(copy)
    application.stop()


def test_drains_neither_drop_nor_repeat_a_forwarded_record(kafka, topic, tmp_path):
    with Cluster(tmp_path, delays={"source": 0.03}) as cluster, Application("java") as java:
        first, *_ = brokers = cluster.start(3)
        mirror, source = Cutover(first).create(cluster.source(kafka)), Log(kafka, topic).create(PARTITIONS)
        java.start(copy := mirror.add_and_forward(source))
        with ThreadPoolExecutor() as pool, contextlib.ExitStack() as running:
            running.callback((stop := threading.Event()).set)
            sent, restarts = (
                pool.submit(produce_with_defaults, copy, stop),
                pool.submit(keep_restarting, java, copy, stop),
            )
            for broker in brokers * 2:
                starts = len(java.closed)
                until(lambda starts=starts: len(java.closed) > starts + 1 or restarts.done(), "new producers")
                first.ctl("brokers", "drain", broker.id, "--wait")
                first.ctl("brokers", "undrain", broker.id)
        restarts.result()
        messages = read(source.bootstrap, topic, PARTITIONS)
        java.check(source, messages)
        numbers = [int(m.value()) for m in messages if m.key() == b"default"]
        assert len(numbers) == len(set(numbers)) == sent.result() > 0
        assert mirror.promote(copy, quietMs=600_000)["promoted"]
