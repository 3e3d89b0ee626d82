"""Oxbow clusters that know each other, and helpers that send to them and read from them with the Python client."""

import contextlib
import functools
import itertools
import json

import pulsar
import secured
from certificates import Authority
from cluster import Node, single_broker
from oxbowd import SMALL
from tls_broker import TlsBroker
from waiting import wait_for

TENANT = "geo"
SECONDS = 90  # the limit of every wait
TOKEN_PLUGIN = secured.BROKER_LOGIN["brokerClientAuthenticationPlugin"]
numbers = itertools.count(1)


class GeoBroker(Node):
    """A broker with a Pulsar client, and the calls that set up and watch its replication."""

    ready_seconds = http_seconds = SECONDS

    @functools.cached_property
    def client(self):
        return self.access.new_pulsar(self.url, operation_timeout_seconds=SECONDS)

    def close_client(self):
        if client := vars(self).pop("client", None):
            client.close()

    def register(self, other, **members):
        """Creates or replaces this cluster's record of another one."""
        record = {"serviceUrl": other.web_url, "brokerServiceUrl": other.url} | members
        known = other.name in self.must("GET", "clusters").json()
        self.must("POST" if known else "PUT", f"clusters/{other.name}", json.dumps(record))

    def send(self, topic, values, **options):
        """Sends each value as an entry of its own, with the options of Producer.send."""
        with contextlib.closing(self.client.create_producer(topic)) as producer:
            for value in values:
                producer.send(value, **options)

    def read(self, topic, count=0):
        """Waits for `count` messages, and returns the values of all that the topic then has."""
        values = []
        with contextlib.closing(self.client.create_reader(topic, pulsar.MessageId.earliest)) as reader:
            while len(values) < count or reader.has_message_available():
                values.append(reader.read_next(SECONDS * 1000).data())
        return values

    def replicator(self, topic, remote):
        """The statistics of the topic's replicator to `remote`, or {} if it has none."""
        return self.stats(topic)["replication"].get(remote.name, {})

    def drain(self, topic, *remotes):
        """Waits until the replicators to these clusters have no backlog."""
        wait_for(
            lambda: all(self.replicator(topic, remote).get("replicationBacklog") == 0 for remote in remotes),
            f"{self.name} has replicated {topic}",
            SECONDS,
            0.05,
        )


class SecureGeoBroker(GeoBroker, TlsBroker):
    """It has only TLS ports, and requires tokens."""

    def __init__(self, folder):
        super().__init__(folder, Authority(folder / "authority"))

    def register(self, other, **members):
        record = {
            "serviceUrl": None,
            "brokerServiceUrl": None,
            "serviceUrlTls": other.web_url,
            "brokerServiceUrlTls": other.url,
            "brokerClientTlsEnabled": True,
            "brokerClientTrustCertsFilePath": str(other.authority.certificate),
        }
        super().register(other, **record | members)


def introduce(*sites):
    """Registers the clusters with each other, and creates a tenant that may use them all."""
    for site, other in itertools.permutations(sites, 2):
        site.register(other)
    for site in sites:
        site.must("PUT", f"tenants/{TENANT}", json.dumps({"allowedClusters": [each.name for each in sites]}))


@contextlib.contextmanager
def running(folder, name, *settings, member=GeoBroker):
    """The only broker of a new cluster."""
    with single_broker(folder, *SMALL, *settings, name=name, member=member) as site:
        yield site
        site.close_client()


def new_namespace(*sites, replicated=True, **policies):
    """Creates a namespace in each cluster and returns its name. By default, it retains all messages."""
    namespace = f"{TENANT}/ns-{next(numbers)}"
    for site in sites:
        defaults = {
            "replication_clusters": [each.name for each in sites] if replicated else [site.name],
            "retention_policies": {"retentionTimeInMinutes": -1, "retentionSizeInMB": -1},
        }
        site.must("PUT", f"namespaces/{namespace}", json.dumps(defaults | policies))
    return namespace


def new_topic(*sites, **options):
    """The name of a topic, not created yet, in a new namespace."""
    return f"persistent://{new_namespace(*sites, **options)}/t"


def numbered(prefix, count):
    return [f"{prefix}-{number}".encode() for number in range(count)]


def await_error(site, topic, remote):
    return wait_for(lambda: site.replicator(topic, remote).get("error"), "the replicator's error", SECONDS, 0.05)


def replicate(name, *sites, at=None):
    clusters = ",".join(site.name for site in sites)
    for site in at or sites:
        site.ctl("tenants", "update", "public", "--allowed-clusters", clusters)
        site.ctl("topicPolicies", "set-replication-clusters", name, "--clusters", clusters)
