"""A topic that has failed over from a real Kafka, and follows it again."""

import pytest
from confluent_kafka import KafkaException, Producer
from mirroring import Log, Mirror, converge
from records import DEADLINE, client_config, read


def begin(log, name):
    producer = Producer(client_config(log.bootstrap, transactional_id=name, transaction_timeout_ms=600_000))
    producer.init_transactions(DEADLINE)
    producer.begin_transaction()
    producer.produce(log.name, "late")
    assert producer.flush(DEADLINE) == 0
    return producer


def test_a_commit_after_add_with_truncate_fails(new_broker, kafka, topic):
    source, broker = Log(kafka, topic).create().write(["copied"]), new_broker.start()
    mirror = Mirror(broker).create(source)
    copy = mirror.add(source)
    mirror.fail_over()
    other = Log(broker, f"{topic}.other").create()
    late, unrelated = begin(copy, "late"), begin(other, "unrelated")
    mirror.ctl("add", "--topics", topic, "--truncate")
    with pytest.raises(KafkaException, match="fenced"):
        late.commit_transaction(DEADLINE)
    unrelated.commit_transaction(DEADLINE)
    mirror.wait(source, divergentRecords=1, lag=0)
    converge(source.write(["next"]), copy)
    assert [message.value() for message in read(copy.bootstrap, topic)] == [b"copied", b"next"]
    begin(other, "late").commit_transaction(DEADLINE)  # the abort has ended, so the id is free again
