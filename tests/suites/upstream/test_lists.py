"""The rules by which a run of Kafka's or Pulsar's tests passes. No server runs here."""

import json
from pathlib import Path

import pytest
from verdicts import UNEXPLAINED, counts, listed, objections, parse, recorded

ENTRY = {"cases": 2, "fails": {"a reason": ["b"]}}


def results(lines):
    return parse(lines.replace(":", "\t").replace(" ", "\n"), ["num.*.threads"])


@pytest.mark.parametrize(
    ("lines", "objection"),
    [
        ("passes:a:num.io.threads fails:b:", None),
        ("fails:a: fails:b:", "a: fails instead of passes"),
        ("fails:a: passes:a: fails:b:", "a: fails instead of passes"),
        ("passes:a: passes:b:", "b: passes instead of fails"),
        ("passes:a:log.roll.ms fails:b:", "a: altered instead of passes: without log.roll.ms"),
        ("left_out:a: fails:b:", "a: left_out instead of passes"),
        ("passes:a: fails:b: crashes:oxbowd:", "oxbowd: crashes"),
        ("passes:a: passes:c:", "b: is listed, but has no result"),
        ("fails:b:", "1 cases have a result instead of 2"),
    ],
)
def test_only_the_listed_results_pass(lines, objection):
    found = list(objections(ENTRY, results(lines)))
    assert found[0].startswith(objection) if objection else not found


def test_recording_excuses_neither_a_new_failure_nor_a_crash():
    found = results("fails:a:why fails:b: left_out:c:internals crashes:oxbowd:")
    assert [each.partition(":")[0] for each in objections(recorded(ENTRY, found), found)] == ["a", "oxbowd"]


def test_only_unlisted_cases_count_as_passed():
    fails = {"documented: why": ["a", "b"], "internals: why": ["c"], "it is not documented: why": ["d"]}
    entry = {"cases": 10, "fails": fails, "altered": {"why": ["e"]}, "left_out": {"why": ["f"]}}
    assert list(counts({"classes": {"A": entry}}).values()) == [1, 10, 1, 9, 4, 1, 2, 1, 1]


@pytest.mark.parametrize("project", ["kafka", "pulsar"])
def test_every_listed_case_has_a_reason(project):
    classes = json.loads(Path(__file__).with_name(f"{project}.json").read_text())["classes"]
    reasons = [result.detail for entry in classes.values() for result in listed(entry).values()]
    assert reasons and all(reason and not reason.startswith(UNEXPLAINED) for reason in reasons)
