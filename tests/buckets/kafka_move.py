"""A move from Kafka to brokers on a bucket, which must work on every metadata store."""

from cutover import Cutover
from mirroring import Log
from producers import PARTITIONS, Application, move
from records import read
from stores import restart_cold


def assert_move_from_kafka(peers, broker, bucket):
    kafka = peers.kafka()
    source = Log(kafka, "orders").create(PARTITIONS).write(range(1000))
    source.commit(500)
    with Application("librdkafka") as application:
        move(Cutover(broker).create(kafka), source, [application], "idempotent")
    kafka.kill()
    restart_cold(broker, bucket)
    copy = Log(broker, source.name)
    application.check(copy)
    assert copy.committed() == 500
    assert [m.value() for m in read(copy.bootstrap, copy.name)[:1000]] == [b"%d" % n for n in range(1000)]
