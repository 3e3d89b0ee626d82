"""The dashboard and the alert rules use only metrics and labels that the broker exports."""

import json
import re
from pathlib import Path

import pytest

TOP = Path(__file__).resolve().parents[2]
FOLDER = TOP / "packaging/monitoring"
PANELS = json.loads((FOLDER / "dashboard.json").read_text())["panels"]
QUERIES = [target["expr"] for panel in PANELS for target in panel.get("targets", ())]
QUERIES += re.findall(r"expr: (.*)", (FOLDER / "alerts.yml").read_text())
# The reference is generated from spec/metrics.json, which other tests compare with the code and with a running broker.
EXPORTED = dict(re.findall(r"(?m)^\| `(\w+)`[^|]*\| \w+ \| ([^|]*)\|", (TOP / "docs/metrics.md").read_text()))
EXPORTED["up"] = ""  # Prometheus adds it


@pytest.mark.parametrize("query", QUERIES)
def test_metrics_and_labels_are_exported(query):
    bare = re.sub(r'"[^"]*"|\[.*?\]|\b(?:by|on) \(.*?\)', "", query)
    selectors = re.findall(r"\b(?!and\b|unless\b)([a-z]\w*)\b(?! *\()(\{.*?\})?", bare)
    assert selectors
    for name, matchers in selectors:
        used = re.findall(r"\w+", " ".join([matchers, *re.findall(r"\bby \((.*?)\)", query)]))
        assert set(used) <= {"job", "instance", *re.findall(r"\w+", EXPORTED[name])}
