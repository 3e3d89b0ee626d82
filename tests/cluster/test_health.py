"""The health check names what a broker cannot serve, and the liveness route passes all the same."""

import json

from confluent_kafka import Consumer
from link import Link
from waiting import wait_for

DEADLINE = 60


def health(broker):
    assert broker.http("GET", "/status.html").status == 200
    return broker.rest("GET", "brokers/health")


def test_namespace_that_is_refused_is_named_until_it_loads(broker, zookeeper, chroot):
    node, topic = f"{chroot}/admin/policies/public/default", "persistent/public/default/t"
    with zookeeper.client() as nodes:
        policies = nodes.get(node)[0]
        nodes.set(node, json.dumps(json.loads(policies) | {"entryFilters": {"entryFilterNames": "jms"}}).encode())
        wait_for(lambda: "jms" in broker.rest("GET", "namespaces/public/default").text, "the new policies", DEADLINE)
        assert broker.rest("PUT", topic).status != 204
        answer = health(broker)
        assert answer.status == 200
        assert "degraded: no topic of namespace public/default loads: its namespace has entry filters" in answer.text
        nodes.set(node, policies)
    wait_for(lambda: broker.rest("PUT", topic).status == 204, "the topic loads", DEADLINE)
    assert broker.rest("GET", "persistent/public/default/absent/stats").status == 404
    assert health(broker).text == "ok"


def test_coordinator_that_cannot_start_is_named_until_it_does(broker):
    persistence = "namespaces/public/default/persistence"
    quorums = {"bookkeeperEnsemble": 5, "bookkeeperWriteQuorum": 5, "bookkeeperAckQuorum": 5}
    assert broker.rest("POST", persistence, json.dumps(quorums)).status == 204
    consumer = Consumer({"bootstrap.servers": broker.bootstrap, "group.id": "g", "log_level": 0})
    consumer.subscribe(["t"])
    wait_for(lambda: "Kafka coordinator" in health(broker).text, "the coordinator is reported", DEADLINE, 0.1)
    answer = health(broker)
    assert (answer.status, answer.text.split(":")[0]) == (200, "degraded")
    assert "cannot start: the BookKeeper cluster has too few writable bookies" in answer.text
    assert broker.rest("DELETE", persistence).status == 204
    wait_for(lambda: health(broker).text == "ok", "the coordinator starts", DEADLINE, 0.1)
    consumer.close()


def test_liveness_passes_while_zookeeper_is_down(new_broker, zookeeper, chroot, cluster_a):
    with Link(zookeeper.port) as link:
        uri = f"zk+hierarchical://{link.address}{cluster_a.root}"
        new_broker.start(f"metadataStoreUrl=zk:{link.address}{chroot}", f"bookkeeperMetadataServiceUri={uri}")
        link.refuse = True
        link.cut()
        wait_for(lambda: health(new_broker).status == 503, "the outage shows", DEADLINE)
        link.refuse = False
        wait_for(lambda: health(new_broker).text == "ok", "the broker reconnects", DEADLINE)
        assert new_broker.stop() == 0


def test_status_names_a_topic_whose_factor_is_above_the_write_quorum(broker):
    def findings():
        return [row["message"] for row in broker.attention() if row["kind"] == "topics"]

    broker.ctl("namespaces", "set-persistence", "public/default", "-e", 2, "-w", 2, "-a", 2)
    assert broker.ctl("topics", "create", "two", "--replication-factor", 2).stderr == ""
    assert "fewer copies" in broker.ctl("topics", "create", "three", "--replication-factor", 3).stderr
    assert "of three; raise them" in findings()[0]
    broker.ctl("namespaces", "set-persistence", "public/default", "-e", 3, "-w", 3, "-a", 2)
    wait_for(lambda: not findings(), "the new quorums", DEADLINE)


def test_a_hand_back_warns_of_what_pulsar_will_need(broker):
    broker.stop()
    broker.start(*broker.settings, "transactionCoordinatorEnabled=true")
    warnings = broker.ctl("storage", "hand-back", "default").stderr
    assert "aborted messages" in warnings and "Kafka producers" in warnings and "ZooKeeper" not in warnings
