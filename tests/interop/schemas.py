"""Helpers for the schema tests. Run as a program, it records what typed clients store with a release:

OX_BUILD=CHECKOUT/build build/venv/bin/python tests/interop/schemas.py JARS tests/interop/released/VERSION/typed.tar.xz
"""

import contextlib
import json
import re
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
import pulsar
from oxbowd import Broker
from pulsar.schema import AvroSchema, JsonSchema, Record, String, StringSchema
from rawpulsar import Connection, Frame
from rest import Answer

JAVA = Path(__file__).resolve().parent / "java/src/Schemas.java"
JAVA_SCENARIOS = re.findall(r"public static void (\w+)\(\)", JAVA.read_text())
WIRE_TYPES = {"NONE": 0, "STRING": 1, "JSON": 2, "AVRO": 4, "INT32": 8, "AUTO_CONSUME": 21, "UNKNOWN": 99}
RELEASE_SETTINGS = ("storeSegmentSizeMB=8", "maxMessageSize=1048576")
ALL_CHECKERS = ",".join(
    f"org.apache.pulsar.broker.service.schema.{name}SchemaCompatibilityCheck"
    for name in ("Json", "Avro", "Protobuf", "ProtobufNative")
)
Body = dict[str, Any]


def avro(*optional: str, **required: str) -> Body:
    """The request body of a record with optional string fields, and required fields of the given types."""
    fields: list[Body] = [{"name": name, "type": kind} for name, kind in required.items()]
    fields += [{"name": name, "type": ["null", "string"], "default": None} for name in optional]
    text = json.dumps({"type": "record", "name": "Order", "fields": fields}, separators=(",", ":"))
    return {"type": "AVRO", "schema": text, "properties": {}}


def primitive(kind: str) -> Body:
    return {"type": kind, "schema": "", "properties": {}}


def wire(body: Body) -> Body:
    return {"name": "", "type": WIRE_TYPES[body["type"]], "schema_data": body["schema"].encode()}


def outcome(frame: Frame) -> int | str:
    """The error's name, the schema version, or "ok" if there is neither."""
    version = frame.get("schema_version")
    return frame.error() or (int.from_bytes(version) if version else "ok")


def attached(server: Any) -> Broker:
    """A Broker for talking to a real Pulsar."""
    broker = Broker("")
    broker.port, broker.web_port = server.port, server.web_port
    return broker


class Topic:
    """One topic's schema, through REST and through the binary protocol."""

    def __init__(self, broker: Broker, name: str, domain: str = "persistent") -> None:
        self.broker, self.id = broker, name if "/" in name else f"public/default/{name}"
        self.name, self.path = f"{domain}://{self.id}", f"{domain}/{self.id}"

    def rest(self, method: str, what: str, body: Any = None) -> Answer:
        return self.broker.rest(method, f"schemas/{self.id}/{what}", None if body is None else json.dumps(body))

    def upload(self, body: Body) -> int:
        answer = self.rest("POST", "schema", body)
        assert answer.status == 200, answer.text
        return answer.json()["version"]["version"]

    def versions(self) -> list[int]:
        return [one["version"] for one in self.rest("GET", "schemas").json()["getSchemaResponses"]]

    def ledgers(self) -> list[int]:
        return [one["ledgerId"] for one in self.rest("GET", "metadata").json()["index"]]

    def ask(self, command: str, body: Body | None = None, **values: Any) -> Frame:
        self.broker.http("GET", f"/lookup/v2/topic/{self.path}")
        with Connection("127.0.0.1", self.broker.port, timeout=60) as connection:
            connection.connect()
            values |= {"schema": wire(body)} if body else {}
            return connection.ask(command, topic=self.name, request_id=1, **values)

    def produce(self, body: Body | None) -> int | str:
        return outcome(self.ask("producer", body, producer_id=1))

    def subscribe(self, body: Body | None) -> int | str:
        return outcome(self.ask("subscribe", body, consumer_id=1, subscription="s", sub_type=1))


def run_java(jars: Path, url: str, *scenarios: str) -> None:
    command = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{jars}/*", str(JAVA), url, *scenarios]
    done = subprocess.run(command, capture_output=True, text=True, timeout=280)
    assert re.findall(r"^ok (\w+)", done.stdout, re.M) == list(scenarios), done.stdout + done.stderr[-2000:]


class Order(Record):
    item = String()


def python_samples() -> list[tuple[str, Any, Any]]:
    """A topic, a schema and a value for each type."""
    return [
        ("python-string", StringSchema(), "text"),
        ("python-json", JsonSchema(Order), Order(item="rice")),
        ("python-avro", AvroSchema(Order), Order(item="rice")),
    ]


def record(jars: Path, archive: str) -> None:
    with tempfile.TemporaryDirectory() as folder, Broker(folder) as broker:
        run_java(jars, broker.start(*RELEASE_SETTINGS).url, "beforeUpgrade")
        with contextlib.closing(pulsar.Client(broker.url)) as client:
            for topic, schema, value in python_samples():
                client.subscribe(topic, "s", schema=schema).close()
                client.create_producer(topic, schema=schema).send(value)
        assert broker.rest("POST", "persistent/public/default/old-avro/maxProducers", "9").status < 300
        broker.stop()
        with tarfile.open(archive, "w:xz") as tar:
            tar.add(broker.data, "data")


if __name__ == "__main__":
    record(Path(sys.argv[1]), sys.argv[2])
