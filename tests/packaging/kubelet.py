"""Kubernetes with one real node: the kubelet, kube-proxy and containerd run in the virtual machine.

The control plane, the scheduler and CoreDNS run outside, where the test also reaches the pods and the Services.
"""

import contextlib
import json
import subprocess

import conda
import control_plane
import local_images
import virtual_machine
from network import ip
from services import SERVICES, CoreDns
from virtual_machine import ADDRESS, DEADLINE, HUB, VirtualMachine
from waiting import wait_for

PODS = "203.0.113.0/24"  # reserved for documentation (RFC 5737)
PAUSE = "localhost/pause:1"
MANAGER = {
    "controllers": f"{control_plane.CONTROLLERS},nodelifecycle,persistentvolume-binder",
    "node-monitor-grace-period": "10m",
}
# crun takes the place of runc, each start of which costs seconds.
CONTAINERD = f"""version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{PAUSE}"
stats_collect_period = 3600
cni.bin_dir = "/usr/lib/cni"
containerd.runtimes.runc = {{runtime_type = "io.containerd.runc.v2", options = {{BinaryName = "crun"}}}}
"""
# It gives each pod a new address.
BRIDGE = {
    "type": "bridge",
    "isDefaultGateway": True,
    "hairpinMode": True,
    "ipam": {"type": "host-local", "subnet": PODS},
}
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "enableServer": False,
    "authentication": {"webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
    "clusterDomain": "cluster.local",
    "clusterDNS": [HUB],
    "runtimeRequestTimeout": "10m",
    # Periodic work that would take much of the emulated CPU.
    "evictionHard": {},
    "localStorageCapacityIsolation": False,
    "nodeStatusUpdateFrequency": "1m",
    "containerLogMonitorInterval": "1h",
}


def download():
    return control_plane.download() | {
        "kube-scheduler": conda.program(conda.KUBERNETES, "kube-scheduler"),
        "coredns": conda.program(conda.COREDNS, "coredns"),
        "system": virtual_machine.system(),
    }


class Kubernetes(contextlib.ExitStack):
    """Needs the private network. It replaces /etc/resolv.conf, so the caller needs a mount namespace of its own."""

    def __init__(self, folder, programs):
        super().__init__()
        self.folder, self.programs = folder, programs
        self.api, self.machine = (
            control_plane.ControlPlane(folder, programs),
            VirtualMachine(folder, programs["system"]),
        )

    def start(self, images):
        machine = self.enter_context(self.machine).boot()
        machine.write("/etc/containerd/config.toml", CONTAINERD)
        machine.write(
            "/etc/cni/net.d/pods.conflist", json.dumps({"cniVersion": "1.0.0", "name": "pods", "plugins": [BRIDGE]})
        )
        machine.start("containerd")
        self.enter_context(self.api).start(MANAGER)
        kubeconfig = f"--kubeconfig={self.api.kubeconfig}"
        machine.spawn(
            "scheduler", self.programs["kube-scheduler"], kubeconfig, "--leader-elect=false", "--secure-port=0"
        )
        self.start_dns()
        archive = local_images.archive(images | {PAUSE: local_images.pause()})
        machine.run(f"ctr --connect-timeout={DEADLINE}s --namespace=k8s.io images import -", archive)

        self.enter_context(machine.forwarding([self.api.url.rpartition(":")[2]], inward=False))
        for path in (self.api.kubeconfig, self.api.authority.certificate):
            machine.write(path, path.read_text())
        machine.write("/etc/kubelet.json", json.dumps(KUBELET))
        machine.run("modprobe nf_conntrack; echo 1 >/proc/sys/net/ipv4/ip_forward")
        machine.start("kubelet", kubeconfig, "--config=/etc/kubelet.json", "--housekeeping-interval=60s")
        machine.start("kube-proxy", kubeconfig, f"--cluster-cidr={PODS}")
        for addresses in (PODS, SERVICES):
            ip("route", "add", addresses, "via", ADDRESS)
        wait_for(
            lambda: any(not node["spec"].get("taints") for node in self.api.items("nodes")), "the node", DEADLINE, 1
        )
        return self

    def start_dns(self):
        (self.folder / "resolv.conf").write_text(f"nameserver {HUB}\n")
        subprocess.run(["mount", "--bind", self.folder / "resolv.conf", "/etc/resolv.conf"], check=True)
        self.callback(subprocess.run, ["umount", "/etc/resolv.conf"], check=True)
        self.callback(CoreDns(self.api).start().kill)

    def add_volume(self, name):
        """Its folder belongs to root, like a new disk. It is `local`, because a hostPath gets no fsGroup."""
        self.machine.run(f"mkdir -p /srv/{name}")
        anywhere = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
        spec = {"capacity": {"storage": "20Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": f"/srv/{name}"}}
        spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [anywhere]}}
        self.api.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": spec})

    def keep_logs(self):
        """The kubelet deletes a pod's log with the pod. This keeps those of the present pods, up to their end."""
        self.machine.run("mkdir -p /var/log/kept; cp -rlf /var/log/pods/. /var/log/kept")

    def logs(self, namespace):
        self.keep_logs()
        return self.machine.run(f"find /var/log/kept -path '*/{namespace}_*' -type f -exec tail -vn +1 {{}} +")
