"""Generated schemas get the same verdict from Oxbow and from Pulsar under every compatibility strategy."""

import collections
import json
from contextlib import closing

import pytest
from rest import connect
from schema_pairs import Generator
from schemas import ALL_CHECKERS
from seeds import first_seed

CHECKING = [direction + reach for direction in ("BACKWARD", "FORWARD", "FULL") for reach in ("", "_TRANSITIVE")]
STRATEGIES = [*CHECKING, "ALWAYS_INCOMPATIBLE", "ALWAYS_COMPATIBLE"]
NAMESPACE = "public/verdicts"


def verdicts(web_url, histories):
    """Maps (seed, strategy) to whether the last schema is accepted, and (seed, "version") to the version it gets."""

    def call(method, path, body):
        connection.request(method, f"/admin/v2/{path}", json.dumps(body), {"Content-Type": "application/json"})
        answer = connection.getresponse()
        text = answer.read()
        return json.loads(text or "{}") if answer.status < 300 else None

    def choose(strategy):
        assert call("PUT", f"namespaces/{NAMESPACE}/schemaCompatibilityStrategy", strategy) == {}

    with closing(connect(web_url, timeout=120)) as connection:
        assert call("PUT", f"namespaces/{NAMESPACE}", {}) == {}
        choose("ALWAYS_COMPATIBLE")
        for seed, history in histories.items():
            for schema in history[:-1]:
                assert call("POST", f"schemas/{NAMESPACE}/t{seed}/schema", schema), (web_url, seed, schema)
        found = {}
        for strategy in STRATEGIES:
            choose(strategy)
            for seed, history in histories.items():
                answer = call("POST", f"schemas/{NAMESPACE}/t{seed}/compatibility", history[-1])
                found[seed, strategy] = bool(answer and answer["compatibility"])
        for seed, history in histories.items():
            found[seed, "version"] = call("POST", f"schemas/{NAMESPACE}/t{seed}/schema", history[-1])
        return found


def has_invalid_enum_default_in_a_union(node, in_union=False):
    if isinstance(node, list):
        return any(has_invalid_enum_default_in_a_union(branch, True) for branch in node)
    if not isinstance(node, dict):
        return False
    kind = node.get("type")
    if in_union and isinstance(kind, dict) and "symbols" in kind and "default" in node:
        return node["default"] not in kind["symbols"]
    parts = [kind, node.get("items"), node.get("values"), *node.get("fields", [])]
    return any(has_invalid_enum_default_in_a_union(part, in_union) for part in parts)


def is_comparable(history):
    """Pulsar can fail on such a default while it tries a branch that the writer's data never takes."""
    return not any(has_invalid_enum_default_in_a_union(json.loads(version["schema"] or "{}")) for version in history)


def compare(oxbow, pulsar, first, count, keep=bool):
    histories = {seed: history for seed in range(first, first + count) if keep(history := Generator(seed).history())}
    ours, theirs = verdicts(oxbow.web_url, histories), verdicts(pulsar.web_url, histories)

    # None: Pulsar stores no second version that has a wrong default, even an unused one. Oxbow does.
    different = {key: verdict for key, verdict in theirs.items() if verdict not in (ours[key], None)}
    assert not different, (different, histories[min(different)[0]])
    accepted = collections.Counter(strategy for (_, strategy), verdict in theirs.items() if verdict)
    assert all(0.2 < accepted[strategy] / count < 0.8 for strategy in CHECKING), accepted
    assert accepted["version"] > 0.8 * count


@pytest.mark.soak
def test_verdicts_equal_those_of_pulsar(standalone, new_broker):
    compare(new_broker.start(), standalone, 0, 500)


def record(kind, **more):
    return json.dumps({"type": "record", "name": "R", "fields": [{"name": "a", "type": kind, **more}]})


NUMBERS = [
    "n/a",
    "",
    "NaN",
    "nan",
    "NaNf",
    "-Infinity",
    "inf",
    " 1.5 ",
    "1,5",
    "1.5f",
    "1e",
    "0x10",
    "0x1p3",
    ".",
    ".5",
]
ODD_DEFINITIONS = [
    *(record("double", default=text) for text in NUMBERS),
    *(record(kind, default="n/a") for kind in ("float", {"type": "double"}, ["double", "null"], "int")),
    *(record({"type": "fixed", "name": name, "size": 2}) for name in ("int", "x.int", "record")),
    record({"type": "fixed", "name": "F", "aliases": ["a-b"], "size": 2}),
    record("int", aliases=["a-b"]),
    "/* a */" + record("int") + " ",
    record("int") + " // a",
]


@pytest.mark.soak
def test_odd_definitions_get_the_status_that_pulsar_gives(standalone, new_broker):
    def statuses(web_url):
        with closing(connect(web_url, timeout=120)) as connection:
            for i, text in enumerate(ODD_DEFINITIONS):
                body = json.dumps({"type": "AVRO", "schema": text, "properties": {}})
                path = f"/admin/v2/schemas/public/default/odd{i}/schema"
                connection.request("POST", path, body, {"Content-Type": "application/json"})
                answer = connection.getresponse()
                answer.read()
                yield text, answer.status

    theirs = dict(statuses(standalone.web_url))
    assert dict(statuses(new_broker.start().web_url)) == theirs
    assert theirs[record("double", default="n/a")] == 422


@pytest.mark.soak
@pytest.mark.explore
def test_verdicts_with_more_seeds_and_all_checkers(peers, new_broker):
    pulsar = peers.standalone(schemaRegistryCompatibilityCheckers=ALL_CHECKERS)
    oxbow = new_broker.start(f"schemaRegistryCompatibilityCheckers={ALL_CHECKERS}")
    compare(oxbow, pulsar, first_seed(500), 3000, is_comparable)
    pulsar.kill()
