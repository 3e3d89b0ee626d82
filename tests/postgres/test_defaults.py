"""Brokers whose defaults for retention and expiry differ."""

import pytest
from mirroring import EARLIEST, Log, until
from protocol import Connection

LIMIT, MONTH, WEEK = "1000000000", "2592000000", "604800000"
LIMITED = f"kafkaLogRetentionBytes={LIMIT}"
SOON = "stoppedBrokerDefaultsSeconds=2"


def config(broker, topic, name):
    resources = [{"resource_type": 2, "resource_name": topic, "configuration_keys": [name]}]
    with Connection(broker.bootstrap) as connection:
        (result,) = connection.call("DescribeConfigs", 2, resources=resources).results
    return result.configs[0].value if result.configs else None


def findings(broker, kind="defaults"):
    return {row.get("subject"): row["message"] for row in broker.attention() if row["kind"] == kind}


def waits(broker, topic):
    def describe():  # each write that the database refuses costs the broker its connection
        done = broker.ctl("topics", "describe", topic, status=None)
        return done.returncode == 0 and done.stdout

    return "another broker's defaults may keep more" in until(describe, "the description")


def test_a_broker_without_the_limit_lifts_it_only_for_a_while(brokers):
    ttl = "persistent/public/default/old/messageTTL?applied=true"
    (first,) = brokers.start(1, LIMITED, SOON, "ttlDurationDefaultInSeconds=600")
    Log(first, "old").create()
    Log(first, "reset").create(configs={"retention.bytes": 5})
    (stray,) = brokers.start(1, SOON, "kafkaLogCleanupPolicy=compact")
    assert config(stray, "old", "retention.bytes") == "-1"
    until(lambda: config(first, "old", "retention.bytes") == "-1", "the larger value applies on both")
    assert first.must("GET", ttl).json() == 0
    said = findings(first)
    assert said.keys() == {"kafkaLogRetentionBytes", "kafkaLogCleanupPolicy", "ttlDurationDefaultInSeconds"}
    assert f"{LIMIT} on {first.id}; -1 on {stray.id}; -1 applies" in said["kafkaLogRetentionBytes"]
    assert "do not agree" in first.ctl("topics", "follow-defaults", "--lower", status=1).stderr
    Log(stray, "new").create()
    Log(stray, "reset").configure({})
    assert config(first, "new", "cleanup.policy") == ""
    stray.stop()
    until(lambda: not findings(first), "the stopped broker no longer counts")
    assert [config(first, name, "retention.bytes") for name in ("old", "new", "reset")] == [LIMIT] * 3
    assert first.must("GET", ttl).json() == 600
    assert "nothing removes records of new;" in findings(first, "topics")[None]


def test_a_broker_that_restarts_still_counts_and_a_raise_lasts_once_all_agree(brokers):
    (short,) = brokers.start(1, "kafkaLogRetentionMs=1")
    log = Log(short, "t").create()
    (long,) = brokers.start(1, f"kafkaLogRetentionMs={MONTH}")
    long.stop()
    short.restart()  # it has never seen the other one in this life
    log.write(["kept"])
    own = Log(short, "own").create(configs={"retention.ms": 1500})
    own.write(["later"])
    until(lambda: own.offset(EARLIEST) == 1, "the expiry of a later record")
    assert log.offset(EARLIEST) == 0
    assert f"{MONTH} on {long.id} (stopped)" in findings(short)["kafkaLogRetentionMs"]
    assert not short.events("kafka.retention.raised", whole=True) + long.events("kafka.retention.raised")

    short.stop()
    short.start(*brokers.settings, f"kafkaLogRetentionMs={MONTH}")
    until(lambda: short.events("kafka.retention.raised"), "the topic has stored the raise")
    short.must("POST", f"brokers/configuration/kafkaLogRetentionMs/{WEEK}")  # which overrides the stopped one's too
    assert findings(short) == {}
    assert [config(short, name, "retention.ms") for name in ("t", Log(short, "new").create().name)] == [MONTH, WEEK]


def test_two_halves_of_a_default_retention_do_not_replace_kafkas(brokers):
    (first,) = brokers.start(1, "defaultRetentionTimeInMinutes=60", "defaultRetentionSizeInMB=0")
    first.must("PUT", "persistent/public/default/of-pulsar/partitions", "1")
    Log(first, "of-pulsar").write(["a"])
    assert not waits(first, "of-pulsar")
    brokers.start(1, "defaultRetentionTimeInMinutes=0", "defaultRetentionSizeInMB=100")
    until(lambda: len(findings(first)) == 2, "both values are known")
    assert waits(first, "of-pulsar")


@pytest.mark.soak
def test_a_broker_that_cannot_store_its_defaults_suspends_deletion_and_is_named(brokers, postgres, schema):
    nodes = f"{schema}.oxbow_nodes"
    (first,) = brokers.start(1)
    first.stop()
    postgres.sql(
        f"DELETE FROM {nodes} WHERE path = '/oxbow/defaults'",
        f"ALTER TABLE {nodes} ADD CONSTRAINT refusal CHECK (path <> '/oxbow/defaults')",
    )
    first.start(*brokers.settings)
    Log(first, "t").create().write(["a"])
    assert not waits(first, "t")  # it is alone
    (second,) = brokers.start(1)
    until(lambda: waits(first, "t"), "the suspension")
    until(lambda: "the metadata store" in findings(first, "broker").get(second.id, ""), "status names it")
    postgres.sql(f"ALTER TABLE {nodes} DROP CONSTRAINT refusal")
    until(lambda: not waits(first, "t") and second.id not in findings(first, "broker"), "both have stored theirs")
