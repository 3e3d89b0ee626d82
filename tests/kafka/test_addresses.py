"""Connections that a broker or oxbowctl opens to a name with several addresses, and TCP keepalive."""

import contextlib
import socket
import subprocess

import pytest
from hosts import Hosts, silent
from mirroring import Mirror

from binaries import oxbowctl
from waiting import wait_for

SILENT = ("127.0.0.2", "127.0.0.3")
REFUSING = "127.0.0.4"


@pytest.fixture
def hosts(tmp_path, shared_broker):
    """Only the last address of broker.test leads to the shared broker."""
    names = Hosts(tmp_path)
    names.set("broker.test", SILENT[0], REFUSING, SILENT[1], "127.0.0.1")
    with contextlib.ExitStack() as stack:
        for address in SILENT:
            for port in shared_broker.port, shared_broker.web_port, shared_broker.kafka_port:
                stack.enter_context(silent(address, port))
        yield names


def test_mirror_reaches_a_source_behind_silent_addresses(hosts, shared_broker, new_broker):
    mirror = Mirror(new_broker.start(env=hosts.env))
    source = f"broker.test:{shared_broker.kafka_port}"
    hosts.set("refusing.test", REFUSING, "127.0.0.5")
    assert "cannot connect" in mirror.ctl(
        "create", "--bootstrap-servers", source.replace("broker", "refusing"), status=1
    )
    mirror.ctl("create", "--bootstrap-servers", source)


@pytest.mark.soak
@pytest.mark.parametrize(
    "words",
    [pytest.param(("produce", "t"), id="pulsar"), pytest.param(("tenants", "list"), id="rest")],
)
def test_oxbowctl_reaches_a_broker_behind_silent_addresses(hosts, shared_broker, words):
    urls = ["--url", f"http://broker.test:{shared_broker.web_port}"]
    urls += ["--service-url", f"pulsar://broker.test:{shared_broker.port}"]
    oxbowctl(*urls, *words, stdin="a\n", env=hosts.env)


def test_accepted_connections_have_keepalive(shared_broker):
    for port in shared_broker.port, shared_broker.web_port, shared_broker.kafka_port:
        with socket.create_connection(("127.0.0.1", port)) as client:
            command = ["ss", "-Hnot", f"sport = :{port} and dport = :{client.getsockname()[1]}"]
            wait_for(lambda ss=command: b"keepalive" in subprocess.check_output(ss), f"keepalive on port {port}")
