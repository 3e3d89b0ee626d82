#!/usr/bin/env python3
"""No setting reaches a test unseen: no file imports a test file, and shared fixtures take theirs from one table."""

import json
import re

import tree

TESTS = tree.TOP / "tests"
SETTINGS = {key["name"] for key in json.loads((tree.TOP / "spec/config.json").read_text())["keys"]}
IMPORT = re.compile(r"^ *(?:from|import) (\w+)", re.MULTILINE)
TEST_IMPORT = re.compile(r"^ *(?:from|import) (?:[\w.]+, *)*[\w.]*?\b(test_\w+|conftest)\b", re.MULTILINE)
LITERAL = re.compile(r'"([\w.]+)=[-\w.]+"')
SITE = re.compile(r"^ *class (\w*Site)\b", re.MULTILINE)  # the usual name of a second builder of clusters


def findings():
    for path in sorted(TESTS.rglob("*.py")):
        name = str(path.relative_to(TESTS))
        modules = IMPORT.findall(path.read_text())
        for module in TEST_IMPORT.findall(path.read_text()):
            yield f"tests/{name}: imports {module}; move what it needs to a helper module"
        for site in SITE.findall(path.read_text()):
            yield f"tests/{name}: build {site} on Cluster of tests/lib/cluster.py, and name it for what it adds"
        if path.name == "conftest.py":
            for file in (each for each in path.parent.glob("*.py") if each == path or each.stem in modules):
                for setting in sorted(SETTINGS.intersection(LITERAL.findall(file.read_text()))):
                    yield f"{file.relative_to(tree.TOP)}: sets {setting}"


tree.report(list(findings()), "no file imports a test file, and fixtures take settings from tests/lib/deviations.py")
