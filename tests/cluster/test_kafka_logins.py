"""Kafka users, ACLs and transactions on two brokers that require a login."""

import json

import pytest
from brokers import Member
from confluent_kafka import Producer
from kafka_security import PASSWORD, acl, connect, oxbow_settings, sasl
from records import DEADLINE, client_config, read
from secured import Caller, token

from waiting import wait_for

PARTITIONS = 8


@pytest.mark.parametrize("plugin", ["token", pytest.param("basic", marks=pytest.mark.soak)])
def test_brokers_share_users_and_log_in_to_each_other(brokers, tmp_path, plugin):
    parameters = (
        f"token:{token('admin')}" if plugin == "token" else json.dumps({"userId": "admin", "password": PASSWORD})
    )
    login = f"brokerClientAuthenticationPlugin={plugin}", f"brokerClientAuthenticationParameters={parameters}"
    for name in "ab":
        brokers.members.append(brokers.enter_context(Member(tmp_path / name)))
        brokers.members[-1].start(*brokers.settings, *oxbow_settings(tmp_path), *login)
    first, second = brokers.members
    acls = acl("app", "ALL", "topic", "t"), acl("app", "WRITE", "transactional_id", "id")
    with connect(first.bootstrap, "admin") as a, connect(second.bootstrap, "admin") as b:
        wait_for(lambda: len(a.call("Metadata", 1).brokers) == 2, "both brokers", 60)
        a.create_topic("t", PARTITIONS)
        first.login = second.login = ("--token", token("admin"))
        first.ctl("users", "create", "app", "--password-stdin", stdin=PASSWORD)
        a.set_acls(acls[0])
        second.ctl("acls", "create", "--user", "app", "--transactional-id", "id", "--operation", "write")
        wait_for(lambda: first.ctl("acls", "list").stdout.count("User:app") == 2, "the ACLs of both brokers", 60)
        wait_for(lambda: b.has_acls(*acls), "the ACLs on the other broker", 60)
        wait_for(lambda: all(p.leader_id >= 0 for p in a.metadata("t").partitions), "the leaders", 60)
        if len({p.leader_id for p in a.metadata("t").partitions}) == 1:
            root = Caller(first, token("admin"))
            lookup = "/lookup/v2/topic/persistent/public/default/t-partition-0"
            other = second if root.must("GET", lookup).json()["httpUrl"] == first.web_url else first
            bundle = root.must("GET", f"{lookup}/bundle").text
            root.must("PUT", f"namespaces/public/default/{bundle}/unload?destinationBroker={other.id}")
    config = client_config(second.bootstrap, transactional_id="id", **sasl("app", "SCRAM-SHA-256"))
    producer = Producer(config)
    producer.init_transactions(DEADLINE)
    producer.begin_transaction()
    for partition in range(PARTITIONS):
        producer.produce("t", b"v", partition=partition)
    producer.commit_transaction(DEADLINE)
    Producer(config).init_transactions(DEADLINE)  # awaits the markers
    assert len(read(first.bootstrap, "t", PARTITIONS, **sasl("admin"))) == PARTITIONS
    assert any("WriteTxnMarkers" in Caller(m, token("admin")).must("GET", "/metrics").text for m in brokers.members)
