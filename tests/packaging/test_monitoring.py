"""Each alert fires and stays quiet under promtool. Alerts, their cases and the dashboard use what brokers export."""

import collections
import json
import re
import subprocess
from pathlib import Path

import exporters
import pytest
import yaml
from alert_cases import CASES, EXHAUSTED, MINUTES, at_b
from promtool import program
from protocol import Error

FOLDER = Path(__file__).resolve().parents[2] / "packaging/monitoring"
RULES = [rule for group in yaml.safe_load((FOLDER / "alerts.yml").read_text())["groups"] for rule in group["rules"]]
PANELS = json.loads((FOLDER / "dashboard.json").read_text())["panels"]
TARGETS = [target for panel in PANELS for target in panel.get("targets", ())]
SCRAPE_LABELS = {"job": "oxbow", "instance": "a"}


def promtool(*words):
    done = subprocess.run([program(), *words], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


def write_rules(path, rules):
    path.write_text(json.dumps({"groups": [{"name": "test", "rules": rules}]}))
    return str(path)


def parse(series):
    return series.split("{")[0], dict(re.findall(r'(\w+)="([^"]*)"', series))


def scraped(series):
    name, labels = parse(series)
    return name + "{" + ",".join(f'{label}="{value}"' for label, value in (SCRAPE_LABELS | labels).items()) + "}"


def promtool_case(case, alerts, last="1d"):
    """Counts the alerts that have fired within the `last` part of the case."""
    fired = f'count(count_over_time(ALERTS{{alertstate="firing"}}[{last}])) or vector(0)'
    expected = [{"labels": "{}", "value": alerts}]
    return {
        "name": str(case),
        "interval": "1m",
        "input_series": [{"series": scraped(series), "values": values} for series, values in case.items()],
        "promql_expr_test": [{"expr": fired, "eval_time": f"{MINUTES}m", "exp_samples": expected}],
    }


def promtool_test(tmp_path, rule, tests):
    file = tmp_path / "test.yml"
    file.write_text(json.dumps({"rule_files": [write_rules(tmp_path / "rule.yml", [rule])], "tests": tests}))
    promtool("test", "rules", file)


def test_prometheus_accepts_the_rules_and_the_queries_of_the_dashboard(tmp_path):
    queries = [target["expr"].replace("$__rate_interval", "1m") for target in TARGETS]
    records = [{"record": f"query{number}", "expr": query} for number, query in enumerate(queries)]
    promtool("check", "rules", FOLDER / "alerts.yml", write_rules(tmp_path / "dashboard.yml", records))
    assert [rule["alert"] for rule in RULES] == list(CASES)


@pytest.mark.parametrize("rule", RULES, ids=lambda rule: rule["alert"])
def test_an_alert_fires_and_stays_quiet(rule, tmp_path):
    fires, quiet = CASES[rule["alert"]]
    assert fires and quiet
    assert rule["labels"]["severity"] in ("warning", "critical") and rule["annotations"]["summary"]
    tests = [promtool_case(case, 1) for case in fires] + [promtool_case(case, 0) for case in quiet]
    promtool_test(tmp_path, rule, tests)


def test_the_alert_of_the_delivery_limit_ends_and_does_not_return_with_a_move_or_a_reset(tmp_path):
    (rule,) = (rule for rule in RULES if rule["alert"] == "OxbowShareDeliveryLimitReached")
    moved = {EXHAUSTED: "5x84 stale", at_b(EXHAUSTED): "_x86 5x9"}
    quiet = {EXHAUSTED: "0x9 5x90"}, {EXHAUSTED: "5x84 2x9"}, moved
    tests = [promtool_case(case, 0, "10m") for case in quiet] + [promtool_case({EXHAUSTED: "5x70 0x9 1x9"}, 1, "10m")]
    promtool_test(tmp_path, rule, tests)


@pytest.fixture(scope="module")
def exported(tmp_path_factory):
    """The labels of each series, by its name."""
    found = collections.defaultdict(list, up=[{}])  # Prometheus adds it
    # It needs a JVM, so ../cluster/test_bookie_faults.py looks for this series.
    found["oxbow_bookkeeper_degraded_adds_total"].append({"cluster": "default"})
    for page in exporters.pages(tmp_path_factory.mktemp("exporters")):
        for name, labels in map(parse, re.findall(r"(?m)^(\w.*) \S+$", page)):
            found[name].append(labels)
    return found


@pytest.mark.parametrize("alert", CASES)
def test_brokers_export_the_series_of_the_cases(exported, alert):
    for name, labels in (parse(series) for side in CASES[alert] for case in side for series in case):
        assert labels.keys() - SCRAPE_LABELS.keys() in [set(real) for real in exported[name]], name


@pytest.mark.parametrize("query", RULES + TARGETS, ids=lambda query: query.get("alert", query["expr"]))
def test_brokers_export_what_a_query_selects(exported, query):
    clause = r"\b(?:by|on) \((.*?)\)"
    named = " ".join(re.findall(clause, query["expr"]) + re.findall(r"{{(\w+)}}", query.get("legendFormat", "")))
    bare = re.sub(rf"\[.*?\]|{clause}|\b(?:and|or|unless|offset)\b", "", query["expr"])
    selectors = re.findall(r"\b([a-z]\w*)\b(?! *\()(\{.*?\})?", bare)
    assert selectors
    for name, matchers in selectors:
        assert exported[name], name
        known = set(SCRAPE_LABELS).union(*exported[name])
        assert set(re.findall(r"\w+", named)) <= known
        for label, operator, value in re.findall(r'(\w+)([=!~]+)"(.*?)"', matchers):
            assert label in known
            if label == "error":
                assert set(value.split("|")) <= set(Error.__members__)
            elif label not in SCRAPE_LABELS and "~" not in operator:
                assert value in {real.get(label, "") for real in exported[name]}
