"""Another schema registry that keeps its state in a cluster's `_schemas`, in the forms of three products by turns."""

import json

from confluent_kafka import Producer
from mirroring import Log
from mock_source import MockSource
from records import DEADLINE, client_config


def compact(value):
    return json.dumps(value, separators=(",", ":"))


def schema_key(subject, version, offset):
    confluent = {"keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1}
    karapace = {"subject": subject, "version": version, "magic": 1, "keytype": "SCHEMA"}
    redpanda = confluent | {"seq": offset, "node": 0}
    return (confluent, karapace, redpanda)[offset % 3]


class OldRegistry(MockSource):
    def __init__(self, server):
        super().__init__()
        self.log = Log(server, "_schemas").create(1, {"cleanup.policy": "compact"})
        self.offset = 0
        self.connect(server)

    def __exit__(self, *details):
        self.producer = None
        super().__exit__(*details)

    def connect(self, server):
        self.producer = Producer(client_config(server.bootstrap, linger_ms=0))
        self.producer.list_topics("_schemas", DEADLINE)

    def write(self, key, value):
        errors = []
        self.producer.produce("_schemas", compact(value), compact(key), 0, lambda error, _: errors.append(error))
        self.producer.flush(DEADLINE)
        assert errors and not any(errors), errors
        self.offset += 1

    def add(self, subject, schema, **members):
        row = super().add(subject, schema, **members)
        self.write(schema_key(subject, row["version"], self.offset), row)
        return row

    def make_read_only(self):
        self.modes[""] = "READONLY"
        self.write({"keytype": "MODE", "subject": None, "magic": 0}, {"mode": "READONLY"})
