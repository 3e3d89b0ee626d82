"""A strict check of Prometheus' text format."""

import re

import metricsgen

SUFFIXES = {"summary": ("", "_count", "_sum"), "histogram": ("_bucket", "_count", "_sum")}


def check_lines(text):
    """A family has one HELP and one TYPE, and then all of its lines. No series appears twice."""
    kinds, last, lines = {}, None, set()
    assert text.endswith("\n")
    for line in text.splitlines():
        if line.startswith("# HELP "):
            name = line.split(" ", 3)[2]
            assert name not in kinds, f"{name} begins twice"
            kinds[name], last = None, name
        elif line.startswith("# TYPE "):
            _, _, name, kind = line.split(" ")
            assert name == last and kinds[name] is None and kind in metricsgen.TYPES, line
            kinds[name] = kind
        else:
            name = re.match(r"[a-zA-Z_:][\w:]*", line)[0]
            suffix = name[len(last) :] if name.startswith(last) else None
            assert suffix in SUFFIXES.get(kinds[last], ("",)), f"{line} stands among the lines of {last}"
            series = line.rsplit(" ", 1)[0]
            assert series not in lines, f"twice: {line}"
            lines.add(series)
