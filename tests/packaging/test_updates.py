"""Updates under the controllers of the oldest and the newest Kubernetes. No pod runs; the tests mark them ready."""

import itertools
import time
from datetime import datetime

import conda
import control_plane
import pytest
import yaml
from chart import CHART, SETUPS, merge, unpack_chart
from chart_values import ORDERED, POD_NAME, settings, value
from waiting import wait_for

DEADLINE = 120  # seconds
PAUSE = 2
CLUSTER = {"cluster": ORDERED["cluster"], "replicas": 3, "minReadySeconds": PAUSE}
CHANGED = CLUSTER | settings(logLevel="debug")
namespace_numbers = itertools.count()


@pytest.fixture(scope="module")
def programs():
    return {package: control_plane.download(package) for package in (conda.KUBERNETES_OLDEST, conda.KUBERNETES)}


@pytest.fixture(scope="module", params=[conda.KUBERNETES_OLDEST, conda.KUBERNETES], ids=["oldest", "newest"])
def api(request, tmp_path_factory, programs):
    request.getfixturevalue("network")
    with control_plane.ControlPlane(tmp_path_factory.mktemp("control-plane"), programs[request.param]) as plane:
        yield plane.start()


@pytest.fixture(scope="module")
def released_chart(tmp_path_factory):
    return unpack_chart(tmp_path_factory.mktemp("released"))


class Release:
    """The release `oxbow` in a new namespace."""

    def __init__(self, api):
        self.api, self.namespace = api, f"test{next(namespace_numbers)}"
        self.path = f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/oxbow"
        api.call("POST", "/api/v1/namespaces", {"metadata": {"name": self.namespace}})
        wait_for(lambda: api.items("serviceaccounts", self.namespace), "the service account", DEADLINE, 0.1)

    def helm(self, values, chart=CHART):
        return self.api.helm("upgrade", self.namespace, "--install", values=values, chart=chart)

    def apply(self, values, chart=CHART):
        """Returns Helm's notes, once the controller has acted on the change."""
        done = self.helm(values, chart)
        assert done.returncode == 0 and not done.stderr, done.stderr
        wait_for(self.status, "the controller", DEADLINE, 0.1)
        return done.stdout

    def apply_template(self, values, chart=CHART):
        """Applies and returns what `helm template` renders, as Argo CD does."""
        done = self.api.helm("template", self.namespace, values=values, chart=chart)
        assert done.returncode == 0, done.stderr
        for item in filter(None, yaml.safe_load_all(done.stdout)):
            self.api.apply(self.namespace, item)
        wait_for(self.status, "the controller", DEADLINE, 0.1)
        return done.stdout

    def orphan(self):
        self.api.call("DELETE", self.path, {"propagationPolicy": "Orphan"})
        wait_for(lambda: self.api.request("GET", self.path).status == 404, "the deletion", DEADLINE, 0.1)

    def status(self):
        found = self.api.call("GET", self.path)
        return found["status"] if found["status"].get("observedGeneration") == found["metadata"]["generation"] else {}

    def pods(self):
        return self.api.items("pods", self.namespace)

    def uids(self):
        return [pod["metadata"]["uid"] for pod in self.pods()]

    def mark(self, name, ready):
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        status = {
            "phase": "Running",
            "conditions": [{"type": "Ready", "status": str(ready), "lastTransitionTime": now}],
        }
        self.api.call("PATCH", f"/api/v1/namespaces/{self.namespace}/pods/{name}/status", {"status": status})

    def roll(self):
        """Marks each new pod ready, until all three are up to date and available."""

        def done():
            for pod in self.pods():
                if pod["status"]["phase"] == "Pending":
                    self.mark(pod["metadata"]["name"], True)
            status = self.status()
            return status.get("updatedReplicas") == status.get("availableReplicas") == 3

        wait_for(done, "three available pods", DEADLINE, 0.1)


@pytest.fixture
def release(api):
    return Release(api)


def test_an_update_pauses_after_each_broker(release):
    release.apply(CLUSTER)
    release.roll()
    release.apply(CHANGED)
    release.roll()
    for second, first in itertools.pairwise(release.pods()):
        ready = datetime.fromisoformat(first["status"]["conditions"][0]["lastTransitionTime"])
        assert (datetime.fromisoformat(second["metadata"]["creationTimestamp"]) - ready).total_seconds() >= PAUSE


def test_an_update_waits_for_a_broker_that_is_down(release):
    quick = {"minReadySeconds": 0}
    release.apply(CLUSTER | quick)
    release.roll()
    before = release.uids()
    release.mark("oxbow-0", False)
    wait_for(lambda: release.status().get("readyReplicas") == 2, "the failure", DEADLINE, 0.1)
    notes = release.apply(CHANGED | quick)
    assert release.uids() == before and "A broker was not ready" in notes
    release.mark("oxbow-0", True)
    release.roll()
    assert not set(before) & set(release.uids())


@pytest.mark.parametrize("way", ["apply", "apply_template"])
def test_a_cluster_of_the_previous_release_is_upgraded_and_becomes_ordered_without_a_restart(
    release, released_chart, way
):
    upgrade, values = getattr(release, way), CLUSTER | {"minReadySeconds": 0}
    upgrade(values | {"podManagementPolicy": "Parallel"}, chart=released_chart)
    release.roll()
    assert "delete statefulset oxbow --cascade=orphan" in upgrade(values | {"extraEnv": [POD_NAME]})
    release.roll()
    before = release.uids()
    release.orphan()
    assert "with Parallel" not in upgrade(values | ORDERED)
    assert release.api.call("GET", release.path)["spec"]["podManagementPolicy"] == "OrderedReady"
    release.roll()
    assert release.uids() == before


def test_an_upgrade_that_would_fail_halfway_is_refused_with_a_remedy_that_works(release):
    release.apply(value("persistence.size", "1024Gi"))
    release.apply(value("persistence.size", "1024Gi"))  # the API server says 1Ti
    own = value("persistence.existingClaim", "data-oxbow-0")
    for values, said in (
        ({"podManagementPolicy": "OrderedReady"}, "cannot change it"),
        (value("persistence.size", "2Ti"), "keep the size 1Ti"),
        ({"persistence": {"size": "1Ti", "storageClass": "fast"}}, 'the storageClass ""'),
        (own, "cannot add or remove"),
    ):
        error = release.helm(values).stderr
        assert said in error and "--cascade=orphan" in error, error
    release.orphan()
    release.apply(own)


def test_an_upgrade_cannot_leave_the_data_behind(release):
    release.apply({})
    renamed, own = {"fullnameOverride": "bus"}, value("persistence.existingClaim", "data-oxbow-0")
    assert "use the embedded metadata store" in release.helm(renamed | CLUSTER).stderr
    assert "would stop all brokers of oxbow" in release.helm(renamed | own).stderr
    release.apply({"replicas": 0})
    wait_for(lambda: release.status().get("replicas") == 0, "the stop", DEADLINE, 0.1)
    for values in (renamed, value("persistence.existingClaim", "other")):
        assert "has its topics in the claim data-oxbow-0" in release.helm(values).stderr
    assert release.helm(renamed | own).returncode == 0


@pytest.mark.parametrize("name", ["secure", "options", "node-ports"])
def test_the_api_server_accepts_the_objects(release, name):
    release.apply(merge(SETUPS[name], value("podMonitor.enabled", False)))
    wait_for(release.pods, "the first pod", DEADLINE, 0.1)
