"""Batches that must not be stored or acknowledged: a reused sequence number, and several bad records."""

import struct
import threading
import time

import pytest
from confluent_kafka import KafkaException, Producer
from link import Link
from protocol import Connection, Error, varint
from records import DEADLINE, client_config, read
from rest import topic_path
from transactor import crc32c
from waiting import wait_for

PRODUCE = 0
NOW = int(time.time() * 1000)
TOMORROW = NOW + 86_400_000


class LossyProxy(Link):
    """Forwards requests to a broker. Once `armed`, it closes a connection instead of passing on the next response to
    Produce. `reconnected` is set by the first connection after that."""

    framed = True

    def __init__(self, broker):
        self.armed, self.has_cut, self.reconnected = False, False, threading.Event()
        super().__init__(lambda: broker.kafka_port)

    def new_tap(self):
        doomed = False
        if self.has_cut:
            self.reconnected.set()

        def tap(frame, reply):
            nonlocal doomed
            if reply and doomed:
                self.has_cut = True
                return None
            if not reply and self.armed and int.from_bytes(frame[4:6]) == PRODUCE:
                self.armed, doomed = False, True
            return frame

        return tap


def end_offset(broker, isolation):
    topics = [{"name": "t", "partitions": [{"partition_index": 0, "timestamp": -1}]}]
    with Connection(broker.bootstrap) as connection:
        response = connection.call("ListOffsets", 2, replica_id=-1, isolation_level=isolation, topics=topics)
    return response.topics[0].partitions[0].offset


def commit(producer, value):
    """What a correct application does: it repeats a transaction that has to be aborted."""
    for _ in range(2):
        producer.begin_transaction()
        producer.produce("t", value, partition=0)
        try:
            producer.commit_transaction(DEADLINE)
        except KafkaException as failure:
            assert failure.args[0].txn_requires_abort(), failure
            producer.abort_transaction(DEADLINE)
        else:
            return
    pytest.fail("the second attempt was refused too")


@pytest.mark.parametrize(
    ("lost", "event"), [(1, None), pytest.param(1, "kill", marks=pytest.mark.soak), (2, "unload")], ids=str
)
def test_a_transaction_after_a_lost_response_is_complete(new_broker, lost, event):
    """librdkafka takes back the sequence numbers of the records that an abort removes from its queue."""
    with LossyProxy(new_broker) as proxy:
        broker = new_broker.start(*new_broker.settings, f"kafkaAdvertisedAddress={proxy.address}")
        with Connection(broker.bootstrap) as connection:
            connection.create_topic("t")
        options = {"linger_ms": 100, "retry_backoff_ms": 1000}  # the abort comes before the batch is sent again
        producer = Producer(client_config(proxy.address, transactional_id="id", **options))
        producer.init_transactions(DEADLINE)
        commit(producer, "first")
        proxy.armed = True
        producer.begin_transaction()
        for _ in range(lost):
            producer.produce("t", "aborted", partition=0)
        assert proxy.reconnected.wait(DEADLINE)
        producer.abort_transaction(DEADLINE)
        wait_for(lambda: end_offset(broker, 1) == end_offset(broker, 0), "the abort marker", DEADLINE)
        if event == "kill":
            broker.restart("kill")
        elif event == "unload":
            assert broker.rest("PUT", topic_path("t") + "/unload").status == 204
        commit(producer, "second")
        wait_for(lambda: end_offset(broker, 1) == end_offset(broker, 0), "the commit marker", DEADLINE)
        assert [m.value() for m in read(proxy.address, "t")] == [b"first", b"second"]


def batch(records):
    """Each record is a key, which may be None, and a timestamp."""
    encoded = b""
    for index, (key, timestamp) in enumerate(records):
        fields = b"\0" + varint(2 * (timestamp - NOW)) + varint(2 * index)
        fields += (b"\1" if key is None else varint(2 * len(key)) + key) + b"\0\0"
        encoded += varint(2 * len(fields)) + fields
    newest = max(timestamp for _, timestamp in records)
    body = struct.pack(">hiqqqhii", 0, len(records) - 1, NOW, newest, -1, -1, -1, len(records)) + encoded
    return struct.pack(">qiibI", 0, len(body) + 9, -1, 2, crc32c(body)) + body


def refusals(connection, topic, *batches):
    """Sends one batch to each partition, and returns their error codes and the indexes of their record errors."""
    data = [{"name": topic, "partition_data": [{"index": i, "records": batch(b)} for i, b in enumerate(batches)]}]

    def attempt():
        results = connection.call("Produce", 12, acks=-1, timeout_ms=60000, topic_data=data).responses[0]
        return results.partition_responses[0].error_code != Error.NOT_LEADER_OR_FOLLOWER and results

    results = wait_for(attempt, "a leader").partition_responses
    assert all(error.batch_index_error_message for result in results for error in result.record_errors)
    texts = {result.error_message for result in results if result.error_code == Error.INVALID_TIMESTAMP}
    assert texts <= {"One or more records have been rejected due to invalid timestamp"}
    return [(result.error_code, [error.batch_index for error in result.record_errors]) for result in results]


@pytest.mark.parametrize(
    ("records", "expected"),
    [
        ([(None, NOW), (b"k", NOW), (None, NOW)], (Error.INVALID_RECORD, [0, 2])),
        ([(b"k", NOW), (b"k", TOMORROW), (b"k", TOMORROW)], (Error.INVALID_TIMESTAMP, [1, 2])),
        ([(None, NOW), (b"k", TOMORROW), (None, NOW)], (Error.INVALID_TIMESTAMP, [0, 1, 2])),
        ([(b"k", NOW), (None, TOMORROW)], (Error.INVALID_RECORD, [1])),
    ],
    ids=["keys", "timestamps", "both", "both in one record"],
)
def test_every_bad_record_is_reported(connection, topic, records, expected):
    connection.create_topic(topic, 1, {"cleanup.policy": "compact"})
    assert refusals(connection, topic, records) == [expected]


def test_a_response_lists_at_most_10000_bad_records_and_one_for_each_further_batch(shared_broker, topic):
    with Connection(shared_broker.bootstrap) as connection:
        connection.create_topic(topic, 2, {"cleanup.policy": "compact"})
        results = refusals(connection, topic, *[[(None, NOW)] * 10001] * 2)
    assert sorted(results) == [(Error.INVALID_RECORD, [0]), (Error.INVALID_RECORD, list(range(10000)))]
