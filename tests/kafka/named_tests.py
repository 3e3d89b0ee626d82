"""Finds the code of a test that a table names, so that the table cannot refer to a test that is gone or unrelated."""

import ast
import functools
import re
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]


@functools.cache
def definitions(path: str) -> dict[str, str]:
    """The text of each function, class and constant at the top level of a file, or imported from its folder."""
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
        if isinstance(node, ast.ImportFrom) and (helper := (TOP / path).with_name(f"{node.module}.py")).exists():
            found |= {each.name: reached_from(str(helper), each.name) for each in node.names}
    return found


def reached_from(path: str, *names: str) -> str:
    """The text of these definitions, and of all that they refer to."""
    known = definitions(path)
    reached = [name for name in names if name in known]
    for one in reached:
        reached += (set(re.findall(r"\w+", known[one])) & known.keys()) - set(reached)
    return "\n".join(known[one] for one in reached)


def uses(test: str, word: str) -> bool:
    """Whether the test, given as PATH::NAME, or anything in its folder that it refers to, contains the word."""
    path, name = test.split("::")
    assert name.startswith("test_") and name in definitions(path), f"{test} does not exist"
    return bool(re.search(rf"\b{re.escape(word)}\b", reached_from(path, name, "setup")))
