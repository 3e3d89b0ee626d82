"""Compares the results of a class with its entry in kafka.json or pulsar.json.

A line of results.tsv has a verdict, a case and a detail. The detail of a pass names what the shim had to drop.
"""

from collections.abc import Iterator, Sequence
from fnmatch import fnmatchcase
from typing import Any, NamedTuple

LISTS = ("altered", "fails", "left_out")
UNEXPLAINED = "UNEXPLAINED: "
NOT_RUN = "not run: "
EXCUSES = ("documented", "internals")  # the reason for a failure can begin with one, and a colon
Entry = dict[str, Any]


class Result(NamedTuple):
    verdict: str  # "passes", "crashes", or one of LISTS
    detail: str = ""


def parse(text: str, harness_settings: Sequence[str]) -> dict[str, Result]:
    """Only the first result of a case counts, also if an interrupted class has run again."""
    results: dict[str, Result] = {}
    for verdict, case, detail in (line.split("\t") for line in text.splitlines()):
        result = Result(verdict, detail[:300])
        if verdict == "passes":
            dropped = [name for name in detail.split() if not any(fnmatchcase(name, p) for p in harness_settings)]
            result = Result("altered", f"without {', '.join(dropped)}") if dropped else Result("passes")
        results.setdefault(case, result)
    return results


def listed(entry: Entry) -> dict[str, Result]:
    return {case: Result(kind, why) for kind in LISTS for why, cases in entry.get(kind, {}).items() for case in cases}


def not_run(entry: Entry) -> dict[str, Result]:
    """The methods that the entry itself leaves out, because their result depends on timing."""
    return {method: result for method, result in listed(entry).items() if result.detail.startswith(NOT_RUN)}


def objections(entry: Entry, results: dict[str, Result], *, whole: bool = True) -> Iterator[str]:
    """`whole` is false if only some methods of the class were selected."""
    expected = listed(entry)
    for case, result in results.items():
        wanted = expected.get(case, Result("passes"))
        if result.verdict != wanted.verdict:
            yield f"{case}: {result.verdict} instead of {wanted.verdict}: {result.detail or wanted.detail}"
        elif wanted.detail.startswith(UNEXPLAINED):
            yield f"{case}: {wanted.detail}"
    if whole:
        yield from (f"{case}: is listed, but has no result" for case in expected if case not in results)
    if not results or (whole and len(results) != entry.get("cases", len(results))):
        yield f"{len(results)} cases have a result instead of {entry.get('cases', 'some')}"


def recorded(entry: Entry, results: dict[str, Result]) -> Entry:
    """The entry for these results. A failure keeps its reason, and a new one fails the run until it is given one."""
    before, after = listed(entry), {name: value for name, value in entry.items() if name not in LISTS}
    after["cases"] = len(results)
    for case, (verdict, detail) in sorted(results.items()):
        why = detail
        if verdict == "fails":
            why = before[case].detail if case in before and before[case].verdict == verdict else UNEXPLAINED + detail
        if verdict in LISTS:
            after.setdefault(verdict, {}).setdefault(why, []).append(case)
    return after


def excluded(lists: dict[str, Any]) -> list[str]:
    return [name for names in lists.get("excluded", {}).values() for name in names]


def counts(lists: dict[str, Any]) -> dict[str, int]:
    """The figures of docs/start/tested.md, in the order of its table."""
    entries = lists["classes"].values()
    results = [result for entry in entries for result in listed(entry).values()]
    verdicts = [result.verdict for result in results]
    failures = [result.detail.partition(": ")[0] for result in results if result.verdict == "fails"]
    cases = sum(entry["cases"] for entry in entries)
    return {
        "classes": len(entries),
        "cases": cases,
        "left out": verdicts.count("left_out"),
        "run": cases - verdicts.count("left_out"),
        "pass": cases - len(results),
        "altered": verdicts.count("altered"),
        **{f"fail: {excuse}": failures.count(excuse) for excuse in EXCUSES},
        "fail: other": sum(failure not in EXCUSES for failure in failures),
    }
