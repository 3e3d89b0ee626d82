"""A build registers a text in which a map precedes a nested message, and a Python producer looks it up."""

import pytest
from applications import schema_id
from confluent_kafka.schema_registry import SchemaRegistryError
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer
from confluent_kafka.schema_registry.rule_registry import RuleRegistry
from confluent_kafka.schema_registry.serde import RuleExecutor
from confluent_kafka.serialization import SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, text_format
from protobufs import client, encoded, read, write

TEXT = """syntax = "proto3";
message Order { map<string, int64> counts = 1; message Line { int32 amount = 1; } repeated Line lines = 2; }"""
# What protoc makes of it.
FILE = text_format.Parse(
    """name: "order.proto" syntax: "proto3" message_type {
      name: "Order"
      field { name: "counts" number: 1 label: LABEL_REPEATED type: TYPE_MESSAGE type_name: ".Order.CountsEntry" }
      field { name: "lines" number: 2 label: LABEL_REPEATED type: TYPE_MESSAGE type_name: ".Order.Line" }
      nested_type {
        name: "CountsEntry" options { map_entry: true }
        field { name: "key" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING }
        field { name: "value" number: 2 label: LABEL_OPTIONAL type: TYPE_INT64 }
      }
      nested_type { name: "Line" field { name: "amount" number: 1 label: LABEL_OPTIONAL type: TYPE_INT32 } }
    }""",
    descriptor_pb2.FileDescriptorProto(),
)
POOL = descriptor_pool.DescriptorPool()
ORDER = POOL.Add(FILE).message_types_by_name["Order"]
LINE = ORDER.nested_types_by_name["Line"]


def register(broker, topic, text=TEXT, **members):
    return broker.register(f"{topic}-value", text, schemaType="PROTOBUF", **members)


def produce(broker, topic, kind=ORDER, registers=False, **fields):
    return write(client(broker), topic, kind, {"auto.register.schemas": registers}, **fields)


def lift(broker, topic, flag="--enable"):
    broker.ctl("registry", "set-top-level-only", f"{topic}-value", flag)


def refusal(broker, topic):
    with pytest.raises(SchemaRegistryError, match="40403") as raised:
        produce(broker, topic)
    return raised.value.error_message


def test_the_operator_lifts_the_refusal_for_one_subject(broker):
    number = register(broker, "orders")
    register(broker, "others")
    advice = refusal(broker, "orders").rpartition("oxbowctl ")[2]
    broker.ctl(*advice.replace("SUBJECT", "orders-value").split())
    record = produce(broker.restart(), "orders", counts={"tea": 2}, lines=[{"amount": 7}])
    order = read(client(broker), "orders", ORDER, record)
    assert (schema_id(record), order.counts, order.lines[0].amount) == (number, {"tea": 2}, 7)
    assert broker.registry("GET", "/subjects/orders-value/versions").json() == [1]
    assert "indexes count maps" in refusal(broker, "others")
    lift(broker, "orders", "--disable")
    assert "indexes count maps" in refusal(broker, "orders")
    assert broker.registry("PUT", "/config/orders-value", {"topLevelMessagesOnly": "yes"}).status == 422
    for scope in ("", "/:.eu:", "/:.__GLOBAL:"):
        assert "Name that subject" in broker.registry("PUT", f"/config{scope}", {"topLevelMessagesOnly": True}).text


@pytest.mark.parametrize("change", [("int32", "int64"), ("message Order", "message First {} message Order")])
def test_another_schema_is_still_not_found(shared_broker, topic, change):
    register(shared_broker, topic, TEXT.replace(*change))
    lift(shared_broker, topic)
    assert refusal(shared_broker, topic) == "Schema not found"


def test_a_version_with_the_producers_own_indexes_comes_first(shared_broker, topic):
    lift(shared_broker, topic)
    own = schema_id(produce(shared_broker, topic, registers=True))
    assert register(shared_broker, topic) != own
    assert schema_id(produce(shared_broker, topic)) == own


def test_the_subject_keeps_the_config_that_it_inherited(broker):
    metadata = {"defaultMetadata": {"properties": {"owner": "shop"}}}
    broker.registry("PUT", "/config", {"compatibility": "FULL"} | metadata).ok()
    number = register(broker, "orders")
    lift(broker, "orders")
    config = broker.registry("GET", "/config/orders-value").json()
    assert config == {"compatibilityLevel": "FULL", "topLevelMessagesOnly": True} | metadata
    assert client(broker).get_compatibility("orders-value") == "FULL"
    assert schema_id(produce(broker, "orders")) == number


def test_an_import_needs_no_operator(shared_broker, topic):
    file = descriptor_pb2.FileDescriptorProto(name="cart.proto", syntax="proto3", dependency=[FILE.name])
    file.message_type.add(name="Cart").field.add(name="order", number=1, label=1, type=11, type_name=".Order")
    shared_broker.register(FILE.name, TEXT, schemaType="PROTOBUF")
    references = [{"name": FILE.name, "subject": FILE.name, "version": 1}]
    number = register(shared_broker, topic, encoded(file), references=references)
    assert schema_id(produce(shared_broker, topic, POOL.Add(file).message_types_by_name["Cart"])) == number


class Wrap(RuleExecutor):
    """A migration rule that turns a line into an order, like JSONata's `{"lines": [{"amount": amount}]}`."""

    def type(self):
        return "WRAP"

    def transform(self, ctx, message):
        return {"lines": [{"amount": message.get("amount")}]}


def test_the_refusal_keeps_a_python_reader_from_losing_a_nested_records_fields(shared_broker, topic):
    """With the text's id, the producer's index of `Line` is that of `CountsEntry` in the descriptor."""
    register(shared_broker, topic)
    lift(shared_broker, topic)  # wrongly
    with_texts_id, with_own_id = (produce(shared_broker, topic, LINE, own, amount=7) for own in (False, True))
    rule = {"name": "wrap", "kind": "TRANSFORM", "mode": "UPGRADE", "type": "WRAP"}
    register(shared_broker, topic, TEXT + " message Later {}", ruleSet={"migrationRules": [rule]})
    (rules := RuleRegistry()).register_executor(Wrap())
    kind, context = message_factory.GetMessageClass(ORDER), SerializationContext(topic, "value")
    reader = ProtobufDeserializer(kind, {"use.latest.version": True}, client(shared_broker), rule_registry=rules)
    assert [reader(record, context).lines[0].amount for record in (with_own_id, with_texts_id)] == [7, 0]
