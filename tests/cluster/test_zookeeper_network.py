"""Brokers whose ZooKeeper is slow, silent, cut off from its leader, down, or at another address."""

import contextlib
import signal
import time

import pytest
from cluster import Cluster
from confluent_kafka.admin import AdminClient, NewTopic
from deviations import Needed
from hosts import Hosts, silent
from link import Link
from peers import ZooKeeper
from ports import free_port
from remote_metadata import BROKERS, LocalBroker, backlog, send
from rest import request
from waiting import wait_for

DEADLINE = 120


@pytest.fixture
def stack(tmp_path):
    """Closes before `tmp_path` is deleted, which a running broker would report as a failure of its store."""
    with contextlib.ExitStack() as entered:
        yield entered


@pytest.fixture
def links(zookeeper, stack):
    """Three addresses of the ZooKeeper server, which a broker takes for an ensemble."""
    return [stack.enter_context(Link(zookeeper.port)) for _ in range(3)]


@pytest.fixture
def lone(links, stack, tmp_path):
    """A broker that is not started yet. It stops before the links close."""
    broker = stack.enter_context(LocalBroker(tmp_path / "lone"))
    broker.kafka_port = free_port()
    yield broker
    change(links, delay=0)


def store(links, chroot):
    return f"metadataStoreUrl=zk:{','.join(link.address for link in links)}{chroot}"


def session(seconds):
    return f"metadataStoreSessionTimeoutMillis={seconds * 1000}"


def change(links, cut=False, **members):
    for link in links:
        vars(link).update(members)
        if cut:
            link.cut()


def await_event(broker, event, count=1):
    wait_for(lambda: len(broker.events(event)) >= count or not broker.alive(), event, DEADLINE, 0.05)
    assert broker.alive(), broker.log()[-2000:]


def send_patiently(broker, text):
    """Tries again if the topic takes longer to load than a client waits."""
    produce = ("produce", "t", "-m", text)
    wait_for(lambda: broker.ctl(*produce, status=None).returncode == 0, "a message is stored", 3 * DEADLINE, 1)


def status(broker, path):
    """The status of a GET, or None while the port is closed."""
    with contextlib.suppress(ConnectionError):
        return broker.http("GET", path).status
    return None


@pytest.mark.parametrize("delay", [1.1, pytest.param(2.5, marks=pytest.mark.soak)])
def test_session_moves_to_a_slow_server(lone, links, chroot, delay):
    send(lone.start(store(links, chroot), session(60)), b"before")
    change(links, cut=True, delay=delay)
    await_event(lone, "zookeeper.connected", 2)
    change(links, delay=0)
    send(lone, b"after")
    assert backlog(lone) == [b"before", b"after"]
    assert len(lone.events("oxbowd.ready")) == 1


def test_name_with_a_silent_address_that_later_moves(lone, zookeeper, chroot, stack, tmp_path):
    hosts, port = Hosts(tmp_path), free_port()
    hosts.set("zk.test", "127.0.0.3", "127.0.0.2")
    stack.enter_context(silent("127.0.0.3", port))
    old, new = (stack.enter_context(Link(zookeeper.port, host, port)) for host in ("127.0.0.2", "127.0.0.4"))
    lone.start(f"metadataStoreUrl=zk:zk.test:{port}{chroot}", env=hosts.env)
    hosts.set("zk.test")
    change([old], cut=True, refuse=True)
    wait_for(lambda: "cannot be resolved" in lone.log(), "the name is looked up again", DEADLINE)
    hosts.set("zk.test", "127.0.0.4")
    await_event(lone, "zookeeper.connected", 2)
    assert new.address in lone.events("zookeeper.connected")[-1]
    send(lone, b"after")
    assert len(lone.events("oxbowd.ready")) == 1
    assert lone.stop() == 0


@pytest.mark.soak
def test_session_leaves_a_server_whose_packets_are_dropped(lone, links, chroot):
    lone.start(store(links, chroot), session(15))
    used = [link for link in links if f"server={link.address} " in lone.events("zookeeper.connected")[-1]]
    change(used, drop_requests=True, drop_replies=True)
    await_event(lone, "zookeeper.connected", 2)
    send(lone, b"after")
    assert len(lone.events("oxbowd.ready")) == 1


@pytest.mark.soak
def test_start_waits_for_slow_handshakes_of_both_stores(lone, links, chroot, cluster_a, stack):
    of_bookies = [stack.enter_context(Link(cluster_a.zookeeper.port)) for _ in range(3)]
    uri = f"zk+hierarchical://{';'.join(link.address for link in of_bookies)}{cluster_a.root}"
    change(links, delay=4.5)
    change(of_bookies, delay=2.5)
    lone.launch(store(links, chroot), f"bookkeeperMetadataServiceUri={uri}", session(60))
    for count, slow in enumerate((links, of_bookies), 1):
        await_event(lone, "zookeeper.connected", count)
        change(slow, delay=0)
    await_event(lone, "oxbowd.ready")
    send(lone, b"stored")
    assert lone.stop() == 0


@pytest.mark.soak
def test_broker_starts_and_serves_while_every_answer_is_slow(lone, links, chroot, cluster_a):
    uri = f"zk+hierarchical://{';'.join(link.address for link in links)}{cluster_a.root}"
    settings = store(links, chroot), f"bookkeeperMetadataServiceUri={uri}"
    send(lone.start(*settings), b"before")
    lone.kill()
    change(links, delay=1.1)
    lone.launch()
    wait_for(lambda: lone.events("oxbowd.ready") or not lone.alive(), "the start", 3 * DEADLINE, 0.2)
    assert lone.alive(), lone.log()[-2000:]
    send_patiently(lone, "after")
    change(links, delay=0)
    assert set(backlog(lone)) == {b"before", b"after"}
    assert len(lone.events("oxbowd.ready")) == 1


def two_brokers(stack, folder, bookies, first_store, second_store, seconds=6):
    """A cluster whose second broker owns the topic "t"."""
    cluster = stack.enter_context(Cluster(folder, session(seconds), metadata="", storage=bookies))
    off = "loadBalancerEnabled=false", "loadBalancerReportUpdateMinIntervalMillis=3600000"
    quiet = [Needed(setting, "the balancer's writes would hold up a broker's reads") for setting in off]
    stack.callback(cluster.kill)  # their links may be broken
    (other,) = cluster.start(1, first_store, *quiet)
    (owner,) = cluster.start(1, second_store, *quiet)
    cluster.move("t", owner)
    send(owner, b"before")
    return other, owner


def await_departure(other):
    """Returns the log line in which a broker sees that its peer has left."""
    lines = wait_for(lambda: [e for e in other.events("ownership.broker") if "left" in e], "the expiry", 60, 0.1)
    return lines[0]


@pytest.mark.soak
def test_broker_that_gets_no_answers_does_not_keep_its_session_alive(
    links, zookeeper, chroot, cluster_a, stack, tmp_path
):
    other, owner = two_brokers(stack, tmp_path, cluster_a, store([zookeeper], chroot), store(links, chroot))
    change(links, drop_replies=True)
    await_departure(other)
    send(other, b"after")
    assert backlog(other) == [b"before", b"after"]
    change(links, drop_replies=False)
    await_event(owner, "oxbowd.ready", 2)


@pytest.mark.soak
def test_bundle_is_transferred_while_every_answer_is_slow(links, chroot, cluster_a, stack, tmp_path):
    other, owner = two_brokers(stack, tmp_path, cluster_a, store(links, chroot), store(links, chroot), 30)
    change(links, cut=True, delay=1.1)
    assert owner.stop() == 0
    send_patiently(other, "after")
    change(links, delay=0)
    assert set(backlog(other)) == {b"before", b"after"}
    assert not owner.events("ownership.suspended") + other.events("ownership.suspended")


@pytest.fixture
def ensemble_with_remote_follower(peers, stack, tmp_path):
    """Two servers that form a quorum, a follower, and the links over which the follower reaches the two."""
    servers = [ZooKeeper(tmp_path / f"zookeeper-{number}", peers.benchmark) for number in range(3)]
    ports = [(free_port(), free_port()) for _ in servers]
    uplinks = [stack.enter_context(Link(quorum)) for quorum, _ in ports[:2]]
    for number, server in enumerate(servers):
        for peer, (quorum, election) in enumerate(ports):
            port = uplinks[peer].port if number == 2 and peer < 2 else quorum
            server.settings[f"server.{peer}"] = f"127.0.0.1:{port}:{election}"
        server.settings |= {"initLimit": 40, "syncLimit": 20}
        server.settings["dataDir"].mkdir()
        (server.settings["dataDir"] / "myid").write_text(str(number))
        stack.callback(server.kill)
    for server in [server.launch() for server in servers[:2]]:
        server.wait_ready()
    assert "follower" in servers[2].start().ask("srvr")
    return servers[:2], servers[2], uplinks


@pytest.mark.soak
def test_lease_ends_before_the_session_behind_a_follower_without_a_leader(
    ensemble_with_remote_follower, cluster_a, stack, tmp_path
):
    quorum, follower, uplinks = ensemble_with_remote_follower
    other, owner = two_brokers(stack, tmp_path, cluster_a, store(quorum, "/oxbow"), store([follower], "/oxbow"))
    time.sleep(3)  # the owner's last writes end: one that is stuck would hold up its reads too
    change(uplinks, drop_requests=True, drop_replies=True)
    departure = await_departure(other)
    await_event(owner, "ownership.suspended")
    assert owner.events("ownership.suspended")[-1].split()[0] < departure.split()[0]  # the times
    send(other, b"after")
    assert backlog(other) == [b"before", b"after"]


def lose_session_in_an_outage(broker, zookeeper, chroot, links):
    broker.process.send_signal(signal.SIGSTOP)
    change(links, cut=True, refuse=True)
    with zookeeper.client() as nodes:
        wait_for(lambda: not nodes.get_children(chroot + BROKERS), "the session expires", DEADLINE, 0.1)
    broker.process.send_signal(signal.SIGCONT)


def test_broker_that_lost_its_session_waits_for_zookeeper(lone, links, zookeeper, chroot):
    registry = free_port()
    send(lone.start(store(links, chroot), session(4), f"schemaRegistryPort={registry}"), b"before")
    lose_session_in_an_outage(lone, zookeeper, chroot, links)
    await_event(lone, "oxbowd.rejoin.waiting", 2)
    assert request("GET", f"http://127.0.0.1:{registry}/subjects").json()["error_code"] == 50301
    probes = "/status.html", "/admin/v2/brokers/ready", "/admin/v2/brokers/health"
    assert [status(lone, path) for path in probes] == [200, 503, 503]
    assert lone.stop() == 0
    await_event(lone.launch(), "oxbowd.rejoin.waiting")
    change(links, refuse=False)
    await_event(lone, "oxbowd.ready")
    assert [status(lone, path) for path in probes] == [200, 200, 200]
    assert backlog(lone) == [b"before"]


@pytest.mark.soak
def test_broker_that_lost_its_session_waits_for_the_bookies_zookeeper_too(lone, links, zookeeper, chroot, cluster_a):
    uri = f"zk+hierarchical://{links[2].address}{cluster_a.root}"
    send(lone.start(store(links[:2], chroot), f"bookkeeperMetadataServiceUri={uri}", session(4)), b"before")
    lose_session_in_an_outage(lone, zookeeper, chroot, links)
    await_event(lone, "oxbowd.rejoin.waiting")
    change(links[:2], refuse=False)
    await_event(lone, "oxbowd.rejoin.failed", 2)
    wait_for(lambda: status(lone, "/status.html") == 200, "the liveness probe passes", DEADLINE)
    change(links, refuse=False)
    await_event(lone, "oxbowd.ready", 2)
    assert backlog(lone) == [b"before"]


class LosingLink(Link):
    """Ends the connection in place of the answer to a request that contains one of `marks`, once for each."""

    framed = True

    def __init__(self, port, marks):
        super().__init__(port)
        self.marks = marks

    def new_tap(self):
        doomed = {}  # marks by xid

        def tap(frame, reply):
            xid, is_multi = frame[4:8], int.from_bytes(frame[8:12]) == 14
            if not reply and is_multi:
                doomed.update((xid, mark) for mark in list(self.marks) if mark in frame)
            if reply and xid in doomed:
                self.marks.remove(doomed[xid])
                return None
            return frame

        return tap


def test_topics_that_are_created_side_by_side_survive_lost_answers(stack, zookeeper, chroot, tmp_path):
    link = stack.enter_context(LosingLink(zookeeper.port, [b"/t0-", b"/t70-", b"/t140-"]))
    broker = stack.enter_context(LocalBroker(tmp_path))
    broker.kafka_port = free_port()
    broker.start(store([link], chroot))
    admin = AdminClient({"bootstrap.servers": broker.bootstrap, "log_level": 0})
    created = admin.create_topics([NewTopic(f"t{number}", 2) for number in range(200)])
    for future in created.values():
        future.result(DEADLINE)
    assert not link.marks
    with zookeeper.client() as nodes:
        topics = nodes.get_children(f"{chroot}/admin/partitioned-topics/public/default/persistent")
        logs = nodes.get_children(f"{chroot}/managed-ledgers/public/default/persistent")
    assert set(topics) == set(created)
    assert set(logs) == {f"{name}-partition-{index}" for name in created for index in range(2)}


@pytest.mark.soak
def test_new_topics_do_not_download_a_large_namespace_each(lone, links, zookeeper, chroot):
    lone.start(store(links, chroot))
    with zookeeper.client() as nodes:
        parent = f"{chroot}/managed-ledgers/public/default/persistent"
        nodes.ensure_path(parent)
        for created in [nodes.create_async(f"{parent}/wide-partition-{number}") for number in range(20000)]:
            created.get(DEADLINE)
    admin = AdminClient({"bootstrap.servers": lone.bootstrap, "log_level": 0})
    admin.list_topics(timeout=DEADLINE)
    before, began = sum(link.reply_bytes for link in links), time.monotonic()
    for number in range(50):
        assert lone.rest("PUT", f"persistent/public/default/t{number}").status == 204
    listings = (sum(link.reply_bytes for link in links) - before) / (20000 * 24)
    assert listings < 3 + (time.monotonic() - began) / 0.4  # the pause between listings of this length
