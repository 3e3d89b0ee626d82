"""docs/reference/limits.md lists every limit that the broker reports in its log."""

import re
from pathlib import Path

import tree

LOGGED = re.compile(r'\b(?:\w+_log_limit|topic_exceeds)\([^,;"]+,\s*"([^"]+)"')


def main() -> None:
    page = (Path(__file__).resolve().parents[2] / "docs/reference/limits.md").read_text()
    findings = [
        f"src/{path}: the limit {name} is not in docs/reference/limits.md"
        for path in tree.files(".c", ".h")
        if not tree.is_test(path)
        for name in LOGGED.findall(tree.code(path))
        if f"`{name}`" not in page
    ]
    tree.report(findings, "an operator looks up the name of a limit.reached line in docs/reference/limits.md")


main()
