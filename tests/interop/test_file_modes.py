"""What the broker and its tools create is private to their user, whatever the umask."""

import json
import os

import pytest
from binaries import oxbowctl
from rawpulsar import publish


@pytest.fixture(autouse=True)
def open_umask():
    before = os.umask(0)
    yield
    os.umask(before)


def shared(*folders):
    """The files and directories to which other users have any access."""
    return [str(path) for top in folders for path in (top, *top.rglob("*")) if path.stat().st_mode & 0o077]


def test_new_stores_are_private(broker, tmp_path):
    second = tmp_path / "second"
    registered = broker.rest("POST", "bookie-clusters/second", json.dumps({"metadataServiceUri": f"embedded:{second}"}))
    assert registered.status // 100 == 2, registered.text
    publish(broker, "t", (b"x", {}))
    broker.stop()
    assert any(second.iterdir())
    assert shared(broker.data, second) == []


def test_an_existing_store_keeps_its_modes(broker):
    assert broker.rest("PUT", "persistent/public/default/t/subscription/s").status == 204
    publish(broker, "t", (b"x", {}))
    broker.stop()
    for path in (broker.data, *broker.data.rglob("*")):
        path.chmod(0o755 if path.is_dir() else 0o644)
    assert broker.start().stats("t")["subscriptions"]["s"]["msgBacklog"] == 1
    assert broker.data.stat().st_mode & 0o777 == 0o755


def test_new_keys_are_private(tmp_path):
    secret, private, public = (tmp_path / name for name in ("secret", "private", "public"))
    for words in (
        ["create-secret-key", "--output", secret],
        ["create-key-pair", "--output-private-key", private, "--output-public-key", public],
    ):
        oxbowctl("tokens", *words)
    assert shared(secret, private) == []
