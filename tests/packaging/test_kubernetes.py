"""Installs the chart with Helm into a real API server, whose controllers create the pods. node.py runs them."""

import base64
import contextlib
import itertools
import socket

import conda
import control_plane
import jvm
import pulsar
import pytest
import records
import testbed
from binaries import oxbowctl
from certificates import Authority
from chart import SETUPS, example, merge
from clients import KafkaClient, PulsarClient, compile_java
from confluent_kafka.admin import AdminClient
from exemptions import RECONNECT, Exemptions
from moves import create_topics
from network import SUBNET, Host
from node import Node
from object_stores import ROOT, MinIO
from oxbowd import TROUBLE
from peers import Bookie, Peers
from postgres import Postgres
from rest import request
from toolchain import need
from waiting import wait_for

DEADLINE = 600  # seconds
HUB = f"{SUBNET}.1"
QUICK = {"minReadySeconds": 0, "shutdown": {"delaySeconds": 1}}
POD_MONITORS = {
    "metadata": {"name": "podmonitors.monitoring.coreos.com"},
    "spec": {
        "group": "monitoring.coreos.com",
        "scope": "Namespaced",
        "names": {"plural": "podmonitors", "kind": "PodMonitor"},
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
            }
        ],
    },
}
namespace_numbers = itertools.count()


@pytest.fixture(scope="module")
def classes(tmp_path_factory):
    need("bwrap", "javac", "mvn")
    folder = tmp_path_factory.mktemp("clients")
    compile_java(folder)
    jvm.jars("bookkeeper")
    return folder


@pytest.fixture(scope="module")
def api(request, tmp_path_factory, classes):
    programs = control_plane.download()
    conda.program(conda.MINIO, "minio")
    request.getfixturevalue("network")
    with control_plane.ControlPlane(tmp_path_factory.mktemp("control-plane"), programs) as plane:
        plane.start().call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", POD_MONITORS)
        yield plane


@pytest.fixture(scope="module")
def node(api, network, tmp_path_factory):
    with contextlib.closing(Node(tmp_path_factory.mktemp("node"), api, network)) as running:
        running.start()
        yield running


@pytest.fixture(scope="module")
def peers(node, tmp_path_factory):
    with Peers(tmp_path_factory.mktemp("peers")) as started:
        yield started


@pytest.fixture(scope="module")
def bookies(peers):
    """Two bookies and their ZooKeeper, at an address that pods can reach."""
    zookeeper = peers.zookeeper(clientPortAddress="0.0.0.0")
    zookeeper.host = HUB
    cluster = peers.bookkeeper(zookeeper, "bookies", 0)
    for number in range(2):
        bookie = Bookie(peers.directory / f"bookie-{number}", False, cluster)
        bookie.host = bookie.settings["advertisedAddress"] = HUB
        peers.servers.append(bookie)
        cluster.bookies.append(bookie)
    return cluster.start()


class Release:
    """The release `oxbow` in a new namespace, which admits only pods that meet the restricted standard."""

    def __init__(self, api, node):
        self.api, self.node, self.namespace = api, node, f"test{next(namespace_numbers)}"
        self.home, self.host = f"/api/v1/namespaces/{self.namespace}", f"oxbow.{self.namespace}.svc.cluster.local"
        self.url, self.bootstrap = f"pulsar://{self.host}:6650", f"{self.host}:9092"
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        api.call("POST", "/api/v1/namespaces", {"metadata": {"name": self.namespace, "labels": labels}})
        wait_for(lambda: self.names("serviceaccounts"), "the service account", DEADLINE, 0.1)

    def names(self, kind):
        return sorted(item["metadata"]["name"] for item in self.api.items(kind, self.namespace))

    def helm(self, *words, **options):
        done = self.api.helm(words[0], self.namespace, *words[1:], **options)
        assert done.returncode == 0, done.stderr + "".join(self.node.troubles)
        return done

    def await_pods(self, count):
        def settled():
            assert not self.node.troubles, "".join(self.node.troubles)
            return self.names("pods") == [f"oxbow-{number}" for number in range(count)]

        wait_for(settled, f"{count} pods", DEADLINE, 0.2)

    def running(self):
        return [pod for pod in self.node.history(self.namespace) if pod.status is None]

    def await_ready(self, count):
        """Waits until the StatefulSet is rolled out and the Service leads to its pods. No broker may exit unasked."""

        def done():
            assert not self.node.troubles, "".join(self.node.troubles)
            for pod in self.node.history(self.namespace):
                assert pod.status is None or pod.deleted.is_set(), pod.log()
            (found,) = self.api.items("statefulsets", self.namespace, "/apis/apps/v1")
            status = found["status"]
            counts = {status.get(field, 0) for field in ("replicas", "updatedReplicas", "availableReplicas")}
            if counts != {count} or status.get("observedGeneration") != found["metadata"]["generation"]:
                return False
            with contextlib.suppress(socket.gaierror):
                addresses = {each[4][0] for each in socket.getaddrinfo(self.host, 0)}
                return len(addresses) == count and addresses == {pod.host.address for pod in self.running()}

        wait_for(done, f"{count} ready brokers", DEADLINE, 0.2)

    def apply(self, values):
        self.node.namespaces.add(self.namespace)
        self.helm("upgrade", "--install", values=values)
        (self.await_ready if values.get("replicas", 1) else self.await_pods)(values.get("replicas", 1))

    def uninstall(self):
        self.helm("uninstall", "--ignore-not-found")
        self.await_pods(0)

    def secret(self, name, files):
        data = {key: base64.b64encode(path.read_bytes()).decode() for key, path in files.items()}
        self.api.call("POST", f"{self.home}/secrets", {"metadata": {"name": name}, "data": data})

    def evict(self, name):
        body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        return self.api.request("POST", f"{self.home}/pods/{name}/eviction", body).status

    def ctl(self, *words, **options):
        return oxbowctl("--url", f"http://{self.host}:8080", *words, timeout=DEADLINE, **options).stdout

    def get(self, path):
        return request("GET", f"http://{self.host}:8080/admin/v2/{path}").ok().json()

    def move_metadata(self, url):
        """Afterwards the chart accepts the new store."""
        self.ctl("metadata", "move", url, "--wait")
        path = f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/oxbow"
        self.api.call("DELETE", path, {"propagationPolicy": "Orphan"})
        wait_for(lambda: self.api.request("GET", path).status == 404, "the deletion", DEADLINE, 0.1)

    def stores(self, bookies):
        url = f"zk:{bookies.zookeeper.address}/{self.namespace}"
        return {"cluster": {"metadataStoreUrl": url, "bookkeeperMetadataServiceUri": bookies.uri}}


@pytest.fixture
def release(api, node):
    node.troubles.clear()
    new = Release(api, node)
    yield new
    new.uninstall()
    for pod in node.history(new.namespace):
        assert not TROUBLE.search(pod.log()) and pod.status in (0, 2), pod.log()


@pytest.mark.parametrize("program", ["helm", "helm3"])
@pytest.mark.parametrize("name", SETUPS)
def test_the_api_server_accepts_the_objects_and_admits_the_pods(release, name, program):
    done = release.helm("install", values=SETUPS[name], program=program)
    assert not done.stderr, "the API server warns of unknown fields"
    release.await_pods(1)  # the next one waits until this is ready


def test_the_api_server_accepts_the_restore_job_and_its_successor(release):
    values = SETUPS["bucket"] | {"replicas": 0, "restore": {"enabled": True}}
    assert not release.helm("install", values=values).stderr
    assert not release.helm("upgrade", values=merge(values, {"restore": {"acceptLoss": "0123456789ab"}})).stderr
    (job,) = release.api.items("jobs", release.namespace, group="/apis/batch/v1")
    assert job["spec"]["template"]["spec"]["containers"][0]["args"][-1] == "--accept-loss=0123456789ab"


def test_a_platform_can_assign_the_user(release):
    release.helm("install", values={"podSecurityContext": dict.fromkeys(("runAsUser", "runAsGroup", "fsGroup"))})
    release.await_pods(1)
    (pod,) = release.api.items("pods", release.namespace)
    assert pod["spec"]["securityContext"].keys() == {"runAsNonRoot", "seccompProfile", "fsGroupChangePolicy"}


def test_one_broker_keeps_its_data_and_becomes_a_cluster(release, bookies):
    def stored():
        return [message.value() for message in records.read(release.bootstrap, "orders")]

    api, cluster = release.api, merge(QUICK, release.stores(bookies), {"replicas": 2})
    release.apply(QUICK)
    records.write(release.bootstrap, "orders", [{"value": b"kept"}])

    # Neither kubectl nor an upgrade can put a broker without this topic behind the Service.
    scale = f"/apis/apps/v1/namespaces/{release.namespace}/statefulsets/oxbow/scale"
    api.call("PATCH", scale, {"spec": {"replicas": 2}})
    wait_for(lambda: release.node.history(release.namespace)[-1].status == 2, "the added pod's exit", DEADLINE)
    api.call("PATCH", scale, {"spec": {"replicas": 1}})
    release.await_pods(1)
    assert "use the embedded metadata store" in api.helm("upgrade", release.namespace, values=cluster).stderr

    release.uninstall()
    assert release.names("persistentvolumeclaims") == ["data-oxbow-0", "data-oxbow-1"]
    release.apply(QUICK)
    assert stored() == [b"kept"]

    release.ctl("bookie-clusters", "register", "shared", "--metadata-service-uri", bookies.uri)
    for step in ("switch shared --wait", "move-data shared --wait", "cleanup --force", "unregister default"):
        release.ctl("bookie-clusters", *step.split())
    release.move_metadata(cluster["cluster"]["metadataStoreUrl"])
    release.apply(cluster)
    assert stored() == [b"kept"] and len(release.get("ownership/brokers")) == 2
    assert "use the zookeeper metadata store" in api.helm("upgrade", release.namespace, values=QUICK).stderr


def test_one_broker_moves_to_a_bucket_and_postgresql_and_becomes_a_cluster(release, peers, tmp_path):
    authority = Authority(tmp_path)
    database, minio = Postgres(tmp_path / "postgres", False), MinIO(tmp_path / "minio")
    database.host = minio.host = HUB
    minio.url = f"http://{minio.address}"
    peers.servers += [database, minio]
    database.create().serve_tls(authority.issue("db", f"IP:{HUB}")).add_role("broker", "a b:c@d")
    (tmp_path / "password").write_text("a b:c@d")
    (tmp_path / "credentials").write_text(ROOT.profile())
    release.secret("oxbow-db", {"password": tmp_path / "password", "ca.crt": authority.certificate})
    release.secret("oxbow-bucket", {"credentials": tmp_path / "credentials"})
    values = merge(example("bucket"), QUICK, {"persistence": {"enabled": True}})
    metadata = values["cluster"]["metadataStoreUrl"].replace("oxbow@db", f"broker@{database.address}")
    storage = minio.start().new_bucket().uri()
    cluster = merge(values, {"cluster": {"metadataStoreUrl": metadata}, "bucket": {"url": storage}})
    alone = {"replicas": 1, "podManagementPolicy": "", "cluster": {"metadataStoreUrl": ""}, "bucket": {"url": ""}}

    release.apply(merge(values, alone))
    records.write(release.bootstrap, "orders", [{"value": b"kept"}])
    release.ctl("storage", "register", "shared", "--uri", storage)
    for step in ("switch shared --wait", "move-data shared --wait", "cleanup --force", "unregister default"):
        release.ctl("storage", *step.split())
    assert "oxbowctl metadata move" in release.api.helm("upgrade", release.namespace, values=cluster).stderr
    release.move_metadata(metadata)
    release.apply(cluster)

    first, second, third, _ = release.node.history(release.namespace)
    assert first.ended > max(second.began, third.began), "the first broker serves until the others are ready"
    assert [message.value() for message in records.read(release.bootstrap, "orders")] == [b"kept"]
    assert len(release.get("ownership/brokers")) == 3
    assert "use the postgresql metadata store" in release.api.helm("upgrade", release.namespace, values=QUICK).stderr


class Load(contextlib.ExitStack):
    """The clients of the fault run, and as much of its testbed as they need."""

    insist, ending = testbed.Testbed.insist, False

    def __init__(self, folder, release):
        super().__init__()
        self.folder, self.url, self.bootstrap, self.clients = folder, release.url, release.bootstrap, Host("clients")
        self.ctl, self.exemptions = release.ctl, Exemptions()

    def start(self):
        self.all = [PulsarClient(self, language, f"pulsar-{language}").start() for language in ("java", "cpp")]
        for client in self.all:
            client.advance()  # so its topic exists
            self.ctl("topicPolicies", "set-compaction-threshold", client.topic, "--threshold", "20K")
        for language in ("java", "librdkafka"):
            self.all.append(client := KafkaClient(self, language, f"kafka-{language}"))
            create_topics(self, self.bootstrap, client)
            client.start(self.bootstrap)

    def advance(self):
        for client in self.all:
            client.advance()

    def verify(self):
        for client in self.all:
            client.finish()
        for client in self.all:
            assert not client.events("failed"), client.topic
            for stream, tally in client.tallies():
                print(client.topic, stream, tally)
                assert tally.is_clean(), (client.topic, stream, tally)


def test_three_brokers_roll_and_are_evicted_under_load(release, bookies, classes, monkeypatch):
    # Pulsar's Java client resolves names with Netty, which otherwise reads /etc/hosts only once.
    monkeypatch.setenv("JAVA_TOOL_OPTIONS", f"-Dio.netty.hostsFileRefreshInterval={10**9}")
    kept = {"defaultRetentionTimeInMinutes": -1, "defaultRetentionSizeInMB": -1, "brokerDeduplicationEnabled": True}
    compacted = {"brokerServiceCompactionMonitorIntervalInSeconds": 20}
    values = merge(example("cluster"), release.stores(bookies), {"settings": kept | compacted})
    release.apply(values)
    with Load(classes, release) as load, load.exemptions.disturbing(RECONNECT):
        load.start()
        load.advance()
        old = release.running()
        release.helm(
            "upgrade", "--wait", "--timeout=20m", values=merge(values, {"settings": {"maxMessageSize": 999999}})
        )
        release.await_ready(3)
        load.advance()
        assert [pod.status for pod in old] == [0, 0, 0]
        assert release.get("brokers/configuration/runtime")["maxMessageSize"] == "999999"
        for new in release.running():  # each replacement was ready before the next pod was deleted
            assert all(pod.ended > new.began for pod in old if pod.name < new.name)
        moves = release.get("ownership/moves")
        assert any(move["reason"] == "Shutdown" for move in moves) and "BrokerLost" not in str(moves), moves
        assert not [pod.name for pod in old if "ownership.drain.incomplete" in pod.log()]

        wait_for(lambda: release.evict("oxbow-0") == 201, "the first eviction", DEADLINE, 0.5)
        assert release.evict("oxbow-1") == 429
        wait_for(lambda: release.evict("oxbow-1") == 201, "the second eviction", DEADLINE, 0.5)
        wait_for(lambda: len(release.node.history(release.namespace)) == 8, "the last replacement", DEADLINE)
        release.await_ready(3)
        load.advance()
        load.verify()


def test_tls_tokens_and_outside_addresses(release, bookies, tmp_path):
    hosts = [broker["host"] for broker in example("outside")["outside"]["brokers"]]
    inside = f"oxbow-headless.{release.namespace}.svc.cluster.local"
    authority, key = Authority(tmp_path), tmp_path / "secret.key"
    identity = authority.issue("oxbow", ",".join(f"DNS:{name}" for name in (release.host, f"*.{inside}", *hosts)))
    release.secret(
        "oxbow-tls", {"tls.crt": identity.certificate, "tls.key": identity.key, "ca.crt": authority.certificate}
    )
    oxbowctl("tokens", "create-secret-key", "--output", key)
    token = oxbowctl("tokens", "create", "--secret-key", key, "--subject", "admin").stdout.strip()
    release.secret("oxbow-tokens", {"secret.key": key})
    release.apply(merge(SETUPS["secure"], QUICK, release.stores(bookies)))

    login = {"security_protocol": "SASL_SSL", "ssl_ca_location": str(authority.certificate)}
    login |= {"sasl_mechanism": "PLAIN", "sasl_username": "admin", "sasl_password": f"token:{token}"}
    outside = {f"{host}:9094" for host in hosts}
    for bootstrap, wanted in (
        (f"{hosts[0]}:9094", outside),
        (f"{release.host}:9093", {f"oxbow-{number}.{inside}:9093" for number in range(3)}),
    ):
        brokers = AdminClient(records.client_config(bootstrap, **login)).list_topics(timeout=DEADLINE).brokers
        assert {f"{broker.host}:{broker.port}" for broker in brokers.values()} == wanted

    # The coordinator writes this transaction's markers to the other brokers through the listener BROKER.
    records.create(f"{hosts[0]}:9094", "orders", 24, **login)
    producer = records.Producer(records.client_config(f"{hosts[0]}:9094", transactional_id="shop", **login))
    producer.init_transactions(DEADLINE)
    producer.begin_transaction()
    for partition in range(24):
        producer.produce("orders", b"committed", partition=partition)
    producer.commit_transaction(DEADLINE)
    assert len({each.leader for each in producer.list_topics("orders").topics["orders"].partitions.values()}) > 1
    wait_for(lambda: len(records.read(f"{hosts[1]}:9094", "orders", 24, **login)) == 24, "the markers", DEADLINE)

    options = {"tls_trust_certs_file_path": str(authority.certificate), "tls_validate_hostname": True}
    options |= {"authentication": pulsar.AuthenticationToken(token), "listener_name": "outside"}
    with contextlib.closing(pulsar.Client(f"pulsar+ssl://{hosts[0]}:6651", **options)) as client:
        consumer = client.subscribe("greetings", "reader")
        client.create_producer("greetings").send(b"hello")
        assert consumer.receive(DEADLINE * 1000).data() == b"hello"
    lookup = f"https://{release.host}:8443/lookup/v2/topic/persistent/public/default/greetings?listenerName=outside"
    found = request("GET", lookup, headers={"Authorization": f"Bearer {token}"}, tls=authority.client_context())
    assert found.ok().json()["brokerUrlTls"] in {f"pulsar+ssl://{host}:6651" for host in hosts}

    (monitor,) = release.api.items("podmonitors", release.namespace, "/apis/monitoring.coreos.com/v1")
    (endpoint,) = monitor["spec"]["podMetricsEndpoints"]
    for pod in release.running():
        assert monitor["spec"]["selector"]["matchLabels"].items() <= pod.manifest["metadata"]["labels"].items()
        (port,) = (each["containerPort"] for each in pod.container["ports"] if each["name"] == endpoint["port"])
        url = f"{endpoint['scheme']}://{pod.name}.{inside}:{port}{endpoint['path']}"
        assert "oxbow_cluster_leader" in request("GET", url, tls=authority.client_context()).ok().text


def test_guests_take_a_namespace_from_pulsar_and_give_it_back(release, peers, bookies):
    addresses = {"bindAddress": "0.0.0.0", "advertisedAddress": HUB, "clusterName": "pulsar"}
    broker = peers.pulsar(bookies.zookeeper, f"/{release.namespace}", bookies, **addresses)
    values = merge(example("guest"), QUICK, release.stores(bookies))
    with contextlib.closing(pulsar.Client(broker.url, operation_timeout_seconds=DEADLINE)) as client:
        consumer = client.subscribe("orders", "billing")
        producer = client.create_producer("orders", send_timeout_millis=0)

        def owner_after_a_message(text):
            producer.send(text)
            while (message := consumer.receive(DEADLINE * 1000)).data() != text:
                consumer.acknowledge(message)
            return request("GET", f"{broker.web_url}/lookup/v2/topic/persistent/public/default/orders").json()[
                "brokerUrl"
            ]

        assert HUB in owner_after_a_message(b"before")
        release.apply(values)
        release.ctl("pulsar", "check")
        release.ctl("pulsar", "take", "public/default", "--wait", "--timeout", DEADLINE)
        assert "oxbow-headless" in owner_after_a_message(b"taken")
        release.ctl("pulsar", "give-back", "--all", "--wait", "--timeout", DEADLINE)
        release.uninstall()
        assert HUB in owner_after_a_message(b"given back")
    broker.kill()
