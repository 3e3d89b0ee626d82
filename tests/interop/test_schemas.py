"""Schemas on the embedded store: Pulsar's answers, real clients, settings, bad input, crashes and the upgrade."""

import contextlib
import json
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
import schemas
from binaries import BUILD
from java_client import client_jars
from oxbowd import CRASH_STATUS, SMALL
from pulsar import InitialPosition
from python_client import new_client
from recorded import with_recorded_data
from schema_calls import BROKEN, GOLDEN, V0, V1, transcript
from schemas import Topic, avro, primitive
from waiting import wait_for

REFUSED = "IncompatibleSchema"


@pytest.fixture
def orders(shared_broker, topic):
    return Topic(shared_broker, topic)


def stored_schema_ledgers(broker):
    """Stops the broker and counts the schema ledgers in its store."""
    assert broker.stop() == 0
    return subprocess.check_output([BUILD / "oxbow-inspect", broker.data, "ledgers"], text=True).count("schemaId")


def test_answers_are_those_of_pulsar(shared_broker):
    pairs = zip(transcript(shared_broker), json.loads(GOLDEN.read_text()), strict=True)
    wrong = [f"Oxbow:  {ours}\nPulsar: {theirs}" for ours, theirs in pairs if ours != theirs]
    assert not wrong, "\n".join(wrong)


def test_typed_java_clients(shared_broker):
    schemas.run_java(client_jars(), shared_broker.url, *schemas.JAVA_SCENARIOS)


def test_typed_messages_of_the_first_release_stay_readable(new_broker):
    broker = with_recorded_data(new_broker, "0.1.0-first/typed").start(*schemas.RELEASE_SETTINGS).restart()
    with contextlib.closing(new_client(broker)) as client:
        for topic, schema, value in schemas.python_samples():
            assert client.subscribe(topic, "s", schema=schema).receive(30_000).value() == value
            client.create_producer(topic, schema=schema).send(value)
            again = client.subscribe(topic, "again", schema=schema, initial_position=InitialPosition.Earliest)
            assert [again.receive(30_000).value() for _ in range(2)] == [value, value]
    schemas.run_java(client_jars(), broker.url, "afterUpgrade")


def test_concurrent_producers_of_all_partitions_get_one_version(orders):
    assert orders.broker.rest("PUT", f"{orders.path}/partitions", "16").status == 204
    with ThreadPoolExecutor(16) as pool:
        assert set(pool.map(lambda n: Topic(orders.broker, f"{orders.id}-partition-{n}").produce(V0), range(16))) == {0}
    stats = orders.broker.rest("GET", f"{orders.path}/partitioned-internalStats").json()["partitions"].values()
    assert [ledger["ledgerId"] for one in stats for ledger in one["schemaLedgers"]] == orders.ledgers() * 16


def test_refusal_names_version_strategy_field_and_rule(orders):
    orders.upload(V0)
    for reason in (
        orders.ask("producer", BROKEN, producer_id=1)["message"],
        orders.rest("POST", "compatibility", BROKEN).reason(),
    ):
        assert all(word in reason for word in ("version 0", "FULL", "item", "int", "string")), reason


def test_broker_settings_apply_at_once(broker):
    def setting(name, value):
        assert broker.rest("POST", f"brokers/configuration/{name}/{value}").status < 300

    orders = Topic(broker, "orders")
    assert [orders.produce(body) for body in (V0, BROKEN, None)] == [0, REFUSED, "ok"]
    setting("schemaCompatibilityStrategy", "ALWAYS_COMPATIBLE")
    assert orders.produce(BROKEN) == 1
    setting("isSchemaValidationEnforced", "true")
    assert orders.produce(None) == REFUSED
    setting("isAllowAutoUpdateSchemaEnabled", "false")
    assert [orders.produce(V1), orders.produce(V0)] == [REFUSED, 0]
    assert broker.rest("GET", "namespaces/public/default/isAllowAutoUpdateSchema").json() is False
    broker.rest("POST", "namespaces/public/default/isAllowAutoUpdateSchema", "true")
    assert orders.produce(V1) == 2
    system = Topic(broker, "__transaction_buffer_snapshot")
    assert [system.upload(V0), system.upload(BROKEN)] == [0, 1]
    setting("systemTopicSchemaCompatibilityStrategy", "FULL")
    assert system.rest("POST", "schema", V1).status == 409


def test_protobuf_is_checked_only_with_its_checker(broker):
    orders, setting = Topic(broker, "orders"), "schemaRegistryCompatibilityCheckers"
    orders.upload(V0 | {"type": "PROTOBUF"})
    assert orders.rest("POST", "compatibility", BROKEN | {"type": "PROTOBUF"}).status == 202
    broker.stop()
    with pytest.raises(RuntimeError, match="MyCheck"):
        broker.start(*SMALL, f"{setting}=MyCheck")
    broker.start(*SMALL, f"{setting}={schemas.ALL_CHECKERS}")
    assert orders.rest("POST", "compatibility", BROKEN | {"type": "PROTOBUF"}).status == 409


BAD_BODIES = {
    "no body": (None, 400, '"type"'),
    "array": ([], 400, '"type"'),
    "unknown type": (primitive("XML"), 400, "XML"),
    "definition as an object": (V0 | {"schema": {}}, 400, "string"),
    "nested property": (V0 | {"properties": {"a": []}}, 400, "properties"),
    "many properties": (V0 | {"properties": {str(n): "" for n in range(50_000)}}, 422, "1000 properties"),
    "cut JSON": (V0 | {"schema": '{"type":'}, 422, "JSON"),
    "undefined name": (avro(item="strnig"), 422, "strnig"),
    "too deep": (V0 | {"schema": '{"type":"array","items":' * 500 + '"int"' + "}" * 500}, 422, "128"),
    "half a pair": ({"type": "KEY_VALUE", "schema": '{"key": 1}'}, 422, '"value"'),
}


@pytest.mark.parametrize("case", BAD_BODIES)
def test_bad_upload_names_the_cause_and_stores_nothing(orders, case):
    body, status, cause = BAD_BODIES[case]
    for route in ("schema", "compatibility"):
        answer = orders.rest("POST", route, body)
        assert answer.status == status and cause in answer.reason(), answer.text
    assert orders.produce(V0) == 0


def test_bad_commands_leave_the_topic_usable(orders):
    huge = V0 | {"schema": V0["schema"] + " " * 5_000_000}
    assert "limit is 1048576" in orders.ask("producer", huge, producer_id=1)["message"]
    assert orders.subscribe(huge) == orders.ask("get_or_create_schema", huge).error() == REFUSED
    assert "type 99" in orders.ask("producer", primitive("UNKNOWN"), producer_id=1)["message"]
    assert orders.produce(V0) == 0
    assert orders.subscribe(V0 | {"schema": "\0é"}) == REFUSED
    assert "8 bytes" in orders.ask("get_schema", schema_version=b"abc")["error_message"]
    assert "no version 7" in orders.ask("get_schema", schema_version=(7).to_bytes(8))["error_message"]
    assert orders.rest("GET", "schema/latest").status == 404


def test_non_persistent_namesake_does_not_take_the_schema_with_it(orders):
    namesake = Topic(orders.broker, orders.id, "non-persistent")
    assert [orders.produce(V0), namesake.produce(V0)] == [0, 0]
    assert orders.broker.rest("DELETE", f"{namesake.path}?force=true").status < 300
    assert orders.versions() == [0]


def test_deleting_a_namespace_deletes_its_schema_ledgers(new_broker):
    broker = new_broker.start(*SMALL, "forceDeleteNamespaceAllowed=true")
    broker.rest("PUT", "namespaces/public/shop")
    used = Topic(broker, "public/shop/used")
    assert [used.produce(V0), used.produce(V1)] == [0, 1]
    broker.rest("POST", f"{used.path}/maxProducers", "5")
    Topic(broker, "public/shop/never%20cr%C3%A9ated").upload(V0)
    Topic(broker, "elsewhere").upload(V0)
    assert stored_schema_ledgers(broker) == 5
    assert broker.start().rest("DELETE", "namespaces/public/shop?force=true").status == 204
    assert stored_schema_ledgers(broker) == 1


@pytest.mark.parametrize(("point", "versions"), [("schema.after_create", [0]), ("schema.after_commit", [0, 1])])
def test_crash_keeps_the_committed_versions_and_no_other_ledger(new_broker, point, versions):
    broker = new_broker.start(crash_point=f"{point}:2")
    orders = Topic(broker, "orders")
    orders.upload(V0)
    with pytest.raises(OSError):
        orders.upload(V1)
    assert broker.process.wait(30) == CRASH_STATUS
    broker.start()
    assert orders.versions() == versions
    wait_for(lambda: len(versions) == 2 or broker.events("schema.sweeping"), "the sweep", 60)
    assert stored_schema_ledgers(broker) == len(versions)


def test_oxbowctl_reads_definitions_and_its_own_output(orders, tmp_path):
    def schemas_verb(verb, *words, status=0):
        return orders.broker.ctl("schemas", verb, orders.id, *words, status=status).output

    file = tmp_path / "order.avsc"
    file.write_text(json.dumps(json.loads(V0["schema"]), indent=2), encoding="utf-8-sig", newline="\r\n")
    assert "--type" in schemas_verb("upload", "-f", file, status=2)
    assert schemas_verb("upload", "-f", file, "--type", "avro").split() == ["version", "0"]
    file.write_text(schemas_verb("get", "-o", "json"))
    assert schemas_verb("upload", "-f", file).split() == ["version", "0"]
    file.write_text(json.dumps(BROKEN))
    assert "item" in schemas_verb("compatibility", "-f", file, status=1)
    orders.upload(V1 | {"type": "avro"})
    assert '"note"' in schemas_verb("get") and '"note"' not in schemas_verb("get", "--version", "0")
    assert schemas_verb("get", "-a").count('"item"') == 2
