"""Grants, their revocation, proxies and the audit log."""

import pytest
from oxbowd import SMALL, checked_broker
from secured import settings, token
from verdicts import caller
from waiting import wait_for

DENIED = "AuthorizationError"


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with checked_broker(tmp_path_factory.mktemp("grants")) as started:
        yield started.start(*SMALL, *settings(proxyRoles="proxy", authorizationAllowWildcardsMatching=True))


@pytest.fixture
def root(broker):
    return caller(broker, "root")


@pytest.fixture
def ns(root, topic):
    """A namespace in a new tenant whose admin is "owner". It has the topic t."""
    root.must("PUT", f"tenants/{topic}", {"adminRoles": ["owner"], "allowedClusters": ["standalone"]})
    caller(root.server, "owner").must("PUT", f"namespaces/{topic}/n")
    root.must("PUT", f"persistent/{topic}/n/t")
    return f"{topic}/n"


def produce(raw, topic, producer_id=1, **fields):
    return raw.ask("producer", topic=topic, producer_id=producer_id, request_id=1, **fields).error()


def consume(raw, topic, subscription="s"):
    return raw.ask("subscribe", topic=topic, subscription=subscription, sub_type=1, consumer_id=1, request_id=1).error()


def may(broker, role, action, *arguments, **fields):
    with caller(broker, role).connect() as raw:
        error = action(raw, *arguments, **fields)
    assert error in (None, DENIED)
    return error is None


def test_a_topic_grant_covers_its_partitions_and_nothing_else(broker, root, ns):
    root.must("PUT", f"persistent/{ns}/p/partitions", 2)
    root.must(
        "POST", "namespaces/grantPermissionsOnTopics", [{"topic": f"{ns}/p", "role": "a", "actions": ["produce"]}]
    )
    names = ["p-partition-1", "p-partition-01", "p-partition-", "p2", "t"]
    assert [name for name in names if may(broker, "a", produce, f"{ns}/{name}")] == ["p-partition-1"]
    assert not may(broker, "a", produce, f"{ns}/p-partition-1", initial_subscription_name="s")
    assert caller(broker, "a").call("GET", f"namespaces/{ns}/topics").status == 403
    root.must("POST", f"namespaces/{ns}/permissions/a", ["consume"])
    assert root.must("GET", f"persistent/{ns}/p/permissions").json() == {"a": ["consume", "produce"]}


def test_grants_are_deleted_with_their_topic(root, ns):
    root.must("PUT", f"persistent/{ns}/p/partitions", 2)
    for name, path in (("t", "t"), ("p", "p/partitions")):
        root.must("POST", f"persistent/{ns}/{name}/permissions/a", ["produce"])
        root.must("DELETE", f"persistent/{ns}/{path}")
    assert root.must("GET", f"namespaces/{ns}").json()["auth_policies"]["destination_auth"] == {}


def test_an_admin_cannot_grant_in_another_tenant(broker, root, ns):
    root.must("PUT", "persistent/public/default/theirs")
    grants = [{"topic": name, "role": "owner", "actions": ["consume"]} for name in (f"{ns}/t", "theirs")]
    for body, status in ((grants, 400), (grants[::-1], 403)):
        assert caller(broker, "owner").call("POST", "namespaces/grantPermissionsOnTopics", body).status == status
    assert not may(broker, "owner", consume, "theirs")


def test_wildcards_and_system_topics(broker, root, ns):
    for pattern in ("app.*", "*.eu"):
        root.must("POST", f"namespaces/{ns}/permissions/{pattern}", ["produce"])
    roles = ["app.a", "b.eu", "app", "my.app.eu.x"]
    assert [role for role in roles if may(broker, role, produce, f"{ns}/t")] == ["app.a", "b.eu"]
    assert not may(broker, "app.a", produce, f"{ns}/__change_events")
    assert not may(broker, "app.a", produce, f"{ns}/__transaction_buffer_snapshot")
    assert not may(broker, "owner", consume, f"{ns}/__mirror_state-partition-0")
    assert caller(broker, "owner").call("GET", f"persistent/{ns}/__mirror_state/examinemessage").status == 403


def test_subscription_rules_hold_on_both_ports(broker, root, ns):
    root.must("POST", f"namespaces/{ns}/permissions/*", ["consume"])
    root.must("POST", f"namespaces/{ns}/permissions/subscription/audit", ["a"])
    assert [may(broker, role, consume, f"{ns}/t", "audit") for role in ("a", "b", "owner")] == [True, False, True]
    for path in (f"persistent/{ns}/t/subscription/%2561udit/skip_all", f"namespaces/{ns}/clearBacklog/audit"):
        assert [caller(broker, role).call("POST", path).status for role in "ab"] == [204, 403]
    root.must("POST", f"namespaces/{ns}/subscriptionAuthMode", "Prefix")
    assert [may(broker, role, consume, f"{ns}/t", "b-1") for role in "ab"] == [False, True]


def test_revoking_closes_only_what_has_lost_its_permission(broker, root, ns):
    root.must("POST", f"namespaces/{ns}/permissions/a", ["produce", "consume"])
    root.must("POST", f"persistent/{ns}/t/permissions/a", ["produce"])
    with caller(broker, "a").connect() as raw:
        assert [produce(raw, f"{ns}/t"), produce(raw, f"{ns}/u", 2), consume(raw, f"{ns}/t")] == [None] * 3
        root.must("DELETE", f"namespaces/{ns}/permissions/a")
        assert raw.expect("close_producer")["producer_id"] == 2
        raw.expect("close_consumer")
        raw.send_message(2, 0, b"too late")
        raw.send_message(1, 0, bytes(100000), checksum=False)
        assert raw.expect("send_receipt")["producer_id"] == 1
        assert [produce(raw, f"{ns}/u", 2), consume(raw, f"{ns}/t")] == [DENIED] * 2
    assert root.must("GET", f"persistent/{ns}/u/stats").json()["msgInCounter"] == 0


def test_a_producer_that_was_waiting_is_closed_when_its_turn_comes(broker, root, ns):
    root.must("POST", f"namespaces/{ns}/permissions/a", ["produce"])
    with root.connect() as first, caller(broker, "a").connect() as second:
        assert [produce(raw, f"{ns}/t", producer_access_mode=2) for raw in (first, second)] == [None] * 2
        root.must("DELETE", f"namespaces/{ns}/permissions/a")
        first.close()
        assert [second.receive().name, second.receive().name] == ["producer_success", "close_producer"]


def test_former_admins_and_superusers_are_cut_off(broker, root, ns):
    root.must("POST", "brokers/configuration/superUserRoles/root,deputy")
    with caller(broker, "owner").connect() as owner, caller(broker, "deputy").connect() as deputy:
        assert [consume(raw, f"{ns}/t") for raw in (owner, deputy)] == [None] * 2
        root.must("POST", f"tenants/{ns.split('/')[0]}", {"adminRoles": [], "allowedClusters": ["standalone"]})
        owner.expect("close_consumer")
        root.must("DELETE", "brokers/configuration/superUserRoles")
        deputy.expect("close_consumer")


def test_a_proxy_and_its_client_both_need_the_permission(broker, root, ns):
    root.must("POST", f"namespaces/{ns}/permissions/proxy", ["produce"])
    root.must("POST", f"namespaces/{ns}/permissions/a", ["produce", "consume"])
    proxy, impostor = caller(broker, "proxy"), caller(broker, "a")
    with proxy.connect(original_principal="a") as a, proxy.connect(original_principal="b") as b:
        assert [produce(a, f"{ns}/t"), consume(a, f"{ns}/t"), produce(b, f"{ns}/t")] == [None, DENIED, DENIED]
    assert "must name an original principal" in proxy.refusal()
    assert "only proxyRoles" in impostor.refusal(original_principal="root")
    for who, original, status in ((proxy, "a", 200), (proxy, "b", 403), (proxy, "", 401), (impostor, "root", 401)):
        who.headers["X-Original-Principal"] = original
        assert who.call("GET", f"persistent/{ns}/t/stats").status == status


def test_forwarded_credentials_count_instead_of_the_name(new_broker):
    rules = settings(superUserRoles="root,proxy", proxyRoles="proxy", authenticateOriginalAuthData=True)
    proxy = caller(new_broker.start(*SMALL, *rules), "proxy")
    claim = {"original_principal": "root", "original_auth_method": "token"}
    assert "has expired" in proxy.refusal(**claim, original_auth_data=token("root", exp=1))
    for role, error in (("root", None), ("nobody", DENIED)):
        with proxy.connect(**claim, original_auth_data=token(role)) as raw:
            assert produce(raw, "t") == error


@pytest.mark.parametrize("forwarded", [False, True])
def test_pulsars_websocket_service_acts_with_its_own_role(new_broker, forwarded):
    rules = settings(superUserRoles="root,proxy", proxyRoles="proxy,weak", authenticateOriginalAuthData=forwarded)
    broker = new_broker.start(*SMALL, *rules)
    for role, error in (("root", None), ("proxy", None), ("weak", DENIED), ("nobody", DENIED)):
        with caller(broker, role).connect(original_principal="__websocket_dummy_original_principle") as raw:
            assert produce(raw, "t") == error


def test_grants_from_before_authorization_was_on_take_effect(new_broker):
    broker = new_broker.start(*SMALL, *settings(authorizationEnabled=False))
    for role in ("a", "*"):
        answer = caller(broker, "anyone").must("POST", f"namespaces/public/default/permissions/{role}", ["produce"])
        assert "authorizationEnabled is false" in answer.headers["X-Oxbow-Warning"]
    broker.kill().start(*SMALL, *settings())
    assert [may(broker, role, produce, "t") for role in "ab"] == [True, False]


def test_changes_and_refusals_are_logged_with_the_role(broker, ns):
    assert not may(broker, 'x" role="root\n', produce, f"{ns}/t")
    wait_for(lambda: r'role="x\" role=\"root\n" operation="PRODUCER"' in broker.log(), "the refusal is in the log")
    assert f'role="owner" operation="PUT" object="/admin/v2/namespaces/{ns}" outcome="204"' in broker.log()


def test_whoami_names_the_role(broker):
    assert "alice" in broker.ctl("--token", token("alice"), "auth", "whoami").stdout


def test_explain_names_the_rule(broker, root, ns):
    def explain(*words):
        done = broker.ctl("--token", token("root"), "auth", "explain", *words, status=None)
        return done.returncode, done.stdout.strip()

    root.must("POST", f"namespaces/{ns}/permissions/a*", ["produce"])
    assert explain("ann", "lookup", f"{ns}/t") == (0, f"allowed: a* is granted produce on {ns}")
    assert explain("ann", "consume", f"{ns}/t") == (1, f"denied: ann has no consume permission on persistent://{ns}/t")
    assert explain("owner", "admin", ns) == (0, f"allowed: owner is an admin of tenant {ns.split('/')[0]}")
    assert explain("owner", "superuser") == (1, "denied: owner is not in superUserRoles")
