"""A mirror of many topics or ACLs from another Oxbow broker, and a move of many topics to another storage."""

import itertools
import json
import re
from collections import defaultdict

from memory_bucket import MemoryBucket
from oxbowd import Broker
from rawpulsar import full
from security import LOGINS

from . import access, messages
from .entries import verb_of
from .kafka_topics import create, produce
from .scene import Scene
from .session import Session, until

mirrors = Scene("mirrored-topics", 100)
acls = Scene("mirrored-acls", 1000, logins=True, settings=access.access.settings)
storage = Scene("stored-topics", 100, settings=("managedLedgerMinLedgerRolloverTimeMinutes=0",))  # for the tier


def fill(session: Session, broker: Broker, topics: list[str]) -> list[str]:
    """Creates topics with a record each."""
    with Session([broker], session.n, session.folder, session.show) as other:
        create(other, dict.fromkeys(topics, 1))
        produce(other)
    return topics


@mirrors.case("the source, with a record in each topic", flags="each once")
def start_source(session: Session) -> None:
    broker = session.enter_context(Broker(session.folder / "source")).start()
    session.values |= {"source broker": broker, "source": broker.bootstrap}
    session.values["topics"] = fill(session, broker, ["orders", *session.names("t")[1:]])


@mirrors.case("a group and a share group for a tenth of the topics", flags="each once")
def add_groups(session: Session) -> None:
    with Session([session.values["source broker"]], session.n, session.folder, session.show) as source:
        for name in session.values["topics"][::10]:
            partitions = [{"partition_index": 0}]
            source.kafka("FindCoordinator", 3, key=f"group-{name}")
            source.kafka("OffsetCommit", 8, group_id=f"group-{name}", topics=[{"name": name, "partitions": partitions}])
            wanted = [{"topic_name": name, "partitions": partitions}]
            source.kafka("AlterShareGroupOffsets", 0, group_id=f"shared-{name}", topics=wanted)


mirrors.add("half of the bundles go to the other broker", Session.hand_over, [], "once pair")


def add_for_all_topics(api: str) -> None:
    mirrors.kafka(
        api, 0, "each once", lambda s: {"topics": [{"topic_name": t, "mirror_name": "old"} for t in s.values["topics"]]}
    )


def partitions(session: Session) -> dict[str, object]:
    return {"mirror_name": "old", "topics": [{"name": name, "partitions": [{}]} for name in session.values["topics"]]}


mirrors.calls("""
    each single: oxbowctl mirrors assess --bootstrap-servers $source
    each single: POST mirror-assessments {"config":{"bootstrap.servers":"$source"}}
    once: oxbowctl mirrors create old --bootstrap-servers $source
    once: POST mirrors/old/add {"topics":["orders"]}
    each once: oxbowctl mirrors add old --all-topics --wait
    each: oxbowctl mirrors (list|describe|clients)
    each: oxbowctl mirrors update old --throttle 5${i}M
    each: oxbowctl mirrors verify old
    each: GET mirrors/old/caught-up
    each: POST mirrors/old/assess {}
    each: GET (/metrics|status|mirror-assessments)
    each: console mirrors orders
    each once: oxbowctl mirrors pause
    each once: oxbowctl mirrors resume
    each single: oxbowctl mirrors recover old --all-topics
""")
mirrors.kafka("ListMirrors", 0, "each", lambda _: {})
mirrors.kafka("DescribeMirrors", 0, "each", lambda _: {"mirror_names": None})
mirrors.kafka("ReadMirrorStates", 0, "each", partitions)
add_for_all_topics("PauseMirrorTopics")
add_for_all_topics("ResumeMirrorTopics")
add_for_all_topics("RecoverMirrorTopics")
mirrors.idle()
mirrors.calls("""
    each once: oxbowctl mirrors forward old --all-topics --wait
    each single: oxbowctl mirrors ready old
    each once: oxbowctl mirrors promote old --all-topics --write-back --wait
    each once: oxbowctl mirrors demote old --all-topics --wait
    once: oxbowctl mirrors promote old --topics orders --write-back --wait
    once: oxbowctl mirrors detach old --topics orders
    each once: oxbowctl mirrors remove old --all-topics --wait
    each: oxbowctl mirrors watch
""")


@mirrors.case("a late record in each topic of the source", flags="each once")
def write_late(session: Session) -> None:
    with Session([session.values["source broker"]], session.n, session.folder, session.show) as source:
        source.values["topics"] = dict.fromkeys(session.values["topics"], 1)
        produce(source)


@mirrors.case("oxbowctl mirrors rescue old", ", ".join(verb_of("oxbowctl mirrors rescue")), "each once")
def rescue(session: Session) -> None:
    rows = json.loads(session.ctl("oxbowctl mirrors rescue old --accept-repeats -o json"))["partitions"]
    assert sum(row["records"] for row in rows) >= session.n - 1, rows[:2]


mirrors.kafka("LastMirroredOffsets", 0, "each", partitions)


@mirrors.case("WriteMirrorStates, which forgets them", "WriteMirrorStates", "each once")
def forget(session: Session) -> None:
    session.kafka("WriteMirrorStates", 0, mirror_name="old", removed_topics=session.values["topics"])


mirrors.calls("each once: oxbowctl mirrors delete")


@mirrors.case("further topics at the source", flags="each once")
def add_to_source(session: Session) -> None:
    session.values["topics"] = fill(session, session.values["source broker"], session.names("more"))


mirrors.kafka(
    "CreateMirror",
    0,
    "once",
    lambda s: {"mirror_name": "old", "config": [{"name": "bootstrap.servers", "value": s.values["source"]}]},
)
add_for_all_topics("AddTopicsToMirror")


@mirrors.case("the copies of the further topics", flags="each once")
def await_copies(session: Session) -> None:
    """Otherwise the mirror could not be deleted."""

    def are_copied() -> bool:
        asked = [{"name": name, "partitions": [{"timestamp": -1}]} for name in session.values["topics"]]
        return all(t.partitions[0].offset for t in session.kafka("ListOffsets", 7, replica_id=-1, topics=asked).topics)

    until(are_copied, "the copies")


add_for_all_topics("RemoveTopicsFromMirror")
mirrors.calls("each once: oxbowctl mirrors watch old")
mirrors.kafka("DeleteMirror", 0, "each single", lambda _: {"mirror_name": "old"})


@acls.case("the source, with a topic and its ACLs", flags="each once")
def start_secured_source(session: Session) -> None:
    broker = session.enter_context(Broker(session.folder / "source"))
    broker.headers = session.headers
    broker.start(*(f"{name}={value}" for name, value in LOGINS.items()), *acls.settings)
    with Session([broker], session.n, session.folder, session.show) as source:
        create(source, {"orders": 1})
        parts = itertools.batched(map(access.acl, session.names("user")), 1000, strict=False)
        source.kafka_all("CreateAcls", 2, ({"creations": part} for part in parts))
    module = "org.apache.kafka.common.security.plain.PlainLoginModule"
    (session.folder / "client.properties").write_text(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
        f'sasl.jaas.config={module} required username="root" password="token:{session.token}";\n'
    )
    session.values["source"] = broker.bootstrap


@acls.case("a new mirror, until it has copied them", "oxbowctl mirrors add", "each once")
def copy_acls(session: Session) -> None:
    session.ctl("oxbowctl mirrors create old --bootstrap-servers $source --config-file client.properties")
    session.ctl("oxbowctl mirrors add old --topics orders --wait")
    until(lambda: session.rest("GET", "mirrors/old").json().get("acls", {}).get("synced", 0) >= session.n, "the ACLs")


acls.idle()
acls.calls("each single: oxbowctl acls adopt")


@storage.case("topics with a record each", flags="each once")
def store(session: Session) -> None:
    fill(session, session.server, ["orders", *session.names("t")[1:]])


@storage.case("a tenth more, compacted and with a subscription", flags="each once")
def store_more(session: Session) -> None:
    for name in session.names("subscribed")[::10]:
        messages.create(session, name)
        messages.send_all(session, full(name), [{"partition_key": "key"}] * 2)
        path = f"persistent/public/default/{name}"
        session.rest("POST", f"{path}/subscription/audit/skip/1")
        session.rest("PUT", f"{path}/compaction")
        until(lambda path=path: session.rest("GET", f"{path}/compaction").json()["status"] == "SUCCESS", "compaction")


def register(session: Session, name: str) -> None:
    """Two brokers cannot share an embedded store."""
    is_alone = session.front is session.server
    uri = f"embedded:$folder/{name}" if is_alone else session.enter_context(MemoryBucket(defaultdict(float))).uri
    session.ctl(f"oxbowctl storage register {name} --uri {uri}")


storage.add("oxbowctl storage register", lambda s: register(s, "big"), verb_of("oxbowctl storage register"), "once")
storage.calls("""
    each: oxbowctl storage (plan|inventory|status|tiers|precheck)
    oxbowctl storage (list|get|throttle|failures)
    needed: PUT bookie-clusters/topics/public/default/orders/target {"target":"default"}
    each needed: PUT bookie-clusters/namespaces/public/default/target {"target":"default"}
    GET bookie-clusters/*/target
    oxbowctl storage get-target
    once: DELETE bookie-clusters/topics/public/default/orders/target
    each once: DELETE bookie-clusters/namespaces/public/default/target
    each needed: oxbowctl storage set-target public/default --target default
    each once: oxbowctl storage remove-target
    each needed: PUT bookie-clusters/namespaces/tier {"storage":"big"}
    each needed: PUT bookie-clusters/namespaces/public/default/tier {"storage":"big"}
    needed: PUT bookie-clusters/topics/public/default/orders/tier {"storage":"big"}
    once: DELETE bookie-clusters/topics/public/default/orders/tier
    each once: DELETE bookie-clusters/namespaces/public/default/tier
    each once: DELETE bookie-clusters/namespaces/tier
    each needed: oxbowctl storage tier big --namespace public/default --after 1h
    each once: oxbowctl storage untier
    each once: oxbowctl storage switch
    each once: oxbowctl storage rollback
    each once pair: oxbowctl namespaces unload public/default
    each once: oxbowctl storage switch big --wait
    each once: oxbowctl storage move-data
    each: oxbowctl storage (watch|verify|list-cleanup-targets|cleanup|give-up)
    each: console storage big
    each once: oxbowctl storage cleanup --force
    each: oxbowctl storage safe-to-release
    each single: oxbowctl storage close-client
    each single: oxbowctl storage unregister
""")


@storage.case("a tier rule, until all topics are cold", "oxbowctl storage tier", "each single")
def cool(session: Session) -> None:
    def cold_ledgers() -> int:
        return sum(
            map(int, re.findall(r'"coldLedgers": ?(\d+)', session.rest("GET", "bookie-clusters/status/tiers").text))
        )

    register(session, "cold")
    fill(session, session.server, session.names("warm"))
    session.ctl("oxbowctl storage tier cold --all --after 1s")
    until(lambda: cold_ledgers() >= 2 * session.n, "the cold tier")
