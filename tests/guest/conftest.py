"""One ZooKeeper, one bookie and one Pulsar broker that all tests share, and further Pulsar clusters on demand."""

import contextlib

import pytest
from loads import LANGUAGES
from peers import Peers
from sites import EXTENSIBLE, PulsarCluster
from steps import Steps
from toolchain import need

pytest.register_assert_rewrite("readiness")


@pytest.fixture(scope="session")
def peers(tmp_path_factory):
    need("java", "mvn")
    with Peers(tmp_path_factory.mktemp("peers")) as started:
        yield started


@pytest.fixture(scope="session")
def bookies(peers):
    """One bookie. Every site uses it, and its ZooKeeper."""
    return peers.bookkeeper(peers.zookeeper(), "bookies", 1)


@pytest.fixture(scope="session")
def shared_site(peers, bookies):
    with PulsarCluster(peers, bookies) as site:
        site.start_pulsar()
        yield site


@pytest.fixture(scope="session")
def extensible_site(peers, bookies):
    with PulsarCluster(peers, bookies, **EXTENSIBLE, loadBalancerServiceUnitStateMonitorIntervalInSeconds=5) as site:
        site.start_pulsar()
        yield site


@pytest.fixture
def site(request, tmp_path):
    """The shared Pulsar broker, without guests or claims. It holds the namespaces of earlier tests too.

    The indirect parameter "extensible" selects another one, with that load manager.
    """
    extensible = getattr(request, "param", None) == "extensible"
    shared = request.getfixturevalue("extensible_site" if extensible else "shared_site")
    with shared.visited(tmp_path):
        yield shared


@pytest.fixture
def namespace(site):
    """A new namespace of `site` with four bundles."""
    return site.new_namespace()


@pytest.fixture
def guest(site):
    return site.start_guest()


@pytest.fixture(scope="session")
def shared_steps(bookies):
    """It outlasts the guests that use it."""
    with Steps(bookies.zookeeper.port) as link:
        yield link


@pytest.fixture
def steps(shared_steps):
    yield shared_steps
    shared_steps.planned.clear()


@pytest.fixture
def languages():
    need("go")
    return LANGUAGES


@pytest.fixture
def new_site(peers, bookies):
    """Starts a Pulsar cluster for this test alone: `new_site(brokers=2, **settings)`."""
    with contextlib.ExitStack() as stack:
        sites = []

        def start(brokers=1, **settings):
            sites.append(stack.enter_context(PulsarCluster(peers, bookies, **settings)))
            for _ in range(brokers):
                sites[-1].start_pulsar()
            return sites[-1]

        yield start
        for site in sites:
            site.guests.stop()
