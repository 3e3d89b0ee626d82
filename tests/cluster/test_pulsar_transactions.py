"""Pulsar's transactions with the Java client. In the soak, each case that takes `server` also runs on Pulsar."""

import itertools
import json
import time

import pytest
import records
from moving import Operator
from oxbowd import SMALL, Broker, checked_broker
from pulsar_transactions import OXBOW_SETTINGS, SECONDS, ClientError, Pipeline
from rawpulsar import Connection
from rest import JSON, request, topic_path
from waiting import wait_for

COORDINATORS = "persistent://pulsar/system/transaction_coordinator_assign"
SETTINGS = {
    "transactionCoordinatorEnabled": "true",
    "acknowledgmentAtBatchIndexLevelEnabled": "true",
    "activeConsumerFailoverDelayTimeMillis": 0,
    "brokerDeleteInactiveTopicsEnabled": "false",
    "managedLedgerMaxEntriesPerLedger": 1000,
    "managedLedgerMinLedgerRolloverTimeMinutes": 0,
}
QUICK_RECONNECT = {"initialBackoffIntervalNanos": 20 * 10**6, "maxBackoffIntervalNanos": 10**9}
ON_PULSAR = pytest.param("pulsar", marks=pytest.mark.soak)
only_oxbow = pytest.mark.parametrize("server", ["oxbow"], indirect=True)
numbers = itertools.count()


@pytest.fixture(scope="module")
def oxbow(tmp_path_factory):
    with checked_broker(tmp_path_factory.mktemp("oxbow")) as broker:
        at_once = "managedLedgerTrimDelaySeconds=0", "producerResendWindowSeconds=0"
        yield broker.start(*SMALL, *at_once, *(f"{name}={value}" for name, value in SETTINGS.items()))


@pytest.fixture(scope="module")
def pulsar(peers):
    standalone = peers.standalone(**SETTINGS)
    # A standalone creates this topic only after it has begun to serve clients.
    url = f"{standalone.web_url}/admin/v2/{topic_path(COORDINATORS)}/partitions"
    wait_for(lambda: (got := request("GET", url)).status == 200 and got.json()["partitions"], "coordinators", 60, 0.1)
    yield standalone
    standalone.kill()


@pytest.fixture(params=["oxbow", ON_PULSAR])
def server(request):
    return request.getfixturevalue(request.param)


@pytest.fixture
def client(driver, server):
    with driver.client(server.url, **QUICK_RECONNECT) as connected:
        yield connected
        connected.abort_open()  # they would hold back the low-water mark of later cases


def new_topic():
    return f"persistent://public/default/t{next(numbers)}"


@pytest.fixture
def topic():
    return new_topic()


def rest(server, method, topic, suffix="", body=None):
    url = f"{server.web_url}/admin/v2/{topic_path(topic)}{suffix}"
    return request(method, url, None if body is None else json.dumps(body), JSON).ok()


def deduplicate(server, topic, *logs):
    def is_on(log):
        return rest(server, "GET", log, "/stats").json()["deduplicationStatus"] == "Enabled"

    rest(server, "POST", topic, "/deduplicationEnabled", True)
    wait_for(lambda: all(map(is_on, logs or [topic])), "deduplication", SECONDS, 0.05)


def restart(server):
    """Oxbow is killed. Pulsar is stopped, because a standalone's bookie does not sync."""
    (server.kill if isinstance(server, Broker) else server.stop)()
    server.start()


def conflict():
    return pytest.raises(ClientError, match="TransactionConflict")


def transact(client, producer, *values, **options):
    transaction = client.begin()
    producer.send(*values, transaction=transaction, **options)
    return transaction


def position(message_id):
    return ":".join(message_id.split(":")[:2])


# ---- consume, transform and produce


@pytest.mark.parametrize("server", [pytest.param("oxbow", marks=pytest.mark.essential), ON_PULSAR], indirect=True)
def test_a_client_with_default_settings_commits_and_aborts(driver, server):
    with driver.client(server.url) as client:
        consumer, results, producer = client.consumer("in"), client.consumer("out"), client.producer("out")
        client.producer("in").send("order")
        for outcome, redeliveries in (("abort", 0), ("commit", 1)):
            message = consumer.receive()
            assert (message.value, message.redeliveries) == ("order", redeliveries)
            consumer.ack(message, transaction := transact(client, producer, outcome))
            assert client.read("out") == []
            getattr(transaction, outcome)()
        assert results.values(1) == client.read("out") == ["commit"]
        consumer.close()
        assert client.remaining("in") == []


def test_results_are_exact_through_unloads_and_a_restart(server, client, request):
    source, sink = new_topic(), new_topic()
    for topic in (source, sink):
        rest(server, "PUT", topic, "/partitions", 3)
        deduplicate(server, topic, *(f"{topic}-partition-{n}" for n in range(3)))
    # Pulsar 4.0.7 sometimes lets two workers commit the same message of a redelivered batch.
    workers = 1 if request.node.callspec.params["server"] == "pulsar" else 2
    pipeline = Pipeline(client, source, sink, workers, seconds=3)
    pipeline.advance()
    for topic in (source, sink):
        rest(server, "PUT", topic, "/unload")
        pipeline.advance()
    restart(server)
    pipeline.advance()
    assert pipeline.finish()["aborted"]


@pytest.mark.soak
def test_results_are_exact_through_transfers_and_kills_in_a_cluster(driver, brokers):
    members = brokers.start(3, *OXBOW_SETTINGS, "metadataStoreSessionTimeoutMillis=10000")
    for topic in ("in", "out"):
        rest(members[0], "PUT", topic, "/partitions", 3)
    parties = [f"{topic}-partition-0" for topic in ("in", "out", COORDINATORS)]
    url = "pulsar://" + ",".join(f"127.0.0.1:{member.port}" for member in members)
    with driver.client(url, **QUICK_RECONNECT) as client:
        pipeline = Pipeline(client, "in", "out")
        for member, topic in itertools.product(members, parties):
            pipeline.advance()
            brokers.move(topic, member)
        for topic, end in (*((topic, "kill") for topic in parties), (parties[-1], "stop")):
            pipeline.advance()
            getattr(owner := brokers.owner(topic), end)()
            pipeline.advance()
            owner.ready_seconds = SECONDS  # it competes with five JVMs
            owner.start()
        assert pipeline.finish()["aborted"]


def test_open_transactions_and_their_timeouts_survive_a_restart(server, client, driver, topic):
    source = new_topic()
    client.consumer(topic).close()
    client.producer(source, batch=1).send("expires", "aborts", "commits")
    consumer, producer = client.consumer(source), client.producer(topic, sendTimeoutMs=0)
    messages = consumer.take(3)
    commits, aborts = transact(client, producer, "commits"), transact(client, producer, "aborts")
    consumer.ack(messages[2], commits)
    consumer.ack(messages[1], aborts)
    consumer.ack(messages[0], expires := client.begin(seconds=3))
    producer.send("expires", transaction=expires)
    consumer.close()
    restart(server)
    producer.send("later", transaction=commits)
    with driver.client(server.url) as other:
        assert other.read(topic) == []
        with other.consumer(source) as consumer:
            assert consumer.values(1) == ["expires"]
            with conflict():
                consumer.ack(messages[2], client.begin())
        aborts.abort()
        commits.commit()
        assert other.remaining(topic) == ["commits", "later"]
        assert sorted(other.remaining(source)) == ["aborts", "expires"]


# ---- what is delivered


@pytest.mark.parametrize("kind", ["Exclusive", "Failover", "Shared", "Key_Shared"])
def test_an_open_transaction_holds_back_all_behind_it(client, topic, kind):
    consumer, producer = client.consumer(topic, kind=kind), client.producer(topic)
    producer.send("before")
    first = transact(client, producer, "first")
    producer.send("plain")
    transact(client, producer, "second").commit()
    transact(client, producer, "aborted").abort()
    producer.send("first again", transaction=first)
    assert consumer.values(1) == ["before"] and not consumer.poll(0.1)
    first.commit()
    assert consumer.values(4) == ["first", "plain", "second", "first again"]


def test_shared_consumers_that_reconnect_get_no_aborted_batch(server, client, topic):
    consumer, producer = client.consumer(topic), client.producer(topic, batch=2)
    committed = []
    for n in range(4):
        aborts = transact(client, producer, "aborted", "aborted")
        committed += [f"{n}a", f"{n}b"]
        transact(client, producer, *committed[-2:]).commit()
        aborts.abort()
    assert consumer.values(8) == committed
    consumer.redeliver()
    assert sorted(consumer.values(8)) == committed
    with client.consumer(topic) as successor:
        consumer.close()
        assert sorted(successor.values(8)) == committed
    rest(server, "PUT", topic, "/unload")
    assert client.remaining(topic) == committed


@pytest.mark.parametrize("tail", ["marker", "aborted", "undecided"])
def test_a_reader_and_compaction_reach_the_end(server, client, topic, tail):
    def compact():
        rest(server, "PUT", topic, "/compaction")
        wait_for(lambda: rest(server, "GET", topic, "/compaction").json()["status"] == "SUCCESS", "compaction", SECONDS)
        return client.read(topic, compacted=True)

    client.consumer(topic).close()
    producer = client.producer(topic, batch=1)
    producer.send("old", key="k")
    (last,) = producer.send("new", key="k", transaction=(transaction := client.begin()))
    transaction.commit()
    if tail != "marker":
        transaction = transact(client, producer, tail, key="k")
    if tail == "aborted":
        transaction.abort()
    assert client.read(topic) == ["old", "new"]
    rest(server, "PUT", topic, "/unload")
    assert position(client.consumer(topic).last_id()) == position(last)
    assert compact() == ["new"]
    if tail == "undecided":
        transaction.commit()
        assert compact() == ["undecided"]


def test_a_topic_of_aborted_messages_looks_empty(client, topic):
    client.consumer(topic).close()
    transact(client, client.producer(topic), "aborted").abort()
    assert client.read(topic) == []


def test_chunks(client, topic):
    consumer = client.consumer(topic)
    producer = client.producer(topic, batch=1, chunkingEnabled=True, chunkMaxMessageSize=100)
    transact(client, producer, "a" * 450).abort()
    transact(client, producer, "c" * 450).commit()
    assert consumer.values(1) == ["c" * 450]


def test_delays(client, topic):
    consumer, producer = client.consumer(topic), client.producer(topic)
    transact(client, producer, "aborted", delay_ms=100).abort()
    transact(client, producer, "tomorrow", delay_ms=86_400_000).commit()
    transact(client, producer, "soon", delay_ms=200).commit()
    assert consumer.values(1) == ["soon"]


def test_deduplication_also_counts_aborted_messages(server, client, topic):
    client.consumer(topic).close()
    deduplicate(server, topic)
    with client.producer(topic, batch=1, producerName="p") as producer:
        transaction = transact(client, producer, "once", sequence=1)
        producer.send("twice", sequence=1, transaction=transaction)
        transaction.commit()
        transact(client, producer, "aborted", sequence=2).abort()
    rest(server, "PUT", topic, "/unload")
    transact(client, client.producer(topic, batch=1, producerName="p"), "repeated", "next", sequence=2).commit()
    assert client.remaining(topic) == ["once", "next"]


def test_a_deleted_topic_or_subscription_does_not_block_the_commit(server, client, topic):
    doomed, source = new_topic(), new_topic()
    transaction = transact(client, client.producer(topic), "kept")
    with client.producer(doomed) as producer:
        producer.send("lost", transaction=transaction)
    consumer = client.consumer(source)
    client.producer(source).send("input")
    consumer.ack(consumer.receive(), transaction)
    consumer.unsubscribe()
    rest(server, "DELETE", doomed, "?force=true")
    transaction.commit()
    assert client.remaining(topic) == ["kept"]


def test_a_send_after_the_timeout_does_not_block_the_topic(server, client, topic):
    """The Java client refuses such a send itself, so it goes over a raw connection."""
    consumer, producer = client.consumer(topic), client.producer(topic)
    expired = client.begin(seconds=0.1)
    path = "{}/admin/v3/transactions/transactionMetadata/{}/{}".format(server.web_url, *expired.id)
    wait_for(lambda: (got := request("GET", path)).status == 404 or "ABORTED" in got.text, "the timeout", SECONDS, 0.05)
    with Connection("127.0.0.1", server.port, SECONDS) as raw:
        raw.connect()
        raw.ask("producer", topic=topic, producer_id=1, request_id=1)
        halves = dict(zip(("txnid_most_bits", "txnid_least_bits"), expired.id, strict=True))
        raw.send_message(1, 0, b"late", metadata=halves, **halves)
        assert raw.receive().name in ("send_receipt", "send_error")
        assert raw.ask("end_txn", request_id=2, txn_action=0, **halves).error()
        while (later := client.begin()).id[0] != expired.id[0]:
            later.abort()
        producer.send("later", transaction=later)
        later.commit()  # its low-water mark ends the other
        assert consumer.values(1) == ["later"]
        raw.send_message(1, 1, b"later still", metadata=halves, **halves)
        assert raw.expect("send_error").error() == "NotAllowedError"


# ---- acknowledgements


def test_individual_acknowledgements_conflict(client, topic):
    consumer = client.consumer(topic, ackReceiptEnabled=True)
    client.producer(topic, batch=1).send("held", "plain", "free")
    held, plain, _ = consumer.take(3)
    consumer.ack(held, holder := client.begin())
    consumer.ack(plain)
    for message in (held, plain):
        with conflict():
            consumer.ack(message, client.begin())
    consumer.close()
    assert client.remaining(topic) == ["free"]
    holder.commit()
    with client.consumer(topic) as consumer, conflict():
        consumer.ack(held, client.begin())
    assert client.remaining(topic) == ["free"]


@pytest.mark.parametrize("by_index", [False, True], ids=["default", "batch-index"])
def test_two_transactions_hold_different_messages_of_a_batch(client, topic, by_index):
    consumer = client.consumer(topic, batchIndexAckEnabled=by_index)
    client.producer(topic, batch=3).send("a", "b", "c")
    a, b, _ = consumer.take(3)
    consumer.ack(a, first := client.begin())
    consumer.ack(b, second := client.begin())
    with conflict():
        consumer.ack(a, client.begin())
    first.commit()
    with conflict():
        consumer.ack(a, client.begin())
    second.abort()
    assert consumer.values(2) == ["b", "c"]
    consumer.close()
    assert client.remaining(topic) == ["b", "c"]


@pytest.mark.parametrize("batch", [1, 4])
def test_one_transaction_at_a_time_acknowledges_cumulatively(client, topic, batch):
    consumer = client.consumer(topic, kind="Failover", batchIndexAckEnabled=True)
    client.producer(topic, batch=batch).send(*"abcd")
    _, b, c, _ = consumer.take(4)
    consumer.ack(b, first := client.begin(), cumulative=True)
    with conflict():
        consumer.ack(c, client.begin(), cumulative=True)
    first.abort()
    consumer.redeliver()
    a, _, c, _ = messages = consumer.take(4)
    assert [message.value for message in messages] == list("abcd")
    consumer.ack(a, second := client.begin(), cumulative=True)
    consumer.ack(c, second, cumulative=True)
    second.commit()
    consumer.close()
    assert client.remaining(topic) == ["d"]


@only_oxbow
@pytest.mark.parametrize("batch", [1, 4])
def test_an_unload_does_not_repeat_what_a_transaction_has_acknowledged_cumulatively(server, client, topic, batch):
    consumer = client.consumer(topic, kind="Exclusive", batchIndexAckEnabled=True)
    client.producer(topic, batch=batch).send(*"abcd")
    consumer.ack(consumer.take(4)[1], transaction := client.begin(), cumulative=True)
    rest(server, "PUT", topic, "/unload")
    assert consumer.poll(1) is None
    transaction.commit()
    assert consumer.values(2) == ["c", "d"]


@only_oxbow
def test_committed_acknowledgements_survive_a_kill_and_do_not_undo_a_seek(server, client, topic):
    client.consumer(topic, "retains").close()
    client.producer(topic, batch=1).send(*"abc")
    for subscription in ("rewound", "s"):
        with client.consumer(topic, subscription) as consumer:
            consumer.ack(consumer.take(2)[1], transaction := client.begin())
            transaction.commit()
            if subscription == "rewound":
                consumer.rewind()
    restart(server)
    assert client.remaining(topic) == ["a", "c"]
    assert client.remaining(topic, "rewound") == ["a", "b", "c"]


# ---- operations


def test_pulsar_admin_finds_and_aborts_a_transaction(driver, server, client, topic):
    def admin(*words):
        return driver.admin(server.web_url, *words)

    consumer, producer = client.consumer(topic), client.producer(topic, batch=1)
    (before,) = producer.send("input")
    consumer.ack(consumer.receive(), transaction := client.begin(seconds=600))
    (first,) = producer.send("output", transaction=transaction)
    name, coordinator = "({},{})".format(*transaction.id), transaction.id[0]

    assert coordinator in [row["id"] for row in admin("listTransactionCoordinators")]
    metadata = admin("getTransactionMetadata", transaction.id)
    assert (metadata["txnId"], metadata["status"], metadata["timeoutAt"]) == (name, "OPEN", 600_000)
    assert abs(metadata["openTimestamp"] / 1000 - time.time()) < 600
    assert metadata["producedPartitions"] == {topic: {"startPosition": position(first), "aborted": False}}
    assert metadata["ackedPartitions"] == {topic: {"s": {"cumulativeAckPosition": None}}}
    assert admin("getSlowTransactions", 1, "MILLISECONDS")[name]["status"] == "OPEN"
    assert name in admin("getSlowTransactionsByCoordinatorId", coordinator, 1, "MILLISECONDS")
    assert not admin("getSlowTransactions", 1, "DAYS")
    stats = admin("getTransactionBufferStats", topic)
    assert (stats["state"], stats["maxReadPosition"], stats["ongoingTxnSize"]) == ("Ready", position(before), 1)

    admin("abortTransaction", transaction.id)
    assert consumer.values(1) == client.read(topic) == ["input"]
    with pytest.raises(ClientError, match="TransactionNotFound|InvalidTxnStatus"):
        transaction.commit()
    with pytest.raises(ClientError, match="NotFoundException"):
        admin("getTransactionMetadata", (coordinator, transaction.id[1] + 10**6))


@only_oxbow
def test_kafka_consumers_get_only_committed_messages_under_both_isolation_levels(server, client):
    def check(*wanted):
        for level in ("read_committed", "read_uncommitted"):
            found = records.read(server.bootstrap, "both", isolation_level=level)
            assert tuple(record.value().decode() for record in found) == wanted

    records.create(server.bootstrap, "both", 1)
    producer = client.producer("both")
    producer.send("before")
    commits, aborts = transact(client, producer, "a", "b"), transact(client, producer, "x", "y")
    records.write(server.bootstrap, "both", [{"value": b"kafka"}])
    check("before")
    commits.commit()
    check("before", "a", "b")
    aborts.abort()
    check("before", "a", "b", "kafka")


# fault: E17
def test_open_transactions_survive_a_storage_switch(driver, new_broker, topic):
    operator = Operator(broker := new_broker.start(*SMALL, *OXBOW_SETTINGS))
    operator.register("two", broker.folder / "two")
    with driver.client(broker.url, **QUICK_RECONNECT) as client:
        with client.consumer(topic) as consumer, client.producer(topic, batch=1) as producer:
            producer.send("taken", "returned")
            commits, aborts = transact(client, producer, "before"), transact(client, producer, "aborted")
            for transaction in (commits, aborts):
                consumer.ack(consumer.receive(), transaction)
            operator.switch("two")
            producer.send("after", transaction=commits)
        operator.move_data("two")
        operator.cleanup()
        wait_for(lambda: operator.empty("default"), "the first storage is empty", SECONDS, 0.1)
        restart(broker)
        commits.commit()
        aborts.abort()
        assert sorted(client.remaining(topic)) == ["after", "before", "returned"]


@pytest.mark.soak
def test_many_aborts_a_trim_and_a_restart(driver, server, client, topic):
    def ledgers():
        rest(server, "POST", topic, "/trim")
        return [ledger["ledgerId"] for ledger in rest(server, "GET", topic, "/internalStats").json()["ledgers"]]

    half = 25_000 if isinstance(server, Broker) else 1000  # Pulsar would take many minutes
    client.consumer(topic).close()
    with client.producer(topic, batch=1) as producer:
        ids = client.abort_many(producer, half)
        oldest = ledgers()[0]
        rest(server, "POST", topic, "/subscription/s/skip_all")
        ids += client.abort_many(producer, half)
        transact(client, producer, "committed").commit()
    wait_for(lambda: oldest not in ledgers(), "the trim", SECONDS, 0.5)
    restart(server)
    with driver.client(server.url) as other:
        ids += other.abort_many(other.producer(topic, batch=1), 100)
        assert other.remaining(topic) == other.read(topic)[:1] == ["committed"]
    assert len(set(ids)) == len(ids)
