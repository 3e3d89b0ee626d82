"""The rows of fast writes: commands for store_shell.py, and SQL that disturbs the rows or their guards."""

import contextlib
import subprocess

from postgres import program
from store_shell import ABSENT, PATIENCE
from waiting import wait_for


def send(store, verb, obj=0, number=0, value="", journal=1, version=0, repeats=1):
    return store.send(f"rows.{verb}", f"{journal}:{obj}:{number}:{repeats}", value, version)


def call(store, *words, **options):
    return send(store, *words, **options).answer()


def expect_advice(store, word="100", cause=""):
    """Waits for an obstacle, or for a percentage of the budget."""
    advice = ""

    def matches():
        nonlocal advice
        advice = store.ok("advice")
        return advice.split()[0] == word and cause in advice

    try:
        wait_for(matches, word, PATIENCE, 0.02)
    finally:
        print("advice:", advice)


def open_writer(stores, url, advice="100", **config):
    store = stores.open(url, **config)
    store.ok("install")
    store.call("ephemeral", "/fence", "", ABSENT)
    store.ok("configure", "on")
    expect_advice(store, advice)
    return store


@contextlib.contextmanager
def transaction(server, statement):
    """Runs a statement, and commits it at the end of the block."""
    command = [program("psql"), "-XqAt", "-vON_ERROR_STOP=1", server.url()]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as psql:
        print(f"BEGIN ISOLATION LEVEL REPEATABLE READ; {statement}; SELECT 'open';", file=psql.stdin, flush=True)
        assert "open\n" in psql.stdout
        yield
        psql.communicate("COMMIT;")


def before_insert(server, schema, statement):
    server.sql(
        f"CREATE OR REPLACE FUNCTION {schema}.hook() RETURNS trigger LANGUAGE plpgsql AS "
        f"$$ BEGIN {statement}; RETURN NULL; END $$",
        f"CREATE OR REPLACE TRIGGER hook BEFORE INSERT ON {schema}.oxbow_rows EXECUTE FUNCTION {schema}.hook()",
    )


def break_guard(server, schema):
    server.sql(
        f"CREATE OR REPLACE FUNCTION {schema}.oxbow_guard_publications() RETURNS text LANGUAGE plpgsql AS "
        "'BEGIN RETURN (SELECT nowhere FROM pg_publication); END'"
    )


def connections(schema):
    return f"(SELECT count(*) FROM pg_stat_activity WHERE application_name = '{schema}')"


def let_ten_minutes_pass(server):
    server.wait_for("SELECT count(missing_since) > 0 FROM oxbow.oxbow_standbys")
    server.sql("UPDATE oxbow.oxbow_standbys SET missing_since = missing_since - interval '10 minutes'")
