"""One partition with many records, and one with many keys. kcat writes them, in batches of the size of Java's."""

import json
import struct
import time
import uuid

from group_requests import set_configs

from . import meter
from .kafka_topics import WAIT
from .scene import Limit, Scene
from .session import Session, until

KCAT_PRODUCE = "-P -p 0 -X batch.size=16384 -X acks=all -t"
SEARCHES, SHARE_MEMBERS, ACCEPT, REJECT = 100, 5, 1, 3
COMPACTED = {"cleanup.policy": "compact", "segment.ms": 100, "min.cleanable.dirty.ratio": 0}

records = Scene("records", 100_000, peer="kafka", settings=("schemaRegistryPort=0",))
keys = Scene(
    "keys",
    50_000,
    peer="kafka",
    settings=("undoGraceSeconds=0", "undoGraceSecondsOnBucket=0", "brokerServiceCompactionMonitorIntervalInSeconds=1"),
)


def lines(count: int, form: bytes = b"%0100d\n") -> bytes:
    return b"".join(form % number for number in range(count))


def create(session: Session, name: str, configs: dict[str, object] | None = None) -> bytes:
    topic_id = session.kafka_connection.create_topic(name, 1, configs)
    offset_at(session, -1, name)
    return topic_id


def offset_at(session: Session, timestamp: int, topic: str = "orders") -> int:
    asked = [{"name": topic, "partitions": [{"timestamp": timestamp}]}]
    return session.kafka("ListOffsets", 7, replica_id=-1, topics=asked).topics[0].partitions[0].offset


def read_log(session: Session, topic: str = "orders") -> int:
    """Fetches the whole partition, and returns the number of its records."""
    offset, end, count = 0, offset_at(session, -1, topic), 0
    while offset < end:
        wanted = [{"topic": topic, "partitions": [{"fetch_offset": offset, "partition_max_bytes": 1 << 20}]}]
        data, at = (
            session.kafka("Fetch", 12, max_wait_ms=500, min_bytes=1, topics=wanted).responses[0].partitions[0].records,
            0,
        )
        while at + 61 <= len(data):
            base, length, last, held = struct.unpack_from(">qi11xi30xi", data, at)
            if (at := at + 12 + length) <= len(data):
                offset, count = base + last + 1, count + held
    return count


@records.case("the topics and the lines", flags="each once")
def prepare(session: Session) -> None:
    session.values |= {
        "topic id": create(session, "orders"),
        "lines": lines(session.n),
        "began": int(time.time() * 1000),
    }
    create(session, "by-tool")
    session.kafka("FindCoordinator", 3, key="billing")
    session.kafka("OffsetCommit", 8, group_id="billing", topics=[{"name": "orders", "partitions": [{}]}])


@records.case("Produce with kcat", "Produce", "once")
def produce(session: Session) -> int:
    session.kcat(f"{KCAT_PRODUCE} orders", session.values["lines"])
    assert offset_at(session, -1) == session.n
    first, middle, last = (
        int(session.kcat(f"-C -t orders -o {at} -c 1 -f %T")) for at in (0, session.n // 2, session.n - 1)
    )
    session.values |= {"time": middle, "times": [first + (last - first) * i // SEARCHES for i in range(SEARCHES)]}
    return session.n


@records.case("Fetch of a backlog", "Fetch", "each")
def fetch(session: Session) -> None:
    assert read_log(session) == session.n


@records.case("ListOffsets by time", "ListOffsets")
def search(session: Session) -> int:
    found = [offset_at(session, at) for at in session.values["times"]]
    assert found == sorted(found) and found[0] == 0 and found[-1] < session.n
    return SEARCHES


records.kafka(
    "ListOffsets of the latest time",
    7,
    "",
    lambda _: {"replica_id": -1, "topics": [{"name": "orders", "partitions": [{"timestamp": -3}]}]},
)


@records.case("kcat -C", flags="oxbow")
def consume_with_kcat(session: Session) -> int:
    assert session.kcat("-C -t orders -p 0 -e -X fetch.wait.max.ms=10") == session.values["lines"]
    return session.n


def add_consume(options: str, covers: list[str]) -> None:
    def run(session: Session) -> int:
        assert session.ctl(f"oxbowctl consume orders {options}").encode() == session.values["lines"]
        return session.n

    name = f"oxbowctl consume {options}".strip()
    records.add(name, run, ["oxbowctl consume", *covers], "")
    records.limits.append(Limit(name, "tool", 1.5, "kcat -C"))


add_consume("", [])
add_consume("--offset 0", ["GET {topic}/records"])
add_consume("--group reader-$i", ["POST kafka/groups/{group}/offsets"])


@records.case("oxbowctl consume -o json", "oxbowctl consume", "each single")
def consume_json(session: Session) -> None:
    assert session.ctl("oxbowctl consume orders -o json").count("\n") == session.n


@records.case("oxbowctl produce", "oxbowctl produce", "single")
def produce_with_tool(session: Session) -> int:
    session.ctl("oxbowctl produce by-tool --batch 150", stdin=session.values["lines"])
    assert offset_at(session, -1, "by-tool") == session.n
    return session.n


records.limits.append(Limit("oxbowctl produce", "tool", 1.5, "Produce with kcat"))


def share(session: Session, count: int, total: int, answer: int, configs: dict[str, str]) -> int:
    """The members take turns. Each fetches, and then gives that answer to what it got, until they have `total`."""
    group = session.local_group(f"shared-{count}-{answer}")
    set_configs(session.kafka_connection, group, {"share.auto.offset.reset": "earliest"} | configs)
    joining = {"group_id": group, "member_id": str(uuid.uuid4()), "subscribed_topic_names": ["orders"]}

    def is_assigned() -> bool:
        response = session.kafka("ShareGroupHeartbeat", 1, **joining)
        joining["member_epoch"] = response.member_epoch
        return bool(response.assignment and response.assignment.topic_partitions)

    until(is_assigned, "an assignment")
    members = [{"group_id": group, "member_id": str(uuid.uuid4()), "share_session_epoch": 0} for _ in range(count)]
    taken, turn, deadline = 0, 0, time.monotonic() + 300
    while taken < total:
        assert time.monotonic() < deadline
        taken, turn = taken + take(session, members[turn % count], answer), turn + 1
    return taken


def take(session: Session, member: dict[str, object], answer: int) -> int:
    def call(api: str, acks: list[object], **fields: object) -> object:
        wanted = [{"topic_id": session.values["topic id"], "partitions": [{"acknowledgement_batches": acks}]}]
        response = session.kafka(api, 1, topics=wanted, **member, **fields)
        member["share_session_epoch"] += 1
        return response

    response = call("ShareFetch", [], max_wait_ms=100, min_bytes=1, max_records=500, batch_size=500)
    ranges = [
        (r.first_offset, r.last_offset) for t in response.responses for p in t.partitions for r in p.acquired_records
    ]
    if ranges:
        call(
            "ShareAcknowledge",
            [{"first_offset": a, "last_offset": b, "acknowledge_types": [answer]} for a, b in ranges],
        )
    return sum(last - first + 1 for first, last in ranges)


@records.case("ShareFetch and ShareAcknowledge, by 5 and by 50 members", "ShareFetch, ShareAcknowledge", "single")
def share_records(session: Session) -> int:
    return share(session, max(1, SHARE_MEMBERS * session.n // records.size), session.n, ACCEPT, {})


@records.case("a dead-letter topic", flags="once oxbow")
def create_letters(session: Session) -> None:
    def bundle(name: str) -> str:
        return session.rest("GET", f"/lookup/v2/topic/persistent/public/default/{name}-partition-0/bundle").text

    name = next(name for number in range(100) if bundle(name := f"dlq.{number}") != bundle("orders"))
    create(session, name, {"errors.deadletterqueue.group.enable": "true"})
    session.values["letters"] = name
    if session.front is not session.server:
        session.hand_over(bundle(name))


@records.case("ShareAcknowledge, rejecting a tenth as dead letters", "ShareAcknowledge", "single oxbow")
def reject_records(session: Session) -> int:
    name = session.values["letters"]
    count = share(session, 1, session.n // 10, REJECT, {"errors.deadletterqueue.topic.name": name})
    until(lambda: int(session.kcat(f"-Q -t {name}:0:-1").split()[-1]) >= count, "the dead letters")
    return count


def add_validation(name: str, config: str) -> None:
    def run(session: Session) -> int:
        schema = {"type": "record", "name": "Line", "fields": [{"name": "text", "type": "string"}]}
        id = session.rest(
            "POST", f"schema-registry/subjects/{name}-value/versions", {"schema": json.dumps(schema)}
        ).json()["id"]
        create(session, name, {"confluent.value.schema.validation": "true", config: "true"})
        session.kcat(f"{KCAT_PRODUCE} {name}", lines(session.n, struct.pack(">xiB", id, 2 * 60) + b"%060d\n"))
        assert offset_at(session, -1, name) == session.n
        return session.n

    records.add(f"Produce with {config}", run, ["Produce"], "once oxbow")


add_validation("checked", "confluent.value.schema.validation")
add_validation("decoded", "payload.schema.validation")
records.calls(r"""
    each single: oxbowctl consume decoded --decode
    oxbowctl consume orders --last 10
    oxbowctl consume orders --offset $half --count 10
    oxbowctl consume orders --since 1h --count 10
    oxbowctl groups describe
    oxbowctl groups reset-offsets billing --topic orders --by-duration 1s --execute
    oxbowctl topics describe
    oxbowctl topics delete-records orders --older-than 1s
    GET /metrics
    GET {topic}-partition-0/messages
    GET {topic}-partition-0/messages?offset=$half
    GET {topic}-partition-0/messages?time=$time
    POST {topic}/retention-preview {"retentionMs":-1,"retentionBytes":1000000}
    console topic?name=orders Kafka lag.*Published.*0000
    console group?name=billing records behind|aught up
""")
records.kafka(
    "DeleteRecords",
    2,
    "single",
    lambda s: {"topics": [{"name": "orders", "partitions": [{"offset": s.n // 2}]}]} | WAIT,
)


@keys.case("two records for each key", flags="each once")
def write_keys(session: Session) -> None:
    create(session, "orders", COMPACTED | {"min.compaction.lag.ms": 86_400_000})
    session.kcat(f"-K: {KCAT_PRODUCE} orders", b"".join(b"%020d:%080d\n" % (i // 2, i) for i in range(2 * session.n)))
    time.sleep(0.2)
    session.kcat(f"-K: {KCAT_PRODUCE} orders", b"last:it closes Kafka's segment\n")


@keys.case("compaction", "IncrementalAlterConfigs", "each once")
def compact(session: Session) -> None:
    edit = {"resource_type": 2, "resource_name": "orders", "configs": [{"name": "min.compaction.lag.ms", "value": "0"}]}
    session.kafka("IncrementalAlterConfigs", 1, resources=[edit])
    wanted = [{"topic": "orders", "partitions": [{"fetch_offset": 2 * session.n - 2, "partition_max_bytes": 1}]}]

    def is_compacted() -> bool:
        data = session.kafka("Fetch", 12, topics=wanted).responses[0].partitions[0].records
        return bool(data) and b"%080d" % (2 * session.n - 2) not in data

    until(is_compacted, "the compaction")


@keys.case("further compactions and the store's packing", flags="each once oxbow")
def await_rest(session: Session) -> None:
    """Both pause between their steps, so the brokers must be idle for two of the compaction monitor's intervals."""
    pids = [broker.process.pid for broker in session.brokers]
    meter.settle(pids, lambda: sum(map(meter.cpu_seconds, pids)), 2)


@keys.case("Fetch of a compacted topic", "Fetch", "each", peer_share=1)
def fetch_compacted(session: Session) -> None:
    assert read_log(session) == session.n + 1


keys.calls("""
    each: oxbowctl consume orders
    oxbowctl topics describe
    GET {topic}-partition-0/messages?offset=$half
""")
