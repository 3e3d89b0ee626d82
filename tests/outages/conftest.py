"""Each test has a cluster of its own."""

import pytest
from cloud import Cloud
from network import why_no_network


@pytest.fixture
def cloud(tmp_path):
    """PostgreSQL and the bucket run, and `cloud.start(*settings)` starts the brokers."""
    if reason := why_no_network():
        pytest.skip(reason)
    with Cloud(tmp_path) as opened:
        yield opened.open()
