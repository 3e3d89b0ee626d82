"""oxbowctl registry import, from a mock and from another Oxbow."""

import base64
import concurrent.futures
import contextlib
import json
import ssl
import subprocess

import pytest
from binaries import BUILD
from mock_source import MockSource, error, shown
from registry import avro_record, checked_registry, quoted
from rest import connect
from waiting import wait_for

USER = '{"type":"record","name":"User","fields":[{"name":"part","type":"Part"}]}'


@pytest.fixture
def source():
    with MockSource() as mock:
        mock.add("orders", avro_record("Order"))
        yield mock
        assert {method for method, _, _ in mock.requests} == {"GET"}


def copy(broker, url, *words):
    return json.loads(broker.ctl("registry", "import", url, "-o", "json", *words).stdout.splitlines()[-1])


def refusal(broker, url, *words):
    done = broker.ctl("registry", "import", url, *words, status=1)
    assert "complete" not in done.stdout
    return done.stderr


def get(broker, path):
    return broker.registry("GET", path).ok().json()


def assigns_ids(broker, subject="new"):
    return broker.registry("POST", f"/subjects/{subject}/versions", {"schema": avro_record("New")}).status == 200


def assert_copied(broker, source):
    for row in source.rows:
        path = f"/subjects/{quoted(row['subject'])}/versions/{row['version']}"
        stored = get(broker, path + "?deleted=true")
        assert {name: stored[name] for name in shown(row)} == shown(row)
        assert broker.registry("GET", path).status == (404 if row["deleted"] else 200)


@pytest.mark.parametrize("page_size", [2, pytest.param(None, marks=pytest.mark.soak)])
def test_an_import_keeps_everything_and_ends_explicitly(broker, source, page_size):
    source.page_size = page_size
    source.add("orders", avro_record("Order", "a"), deleted=True)
    spaced = source.add("orders", ' { "type" : "string" }\r\n', version=7)
    source.add("a/b%2F ü", USER, references=[{"name": "Part", "subject": "part", "version": 1}])
    source.add("part", avro_record("Part"), metadata={"properties": {"owner": "me"}})
    source.add("gone", 'edition = "2023";', schemaType="PROTOBUF", deleted=True)
    source.add("same", avro_record("Order"))
    source.add("twin", avro_record("Order"), id=5)
    source.add(":.eu:orders", "{}", schemaType="JSON", id=5, ruleSet={"domainRules": [{"name": "r", "type": "CEL"}]})
    source.configs = {name: {"compatibilityLevel": "FULL", "normalize": True} for name in ("", "part", "gone", ":.eu:")}
    source.modes |= {"part": "READONLY", "same": "READWRITE"}
    source.max_id += 50
    assert copy(broker, source.url, "--dry-run")["changes"] == 13
    assert get(broker, "/oxbow/status")["state"] == "new"
    assert not copy(broker, source.url)["complete"]
    assert_copied(broker, source)
    assert copy(broker, source.url)["changes"] == 0
    assert broker.register("orders", avro_record("Order")) == 100_001

    spaced["deleted"] = True
    source.configs["part"] = {"compatibilityLevel": "NONE"}
    assert "can still assign ids;" in refusal(broker, source.url, "--finish")
    source.modes[""] = "READONLY"
    assert "can still assign ids in same" in refusal(broker, source.url, "--finish")
    source.modes[""] = "READONLY_OVERRIDE"
    assert copy(broker, source.url, "--wait")["complete"]
    assert not any(assigns_ids(broker, subject) for subject in ("new", "same", ":.eu:new"))
    assert copy(broker, source.url, "--finish")["finished"]
    assert_copied(broker, source)
    assert {name: get(broker, f"/config/{name}".rstrip("/")) for name in source.configs} == source.configs
    assert get(broker, "/mode/part") == {"mode": "READONLY"}
    assert broker.register("new", '"long"') > source.max_id
    assert copy(broker, source.url)["finished"]
    assert assigns_ids(broker, ":.eu:new")
    broker.registry("PUT", "/mode", {"mode": "READONLY"}).ok()
    assert not copy(broker, source.url)["finished"]


def test_wait_follows_the_source_and_outlasts_its_errors(broker, source):
    faults = [(*error(429), ("Retry-After", "0")), error(50001), None, error(503)]
    source.intercept = lambda _: faults.pop() if faults else None
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(copy, broker, source.url, "--wait", "--finish")
        wait_for(lambda: get(broker, "/subjects"), "the first pass", 60)
        assert not assigns_ids(broker)
        source.add("late", '"int"')
        source.modes[""] = "READONLY"
        assert waiting.result()["finished"]
    assert_copied(broker, source)


def test_a_killed_import_is_repeated(broker, source):
    for number in range(60):
        source.add("many", avro_record(f"R{number}"), deleted=number % 2 == 0)
    command = [BUILD / "oxbowctl", "--url", broker.web_url, "registry", "import", source.url, "--wait"]
    with subprocess.Popen(command) as process:
        try:
            wait_for(lambda: get(broker, "/subjects"), "the first version", 60, 0.001)
        finally:
            process.kill()
    broker.restart("kill")
    assert not assigns_ids(broker)
    source.modes[""] = "READONLY"
    assert copy(broker, source.url, "--finish")["complete"]
    assert_copied(broker, source)


def test_conflicts_are_found_before_any_write(broker, source):
    taken = broker.register("mine", '"int"')
    before = get(broker, "/oxbow/status")
    assert "is in use" in refusal(broker, source.url)
    for subject, members, cause in [
        ("z", {"id": taken}, "is another schema in Oxbow"),
        ("mine", {}, f"but id {taken} in Oxbow"),
        ("z", {"schemaType": "XML"}, "the type 'XML'"),
        ("z", {"novelty": 1}, "the member 'novelty'"),
    ]:
        source.add(subject, '"long"', **members)
        assert cause in refusal(broker, source.url)
        source.rows.pop()
    assert get(broker, "/oxbow/status") == before


def test_the_route_never_replaces_a_schema(broker):
    taken = broker.register("mine", '"int"')
    before = get(broker, "/oxbow/status")
    for members in ({"id": taken, "version": 2}, {"id": 99, "version": 1}, {"id": 99}, {"version": 2}):
        assert broker.registry("POST", "/oxbow/import/mine", {"schema": '"long"', **members}).status == 422
    assert get(broker, "/oxbow/status") == before


def test_objections_hold_back_the_last_step(broker, source):
    source.modes[""] = "READONLY"
    source.add("hidden", '"int"')
    source.intercept = lambda path: (200, ["orders"]) if path.startswith("/subjects?") else None
    assert "id 100002, but lists no subject" in refusal(broker, source.url, "--finish")

    def register_late(path):
        if "fetchMaxId" in path:
            source.add("late", '"long"', id=500, ruleSet={"domainRules": [{"name": "r", "type": "ENCRYPT"}]})

    source.intercept = register_late
    assert "has changed" in refusal(broker, source.url, "--finish")
    source.intercept = lambda _: None
    source.configs["orders"] = {"validateFields": True, "compatibilityLevel": "FULL"}
    said = refusal(broker, source.url, "--wait", "--finish")
    assert "DEK registry" in said
    assert "validateFields=true" in said
    assert get(broker, "/config/orders") == {"compatibilityLevel": "FULL"}
    assert not assigns_ids(broker)
    source.modes.clear()
    assert not copy(broker, source.url, "--finish", "--force")["complete"]
    assert broker.register("new", '"float"') > source.max_id + 100_000


@pytest.mark.parametrize("words", [(), ("--merge",)], ids=["abandoned", "merged"])
def test_a_source_that_goes_on_assigns_other_ids(broker, source, words):
    copy(broker, source.url, *words)
    broker.ctl("registry", "set-mode", "READWRITE")
    assert broker.register("ours", '"int"') != source.add("theirs", '"long"')["id"]
    assert copy(broker, source.url, "--merge")["complete"]


def test_associations_and_exporters_are_reported(broker, source):
    source.modes[""] = "READONLY"
    links = [{"subject": "orders-value", "resourceName": name, "associationType": "value"} for name in ("orders", "eu")]
    answers = {"/associations/resources/-/-": (200, links), "/exporters": (200, ["backup"])}
    source.intercept = lambda path: answers.get(path.partition("?")[0])
    said = refusal(broker, source.url, "--finish")
    assert "would use eu-value" in said and "exporter backup" in said
    links.pop()
    answers["/exporters"] = error(40301)
    said = broker.ctl("registry", "import", source.url, "--finish").stderr
    assert "associations are not copied" in said and "403 to GET /exporters" in said


def test_a_merge_fetches_what_a_failover_left_behind(broker, tmp_path):
    (tmp_path / "old").mkdir()
    with checked_registry(tmp_path / "old") as old:
        old.start().register("part", avro_record("Part"))
        old.register("retired", avro_record("Retired"))
        copy(broker, old.registry_url, "--finish", "--force")
        broker.registry("DELETE", "/subjects/retired").ok()
        lost = [old.register("part", avro_record("Part", *fields)) for fields in ("a", "ab")]
        lost.append(old.register("user", USER, references=[{"name": "Part", "subject": "part", "version": 2}]))
        lost.append(old.register("both", '"int"'))
        lost.append(old.register("retired", avro_record("Retired", "a")))
        old.registry("PUT", "/config", {"compatibility": "NONE"}).ok()
        old.registry("PUT", "/mode", {"mode": "READONLY"}).ok()
        latest, both = broker.register("part", avro_record("Part", "z")), broker.register("both", '"int"')
        assert [copy(broker, old.registry_url, "--merge")["changes"] for _ in range(2)] == [5, 0]
        for number in lost:
            schema = get(old, f"/schemas/ids/{number}")
            assert get(broker, f"/schemas/ids/{number}")["schema"] == schema["schema"]
            assert get(broker, f"/schemas/guids/{schema['guid']}")["schema"] == schema["schema"]
    assert "retired" not in get(broker, "/subjects")
    (reference,) = get(broker, "/subjects/user/versions/1")["references"]
    assert get(broker, f"/subjects/part/versions/{reference['version']}?deleted=true")["id"] == lost[0]
    assert get(broker, "/subjects/part/versions/latest")["id"] == latest
    assert broker.register("both", '"int"') == both
    assert get(broker, "/config") == {"compatibilityLevel": "BACKWARD"}
    assert assigns_ids(broker)


def test_the_source_gets_only_its_own_login(broker, tmp_path):
    key, authority, properties = tmp_path / "key", tmp_path / "ca", tmp_path / "client.properties"
    request = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=source -addext subjectAltName=IP:127.0.0.1"
    subprocess.run([*request.split(), "-keyout", key, "-out", authority], check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(authority, key)
    trust = ("--source-ca", authority)
    with MockSource(tls) as source, MockSource() as elsewhere:
        source.authorization = "Basic " + base64.b64encode(b"me:s3/cr,et").decode()
        assert "--source-ca" in refusal(broker, source.url, "--tls-allow-insecure")
        assert "basic.auth.user.info" in refusal(broker, source.url, *trust, "--token", "for-oxbow")
        assert [login for _, _, login in source.requests] == [None]
        assert "s3" not in refusal(broker, source.url.replace("//", "//me:s3/wrong@"))
        copy(broker, source.url.replace("//", "//me:s3%2Fcr,et@") + "/", *trust)
        lines = f"basic.auth.user.info = me:s3/cr,et\r\nschema.registry.ssl.truststore.location={authority}\r\n"
        properties.write_text(lines, "utf-16")
        assert "iconv -f UTF-16 -t ISO-8859-1" in refusal(broker, source.url, "--config-file", properties)
        properties.write_text(lines, "utf-8-sig")
        copy(broker, source.url, "--config-file", properties)
        source.authorization = "Bearer abc"
        source.intercept = lambda path: (307, {}, ("Location", elsewhere.url + path))
        assert "not followed" in refusal(broker, source.url, *trust, "--config", "bearer.auth.token=abc")
        assert not elsewhere.requests


def test_an_id_that_the_import_has_yet_to_bring_is_awaited(broker, source):
    copy(broker, source.url)
    newer = source.add("orders", avro_record("Order", "a"))
    with contextlib.closing(connect(broker.registry_url, 60)) as consumer:
        consumer.request("GET", f"/schemas/ids/{newer['id']}")
        copy(broker, source.url)
        assert consumer.getresponse().status == 200
    copy(broker, source.url, "--finish", "--force")
    assert broker.registry("GET", "/schemas/ids/7").status == 404


def test_a_guid_that_two_merged_registries_gave_to_different_schemas_is_refused(broker, tmp_path):
    references = [{"name": "Part", "subject": "part", "version": 1}]
    broker.registry("POST", "/oxbow/reserve", {"id": 1000}).ok()
    with checked_registry(tmp_path / "other") as other:
        for each, field in ((broker, "yen"), (other.start(), "euro")):
            each.register("part", avro_record("Part", field))
            each.register("user", USER, references=references)
        path = f"/schemas/guids/{get(other, '/schemas/ids/2')['guid']}"
        broker.registry("GET", path).ok()
        copy(broker, other.registry_url, "--merge")
    answer = broker.registry("GET", path)
    assert answer.status == 422 and "1002" in answer.json()["message"]


def test_it_names_a_schema_that_is_served_only_as_text(broker, source):
    source.add("new", 'edition = "2023";', schemaType="PROTOBUF")
    assert "version 1 of new" in broker.ctl("registry", "import", source.url).stderr
