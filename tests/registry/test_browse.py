"""Oxbow's own routes that search subjects and decode records."""

import base64
import json

from registry import avro_record


def framed(schema_id, data):
    return base64.b64encode(b"\0" + schema_id.to_bytes(4, "big") + data).decode()


def decode(broker, schema_id, records):
    return broker.registry("POST", f"/oxbow/decode/{schema_id}", {"records": records})


def test_a_bad_record_fails_alone(shared_broker, topic):
    known = shared_broker.register(topic, '"long"')
    records = [7, "?", "", framed(known + 1, b"\2"), framed(known, b"\xff"), framed(known, b"\xff" * 9 + b"\1")]
    *bad, good = decode(shared_broker, known, records).ok().json()["records"]
    assert [list(result) for result in bad] == [["error"]] * 5
    assert good == {"json": str(-(2**63))}
    assert decode(shared_broker, known, []).json() == {"schemaType": "AVRO", "records": []}
    assert decode(shared_broker, known, None).status == 400
    assert decode(shared_broker, known + 1, records).json()["error_code"] == 40403


def test_an_answer_ends_early_after_much_text_or_many_failures(shared_broker, topic):
    field = "f" * 200
    known = shared_broker.register(topic, avro_record("Wide", field))
    results = decode(shared_broker, known, [framed(known, b"\0")] * 10_000).ok().json()["records"]
    assert 1000 < len(results) < 10_000 and json.loads(results[-1]["json"]) == {field: ""}
    assert len(decode(shared_broker, known, [framed(known, b"")] * 100).ok().json()["records"]) == 16


def test_a_search_pages_the_subjects_that_have_versions(shared_broker):
    def search(query):
        page = shared_broker.registry("GET", f"/oxbow/subjects?search=PAGED&{query}").ok().json()
        return page["total"], page["offset"], [row["subject"] for row in page["subjects"]]

    for letter in "dbca":
        shared_broker.register(f"{letter}-paged", '"string"')
    shared_broker.registry("DELETE", "/subjects/b-paged").ok()
    shared_broker.registry("PUT", "/config/e-paged", {"compatibility": "FULL"}).ok()
    assert search("limit=2") == (3, 0, ["a-paged", "c-paged"])
    assert search("limit=1&after=a-paged&deleted=true") == (4, 1, ["b-paged"])
    assert search("after=z") == (3, 3, [])
    assert shared_broker.registry("GET", "/oxbow/subjects?limit=0").status == 400


def test_a_given_level_also_compares_versions_of_different_groups(shared_broker, topic):
    shared_broker.registry("PUT", f"/config/{topic}", {"compatibilityGroup": "major"}).ok()
    shared_broker.register(topic, '"long"', metadata={"properties": {"major": "1"}})
    body = {"schema": '"string"', "metadata": {"properties": {"major": "2"}}}
    path = f"/compatibility/subjects/{topic}/versions/1"
    assert shared_broker.registry("POST", path, body).json() == {"is_compatible": True}
    assert shared_broker.registry("POST", f"{path}?level=BACKWARD", body).json() == {"is_compatible": False}
