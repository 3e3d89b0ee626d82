"""Brokers that sign their own tokens still call each other after their key has been replaced."""

import pytest
from brokers import Member
from deviations import fixed_owners
from secured import SECRET, Caller, settings, token
from waiting import wait_for

NEW_SECRET = b"the secret after the rotation...."


@pytest.mark.soak
def test_brokers_sign_their_own_tokens_again(brokers, tmp_path, monkeypatch):
    monkeypatch.setattr(Member, "headers", login := {"Authorization": f"Bearer {token('root')}"})
    (path := tmp_path / "secret.key").write_bytes(SECRET)
    first, second = brokers.start(2, *settings(tokenSecretKey=path), fixed_owners("a call must cross brokers"))
    (tmp_path / "new.key").write_bytes(NEW_SECRET)
    (tmp_path / "new.key").rename(path)
    wait_for(lambda: all(broker.events("auth.token_key.reloaded") for broker in (first, second)), "the new key", 30)
    login["Authorization"] = f"Bearer {token('root', NEW_SECRET)}"

    root, topic = Caller(first, token("root", NEW_SECRET)), "persistent/public/default/wide"
    root.must("PUT", f"{topic}/partitions", 2)
    for owner in (first, second):
        brokers.move("wide-partition-0", owner)
    root.must("PUT", f"{topic}/subscription/s")
    assert brokers.owner("wide-partition-0") is second
    assert len(root.must("GET", f"{topic}/partitioned-stats").json()["partitions"]) == 2
