"""One broker's Kafka listeners: their settings, addresses and logins. tests/cluster has those with several brokers."""

import base64
import socket
import subprocess

import certificates
import pytest
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient
from kafka_security import Client, oxbow_settings, sasl
from protocol import Connection, Error
from records import client_config, create, read, write
from secured import SETTINGS

from binaries import BUILD
from oxbowd import checked_broker
from ports import free_port
from rest import request
from waiting import wait_for

TOKENS = " ".join(f"{name}={value}" for name, value in SETTINGS.items())
CLUSTER = "metadataStoreUrl=zk:unused.invalid:2181 bookkeeperMetadataServiceUri=zk://unused.invalid:2181/ledgers"
ONE = "kafkaListeners=PLAINTEXT://:1"


def told(address):
    """The one address that Metadata, DescribeCluster and FindCoordinator all give."""
    with Connection(address) as connection:
        nodes = connection.call("Metadata", 12, topics=[]).brokers + connection.call("DescribeCluster", 1).brokers
        nodes.append(connection.call("FindCoordinator", 3, key="group"))
    (found,) = {f"{node.host}:{node.port}" for node in nodes}
    return found


def configs(connection):
    node = connection.call("Metadata", 12, topics=[]).brokers[0].node_id
    resource = {"resource_type": 4, "resource_name": str(node), "configuration_keys": None}
    found = connection.call("DescribeConfigs", 4, resources=[resource]).results[0].configs
    return {config.name: config.value for config in found if "listener" in config.name}


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


@pytest.mark.parametrize("wildcard", ["0.0.0.0", "::"])
def test_clients_are_told_the_address_at_which_they_arrived(new_broker, wildcard):
    if wildcard == "::" and not has_ipv6():
        pytest.skip("this machine has no IPv6")
    broker = new_broker.start(*new_broker.settings, f"bindAddress={wildcard}")
    for host in "127.0.0.1", "127.0.0.5":
        assert told(f"{host}:{broker.kafka_port}") == f"{host}:{broker.kafka_port}"
    lookup = f"http://127.0.0.5:{broker.web_port}/lookup/v2/topic/persistent/public/default/t"
    for header, host in ("mapped.example:80", "mapped.example"), ("[fd00::1]", "[fd00::1]"), ("a@b", "127.0.0.5"):
        found = request("GET", lookup, headers={"Host": header}).ok().json()
        assert found["brokerUrl"] == f"pulsar://{host}:{broker.port}"
        assert found["httpUrl"] == f"http://{host}:{broker.web_port}"


@pytest.mark.parametrize("setting", ["advertisedAddress=127.0.0.1", "kafkaAdvertisedAddress=127.0.0.1:{}"])
def test_a_chosen_loopback_address_is_kept(new_broker, setting):
    new_broker.kafka_port = port = free_port()
    new_broker.port = free_port()
    new_broker.start(*new_broker.settings, "bindAddress=0.0.0.0", setting.format(port))
    assert told(f"127.0.0.5:{port}") == f"127.0.0.1:{port}"


def test_each_listener_has_its_own_address(new_broker):
    a, b, c, d = (free_port() for _ in range(4))
    new_broker.start(
        *new_broker.settings,
        f"kafkaListeners=in://:{a}, Out://:{b},ANY://0.0.0.0:{c},PLAINTEXT://127.0.0.6:{d}",
        "kafkaAdvertisedListeners=OUT://[fd00::1]:443",
        "kafkaListenerSecurityProtocolMap=IN:plaintext,out:PLAINTEXT,ANY:PLAINTEXT,UNUSED:SSL",
    )
    assert told(f"127.0.0.1:{a}") == f"127.0.0.1:{a}"
    assert told(f"127.0.0.1:{b}") == "fd00::1:443"
    assert told(f"127.0.0.5:{c}") == f"127.0.0.5:{c}"
    assert told(f"127.0.0.6:{d}") == f"127.0.0.6:{d}"
    with pytest.raises(ConnectionRefusedError):
        Connection(f"127.0.0.5:{a}")
    with Connection(f"127.0.0.1:{b}") as connection:
        assert configs(connection) == {
            "listeners": f"IN://127.0.0.1:{a},OUT://127.0.0.1:{b},ANY://0.0.0.0:{c},PLAINTEXT://127.0.0.6:{d}",
            "advertised.listeners": f"IN://127.0.0.1:{a},OUT://[fd00::1]:443,ANY://:{c},PLAINTEXT://127.0.0.6:{d}",
            "listener.security.protocol.map": "IN:PLAINTEXT,OUT:PLAINTEXT,ANY:PLAINTEXT,PLAINTEXT:PLAINTEXT",
            "inter.broker.listener.name": "PLAINTEXT",
        }


@pytest.mark.parametrize(
    ("setting", "host"), [("bindAddress=0.0.0.0", "127.0.0.6"), ("advertisedAddress=127.0.0.1", "127.0.0.1")]
)
def test_an_empty_advertised_host_of_a_listener_with_one_address(new_broker, setting, host):
    port = free_port()
    listeners = f"kafkaListeners=PLAINTEXT://127.0.0.6:{port}", "kafkaAdvertisedListeners=PLAINTEXT://:19092"
    new_broker.start(*new_broker.settings, setting, *listeners)
    assert told(f"127.0.0.6:{port}") == f"{host}:19092"


def test_the_two_ports_are_described_as_listeners(secured_oxbow):
    with secured_oxbow.connect("admin") as connection:
        found = configs(connection)
    both = f"PLAINTEXT://{secured_oxbow.bootstrap},SSL://{secured_oxbow.ssl}"
    assert found["listeners"] == found["advertised.listeners"] == both
    assert found["listener.security.protocol.map"] == "PLAINTEXT:SASL_PLAINTEXT,SSL:SASL_SSL"


def check_config(folder, settings):
    options = [word for setting in settings.split() for word in ("--set", setting)]
    command = [BUILD / "oxbowd", "--check-config", "--data", folder, *options]
    return subprocess.run(command, capture_output=True, text=True)


@pytest.mark.parametrize(
    ("settings", "error"),
    [
        ("kafkaListeners=host:9092", 'kafkaListeners: "host:9092" is not NAME://HOST:PORT'),
        ("kafkaListeners=SSL://:65536", "is not NAME://HOST:PORT"),
        ("kafkaListeners=,", "kafkaListeners: the list has no listener"),
        (f"{ONE},plaintext://:2", '"plaintext://:2" repeats the name'),
        (f"{ONE},SSL://:1", '"SSL://:1" repeats the port'),
        (f"{ONE},SSL://127.0.0.1:1", "PLAINTEXT in kafkaListeners and SSL in kafkaListeners both have the port 1"),
        ("kafkaListeners=PLAINTEXT://0.0.0.0:6650", "brokerServicePort and PLAINTEXT in kafkaListeners both have"),
        ("kafkaServicePort=8080", "webServicePort and kafkaServicePort both have the port 8080"),
        ("kafkaServicePortTls=9092", "kafkaServicePort and kafkaServicePortTls both have the port 9092"),
        ("webServicePort=6650", "brokerServicePort and webServicePort both have the port 6650"),
        ("webServicePortTls=8080", "webServicePortTls and webServicePort both have the port 8080"),
        ("advertised.listeners=PLAINTEXT://h:1", "this is a setting of Kafka; use kafkaAdvertisedListeners"),
        ("kafkaListeners=" + ",".join(f"L{n}://:0" for n in range(17)), "at most 16 listeners"),
        ("kafkaListeners=IN://:1", "kafkaListenerSecurityProtocolMap: the listener IN has no protocol"),
        (f"{ONE} kafkaListenerSecurityProtocolMap=OUT:TLS", '"OUT:TLS" has a protocol other than'),
        (f"{ONE} kafkaListenerSecurityProtocolMap=SSL", '"SSL" is not NAME:PROTOCOL'),
        (f"{ONE} kafkaListenerSecurityProtocolMap=PLAINTEXT:SSL,PLAINTEXT:PLAINTEXT", "repeats the name"),
        (f"{ONE} kafkaAdvertisedListeners=OUT://h:1", '"OUT://h:1" has a name that is not in kafkaListeners'),
        (f"{ONE} kafkaAdvertisedListeners=PLAINTEXT://0.0.0.0:1", "is not an address that clients can connect to"),
        (f"{ONE} kafkaInterBrokerListenerName=IN", 'kafkaInterBrokerListenerName: "IN" is not in kafkaListeners'),
        (f"{ONE} kafkaServicePort=2", "kafkaServicePort has no effect with kafkaListeners"),
        ("kafkaAdvertisedListeners=PLAINTEXT://h:1", "kafkaAdvertisedListeners has no effect without kafkaListeners"),
        ("kafkaListeners=SSL://:1", "a TLS port needs tlsCertificateFilePath"),
        ("kafkaListeners=SASL_PLAINTEXT://:1", "SASL_PLAINTEXT, which needs authenticationEnabled"),
        (f"{ONE} {TOKENS}", "PLAINTEXT, on which no client can log in"),
        (f"kafkaListeners=SSL://:1 {TOKENS}", "SSL, on which no client can log in"),
        (f"{CLUSTER} kafkaListeners=SSL://:1,SASL_SSL://:2", "kafkaInterBrokerListenerName: name the one"),
        (f"{CLUSTER} {ONE} {TOKENS} anonymousUserRole=a", "brokers would call each other without a login"),
        (f"{CLUSTER} {ONE} brokerClientTlsEnabled=true", "brokerClientTlsEnabled asks for TLS between brokers"),
        (
            f"{CLUSTER} kafkaListeners=SASL_PLAINTEXT://:1 authenticationEnabled=true authenticationProviders=basic "
            f"basicAuthConf=data:;base64,{base64.b64encode(b'a:$apr1$salt$' + b'x' * 22).decode()}",
            "brokers need a token or a password",
        ),
    ],
    ids=lambda value: value[-30:],
)
def test_wrong_settings_are_refused(tmp_path, settings, error):
    done = check_config(tmp_path, settings)
    assert done.returncode == 2 and error in done.stderr, done.stderr


def test_ports_that_a_start_can_share_are_accepted(tmp_path):
    for settings in ("webServicePort=0 brokerServicePort=0", "kafkaListeners=PLAINTEXT://127.0.0.2:6650"):
        done = check_config(tmp_path, settings)
        assert (done.returncode, done.stderr) == (0, "")
    done = check_config(tmp_path, "webServicePort=9092")
    assert done.returncode == 0 and "so Kafka clients cannot connect" in done.stderr


def test_a_taken_port_stops_the_start(new_broker):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        settings = f"kafkaListeners=PLAINTEXT://:0,B://:{port}", "kafkaListenerSecurityProtocolMap=B:PLAINTEXT"
        assert not new_broker.launch(*new_broker.settings, *settings).wait_ready()
    assert f"kafkaListeners: B cannot listen on 127.0.0.1:{port}" in new_broker.log()


class Protocols:
    """A broker with a listener for each protocol. It takes passwords and certificates, and has an anonymous role."""

    def __init__(self, broker):
        self.authority = certificates.Authority(broker.folder / "certificates")
        self.at = {name: f"127.0.0.1:{free_port()}" for name in ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")}
        self.broker = broker.start(
            *broker.settings,
            *oxbow_settings(broker.folder),
            *(f"{key}={value}" for key, value in self.authority.broker_settings().items()),
            "anonymousUserRole=guest",
            "kafkaListeners=" + ",".join(f"{name}://{address}" for name, address in self.at.items()),
        )
        identity = self.authority.issue("admin")
        self.trust = {"ssl_ca_location": str(self.authority.certificate)}
        self.admin = {"ssl_certificate_location": str(identity.certificate), "ssl_key_location": str(identity.key)}


@pytest.fixture(scope="module")
def protocols(tmp_path_factory):
    with checked_broker(tmp_path_factory.mktemp("protocols")) as broker:
        yield Protocols(broker)


@pytest.mark.parametrize("name", ["SSL", "SASL_PLAINTEXT", "SASL_SSL"])
def test_each_protocol_has_its_login(protocols, topic, name):
    options = (protocols.admin if name == "SSL" else sasl("admin")) | (protocols.trust if "SSL" in name else {})
    options |= {"security_protocol": name}
    create(protocols.at[name], topic, 1, **options)
    write(protocols.at[name], topic, [{"value": b"v"}], **options)
    assert len(read(protocols.at[name], topic, **options)) == 1


def test_a_listener_without_sasl_takes_no_password_and_still_authorizes(protocols):
    with Client(protocols.at["PLAINTEXT"]) as client:
        assert client.call("SaslHandshake", 1, mechanism="PLAIN").error_code == Error.ILLEGAL_SASL_STATE
        assert client.call("SaslAuthenticate", 2, auth_bytes="\0admin\0x").error_code == Error.ILLEGAL_SASL_STATE
        assert client.metadata("t").error_code == Error.TOPIC_AUTHORIZATION_FAILED
    with pytest.raises(KafkaException, match="AUTHORIZATION_FAILED"):
        create(protocols.at["SSL"], "t", 1, security_protocol="SSL", **protocols.trust)


def test_a_sasl_listener_takes_neither_the_anonymous_role_nor_a_certificate(protocols):
    def refusals():
        return sum("has not logged in" in line for line in protocols.broker.events("kafka.request.rejected"))

    with Client(protocols.at["SASL_PLAINTEXT"]) as client, pytest.raises(ConnectionResetError):
        client.metadata("t")
    assert refusals() == 1
    options = protocols.trust | protocols.admin
    admin = AdminClient(client_config(protocols.at["SASL_SSL"], security_protocol="SSL", **options))
    admin.describe_cluster()
    wait_for(lambda: refusals() > 1, "the refusal of the certificate")
