"""Brokers with the schema registry's port on."""

import itertools

import pytest
from registry import checked_registry

pytest.register_assert_rewrite("protobufs")
numbers = itertools.count(1)


@pytest.fixture
def new_broker(tmp_path):
    """A broker of the test's own, not started yet."""
    with checked_registry(tmp_path) as broker:
        yield broker


@pytest.fixture
def broker(new_broker):
    return new_broker.start()


@pytest.fixture(scope="module")
def shared_broker(tmp_path_factory):
    """One running broker for the tests of a file."""
    with checked_registry(tmp_path_factory.mktemp("broker")) as broker:
        yield broker.start()


@pytest.fixture
def topic():
    """A name that no other test uses. It also serves as a subject."""
    return f"topic-{next(numbers)}"
