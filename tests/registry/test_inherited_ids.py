"""Protobuf ids that release 0.4.0 has served keep their message indexes, and their producers can go on."""

import json
import re

import pytest
from applications import schema_id
from confluent_kafka.schema_registry import SchemaRegistryError
from google.protobuf import descriptor_pb2, descriptor_pool
from protobufs import (
    AMBIGUOUS,
    as_text,
    assert_descriptor_has,
    assert_readers_see,
    client,
    encoded,
    order_file,
    post,
    read,
    store,
    text_indexes,
    write,
)
from recorded import with_recorded_data

COUNTED = {"Order": (0,), "Order.Paid": (0, 1), "Order.Refunded": (0, 2)}
FOREIGN = as_text(order_file(), spells_entries=False)
POOL = descriptor_pool.DescriptorPool()
PAID = POOL.Add(order_file()).pool.FindMessageTypeByName("shop.Order.Paid")


def produce(broker, topic, kind, registers=False, **fields):
    return write(client(broker), topic, kind, {"auto.register.schemas": registers}, **fields)


def review(broker, status):
    return json.loads(broker.ctl("registry", "review", "-o", "json", status=status).stdout)["findings"]


def follow_advice(broker, subject, message):
    get, register = re.search(r"'oxbowctl (.*) \| oxbowctl (.*)'", message.replace("SUBJECT", subject)).groups()
    broker.ctl(*register.split(), stdin=broker.ctl(*get.split()).stdout)


def test_an_id_that_was_imported_into_release_0_4_decodes_as_before(new_broker):
    old, record = 9_000_000, b"\x00\x00\x89T@\x04\x00\x02\n\x03yes"  # what Python's serializer wrote with 0.4.0
    broker = with_recorded_data(new_broker, "0.4.0/imported-id").start()
    assert_descriptor_has(broker, old, COUNTED)
    (finding,) = review(broker, 1)
    assert (finding["id"], finding["kind"]) == (old, "ambiguous")
    follow_advice(broker, "orders-value", finding["message"])
    assert_readers_see(broker, schema_id(produce(broker, "orders", PAID)), COUNTED)
    later = [post(broker, "orders-value/versions", FOREIGN)["id"], store(broker, "later", FOREIGN)]
    broker.registry("DELETE", "/subjects/orders-value/versions/1").ok()  # this writes its record again
    broker.restart()
    assert_descriptor_has(broker, old, COUNTED)
    assert read(client(broker), "orders", PAID, record).paid == "yes"
    for number in later:
        assert_readers_see(broker, number, text_indexes(FOREIGN))


def test_the_review_names_an_id_that_release_0_4_may_have_served(broker):
    number = store(broker, "theirs", FOREIGN)
    assert "id" in post(broker, "ours/versions", FOREIGN + "\n")
    assert [(each["id"], each["kind"]) for each in review(broker, 0)] == [(number, "migrated")]


def test_the_advice_of_a_refusal_lets_the_producer_go_on(broker):
    store(broker, "orders-value", AMBIGUOUS)
    with pytest.raises(SchemaRegistryError, match="40403") as refusal:
        produce(broker, "orders", PAID)
    follow_advice(broker, "orders-value", str(refusal.value).replace("--format serialized", ""))
    assert_readers_see(broker, post(broker, "orders-value", FOREIGN)["id"], text_indexes(FOREIGN))
    assert review(broker, 1)[0]["needsAction"]  # the text does not help Python
    follow_advice(broker, "orders-value", str(refusal.value))
    assert_readers_see(broker, schema_id(produce(broker, "orders", PAID)), COUNTED)
    assert not review(broker, 0)[0]["needsAction"]


def test_an_ambiguous_import_stops_no_producer(broker):
    file = descriptor_pb2.FileDescriptorProto(name="cart.proto", syntax="proto3", dependency=["shop.proto"])
    file.message_type.add(name="Cart").field.add(name="o", number=1, label=1, type=11, type_name=".shop.Order")
    store(broker, "shop.proto", AMBIGUOUS)
    references = [{"name": "shop.proto", "subject": "shop.proto", "version": 1}]
    number = broker.register("carts-value", encoded(file), schemaType="PROTOBUF", references=references)
    cart = POOL.Add(file).message_types_by_name["Cart"]
    for registers in (False, True, False):
        assert schema_id(produce(broker, "carts", cart, registers)) == number
    assert not review(broker, 0)[0]["needsAction"]


def test_a_look_up_keeps_its_answer_if_no_index_names_another_message(broker):
    file = order_file()
    del file.message_type[0].nested_type[-1]
    old = store(broker, "orders-value", re.sub(r"  message Refunded[^}]*}\n", "", AMBIGUOUS))
    assert post(broker, "orders-value", encoded(file))["id"] == old
    assert post(broker, "orders-value", as_text(file, spells_entries=False))["error_code"] == 40403
    new = post(broker, "orders-value/versions", encoded(file))["id"]
    assert post(broker, "orders-value", encoded(file))["id"] == new != old
