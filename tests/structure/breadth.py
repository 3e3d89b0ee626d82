#!/usr/bin/env python3
"""Each Kafka API, Pulsar command, REST route, oxbowctl verb and console view is timed, or has a reason why not."""

import sys

import tree

sys.path.insert(0, str(tree.TOP / "tests/bench"))
from breadth_cases import entries, untimed  # noqa: E402
from breadth_cases.catalog import SCENES  # noqa: E402


def findings():
    timed = {entry for scene in SCENES.values() for case in scene.cases for entry in case.covers + case.between}
    for entry in entries.ALL:
        if entry not in timed | untimed.UNTIMED:
            yield f"{entry}: add a case to tests/bench/breadth_cases, or a reason to its untimed.py"
        elif entry in timed & untimed.UNTIMED:
            yield f"{entry}: it has a case, so remove it from tests/bench/breadth_cases/untimed.py"
    for pattern in untimed.PATTERNS:
        if not entries.matching(pattern):
            yield f"tests/bench/breadth_cases/untimed.py: nothing matches {pattern}"
    for name in untimed.ELSEWHERE:
        if not (tree.TOP / "tests/bench" / name).exists():
            yield f"tests/bench/breadth_cases/untimed.py: there is no benchmark {name}"


tree.report(list(findings()), "a benchmark times each entry of spec/, or untimed.py says why none does")
