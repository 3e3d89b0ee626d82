"""Named Kafka listeners on two brokers. A forwarder in front of each listener stands for its network."""

import certificates
import kafka_server
import pytest
from brokers import Member
from bundle_moves import PARTITIONS, spread
from confluent_kafka import Producer
from deviations import fixed_owners
from kafka_security import jaas, oxbow_settings, sasl
from link import Link
from ports import free_port
from protocol import Connection, Error
from rawpulsar import Connection as PulsarConnection
from records import DEADLINE, client_config, create, read
from rest import request
from secured import token
from waiting import wait_for

NAMES = ("INSIDE", "OUTSIDE", "BROKERS")
STATE_LOG = "__transaction_state-partition-11"  # of the transactional id "id"


def start(brokers, protocols, *settings):
    """Adds a broker whose `links` lead to its listeners, by name."""
    links = {name: brokers.enter_context(Link(free_port(), "127.0.0.7")) for name in protocols}
    (member,) = brokers.start(
        1,
        "kafkaListeners=" + ",".join(f"{name}://:{link.target_port}" for name, link in links.items()),
        "kafkaAdvertisedListeners=" + ",".join(f"{name}://{link.address}" for name, link in links.items()),
        "kafkaListenerSecurityProtocolMap=" + ",".join(f"{name}:{each}" for name, each in protocols.items()),
        f"kafkaInterBrokerListenerName={list(protocols)[-1]}",
        "kafkaGroupInitialRebalanceDelayMs=0",
        fixed_owners("the tests ask about a partition of a certain broker"),
        *settings,
    )
    member.links = links
    return member


def addresses(nodes):
    return {f"{node.host}:{node.port}" for node in nodes}


def transact(bootstrap, before=0, **options):
    producer = Producer(client_config(bootstrap, transactional_id="id", **options))
    producer.init_transactions(DEADLINE)
    producer.begin_transaction()
    for partition in range(PARTITIONS):
        producer.produce("t", b"v", partition=partition)
    producer.commit_transaction(DEADLINE)
    Producer(client_config(bootstrap, transactional_id="id", **options)).init_transactions(DEADLINE)  # awaits markers
    assert len(read(bootstrap, "t", PARTITIONS, **options)) == before + PARTITIONS


def used(members):
    return {name for member in members for name, link in member.links.items() if link.reply_bytes}


def test_clients_and_brokers_stay_on_their_listeners(brokers):
    plain = dict.fromkeys(NAMES, "PLAINTEXT")
    first, second = members = start(brokers, {"ONLY": "PLAINTEXT"} | plain), start(brokers, plain)
    outside = first.links["OUTSIDE"].address
    create(outside, "t", PARTITIONS)
    spread(brokers, "t", members)
    assert used(members) == {"OUTSIDE"}
    transact(outside)
    assert used(members) == {"OUTSIDE", "BROKERS"}

    remote = next(n for n in range(PARTITIONS) if brokers.owner(f"t-partition-{n}") is second)
    for name in NAMES:
        expected = {member.links[name].address for member in members}
        with Connection(first.links[name].address) as connection:
            assert addresses(connection.call("Metadata", 12, topics=[]).brokers) == expected
            assert addresses(connection.call("DescribeCluster", 1).brokers) == expected
            assert addresses([connection.call("FindCoordinator", 3, key="id", key_type=1)]) < expected
            assert addresses(fetch(connection, remote).node_endpoints) == {second.links[name].address}
    assert_second_is_missing(brokers, first.links["ONLY"].address, remote)


def fetch(connection, partition):
    topic = {"topic_id": connection.metadata("t").topic_id, "partitions": [{"partition": partition}]}
    return connection.call("Fetch", 16, topics=[topic])


def assert_second_is_missing(brokers, address, remote):
    """What Kafka answers if a live broker lacks the listener."""
    with Connection(address) as connection:
        metadata = connection.call("Metadata", 12, topics=[{"name": "t"}])
        assert addresses(metadata.brokers) == {address} and metadata.controller_id == metadata.brokers[0].node_id
        assert {p.error_code for p in metadata.topics[0].partitions} == {Error.NONE, Error.LISTENER_NOT_FOUND}
        found = metadata.topics[0].partitions[remote]
        assert (found.error_code, found.leader_id) == (Error.LISTENER_NOT_FOUND, -1)
        assert found.offline_replicas == found.replica_nodes and found.replica_nodes[0] >= 0
        old = connection.call("Metadata", 5, topics=[{"name": "t"}]).topics[0].partitions[remote]
        assert old.error_code == Error.LEADER_NOT_AVAILABLE
        page = connection.call("DescribeTopicPartitions", 0, topics=[{"name": "t"}]).topics[0].partitions[remote]
        assert (page.leader_id, page.offline_replicas) == (-1, found.replica_nodes)
        assert not fetch(connection, remote).node_endpoints
        brokers.move(STATE_LOG, brokers.members[1])
        refusal = connection.call("FindCoordinator", 3, key="id", key_type=1)
        assert (
            refusal.error_code == Error.COORDINATOR_NOT_AVAILABLE and "no listener named ONLY" in refusal.error_message
        )


@pytest.mark.soak
def test_a_broker_with_named_listeners_joins_one_with_a_port(brokers):
    (first,) = brokers.start(1)
    second = start(brokers, dict.fromkeys(("PLAINTEXT", "BROKERS"), "PLAINTEXT"))
    create(first.bootstrap, "t", PARTITIONS)
    spread(brokers, "t", [first, second])
    for done, coordinator in enumerate([first, second]):
        brokers.move(STATE_LOG, coordinator)
        assert len({brokers.owner(f"t-partition-{n}") for n in range(PARTITIONS)}) == 2
        transact(first.bootstrap, done * PARTITIONS)
    assert len(read(second.links["PLAINTEXT"].address, "t", PARTITIONS)) == 2 * PARTITIONS
    assert used([second]) == {"PLAINTEXT", "BROKERS"}


@pytest.mark.soak
def test_a_broker_does_not_call_another_without_the_tls_of_its_listener(brokers, tmp_path):
    tls = (f"{key}={value}" for key, value in certificates.Authority(tmp_path / "authority").broker_settings().items())
    first = start(brokers, {"INSIDE": "PLAINTEXT", "SSL": "SSL"}, *tls)
    second = start(brokers, {"INSIDE": "PLAINTEXT", "BROKERS": "PLAINTEXT"})
    create(first.links["INSIDE"].address, "t", PARTITIONS)
    spread(brokers, "t", [first, second])
    brokers.move(STATE_LOG, first)
    remote = next(n for n in range(PARTITIONS) if brokers.owner(f"t-partition-{n}") is second)
    producer = Producer(client_config(first.links["INSIDE"].address, transactional_id="id"))
    producer.init_transactions(DEADLINE)
    producer.begin_transaction()
    producer.produce("t", b"v", partition=remote)
    wait_for(lambda: second.events("kafka.peer.no_listener"), "the warning", DEADLINE)
    assert used([first, second]) == {"INSIDE"}


class Secured(Member):
    headers = {"Authorization": f"Bearer {token('admin')}"}


@pytest.mark.soak
@pytest.mark.parametrize("between", ["SSL", "SASL_SSL", "SASL_PLAINTEXT"])
def test_java_and_librdkafka_log_in_from_outside(brokers, tmp_path, between):
    """The Pulsar and HTTP ports have no TLS."""
    authority = certificates.Authority(tmp_path / "authority")
    identity = authority.issue("admin", "IP:127.0.0.7")
    settings = *oxbow_settings(tmp_path), f"tlsTrustCertsFilePath={authority.certificate}"
    settings += f"tlsCertificateFilePath={identity.certificate}", f"tlsKeyFilePath={identity.key}"
    brokers.new_member = Secured
    protocols = {"INSIDE": "SASL_PLAINTEXT", "OUTSIDE": "SASL_SSL", "BROKERS": between}
    members = [start(brokers, protocols, *settings) for _ in "ab"]
    outside = members[0].links["OUTSIDE"].address
    options = sasl("admin") | {"security_protocol": "SASL_SSL", "ssl_ca_location": str(authority.certificate)}
    create(outside, "t", PARTITIONS, **options)
    spread(brokers, "t", members)
    transact(outside, **options)
    assert used(members) == {"OUTSIDE", "BROKERS"}
    if between != "SSL":
        return

    (config := tmp_path / "client.properties").write_text(
        f"security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={authority.certificate}\n"
        + jaas("admin")
    )
    common = "--bootstrap-server", outside, "--command-config", config
    lines = "".join(f"{n}\t{n}\n" for n in range(100))
    kafka_server.tool("console-producer", *common, "--topic", "t", "--reader-property", "parse.key=true", stdin=lines)
    wanted = "--topic", "t", "--group", "g", "--from-beginning", "--isolation-level", "read_committed"
    found = kafka_server.tool("console-consumer", *common, *wanted, "--max-messages", 100 + PARTITIONS).split()
    assert sorted(found) == sorted([*map(str, range(100)), *"v" * PARTITIONS])
    described = kafka_server.tool("configs", *common, "--describe", "--all", "--entity-type", "brokers")
    assert all(f"OUTSIDE://{member.links['OUTSIDE'].address}" in described for member in members)
    assert used(members) == {"OUTSIDE", "BROKERS"}


def test_brokers_without_an_address_are_named_as_the_client_reached_them(brokers):
    first, second = members = brokers.start(2, "bindAddress=0.0.0.0")
    first.must("PUT", "persistent/public/default/t")
    brokers.move("t", second)
    with Connection(f"127.0.0.5:{first.kafka_port}") as connection:
        nodes = connection.call("Metadata", 12, topics=[]).brokers
        assert addresses(nodes) == {f"127.0.0.5:{member.kafka_port}" for member in members}
    wait_for(lambda: brokers.owner("t") is second, "the transfer", DEADLINE)
    with PulsarConnection("127.0.0.5", first.port, timeout=DEADLINE) as connection:
        connection.connect()
        found = connection.ask("lookup", topic="persistent://public/default/t", request_id=1)
        assert found["broker_service_url"] == f"pulsar://127.0.0.5:{second.port}"
    path = "/admin/v2/persistent/public/default/t/stats"
    redirect = request("GET", f"http://127.0.0.5:{first.web_port}{path}", follow=False)
    assert redirect.headers["Location"] == f"http://127.0.0.5:{second.web_port}{path}"
