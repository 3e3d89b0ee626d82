"""Kafka's Java tools, and the table of APIs in the manual."""

import json
import re

import pytest
from protocol import MESSAGES, TOP, Connection
from records import read, write


def test_the_manual_lists_what_api_versions_advertises(shared_broker):
    rows = re.findall(r"^\| (\d+) \| (\w+) \| (\d+)-?(\d*) \|", (TOP / "docs/use/kafka.md").read_text(), re.M)
    names = {message.api_key: message.api for message in MESSAGES.values()}
    with Connection(shared_broker.bootstrap) as connection:
        served = connection.call("ApiVersions", 0).api_keys
    documented = [(int(key), name, int(low), int(high or low)) for key, name, low, high in rows]
    assert documented == [(api.api_key, names[api.api_key], api.min_version, api.max_version) for api in served]


def test_topics_configs_and_transactions(server, tool, topic):
    at, named = ["--bootstrap-server", server.bootstrap], ["--topic", topic]
    tool("topics", *at, *named, "--create", "--partitions", 3, "--config", "retention.ms=3600000")
    tool("configs", *at, *named, "--alter", "--add-config", "compression.type=zstd")
    load = ["--num-records", 300, "--record-size", 100, "--throughput", 300]
    tool("producer-perf-test", *at, *named, *load, "--transactional-id", topic, "--transaction-duration-ms", 50)
    described = tool("topics", *at, *named, "--describe")
    assert all(text in described for text in ("PartitionCount: 3", "retention.ms=3600000", "compression.type=zstd"))
    assert re.search(rf"{topic}\s+0\s+\d+\s+CompleteCommit", tool("transactions", *at, "list"))
    assert len(read(server.bootstrap, topic, 3)) == 300


def test_the_quorum_is_led_by_the_controller(server, connection, tool):
    status = tool("metadata-quorum", "--bootstrap-server", server.bootstrap, "describe", "--status")
    values = dict(re.findall(r"^(\w+): +(.*)", status, re.M))
    cluster = connection.call("Metadata", 12)
    assert (values["ClusterId"], int(values["LeaderId"])) == (cluster.cluster_id, cluster.controller_id)
    assert values["MaxFollowerLag"] == "0" and len(json.loads(values["CurrentVoters"])) == 1


def test_log_dirs_show_the_stored_size(server, connection, topic):
    connection.create_topic(topic, 2)
    write(server.bootstrap, topic, [{"value": bytes(10000)}])
    (directory,) = connection.call("DescribeLogDirs", 4, topics=[{"topic": topic, "partitions": [0, 1, 2]}]).results
    sizes = {p.partition_index: p.partition_size // 1000 for t in directory.topics for p in t.partitions}
    assert sizes == {0: 10, 1: 0}


@pytest.mark.soak
def test_the_other_tools(server, connection, tool, topic):
    at, named = ["--bootstrap-server", server.bootstrap], ["--topic", topic]
    connection.create_topic(topic)
    tool("topics", *at, *named, "--alter", "--partitions", 2)
    sizes = json.loads(tool("log-dirs", *at, "--describe", "--topic-list", topic).splitlines()[-1])
    assert {p["partition"] for p in sizes["brokers"][0]["logDirs"][0]["partitions"]} == {f"{topic}-0", f"{topic}-1"}
    assert connection.call("Metadata", 12).cluster_id in tool("cluster", "cluster-id", *at)
    assert "Metadata(3): 0 to 13" in tool("broker-api-versions", *at)
    features = tool("features", *at, "describe")
    assert re.search(r"transaction.version .*FinalizedVersionLevel: 2", features)
    assert re.search(r"metadata.version .*FinalizedVersionLevel: 4.3-IV0", features)
    assert "num.partitions=1" in tool("configs", *at, "--describe", "--all", "--broker", 0)
    assert "SecurityDisabledException" in tool("acls", *at, "--list", check=False)
    assert "already elected" in tool("leader-election", *at, *named, "--partition", 0, "--election-type", "preferred")
    assert "No partition reassignments" in tool("reassign-partitions", *at, "--list")
    assert len(tool("transactions", *at, "find-hanging", "--broker-id", 0).splitlines()) == 1
    tool("topics", *at, *named, "--delete")
    assert topic not in tool("topics", *at, "--list")
