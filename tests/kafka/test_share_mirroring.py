"""Share groups on mirrored topics."""

import contextlib

from confluent_kafka import ShareConsumer
from cutover import Cutover
from mirroring import Log, until


def test_ready_and_promote_object_to_an_idle_share_group(broker, kafka, topic):
    source, other = Log(kafka, topic).create(), Log(kafka, f"{topic}-other").create()
    with contextlib.closing(ShareConsumer({"bootstrap.servers": kafka.bootstrap, "group.id": topic})) as consumer:
        consumer.subscribe([topic])
        until(lambda: source.write(["done"]) and len(consumer.poll(0.2)), "a delivery")
    source.write(range(5))
    mirror = Cutover(broker).create(kafka)
    mirror.add_and_forward(source)
    mirror.add_and_forward(other)
    problems = mirror.json("ready", "--watch", 0, status=1)["problems"]
    assert [(problem["kind"], problem["topic"]) for problem in problems] == [("shareGroup", topic)]
    assert f"share group '{topic}'" in mirror.refusal(409, "promote", quietMs=0)
    mirror.promote(other)
