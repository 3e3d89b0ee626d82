#!/usr/bin/env python3
"""Compares Pulsar's routes with Oxbow's, and writes the lists of those that a take ends and of those that answer 501.

usage: routegen.py spec/pulsar_routes.json OUT-FOLDER   unsupported_routes.h
"""

import fnmatch
import json
import re
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import restgen

Row = dict[str, Any]


def shape(method: str, path: str) -> str:
    return re.sub(r"\{[^}]*\}", "*", f"{method} {path}")


def missing_routes(spec: Row) -> Iterator[str]:
    served = {
        shape(row["method"], restgen.whole(row["path"]).replace("{domain}", domain))
        for group in restgen.groups().values()
        for row in group["routes"]
        for domain in ("persistent", "non-persistent", "*")
    }
    for path, methods in (spec["routes"] | spec["servlets"]).items():
        yield from (f"{method} {path}" for method in methods.split() if shape(method, path) not in served)


def groups(spec: Row) -> Iterator[Row]:
    """The groups with their routes. Exits unless they cover exactly what is missing."""
    left = list(missing_routes(spec))
    for group in spec["unsupported"]:
        routes = []
        for pattern in group["paths"]:
            routes += fnmatch.filter(left, f"* {pattern}") or sys.exit(f"no missing route matches {pattern}")
        left = [route for route in left if route not in routes]
        yield {"commands": [], **group, "routes": routes}
    if left:
        sys.exit(f"neither in spec/rest nor in a group of unsupported routes: {', '.join(left)}")


def initializer(group: Row) -> str:
    lists = (", ".join([*map(json.dumps, group[name]), "NULL"]) for name in ("paths", "routes", "commands"))
    members = [
        json.dumps(group["name"]),
        json.dumps(group["remedy"]),
        *(f"(const char *const[]){{{x}}}" for x in lists),
    ]
    return f"{{{', '.join(members)}}},"


def macro(name: str, rows: Iterable[str]) -> str:
    return " \\\n    ".join([f"#define {name}", *rows])


def refusals(found: list[Row]) -> Iterator[str]:
    """A macro with the reason of each group that has a refusal, and one with all their routes."""
    rows = []
    for group in (group for group in found if "refusal" in group):
        name = f"ADMIN_LACKS_{group['refusal']}"
        yield macro(name, [json.dumps(f"Oxbow does not support {group['name']}: {group['remedy']}")])
        for method, path in map(str.split, group["routes"]):
            pattern = re.sub(r"\{[^}]*\}", "*", path.lstrip("/"))
            rows.append(f'{{.method = "{method}", .path = "{pattern}", .arg = {name}}},')
    yield macro("ADMIN_ROUTES_REFUSED", rows)


def main(spec: str, folder: str) -> None:
    found = list(groups(json.loads(Path(spec).read_text())))
    macros = "\n".join([macro("GUEST_UNSUPPORTED", map(initializer, found)), *refusals(found)])
    Path(folder).mkdir(parents=True, exist_ok=True)
    Path(folder, "unsupported_routes.h").write_text(f"// Generated from spec/pulsar_routes.json.\n{macros}\n")


if __name__ == "__main__":
    main(*sys.argv[1:]) if len(sys.argv) == 3 else sys.exit(__doc__)
