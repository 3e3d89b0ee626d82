"""S3 servers, a ZooKeeper and a Kafka that all tests share. Each test has a bucket of its own."""

import itertools

import pytest
from bucket_proxy import BucketProxy
from cluster import Cluster, single_broker
from deviations import settings_of
from kafka_variants import start
from object_stores import ROOT, Garage, use_dummy_credentials
from oxbowd import checked_broker
from peers import Peers
from stores import SETTINGS
from toolchain import need

pytest.register_assert_rewrite("bucket_programs", "kafka_move")
chroots = itertools.count(1)


@pytest.fixture(scope="session", autouse=True)
def peers(tmp_path_factory):
    use_dummy_credentials()
    with Peers(tmp_path_factory.mktemp("peers")) as started:
        yield started


@pytest.fixture(scope="session")
def minio(peers):
    return peers.minio()


@pytest.fixture(scope="session")
def garage(peers):
    return start(peers, Garage(peers.directory / "garage"))


@pytest.fixture(scope="session")
def zookeeper(peers):
    need("java", "mvn")
    return peers.zookeeper()


@pytest.fixture
def store(request):
    """MinIO, unless the test has a mark of stores.py."""
    return request.getfixturevalue(getattr(request, "param", "minio"))


@pytest.fixture
def bucket(store):
    return store.new_bucket()


@pytest.fixture
def proxy(store):
    with BucketProxy(store.port) as started:
        yield started


@pytest.fixture
def uri(bucket, proxy):
    """The bucket, behind the proxy."""
    return bucket.uri(endpoint=proxy.url)


@pytest.fixture
def new_broker(tmp_path, proxy):
    """A broker that is not started yet. If it runs at the end of the test, it must stop cleanly before the proxy."""
    with checked_broker(tmp_path) as broker:
        yield broker


@pytest.fixture
def broker(new_broker, uri):
    """A running broker whose only storage is the bucket."""
    return new_broker.start(*SETTINGS, f"storageUrl={uri}")


@pytest.fixture
def embedded(tmp_path):
    """A running broker on its embedded store. It reads a file of credentials whenever it connects to a bucket."""
    (file := tmp_path / "credentials").write_text(ROOT.profile())
    with single_broker(tmp_path, *SETTINGS, f"bucketCredentialsFilePath={file}") as broker:
        yield broker


@pytest.fixture
def brokers(zookeeper, uri, tmp_path):
    """A cluster on ZooKeeper and the bucket that has no broker yet: `first, second = brokers.start(2)`."""
    metadata = f"zk:{zookeeper.address}/broker-{next(chroots)}"
    with Cluster(tmp_path, *SETTINGS, *settings_of("buckets/zookeeper"), metadata=metadata, storage=uri) as cluster:
        yield cluster
