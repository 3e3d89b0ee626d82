"""Upgrades of the stored routines, and of the server."""

import pytest
import test_fast_failover
import test_store
from postgres import NEWEST
from test_fast_writes import assert_fast
from test_row_guards import let_ten_minutes_pass
from test_rows import break_guard, call, expect_advice, open_writer

stores, role = test_store.stores, test_store.role  # fixtures
fast, proxy = test_fast_failover.fast, test_fast_failover.proxy


def edit_routine(server, name, old, new):
    definition = server.sql(f"SELECT pg_get_functiondef('{name}'::regproc)")
    assert old in definition
    server.sql(definition.replace(old, new))


def age_guards(server, schema):
    """As on a newer server, the guards of release 0.4.0 fail."""
    break_guard(server, schema)
    edit_routine(server, f"{schema}.oxbow_check_rows", "edition", "")


def test_owner_replaces_the_routines_of_release_0_4_0_beside_another_role(stores, postgres, url, schema, role):
    open_writer(stores, url).close()
    age_guards(postgres, schema)
    edit_routine(postgres, f"{schema}.oxbow_survey", "warning, 5)", "warning, 3)")
    postgres.sql(
        f"COMMENT ON PROCEDURE {schema}.oxbow_run IS 'edition 3'",
        f"GRANT USAGE ON SCHEMA {schema} TO {role}; GRANT ALL ON ALL TABLES IN SCHEMA {schema} TO {role}",
    )
    limited = postgres.url(user=f"{role}:secret", schema=schema)
    other = open_writer(stores, limited, "check_failed")
    other.expect_warning("start one broker as their owner")
    assert stores.open(limited, mode="recovering").ok("recover", "inspect") == "TRUSTED"
    assert stores.open(url, mode="recovering").ok("recover", "inspect") == "TRUSTED"  # and not "mixed"
    other.expect_no_warning()
    expect_advice(other)
    assert call(other, "append", 1, 1, "a") == "OK"


def test_restore_of_release_0_4_0_still_flags_a_promoted_server_when_it_connects(stores, postgres, url, schema):
    stores.open(url).close()
    postgres.sql(f"UPDATE {schema}.oxbow_head SET timeline = 0")
    stores.open(url, mode="restoring").close()
    assert postgres.sql(f"SELECT has_lost FROM {schema}.oxbow_head") == "f"
    postgres.sql(
        f"SET search_path = {schema}; SET oxbow.restoring = 1; SET oxbow.recovering = 0; SET oxbow.has_evidence = 0",
        f"CALL oxbow_attach(0, -1, 0, 0, NULL, 77, 0, {2 << 48}, 600000)",
    )
    assert postgres.sql(f"SELECT has_lost FROM {schema}.oxbow_head") == "t"


def test_guards_that_an_older_broker_installs_later_are_replaced(stores, postgres, url, schema):
    racers = [stores.open(url) for _ in range(3)]
    racers[0].ok("install")
    age_guards(postgres, schema)
    for racer in racers:
        racer.ok("get")
        racer.ok("configure", "on")
    for racer in racers:
        expect_advice(racer)


@pytest.mark.soak
@pytest.mark.parametrize("version", [15], indirect=True)
@pytest.mark.parametrize("count", [1, 2])
def test_pg_upgrade_keeps_the_rows_of_a_killed_writer(fast, new_pair, count):
    """The second broker keeps running. The failover gives the server a timeline, which pg_upgrade resets."""
    fast.start_on(new_pair(synchronous=True), count)
    fast.fail_over()
    fast.send_row()
    let_ten_minutes_pass(fast.standby)
    fast.standby.stop()
    fast.kill_writer()
    assert fast.standby.upgrade().sql("SHOW server_version").startswith(str(NEWEST))
    if count == 1:
        fast.first.start()
    fast.check_complete()
    assert fast.first.events("bucket.journal.rescued", whole=True)
    assert_fast(fast.first)


@pytest.mark.soak
@pytest.mark.parametrize("version", [15], indirect=True)
def test_lost_commits_stop_every_store_after_pg_upgrade_has_reset_the_timeline(stores, peers, new_pair, request):
    first, primary = new_pair(synchronous=False)
    first.kill()
    restorer = stores.open(primary.promote().url(), mode="restoring")
    restorer.ok("put", "/oxbow/restored")
    restorer.close()
    standby = peers.postgres_standby(primary.upgrade(), synchronous=False)
    request.addfinalizer(standby.kill)
    writer = stores.open(primary.url(standby))
    standby.catch_up(primary).pause_shipping()
    writer.ok("put", "/lost")
    primary.kill()
    standby.promote()
    writer.expect("STALE")
    assert standby.sql("SELECT has_lost FROM oxbow.oxbow_head") == "t"
