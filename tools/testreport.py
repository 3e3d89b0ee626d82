#!/usr/bin/env python3
"""Prints the slowest tests of a CTest run, and each test that was skipped with its reason.

A CTest test that runs pytest leaves the results of its cases in RUN-FOLDER/NAME/cases.xml.
"""

import argparse
import collections
import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

SLOWEST = 20


class Result(NamedTuple):
    seconds: float
    name: str
    skipped: str  # the reason, or "" if the test ran


def results(report: Path) -> Iterator[Result]:
    """The tests of a JUnit report by CTest or pytest."""
    for case in ElementTree.parse(report).iter("testcase"):
        name, module = case.get("name", ""), case.get("classname", "")
        reason = ""
        if (skipped := case.find("skipped")) is not None:
            printed = re.search(r"skipped: (.*)", case.findtext("system-out", ""))
            reason = printed[1] if printed else skipped.get("message", "no reason was given")
        yield Result(float(case.get("time", 0)), name if module == name else f"{module}::{name}", reason)


def by_file(cases: list[Result]) -> list[Result]:
    seconds: dict[str, float] = collections.defaultdict(float)
    for case in cases:
        seconds[case.name.partition("::")[0]] += case.seconds
    return [Result(total, name, "") for name, total in seconds.items()]


def print_slowest(what: str, tests: list[Result]) -> None:
    if tests:
        print(f"The slowest {what}:")
    for test in sorted(tests, reverse=True)[:SLOWEST]:
        print(f"{test.seconds:7.1f} s  {test.name}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("report", type=Path, help="the file that ctest --output-junit wrote")
    parser.add_argument("runs", type=Path, metavar="RUN-FOLDER")
    args = parser.parse_args()
    tests = list(results(args.report))
    cases: list[Result] = []
    skipped = collections.Counter((test.name, test.skipped) for test in tests if test.skipped)
    for test in tests:
        if (report := args.runs / test.name / "cases.xml").exists():
            own = [case._replace(name=f"{test.name} {case.name}") for case in results(report)]
            skipped.update((test.name, case.skipped) for case in own if case.skipped)
            cases += own
    print_slowest("tests", tests)
    print_slowest("pytest files in them", by_file(cases))
    print_slowest("pytest cases in them, with the start of their servers", cases)
    for (name, reason), count in skipped.items():
        print(f"skipped: {count} in {name}: {reason}")


if __name__ == "__main__":
    main()
