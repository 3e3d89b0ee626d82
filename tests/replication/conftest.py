"""Three clusters that all tests share, and clusters for one test alone."""

import contextlib

import pytest
from cluster import Cluster
from deviations import settings_of
from object_stores import use_dummy_credentials
from peers import Peers
from sites import GeoBroker, introduce, running

NAMES = ("east", "west", "north")


@pytest.fixture(scope="session")
def shared_sites(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        sites = [stack.enter_context(running(tmp_path_factory.mktemp(name), name)) for name in NAMES]
        introduce(*sites)
        yield sites


@pytest.fixture
def east(shared_sites):
    return shared_sites[0]


@pytest.fixture
def west(shared_sites):
    return shared_sites[1]


@pytest.fixture
def north(shared_sites):
    return shared_sites[2]


@pytest.fixture
def start_site(tmp_path):
    """Starts a broker that knows no other cluster: `start_site("east", *settings)`."""
    with contextlib.ExitStack() as stack:

        def start(name, *settings, **options):
            folder = tmp_path / f"{name}-{len(list(tmp_path.iterdir()))}"
            return stack.enter_context(running(folder, name, *settings, **options))

        yield start


@pytest.fixture
def new_sites(start_site):
    """Starts clusters that know each other: `east, west = new_sites(2, *settings)`."""

    def start(count, *settings):
        sites = [start_site(name, *settings) for name in NAMES[:count]]
        introduce(*sites)
        return sites

    return start


@pytest.fixture(scope="session")
def peers(tmp_path_factory):
    """Starts servers other than Oxbow."""
    use_dummy_credentials()
    with Peers(tmp_path_factory.mktemp("peers")) as started:
        yield started


@pytest.fixture
def large_east(tmp_path):
    """Three brokers on PostgreSQL and a bucket."""
    with Cluster(tmp_path, *settings_of("replication"), name="east", member=GeoBroker) as cluster:
        cluster.start(3)
        yield cluster
        cluster.members[0].close_client()
