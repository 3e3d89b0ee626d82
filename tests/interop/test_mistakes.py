"""An operator's mistakes with names, addresses and files get a message that names the real cause."""

import json
import socket
import subprocess

import pytest
from binaries import oxbowctl
from certificates import Authority
from fixed_server import fixed_server
from rest import topic_path
from tls_broker import TlsBroker


@pytest.fixture
def ctl(shared_broker):
    return shared_broker.ctl


@pytest.fixture
def dead_port():
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield bound.getsockname()[1]


def exists(broker, topic):
    return any(name.endswith(f"/{topic}") for name in broker.rest("GET", "persistent/public/default").json())


# ---- topic names


def test_consume_says_that_it_creates_a_topic(shared_broker, ctl, topic):
    assert "does not exist, so the broker is asked to create it" in ctl("consume", topic).stderr
    assert exists(shared_broker, topic)
    assert ctl("consume", topic).output == ""


@pytest.mark.parametrize("verb", ["consume", "produce"])
def test_no_create_refuses_a_missing_topic(shared_broker, ctl, topic, verb):
    assert topic in ctl(verb, topic, "--no-create", stdin=b"x", status=1).stderr
    assert not exists(shared_broker, topic)
    assert shared_broker.rest("PUT", f"{topic_path(topic)}/partitions", "2").status == 204
    ctl(verb, topic, "--no-create", stdin=b"x")


def test_consume_still_creates_a_partitioned_topic_if_the_broker_does_so(new_broker):
    new_broker.start("allowAutoTopicCreationType=partitioned", "defaultNumPartitions=2")
    assert "does not exist" in oxbowctl("--url", new_broker.web_url, "consume", "t").stderr
    assert new_broker.rest("GET", f"{topic_path('t')}/partitions").json()["partitions"] == 2


# ---- addresses


def test_redirect_to_a_dead_broker_names_that_broker(dead_port):
    dead = f"http://127.0.0.1:{dead_port}"
    with fixed_server(307, dead) as live:
        said = oxbowctl("--url", live.url, "tenants", "list", status=1).stderr
    assert f"{live.url} redirects to {dead}: no broker answers there" in said


def test_http_lookup_of_a_dead_broker_names_that_broker(dead_port):
    dead = f"pulsar://127.0.0.1:{dead_port}"
    with fixed_server(200, body=json.dumps({"brokerUrl": dead}).encode()) as live:
        said = oxbowctl("--url", live.url, "consume", "t", status=1).stderr
    assert f"{live.url} redirects to the broker {dead}, which failed" in said


@pytest.mark.parametrize(
    ("url", "cause"),
    [
        ("http://127.0.0.1:{0.port}", "not the broker's HTTP port"),
        ("https://127.0.0.1:{0.port}", "not the broker's HTTP port"),
        ("http://127.0.0.1:{0.kafka_port}", "not the broker's HTTP port"),
        ("https://127.0.0.1:{0.web_port}", "does not use TLS; use http://127.0.0.1:{0.web_port}"),
        ("pulsar://127.0.0.1:{0.port}", "give this URL to --service-url"),
        ("htp://127.0.0.1:{0.web_port}", "--url needs http://HOST:PORT"),
        ("http://127.0.0.1:{0.web_port}x", "--url needs http://HOST:PORT"),
    ],
)
def test_wrong_scheme_or_port_is_named(new_broker, url, cause):
    new_broker.start("kafkaServicePort=0")
    said = oxbowctl("--url", url.format(new_broker), "tenants", "list", status=1).stderr
    assert cause.format(new_broker) in said
    assert "TLS" in cause or "TLS" not in said


def test_only_a_tls_port_gets_advice_about_tls(tmp_path):
    with TlsBroker(tmp_path / "broker", Authority(tmp_path)) as broker:
        broker.start()
        said = oxbowctl("--url", f"http://localhost:{broker.web_port}", "tenants", "list", status=1).stderr
        assert f"this port uses TLS; use {broker.web_url}" in said
        said = oxbowctl(*broker.login, "--url", f"https://localhost:{broker.port}", "tenants", "list", status=1).stderr
        assert "not the broker's HTTP port" in said


def test_service_url_with_the_kafka_port_is_not_called_dead(new_broker):
    new_broker.start("kafkaServicePort=0")
    said = oxbowctl("--service-url", f"pulsar://{new_broker.bootstrap}", "consume", "t", status=1).stderr
    assert "--service-url is its plain port for Pulsar clients" in said


@pytest.mark.parametrize("uri", ["zk+null://127.0.0.1:{}/ledgers", "embedded:/dev/null/store"])
def test_wrong_storage_address_names_its_setting(new_broker, dead_port, uri):
    words = new_broker.command(f"bookkeeperMetadataServiceUri={uri.format(dead_port)}")
    done = subprocess.run(words, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 1
    assert "the setting bookkeeperMetadataServiceUri" in done.stderr.splitlines()[-1]


# ---- schema files

FIELDS = [{"name": "url", "type": "string", "default": "http://a/*"}, {"name": "b", "type": "bytes", "default": "\0"}]
RECORD = {"type": "record", "name": "R", "fields": FIELDS}
AVSC = json.dumps(RECORD, indent=1)


@pytest.mark.parametrize(
    "text", [AVSC, f'/* "License" */\n{AVSC}', f"\ufeff// a\n{AVSC} // b\n".replace("\n", "\r\n")], ids=range(3)
)
def test_schema_file_may_have_comments(shared_broker, ctl, topic, text):
    ctl("schemas", "upload", topic, "--type", "AVRO", "-f", "/dev/stdin", stdin=text.encode())
    assert json.loads(shared_broker.rest("GET", f"schemas/public/default/{topic}/schema").json()["data"]) == RECORD


@pytest.mark.parametrize(
    ("text", "cause"), [(AVSC.encode("utf-16"), "UTF-16"), (b"/*\n*/\n{,", "line 3")], ids=range(2)
)
def test_bad_schema_file_names_the_cause(ctl, topic, text, cause):
    assert cause in ctl("schemas", "upload", topic, "--type", "AVRO", "-f", "/dev/stdin", stdin=text, status=2).stderr
