"""Schema requests whose answers must be those of Pulsar 4.0.7. This records golden/schemas.json from a real one:

build/venv/bin/python tests/interop/schema_calls.py BINARY-PORT HTTP-PORT
"""

import hashlib
import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from oxbowd import Broker
from rawpulsar import Connection
from rest import Answer
from schemas import Topic, attached, avro, outcome, primitive
from waiting import wait_for

GOLDEN = Path(__file__).resolve().parent / "golden/schemas.json"
V0, V1, BROKEN = avro(item="string"), avro("note", item="string"), avro(item="int")
Answers = Iterator[tuple[str, Any]]


def short(answer: Answer) -> Any:
    """The status, and for a success the body without times and ledger ids."""
    text = re.sub(r'"(timestamp|ledgerId)": ?\d+', r'"\1":0', answer.text)
    return [answer.status, json.loads(text)] if answer.status < 300 and text else answer.status


def change(broker: Broker, method: str, path: str, value: Any) -> None:
    """Sets a policy and waits until the broker reports it."""
    assert broker.rest(method, path, json.dumps(value)).status < 300
    wait_for(lambda: broker.rest("GET", path).text == json.dumps(value), path, 60)


def rest(broker: Broker, namespace: str) -> Answers:
    topic = Topic(broker, f"{namespace}/t")
    reads = [("GET", what) for what in ("schema", "schema/0", "schema/9", "schema/-1", "schemas", "metadata")]
    spaced = V0 | {"schema": json.dumps(json.loads(V0["schema"]), indent=1)}
    invalid = [V0 | {"schema": "{"}, primitive("INT32") | {"schema": "x"}]
    uploads = [V0 | {"properties": {"é": "<ü>", "n": 5}}, V0, spaced, V1, BROKEN, primitive("STRING"), *invalid]
    parts = {"key.schema.type": "STRING", "value.schema.type": "AVRO", "kv.encoding.type": "INLINE"}
    value = {
        "type": "record",
        "name": "R",
        "doc": 'a "b" \\',
        "fields": [{"name": "x", "type": "double", "default": 0.1}],
    }
    pair = {"type": "KEY_VALUE", "schema": json.dumps({"value": value, "key": ""}, indent=1), "properties": parts}
    calls: list[Any] = [*reads, ("POST", "compatibility", V0), *(("POST", "schema", body) for body in uploads), *reads]
    calls += [("POST", "version", body) for body in (V1, spaced, BROKEN)]
    calls += [("DELETE", "schema"), *reads, ("DELETE", "schema"), ("POST", "schema", BROKEN), *reads]
    calls += [("DELETE", "schema?force=true"), *reads, ("DELETE", "schema?force=true")]
    calls += [("POST", "schema", pair), ("POST", "version", pair), ("GET", "schema")]
    for call in calls:
        yield " ".join(call[:2]), short(topic.rest(*call))
    yield "no namespace", short(Topic(broker, "public/absent/t").rest("POST", "schema", V0))


def protocol(broker: Broker, namespace: str) -> Answers:
    topic = Topic(broker, f"{namespace}/t")
    yield "no topic", [outcome(topic.ask("get_schema")), outcome(topic.ask("get_or_create_schema", V0))]
    bodies = [V0, V1, V0, BROKEN, None, primitive("STRING"), primitive("NONE")]
    yield "producers", [topic.produce(body) for body in [*bodies, V0 | {"schema": "{"}]]
    yield "consumers", [topic.subscribe(body) for body in [*bodies, primitive("AUTO_CONSUME")]]
    yield "per message", [outcome(topic.ask("get_or_create_schema", body)) for body in bodies if body]
    versions = [bytes(8), (1).to_bytes(8), (2).to_bytes(8), bytes(64), b""]
    yield "fetched", [outcome(topic.ask("get_schema", schema_version=version)) for version in versions]
    yield "latest", repr(sorted(topic.ask("get_schema")["schema"].items()))
    ledgers = broker.rest("GET", f"{topic.path}/internalStats").json()["schemaLedgers"]
    yield (
        "ledgers",
        [one | {"ledgerId": one["ledgerId"] in topic.ledgers(), "size": one["size"] > 150} for one in ledgers],
    )
    idle, busy = Topic(broker, f"{namespace}/idle"), Topic(broker, f"{namespace}/busy")
    yield "idle topic", [idle.subscribe(V0), idle.versions(), idle.produce(BROKEN), busy.produce(None)]
    with Connection("127.0.0.1", broker.port, timeout=60) as connection:
        connection.connect()
        connection.ask("producer", topic=busy.name, producer_id=1, request_id=1)
        yield "topic of bytes", [busy.subscribe(V0), busy.subscribe(primitive("AUTO_CONSUME")), busy.versions()]
    fleeting = Topic(broker, f"{namespace}/fleeting", "non-persistent")
    yield "non-persistent", [fleeting.produce(V0), fleeting.produce(BROKEN), fleeting.versions()]


def strategies(broker: Broker, namespace: str) -> Answers:
    """Consumers and producers of a topic whose field `a` changed its type in a way that only transitive checks see."""
    candidates = [avro("a"), avro(b="int"), avro("c", item="long"), avro("d", item="int"), avro("a", item="int")]
    path = f"namespaces/{namespace}/schemaCompatibilityStrategy"
    directed = [name + suffix for name in ("BACKWARD", "FORWARD", "FULL") for suffix in ("", "_TRANSITIVE")]
    for strategy in [*directed, "ALWAYS_COMPATIBLE", "ALWAYS_INCOMPATIBLE"]:
        topic = Topic(broker, f"{namespace}/{strategy}")
        change(broker, "PUT", path, "ALWAYS_COMPATIBLE")
        topic.upload(avro(item="int", a="int"))
        topic.upload(avro(item="int"))
        change(broker, "PUT", path, strategy)
        yield strategy, [attach(body) for attach in (topic.subscribe, topic.produce) for body in candidates]


def policies(broker: Broker, namespace: str) -> Answers:
    topic, other = Topic(broker, f"{namespace}/t"), Topic(broker, f"{namespace}/other")
    yield "first", [topic.produce(V0), other.produce(None)]
    for step, (method, path, value) in enumerate(
        [
            ("PUT", f"namespaces/{namespace}/schemaAutoUpdateCompatibilityStrategy", "AutoUpdateDisabled"),
            ("PUT", f"namespaces/{namespace}/schemaCompatibilityStrategy", "BACKWARD"),
            ("PUT", f"{topic.path}/schemaCompatibilityStrategy", "ALWAYS_INCOMPATIBLE"),
            ("PUT", f"{topic.path}/schemaCompatibilityStrategy", "FORWARD"),
            ("POST", f"namespaces/{namespace}/schemaValidationEnforced", True),
            ("POST", f"{topic.path}/schemaValidationEnforced", True),
            ("POST", f"{topic.path}/schemaValidationEnforced", False),
            ("POST", f"namespaces/{namespace}/isAllowAutoUpdateSchema", False),
        ]
    ):
        change(broker, method, path, value)
        new = avro(f"f{step}", item="string")
        applied = broker.rest("GET", f"{topic.path}/schemaCompatibilityStrategy?applied=true").json()
        attempts = [topic.produce(V0), topic.produce(new), topic.produce(None), other.produce(None)]
        yield f"{path}={value}", [applied, *attempts, topic.rest("POST", "schema", new).status]
    events = Topic(broker, f"{namespace}/__change_events").rest("GET", "schema").json()
    yield "events", [events["version"], events["properties"], hashlib.sha256(events["data"].encode()).hexdigest()]


def deletion(broker: Broker, namespace: str) -> Answers:
    names = ("plain", "p", "p-partition-0", "p-partition-1")
    plain, whole, first, second = (Topic(broker, f"{namespace}/{name}") for name in names)
    broker.rest("PUT", f"{whole.path}/partitions", "2")
    yield "partitions", [first.produce(V0), second.produce(BROKEN), second.produce(V1), plain.produce(V0)]
    for path in (plain.path, first.path, f"{whole.path}/partitions"):
        yield path, [broker.rest("DELETE", f"{path}?force=true").status, plain.versions(), whole.versions()]
    yield "recreated", plain.produce(BROKEN)


def transcript(broker: Broker) -> list[list[Any]]:
    lines = []
    for part in (rest, protocol, strategies, policies, deletion):
        namespace = f"public/schema-{part.__name__}"
        assert broker.rest("PUT", f"namespaces/{namespace}", "{}").status < 300
        lines += [[part.__name__, *answer] for answer in part(broker, namespace)]
    return lines


if __name__ == "__main__":
    recorded = transcript(attached(SimpleNamespace(port=int(sys.argv[1]), web_port=int(sys.argv[2]))))
    GOLDEN.write_text("[\n" + ",\n".join(map(json.dumps, recorded)) + "\n]\n")
