"""Topics that are excluded from fast writes. The WAL's files show what has passed through PostgreSQL."""

import os

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from deviations import SHORT_SESSION, Needed
from fast_status import CALM, assert_fast
from records import client_config, read, write
from stores import DEADLINE
from waiting import wait_for

SETTING = "fastWritesExcludedTopics"


def exclude(broker, topics, status=0):
    return broker.ctl("brokers", "update-dynamic-config", "--config", SETTING, "--value", topics, status=status).output


def reaches_wal(postgres, action):
    """Whether any of the random values that `action` stores is in the WAL. A page's header can split one of them."""
    values = [os.urandom(16) for _ in range(3)]
    first = postgres.sql("SELECT pg_walfile_name(pg_current_wal_lsn())")
    action(values)
    found = " OR ".join(f"position('\\x{value.hex()}' IN bytes) > 0" for value in values)
    files = "pg_ls_waldir(), pg_read_binary_file('pg_wal/' || name) AS bytes"
    written = f"name BETWEEN '{first}' AND pg_walfile_name(pg_current_wal_lsn())"
    return int(postgres.sql(f"SELECT count(*) FROM {files} WHERE {written} AND ({found})")) > 0


def test_an_excluded_topic_stays_out_of_the_wal(brokers, postgres):
    [broker] = brokers.start(1, *CALM, f"{SETTING}=logs.*")
    assert_fast(broker)
    admin = AdminClient(client_config(broker.bootstrap))
    compacted = {"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0"}
    admin.create_topics([NewTopic("logs.keyed", 1, config=compacted)])["logs.keyed"].result()

    def writes(topic):
        return lambda values: write(broker.bootstrap, topic, [{"value": value} for value in values])

    def compacts(values):
        write(broker.bootstrap, "logs.keyed", [{"key": value, "value": value} for value in values * 2])
        wait_for(lambda: len(read(broker.bootstrap, "logs.keyed")) == len(values), "a compaction", DEADLINE, 0.2)

    assert not reaches_wal(postgres, writes("logs.web"))
    assert not reaches_wal(postgres, compacts)
    wait_for(lambda: reaches_wal(postgres, writes("orders")), "another topic has rows", DEADLINE)

    assert "no regular expressions" in exclude(broker, r"logs\..*", status=1)
    exclude(broker, "orders,acme/web/*")
    wait_for(lambda: reaches_wal(postgres, writes("logs.web")), "a loaded topic follows the change", DEADLINE)
    assert not reaches_wal(postgres, writes("orders"))


@pytest.mark.parametrize("commits", [True, pytest.param(False, marks=pytest.mark.soak)])
def test_a_transaction_over_both_kinds_is_atomic_through_a_kill(brokers, commits):
    """With uploads two seconds apart, the kill comes when only the quick topic has its marker or its record."""
    settings = (
        *CALM,
        SHORT_SESSION,
        Needed("bucketFlushIntervalMs=2000", "the kill must precede an upload"),
        f"{SETTING}=bulk",
    )
    [broker] = brokers.start(1, *settings)
    assert_fast(broker)

    def begin(value):
        producer = Producer(client_config(broker.bootstrap, transactional_id="both"))
        producer.init_transactions(DEADLINE)
        producer.begin_transaction()
        for topic in ("quick", "bulk"):
            producer.flush(DEADLINE)
            producer.list_topics(topic, DEADLINE)
            producer.produce(topic, value, partition=0)
        return producer

    producer = begin(b"first")
    if commits:
        producer.commit_transaction(DEADLINE)
    broker.kill()
    del producer
    broker.start(*brokers.settings, *settings)
    begin(b"last").commit_transaction(DEADLINE)

    def committed():
        return [[each.value() for each in read(broker.bootstrap, topic)] for topic in ("quick", "bulk")]

    wait_for(lambda: all(b"last" in values for values in committed()), "the last markers", DEADLINE, 0.2)
    assert committed() == [[b"first"] * commits + [b"last"]] * 2
