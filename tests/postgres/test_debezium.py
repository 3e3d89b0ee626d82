"""Debezium copies a table's changes exactly once into a cluster on a bucket with fast writes."""

import contextlib
import itertools
import json
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from connect_worker import start_worker
from fast_status import BY_ROWS, WATCHED, wait_status
from postgres import DATABASE, SUPERUSER
from records import assigned, create, read
from toolchain import need
from waiting import wait_for

TOPIC, PARTITIONS = "shop.public.orders", 3
ROWS = 20  # of the snapshot, and of each transaction
PATIENCE = 300  # seconds


@pytest.fixture
def database(peers):
    server = peers.postgres(wal_level="logical")
    server.sql(
        "CREATE TABLE orders (id int PRIMARY KEY, paid boolean DEFAULT false)",
        f"INSERT INTO orders SELECT generate_series(0, {ROWS - 1})",
    )
    yield server
    server.kill()


def connector(database):
    return {
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "exactly.once.support": "required",
        "plugin.name": "pgoutput",
        "topic.prefix": "shop",
        "database.hostname": "127.0.0.1",
        "database.port": database.port,
        "database.user": SUPERUSER,
        "database.password": database.password,
        "database.dbname": DATABASE,
        **{f"{part}.converter": "org.apache.kafka.connect.json.JsonConverter" for part in ("key", "value")},
        **{f"{part}.converter.schemas.enable": "false" for part in ("key", "value")},
    }


@contextlib.contextmanager
def changing(database, expected):
    """Changes rows until the context is left. `expected` gets each row's operations, with "-" for a tombstone."""
    stop = threading.Event()

    def change():
        for first in itertools.count(ROWS, ROWS):
            database.sql(
                f"INSERT INTO orders SELECT generate_series({first}, {first + ROWS - 1});"
                f"UPDATE orders SET paid = true WHERE id >= {first}; DELETE FROM orders WHERE id = {first}"
            )
            expected.update(dict.fromkeys(range(first, first + ROWS), "cu") | {first: "cud-"})
            if stop.wait(0.1):
                return

    with ThreadPoolExecutor() as pool:
        running = pool.submit(change)
        try:
            yield
        finally:
            stop.set()
            running.result()


def listed(member):
    return member.must("GET", "brokers").json()


def note(operations, messages):
    for message in messages:
        assert not message.error(), message.error()
        row = json.loads(message.key())["id"]
        operations[row] = operations.get(row, "") + (json.loads(message.value())["op"] if message.value() else "-")
    return operations


@pytest.mark.soak
def test_each_change_arrives_once_through_a_kill_and_a_drain(brokers, database, tmp_path):
    need("java", "mvn")
    members = brokers.start(3, WATCHED)
    bootstrap = ",".join(member.bootstrap for member in members)
    create(bootstrap, TOPIC, PARTITIONS)
    wait_status(members[0], state="active")
    expected, seen = dict.fromkeys(range(ROWS), "r"), {}

    def catch_up():
        wanted = dict(expected)

        def arrived():
            note(seen, consumer.consume(10_000, 0.5))
            return all(len(seen.get(row, "")) >= len(operations) for row, operations in wanted.items())

        wait_for(arrived, f"the changes of {len(wanted)} rows", PATIENCE)

    def fast_owner():
        owner, rows = brokers.owner(f"{TOPIC}-partition-0"), len(expected)
        before = owner.metrics()[BY_ROWS]
        wait_for(lambda: len(expected) > rows + 10 * ROWS, "further changes", PATIENCE, 0.1)
        catch_up()
        wait_for(lambda: owner.metrics()[BY_ROWS] > before, "a fast write", PATIENCE, 0.1)
        return owner

    with (
        start_worker(tmp_path / "worker", bootstrap, "debezium") as worker,
        assigned(bootstrap, TOPIC, PARTITIONS, isolation_level="read_committed") as consumer,
    ):
        worker.rest("PUT", "connectors/orders/config", connector(database))
        catch_up()
        with changing(database, expected):
            killed = fast_owner()
            killed.kill()
            wait_for(
                lambda: all(killed.id not in listed(member) for member in brokers.running()), "a takeover", PATIENCE
            )
            drained = fast_owner()
            drained.ctl("brokers", "drain", drained.id, "--wait")
            assert fast_owner() is not drained
        catch_up()
        assert [task["state"] for task in worker.rest("GET", "connectors/orders/status")["tasks"]] == ["RUNNING"]
    assert seen == expected
    assert note({}, read(bootstrap, TOPIC, PARTITIONS, isolation_level="read_committed")) == expected
