"""conftest.py - the fixtures: a fresh broker for a test, one broker for the tests of a file that leave it as it is, and clients of both."""
import itertools

import pytest
from full_disk import tmpfs

from oxbowd import SMALL, checked_broker
from python_client import new_client
from rawpulsar import Connection

numbers = itertools.count(1)


@pytest.fixture
def new_broker(tmp_path):
    """A broker that is not started yet, its folder empty."""
    with checked_broker(tmp_path) as broker:
        yield broker


@pytest.fixture
def broker(new_broker):
    return new_broker.start()


@pytest.fixture(scope="module")
def shared_broker(tmp_path_factory):
    """One for all tests of a file: they use topics of their own and leave it running."""
    with checked_broker(tmp_path_factory.mktemp("broker")) as broker:
        broker.start(*SMALL)
        yield broker
        assert broker.alive(), broker.log()[-4000:]


@pytest.fixture
def client(shared_broker):
    c = new_client(shared_broker)
    yield c
    c.close()


@pytest.fixture
def topic(request):
    """A name that no other test uses."""
    return f"{request.node.originalname}-{next(numbers)}"


@pytest.fixture
def small_disk(tmp_path):
    with tmpfs(tmp_path / "disk", 96) as mounted:
        if not mounted:
            pytest.skip("needs root and the right to mount")
        yield tmp_path / "disk"


@pytest.fixture
def raw(shared_broker):
    with Connection("127.0.0.1", shared_broker.port, timeout=30) as connection:
        connection.connect()
        yield connection
