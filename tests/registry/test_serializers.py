"""Confluent's clients for Java, Python and Node."""

import contextlib
import functools

import pytest
from applications import Application, Program, java, node, python, schema_id
from confluent_kafka import Consumer, Producer, TopicPartition

TYPES = ("AVRO", "JSON", "PROTOBUF")
LEVELS = [side + reach for side in ("BACKWARD", "FORWARD", "FULL") for reach in ("", "_TRANSITIVE")]
CLIENTS = [
    pytest.param((java, "AVRO"), id="java-AVRO"),
    *(pytest.param((python, kind), id=f"python-{kind}") for kind in TYPES),
    *(pytest.param((node, kind), id=f"node-{kind}", marks=pytest.mark.soak) for kind in TYPES),
]


@pytest.fixture(scope="module")
def program():
    with contextlib.ExitStack() as stack:
        yield functools.cache(lambda language: stack.enter_context(Program(language())))


@pytest.fixture(params=CLIENTS)
def app(request, program, shared_broker):
    language, kind = request.param
    return Application(program(language), kind).connect(shared_broker)


def produce(broker, topic, record):
    errors = []
    producer = Producer({"bootstrap.servers": broker.bootstrap})
    producer.produce(topic, record, partition=0, on_delivery=lambda error, _: errors.append(error))
    producer.flush(60)
    assert errors == [None]


def consume(broker, topic, count):
    with contextlib.closing(Consumer({"bootstrap.servers": broker.bootstrap, "group.id": topic})) as consumer:
        consumer.assign([TopicPartition(topic, 0, 0)])
        return [message.value() for message in consumer.consume(count, 60)]


def test_records_decode_across_a_kill(app, shared_broker, topic):
    produce(shared_broker, topic, app.encode(topic, "milk"))
    shared_broker.restart("kill")
    other = app.encode(f"{topic}-b", "tea", "drink")  # the client that ran through the kill
    produce(shared_broker, topic, app.connect(shared_broker).encode(topic, "bread"))
    old, new = consume(shared_broker, topic, 2)
    app.connect(shared_broker)
    assert [app.decode(topic, old), app.decode(topic, new)] == ["milk", "bread"]
    assert app.decode(f"{topic}-b", other, "drink") == "tea"
    assert schema_id(old) == schema_id(new) != schema_id(other)
    assert shared_broker.registry("GET", f"/subjects/{topic}-value/versions").json() == [1]


def test_a_changed_type_is_refused_at_every_level_but_none(app, topic):
    first = app.encode(topic, "milk")
    assert app.ask("encode", topic, "item", "7") == "refused 409"
    for level in LEVELS:
        assert app.ask("level", topic, level) == level
        assert app.ask("encode", topic, "item", "7") == "refused 409", level
    assert app.ask("level", topic, "NONE") == "NONE"
    assert schema_id(app.encode(topic, "7")) != schema_id(first)


def test_a_deleted_schema_keeps_its_id_to_itself(app, shared_broker, topic):
    field = topic.replace("-", "")
    first = app.encode(topic, "milk", field)
    assert app.ask("delete", topic, "soft") == "1"
    assert app.connect(shared_broker).decode(topic, first, field) == "milk"
    assert app.encode(topic, "milk", field) == first
    assert shared_broker.registry("GET", f"/subjects/{topic}-value/versions").json() == [2]
    assert app.ask("delete", topic, "soft") == "1"
    assert app.ask("delete", topic, "permanent") == "1"  # as in Confluent's, version 2 has replaced version 1
    app.connect(shared_broker.restart())
    assert schema_id(app.encode(topic, "milk", f"{field}b")) > schema_id(first)
    assert app.decode(topic, first, field) == "refused 404"


@pytest.mark.parametrize("name", ["a/b", "100%", "größe 注文"])
def test_a_subject_keeps_its_characters(app, shared_broker, topic, name):
    if app.program.args[-1].suffix == ".java" and not name.isascii():
        assert app.ask("encode", name, "item", "milk") == "refused 422"  # it sends ö as %F6, which is not UTF-8
        return
    record = app.encode(f"{topic}.{name}", "milk")
    assert f"{topic}.{name}-value" in shared_broker.registry("GET", "/subjects").json()
    assert app.connect(shared_broker).decode(f"{topic}.{name}", record) == "milk"


def test_it_exchanges_records_with_the_python_client(app, program, shared_broker, topic):
    other = Application(program(python), app.kind).connect(shared_broker)
    ours, theirs = app.encode(topic, "milk"), other.encode(f"{topic}-b", "tea")
    assert other.connect(shared_broker).decode(topic, ours) == "milk"
    assert app.connect(shared_broker).decode(f"{topic}-b", theirs) == "tea"
