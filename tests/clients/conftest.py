"""An Oxbow broker, a real Kafka, and the clients' programs."""

import itertools

import programs
import pytest
from deviations import settings_of
from oxbowd import checked_broker
from peers import Peers
from toolchain import missing, need

numbers = itertools.count(1)


@pytest.fixture(scope="session")
def oxbow(tmp_path_factory):
    with checked_broker(tmp_path_factory.mktemp("broker")) as broker:
        yield broker.start(*settings_of("clients"))


@pytest.fixture(scope="session")
def real_kafka(tmp_path_factory):
    need("java", "mvn")
    with Peers(tmp_path_factory.mktemp("peers")) as peers:
        yield peers.kafka()


@pytest.fixture(params=["oxbow", "real_kafka"])
def server(request):
    """Real Kafka proves that a test expects Kafka's behaviour."""
    return request.getfixturevalue(request.param)


@pytest.fixture
def program(request):
    """The command line of the client that the test's parameter names."""
    try:
        return getattr(programs, request.param)()
    except programs.UnavailableError as error:
        return missing(f"{request.param}: {error}")


@pytest.fixture
def topic():
    """A name that no other test uses."""
    return f"topic-{next(numbers)}"
