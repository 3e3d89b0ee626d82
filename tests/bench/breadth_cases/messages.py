"""One Pulsar topic with a large backlog, many acknowledgement holes, delayed messages, keys or transactions."""

import time

import bulk
from rawpulsar import command, frame, full, message_part

from .pulsar_topics import subscribe
from .scene import Limit, Scene
from .session import Session, until

TOPIC = full("orders")
AUDIT = {"topic": TOPIC, "subscription": "audit"}
ACKS = 20
ONE_LEDGER = ("managedLedgerMaxEntriesPerLedger=1000000000",)  # so that ids need no list of ledgers

backlog = Scene("messages", 100_000, peer="pulsar", settings=ONE_LEDGER)
holes = Scene("holes", 100_000, peer="pulsar", settings=ONE_LEDGER)
delayed = Scene("delayed-messages", 20_000, peer="pulsar")
keys = Scene("pulsar-keys", 50_000, peer="pulsar", settings=("undoGraceSeconds=0", "undoGraceSecondsOnBucket=0"))
transactions = Scene("pulsar-transactions", 600, peer="pulsar", settings=("transactionCoordinatorEnabled=true",))


def create(session: Session, name: str = "orders") -> None:
    session.rest("PUT", f"persistent/public/default/{name}/subscription/audit")


def receive(session: Session, count: int, topic: str = TOPIC, **options: object) -> None:
    """A new consumer gets that many entries, and leaves without acknowledging them."""
    with session.connect_pulsar() as consumer:
        assert consumer.ask("subscribe", request_id=1, **subscribe(0, topic) | options).name == "success"
        consumer.send("flow", consumer_id=0, message_permits=count)
        bulk.skip_frames(consumer, count - 1)
        consumer.expect("message")
        assert consumer.ask("close_consumer", consumer_id=0, request_id=2).name == "success"


def send_all(session: Session, topic: str, metadata: list[dict[str, object]]) -> None:
    """Each message has its own metadata and sequence id. They have no checksums, which take too long in Python."""
    with session.connect_pulsar() as producer:
        assert not producer.ask("producer", topic=topic, producer_id=0, producer_name="raw", request_id=1).error()
        for first in range(0, len(metadata), bulk.WINDOW):
            window = list(enumerate(metadata[first : first + bulk.WINDOW], first))
            parts = ((i, message_part(bytes(100), checksum=False, sequence_id=i, **own)) for i, own in window)
            producer.send_bytes(
                b"".join(frame(command("send", producer_id=0, sequence_id=i), part) for i, part in parts)
            )
            bulk.skip_frames(producer, len(window) - 1)
            producer.expect("send_receipt")


@backlog.case("SEND", "SEND", "each once")
def publish(session: Session) -> None:
    create(session)
    bulk.publish(session.server.port, TOPIC, session.n // 2, bytes(100))
    session.values["time"] = int(time.time() * 1000)
    session.values["ledger"] = bulk.publish(session.server.port, TOPIC, session.n - session.n // 2, bytes(100))


@backlog.case("FLOW through the backlog", "FLOW", "each")
def consume(session: Session) -> None:
    receive(session, session.n, sub_type=0)


@backlog.case("REDELIVER_UNACKNOWLEDGED_MESSAGES", "REDELIVER_UNACKNOWLEDGED_MESSAGES")
def redeliver(session: Session) -> int:
    count = session.n // 25  # at the larger size, nearly as many as a consumer may leave unacknowledged
    with session.connect_pulsar() as consumer:
        assert consumer.ask("subscribe", request_id=1, **subscribe(0, TOPIC)).name == "success"
        for _ in range(2):
            consumer.send("flow", consumer_id=0, message_permits=count)
            bulk.skip_frames(consumer, count - 1)
            last = consumer.expect("message")
            consumer.send("redeliver", consumer_id=0)
        assert last["redelivery_count"]
    return count


@backlog.case("SEEK by time", "SEEK")
def seek(session: Session) -> None:
    session.pulsar("subscribe", **subscribe(session.i, TOPIC, f"seeking-{session.i}"))
    session.pulsar("seek", consumer_id=session.i, message_publish_time=session.values["time"])


@backlog.case(
    "preview and apply a skip", "oxbowctl topics apply-cursor, POST {topic}/subscription/{subscription}/apply-preview"
)
def apply_preview(session: Session) -> None:
    plan = session.rest("GET", "{topic}/subscription/audit/skip-preview/next").json()["plan"]
    session.ctl(f"oxbowctl topics apply-cursor orders -s audit --plan {plan}")


backlog.calls(r"""
    GET {topic}/ledger/{ledger}/entry/5
    GET {topic}/subscription/audit/position/$half
    GET {topic}/examinemessage?initialPosition=earliest&messagePosition=$half
    GET {topic}/subscription/audit/skip-preview/all
    GET {topic}/messages?time=$time
    GET {topic}/(messageid/*|lastMessageId|stats|internalStats|internal-info|subscriptions|backlog|summary|usage)
    GET {topic}/(deletion-preview|offload|compaction|subscription/*/(reset-preview/*|properties|replicatedSub*))
    oxbowctl topics get-message-by-id orders -l $ledger -e 5
    oxbowctl topics get-backlog-size orders -m $ledger:5
    oxbowctl topics (stats|stats-internal|info-internal|subscriptions|peek-messages|examine-messages|get-message-id)
    oxbowctl topics (last-message-id|preview-cursor|*-subscription-properties|*-replicated-subscription-status)
    oxbowctl topics (skip|expire-messages*|trim-topic|describe)
    each: oxbowctl topics analyze-backlog
    oxbowctl consume orders --last 10
    oxbowctl consume orders --subscription audit --count 10
    console topic?name=orders Published
    console topic?name=orders&tab=clients audit
    console topic?name=orders&tab=usage ANONYMOUS
    POST {topic}/subscription/audit/resetcursor/$time
    POST {topic}/subscription/audit/resetcursor {"ledgerId":$ledger,"entryId":5}
    single: POST {topic}/subscription/audit/expireMessages {"ledgerId":$ledger,"entryId":10}
    POST {topic}/subscription/audit/expireMessages/86400
    each single: oxbowctl topics (reset-cursor|clear-backlog)
    single: oxbowctl topics (unload|truncate)
    single: oxbowctl topics terminate
    single: oxbowctl topics delete
""")


@backlog.case("SEND with deduplication", "SEND", "single")
def deduplicate(session: Session) -> int:
    session.rest("POST", "{namespace}/deduplication", "true")
    create(session, "unique")
    send_all(session, full("unique"), [{}] * (session.n // 10))
    return session.n // 10


@holes.case("every second message is acknowledged", "ACK", "each once")
def make_holes(session: Session) -> None:
    """The topic `whole` is the baseline, and has no holes."""
    for number, name in enumerate(("orders", "whole")):
        create(session, name)
        session.values[name] = bulk.publish(
            session.server.port, full(name), 2 * session.n if name == "orders" else 1000
        )
        consumer = session.values[f"consumer of {name}"] = session.enter_context(session.connect_pulsar())
        assert consumer.ask("subscribe", request_id=number, **subscribe(0, full(name))).name == "success"
    bulk.acknowledge(session.values["consumer of orders"], session.values["orders"], range(1, 2 * session.n, 2))
    stats = session.rest("GET", "{topic}/stats?getPreciseBacklog=true").json()
    assert stats["subscriptions"]["audit"]["msgBacklog"] == session.n


def add_acks(name: str, topic: str, step: int) -> None:
    def run(session: Session) -> int:
        for entry in range(session.i * ACKS * step, (session.i + 1) * ACKS * step, step):
            bulk.acknowledge(session.values[f"consumer of {topic}"], session.values[topic], range(entry, entry + 1))
        return ACKS

    holes.add(name, run, ["ACK"], "")


add_acks("ACK with a receipt, without holes", "whole", 1)
add_acks("ACK with a receipt", "orders", 2)
holes.limits += [Limit("ACK with a receipt", of, 2, "ACK with a receipt, without holes") for of in ("broker", "wall")]
holes.calls(r"""
    GET {topic}/(stats|summary|internalStats|backlog)
    GET {topic}/subscription/audit/position/$half
    GET {topic}/subscription/audit/skip-preview/next
    GET /metrics
    oxbowctl topics (stats|peek-messages|skip)
    console topic?name=orders&tab=clients audit
    each once: oxbowctl topics unload
    each single: GET {topic}/subscriptions
    each single: oxbowctl topics clear-backlog
""")


@delayed.case("SEND", "SEND", "each once")
def delay(session: Session) -> None:
    create(session)
    bulk.publish(session.server.port, TOPIC, session.n, deliver_at_time=int(time.time() + 3600) * 1000)
    bulk.publish(session.server.port, TOPIC, 1)


delayed.add("the first consumer passes them", lambda session: receive(session, 1), ["SUBSCRIBE", "FLOW"], "each once")
delayed.add("the only consumer restarts", lambda session: receive(session, 1), ["SUBSCRIBE", "FLOW"], "")
delayed.calls("GET {topic}/stats")


@keys.case("SEND with keys", "SEND", "each once")
def send_keys(session: Session) -> None:
    create(session)
    send_all(session, TOPIC, [{"partition_key": f"{i // 2:020}"} for i in range(2 * session.n)])


@keys.case("compaction", "PUT {topic}/compaction, GET {topic}/compaction", "each once")
def compact(session: Session) -> None:
    session.rest("PUT", "{topic}/compaction")
    until(lambda: session.rest("GET", "{topic}/compaction").json()["status"] != "RUNNING", "the compaction")
    assert session.rest("GET", "{topic}/compaction").json()["status"] == "SUCCESS"


@keys.case("FLOW through a compacted topic", "FLOW", "each")
def read_compacted(session: Session) -> None:
    receive(session, session.n, subscription=f"compacted-{session.i}", sub_type=0, read_compacted=1)


@keys.case("FLOW with Key_Shared", "FLOW")
def read_by_key(session: Session) -> int:
    receive(
        session, session.n // 20, subscription=f"by-key-{session.i}", sub_type=3, key_shared_meta={"key_shared_mode": 0}
    )
    return session.n // 20


keys.calls("""
    each single: oxbowctl topics compact
    each single: oxbowctl topics compaction-status
""")


@transactions.case("NEW_TXN", "TC_CLIENT_CONNECT_REQUEST, NEW_TXN", "each once")
def begin(session: Session) -> None:
    create(session)
    session.pulsar("lookup", topic="persistent://pulsar/system/transaction_coordinator_assign-partition-0")
    session.pulsar("tc_connect", tc_id=0)
    answers = session.pulsar_all("new_txn", [{"tc_id": 0, "txn_ttl_seconds": 600_000}] * session.n)
    ids = session.values["open"] = [
        {half: a.get(half, 0) for half in ("txnid_most_bits", "txnid_least_bits")} for a in answers
    ]
    session.values |= {"most": ids[-1]["txnid_most_bits"], "least": ids[-1]["txnid_least_bits"], "timeout": 0}


def add_step(entry: str, name: str, every: int = 1, **values: object) -> None:
    def run(session: Session) -> int:
        return len(session.pulsar_all(name, (each | values for each in session.values["open"][::every])))

    transactions.add(entry, run, [entry], "each once")


add_step("ADD_PARTITION_TO_TXN", "add_partition_to_txn", partitions=[TOPIC])
add_step("ADD_SUBSCRIPTION_TO_TXN", "add_subscription_to_txn", subscription=[AUDIT])


@transactions.case("SEND and ACK in transactions", "SEND, ACK", "each once")
def transform(session: Session) -> None:
    ledger = bulk.publish(session.server.port, TOPIC, session.n)
    session.pulsar("subscribe", **subscribe(0, TOPIC))
    acks = ({"message_id": [{"ledger_id": ledger, "entry_id": i}]} | t for i, t in enumerate(session.values["open"]))
    session.pulsar_all("ack", (ack | {"consumer_id": 0, "ack_type": 0} for ack in acks))
    session.pulsar("producer", topic=TOPIC, producer_id=0)
    for number, transaction in enumerate(session.values["open"]):
        session.pulsar_connection.send_message(0, number, b"value", metadata=transaction, **transaction)
    for _ in range(session.n):
        session.pulsar_connection.expect("send_receipt")


transactions.calls(r"""
    each: GET (transactions|/metrics)
    GET /admin/v3/transactions/*
    GET {topic}/stats
    each: oxbowctl transactions list
    each: console transactions orders
""")


@transactions.case("oxbowctl transactions abort", "oxbowctl transactions abort, POST transactions/abort", "needed")
def abort_with_tool(session: Session) -> None:
    session.ctl(
        "oxbowctl transactions abort pulsar {txnid_most_bits},{txnid_least_bits}".format(**session.values["open"].pop())
    )


@transactions.case("POST abortTransaction", "POST /admin/v3/transactions/abortTransaction/{most}/{least}", "needed")
def abort(session: Session) -> None:
    session.rest(
        "POST",
        "/admin/v3/transactions/abortTransaction/{txnid_most_bits}/{txnid_least_bits}".format(
            **session.values["open"].pop()
        ),
    )


@transactions.case("a tenth more, begun through another broker", "POST brokers/internal/transaction", "single")
def begin_for_peer(session: Session) -> int:
    for _ in range(count := 1 + session.n // 10):
        session.internal("transaction", verb="begin", most=0, least=0, timeoutMs=600_000, participants=[])
    return count


add_step("END_TXN_ON_PARTITION", "end_txn_on_partition", every=10, topic=TOPIC, txn_action=0)
add_step("END_TXN_ON_SUBSCRIPTION", "end_txn_on_subscription", every=10, subscription=AUDIT, txn_action=0)
add_step("END_TXN", "end_txn", txn_action=0)
