"""The registry's port as an HTTP server: settings, media types, errors, browsers, and the mount on the web port."""

import json
import re
import socket

import pytest
from binaries import run
from certificates import Authority
from registry import MEDIA_TYPE, quoted
from rest import request

MOUNT = "/admin/v2/schema-registry"


def error_of(answer):
    assert answer.headers["Content-Type"] == MEDIA_TYPE["Content-Type"]
    assert answer.json().keys() == {"error_code", "message"}
    return answer.status, answer.json()["error_code"]


@pytest.fixture(params=["port", "mount"])
def url(request, shared_broker):
    return shared_broker.registry_url if request.param == "port" else shared_broker.web_url + MOUNT


def test_any_free_ports_are_logged(new_broker, tmp_path):
    authority = Authority(tmp_path / "tls")
    tls = [f"{key}={value}" for key, value in authority.broker_settings().items()]
    new_broker.registry_on = False
    (line,) = new_broker.start("schemaRegistryPort=0", "schemaRegistryPortTls=0", *tls).events("oxbowd.registry")
    plain, secure = re.search(r"url=(\S+) tls=(\S+)", line).groups()
    assert request("GET", f"{plain}/subjects").json() == []
    assert request("GET", f"{secure}/subjects", tls=authority.client_context()).json() == []
    assert new_broker.metrics()['oxbow_schema_registry_requests_total{status="2xx"}'] == 2
    assert "no effect" not in new_broker.log()


def test_the_port_is_off_by_default(new_broker):
    new_broker.registry_on = False
    answer = new_broker.start().http("GET", f"{MOUNT}/subjects")
    assert error_of(answer) == (501, 50101) and "schemaRegistryPort" in answer.text
    assert not new_broker.events("oxbowd.registry")


@pytest.mark.parametrize(
    ("settings", "complaint"),
    [
        ("schemaRegistryPort=8080", "webServicePort and schemaRegistryPort both have the port 8080"),
        ("schemaRegistryPort=8081 kafkaServicePort=", "needs a Kafka listener"),
        ("schemaRegistryPortTls=8444", "needs tlsCertificateFilePath"),
    ],
)
def test_settings_that_cannot_work_are_refused(settings, complaint):
    done = run("oxbowd", "--check-config", *(word for each in settings.split() for word in ("--set", each)), status=2)
    assert complaint in done.stderr


def test_a_taken_port_names_its_setting(new_broker):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        new_broker.registry_port = taken.getsockname()[1]
        assert not new_broker.launch().wait_ready()
    assert new_broker.process.returncode == 1 and "--set schemaRegistryPort=PORT" in new_broker.log()


def test_paths_and_queries_are_decoded_once(url, topic):
    subject = f"{topic}/%2F é+;&="
    answer = request("POST", f"{url}/subjects/{quoted(subject)}/versions", json.dumps({"schema": '"int"'}), MEDIA_TYPE)
    assert answer.ok().headers["Content-Type"] == MEDIA_TYPE["Content-Type"]
    assert request("GET", f"{url}/subjects/?&odd&=&subjectPrefix={quoted(subject)}").json() == [subject]
    assert request("HEAD", f"{url}/subjects").ok().body == b""


def test_errors_have_confluents_form(url):
    for path in ("/metrics", "/status.html", "/console/", "/admin/v2/tenants", f"{MOUNT}/subjects", "/a" * 20):
        assert error_of(request("GET", url + path)) == (404, 404), path
    for method in ("PUT", "PATCH", "OPTIONS"):
        assert error_of(request(method, f"{url}/subjects")) == (405, 405)
    for path in ("/subjects/%zz", "/subjects/a%00b", "/subjects?" + "a=1&" * 65):
        assert error_of(request("GET", url + path)) == (400, 400), path
    assert error_of(request("POST", f"{url}/subjects/a", headers={"Content-Length": str(3 << 20)})) == (413, 413)


def test_pages_of_other_sites_are_refused(url):
    for headers in ({"Origin": "https://other.example"}, {"Host": "other.example", "Accept-Language": "en"}):
        assert error_of(request("GET", f"{url}/subjects", headers=headers)) == (403, 40301)
    request("GET", f"{url}/subjects", headers={"Host": "other.example"}).ok()
