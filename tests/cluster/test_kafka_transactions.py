"""Kafka transactions and administration on two brokers and BookKeeper."""

from bundle_moves import PARTITIONS, spread
from confluent_kafka import Producer, TopicPartition
from protocol import Connection, Error
from records import DEADLINE, assigned, client_config, read, write
from storage_moves import move, register
from waiting import wait_for


# fault: E21
def test_open_transactions_survive_transfers_a_switch_and_a_kill(brokers, cluster_b):
    first, second = brokers.start(2, "metadataStoreSessionTimeoutMillis=6000")
    bootstrap = f"{first.bootstrap},{second.bootstrap}"
    with Connection(first.bootstrap) as connection:
        connection.create_topic("t", PARTITIONS)
    register(first, "b", cluster_b.uri)
    producer = Producer(client_config(bootstrap, transactional_id="id", transaction_timeout_ms=600000))
    producer.init_transactions(DEADLINE)
    rounds = [
        (lambda: spread(brokers, "t", [first, second]), producer.commit_transaction),
        (lambda: spread(brokers, "t", [second, first]), producer.abort_transaction),
        (lambda: move(first, "b"), producer.commit_transaction),
        (first.kill, producer.commit_transaction),
    ]
    offsets = []
    with assigned(bootstrap, "t", 0, group_id="group") as consumer:
        for number, (disturb, end) in enumerate(rounds):
            producer.begin_transaction()
            for partition in range(PARTITIONS):
                producer.produce("t", str(number), partition=partition)
            position = [TopicPartition("t", 0, number)]
            producer.send_offsets_to_transaction(position, consumer.consumer_group_metadata(), DEADLINE)
            assert producer.flush(DEADLINE) == 0
            disturb()
            end(DEADLINE)
            offsets.append(consumer.committed([TopicPartition("t", 0)], DEADLINE)[0].offset)
    assert offsets == [0, 0, 2, 3]
    Producer(client_config(second.bootstrap, transactional_id="id")).init_transactions(DEADLINE)  # awaits the markers
    found = sorted((m.partition(), m.offset(), int(m.value())) for m in read(second.bootstrap, "t", PARTITIONS))
    assert found == [(partition, 2 * number, number) for partition in range(PARTITIONS) for number in (0, 2, 3)]


def test_any_broker_administers_any_topic(brokers):
    first, second = brokers.start(2)
    with Connection(first.bootstrap) as a, Connection(second.bootstrap) as b:
        assert a.create_topic("t", PARTITIONS) == b.metadata("t").topic_id
        spread(brokers, "t", [first, second])
        wait_for(lambda: a.call("Metadata", 12, topics=None) == b.call("Metadata", 12, topics=None), "one view", 60)
        assert len({partition.leader_id for partition in a.metadata("t").partitions}) == 2
        write(first.bootstrap, "t", [{"value": b"old"}])
        more = {"name": "t", "count": 9, "assignments": None}
        assert a.call("CreatePartitions", 3, topics=[more]).results[0].error_code == Error.NONE
        wait_for(lambda: len(b.metadata("t").partitions) == 9, "the new partition on the other broker", 60)
        assert b.call("DeleteTopics", 5, topic_names=["t"]).responses[0].error_code == Error.NONE
        new_id = a.create_topic("t")
        wait_for(lambda: b.metadata("t").topic_id == new_id, "the new topic on the other broker", 60)
    assert read(second.bootstrap, "t") == []
