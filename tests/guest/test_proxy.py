"""Pulsar's proxy connects only to the brokers that its settings allow, and `check` says so beforehand."""

import contextlib
import json

import pulsar
import pytest
from readiness import blocking

PORTS, HOSTS, ADDRESSES = (f"brokerProxyAllowed{name}" for name in ("TargetPorts", "HostNames", "IPAddresses"))


def obstacles(guest, conf):
    done = guest.ctl("-o", "json", "pulsar", "check", "public/default", "--proxy-config", conf, status=None)
    return set(blocking(json.loads(done.stdout)))


def test_take_is_refused_until_the_proxys_file_allows_the_guest(site, namespace, guest, tmp_path):
    conf = tmp_path / "proxy.conf"
    take = "pulsar", "take", namespace, "--proxy-config", conf
    conf.write_text("clusterName=standalone\n")
    assert "needs the proxy's proxy.conf" in guest.ctl(*take, status=1).stderr
    conf.write_text("servicePort=6650\ntokenSecretKey=hunter2\n")
    assert PORTS in guest.ctl(*take, status=1).stderr
    assert not (site.node("/oxbow/guest") or {}).get("claims")
    assert "hunter2" not in guest.ctl("--print-request", *take).stdout
    conf.write_text(f"{PORTS}=*\n{HOSTS}=broker-*\n{ADDRESSES}=10.0.0.0/8\ncheckActiveBrokers=true\n")
    assert obstacles(guest, conf) == {HOSTS, ADDRESSES, "checkActiveBrokers"}
    conf.write_text(f"{PORTS} = 6650, {guest.port}\r\n")
    assert not guest.ctl(*take).stderr
    assert f"port {guest.port}, which Pulsar's proxy refuses" in guest.ctl("pulsar", "take", namespace).stderr
    assert site.rest(guest, "GET", "pulsar/check?proxy=1").status == 400


def publish(proxy, topic, seconds):
    logger = pulsar.ConsoleLogger(pulsar.LoggerLevel.Error)
    with contextlib.closing(pulsar.Client(proxy.url, operation_timeout_seconds=seconds, logger=logger)) as client:
        client.create_producer(topic).send(b"proxied")


@pytest.mark.soak
def test_check_agrees_with_the_real_proxy(site, namespace, guest, peers):
    topic = f"persistent://{namespace}/t"
    site.take(namespace)
    allowed = {PORTS: f"{site.pulsar.port},{guest.port}", HOSTS: "127.*", ADDRESSES: "127.0.0.0/8"}
    store = site.pulsar.settings["metadataStoreUrl"]
    registry = {"checkActiveBrokers": True, "metadataStoreUrl": store, "configurationMetadataStoreUrl": store}
    for settings, subjects, complaint in (
        (dict.fromkeys(allowed), {PORTS}, "isn't allowed"),  # the defaults
        (allowed | registry, {"checkActiveBrokers"}, "isn't available"),
        (allowed, set(), None),
    ):
        proxy = peers.proxy(site.pulsar.url, site.pulsar.web_url, webSocketServiceEnabled=None, **settings)
        try:
            assert obstacles(guest, proxy.directory / "server.conf") == subjects
            with pytest.raises(pulsar.PulsarException) if complaint else contextlib.nullcontext():
                publish(proxy, topic, 20 if complaint else 120)
            assert not complaint or f":{guest.port}' {complaint}" in proxy.log()
        finally:
            proxy.kill()
