"""Kubernetes' real etcd, API server and controllers on loopback. node.py runs the pods."""

import contextlib
import json
import secrets
import subprocess
from pathlib import Path

import conda
from certificates import Authority
from chart import CHART
from rest import request
from server import Server

CONTROLLERS = "statefulset,endpointslice,disruption,garbagecollector,serviceaccount,pvc-protection"
PATCH = "application/merge-patch+json"


def download(kubernetes=conda.KUBERNETES):
    return {
        "helm": conda.program(conda.HELM, "helm"),
        "helm3": conda.program(conda.HELM_3, "helm"),
        "etcd": conda.program(conda.ETCD, "etcd"),
        **{name: conda.program(kubernetes, name) for name in ("kube-apiserver", "kube-controller-manager")},
    }


class Component(Server):
    """Its settings are command-line flags."""

    def __init__(self, directory, program, ready):
        super().__init__(directory / Path(program).name, False)
        self.program, self.is_ready = program, ready

    def command(self, settings_file):
        return [self.program, *(f"--{line}" for line in Path(settings_file).read_text().splitlines())]

    def ready(self):
        return self.is_ready(self)


class ControlPlane(contextlib.ExitStack):
    def __init__(self, folder, programs):
        super().__init__()
        self.folder, self.programs, self.token = folder, programs, secrets.token_hex()
        self.authority = Authority(folder / "pki")
        self.tls = self.authority.client_context()

    def component(self, name, ready):
        component = Component(self.folder, self.programs[name], ready)
        self.callback(component.kill)
        return component

    def start(self, manager_settings=None):
        etcd = self.component("etcd", lambda server: request("GET", f"http://{server.address}/health").status == 200)
        store = f"http://{etcd.address}"
        etcd.settings = {"listen-client-urls": store, "advertise-client-urls": store}
        etcd.start()

        server = self.component("kube-apiserver", lambda _: self.request("GET", "/readyz").status == 200)
        self.url, identity = f"https://{server.address}", self.authority.issue("apiserver")
        (self.folder / "tokens.csv").write_text(f"{self.token},admin,1,system:masters\n")
        server.settings = {
            "etcd-servers": store,
            "bind-address": server.host,
            "secure-port": server.port,
            "advertise-address": server.host,
            "endpoint-reconciler-type": "none",
            "tls-cert-file": identity.certificate,
            "tls-private-key-file": identity.key,
            "token-auth-file": self.folder / "tokens.csv",
            "service-account-issuer": self.url,
            "service-account-key-file": identity.certificate,
            "service-account-signing-key-file": identity.key,
            "service-cluster-ip-range": "198.51.100.0/24",
        }
        server.start()

        self.kubeconfig = self.folder / "kubeconfig"
        cluster = {"server": self.url, "certificate-authority": str(self.authority.certificate)}
        config = {
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        self.kubeconfig.touch(0o600)
        self.kubeconfig.write_text(json.dumps(config))
        manager = self.component("kube-controller-manager", lambda _: self.items("serviceaccounts"))
        manager.settings = {
            "kubeconfig": self.kubeconfig,
            "controllers": CONTROLLERS,
            "leader-elect": False,
            "secure-port": 0,
        } | (manager_settings or {})
        manager.start()
        return self

    def request(self, method, path, body=None, patch=PATCH):
        headers = {"Authorization": f"Bearer {self.token}"}
        headers["Content-Type"] = patch if method == "PATCH" else "application/json"
        return request(method, self.url + path, body and json.dumps(body), headers, tls=self.tls)

    def call(self, method, path, body=None):
        return self.request(method, path, body).ok().json()

    def apply(self, namespace, item):
        """Does what `kubectl apply --server-side` does with one object."""
        group = ("/apis/" if "/" in item["apiVersion"] else "/api/") + item["apiVersion"]
        path = f"{group}/namespaces/{namespace}/{item['kind'].lower()}s/{item['metadata']['name']}"
        return self.request("PATCH", f"{path}?fieldManager=kubectl", item, "application/apply-patch+yaml").ok()

    def items(self, kind, namespace="", group="/api/v1"):
        return self.call("GET", f"{group}{namespace and '/namespaces/' + namespace}/{kind}")["items"]

    def helm(self, verb, namespace, *words, values=None, program="helm", chart=CHART, name="oxbow"):
        """Acts on a release, and returns the finished process."""
        command = [self.programs[program], "--kubeconfig", self.kubeconfig, "--namespace", namespace, verb, name]
        command += [] if values is None else [chart, "--values=-"]
        home = {"HOME": str(self.folder)}
        return subprocess.run([*command, *words], input=json.dumps(values), capture_output=True, text=True, env=home)
