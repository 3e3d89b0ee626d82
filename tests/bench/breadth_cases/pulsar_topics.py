"""Many Pulsar topics in one namespace, many namespaces, and many subscriptions of one topic."""

from collections.abc import Callable

import bulk
from rawpulsar import command, frame, full, message_part

from .scene import Scene
from .session import Session

SHARED, KEY_SHARED, EARLIEST = 1, 3, 1

topics = Scene("pulsar-topics", 1000, peer="pulsar", settings=("forceDeleteNamespaceAllowed=true",))
namespaces = Scene("namespaces", 100, peer="pulsar")
subscriptions = Scene("subscriptions", 100, peer="pulsar")


def topic_names(session: Session) -> list[str]:
    return [full(name) for name in ("orders", *session.names("t")[1:])]


def add_for_each(scene: Scene, entry: str, name: str, flags: str, values: Callable[[int, str], dict]) -> None:
    """Adds a command for each of the scene's objects. `values` gets its number and its topic."""

    def run(session: Session) -> None:
        names = topic_names(session) if scene is topics else [full("orders")] * session.n
        session.pulsar_all(name, (values(number, topic) for number, topic in enumerate(names)))

    scene.add(entry, run, [entry], f"each {flags}")


def subscribe(number: int, topic: str, subscription: str = "audit") -> dict[str, object]:
    names = {"topic": topic, "subscription": subscription}
    return names | {"sub_type": SHARED, "consumer_id": number, "initial_position": EARLIEST}


def send(session: Session) -> None:
    connection, message = session.pulsar_connection, message_part(b"value", sequence_id=session.i)
    for first in range(0, session.n, bulk.WINDOW // 10):
        window = range(first, min(session.n, first + bulk.WINDOW // 10))
        connection.send_bytes(
            b"".join(frame(command("send", producer_id=p, sequence_id=session.i), message) for p in window)
        )
        for _ in window:
            connection.expect("send_receipt")


def add_clients(scene: Scene, subscription: Callable[[int], str]) -> None:
    add_for_each(scene, "LOOKUP", "lookup", "needed", lambda _, topic: {"topic": topic})
    add_for_each(scene, "SUBSCRIBE", "subscribe", "once", lambda n, topic: subscribe(n, topic, subscription(n)))
    add_for_each(scene, "PRODUCER", "producer", "once", lambda n, topic: {"topic": topic, "producer_id": n})
    scene.add("SEND", send, ["SEND"], "each needed")
    add_for_each(scene, "CONSUMER_STATS", "consumer_stats", "", lambda n, _: {"consumer_id": n})
    add_for_each(scene, "GET_LAST_MESSAGE_ID", "get_last_message_id", "", lambda n, _: {"consumer_id": n})


add_clients(topics, lambda _: "audit")
add_for_each(topics, "PARTITIONED_METADATA", "partition_metadata", "", lambda _, topic: {"topic": topic})


@topics.case("GET_TOPICS_OF_NAMESPACE", "GET_TOPICS_OF_NAMESPACE", "each")
def list_topics(session: Session) -> None:
    assert len(session.pulsar("get_topics", namespace="public/default")["topics"]) >= session.n


@topics.case("WATCH_TOPIC_LIST", "WATCH_TOPIC_LIST, WATCH_TOPIC_LIST_CLOSE", "each")
def watch(session: Session) -> None:
    pattern = {"namespace": "public/default", "topics_pattern": full("t-.*")}
    assert len(session.pulsar("watch_topics", watcher_id=session.i, **pattern)["topic"]) == session.n - 1
    session.pulsar("watch_topics_close", watcher_id=session.i)


@topics.case("CONNECT and PING", "CONNECT, PING")
def connect(session: Session) -> None:
    with session.connect_pulsar() as connection:
        assert connection.ask("ping").name == "pong"


@topics.case("GET {namespace}/bundles", "GET {namespace}/bundles", "needed")
def find_bundle(session: Session) -> None:
    session.values["bundle"] = "_".join(session.rest("GET", "{namespace}/bundles").json()["boundaries"][:2])


topics.calls(r"""
    GET /metrics
    each: GET /metrics?topics=false
    each: GET (status|status/broker|kafka/shortfalls|broker-stats/load|broker-stats/metrics|broker-stats/load-report)
    each: GET (brokers/backlog-quota-check|bookie-clusters/inventory)
    each bucket: GET ownership/(balance|bundles|brokers)
    bucket: GET ownership/*
    each: GET topic-search?search=01
    each: GET topic-search?after=public/default/t-000010
    GET broker-stats/topic-load?topic=persistent://public/default/orders:0
    GET broker-stats/allocator-stats/default
    GET brokers/{cluster}/$broker/ownedNamespaces
    GET auth/explain?role=alice&action=produce&resource=persistent://public/default/orders
    GET /console/console.js
    GET (auth/*|broker-stats/(topics|bookieops|mbeans|traffic)|/status.html|/console|/lookup/*)
    GET (brokers|brokers/{cluster}|brokers/(ready|version|leaderBroker|configuration*|internal-configuration|health))
    GET (topic-search|{domain}/*|non-persistent/*|metadata/*|fast-writes|undo|resourcegroups)
    each bucket: oxbowctl brokers (bundles|status|moves)
    each: oxbowctl (status|brokers backlog-quota-check|broker-stats (monitoring-metrics|load-report))
    oxbowctl (auth *|broker-stats *|brokers (health|list|moves|leader-broker|namespaces|version|list-*|get-*))
    oxbowctl (topics (list|lookup|bundle-range)|namespaces (topics|policies|bundles)|metadata (status|snapshots))
    each: oxbowctl brokers (update|delete)-dynamic-config
    each bucket: oxbowctl brokers balance
    each bucket: oxbowctl metadata snapshot
    each bucket single: oxbowctl fast-writes off
    each bucket single: oxbowctl fast-writes on
    oxbowctl fast-writes status
    each: console overview Busiest topics.*\d
    console topics orders
    each: console topics?search=01 t-000001
    each: console brokers public/default/0x
    each: console storage No switch yet
    needed: PUT {topic}-$i
    needed: DELETE {topic}-$i
    needed: oxbowctl topics create-partitioned-topic wide-$i -p 4
    oxbowctl topics update-partitioned-topic wide-$i -p 8
    oxbowctl topics partitioned-terminate wide-$i
    oxbow: DELETE {domain}/public/default/wide-$i/partitions
    POST /topics/persistent/public/default/orders {"messages":[{"payload":"1"}]}
    POST {topic}/messages {"value":"MQ=="}
""")
topics.idle()
add_for_each(topics, "CLOSE_PRODUCER", "close_producer", "once", lambda n, _: {"producer_id": n})
add_for_each(topics, "CLOSE_CONSUMER", "close_consumer", "once", lambda n, _: {"consumer_id": n})
topics.calls(r"""
    needed embedded: oxbowctl storage register big --uri embedded:$folder/big
    needed embedded: oxbowctl storage tier big --all
    each embedded single: oxbowctl namespaces set-offload-policies public/default -d filesystem -oat 10G
    each embedded single: PUT {namespace}/offloadThreshold 1000000000
    each embedded single: PUT {namespace}/offloadThresholdInSeconds 90000
    embedded: oxbowctl topics offload
    embedded: oxbowctl topics offload-status
    embedded: PUT {topic}/offload {"ledgerId":0,"entryId":0}
    each embedded single: oxbowctl namespaces (set-offload-*|clear-offload-*|remove-offload-*)
    embedded: oxbowctl topicPolicies set-offload-policies public/default/orders -d filesystem -t 10000000000
    oxbowctl (topicPolicies set-*|topics (set-schema-*|enable-*|disable-*|grant-*|update-properties))
    POST {topic}/subscriptionDispatchRate {"dispatchThrottlingRateInMsg":1000,"ratePeriodInSecond":1}
    POST {topic}/audit/dispatchRate {"dispatchThrottlingRateInMsg":1000,"ratePeriodInSecond":1}
    GET {topic}/(subscriptionDispatchRate|{subscription}/dispatchRate)
    DELETE {topic}/audit/dispatchRate
    DELETE {topic}/subscriptionDispatchRate
    oxbowctl topicPolicies get-*
    oxbowctl topics (get-schema-*|get-properties|permissions)
    oxbowctl (topicPolicies (remove-*|delete)|topics (revoke-*|remove-properties))
    each single: oxbowctl namespaces (set-*|grant-*)
    needed: PUT {namespace}/property/team/billing
    GET {namespace}/property/team
    GET {namespace}/{bundle}/topicHashPositions
    GET {namespace}*
    oxbowctl namespaces get-topic-positions public/default -b $bundle
    oxbowctl namespaces (get-*|permissions|subscription-permission)
    each single: oxbowctl namespaces (remove-*|revoke-*|delete-*|clear-properties)
    each single: POST {namespace}/{bundle}/clearBacklog/audit
    each single: POST {namespace}/{bundle}/clearBacklog
    each single: POST {namespace}/clearBacklog/audit
    each single: POST {namespace}/clearBacklog
    each single: oxbowctl namespaces clear-backlog
    each single: POST {namespace}/{bundle}/unsubscribe/audit
    each single: PUT {namespace}/{bundle}/unload
    each single: oxbowctl namespaces split-bundle public/default -b $bundle
    each single: PUT {namespace}/unload
    each single: POST {namespace}/unsubscribe/audit
    each single: oxbowctl namespaces (unload|unsubscribe)
    each single: oxbowctl namespaces delete public/default --force
""")


@namespaces.case("PUT of tenants and namespaces", "PUT tenants/{tenant}, PUT {namespace}", "each once")
def create_namespaces(session: Session) -> None:
    for name in session.names("n"):
        session.rest("PUT", f"tenants/{name}", {"allowedClusters": ["standalone"]})
        session.rest("PUT", f"namespaces/public/{name}")
        session.rest("PUT", f"persistent/public/{name}/orders/subscription/audit")


namespaces.calls(r"""
    each: GET topic-search
    GET (tenants*|namespaces/{tenant}|auth/namespaces|/metrics|clusters|clusters/{cluster})
    each: GET (status|broker-stats/load)
    each bucket: GET ownership/(balance|bundles)
    each bucket: oxbowctl brokers bundles -o json
    each: GET namespaces/{cluster}/antiAffinity/loud?tenant=public
    each: GET /admin/namespaces/{cluster}/antiAffinity/loud?tenant=public
    oxbowctl (tenants (list|get)|namespaces list|brokers namespaces|topics list|clusters (list|get))
    each: oxbowctl status
    each: console overview Busiest topics
    console topics n-000000
    each: console brokers public/n-000000/0x
    needed: oxbowctl tenants create acme-$i -r alice,bob -c standalone
    oxbowctl tenants update acme-$i -r alice
    needed: oxbowctl namespaces create acme-$i/orders -b 16
    oxbow: DELETE namespaces/acme-$i/orders/0x00000000_0x10000000
    needed: oxbowctl namespaces delete acme-$i/orders
    oxbowctl tenants delete acme-$i
    needed: oxbowctl clusters create west-$i --url http://$broker
    oxbowctl clusters update west-$i --url http://$broker/
    each: oxbowctl clusters delete west-$i
    needed: oxbowctl ns-isolation-policy set
    oxbowctl ns-isolation-policy (get|list|broker|brokers)
    single: oxbowctl ns-isolation-policy delete
    POST namespaces/grantPermissionsOnTopics [{"topic":"persistent://public/n-000000/orders","role":"r$i","actions":["consume"]}]
    POST namespaces/revokePermissionsOnTopics [{"topic":"persistent://public/n-000000/orders","role":"r$i"}]
""")

add_clients(subscriptions, lambda number: f"s-{number}" if number else "audit")
subscriptions.calls(r"""
    GET (/metrics|{topic}/(stats|internalStats|subscriptions))
    each: GET {topic}/(summary|usage|deletion-preview)
    oxbowctl topics (stats|describe|usage|subscriptions)
    each: oxbowctl topics expire-messages-all-subscriptions
    each: console topic?name=orders&tab=clients audit
""")
add_for_each(subscriptions, "CLOSE_PRODUCER", "close_producer", "once", lambda n, _: {"producer_id": n})
add_for_each(subscriptions, "UNSUBSCRIBE", "unsubscribe", "once", lambda n, _: {"consumer_id": n})


@subscriptions.case("SUBSCRIBE to one Key_Shared subscription", "SUBSCRIBE", "each once")
def share_by_key(session: Session) -> None:
    by_key = {"sub_type": KEY_SHARED, "key_shared_meta": {"key_shared_mode": 0}}
    session.pulsar_all("subscribe", (subscribe(n, full("orders"), "by-key") | by_key for n in range(session.n)))


subscriptions.calls("GET {topic}/stats?getPreciseBacklog=true")
add_for_each(subscriptions, "CLOSE_CONSUMER", "close_consumer", "once", lambda n, _: {"consumer_id": n})
