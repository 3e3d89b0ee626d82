"""Real servers that all tests of one pytest run share, and an Oxbow broker with its own ZooKeeper chroot."""

import contextlib
import itertools

import pytest
from browser import Console, chromium
from cluster import Cluster
from deviations import settings_of
from oxbowd import checked_broker
from peers import Peers
from pulsar_transactions import Driver
from registry import checked_registry
from toolchain import need

pytest.register_assert_rewrite("balancing")
chroots = itertools.count(1)


@pytest.fixture(scope="session")
def peers(tmp_path_factory):
    need("java", "mvn")
    with Peers(tmp_path_factory.mktemp("peers")) as started:
        yield started


@pytest.fixture(scope="session")
def shared_zookeeper(peers):
    return peers.zookeeper()


@pytest.fixture(scope="session")
def shared_a(peers, shared_zookeeper):
    return peers.bookkeeper(shared_zookeeper, "a", 3)


@pytest.fixture(scope="session")
def shared_b(peers):
    return peers.bookkeeper(peers.zookeeper(), "b", 3)


@pytest.fixture(scope="session")
def shared_standalone(peers):
    return peers.standalone(
        activeConsumerFailoverDelayTimeMillis=0,
        brokerDeleteInactiveTopicsEnabled=False,
        acknowledgmentAtBatchIndexLevelEnabled=True,
        defaultNumberOfNamespaceBundles=1,
        # Key_Shared can stall when Pulsar looks ahead at the end of a topic (apache/pulsar#26236). With this limit, it
        # retries the messages that wait instead.
        keySharedLookAheadMsgInReplayThresholdPerSubscription=1,
    )


@pytest.fixture
def standalone(shared_standalone):
    """A Pulsar standalone to compare with. It holds the namespaces of earlier tests too."""
    return shared_standalone.start()


@pytest.fixture
def zookeeper(shared_zookeeper):
    """The ZooKeeper of the brokers and of cluster A. Like the clusters, it is restarted if a test left it down."""
    return shared_zookeeper.start()


@pytest.fixture
def cluster_a(shared_a):
    """Three bookies on `zookeeper`. They hold the ledgers of earlier tests too."""
    return shared_a.start()


@pytest.fixture
def cluster_b(shared_b):
    """Three bookies on a ZooKeeper of their own."""
    return shared_b.start()


@pytest.fixture
def chroot():
    """A ZooKeeper path that no other test uses."""
    return f"/broker-{next(chroots)}"


@pytest.fixture
def new_broker(tmp_path):
    """An Oxbow broker that is not started yet. If it runs at the end of the test, it must stop cleanly."""
    with checked_broker(tmp_path) as broker:
        yield broker


@pytest.fixture
def broker(zookeeper, chroot, cluster_a, new_broker):
    """A running Oxbow broker on ZooKeeper and cluster A."""
    return new_broker.start(
        f"metadataStoreUrl=zk:{zookeeper.address}{chroot}", f"bookkeeperMetadataServiceUri={cluster_a.uri}"
    )


@pytest.fixture
def brokers(zookeeper, chroot, cluster_a, tmp_path):
    """A cluster on ZooKeeper and cluster A that has no broker yet: `first, second = brokers.start(2)`."""
    metadata = f"zk:{zookeeper.address}{chroot}"
    with Cluster(tmp_path, *settings_of("cluster"), metadata=metadata, storage=cluster_a) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def shared_browser():
    need("chromium", "npm")
    with chromium() as started:
        yield started


@pytest.fixture
def console(shared_browser):
    tab = Console(shared_browser)
    with contextlib.closing(tab.page):
        yield tab
    assert not tab.faults, "\n".join(map(str, tab.faults))


@pytest.fixture(scope="module")
def registry(tmp_path_factory):
    with checked_registry(tmp_path_factory.mktemp("registry")) as broker:
        yield broker.start()


@pytest.fixture(scope="module")
def driver(tmp_path_factory):
    need("java", "javac", "mvn")
    with Driver(tmp_path_factory.mktemp("driver")) as started:
        yield started
