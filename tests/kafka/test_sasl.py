"""Logging in on the Kafka port, with librdkafka and with raw requests."""

import re
import subprocess
import time

import pytest
from kafka_security import PASSWORD, Client, SecuredOxbow, acl, credential, jaas, login_refusal, sasl
from kafka_server import tool_command
from protocol import Error
from records import client_config, read, write
from secured import Caller, token
from toolchain import need

from waiting import wait_for

oxbow_only = pytest.mark.parametrize("secured", ["secured_oxbow"], indirect=True)


@pytest.fixture
def bobs(admin, topic):
    """A topic that only bob may use."""
    admin.add_scram_user("bob")
    admin.create_topic(topic)
    admin.set_acls(acl("bob", "ALL", "topic", topic), acl("bob", "READ", "group", "*"))
    return topic


def round_trip(address, topic, options):
    write(address, topic, [{"value": b"v"}], enable_idempotence=True, **options)
    assert [message.value() for message in read(address, topic, **options)] == [b"v"]


def bearer(text):
    return dict(
        security_protocol="SASL_PLAINTEXT", sasl_mechanism="OAUTHBEARER", oauth_cb=lambda _: (text, time.time() + 3600)
    )


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"])
def test_passwords(secured, bobs, mechanism):
    tls = {"security_protocol": "SASL_SSL", "ssl_ca_location": secured.authority.certificate}
    round_trip(secured.sasl_ssl, bobs, sasl("bob", mechanism) | tls)
    assert "Authentication failed" in login_refusal(secured.bootstrap, sasl("bob", mechanism, "wrong"))
    assert "Authentication failed" in login_refusal(secured.bootstrap, sasl("unknown", mechanism))


def test_client_certificate(secured, bobs):
    bob = secured.authority.issue("bob")
    files = {"ca": secured.authority.certificate, "certificate": bob.certificate, "key": bob.key}
    round_trip(secured.ssl, bobs, {"security_protocol": "SSL"} | {f"ssl_{k}_location": v for k, v in files.items()})


@oxbow_only
@pytest.mark.parametrize("carry", [bearer, lambda text: sasl("admin", password=f"token:{text}")])
def test_tokens(secured, bobs, carry):
    round_trip(secured.bootstrap, bobs, carry(token("bob")))
    assert "expired" in login_refusal(secured.bootstrap, carry(token("bob", exp=1000)))
    assert "signature" in login_refusal(secured.bootstrap, carry(token("bob", key=bytes(32))))
    assert token("bob") not in secured.broker.log() and PASSWORD not in secured.broker.log()


@oxbow_only
def test_scram_with_an_older_librdkafka(secured, bobs):
    need("kcat")
    options = [
        f"-X{key}={value}" for key, value in client_config(secured.bootstrap, **sasl("bob", "SCRAM-SHA-256")).items()
    ]
    assert bobs in subprocess.run(["kcat", "-L", "-m", "60", *options], capture_output=True, text=True).stdout


def test_handshake_version_0(secured):
    with Client(secured.bootstrap) as client:
        assert client.call("SaslHandshake", 0, mechanism="PLAIN").error_code == Error.NONE
        client.send_frame(f"\0bob\0{PASSWORD}".encode())
        assert client.receive(4) == bytes(4)
        assert client.call("Metadata", 1).brokers


def test_a_failed_login_ends_the_connection(secured):
    with Client(secured.bootstrap) as client:
        response = client.call("SaslHandshake", 1, mechanism="GSSAPI")
        assert response.error_code == Error.UNSUPPORTED_SASL_MECHANISM and "SCRAM-SHA-256" in response.mechanisms
        assert client.recv(1) == b""
    with Client(secured.bootstrap) as client:
        assert client.log_in("bob", "wrong").error_code == Error.SASL_AUTHENTICATION_FAILED
        assert client.recv(1) == b""


def test_managing_scram_users(secured, admin):
    def alter(**fields):
        return {result.error_code for result in admin.call("AlterUserScramCredentials", 0, **fields).results}

    name = "é,=/.."
    assert alter(upsertions=[credential("")]) == {Error.UNACCEPTABLE_CREDENTIAL}
    assert alter(upsertions=[credential(name) | {"iterations": 1}]) == {Error.UNACCEPTABLE_CREDENTIAL}
    assert alter(upsertions=[credential(name) | {"mechanism": 3}]) == {Error.UNSUPPORTED_SASL_MECHANISM}
    for change, text in [({"iterations": 1}, "Too few iterations"), ({"iterations": 1 << 20}, "Too many iterations")]:
        (result,) = admin.call("AlterUserScramCredentials", 0, upsertions=[credential(name) | change]).results
        assert result.error_message == text
    assert alter(upsertions=[credential(name) | {"mechanism": 3}, credential(name)]) == {
        Error.UNSUPPORTED_SASL_MECHANISM
    }
    assert alter(upsertions=[credential(name)] * 2) == {Error.DUPLICATE_RESOURCE}
    assert admin.scram_user(name).error_code == Error.RESOURCE_NOT_FOUND
    assert admin.scram_user(name).error_message.endswith(f"does not exist: {name}")
    admin.add_scram_user(name)
    assert [r.user for r in admin.call("DescribeUserScramCredentials", 0, users=None).results].count(name) == 1
    assert alter(deletions=[{"name": name, "mechanism": 1}]) == {Error.NONE}
    assert alter(deletions=[{"name": name, "mechanism": 1}]) == {Error.RESOURCE_NOT_FOUND}
    wait_for(lambda: [i.mechanism for i in admin.scram_user(name).credential_infos] == [2], "the deletion", 60)


@pytest.mark.soak
def test_java_logs_in_again_without_losing_its_connection(new_broker, tmp_path):
    need("java", "mvn")
    server = SecuredOxbow(new_broker, "kafkaConnectionMaxReauthMs=4000")
    (tmp_path / "client").write_text("security.protocol=SASL_PLAINTEXT\n" + jaas("admin"))
    at = "--bootstrap-server", server.bootstrap, "--command-config", tmp_path / "client"
    command = tool_command(
        "console-consumer", *at, "--topic", "t", "--partition", 0, "--offset", 0, "--max-messages", 1
    )

    def renewals():
        """A new connection sends two ApiVersions requests with its handshake, and a renewal sends none."""
        page = Caller(new_broker, token("admin")).must("GET", "/metrics").text
        counts = dict(re.findall(r'oxbow_kafka_requests_total.*api="(\w+)".* (\d+)', page))
        return int(counts.get("SaslHandshake", 0)) - int(counts.get("ApiVersions", 0)) / 2

    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as consumer:
        try:
            wait_for(lambda: renewals() >= 3, "three renewals", 180, 0.5)
            write(server.bootstrap, "t", [{"value": b"hello"}], **sasl("admin"))
            assert "hello" in consumer.communicate(timeout=120)[0].splitlines()
        finally:
            consumer.kill()
