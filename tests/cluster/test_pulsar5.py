"""Pulsar 5: its Java clients and pulsar-admin against Oxbow, and its broker in turns with Oxbow."""

import json
import re
from pathlib import Path

import java_client
import jvm
import pulsar_admin
import pytest
import schemas
from oxbowd import SMALL
from pulsar_admin import GOLDEN, differs
from handover import ONE_BOOKIE, SMALL_BUCKETS, fill_with_pulsar, java, site, tree  # noqa: F401 (fixtures)
from toolchain import need

pytestmark = pytest.mark.soak

# The recorded answers are those of pulsar-admin 4.0. Version 5 asks or prints these in another way.
CHANGED_CALLS = re.compile(r"namespaces (set-clusters|get-anti-affinity-namespaces|[gs]et-propert)")
REMOVED_CALLS = ("brokers healthcheck -tv V2",)
REMOVED_MEMBERS = ("brokerClientSslFactoryPlugin", "clusterThatCanDeleteNamespace", "consumersAfterMarkDeletePosition")


@pytest.fixture
def jars():
    need("java", "mvn")
    return jvm.jars("client5")


@pytest.fixture
def pulsar5():
    """The settings that make `site` start Pulsar 5."""
    return ONE_BOOKIE | {"jars": "pulsar5"}


def run(source, *arguments):
    return jvm.run([*jvm.command("client5"), str(source), *arguments], source.name, 900)


def v5(broker, *words):
    output = run(Path(__file__).with_name("ScalableClient.java"), broker.url, *words)
    return re.findall(r"^(?:OK|ERROR): .*", output, re.M)


def without_removed(value):
    if isinstance(value, dict):
        return {name: without_removed(one) for name, one in value.items() if not name.startswith(REMOVED_MEMBERS)}
    return [without_removed(one) for one in value] if isinstance(value, list) else value


def test_the_classic_java_client(new_broker, jars):
    broker = new_broker.start(*SMALL)
    assert set(re.findall(r"^ok (\w+)", run(java_client.SOURCE, broker.url), re.M)) == set(java_client.NAMES)
    schemas.run_java(jars, broker.url, *schemas.JAVA_SCENARIOS)


def test_the_v5_api_says_that_the_broker_lacks_scalable_topics(new_broker, jars):
    broker = new_broker.start(*SMALL)
    regular, scalable = "persistent://public/default/t", "topic://public/default/t"
    answers = v5(broker, "send", regular, "receive", regular, "send", scalable)
    causes = ["does not support scalable topics"] * 2 + [f"name is not valid: {scalable}"]
    assert all(cause in answer for cause, answer in zip(causes, answers, strict=True)), answers
    assert broker.must("GET", "namespaces/public/default/topics").json() == []


def test_pulsar_admin(new_broker, jars):
    broker = new_broker.start(*SMALL, "brokerDeleteInactiveTopicsEnabled=false")
    wrong = {}
    with pulsar_admin.Run(jars, broker.web_url, broker.url, "recorded") as tool:
        for golden, (call, answer, _) in zip(json.loads(GOLDEN.read_text()), tool.all(), strict=True):
            if CHANGED_CALLS.match(call.line):
                wrong[call.line] = answer[1] != golden[1] and f"exit status {answer[1]}"
            elif not call.ours and call.line not in REMOVED_CALLS:
                wrong[call.line] = wrong.get(call.line) or differs(without_removed(golden), answer)
        assert tool.ask(["scalable-topics", "create", "topic://public/default/t"])["status"] == 1
    assert not {line: why for line, why in wrong.items() if why}


def test_handover_in_both_directions(site, cluster_a, pulsar5):  # noqa: F811
    site.start_pulsar(cluster_a, **pulsar5, **SMALL_BUCKETS)
    fill_with_pulsar(site, cluster_a)
    site.topic("POST", "holes/maxProducers", 11)
    for topic in ("typed", "batched-keys"):
        site.topic("PUT", f"{topic}/subscription/s")
    site.client("evolve", "typed", "a b")
    site.client("batch", "batched-keys", "a1 b1 a2 c1")
    site.compact("batched-keys")
    for topic in ("batch", "idle-batch"):
        site.topic("PUT", f"{topic}/unload")  # stores the acknowledgements within a batch
    site.kill()  # the other topics' ledgers stay open, and their positions stay in cursor ledgers

    site.start_oxbow(cluster_a)
    assert (site.policy("GET", "messageTTL"), site.topic("GET", "holes/maxProducers")) == (777777, 11)
    site.topic("POST", "holes/maxConsumers", 12)
    site.send("holes", "e f")
    site.expect("holes", "b d e f", ack="e")
    site.expect("batch", "a c d e", ack="d")
    site.expect("delayed", "now")
    assert site.client("compacted", "batched-keys") == "b1 a2 c1"
    site.send("batched-keys", "c2")
    site.compact("batched-keys")
    site.client("evolve", "typed", "c")
    assert site.oxbow.stop() == 0

    site.start_pulsar(cluster_a, **pulsar5, **SMALL_BUCKETS)
    assert (site.topic("GET", "holes/maxProducers"), site.topic("GET", "holes/maxConsumers")) == (11, 12)
    site.send("holes", "g")
    site.expect("holes", "b d f g", ack="f")
    site.expect("batch", "a c e")
    site.expect("delayed", "now")
    assert site.client("compacted", "batched-keys") == "b1 a2 c2"
    assert site.client("decode", "typed") == "0:a=A 1:b=B 2:c=C"
    site.pulsar.stop()

    site.start_oxbow(cluster_a)
    site.expect("holes", "b d g")
    site.expect("idle-batch", "a c d e")
    assert site.client("compacted", "idle-keys") == "b1 a2"


def test_oxbow_does_not_start_beside_scalable_topics(site, cluster_a, pulsar5):  # noqa: F811
    site.start_pulsar(cluster_a, **pulsar5)
    assert v5(site.pulsar, "send", "topic://public/default/wide") == ["OK: sent"]
    site.kill()
    before = tree(site.zookeeper, f"{site.chroot}/managed-ledgers")
    with pytest.raises(RuntimeError, match="scalable topics of Pulsar 5, such as topic://public/default/wide"):
        site.start_oxbow(cluster_a)
    assert tree(site.zookeeper, f"{site.chroot}/managed-ledgers") == before

    site.start_pulsar(cluster_a, **pulsar5)
    assert v5(site.pulsar, "receive", "topic://public/default/wide") == ["OK: scalable"]
    site.rest("DELETE", "scalable/public/default/wide?force=true")
    site.pulsar.stop()
    with site.zookeeper.client() as client:  # as if Pulsar had written a child just after the deletion
        client.ensure_path(f"{site.chroot}/topics/public/default/wide/segments")
    site.start_oxbow(cluster_a)
