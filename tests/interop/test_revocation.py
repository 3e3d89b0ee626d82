"""A revocation leaves no grant behind that still lets the role use the topic."""

import pytest
from oxbowd import SMALL, Broker, end
from secured import settings
from verdicts import caller

NS = "public/default"


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("revocation")) as started:
        yield caller(started.start(*SMALL, *settings()), "root")
        end(started)


def produces(root, role, topic):
    with caller(root.server, role).connect() as raw:
        return raw.ask("producer", topic=topic, producer_id=1, request_id=1).error() is None


def revoke_one(root, topic, role):
    return root.call("DELETE", f"persistent/{NS}/{topic}/permissions/{role}").status


def revoke_many(root, topic, role):
    return root.call("POST", "namespaces/revokePermissionsOnTopics", [{"topic": topic, "role": role}]).status


def granted(root, prefix):
    topics = root.must("GET", f"namespaces/{NS}").json()["auth_policies"]["destination_auth"]
    return {name.partition(prefix)[2]: sorted(roles) for name, roles in topics.items() if prefix in name}


@pytest.mark.parametrize("revoke", [revoke_one, revoke_many])
def test_revoking_on_a_topic_covers_its_partitions(root, topic, revoke):
    root.must("PUT", f"persistent/{NS}/{topic}/partitions", 2)
    root.must("PUT", f"persistent/{NS}/{topic}-partition-x")
    for suffix, role in (("-partition-1", "a"), ("", "a"), ("-partition-1", "b"), ("-partition-x", "a")):
        root.must("POST", f"persistent/{NS}/{topic}{suffix}/permissions/{role}", ["produce"])
    assert revoke(root, topic, "a") == 204
    assert [produces(root, role, f"{topic}-partition-1") for role in "ab"] == [False, True]
    assert granted(root, topic) == {"-partition-1": ["b"], "-partition-x": ["a"]}


def test_a_partition_shows_the_grants_of_its_topic(root, topic):
    root.must("PUT", f"persistent/{NS}/{topic}/partitions", 2)
    root.must("POST", f"persistent/{NS}/{topic}/permissions/a", ["produce"])
    assert revoke_one(root, f"{topic}-partition-1", "a") == 204
    assert produces(root, "a", f"{topic}-partition-1")
    assert root.must("GET", f"persistent/{NS}/{topic}-partition-1/permissions").json() == {"a": ["produce"]}


@pytest.mark.parametrize("domain", ["persistent", "non-persistent"])
def test_deleting_a_topic_deletes_the_grants_on_its_partitions(root, topic, domain):
    root.must("PUT", f"{domain}/{NS}/{topic}/partitions", 2)
    root.must("POST", f"{domain}/{NS}/{topic}-partition-1/permissions/a", ["produce"])
    root.must("DELETE", f"{domain}/{NS}/{topic}/partitions")
    assert granted(root, topic) == {}


@pytest.mark.parametrize("revoke", [revoke_one, revoke_many])
def test_a_grant_can_be_revoked_after_its_topic_is_gone(root, topic, revoke):
    """An inactive topic leaves such a grant behind. Here it comes with the policies of a new namespace."""
    full = f"persistent://public/{topic}/t"
    root.must("PUT", f"namespaces/public/{topic}", {"auth_policies": {"destination_auth": {full: {"a": ["produce"]}}}})
    path = f"persistent/public/{topic}/t/permissions/a"
    statuses = [root.call("DELETE", path).status if revoke is revoke_one else revoke(root, full, "a") for _ in range(2)]
    assert statuses == [204, 404]
    assert not produces(root, "a", full)
