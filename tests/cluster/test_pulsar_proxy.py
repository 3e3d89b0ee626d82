"""Pulsar's proxy and its WebSocket service in front of two Oxbow brokers."""

import base64
import contextlib
import json
import re

import pulsar
import pytest
import websocket
from brokers import Member
from deviations import fixed_owners
from rest import JSON, request, topic_path
from secured import BROKER_LOGIN, SETTINGS, Caller, settings, token
from verdicts import NAMESPACE_PATH, TOPIC, TOPIC_PATH, caller, prepare
from waiting import wait_for

pytestmark = pytest.mark.soak

SECONDS = 60
EARLIEST = pulsar.InitialPosition.Earliest
PLACED = fixed_owners("the tests check which broker the proxy reaches")
KEEP = {"defaultRetentionTimeInMinutes": -1, "defaultRetentionSizeInMB": -1}


@pytest.fixture
def start_proxy(peers):
    with contextlib.ExitStack() as stack:

        def start(broker, **more):
            proxy = peers.proxy(broker.url, broker.web_url, **more)
            stack.callback(proxy.kill)
            return proxy

        yield start


@pytest.fixture
def as_root(monkeypatch):
    """Makes the REST calls of `brokers` those of a superuser."""
    monkeypatch.setattr(Member, "headers", {"Authorization": f"Bearer {token('root')}"})


def connect(proxy, role=None):
    login = pulsar.AuthenticationToken(token(role)) if role else None
    quiet = pulsar.ConsoleLogger(pulsar.LoggerLevel.Error)
    return contextlib.closing(pulsar.Client(proxy.url, login, operation_timeout_seconds=SECONDS, logger=quiet))


def socket(proxy, kind, topic, suffix="", role=None):
    url = f"{proxy.websocket_url}/{kind}/{topic_path(topic)}{suffix}"
    header = {"Authorization": f"Bearer {token(role)}"} if role else {}
    return contextlib.closing(websocket.create_connection(url, SECONDS, header=header, http_no_proxy=[proxy.host]))


def publish(producer, text):
    producer.send(json.dumps({"payload": base64.b64encode(text.encode()).decode(), "properties": {"text": text}}))
    assert json.loads(producer.recv())["result"] == "ok"


def take(consumer):
    """Receives and acknowledges a message."""
    message = json.loads(consumer.recv())
    consumer.send(json.dumps({"messageId": message["messageId"]}))
    assert base64.b64decode(message["payload"]).decode() == message["properties"]["text"]
    return message["properties"]["text"]


def wait_no_backlog(owner, topic):
    wait_for(lambda: owner.stats(topic)["subscriptions"]["s"]["msgBacklog"] == 0, "the acknowledgements", SECONDS)


def check_clients_follow_their_topic(brokers, proxy):
    topic = "persistent://public/default/binary"
    with connect(proxy) as client:
        producer = client.create_producer(topic, schema=pulsar.schema.StringSchema(), send_timeout_millis=0)
        consumer = client.subscribe(topic, "s", schema=pulsar.schema.StringSchema())
        for number, owner in enumerate(brokers.members * 2):
            brokers.move(topic, owner)
            producer.send(str(number))
            message = consumer.receive(SECONDS * 1000)
            assert message.value() == str(number)
            consumer.acknowledge(message)
            wait_no_backlog(owner, topic)


def check_admin_requests_reach_the_owner(brokers, proxy):
    """The proxy follows the redirects itself."""
    topic = "persistent://public/default/wide"
    url = f"{proxy.web_url}/admin/v2/{topic_path(topic)}"
    request("PUT", f"{url}/partitions", "3", JSON, follow=False).ok()
    for number, owner in enumerate(brokers.members):
        brokers.move(f"{topic}-partition-0", owner)
        request("PUT", f"{url}-partition-0/subscription/s{number}", follow=False).ok()
        position = '{"ledgerId": -1, "entryId": -1}'
        request("POST", f"{url}-partition-0/subscription/s{number}/resetcursor", position, JSON, follow=False).ok()
        assert request("GET", f"{url}-partition-0/stats", follow=False).ok().json()["ownerBroker"] == owner.id
    with connect(proxy) as client:
        consumer = client.subscribe(re.compile(f"{topic}.*"), "all", initial_position=EARLIEST)
        client.create_producer(topic).send(b"found")
        assert consumer.receive(SECONDS * 1000).data() == b"found"
    assert len(request("GET", f"{url}/partitioned-stats", follow=False).ok().json()["partitions"]) == 3


def check_websockets_follow_their_topic(brokers, proxy):
    topic = "persistent://public/default/web"
    with socket(proxy, "consumer", topic, "/s") as consumer, socket(proxy, "producer", topic) as producer:
        for number, owner in enumerate(brokers.members * 2):
            brokers.move(topic, owner)
            publish(producer, str(number))
            assert take(consumer) == str(number)
            wait_no_backlog(owner, topic)
    with socket(proxy, "reader", topic, "?messageId=earliest") as reader:
        assert [take(reader) for _ in range(4)] == list("0123")


def test_clients_admin_requests_and_websockets(brokers, start_proxy):
    first, _ = brokers.start(2, PLACED, *(f"{name}={value}" for name, value in KEEP.items()))
    proxy = start_proxy(first)
    check_clients_follow_their_topic(brokers, proxy)
    check_admin_requests_reach_the_owner(brokers, proxy)
    check_websockets_follow_their_topic(brokers, proxy)


def secured_proxy(role, **more):
    """The settings of a proxy that authenticates its clients, and logs in to the brokers with a role."""
    login = BROKER_LOGIN | {"brokerClientAuthenticationParameters": f"token:{token(role)}"}
    return SETTINGS | login | {"authorizationEnabled": False} | more


@pytest.mark.parametrize("forward", [False, True], ids=["name", "token"])
def test_the_proxy_and_its_client_both_need_the_permission(brokers, start_proxy, as_root, forward):
    """The proxy passes on either the client's name or its token."""
    first, second = brokers.start(
        2, PLACED, *settings(proxyRoles="proxy", authenticateOriginalAuthData=forward, **KEEP)
    )
    prepare(first)
    brokers.move(TOPIC, second)
    proxy = start_proxy(first, **secured_proxy("proxy", forwardAuthorizationCredentials=forward))

    with connect(proxy, "writer") as client, pytest.raises(pulsar.AuthorizationError):
        client.create_producer(TOPIC)
    first.must("POST", f"{NAMESPACE_PATH.removeprefix('/admin/v2/')}/permissions/proxy", '["produce", "consume"]')
    with connect(proxy, "writer") as writer, connect(proxy, "reader") as reader:
        writer.create_producer(TOPIC).send(b"allowed")
        assert reader.subscribe(TOPIC, "s").receive(SECONDS * 1000).data() == b"allowed"
        with pytest.raises(pulsar.AuthorizationError):
            reader.create_producer(TOPIC)
        with pytest.raises(pulsar.AuthorizationError):
            writer.subscribe(TOPIC, "other")

    statuses = {role: caller(proxy, role).call("GET", f"{TOPIC_PATH}/stats").status for role in ("reader", "nobody")}
    assert statuses == {"reader": 200, "nobody": 403}
    assert Caller(proxy).call("GET", f"{TOPIC_PATH}/stats").status == 401


def test_the_websocket_service_reads_oxbows_permissions(brokers, start_proxy, as_root, zookeeper, chroot):
    """The service checks its clients itself, and does not name them to the brokers."""
    first, second = brokers.start(2, PLACED, *settings(**KEEP))
    prepare(first)
    brokers.move(TOPIC, second)
    store = f"zk:{zookeeper.address}{chroot}"
    stores = {"metadataStoreUrl": store, "configurationMetadataStoreUrl": store}
    proxy = start_proxy(first, **secured_proxy("root", authorizationEnabled=True, **stores))
    with (
        socket(proxy, "consumer", TOPIC, "/s", "reader") as consumer,
        socket(proxy, "producer", TOPIC, role="writer") as producer,
    ):
        publish(producer, "allowed")
        assert take(consumer) == "allowed"
    for role, status in (("reader", 403), (None, 401)):
        with pytest.raises(websocket.WebSocketBadStatusException) as refusal:
            socket(proxy, "producer", TOPIC, role=role)
        assert refusal.value.status_code == status
