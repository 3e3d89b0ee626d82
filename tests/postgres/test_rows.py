"""The rows of fast writes in the metadata store alone: calls, the fence, installing, and broken connections."""

import secrets

import pytest
from store_rows import before_insert, call, connections, expect_advice, open_writer, send, transaction
from store_shell import PATIENCE, WAITS_FOR_STANDBY, disconnect, wait_for_renewals
from waiting import wait_for

ALL_OBJECTS = 2**32 - 1


def wait_for_lock_or_answer(server, store):
    blocked = "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'transactionid'"
    wait_for(lambda: not store.answers.empty() or server.sql(blocked) == "t", "a lock", PATIENCE, 0.01)


# ---- Calls


def test_rows_are_read_in_order_and_trimmed_up_to_an_object(stores, postgres, url, schema):
    store, other = open_writer(stores, url), 2**64 - 1
    revision = postgres.revision(schema)
    values = [secrets.token_hex(size)[:size] for size in (1, 0, 7999, 8000, 8001, 2 << 20)]
    for number, value in reversed(list(enumerate(values))):
        assert call(store, "append", 1 + number // 2, number, value) == "OK"
    assert call(store, "append", 1, 0, "other", journal=other) == "OK"
    assert call(store, "read").split(" ") == ["OK", *values]
    assert call(store, "read", 2).split() == ["OK", *values[4:]]
    for journal in [1, other, 5] * 200:
        send(store, "last", journal=journal)
    assert sorted(store.answer() for _ in range(600)) == sorted(["OK 3", "OK 1", "OK 0"] * 200)
    assert call(store, "trim", 1) == "OK"
    assert call(store, "read").split() == ["OK", *values[2:]]
    assert call(store, "trim", ALL_OBJECTS) == call(store, "read") == "OK"
    assert call(store, "read", journal=other) == "OK other"
    assert postgres.revision(schema) == revision


@pytest.mark.soak
def test_extra_connections_exist_only_while_rows_are_wanted(stores, postgres, url, schema):
    store = open_writer(stores, f"{url}&application_name={schema}")
    assert postgres.sql(f"SELECT {connections(schema)}") == "3"
    store.ok("configure", "off")
    assert call(store, "append", 1, 1, "a") == "DISCONNECTED"
    assert call(store, "read") == "OK"
    postgres.wait_for(f"SELECT {connections(schema)} = 1")


@pytest.mark.soak
def test_table_stays_flat_and_is_not_vacuumed_while_idle(stores, postgres, url, schema):
    store, table = open_writer(stores, url), f"'{schema}.oxbow_rows'::regclass"
    for obj in range(1, 7):
        for number in range(20):
            assert call(store, "append", obj, number, "x" * 1024, repeats=1024) == "OK"
        assert call(store, "trim", obj) == "OK"
        postgres.wait_for(f"SELECT pg_stat_get_vacuum_count({table}) + pg_stat_get_autovacuum_count({table}) >= {obj}")
    assert 20 << 20 < int(postgres.sql(f"SELECT pg_total_relation_size({table})")) < 70 << 20
    wait_for_renewals(postgres, schema, store, 6)
    assert int(postgres.sql(f"SELECT pg_stat_get_vacuum_count({table})")) <= 6


@pytest.mark.soak
def test_read_does_not_wait_for_a_long_vacuum(stores, postgres, schema):
    store = open_writer(stores, postgres.url(schema=schema, options="-cvacuum_cost_delay=100 -cvacuum_cost_limit=1"))
    postgres.sql(f"ALTER TABLE {schema}.oxbow_rows SET (autovacuum_enabled = off)")
    for number in range(20):
        assert call(store, "append", 1, number, "x" * 1024, repeats=1024) == "OK"
    assert call(store, "append", 2, 20, "kept") == call(store, "trim", 1) == "OK"
    vacuums = f"FROM pg_stat_progress_vacuum WHERE relid = '{schema}.oxbow_rows'::regclass"
    postgres.wait_for(f"SELECT count(*) = 1 {vacuums}")
    assert call(store, "read") == "OK kept"
    assert store.ok("advice") == "100"  # no timeout has ended the wait
    assert postgres.sql(f"SELECT pg_terminate_backend(pid) {vacuums}") == "t"


@pytest.mark.soak
def test_read_of_100_mb(stores, url):
    store, part = open_writer(stores, url), secrets.token_hex(512)
    for number in range(100):
        assert call(store, "append", 1, number, part, repeats=1024) == "OK"
    assert call(store, "read").split().count(part * 1024) == 100


@pytest.mark.soak
def test_rows_pass_through_a_session_pooler(stores, peers, postgres, schema):
    store = open_writer(stores, peers.pgbouncer(postgres, "session").url(schema=schema))
    assert call(store, "append", 1, 1, "a") == "OK"
    assert call(store, "read") == "OK a"


# ---- The fence


@pytest.mark.parametrize(("verb", "error"), [("put", "BAD_VERSION"), ("delete", "NOT_FOUND")])
def test_fence_race_recovery_reads_every_acknowledged_row(stores, postgres, url, schema, verb, error):
    writer, recoverer = open_writer(stores, url), stores.open(url)
    before_insert(postgres, schema, "SET LOCAL lock_timeout = 0; PERFORM pg_advisory_xact_lock(1)")
    with transaction(postgres, "SELECT pg_advisory_xact_lock(1)"):
        send(writer, "append", 1, 1, "raced")
        postgres.wait_for("SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'advisory'")
        wait_for_lock_or_answer(postgres, recoverer.send(verb, "/fence"))
        assert recoverer.answers.empty(), "the fence has overtaken a row that had passed its check"
    assert recoverer.answer() == writer.answer() == "OK"
    assert call(writer, "append", 1, 2, "late") == error
    assert call(recoverer, "read") == "OK raced"


@pytest.mark.parametrize(
    ("change", "error"), [("UPDATE {} SET version = 1", "BAD_VERSION"), ("DELETE FROM {}", "NOT_FOUND")]
)
def test_append_waits_for_a_fence_that_is_being_committed(stores, postgres, url, schema, change, error):
    store = open_writer(stores, url)
    with transaction(postgres, change.format(f"{schema}.oxbow_nodes") + " WHERE path = '/fence'"):
        wait_for_lock_or_answer(postgres, send(store, "append", 1, 1, "late"))
    assert store.answer() == error
    assert call(store, "read") == "OK"


def test_writer_that_freezes_before_its_sync_message_holds_no_lock(stores, postgres, url, link, schema):
    writer, recoverer = open_writer(stores, link.url), stores.open(url)
    link.cut_at = -5
    send(writer, "append", 1, 1, "held")
    cut, release = link.held.get(timeout=PATIENCE)
    postgres.wait_for(f"SELECT count(*) = 1 FROM {schema}.oxbow_rows WHERE journal <> 0")
    recoverer.ok("delete", "/fence")
    cut()
    assert writer.answer() == "UNKNOWN_OUTCOME"
    release()


# ---- Broken connections and commits


@pytest.mark.soak
def test_silent_server_fails_an_append_and_a_read_waits_for_the_next_connection(stores, link):
    store = open_writer(stores, link.url)
    assert call(store, "append", 1, 1, "held") == "UNKNOWN_OUTCOME"
    expect_advice(store, "database_error", "no answer")
    expect_advice(store)
    assert call(store, "append", 1, 2, "b") == "OK"
    disconnect(link, store)
    send(store, "read")
    assert call(store, "append", 1, 3, "c") == "DISCONNECTED"
    link.refuse = False
    assert store.answer() == "OK b"
    link.held.get()[1]()


@pytest.mark.soak
@pytest.mark.parametrize("release", ["cancel", "reload"])
def test_row_that_the_standby_lacks_is_visible_but_not_acknowledged(stores, new_pair, release):
    primary, standby = new_pair(synchronous=True)
    store, appends = open_writer(stores, primary.url()), f"{WAITS_FOR_STANDBY} AND query ~ 'oxbow_append'"
    standby.pause_shipping()
    send(store, "append", 1, 1, "unsafe")
    primary.wait_for(f"SELECT count(*) = 1 {appends} AND now() > query_start + '100 ms'")
    if release == "cancel":
        primary.sql(f"SELECT pg_cancel_backend(pid) {appends}")
    else:
        primary.configure(synchronous_standby_names="")
    assert store.answer() == "UNKNOWN_OUTCOME"
    assert call(store, "read") == "OK unsafe"


def test_append_refuses_settings_that_no_check_has_seen(stores, postgres, link, schema):
    store = open_writer(stores, link.url)
    send(store, "append", 1, 1, "held")
    _, release = link.held.get(timeout=PATIENCE)
    try:
        postgres.configure(synchronous_commit="off")
        release()
        assert store.answer() == "UNKNOWN_OUTCOME"
        assert postgres.sql(f"SELECT count(*) FROM {schema}.oxbow_rows WHERE journal <> 0") == "0"
    finally:
        postgres.configure(synchronous_commit="on")


# ---- Installing


def test_rows_need_the_installation_which_every_store_notices(stores, postgres, url, schema):
    store, other = stores.open(f"{url}&application_name={schema}"), stores.open(url)
    store.ok("configure", "on")
    assert {call(store, verb) for verb in ("append", "read", "last", "trim")} == {"UNSUPPORTED"}
    expect_advice(store, "not_installed")
    assert postgres.sql(f"SELECT version, {connections(schema)} FROM {schema}.oxbow_format") == "1|1"
    store.ok("install")
    other.ok("get")
    assert [each.ok("installed") for each in (store, other, stores.open(url))] == ["1"] * 3


def test_role_that_may_not_install_gets_its_rights_from_the_owner(stores, postgres, url, schema, role):
    owner = stores.open(url)
    postgres.sql(f"GRANT USAGE ON SCHEMA {schema} TO {role}", f"GRANT ALL ON ALL TABLES IN SCHEMA {schema} TO {role}")
    limited = postgres.url(user=f"{role}:secret", schema=schema)
    assert stores.open(limited).call("install") == "ACCESS"
    owner.ok("install")
    store = open_writer(stores, limited)
    assert call(store, "append", 1, 1, "a") == call(store, "trim", 1) == "OK"


@pytest.mark.soak
@pytest.mark.parametrize(("dump", "mode"), [("older", "restoring"), ("whole", "recovering"), ("no rows", "restoring")])
def test_rows_after_a_dump_is_loaded(stores, postgres, url, schema, tmp_path, dump, mode):
    def take_dump(*options):
        postgres.tool("pg_dump", "-Fc", "-n", schema, "-f", tmp_path / "dump", *options, user="oxbow")

    stores.open(url).close()
    take_dump()
    store = open_writer(stores, url)
    assert call(store, "append", 1, 1, "a") == "OK"
    store.close()
    if dump != "older":
        take_dump(*["--exclude-table-data=*.oxbow_rows"] * (dump == "no rows"))
    options = ["--schema", schema] * (dump == "older")
    postgres.tool("pg_restore", "--clean", "--single-transaction", *options, tmp_path / "dump", user="oxbow")
    store = stores.open(url, mode=mode)
    assert store.ok("installed") == ("0" if dump == "older" else "1")
    assert call(store, "read") == ("OK" if dump == "no rows" else "OK a")
    assert call(store, "trim", 1) == call(store, "read") == "OK"
    assert call(open_writer(stores, url, mode="recovering"), "append", 2, 2, "b") == "OK"
