"""Many Kafka groups, many members of one group, and many transactions."""

import base64
import uuid
from collections.abc import Callable

from group_requests import payload, set_configs
from protocol import Connection
from transactor import Transactor, batch

from .kafka_topics import RECORD, create
from .scene import Scene
from .session import Session, until

PARTITIONS, STATE_LOGS = 4, 16
TIMEOUTS = {"session_timeout_ms": 600_000, "rebalance_timeout_ms": 600_000}

groups = Scene("groups", 1000, peer="kafka")
members = Scene("members", 20, peer="kafka")
transactions = Scene("kafka-transactions", 600, peer="kafka")


def write(session: Session, partitions: int) -> None:
    data = [{"name": "orders", "partition_data": [{"index": p, "records": RECORD} for p in range(partitions)]}]
    session.kafka("Produce", 9, acks=-1, timeout_ms=60_000, topic_data=data)


def group_ids(session: Session) -> list[str]:
    return ["billing", *session.names("group")[1:]]


def commit(group: str, offset: int = 0) -> dict[str, object]:
    offsets = [{"partition_index": p, "committed_offset": offset} for p in range(PARTITIONS)]
    return {"group_id": group, "topics": [{"name": "orders", "partitions": offsets}]}


def prepare(session: Session) -> None:
    create(session, {"orders": PARTITIONS})
    write(session, PARTITIONS)
    session.kafka("FindCoordinator", 3, key="billing")
    session.kafka_all("OffsetFetch", 7, ({"group_id": f"load-{i}", "topics": None} for i in range(200)))


def add_for_each_log(scene: Scene, name: str, flags: str, args: Callable[[Session], dict[str, object]]) -> None:
    """Adds a request that another broker sends to each of a coordinator's state logs."""

    def run(session: Session) -> None:
        values = args(session)
        for log in range(STATE_LOGS):
            session.internal(name, log=log, topic="orders", **values)

    scene.add(f"{name}, from another broker", run, [f"POST brokers/internal/{name}"], flags)


def rewind(session: Session) -> dict[str, object]:
    topic_id = session.kafka("Metadata", 12, topics=[{"name": "orders"}]).topics[0].topic_id
    return {"id": base64.urlsafe_b64encode(topic_id).decode().rstrip("="), "partition": session.i, "offset": 0}


groups.add("a topic, and the coordinators", prepare, [], "once")
groups.kafka("FindCoordinator", 4, "each", lambda s: {"coordinator_keys": group_ids(s)})


@groups.case("OffsetCommit of new groups", "OffsetCommit", "each once")
def create_groups(session: Session) -> None:
    session.kafka_all("OffsetCommit", 8, map(commit, group_ids(session)))


groups.kafka("OffsetCommit of one group", 8, "", lambda _: commit("billing"))
groups.kafka("OffsetFetch", 8, "each", lambda s: {"groups": [{"group_id": g, "topics": None} for g in group_ids(s)]})
groups.kafka("ListGroups", 5, "each", lambda _: {})
groups.kafka("DescribeGroups", 5, "each", lambda s: {"groups": group_ids(s)})
groups.calls(r"""
    oxbowctl groups (list|describe|configs|reset-offsets)
    oxbowctl groups alter workers-$i --config share.auto.offset.reset=earliest
    each: oxbowctl status
    oxbowctl topics describe
    GET /metrics
    GET kafka/groups
    each: GET kafka/group-search
    each: GET kafka/group-search?after=group-000010
    each: GET kafka/group-search?order=lag
    each: GET kafka/group-search?search=01
    each: GET {topic}/deletion-preview
    each: console overview orders
    each: console topics orders
    console groups billing
    each: console groups?order=lag billing
    console group?name=billing records behind
    each: console topic?name=orders&tab=clients billing
    oxbowctl groups delete group-00001$i
""")
groups.idle()


@groups.case("OffsetCommit of all groups, at the end", "OffsetCommit", "each once")
def catch_up(session: Session) -> None:
    session.kafka_all("OffsetCommit", 8, (commit(group, 1) for group in group_ids(session)))


add_for_each_log(groups, "mirror-rewind", "each single", rewind)
groups.kafka("DeleteGroups", 2, "each once", lambda s: {"groups_names": [g for g in group_ids(s) if "-00001" not in g]})
groups.calls("oxbowctl undo list --all")


@groups.case("oxbowctl undo apply, of DeleteGroups", "oxbowctl undo apply", "each single")
def undelete_groups(session: Session) -> None:
    session.ctl(f"oxbowctl undo apply {session.rest('GET', 'undo').json()['entries'][0]['id']}")


groups.kafka(
    "DeleteTopics, with its offsets", 6, "each single", lambda _: {"topics": [{"name": "orders"}], "timeout_ms": 60_000}
)


@members.case("a topic with two partitions for each member", flags="each once")
def prepare_members(session: Session) -> None:
    create(session, {"orders": 2 * session.n})
    write(session, 2 * session.n)
    for group in ("billing", "modern", "shared"):
        session.kafka("FindCoordinator", 3, key=group)
        session.kafka("OffsetFetch", 7, group_id=group, topics=None)
    session.values["topic id"] = session.kafka("Metadata", 12, topics=[{"name": "orders"}]).topics[0].topic_id
    set_configs(session.kafka_connection, "shared", {"share.auto.offset.reset": "earliest"})


@members.case("JoinGroup and SyncGroup", "JoinGroup, SyncGroup", "each once")
def join(session: Session) -> None:
    """The group waits for every member to which it has given an id."""
    protocols = [{"name": "range", "metadata": payload("ConsumerProtocolSubscription", topics=["orders"])}]
    fields = {"group_id": "billing", "protocol_type": "consumer", "protocols": protocols} | TIMEOUTS
    connections = [session.enter_context(session.connect_kafka()) for _ in range(session.n)]
    ids = session.values["members"] = [c.call("JoinGroup", 7, **fields).member_id for c in connections]
    tickets = [c.request("JoinGroup", 7, member_id=id, **fields) for c, id in zip(connections, ids, strict=True)]
    ((generation, leader),) = {
        (r.generation_id, r.leader) for r in map(Connection.response, connections, tickets, strict=True)
    }
    shares = [
        {"member_id": id, "assignment": payload("ConsumerProtocolAssignment", assigned_partitions=[owned])}
        for i, id in enumerate(ids)
        for owned in [{"topic": "orders", "partitions": [2 * i, 2 * i + 1]}]
    ]
    group = session.values["generation"] = {"group_id": "billing", "generation_id": generation}
    session.kafka("SyncGroup", 4, member_id=leader, assignments=shares, **group)
    assert all(r.assignment for r in session.kafka_all("SyncGroup", 4, (group | {"member_id": id} for id in ids)))


@members.case("Heartbeat", "Heartbeat", "each")
def heartbeat(session: Session) -> None:
    session.kafka_all(
        "Heartbeat", 4, (session.values["generation"] | {"member_id": id} for id in session.values["members"])
    )


members.kafka("DescribeGroups", 5, "each", lambda _: {"groups": ["billing"]})
members.calls("""
    oxbowctl groups describe
    each: console group?name=billing orders
""")
members.kafka(
    "LeaveGroup",
    4,
    "each single",
    lambda s: {"group_id": "billing", "members": [{"member_id": id} for id in s.values["members"]]},
)


def beat_until_assigned(session: Session, api: str, group: str, **first: object) -> int:
    """All members join, and then send heartbeats until each has partitions. The unit is a heartbeat."""
    states = [{"group_id": group, "member_id": str(uuid.uuid4())} for _ in range(session.n)]
    assigned, beats = {}, 0

    def beat() -> bool:
        nonlocal beats
        joining = {} if beats else {"subscribed_topic_names": ["orders"]} | first
        for state, response in zip(states, session.kafka_all(api, 1, (s | joining for s in states)), strict=True):
            state["member_epoch"] = response.member_epoch
            if response.assignment:
                assigned[state["member_id"]] = list(map(vars, response.assignment.topic_partitions))
                state |= {"topic_partitions": assigned[state["member_id"]]} if first else {}
        beats += session.n
        return sum(map(bool, assigned.values())) == session.n

    until(beat, "partitions for each member")
    return session.n


@members.case("ConsumerGroupHeartbeat, until all have partitions", "ConsumerGroupHeartbeat", "once")
def join_modern(session: Session) -> int:
    return beat_until_assigned(
        session, "ConsumerGroupHeartbeat", "modern", rebalance_timeout_ms=600_000, topic_partitions=[]
    )


members.kafka("ConsumerGroupDescribe", 1, "each", lambda _: {"group_ids": ["modern"]})


@members.case("ShareGroupHeartbeat, until all have partitions", "ShareGroupHeartbeat", "once")
def join_shared(session: Session) -> int:
    return beat_until_assigned(session, "ShareGroupHeartbeat", "shared")


members.kafka("ShareGroupDescribe", 1, "each", lambda _: {"group_ids": ["shared"]})
members.kafka("DescribeShareGroupOffsets", 1, "each", lambda _: {"groups": [{"group_id": "shared", "topics": None}]})
members.kafka(
    "ReadShareGroupState",
    0,
    "each",
    lambda s: {
        "group_id": "shared",
        "topics": [{"topic_id": s.values["topic id"], "partitions": [{"partition": p} for p in range(2 * s.n)]}],
    },
)


@members.case("the coordinator of a group without members", flags="once")
def find_empty_group(session: Session) -> None:
    """In a pair, the other broker leads half of the partitions."""
    if session.front is not session.server:
        session.hand_over()
    session.values["empty"] = session.local_group("empty")


members.kafka(
    "AlterShareGroupOffsets",
    0,
    "each needed",
    lambda s: {
        "group_id": s.values["empty"],
        "topics": [{"topic_name": "orders", "partitions": [{"partition_index": p} for p in range(2 * s.n)]}],
    },
)
members.kafka(
    "DeleteShareGroupOffsets",
    0,
    "each single",
    lambda s: {"group_id": s.values["empty"], "topics": [{"topic_name": "orders"}]},
)


@transactions.case("a topic, and the coordinators", flags="once")
def prepare_transactions(session: Session) -> None:
    prepare(session)
    session.kafka("FindCoordinator", 3, key="first", key_type=1)
    session.kafka_all(
        "InitProducerId", 4, ({"transactional_id": f"load-{i}", "transaction_timeout_ms": 1000} for i in range(100))
    )


@transactions.case("InitProducerId", "InitProducerId", "each once")
def initialize(session: Session) -> None:
    ids = session.names("writer")
    found = session.kafka_all(
        "InitProducerId", 4, ({"transactional_id": id, "transaction_timeout_ms": 600_000} for id in ids)
    )
    session.values["writers"] = [
        {"transactional_id": id, "producer_id": each.producer_id, "producer_epoch": each.producer_epoch}
        for id, each in zip(ids, found, strict=True)
    ]


def add_step(api: str, version: int, **fields: object) -> None:
    """Each producer sends this request."""

    def run(session: Session) -> None:
        session.kafka_all(api, version, (writer | fields for writer in session.values["writers"]))

    transactions.add(api, run, [api], "each once")


@transactions.case("AddPartitionsToTxn", "AddPartitionsToTxn", "each once")
def add_partitions(session: Session) -> None:
    requests = (writer | {"topics": [{"name": "orders", "partitions": [0]}]} for writer in session.values["writers"])
    session.kafka_all("AddPartitionsToTxn", 3, ({f"v3_and_below_{k}": v for k, v in r.items()} for r in requests))


@transactions.case("Produce in transactions", "Produce", "each once")
def produce_in_transactions(session: Session) -> None:
    def produce(writer: dict[str, object]) -> dict[str, object]:
        records = batch(b"value", writer["producer_id"], writer["producer_epoch"], 0)
        data = [{"name": "orders", "partition_data": [{"records": records}]}]
        return {"transactional_id": writer["transactional_id"], "acks": -1, "timeout_ms": 60_000, "topic_data": data}

    session.kafka_all("Produce", 9, map(produce, session.values["writers"]))


add_step("AddOffsetsToTxn", 3, group_id="billing")
add_step("TxnOffsetCommit", 3, **commit("billing"))
transactions.kafka("ListTransactions", 0, "each", lambda _: {})
transactions.kafka("DescribeTransactions", 0, "each", lambda s: {"transactional_ids": s.names("writer")})
transactions.kafka("DescribeProducers", 0, "each", lambda _: {"topics": [{"name": "orders", "partition_indexes": [0]}]})
transactions.calls("""
    each: oxbowctl transactions list
    each: oxbowctl status
    each: GET /metrics
    each: console transactions writer-0
""")


@transactions.case("WriteTxnMarkers", "WriteTxnMarkers", "needed")
def abort_by_marker(session: Session) -> None:
    writer = session.values["writers"][session.i]
    marker = {name: writer[name] for name in ("producer_id", "producer_epoch")}
    session.kafka("WriteTxnMarkers", 1, markers=[marker | {"topics": [{"name": "orders", "partition_indexes": [0]}]}])


add_for_each_log(transactions, "transaction-search", "each", lambda _: {"producers": [1 << 60]})
add_step("EndTxn", 3, committed=False)


@transactions.case("Fetch of committed records, past aborted transactions", "Fetch", "each")
def fetch_committed(session: Session) -> None:
    wanted = [{"topic": "orders", "partitions": [{"partition_max_bytes": 1 << 24}]}]

    def aborted() -> int:
        return len(
            session.kafka("Fetch", 12, isolation_level=1, topics=wanted).responses[0].partitions[0].aborted_transactions
        )

    until(aborted, "an aborted transaction")


@transactions.case("small transactions of one producer", "Produce, EndTxn", "each single")
def transact(session: Session) -> None:
    producer = Transactor(session.kafka_connection, "orders", protocol=2)
    assert not producer.init()
    for _ in range(session.n):
        assert not producer.write(b"value") and not producer.end(commit=True)


@transactions.case("each producer opens another transaction", flags="each once oxbow")
def reopen(session: Session) -> None:
    add_partitions(session)


add_for_each_log(transactions, "transaction-fence", "each single", lambda _: {})
