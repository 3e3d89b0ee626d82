"""Guests take namespaces that Pulsar replicates to another cluster."""

import base64
import contextlib
import json
import signal

import pulsar
import pytest
import secured
from loads import VERIFIABLE, verified_load
from oxbowd import SMALL, checked_broker
from readiness import blocking, check, expect_refused
from rest import topic_path
from sites import SECONDS, numbers
from waiting import wait_for

SOAK = pytest.mark.soak


def urls(server):
    return {"serviceUrl": server.web_url, "brokerServiceUrl": server.url}


def client_of(server):
    logger = pulsar.ConsoleLogger(pulsar.LoggerLevel.Error)
    return contextlib.closing(pulsar.Client(server.url, operation_timeout_seconds=SECONDS, logger=logger))


@pytest.fixture
def far(site, tmp_path):
    """Another cluster, with its `name`. It and the site have `namespace`, which is not replicated yet."""
    with checked_broker(tmp_path / "far") as far:
        far.name = f"far-{next(numbers)}"
        far.namespace, far.clusters = f"{far.name}/orders", ["standalone", far.name]
        far.start(*SMALL, f"clusterName={far.name}")
        for server, other, (name, other_name) in (
            (site.pulsar, far, far.clusters),
            (far, site.pulsar, far.clusters[::-1]),
        ):
            site.must(server, "PUT", f"clusters/{other_name}", urls(other))
            site.must(server, "PUT", f"tenants/{far.name}", {"allowedClusters": far.clusters})
            site.must(server, "PUT", f"namespaces/{far.namespace}", VERIFIABLE | {"replication_clusters": [name]})
        yield far
        site.must(site.pulsar, "POST", f"namespaces/{far.namespace}/replication", ["standalone"])


def replicate(site, far):
    for server in (far, site.pulsar):
        site.must(server, "POST", f"namespaces/{far.namespace}/replication", far.clusters)


def replicator(site, far, topic):
    return site.must(site.pulsar, "GET", f"{topic_path(topic)}/stats")["replication"].get(far.name, {})


def drain(site, far, topic):
    def drained():
        found = replicator(site, far, topic)
        return found.get("connected") and found["replicationBacklog"] == 0

    wait_for(drained, "the replicator has no backlog", SECONDS, 0.1)


def stored(broker, topic):
    """`broker` only answers the lookup."""
    return broker.ctl("consume", topic, direct=True).stdout.split()


def test_scenario_6_a_replicators_backlog_is_taken_and_given_back(site, guest, far):
    topic, sent = f"persistent://{far.namespace}/t", []

    def send():
        with client_of(site.pulsar) as client:
            producer = client.create_producer(topic)
            for _ in range(10):
                sent.append(str(len(sent)))
                producer.send(sent[-1].encode())

    replicate(site, far)
    site.must(far, "POST", f"namespaces/{far.namespace}/deduplication", False)  # it would hide a cursor that went back
    send()
    drain(site, far, topic)
    for move, owner in ((site.take, guest), (site.give_back, site.pulsar)):
        far.stop()
        send()
        move(far.namespace)
        send()
        assert site.owner(topic) is owner and replicator(site, far, topic)["replicationBacklog"] == 20
        far.start()
        drain(site, far, topic)
        assert stored(far, topic) == sent


@SOAK
def test_scenario_6_a_replicated_subscription_is_taken_and_given_back(site, guest, far):
    topic, sent = f"persistent://{far.namespace}/t", []

    def position():
        cursor = site.must(far, "GET", f"{topic_path(topic)}/internalStats")["cursors"].get("s")
        return int(cursor["markDeletePosition"].split(":")[1]) if cursor else -1

    def consume_until_far_follows():
        """The consumer does not ask for replication, so it relies on the stored mark."""
        drain(site, far, topic)
        goal = site.must(far, "GET", f"{topic_path(topic)}/internalStats")["numberOfEntries"]
        with client_of(site.pulsar) as client:
            producer = client.create_producer(topic)

            def follows():
                sent.append(str(len(sent)))
                producer.send(sent[-1].encode())
                guest.ctl("consume", topic, "-s", "s", "-n", 1, direct=True)
                return position() >= goal

            wait_for(follows, "the subscription moves in the other cluster", SECONDS, 0.5)

    replicate(site, far)
    site.must(site.pulsar, "PUT", f"{topic_path(topic)}/subscription/s?replicated=true")
    consume_until_far_follows()
    for move in (site.take, site.give_back):
        move(far.namespace)
        assert site.must(site.pulsar, "GET", f"{topic_path(topic)}/stats")["subscriptions"]["s"]["isReplicated"]
        consume_until_far_follows()
    guest.ctl("produce", topic, stdin="unread\n", direct=True)
    drain(site, far, topic)
    rest = far.ctl("consume", topic, "-s", "s").stdout.split()
    assert 0 < len(rest) < len(sent) and rest == [*sent, "unread"][-len(rest) :]


@SOAK
@pytest.mark.parametrize("site", ["modular", "extensible"], indirect=True)
def test_scenario_6_both_directions_continue_under_load(site, guest, far, monkeypatch):
    monkeypatch.setenv("WORKLOAD_PAUSE_MS", "30")
    replicate(site, far)
    with verified_load(site, far.namespace, site.pulsar.url, ("java", "python")) as load:
        load.add("python", far.url, f"persistent://{far.namespace}/inbound")
        for move in (site.take, site.give_back, site.take):
            load.advance()
            move(far.namespace)
        with contextlib.closing(load.workloads.pop()) as inbound:
            inbound.finish()
    for workload, target in [(inbound, guest), *((workload, far) for workload in load.workloads)]:
        sent = list(map(str, workload.events["receipt"]))
        wait_for(lambda t=target, w=workload, s=sent: s[-1] in stored(t, w.topic), "the last message", SECONDS, 0.5)
        assert stored(target, workload.topic) == sent


@SOAK
def test_a_held_namespace_that_gets_replication_stays_on_the_guest(site, guest, far):
    topic = f"persistent://{far.namespace}/t"
    site.take(far.namespace)
    site.must(guest, "PUT", f"{topic_path(topic)}/subscription/s")
    replicate(site, far)
    drain(site, far, topic)
    guest.ctl("produce", topic, stdin="a\n", direct=True)
    drain(site, far, topic)
    assert stored(far, topic) == ["a"] and site.owner(topic) is guest


UNUSABLE = {
    "plugin": {"authenticationPlugin": "com.example.Kerberos", "authenticationParameters": "hunter2"},
    "store": {
        "brokerClientTlsEnabled": True,
        "brokerServiceUrlTls": "pulsar+ssl://127.0.0.1:{port}",
        "brokerClientTlsEnabledWithKeyStore": True,
        "brokerClientTlsKeyStore": "/nonexistent/store.jks",
        "brokerClientTlsKeyStorePassword": "hunter2",
    },
    "proxy": {"proxyServiceUrl": "pulsar+ssl://127.0.0.1:{port}", "proxyProtocol": "SNI"},
}


def make_unusable(site, far, cause):
    members = json.loads(json.dumps(UNUSABLE[cause]).replace("{port}", str(far.port)))
    site.must(site.pulsar, "POST", f"clusters/{far.name}", urls(far) | members)


def test_check_names_what_would_end_replication(site, namespace, guest, far):
    def advice():
        report = check(site, far.namespace)
        assert report["ready"]
        return " ".join(finding["reason"] for finding in report["findings"])

    assert far.name not in advice()
    replicate(site, far)
    assert "non-persistent" in advice() and "cannot connect" not in advice()
    for cause in UNUSABLE:
        make_unusable(site, far, cause)
        report = check(site, far.namespace)
        assert cause in blocking(report)[far.namespace]["reason"].lower() and "hunter2" not in json.dumps(report)
    expect_refused(site, far.namespace, f"cluster {far.name}")
    assert check(site, namespace)["ready"] and not check(site)["namespaces"][far.namespace]["movable"]
    site.must(site.pulsar, "POST", f"clusters/{far.name}", urls(far))
    far.stop()
    assert "cannot connect" in advice()


@SOAK
def test_check_tries_the_login_and_outlasts_a_silent_cluster(site, guest, far):
    replicate(site, far)
    key = b"a key that is long enough to be one"
    far.stop()
    secret = f"tokenSecretKey=data:;base64,{base64.b64encode(key).decode()}"
    far.start(*far.settings, "authenticationEnabled=true", "authenticationProviders=token", secret)
    expect_refused(site, far.namespace, "authentication", far.name)
    login = {
        "authenticationPlugin": "org.apache.pulsar.client.impl.auth.AuthenticationToken",
        "authenticationParameters": f"token:{secured.token('replicator', key)}",
    }
    site.must(site.pulsar, "POST", f"clusters/{far.name}", urls(far) | login)
    assert check(site, far.namespace)["ready"]
    far.process.send_signal(signal.SIGSTOP)
    report = check(site, far.namespace)
    far.process.send_signal(signal.SIGCONT)
    assert report["ready"] and "does not answer" in json.dumps(report)


@SOAK
def test_check_tries_the_permission_for_each_namespace(site, guest, far):
    key, others = b"a key that is long enough to be one", [f"{far.name}/{name}" for name in ("a", "z")]
    for server in (far, site.pulsar):
        for other in others:
            site.must(server, "PUT", f"namespaces/{other}", {"replication_clusters": far.clusters})
    replicate(site, far)
    far.stop()
    secret = f"tokenSecretKey=data:;base64,{base64.b64encode(key).decode()}"
    logins = "authenticationEnabled=true", "authenticationProviders=token", secret
    far.start(*far.settings, *logins, "authorizationEnabled=true", "superUserRoles=root")
    for other in others:
        grant = "grant-permission", other, "--role", "replicator", "--actions", "produce,consume"
        far.ctl("--token", secured.token("root", key), "namespaces", *grant)
    login = {
        "authenticationPlugin": "org.apache.pulsar.client.impl.auth.AuthenticationToken",
        "authenticationParameters": f"token:{secured.token('replicator', key)}",
    }
    site.must(site.pulsar, "POST", f"clusters/{far.name}", urls(far) | login)
    report = check(site)
    for other in others:
        site.must(site.pulsar, "POST", f"namespaces/{other}/replication", ["standalone"])
    assert [report["namespaces"][name]["movable"] for name in (*others, far.namespace)] == [True, True, False]
    assert json.dumps(report).count(f"the brokers of {far.name} will") == 1


@SOAK
def test_a_topic_with_its_own_clusters_is_checked_and_taken(site, guest, far):
    topic = f"persistent://{far.namespace}/t"
    site.must(site.pulsar, "PUT", f"{topic_path(topic)}/subscription/s")
    site.must(site.pulsar, "POST", f"{topic_path(topic)}/replication", far.clusters)
    drain(site, far, topic)
    make_unusable(site, far, "plugin")
    expect_refused(site, far.namespace, f"cluster {far.name}")
    site.must(site.pulsar, "POST", f"clusters/{far.name}", urls(far))
    site.take(far.namespace)
    guest.ctl("produce", topic, stdin="a\n", direct=True)
    drain(site, far, topic)
    assert stored(far, topic) == ["a"] and site.owner(topic) is guest
    site.must(guest, "DELETE", f"{topic_path(topic)}/replication")
