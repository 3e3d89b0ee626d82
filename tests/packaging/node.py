"""Stands in for a kubelet, as far as the chart uses one. services.py has the names and the Services.

Each pod gets a new address, its own host name, the user and the volumes of its spec, a read-only root with this
machine's libraries, and no capabilities. Its command is process 1. A container that exits is not started again.
"""

import base64
import contextlib
import http.client
import os
import re
import signal
import ssl
import subprocess
import threading
import time
import traceback
from pathlib import Path

from binaries import BUILD
from network import ip
from rest import request
from services import HUB, SERVICES, CoreDns, Proxy

NAME = "stand-in"
HOSTS_BYTES = 16384
OUTSIDE_HOST = "external-dns.alpha.kubernetes.io/hostname"
UNVERIFIED = ssl._create_unverified_context()  # as in a kubelet's probes


class Probe:
    def __init__(self, pod, kind):
        self.spec, self.due, self.failures = pod.container.get(kind), 0, 0
        if self.spec:
            get = self.spec["httpGet"]
            (port,) = (each["containerPort"] for each in pod.container["ports"] if each["name"] == get["port"])
            self.url = f"{get['scheme'].lower()}://{pod.host.address}:{port}{get['path']}"

    def poll(self):
        """True after a success, False once the failures have reached their threshold, and otherwise None."""
        if not self.spec or time.monotonic() < self.due:
            return None
        self.due, tls = time.monotonic() + self.spec["periodSeconds"], UNVERIFIED if "https:" in self.url else None
        with contextlib.suppress(OSError, http.client.HTTPException):
            if request("GET", self.url, timeout=self.spec["timeoutSeconds"], tls=tls).status < 400:
                self.failures = 0
                return True
        self.failures += 1
        return False if self.failures >= self.spec["failureThreshold"] else None


class Pod(threading.Thread):
    """`status` is the container's exit status. `began` and `ended` bound the time in which it was ready."""

    def __init__(self, node, manifest, host):
        super().__init__(name=manifest["metadata"]["name"], daemon=True)
        self.node, self.api, self.host, self.manifest, self.spec = node, node.api, host, manifest, manifest["spec"]
        (self.container,) = self.spec["containers"]
        self.namespace = manifest["metadata"]["namespace"]
        self.home = f"/api/v1/namespaces/{self.namespace}"
        self.path = f"{self.home}/pods/{self.name}"
        self.folder = node.folder / f"{host.name}-{self.namespace}-{self.name}"
        self.deleted = threading.Event()
        self.process = self.status = self.began = self.ended = None

    def log(self):
        return (self.folder / "log").read_text(errors="replace")

    def volume(self, spec):
        """Returns its folder, which belongs to root and the pod's fsGroup."""
        group, folder = self.spec["securityContext"]["fsGroup"], self.folder / spec["name"]
        if "persistentVolumeClaim" in spec:
            claim = self.api.call(
                "GET", f"{self.home}/persistentvolumeclaims/{spec['persistentVolumeClaim']['claimName']}"
            )
            folder = self.node.folder / claim["metadata"]["uid"]
            (folder / "lost+found").mkdir(parents=True, exist_ok=True)
        folder.mkdir(exist_ok=True)
        os.chown(folder, 0, group)
        folder.chmod(0o2775)
        if source := spec.get("configMap") or spec.get("secret"):
            path = f"secrets/{source['secretName']}" if "secret" in spec else f"configmaps/{source['name']}"
            (folder / "..data").mkdir()
            for key, text in self.api.call("GET", f"{self.home}/{path}")["data"].items():
                (folder / "..data" / key).write_bytes(base64.b64decode(text) if "secret" in spec else text.encode())
                (folder / "..data" / key).chmod(source["defaultMode"])
                (folder / key).symlink_to(f"..data/{key}")
        return folder

    def environment(self):
        found = {}
        for variable in self.container.get("env", ()):
            match variable:
                case {"valueFrom": {"fieldRef": {"fieldPath": path}}} if path.startswith("metadata.labels["):
                    value = self.manifest["metadata"]["labels"].get(path.split("'")[1], "")
                case {"valueFrom": {"fieldRef": {"fieldPath": path}}}:
                    value = self.manifest["metadata"][path.removeprefix("metadata.")]
                case {"valueFrom": {"secretKeyRef": {"name": name, "key": key}}}:
                    value = base64.b64decode(self.api.call("GET", f"{self.home}/secrets/{name}")["data"][key]).decode()
                case _:
                    value = variable["value"]
            found[variable["name"]] = value
        return found

    def hosts(self):
        """Returns the file in which the pod finds its own name without DNS."""
        own = f"{self.name}.{self.spec['subdomain']}.{self.namespace}.svc.cluster.local {self.name}"
        lines = ["127.0.0.1 localhost", f"{self.host.address} {own}"]
        lines += [" ".join([alias["ip"], *alias["hostnames"]]) for alias in self.spec.get("hostAliases", ())]
        (self.folder / "hosts").write_text("\n".join(lines) + "\n")
        return self.folder / "hosts"

    def sandbox(self):
        """The words that run a command in this pod."""
        words = [*self.host.prefix, "bwrap", "--die-with-parent", "--unshare-pid", "--as-pid-1", "--unshare-uts"]
        words += ["--hostname", self.name, "--proc", "/proc", "--dev", "/dev"]
        mounts = [("--ro-bind", path, path) for path in ("/usr", "/bin", "/lib", "/lib64") if Path(path).exists()]
        mounts += [("--ro-bind", path, path) for path in ("/etc/resolv.conf", "/etc/nsswitch.conf")]
        mounts += [("--ro-bind", self.hosts(), "/etc/hosts")]
        build = self.node.builds.get(self.container["image"].rpartition(":")[2], BUILD)
        mounts += [("--ro-bind", build.resolve() / name, f"/opt/{name}") for name in ("oxbowd", "lib/oxbow")]
        mounts += [("--ro-bind", BUILD.resolve() / "oxbowctl", "/opt/oxbowctl")]
        volumes = {spec["name"]: self.volume(spec) for spec in self.spec["volumes"]}
        for mount in self.container["volumeMounts"]:
            mounts += [("--ro-bind" if mount.get("readOnly") else "--bind", volumes[mount["name"]], mount["mountPath"])]
        for kind, source, target in mounts:
            words += ["--dir", Path(target).parent, kind, source, target]
        words += ["--remount-ro", "/", "--clearenv", "--setenv", "PATH", "/opt:/usr/bin"]
        for name, value in self.environment().items():
            words += ["--setenv", name, value]
        user = self.spec["securityContext"]
        words += [
            "setpriv",
            f"--reuid={user['runAsUser']}",
            f"--regid={user['runAsGroup']}",
            f"--groups={user['fsGroup']}",
        ]
        return [*words, "--no-new-privs", "--bounding-set=-all", "--inh-caps=-all", "--pdeathsig=KILL"]

    def execute(self, *command, stdin=""):
        """Like `kubectl exec`."""
        subprocess.run([*self.prefix, *command], input=stdin, text=True, check=True)

    def report(self, ready, phase="Running"):
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        conditions = [{"type": "Ready", "status": str(ready), "lastTransitionTime": now}]
        status = {"phase": phase, "podIP": self.host.address, "conditions": conditions}
        self.api.call("PATCH", f"{self.path}/status", {"status": status})

    def probe(self):
        """Returns when the container exits or the pod is deleted."""
        startup, liveness, readiness = (Probe(self, f"{kind}Probe") for kind in ("startup", "liveness", "readiness"))
        started = ready = False
        while self.process.poll() is None and not self.deleted.wait(0.1):
            alive = (liveness if started else startup).poll()
            assert alive is not False, f"the {'liveness' if started else 'startup'} probe has failed"
            started = started or alive
            if started and readiness.poll() is (not ready):
                ready, self.began = not ready, self.began or time.monotonic()
                self.report(ready)
        self.ended = time.monotonic()

    def terminate(self):
        end = time.monotonic() + self.spec["terminationGracePeriodSeconds"]
        if hook := self.container.get("lifecycle", {}).get("preStop"):
            self.execute(*hook["exec"]["command"])
        os.kill(int(Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text()), signal.SIGTERM)
        self.process.wait(end - time.monotonic())

    def live(self):
        self.folder.mkdir()
        ip("-n", self.host.namespace, "route", "add", SERVICES, "via", HUB)
        self.api.call("POST", f"{self.path}/binding", {"metadata": {"name": self.name}, "target": {"name": NAME}})
        self.report(False)
        self.prefix, variables = self.sandbox(), self.environment()
        words = self.container["command"] + self.container.get("args", [])
        command = [re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], word) for word in words]
        with (self.folder / "log").open("w") as log:
            self.process = subprocess.Popen([*self.prefix, *command], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.probe()
        if self.process.poll() is None:
            self.terminate()
        self.status = self.process.returncode
        self.report(False)
        self.deleted.wait()
        ip("-n", self.host.namespace, "link", "delete", "eth0")
        self.api.call("DELETE", self.path, {"gracePeriodSeconds": 0})

    def run(self):
        try:
            self.live()
        except Exception:
            self.node.troubles.append(f"{self.folder.name}: {traceback.format_exc()}")


class Node(threading.Thread):
    """Runs the pods of `namespaces`. It replaces the resolver's files, so the caller needs its own mount namespace.

    `builds` has the build folder for an image's tag, where that is not the build under test.
    """

    def __init__(self, folder, api, network):
        super().__init__(daemon=True)
        self.folder, self.api, self.network = folder, api, network
        self.namespaces, self.pods, self.troubles, self.ending = set(), {}, [], threading.Event()
        files = {"hosts": "", "nsswitch.conf": "hosts: files dns\n", "resolv.conf": f"nameserver {HUB}\n"}
        for name, text in files.items():
            (folder / name).write_text(text)
            subprocess.run(["mount", "--bind", folder / name, f"/etc/{name}"], check=True)
        api.call("POST", "/api/v1/nodes", {"metadata": {"name": NAME}})
        self.builds, self.proxy = {}, Proxy()
        self.publish_services()
        self.dns = CoreDns(api).start()

    def publish_services(self):
        """The outside name in a Service's annotation resolves to its address inside."""
        services = self.api.items("services")
        self.proxy.follow(services, self.api.items("endpointslices", group="/apis/discovery.k8s.io/v1"))
        lines = ["127.0.0.1 localhost", f"127.0.0.1 {os.uname().nodename}"]
        for service in services:
            if name := service["metadata"].get("annotations", {}).get(OUTSIDE_HOST):
                lines += [f"{service['spec']['clusterIP']} {name}"] * (
                    service["metadata"]["namespace"] in self.namespaces
                )
        with (self.folder / "hosts").open("r+") as hosts:  # a mounted file cannot be replaced, and must never be empty
            hosts.write("\n".join(lines).ljust(HOSTS_BYTES, "\n"))

    def run(self):
        while not self.ending.wait(0.5):
            for manifest in self.api.items("pods"):
                metadata = manifest["metadata"]
                if metadata["namespace"] in self.namespaces and metadata["uid"] not in self.pods:
                    self.pods[metadata["uid"]] = Pod(self, manifest, self.network.add(f"pod{len(self.pods)}"))
                    self.pods[metadata["uid"]].start()
                if "deletionTimestamp" in metadata and metadata["uid"] in self.pods:
                    self.pods[metadata["uid"]].deleted.set()
            self.publish_services()

    def history(self, namespace):
        """Every pod that has run in the namespace, oldest first."""
        return [pod for pod in list(self.pods.values()) if pod.namespace == namespace]

    def close(self):
        self.ending.set()
        self.join()
        self.dns.kill()
        self.proxy.follow([], [])
        for pod in self.pods.values():
            if pod.process:
                pod.process.kill()
