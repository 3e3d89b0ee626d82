"""Brokers whose Kafka address works only for clients, as with containers whose ports are mapped to localhost."""

import socket

import pytest
from brokers import Member
from bundle_moves import PARTITIONS, spread
from certificates import Authority
from confluent_kafka import Producer
from hosts import Hosts
from link import Link
from ports import free_port
from records import DEADLINE, client_config, create, read
from waiting import wait_for

ELSEWHERE = "127.0.0.9"  # stands for a container's own localhost


def tls_settings(folder):
    """The certificate does not name the host that clients are told."""
    identity = (authority := Authority(folder)).issue("broker", "IP:127.0.0.1")
    return (
        f"tlsCertificateFilePath={identity.certificate}",
        f"tlsKeyFilePath={identity.key}",
        f"tlsTrustCertsFilePath={authority.certificate}",
        "brokerClientTlsEnabled=true",
        "brokerServicePortTls=0",
        "webServicePortTls=0",
    )


@pytest.mark.parametrize("tls", [False, True], ids=["plain", "tls"])
def test_transactions_do_not_need_the_address_for_clients(brokers, tmp_path, tls):
    hosts = Hosts(tmp_path)
    hosts.set("localhost", "127.0.0.1" if tls else ELSEWHERE)
    shared = *brokers.settings, *(tls_settings(tmp_path / "authority") if tls else ())
    for name in "ab":
        port, tls_port = free_port(), free_port()
        brokers.enter_context(socket.socket()).bind((ELSEWHERE, port))  # it refuses connections
        own = [f"kafkaServicePort={port}", f"kafkaAdvertisedAddress=localhost:{port}"]
        own += [f"kafkaServicePortTls={tls_port}", f"kafkaAdvertisedAddressTls=localhost:{tls_port}"] * tls
        brokers.members.append(brokers.enter_context(Member(tmp_path / name)))
        brokers.members[-1].start(*shared, *own, env=hosts.env)
    assert_transactions_work(brokers)


class Mapped(Member):
    """A broker whose Pulsar and HTTP ports, but not its Kafka port, are published at advertisedAddress."""

    @property
    def id(self):
        return f"{ELSEWHERE}:{self.web_port}"

    @property
    def web_url(self):
        return f"http://{self.id}"


def test_transactions_use_the_address_for_clients_if_only_that_works(brokers, tmp_path):
    for name in "ab":
        member, port = brokers.enter_context(Mapped(tmp_path / name)), free_port()
        member.port, member.web_port = free_port(), free_port()
        for published in (member.port, member.web_port):
            brokers.enter_context(Link(published, ELSEWHERE, published))
        brokers.enter_context(socket.socket()).bind((ELSEWHERE, port))
        own = f"advertisedAddress={ELSEWHERE}", f"kafkaServicePort={port}", f"kafkaAdvertisedAddress=127.0.0.1:{port}"
        brokers.members.append(member.start(*brokers.settings, *own))
    assert_transactions_work(brokers)


def assert_transactions_work(brokers):
    first, second = brokers.members
    wait_for(lambda: all(len(m.must("GET", "brokers").json()) == 2 for m in brokers.members), "both brokers", 60)
    create(first.bootstrap, "t", PARTITIONS)
    spread(brokers, "t", [first, second])
    config = client_config(first.bootstrap, transactional_id="id", broker_address_family="v4")
    producer = Producer(config)
    producer.init_transactions(DEADLINE)
    producer.begin_transaction()
    for partition in range(PARTITIONS):
        producer.produce("t", b"v", partition=partition)
    producer.commit_transaction(DEADLINE)
    Producer(config).init_transactions(DEADLINE)  # awaits the markers
    assert len(read(first.bootstrap, "t", PARTITIONS, broker_address_family="v4")) == PARTITIONS
    assert any("WriteTxnMarkers" in member.http("GET", "/metrics").text for member in brokers.members)
