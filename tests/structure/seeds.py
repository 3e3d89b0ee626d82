#!/usr/bin/env python3
"""Every single seed that CTest pins is the Catch of a mutant, which shows when the seed no longer reaches its case."""

import re

import tree

TESTS = tree.TOP / "tests"
# The arguments end at the parenthesis, or at the next keyword of ox_test.
COMMAND = re.compile(r"\bCOMMAND\s+(oxsim(?:\s+[^\sA-Z)][^\s)]*)*)")
SINGLE_SEED = re.compile(r"--seeds (\d+)(?:-\1)?(?: |$)")
CATCH = re.compile(r"^Catch: (.+)$", re.MULTILINE)


def commands():
    for path in sorted(TESTS.rglob("CMakeLists.txt")):
        for command in COMMAND.findall(path.read_text()):
            yield path.relative_to(tree.TOP), " ".join(command.split())


def main():
    catches = {catch for patch in TESTS.glob("mutants/*.patch") for catch in CATCH.findall(patch.read_text())}
    runs = list(commands())
    findings = [
        f"{path}: no mutant has the line 'Catch: {command}'"
        for path, command in runs
        if SINGLE_SEED.search(command) and command not in catches
    ]
    if not runs:
        findings.append("no CMakeLists.txt has 'COMMAND oxsim': adapt this check to how the seeds are registered")
    tree.report(findings, "a pinned seed catches a mutant in tests/mutants that undoes the fix which the seed guards")


main()
