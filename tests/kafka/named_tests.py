"""Finds the code of a test that a table names, so that the table cannot refer to a test that is gone or unrelated."""

import ast
import functools
import re
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]


@functools.cache
def definitions(path: str) -> dict[str, str]:
    """The text of each function, class and constant at the top level of a Python or C file."""
    text = (TOP / path).read_text()
    if path.endswith(".c"):
        return {
            m[1]: m[0]
            for m in re.finditer(r"^static [^\n;=]*?(\w+)\([^;{]*?(?://[^\n]*)?\n\{.*?^\}", text, re.S | re.M)
        }
    found, lines = {}, text.splitlines()
    for node in ast.parse(text).body:
        name = ast.unparse(node.targets[0]) if isinstance(node, ast.Assign) else getattr(node, "name", "")
        first = min(part.lineno for part in (node, *getattr(node, "decorator_list", ())))
        found[name] = "\n".join(lines[first - 1 : node.end_lineno])
    return found


def uses(test: str, word: str) -> bool:
    """Whether the test, given as PATH::NAME, or anything in its file that it refers to, contains the word."""
    path, name = test.split("::")
    known, reached = definitions(path), [name, *{"setup"} & definitions(path).keys()]
    assert name.startswith("test_") and name in known, f"{test} does not exist"
    for one in reached:
        reached += (set(re.findall(r"\w+", known[one])) & known.keys()) - set(reached)
    return any(re.search(rf"\b{re.escape(word)}\b", known[one]) for one in reached)
