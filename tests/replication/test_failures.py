"""A replicator that cannot deliver names the cause, keeps its backlog, and delivers it after the repair."""

import contextlib
import json
import re
import time

import pytest
import secured
from ports import free_port
from pulsar.schema import StringSchema
from sites import SECONDS, TOKEN_PLUGIN, SecureGeoBroker, introduce, new_topic, numbered
from tls_broker import ROOT_TOKEN
from waiting import wait_for

VALUES = numbered("m", 5)


def assert_stuck(source, target, topic, cause):
    def is_explained():
        return re.search(cause, source.replicator(topic, target).get("error", ""), re.I)

    wait_for(is_explained, f"'{cause}' in the statistics", SECONDS)
    wait_for(
        lambda: re.search(f" (WARN|ERROR) replicat.*({cause})", source.log(), re.I), f"'{cause}' in the log", SECONDS
    )
    assert source.replicator(topic, target)["replicationBacklog"] == len(VALUES)


def assert_repaired(source, target, topic, values=VALUES):
    source.drain(topic, target)
    assert target.read(topic) == values
    stats = source.replicator(topic, target)
    assert stats["connected"] and "error" not in stats


def test_an_unknown_and_then_unreachable_cluster(new_sites):
    east, west = new_sites(2)
    topic = new_topic(east, west)
    east.must("DELETE", "clusters/west")
    east.send(topic, VALUES)
    assert_stuck(east, west, topic, "unknown cluster")
    east.register(west, brokerServiceUrl=f"pulsar://127.0.0.1:{free_port()}")
    assert_stuck(east, west, topic, "refused")
    east.register(west)
    assert_repaired(east, west, topic)


@pytest.mark.soak
def test_a_cluster_record_with_the_sources_own_address(new_sites):
    east, west = new_sites(2)
    east.register(west, brokerServiceUrl=east.url, serviceUrl=east.web_url)
    topic = new_topic(east, west)
    east.send(topic, VALUES)
    assert_stuck(east, west, topic, "its own cluster")
    east.register(west)
    assert_repaired(east, west, topic)
    assert east.read(topic) == VALUES


@pytest.mark.soak
def test_a_namespace_that_the_target_lacks(east, west):
    topic = new_topic(east, replication_clusters=["east", "west"])
    east.send(topic, VALUES)
    assert_stuck(east, west, topic, "namespace")
    west.must("PUT", f"namespaces/{topic.removeprefix('persistent://').removesuffix('/t')}", "{}")
    assert_repaired(east, west, topic)


def test_an_incompatible_schema(east, west):
    topic = new_topic(east, west)
    schema = f"schemas/{topic.removeprefix('persistent://')}/schema"
    west.must("POST", schema, json.dumps({"type": "INT64", "schema": "", "properties": {}}))
    with contextlib.closing(east.client.create_producer(topic, schema=StringSchema())) as producer:
        producer.send(VALUES[0].decode())
    east.send(topic, VALUES[1:])  # these have no schema, and must not overtake the first
    assert_stuck(east, west, topic, "schema")
    west.must("DELETE", schema)
    assert_repaired(east, west, topic)
    assert west.must("GET", schema).json()["type"] == "STRING"


@pytest.mark.soak
def test_a_message_that_is_too_large_for_the_target(east, west):
    topic = new_topic(east, west)
    west.ctl("topics", "create", topic)
    west.ctl("topicPolicies", "set-max-message-size", topic, "-m", 1000)
    large = b"x" * 2000  # of a replicated message, only the payload counts
    east.send(topic, [large])
    east.send(topic, VALUES[1:])
    assert_stuck(east, west, topic, "size|large")
    west.ctl("topicPolicies", "remove-max-message-size", topic)
    assert_repaired(east, west, topic, [large, *VALUES[1:]])


@pytest.fixture
def secure_sites(start_site):
    sites = [start_site(name, member=SecureGeoBroker) for name in ("east", "west")]
    introduce(*sites)
    return sites


def test_an_untrusted_certificate_a_wrong_token_and_a_missing_permission(secure_sites):
    east, west = secure_sites
    east.register(west, brokerClientTrustCertsFilePath=str(east.authority.certificate))
    topic = new_topic(east, west)
    east.send(topic, VALUES)
    assert_stuck(east, west, topic, "certificate")
    for token, cause in ((secured.token("root", b"wrong"), "authenticat"), (secured.token("copier"), "authoriz|permi")):
        east.register(west, authenticationPlugin=TOKEN_PLUGIN, authenticationParameters=f"token:{token}")
        assert_stuck(east, west, topic, cause)
        assert token not in east.log() + west.log() + json.dumps(east.stats(topic))
    east.register(west, authenticationPlugin=TOKEN_PLUGIN, authenticationParameters=f"token:{ROOT_TOKEN}")
    assert_repaired(east, west, topic)


def test_the_expiry_of_the_client_certificate_follows_the_record(secure_sites):
    def days_left():
        expiry = east.metrics().get('oxbow_tls_certificate_expiry_timestamp_seconds{endpoint="cluster:west"}', 0)
        return round((expiry - time.time()) / 86400)

    east, west = secure_sites
    east.send(new_topic(east, west), VALUES)
    for days in 5, 90:
        own = west.authority.issue(f"copier-{days}", days=days)
        east.register(west, brokerClientCertificateFilePath=str(own.certificate), brokerClientKeyFilePath=str(own.key))
        wait_for(lambda days=days: days_left() == days, f"{days} days are left", SECONDS, 0.1)


@pytest.mark.soak
def test_a_token_file_that_appears_later(secure_sites, tmp_path):
    east, west = secure_sites
    token = tmp_path / "late-token"
    east.register(west, authenticationPlugin=TOKEN_PLUGIN, authenticationParameters=token.as_uri())
    topic = new_topic(east, west)
    east.send(topic, VALUES)
    assert_stuck(east, west, topic, "file")
    token.write_text(ROOT_TOKEN)
    assert_repaired(east, west, topic)


@pytest.mark.soak
def test_the_brokers_own_token_creates_partitions_over_tls(secure_sites):
    east, west = secure_sites
    topic = new_topic(east, west)
    east.ctl("topics", "create-partitioned-topic", topic, "-p", 2)
    east.send(f"{topic}-partition-1", VALUES)
    assert_repaired(east, west, f"{topic}-partition-1")
    assert len(west.client.get_topic_partitions(topic)) == 2
