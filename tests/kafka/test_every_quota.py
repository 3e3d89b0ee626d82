"""Every quota key on every form of entity has an effect, or is refused, or gets a warning."""

import itertools
import re

import pytest
from audit import KINDS, QUOTA_KEYS, UNENFORCED, create_topic, source, warnings
from client_quotas import FETCH, MUTATION, PRODUCE, TIME, alter, entry, produce, quota
from kafka_security import acl
from protocol import Connection, Error

USER, CLIENT, IP = "user", "client-id", "ip"
ENTITIES = [
    u | c for u in ({USER: "alice"}, {USER: None}, {}) for c in ({CLIENT: "test"}, {CLIENT: None}, {}) if u or c
]
ADDRESSES = [{IP: "127.0.0.1"}, {IP: None}]
DOUBTS = [
    ({USER: "*"}, "--entity-default"),
    ({CLIENT: "<default>"}, "--entity-default"),
    ({USER: "app-*"}, "name each user"),
    ({USER: "User:alice"}, "remove that"),
    ({USER: "ANONYMOUS"}, "anonymousUserRole"),
    ({USER: "CN=a, O=b"}, "whoami"),
]


@pytest.fixture
def secured(secured_oxbow):
    return secured_oxbow


def test_each_key_and_entity_type_has_a_row():
    keys = re.search(r"ox_quota_key_names\[OX_QUOTA_KEYS\] = \{(.*?)\}", source("src/kafka/quotas/record.c"), re.S)[1]
    assert set(re.findall(r'"(\w+)"', keys)) == {key for key, outcome in QUOTA_KEYS.items() if callable(outcome)}
    types = re.findall(r'#define OX_QUOTA_\w+ "(.+?)"', source("src/kafka/quotas/record.h"))
    assert set(types) == {kind for entity in ENTITIES + ADDRESSES for kind in entity}


@pytest.mark.parametrize(
    ("key", "kind"), [*itertools.product([PRODUCE, FETCH, TIME], KINDS), (MUTATION, "kafka"), (MUTATION, "partitioned")]
)
def test_effects(secured, admin, topic, key, kind):
    def is_throttled():
        with secured.connect("alice") as alice:
            return QUOTA_KEYS[key](alice, topic)

    create_topic(admin, secured.rest, topic, kind)
    admin.set_acls(acl("alice", "ALL", "topic", topic))
    produce(admin, topic)
    assert not is_throttled()
    before = secured.broker.events("kafka.quota.doubtful")
    for entity in ENTITIES[:3] if key == TIME else ENTITIES:  # the others would also slow down `admin`
        with quota(admin, entity, **{key: 1e-6 if key == TIME else 1}):
            assert is_throttled(), entity
    assert secured.broker.events("kafka.quota.doubtful") == before


@pytest.mark.parametrize("key", QUOTA_KEYS)
def test_refusals(admin, key):
    for entity in ADDRESSES if callable(QUOTA_KEYS[key]) else ENTITIES + ADDRESSES:
        (result,) = alter(admin, entry(entity, **{key: 1}))
        assert result.error_code == Error.INVALID_REQUEST and UNENFORCED.remedy in result.error_message


@pytest.mark.parametrize(("entity", "remedy"), DOUBTS, ids=str)
def test_doubts(secured, admin, entity, remedy):
    ((kind, name),) = entity.items()
    with quota(admin, entity, **{PRODUCE: 1}):
        assert remedy in warnings(secured.broker, "kafka.quota.doubtful", f'"{kind} {name}"')


def test_a_user_needs_authentication(broker):
    with Connection(broker.bootstrap) as connection:
        alter(connection, *(entry({USER: name}, **{FETCH: 1e9}) for name in ("ANONYMOUS", "alice", "CN=bob")))
    for user in ("alice", "CN=bob"):
        assert "authenticationEnabled=true" in warnings(broker, "kafka.quota.doubtful", f"user {user}")
    assert len(broker.events("kafka.quota.doubtful")) == 2


def test_pulsar_clients_are_not_limited(broker):
    with Connection(broker.bootstrap) as connection:
        for rate in (1e9, 2e9):
            alter(connection, entry({USER: None}, **{PRODUCE: rate}))
    (line,) = broker.events("kafka.quota.kafka_only")
    assert "set-publish-rate" in line
