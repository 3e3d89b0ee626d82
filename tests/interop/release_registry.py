"""The schema registry as stored from 0.4.0 on: each format, a reference, a config, a mode and deletions."""

from registry import avro_record

MONEY = 'syntax = "proto3";\n\nmessage Money {\n  int64 cents = 1;\n}\n'
INVOICE = 'syntax = "proto3";\n\nimport "money.proto";\n\nmessage Invoice {\n  .Money total = 1;\n}\n'
REFERENCE = {"name": "money.proto", "subject": "money", "version": 1}
# The subject and the schema, by id.
SCHEMAS = {
    1: ("orders", {"schema": avro_record("Order", "item")}),
    2: ("orders", {"schema": avro_record("Order", "item", "note")}),
    3: ("clicks", {"schema": '{"type":"object"}', "schemaType": "JSON"}),
    4: ("money", {"schema": MONEY, "schemaType": "PROTOBUF"}),
    5: ("invoices", {"schema": INVOICE, "schemaType": "PROTOBUF", "references": [REFERENCE]}),
}
HIDDEN_ID, ERASED_ID = 6, 7
LATER = avro_record("Order", "item", "note", "price")
ANSWERS = [
    *("/schemas", "/schemas/ids/5", "/schemas/ids/5/versions", "/subjects/invoices/versions/latest"),
    *("/config", "/config/orders", "/mode", "/mode/clicks", "/subjects/unknown/versions"),
]


def get(broker, path):
    return broker.registry("GET", path).ok().json()


def fill(broker):
    assert [broker.register(subject, **schema) for subject, schema in SCHEMAS.values()] == list(SCHEMAS)
    assert [broker.register(name, avro_record(name)) for name in ("hidden", "erased")] == [HIDDEN_ID, ERASED_ID]
    for subject in ("hidden", "erased", "erased?permanent=true"):
        broker.registry("DELETE", f"/subjects/{subject}").ok()
    broker.registry("PUT", "/config/orders", {"compatibility": "FULL"}).ok()
    broker.registry("PUT", "/mode/clicks", {"mode": "READONLY"}).ok()


def assert_whole(broker, resumed):
    for number, (subject, schema) in SCHEMAS.items():
        stored = get(broker, f"/schemas/ids/{number}")
        assert schema.items() <= stored.items(), stored
        assert broker.registry("POST", f"/subjects/{subject}", schema).ok().json()["id"] == number
    subjects = {subject for subject, _ in SCHEMAS.values()}
    assert set(get(broker, "/subjects")) == subjects
    assert set(get(broker, "/subjects?deleted=true")) == subjects | {"hidden"}
    assert get(broker, "/subjects/orders/versions") == [1, 2] + [3] * resumed
    assert get(broker, "/config/orders")["compatibilityLevel"] == "FULL"
    assert get(broker, "/mode/clicks")["mode"] == "READONLY"


def resume(broker):
    assert broker.register("orders", LATER) > ERASED_ID
    assert broker.registry("POST", "/subjects/orders/versions", {"schema": '"int"'}).status == 409
