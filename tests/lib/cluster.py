"""Builds a cluster with the settings that ship, by default on PostgreSQL and a bucket. README.md has examples."""

import contextlib
import dataclasses
import itertools
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Self

from brokers import Member
from bucket_proxy import BucketProxy
from certificates import Authority
from deviations import require_reasons
from link import KafkaLink, Link
from object_stores import Bucket
from peers import BookieCluster, Peers
from ports import HOST, free_port
from postgres import Postgres
from rest import Answer, topic_path
from security import LOGINS, SUPERUSER, Access, token
from waiting import wait_for

RACES = "came first", "already owns", "Invalid bundle range"  # the balancer has just moved or split the bundle
_schemas = itertools.count(1)


class Node(Member):
    """A broker of a Cluster. With TLS it has no other ports. Its REST calls and `ctl` act as the superuser."""

    ready_seconds = 60
    name = "standalone"  # its cluster's
    access = Access()
    own: Mapping[str, object] = {}  # settings that apply to each of its starts
    relays: Mapping[str, tuple[Link, Link]] = {}  # Kafka's and Pulsar's, by the address that their clients seem to have

    def secure(self, access: Access) -> None:
        self.access, self.login = access, access.ctl_options
        self.headers = {"Authorization": f"Bearer {token(access.user)}"} if access.user else {}
        self.tls_context = access.authority and access.authority.client_context()
        self.certificates = access.authority.broker_settings(self.folder.name) if access.authority else {}
        self.own = self.certificates | (LOGINS if access.user else {})

    @property
    def scheme(self) -> str:
        return "pulsar+ssl" if self.access.authority else "pulsar"

    def addresses(self, client: str = HOST) -> list[str]:
        """Where a client on that host finds Kafka's port and Pulsar's."""
        if self.relays or client != HOST:
            return [link.address for link in self.relays[client]]
        return [f"{self.host}:{self.kafka_port}", f"{self.host}:{self.port}"]

    @property
    def bootstrap(self) -> str:
        return self.addresses()[0]

    @property
    def url(self) -> str:
        return f"{self.scheme}://{self.addresses()[1]}"

    @property
    def web_url(self) -> str:
        return f"{'https' if self.access.authority else 'http'}://{self.id}"

    def port_settings(self) -> dict[str, object]:
        ports = super().port_settings()
        if self.relays:
            del ports["kafkaServicePort"]
        if self.access.authority:
            ports = {"brokerServicePort": "", "webServicePort": ""} | {f"{name}Tls": n for name, n in ports.items()}
        return ports | (self._listeners() if self.relays else {})

    def _listeners(self) -> dict[str, object]:
        """Each relay has a listener, so that its clients stay on relays. Brokers reach each other without one."""
        named = {f"CLIENTS{n}": pair for n, pair in enumerate(self.relays.values())}
        ports = {"BROKERS": self.kafka_port} | {name: kafka.target_port for name, (kafka, _) in named.items()}
        return {
            "kafkaListeners": ",".join(f"{name}://:{port}" for name, port in ports.items()),
            "kafkaListenerSecurityProtocolMap": ",".join(f"{name}:{self.access.protocol}" for name in ports),
            "kafkaInterBrokerListenerName": "BROKERS",
            "kafkaAdvertisedListeners": ",".join(f"{name}://{link.address}" for name, (link, _) in named.items()),
            "advertisedListeners": ",".join(f"{n}:{self.scheme}://{link.address}" for n, (_, link) in named.items()),
        }

    def command(self, *settings: str) -> list[str]:
        return super().command(*(f"{name}={value}" for name, value in self.own.items()), *settings)

    def launch(self, *settings: str, **options: Any) -> Self:
        require_reasons(*(settings or self.settings))
        return super().launch(*settings, **options)


class Cluster(contextlib.ExitStack):
    """Starts the stores at once, and brokers with `start`. Leaving the context without an error checks `stop`.

    metadata      a shared server, on which it takes a new schema, or a URL; by default it starts `postgres`
    storage       a bucket, bookies or a URL; by default it starts a MinIO for `bucket`. With "", either is left to the
                  settings, and so is embedded unless they name it
    standby       gives its own PostgreSQL a `standby`, which is `synchronous` by default
    peers         start and end its own servers, instead of new Peers
    name          its clusterName
    member        creates a broker, given its folder
    delays        seconds added to each round trip of "clients", "database", "bucket" or "source"; 0 allows `delay`
    tls, logins   logins include authorization, so a user other than the superuser needs ACLs or permissions
    zones         the brokers take them in turn
    client_hosts  further loopback addresses from which a `client` can come
    benchmark     its own servers run as they ship, and its brokers are killed in the end
    """

    def __init__(
        self,
        folder: Path,
        *settings: str,
        metadata: Postgres | str | None = None,
        storage: Bucket | BookieCluster | str | None = None,
        standby: bool = False,
        synchronous: bool = True,
        peers: Peers | None = None,
        name: str = "",
        member: Callable[[Path], Member] = Node,
        delays: Mapping[str, float] | None = None,
        tls: bool = False,
        logins: bool = False,
        zones: Sequence[str] = (),
        client_hosts: Sequence[str] = (),
        benchmark: bool = False,
    ) -> None:
        require_reasons(*settings)
        super().__init__()
        self.folder, self.members, self.benchmark = folder, list[Member](), benchmark
        self.new_member, self.name, self.zones, self.delays = member, name, zones, dict(delays or {})
        self.links: dict[str, list[Link]] = {kind: [] for kind in ("clients", "database", "bucket", "source")}
        self.client_hosts = [HOST, *client_hosts] if client_hosts or "clients" in self.delays else []
        self.access = Access(Authority(folder / "certificates") if tls else None, SUPERUSER if logins else None)
        with contextlib.ExitStack() as on_failure:
            self.peers = peers or self.enter_context(Peers(folder / "stores", benchmark))
            on_failure.callback(self.close)
            stores = {"metadataStoreUrl": self._metadata(metadata, standby, synchronous)} | self._storage(storage)
            self.settings = *(f"{key}={url}" for key, url in stores.items() if url), *settings
            self.delay(**self.delays)
            on_failure.pop_all()

    def __exit__(self, *failure: Any) -> bool:
        if not failure[0] and not self.benchmark:
            self.callback(self.stop)
        return super().__exit__(*failure)

    def _metadata(self, given: Postgres | str | None, standby: bool, synchronous: bool) -> str:
        assert given is None or not standby, "only the cluster's own PostgreSQL can get a standby"
        if isinstance(given, str):
            assert "database" not in self.delays, "a delay needs the server, not its URL"
            return given
        self.postgres, self.schema = given or self.peers.postgres(), f"built_{next(_schemas)}" if given else "oxbow"
        self.standby = self.peers.postgres_standby(self.postgres, synchronous) if standby else None
        servers = [self.postgres, *[self.standby] * standby]
        url = self.postgres.url(*servers[1:], schema=self.schema)
        for server in servers if "database" in self.delays else ():
            url = url.replace(server.address, self._link("database", Link(server.port)).address)
        return url

    def _storage(self, given: Bucket | BookieCluster | str | None) -> dict[str, str]:
        if isinstance(given, BookieCluster | str):
            assert "bucket" not in self.delays, "a delay needs the bucket, not a URL or bookies"
            return {"storageUrl": given} if isinstance(given, str) else {"bookkeeperMetadataServiceUri": given.uri}
        self.bucket = given or self.peers.minio().new_bucket()
        self.proxy = self.enter_context(BucketProxy(self.bucket.store.port)) if "bucket" in self.delays else None
        return {"storageUrl": self.bucket.uri(endpoint=(self.proxy or self.bucket.store).url)}

    def _link(self, kind: str, link: Link) -> Link:
        link.delay = self.delays.get(kind, 0)
        self.links[kind].append(self.enter_context(link))
        return link

    def delay(self, **delays: float) -> None:
        """Changes delays at once, also on open connections."""
        for kind, seconds in delays.items():
            assert kind in self.delays, f"build the cluster with delays={{'{kind}': 0}}"
            self.delays[kind] = seconds
            for link in self.links[kind]:
                link.delay = seconds
        if "bucket" in delays:
            self.proxy.delays = dict.fromkeys(("PUT", "GET", "HEAD", "DELETE", "LIST"), delays["bucket"])

    def add(self) -> Member:
        """Adds a broker that is not started yet."""
        node = self.enter_context(self.new_member(self.folder / f"broker-{len(self.members)}"))
        self.members.append(node)
        if self.access != Access():
            node.secure(self.access)
        if self.name:
            node.name, node.own = self.name, node.own | {"clusterName": self.name}
        if self.zones:
            node.own = node.own | {"brokerZone": self.zones[(len(self.members) - 1) % len(self.zones)]}
        node.relays = {
            host: tuple(self._link("clients", Link(port, origin=host)) for port in (free_port(node), lambda: node.port))
            for host in self.client_hosts
        }
        return node

    def start(self, count: int, *settings: str, **options: Any) -> list[Member]:
        """Adds brokers, and waits until all running brokers know each other."""
        require_reasons(*settings)  # `new_member` may be no Node
        for _ in range(count):
            self.add().start(*self.settings, *settings, **options)
        ids = {member.id for member in self.running()}
        wait_for(
            lambda: all(ids <= set(m.must("GET", "brokers").json()) for m in self.running()), "all have joined", 60
        )
        return self.members[-count:]

    def running(self) -> list[Member]:
        return [member for member in self.members if member.alive()]

    def stop(self) -> None:
        """Stops the running brokers, which must end cleanly. No broker may have failed a sanitizer or an assertion."""
        failed = [member for member in self.running() if member.stop() != 0]
        for member in self.members:
            assert member.trouble() is None, member.trouble()
        assert not failed, failed[0].log()[-4000:]

    def kill(self) -> None:
        """Kills the running brokers, so that leaving the context does not ask them for a clean end."""
        for member in self.running():
            member.kill()

    def lookup(self, topic: str, suffix: str = "") -> Answer:
        answer = self.running()[0].http("GET", f"/lookup/v2/topic/{topic_path(topic)}{suffix}")
        assert answer.status == 200, answer.text
        return answer

    def owner(self, topic: str) -> Member:
        """The topic's owner. If it has none, one is assigned."""
        found = self.lookup(topic).json()
        return next(
            member for member in self.members if member.web_url in (found.get("httpUrl"), found.get("httpUrlTls"))
        )

    def bundle(self, topic: str) -> str:
        """The topic's bundle as TENANT/NAMESPACE/RANGE."""
        return "/".join([*topic_path(topic).split("/")[1:3], self.lookup(topic, "/bundle").text])

    def move(self, topic: str, destination: Member) -> None:
        """Transfers the topic's bundle, unless the destination owns it already."""

        def has_moved() -> bool:
            if self.owner(topic) is destination:
                return True
            path = f"namespaces/{self.bundle(topic)}/unload?destinationBroker={destination.id}"
            answer = self.running()[0].rest("PUT", path)
            return not any(text in answer.text for text in RACES) and bool(answer.ok())

        wait_for(has_moved, f"the transfer of {topic}", 60, 0.1)

    def client(self, user: str = SUPERUSER, host: str = HOST) -> Access:
        """How that user on that host reaches all brokers."""
        kafka, pulsar = (",".join(each) for each in zip(*(m.addresses(host) for m in self.members), strict=True))
        listener = None if host == HOST else f"CLIENTS{self.client_hosts.index(host)}"
        where = {"bootstrap": kafka, "url": f"{self.members[0].scheme}://{pulsar}", "listener": listener}
        return dataclasses.replace(self.access, user=self.access.user and user, **where)

    def source(self, *nodes: Any) -> Link:
        """The way to a mirror's source, given all its nodes. They may be Kafka or Oxbow, without TLS."""
        ports: dict[int, int] = {}
        return [self._link("source", KafkaLink(int(node.bootstrap.split(":")[1]), ports)) for node in nodes][0]


@contextlib.contextmanager
def single_broker(folder: Path, *settings: str, **options: Any) -> Iterator[Member]:
    """A running cluster of one broker on the embedded stores. It takes the options of Cluster."""
    with Cluster(folder, *settings, metadata="", storage="", **options) as cluster:
        yield cluster.add().start(*cluster.settings)
