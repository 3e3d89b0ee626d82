"""A PostgreSQL, a MinIO and a ZooKeeper that all tests share. Each test has a schema and a bucket of its own."""

import functools
import itertools
import os

import conda
import pytest
from cluster import Cluster
from deviations import settings_of
from failovers import FailoverCluster
from object_stores import use_dummy_credentials
from oxbowd import checked_broker
from peers import Peers
from postgres import NEWEST
from store_shell import HoldingLink, Stores
from toolchain import need

pytest.register_assert_rewrite("balancing", "kafka_move", "metadata_moves", "written_data")
numbers = itertools.count(1)


def pytest_generate_tests(metafunc):
    if metafunc.definition.get_closest_marker("every_version"):
        versions = [pytest.param(each, marks=[pytest.mark.soak] * (each != NEWEST)) for each in conda.POSTGRESQL]
        metafunc.parametrize("version", versions, indirect=True, ids="pg{}".format)


@pytest.fixture(scope="session", autouse=True)
def peers(tmp_path_factory):
    use_dummy_credentials()
    for name in [name for name in os.environ if name.startswith("PG")]:
        del os.environ[name]
    with Peers(tmp_path_factory.mktemp("peers")) as started:
        os.environ["PGPASSFILE"] = str(started.directory / "no-passwords")
        yield started


@pytest.fixture(autouse=True)
def version(request, peers):
    """The major version of this test's servers, or None for the installed one."""
    peers.postgres_version = getattr(request, "param", None)
    yield peers.postgres_version
    peers.postgres_version = None


@pytest.fixture(scope="session")
def shared_postgres(peers):
    """Returns the shared server of the running test's version."""
    of_version = functools.cache(lambda _: peers.postgres())
    return lambda: of_version(peers.postgres_version)


@pytest.fixture(scope="session")
def minio(peers):
    return peers.minio()


@pytest.fixture(scope="session")
def zookeeper(peers):
    need("java", "mvn")
    return peers.zookeeper()


@pytest.fixture
def postgres(shared_postgres):
    """A server without a standby. It is restarted if a test left it down."""
    return shared_postgres().start()


@pytest.fixture
def new_pair(peers):
    """Starts servers for this test alone: `primary, standby = new_pair(synchronous=True)`."""
    servers = []

    def start_pair(synchronous):
        servers.append(peers.postgres())
        servers.append(peers.postgres_standby(servers[-1], synchronous=synchronous))
        return servers[-2:]

    yield start_pair
    for server in servers:
        server.discard()


@pytest.fixture
def schema():
    return f"cluster_{next(numbers)}"


@pytest.fixture
def url(postgres, schema):
    """An unused metadata store on the shared server."""
    return postgres.url(schema=schema)


@pytest.fixture
def bucket(minio):
    return minio.new_bucket()


@pytest.fixture
def new_broker(tmp_path, new_pair):
    """A broker that is not started yet. If it runs at the end of the test, it must stop cleanly before any pair."""
    with checked_broker(tmp_path) as broker:
        yield broker


@pytest.fixture
def brokers(url, bucket, tmp_path, new_pair):
    """A cluster on `url` and `bucket` that has no broker yet. The settings of `brokers.start` can override both."""
    with Cluster(tmp_path, *settings_of("postgres"), metadata=url, storage=bucket) as cluster:
        yield cluster


@pytest.fixture
def site(tmp_path, bucket):
    """A cluster with an asynchronous standby that has no broker yet: `site.begin(2)`."""
    with FailoverCluster(tmp_path, bucket) as cluster:
        yield cluster


@pytest.fixture
def stores(new_pair):
    started = Stores()
    yield started
    for store in started:
        store.close()


@pytest.fixture
def link(postgres, url):
    with HoldingLink(postgres) as relay:
        relay.url = url.replace(postgres.address, relay.address) + "&sslmode=disable"
        yield relay


@pytest.fixture
def role(postgres, schema):
    """A role with the password "secret" and no privileges."""
    postgres.add_role(f"{schema}_role", "secret", may_create=False)
    return f"{schema}_role"
