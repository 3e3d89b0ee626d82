"""oxbowctl registry, and consume --decode."""

import base64
import json
import uuid

import pytest
from confluent_kafka import Producer
from registry import avro_record

MONEY = 'syntax = "proto3";\nmessage Money {\n  int32 cents = 1;\n}\n'
ORDER = 'syntax = "proto3";\nimport "money.proto";\nmessage Other {}\nmessage Order {\n  Money price = 1;\n}\n'
FILES = {
    "AVRO": ("a.avsc", '// licence\n{"type": "record", "name": "A",\n "doc": "größe 😀", "fields": []}\n'),
    "JSON": ("a.json", '{"type": "object",\n "title": "größe"}\n'),
    "PROTOBUF": ("A.PROTO", "// größe\n" + MONEY),
}


@pytest.fixture
def ctl(shared_broker):
    return lambda *words, **options: shared_broker.ctl("registry", *words, **options)


@pytest.fixture
def ask(ctl):
    return lambda *words, **options: json.loads(ctl(*words, "-o", "json", **options).stdout)


@pytest.mark.parametrize("kind", FILES)
def test_a_file_is_one_schema_however_it_was_saved(ctl, ask, topic, tmp_path, kind):
    name, text = FILES[kind]
    windows = "\ufeff" + text.replace("\n", "\r\n")
    for saved in (text.encode(), windows.encode()):
        (tmp_path / name).write_bytes(saved)
        number = ask("register", topic, tmp_path / name)["id"]
    assert ask("versions", topic) == [1]
    assert kind in ctl("get", "--id", number).stdout
    stored = ask("get", topic)
    assert ctl("get", topic, "--schema-only").stdout == stored["schema"] + "\n"
    assert ctl("register", topic + "-b", "-", stdin=json.dumps(stored)).stdout == f"registered with id {number}\n"


def test_mistakes_name_their_cause(ctl, topic):
    assert "give --type" in ctl("register", topic, "-", stdin='{"type":"string"}', status=2).stderr
    assert "save it as UTF-8" in ctl("register", topic, "-", stdin=b'"\xe4"', status=1).stderr
    assert "iconv -f UTF-16" in ctl("register", topic, "-", stdin='"int"'.encode("utf-16"), status=1).stderr
    assert "is empty" in ctl("register", topic, "-", status=1).stderr
    assert "not 'a=b'" in ctl("register", topic, "-", "-r", "a=b", stdin='"int"', status=2).stderr
    assert "error_code" not in ctl("get", topic, status=1).stderr
    assert "SUBJECT is missing" in ctl("set-mode", "READONLY", "", status=2).stderr


def test_levels_and_modes(ctl, ask, topic):
    assert ctl("check", topic, "-", stdin='"int"').stdout == "compatible\n"
    ctl("register", topic, "-", stdin='"int"')
    verdict, reason, *_ = ctl("check", topic, "-", stdin='"string"', status=1).stdout.splitlines()
    assert verdict == "not compatible"
    assert "string" in reason.lower()
    ctl("set-compatibility", "none", topic)
    assert ask("check", topic, "-", stdin='"string"')["is_compatible"]
    ctl("remove-compatibility", topic)
    assert ask("get-compatibility", topic) == ask("get-compatibility") == {"compatibilityLevel": "BACKWARD"}
    ctl("set-mode", "readonly", topic)
    ctl("register", topic, "-", stdin='"long"', status=1)
    ctl("remove-mode", topic)
    assert ask("get-mode", topic) == {"mode": "READWRITE"}


def test_check_says_that_a_subject_does_not_exist(ctl):
    for subject in "payments-key", "payments-value":
        ctl("register", subject, "-", stdin='"int"')
    for typed in "payments", "paymnets-value":
        said = f"'{typed}' does not exist (did you mean 'payments-value'?)"
        assert said in ctl("check", typed, "-", stdin='"string"').stderr
        failed = ctl("check", typed, "-", "--require-subject", stdin='"string"', status=1)
        assert said in failed.stderr and not failed.stdout
    assert ctl("check", "payments", "-", stdin='"string"').stdout.startswith("not compared: ")
    assert ctl("check", "payments-value", "-", "--require-subject", stdin='"long"').output == "compatible\n"


def test_what_cannot_be_undone_needs_a_yes(ctl, ask, shared_broker):
    subject = "a/b%2F ü"
    for fields in ("a", "ab"):
        shared_broker.register(subject, avro_record("Doomed", *fields))
    assert "1 version soft-deleted" in ctl("delete", subject, "--version", 1).stdout
    assert ask("versions", subject) == [2]
    ctl("delete", subject)
    assert "--yes" in ctl("delete", subject, "--permanent", stdin="y\n", status=1).stderr
    assert ask("subjects", "--prefix", "a/", "--deleted") == [subject]
    assert ask("delete", subject, "--permanent", "--yes") == [1, 2]
    assert subject not in ask("subjects", "--deleted")
    assert ask("review")["findings"] == []
    assert "--yes" in ctl("take-over", status=1).stderr
    assert ask("take-over", "--yes")["state"] == ask("status")["state"] == "writer"


def framed(number, data):
    return b"\0" + number.to_bytes(4) + data


@pytest.mark.parametrize("reader", [(), ("--offset", 0)], ids=["pulsar", "rest"])
def test_consume_decodes_or_says_why_not(shared_broker, ask, topic, reader):
    avro = shared_broker.register("item", avro_record("Item", "name"))
    document = shared_broker.register("document", '{"type":"object"}', schemaType="JSON")
    shared_broker.register(":.shop:money", MONEY, schemaType="PROTOBUF")
    subject = f":.shop:{topic}-value"
    order = ask("register", subject, "-", "-t", "protobuf", "-r", "money.proto=money:1", stdin=ORDER)["id"]
    guid = b"\1" + uuid.UUID(ask("get", subject)["guid"]).bytes
    bad = [framed(avro, b"\xfe"), framed(999_999, b"\xff"), b"\xff"]
    producer = Producer({"bootstrap.servers": shared_broker.bootstrap})
    for value in bad:
        producer.produce(topic, value, partition=0)
    producer.produce(topic, framed(document, b'{\n"a": 1}'), framed(avro, b"\6tea"), partition=0)
    producer.produce(topic, framed(order, b"\2\2\x0a\2\x08\7"), b"plain", partition=0)
    producer.produce(topic, b"\x0a\2\x08\7", partition=0, headers={"__value_schema_id": guid + b"\2\2"})
    producer.produce(topic, None, (7).to_bytes(8), partition=0)
    assert producer.flush(60) == 0

    done = shared_broker.ctl("consume", topic, "--decode", *reader, status=1)
    lines = [json.loads(line) for line in done.stdout.splitlines()]
    price = {"price": {"cents": 7}}
    assert [line["payload"] for line in lines[3:]] == [{"a": 1}, price, price, None], lines
    assert (lines[3]["key"], lines[3]["keySchemaId"], lines[4]["key"]) == ({"name": "tea"}, avro, "plain")
    assert [base64.b64decode(line["payloadBase64"]) for line in lines if line.get("payloadError")] == bad
    assert "999999: the registry does not have it" in lines[1]["payloadError"]
    assert "could not be decoded: 3" in done.stderr
    shared_broker.ctl("consume", topic, "--decode", "--last", 4)


def test_a_registry_that_is_off_names_the_setting(new_broker):
    new_broker.registry_on = False
    new_broker.start()
    for words in (("registry", "subjects"), ("consume", "orders", "--decode")):
        assert "schemaRegistryPort" in new_broker.ctl(*words, status=1).stderr
