"""The broker's defaults for retention, the cleanup policy and timestamps."""

import time

import pytest
from oxbowd import SMALL
from protocol import Connection, Error
from records import DEADLINE, read, write
from test_admin import APPEND, BROKER, DELETE, SET, TOPIC, alter, describe, new
from waiting import wait_for

OVERRIDE, STATIC, BUILT_IN = 1, 4, 5
WEEK = "604800000"
DEFAULTS = {  # a topic config: Oxbow's setting, and a value that is not the built-in one
    "cleanup.policy": ("kafkaLogCleanupPolicy", "compact,delete"),
    "message.timestamp.after.max.ms": ("kafkaLogMessageTimestampAfterMaxMs", "5000"),
    "message.timestamp.before.max.ms": ("kafkaLogMessageTimestampBeforeMaxMs", "6000"),
    "message.timestamp.type": ("kafkaLogMessageTimestampType", "LogAppendTime"),
    "retention.bytes": ("kafkaLogRetentionBytes", "5000000000"),
    "retention.ms": ("kafkaLogRetentionMs", "-1"),
}


@pytest.fixture(params=["oxbow", pytest.param("real_kafka", marks=pytest.mark.soak)])
def configured(request):
    """A connection to a broker that has all of DEFAULTS."""
    if request.param == "oxbow":
        server = request.getfixturevalue("new_broker").start(*SMALL, *map("=".join, DEFAULTS.values()))
    else:
        server = request.getfixturevalue("peers").kafka({f"log.{name}": v for name, (_, v) in DEFAULTS.items()})
    with Connection(server.bootstrap) as connection:
        yield connection


def sources(configs):
    return {config.name: (config.value, config.config_source) for config in configs if config.name in DEFAULTS}


def shown(connection, name, key, kind=TOPIC):
    """The value and its source, and the synonyms other than the built-in default."""
    (config,) = describe(connection, name, kind, [key], include_synonyms=True).configs
    synonyms = [(s.name, s.value, s.source) for s in config.synonyms if s.source != BUILT_IN]
    return config.value, config.config_source, synonyms


def set_default(broker, setting, value):
    return broker.rest("POST", f"brokers/configuration/{setting}/{value}")


def test_defaults_have_kafkas_sources_and_synonyms(configured):
    def expect(result, key, value, source, *synonyms):
        assert result.error_code == Error.NONE, result
        expected = (value, source, [*synonyms, (f"log.{key}", DEFAULTS[key][1], STATIC)])
        wait_for(lambda: shown(configured, "t", key) == expected, str(expected))

    inherited = {name: (value, STATIC) for name, (_, value) in DEFAULTS.items()}
    for validate_only in (True, False):
        (created,) = configured.call("CreateTopics", 7, topics=[new("t")], validate_only=validate_only).topics
        assert sources(created.configs) == inherited
    configured.call("Metadata", 12, topics=[{"name": "automatic"}], allow_auto_topic_creation=True)
    wait_for(lambda: sources(describe(configured, "automatic").configs) == inherited, "the automatic topic")
    for name, (_, value) in DEFAULTS.items():
        expect(created, name, value, STATIC)
        assert shown(configured, "0", f"log.{name}", BROKER) == (value, STATIC, [(f"log.{name}", value, STATIC)])

    ms, policy = "retention.ms", "cleanup.policy"
    for value in ("-1", WEEK):
        expect(alter(configured, "t", (SET, ms, value)), ms, value, OVERRIDE, (ms, value, OVERRIDE))
    expect(alter(configured, "t", (DELETE, ms, None)), ms, "-1", STATIC)
    assert alter(configured, "t", (APPEND, policy, "compact")).error_code == Error.NONE
    wait_for(lambda: shown(configured, "t", policy)[1] == OVERRIDE, "the override")
    assert sorted(shown(configured, "t", policy)[0].split(",")) == ["compact", "delete"]
    configured.call("AlterConfigs", 2, resources=[{"resource_type": TOPIC, "resource_name": "t"}])
    wait_for(lambda: sources(describe(configured, "t").configs) == inherited, "no overrides")


def test_a_changed_default_deletes_nothing_in_existing_topics(broker):
    def retention(name):
        return shown(connection, name, "retention.ms")[:2]

    def records(name):
        return len(read(broker.bootstrap, name, auto_offset_reset="earliest"))

    with Connection(broker.bootstrap) as connection:
        connection.create_topic("built-in")
        assert set_default(broker, "kafkaLogRetentionMs", -1).status == 200
        connection.create_topic("unlimited")
        assert set_default(broker, "kafkaLogRetentionMs", 1).status == 200
        connection.create_topic("own", 1, {"retention.ms": -1})
        connection.create_topic("short")
        for name in ("built-in", "unlimited"):  # neither request removes an override
            assert alter(connection, name, (DELETE, "retention.ms", None)).error_code == Error.NONE
            connection.call("AlterConfigs", 2, resources=[{"resource_type": TOPIC, "resource_name": name}])
    broker.restart("kill")
    for name in ("built-in", "unlimited", "own", "short"):
        write(broker.bootstrap, name, [{"value": "v"}])
    wait_for(lambda: records("short") == 0, "the expiry", DEADLINE, 0.2)
    with Connection(broker.bootstrap) as connection:
        kept = {name: (*retention(name), records(name)) for name in ("built-in", "unlimited", "own")}
        assert kept == {"built-in": (WEEK, BUILT_IN, 1), "unlimited": ("-1", STATIC, 1), "own": ("-1", OVERRIDE, 1)}
        assert alter(connection, "own", (DELETE, "retention.ms", None)).error_code == Error.NONE
        assert retention("own") == ("1", STATIC)


def test_defaults_are_enforced_in_kafka_topics_only(new_broker):
    broker = new_broker.start(*SMALL, *map("=".join, DEFAULTS.values()))
    assert broker.rest("PUT", "persistent/public/default/of-pulsar/partitions", "1").status == 204
    with Connection(broker.bootstrap) as connection:
        connection.create_topic("t")
        wait_for(lambda: not connection.call("FindCoordinator", 3, key="group").error_code, "a coordinator")
        for name in ("of-pulsar", "__consumer_offsets"):
            configs = sources(describe(connection, name).configs)
            assert configs and STATIC not in {source for _, source in configs.values()}
    start_ms = int(time.time() * 1000)
    write(broker.bootstrap, "t", [{"key": "k", "timestamp": 1}])
    write(broker.bootstrap, "of-pulsar", [{"value": "no key", "timestamp": 1}])
    assert read(broker.bootstrap, "t")[0].timestamp()[1] >= start_ms
    assert read(broker.bootstrap, "of-pulsar")[0].timestamp()[1] == 1


def test_an_invalid_default_is_refused(shared_broker):
    answer = set_default(shared_broker, "kafkaLogCleanupPolicy", "compacted")
    assert answer.status == 412 and "kafkaLogCleanupPolicy" in answer.json()["reason"]
    assert set_default(shared_broker, "kafkaLogRetentionMs", -2).status == 412
