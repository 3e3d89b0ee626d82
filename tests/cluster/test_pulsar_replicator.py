"""A real Pulsar without deduplication replicates into an Oxbow that has it."""

import json
import os

import pytest
from oxbowd import SMALL
from rest import JSON, request, topic_path
from security import connect
from waiting import wait_for

pytestmark = pytest.mark.soak

SECONDS = 90
TOPIC = "persistent://public/geo/orders"


def admin(server, method, path, body=None):
    return request(method, f"{server.web_url}/admin/v2/{path}", body and json.dumps(body), JSON).ok()


@pytest.fixture
def target(new_broker):
    """Its size limit is 10 KiB above the source's, whose replicator would otherwise skip a full chunk."""
    new_broker.start(*SMALL, "clusterName=west", "brokerDeduplicationEnabled=true", "maxMessageSize=5253120")
    new_broker.must("PUT", "namespaces/public/geo")
    new_broker.must("PUT", f"{topic_path(TOPIC)}/subscription/s")
    return new_broker


@pytest.fixture(params=["pulsar.repl", "geo"])
def source(peers, target, request):
    prefix = request.param
    server = peers.standalone(systemTopicEnabled=False, topicLevelPoliciesEnabled=False, replicatorPrefix=prefix)
    both = ["standalone", "west"]
    admin(server, "PUT", "clusters/west", {"serviceUrl": target.web_url, "brokerServiceUrl": target.url})
    admin(server, "POST", "tenants/public", {"adminRoles": [], "allowedClusters": both})
    admin(server, "PUT", "namespaces/public/geo", {"replication_clusters": both})
    yield server
    server.kill()


def test_every_message_arrives_once_and_in_order(source, target):
    sent = []

    def send(client, payloads, **options):
        """Each call is a new producer under the same name, whose sequence ids start at 0."""
        producer = client.create_producer(TOPIC, producer_name="p", block_if_queue_full=True, **options)
        for payload in payloads:
            producer.send_async(payload, None)
            sent.append(payload)
        producer.flush()
        producer.close()

    def numbers(count):
        return [b"%d" % i for i in range(len(sent), len(sent) + count)]

    def replicated():
        replicator = admin(source, "GET", f"{topic_path(TOPIC)}/stats").json()["replication"].get("west")
        return replicator and replicator["connected"] and replicator["replicationBacklog"] == 0

    def stored():
        return target.stats(TOPIC)["msgInCounter"]

    with connect(source) as client:
        client.subscribe(TOPIC, "markers", replicate_subscription_state_enabled=True)
        send(client, [])
        wait_for(replicated, "the replicator", SECONDS, 0.1)
        send(client, numbers(10))
        send(client, numbers(10))
        send(client, numbers(100), batching_enabled=True, batching_max_messages=7)
        send(client, [os.urandom(6_000_000)], chunking_enabled=True)
        wait_for(replicated, "the first messages", SECONDS, 0.1)
        assert stored() >= len(sent)

        target.must("POST", f"{topic_path(TOPIC)}/maxMessageSize", "1000")
        send(client, [*numbers(2), bytes(2000), b"after the refused one"])
        wait_for(lambda: target.events("replicator.halted"), "the refusal", SECONDS)
        target.must("DELETE", f"{topic_path(TOPIC)}/maxMessageSize")
        wait_for(replicated, "the refused message", SECONDS, 0.1)

        target.stop()
        send(client, numbers(3000))
        target.start()
        wait_for(lambda: stored() > 500, "a part of the backlog", SECONDS)
        target.restart("kill")
        send(client, [b"last"])
        wait_for(replicated, "the backlog", SECONDS, 0.1)

    with connect(target) as client:
        consumer = client.subscribe(TOPIC, "s")
        for payload in sent:
            assert consumer.receive(SECONDS * 1000).data() == payload
