"""A real kubelet runs the chart, from the last release's on, while clients of both protocols count their records."""

import base64
import contextlib
import json
import re
import threading
import time

import conda
import kubelet
import local_images
import pytest
from binaries import BUILD
from both_loads import BothLoads
from certificates import Authority
from chart import example, merge, unpack_chart
from debian_package import VERSION
from object_stores import ROOT, MinIO
from oxbowd import TROUBLE
from peers import Peers
from postgres import ACCESS_RULES, Postgres
from release_build import RELEASE, release_build
from rest import connect, request
from virtual_machine import DEADLINE, HUB, SLOW_SESSIONS, SLOW_START
from waiting import wait_for

# The node has one CPU for all brokers.
SMALL = {"resources": {"requests": {"cpu": "100m"}}, "settings": SLOW_SESSIONS}


@pytest.fixture(scope="module")
def old_chart(tmp_path_factory):
    return unpack_chart(tmp_path_factory.mktemp("old-chart"))


@pytest.fixture(scope="module")
def kubernetes(request, tmp_path_factory):
    programs = kubelet.download()
    conda.program(conda.MINIO, "minio")
    # Both charts have the same version just after a release, so this build's image gets a tag of its own.
    images = local_images.brokers({f"localhost/oxbow:{RELEASE}": release_build(), "localhost/oxbow:new": BUILD})
    request.getfixturevalue("network")
    with kubelet.Kubernetes(tmp_path_factory.mktemp("kubernetes"), programs) as started:
        yield started.start(images)


class Release:
    """The release `oxbow` in a new namespace, which admits only pods that meet the restricted standard."""

    def __init__(self, kubernetes, namespace):
        self.kubernetes, self.api, self.namespace = kubernetes, kubernetes.api, namespace
        self.home, self.host = f"/api/v1/namespaces/{namespace}", f"oxbow.{namespace}.svc.cluster.local"
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        self.api.call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace, "labels": labels}})
        self.containers = {}  # the last status of each pod that has ever run, by its UID
        self.watcher = threading.Thread(target=self.watch, daemon=True)
        self.watcher.start()

    def watch(self):
        with contextlib.closing(connect(self.api.url, None, self.api.tls)) as connection:
            login = {"Authorization": f"Bearer {self.api.token}"}
            connection.request(
                "GET", f"{self.home}/pods?watch=true&resourceVersion=0&timeoutSeconds=86400", headers=login
            )
            with contextlib.suppress(OSError):  # the API server ends first
                for line in connection.getresponse():
                    pod = json.loads(line)["object"]
                    for status in pod["status"].get("containerStatuses", ()):
                        self.containers[pod["metadata"]["uid"]] = status

    def helm(self, *words, **options):
        done = self.api.helm(words[0], self.namespace, *words[1:], **options)
        assert done.returncode == 0, done.stderr

    def await_ready(self, count, started):
        """Waits until the StatefulSet is rolled out with `count` brokers, and `started` have run since the install."""

        def done():
            assert self.watcher.is_alive()
            for status in list(self.containers.values()):
                if earlier := status["lastState"].get("terminated"):
                    assert earlier["exitCode"] == 1 and SLOW_START.search(earlier["message"]), earlier
            (found,) = self.api.items("statefulsets", self.namespace, "/apis/apps/v1")
            status, pods = found["status"], self.api.items("pods", self.namespace)
            counts = {status.get(field, 0) for field in ("replicas", "updatedReplicas", "readyReplicas")}
            counts.add(sum(self.containers.get(pod["metadata"]["uid"], {}).get("ready", 0) for pod in pods))
            current = status.get("observedGeneration") == found["metadata"]["generation"]
            return current and counts == {count} == {len(pods)} and len(self.containers) == started

        began = time.monotonic()
        wait_for(done, f"{count} ready brokers", 2 * DEADLINE, 1)
        print(f"{count} ready after {time.monotonic() - began:.0f} s")
        self.kubernetes.keep_logs()

    def install(self, chart, values):
        self.helm("install", values=values, chart=chart)
        self.await_ready(count := values.get("replicas", 1), started=count)

        def served():
            with contextlib.suppress(OSError):
                return request("GET", f"http://{self.host}:8080/status.html", timeout=10).ok()

        wait_for(served, "kube-proxy's rules", DEADLINE, 1)

    def upgrade(self, values):
        self.helm("upgrade", values=merge(values, {"image": {"tag": "new"}}))

    def secret(self, name, texts):
        data = {key: base64.b64encode(text.encode()).decode() for key, text in texts.items()}
        self.api.call("POST", f"{self.home}/secrets", {"metadata": {"name": name}, "data": data})

    def get(self, path):
        return request("GET", f"http://{self.host}:8080/{path}").ok().json()

    def load(self):
        return BothLoads(f"http://{self.host}:8080", f"pulsar://{self.host}:6650", f"{self.host}:9092")

    def versions(self):
        """Of all brokers that have started, by their logs."""
        return sorted(re.findall(r"oxbowd\.ready version=(\S+)", self.kubernetes.logs(self.namespace)))

    def exit_codes(self):
        states = [status["state"] for status in self.containers.values()]
        return [state["terminated"]["exitCode"] for state in states if "terminated" in state]


@pytest.fixture
def release(kubernetes, request):
    new = Release(kubernetes, request.node.name.split("_")[1])
    yield new
    for event in kubernetes.api.items("events", new.namespace):
        print(event.get("lastTimestamp"), event["involvedObject"]["name"], event.get("count"), event.get("message"))
    print(logs := kubernetes.logs(new.namespace))
    new.helm("uninstall", "--ignore-not-found")
    assert not TROUBLE.search(logs)


def test_one_broker_through_an_upgrade_a_deletion_and_scaling(kubernetes, release, old_chart):
    kubernetes.add_volume("data")
    release.install(old_chart, {})
    with release.load() as load:
        load.start()
        release.upgrade({})
        release.await_ready(1, started=2)
        load.advance()

        release.api.call("DELETE", f"{release.home}/pods/oxbow-0")
        release.await_ready(1, started=3)
        load.advance()

        release.upgrade({"replicas": 0})
        release.await_ready(0, started=3)
        release.upgrade({})
        release.await_ready(1, started=4)
        load.verify()
    assert release.exit_codes() == [0] * 3
    assert release.versions() == sorted([RELEASE] + [VERSION] * 3)


@pytest.fixture
def bucket_values(release, tmp_path):
    """The guide's example, for a PostgreSQL with TLS and a MinIO outside the node."""
    with Peers(tmp_path / "peers") as peers:
        authority = Authority(tmp_path)
        database, minio = Postgres(tmp_path / "postgres", False), MinIO(tmp_path / "minio")
        database.host = minio.host = HUB
        minio.url = f"http://{minio.address}"
        peers.servers += [database, minio]
        database.create().write("data/pg_hba.conf", f"{ACCESS_RULES}hostssl all broker {kubelet.PODS} scram-sha-256\n")
        database.serve_tls(authority.issue("db", f"IP:{HUB}")).add_role("broker", "secret")
        release.secret("oxbow-db", {"password": "secret", "ca.crt": authority.certificate.read_text()})
        release.secret("oxbow-bucket", {"credentials": ROOT.profile()})
        url = example("bucket")["cluster"]["metadataStoreUrl"].replace("oxbow@db", f"broker@{database.address}")
        stores = {"cluster": {"metadataStoreUrl": url}, "bucket": {"url": minio.start().new_bucket().uri()}}
        yield merge(example("bucket"), SMALL, stores)


def test_three_brokers_through_an_upgrade_a_deletion_and_scaling(release, old_chart, bucket_values):
    def assert_members(count):
        assert len(release.get("admin/v2/ownership/brokers")) == count

    release.install(old_chart, bucket_values | {"minReadySeconds": 0})
    with release.load() as load:
        load.start()
        release.upgrade(bucket_values)
        release.await_ready(3, started=6)
        load.advance()

        owner = release.get("lookup/v2/topic/persistent/public/default/numbers")["brokerUrl"]
        release.api.call("DELETE", f"{release.home}/pods/{owner.removeprefix('pulsar://').split('.')[0]}")
        release.await_ready(3, started=7)
        load.advance()

        release.upgrade(bucket_values | {"replicas": 4})
        release.await_ready(4, started=8)
        assert_members(4)
        (added,) = (name for name in release.get("admin/v2/brokers") if name.startswith("oxbow-3."))
        load.ctl("namespaces", "unload", "public/default", "--destinationBroker", added)
        load.advance()

        release.upgrade(bucket_values)
        release.await_ready(3, started=8)
        assert_members(3)
        load.verify()
    assert release.exit_codes() == [0] * 5
    assert release.versions() == sorted([RELEASE] * 3 + [VERSION] * 5)
    moves = release.get("admin/v2/ownership/moves")
    assert any(move["reason"] == "Shutdown" for move in moves) and "BrokerLost" not in str(moves), moves
