"""The cluster's names and Services for node.py: the real CoreDNS, and a stand-in for kube-proxy."""

import contextlib
import random
import select
import socket
import threading

import conda
from network import SUBNET, ip
from server import Server

HUB = f"{SUBNET}.1"
SERVICES = "198.51.100.0/24"  # as in control_plane.py
CACHE_SECONDS = 30  # as kubeadm used to configure it
COREFILE = """.:53 {{
    bind {address}
    kubernetes cluster.local {{
        kubeconfig {kubeconfig} test
        ttl {seconds}
    }}
    cache {seconds}
}}
"""


class CoreDns(Server):
    """It forwards nothing. The caller's resolv.conf must name it."""

    def __init__(self, api):
        super().__init__(api.folder / "coredns", False)
        self.api, self.program = api, conda.program(conda.COREDNS, "coredns")

    def command(self, settings_file):
        text = COREFILE.format(address=HUB, kubeconfig=self.api.kubeconfig, seconds=CACHE_SECONDS)
        (self.directory / "Corefile").write_text(text)
        return [self.program, "-conf", "Corefile"]

    def ready(self):
        return "CoreDNS-" in self.log() and socket.gethostbyname("kubernetes.default.svc.cluster.local")


class Port(threading.Thread):
    """One port of a Service. As with some network plugins, a pod cannot reach itself through it."""

    def __init__(self, address):
        super().__init__(daemon=True)
        self.listener, self.endpoints = socket.create_server(address), []
        self.start()

    def run(self):
        with self.listener, contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.relay, args=self.listener.accept(), daemon=True).start()

    def relay(self, client, origin):
        with client, contextlib.suppress(OSError, IndexError):
            endpoint = random.choice(self.endpoints)
            if endpoint[0] == origin[0]:
                return
            with socket.create_connection(endpoint) as pod:
                other = {client: pod, pod: client}
                for each in other:
                    each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                while data := (source := select.select(list(other), [], [])[0][0]).recv(65536):
                    other[source].sendall(data)

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.join()


class Proxy:
    """Leads each Service's fixed address to its ready pods. A port without one refuses connections."""

    def __init__(self):
        self.ports = {}
        ip("route", "add", "local", SERVICES, "dev", "lo")

    def follow(self, services, slices):
        wanted = {}
        specs = {service["metadata"]["uid"]: service["spec"] for service in services}
        for group in slices:
            owners = (specs.get(owner["uid"]) for owner in group["metadata"].get("ownerReferences", ()))
            pods = [each["addresses"][0] for each in group["endpoints"] or () if each["conditions"]["ready"]]
            for spec in (each for each in owners if each and each["clusterIP"] != "None" and pods):
                targets = {port["name"]: port["port"] for port in group["ports"]}
                for port in (each for each in spec["ports"] if each["name"] in targets):
                    found = wanted.setdefault((spec["clusterIP"], port["port"]), [])
                    found += [(pod, targets[port["name"]]) for pod in pods]
        for address in self.ports.keys() - wanted.keys():
            self.ports.pop(address).close()
        for address, endpoints in wanted.items():
            self.ports[address] = self.ports.get(address) or Port(address)
            self.ports[address].endpoints = endpoints

    def pods(self, host):
        """The addresses of the pods to which a Service's name leads now."""
        address = socket.gethostbyname(host)
        return {pod for (own, _), port in list(self.ports.items()) if own == address for pod, _ in port.endpoints}
