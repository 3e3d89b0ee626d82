"""Pulsar's transactions as stored from 0.4.0 on. One has committed, one has aborted, and one is still open.

Each has acknowledged the message of SOURCE that names its state, and has sent the same text to SINK.
"""

from mirroring import until
from raw_transactions import ABORT, COMMIT, TransactionalClient
from release_pulsar import call, connect, read_all
from rest import topic_path

SOURCE, SINK = (f"persistent://public/default/{name}" for name in ("requests", "replies"))
ENDS = {b"committed": COMMIT, b"aborted": ABORT, b"open": None}
CENTURY_MS = 100 * 365 * 86_400_000
ANSWERS = [
    *("coordinators", "coordinatorStats?coordinatorId=0", "transactionBufferStats/public/default/replies"),
    "pendingAckStats/public/default/requests/s",
]


def receive(client, count):
    client.must("subscribe", topic=SOURCE, subscription="s", sub_type=1, consumer_id=1)
    client.send("flow", consumer_id=1, message_permits=count)
    return [client.expect("message") for _ in range(count)]


def fill(broker):
    for topic in (SOURCE, SINK):
        call(broker, "PUT", f"{topic_path(topic)}/subscription/s")
    broker.ctl("produce", SINK, stdin="before\n")
    with connect(broker) as client:
        producer = client.create_producer(SOURCE)
        for text in (*ENDS, b"untouched"):
            producer.send(text)
    with TransactionalClient(broker, SINK) as client:
        for message in receive(client, len(ENDS)):
            transaction = client.begin_with("key", message.payload, CENTURY_MS)
            client.must("add_subscription_to_txn", subscription=[{"topic": SOURCE, "subscription": "s"}], **transaction)
            client.must("ack", consumer_id=1, ack_type=0, message_id=[message["message_id"]], **transaction)
            if ENDS[message.payload] is not None:
                client.end(transaction, ENDS[message.payload])
    broker.ctl("produce", SINK, stdin="after\n")


def assert_whole(broker, resumed):
    with connect(broker) as client:
        visible = [message.data() for message in read_all(client, SINK)]
    assert visible == [b"before", b"committed", *([b"open", b"after"] if resumed else [])]
    with TransactionalClient(broker, SINK) as client:
        assert [message.payload for message in receive(client, 2)] == [b"aborted", b"untouched"]
    assert broker.stats(SOURCE)["subscriptions"]["s"]["msgBacklog"] == (2 if resumed else 3)


def resume(broker):
    (name,) = broker.http("GET", "/admin/v3/transactions/slowTransactions/0?coordinatorId=0").ok().json()
    most, least = map(int, name.strip("()").split(","))
    with TransactionalClient(broker, SINK) as client:
        client.end({"txnid_most_bits": most, "txnid_least_bits": least}, COMMIT)
        later = client.begin_with("key", b"aborted later")
        assert later["txnid_least_bits"] > least
        client.end(later, ABORT)
    until(lambda: broker.stats(SOURCE)["subscriptions"]["s"]["msgBacklog"] == 2, "the commit")
