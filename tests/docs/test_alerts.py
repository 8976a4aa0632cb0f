"""Each alert fires when it should, says what to do, and is in the runbook."""

import json
import re
from pathlib import Path
from typing import Any

import pytest
import yaml

from bridge.model.reasons import Reason, State
from bridge.report.metrics.definitions import METRICS, PREFIX, MetricType
from tests.support.lab import ROOT
from tests.support.prometheus import ALERTS, DASHBOARD, dashboard_queries, promtool

RUNBOOK = ROOT / "docs/how-to/runbook.md"
_NAME = re.compile(rf"\b{PREFIX}\w+")


def _rules() -> list[dict[str, Any]]:
    groups = yaml.safe_load(ALERTS.read_text())["groups"]
    return [rule for group in groups for rule in group["rules"]]


def _exposed() -> set[str]:
    names = {metric.full_name for metric in METRICS}
    for metric in METRICS:
        if metric.kind == MetricType.HISTOGRAM:
            names |= {f"{metric.full_name}_{part}" for part in ("bucket", "sum", "count")}
    return names


@pytest.mark.delivery
@pytest.mark.usefixtures("promtool_is_there")
def test_each_alert_fires_and_resolves_under_promtool() -> None:
    promtool("check", "rules", str(ALERTS))
    promtool("test", "rules", str(ALERTS.with_suffix(".test.yml")))
    tests = yaml.safe_load(ALERTS.with_suffix(".test.yml").read_text())["tests"]
    tested = {
        rule["alertname"] for t in tests for rule in t["alert_rule_test"] if rule["exp_alerts"]
    }
    assert tested == {rule["alert"] for rule in _rules()}


_HEALTHY = {
    "build_info": 1,
    "leader": 1,
    "vault_up": 1,
    "swarm_up": 1,
    "audit_writable": 1,
    "config_last_reload_successful": 1,
    "last_cycle_timestamp_seconds": 10**9,
    "credential_expires_timestamp_seconds": 10**9,
    "lease_expires_timestamp_seconds": 10**9,
}


@pytest.mark.delivery
@pytest.mark.usefixtures("promtool_is_there")
@pytest.mark.parametrize("other_swarm", ["is healthy", "has the same fault"])
def test_each_alert_names_its_own_swarm(tmp_path: Path, other_swarm: str) -> None:
    """The cases of ``alerts.test.yml`` again, with a second job that has the same other labels."""
    document = yaml.safe_load(ALERTS.with_suffix(".test.yml").read_text())
    for case in document["tests"]:
        if other_swarm == "is healthy":
            labels = '{job="other",instance="a",secret="db"}'
            case["input_series"] += [
                {"series": f"{PREFIX}{name}{labels}", "values": f"{value}x2000"}
                for name, value in _HEALTHY.items()
            ]
        else:
            case["input_series"] += [
                each | {"series": each["series"].replace('job="bridge"', 'job="other"')}
                for each in case["input_series"]
            ]
        jobs = ["bridge"] if other_swarm == "is healthy" else ["bridge", "other"]
        for check in case["alert_rule_test"]:
            alone = check["exp_alerts"]
            check["exp_alerts"] = [_alert_of(job, alert) for job in jobs for alert in alone]
            if check["alertname"] == "VaultBridgeGone" and "other" in jobs:
                check["exp_alerts"] += alone  # no bridge at all is left
    (tmp_path / "two.yml").write_text(yaml.safe_dump(document | {"rule_files": [str(ALERTS)]}))
    promtool("test", "rules", str(tmp_path / "two.yml"))


def _alert_of(job: str, alert: dict[str, Any]) -> dict[str, Any]:
    annotations = dict(alert["exp_annotations"])
    if "job" not in alert["exp_labels"]:
        annotations["summary"] += f" of the job {job}"
    return {"exp_labels": alert["exp_labels"] | {"job": job}, "exp_annotations": annotations}


def test_each_alert_names_its_section_of_the_runbook() -> None:
    _, alerts = RUNBOOK.read_text().split("\n## Alerts\n")
    sections = re.findall(r"^### (.+)$", alerts, re.MULTILINE)
    assert sections == [rule["alert"] for rule in _rules()]
    for rule in _rules():
        page, anchor = rule["annotations"]["runbook_url"].split("#")
        assert ROOT / page == RUNBOOK
        assert anchor == rule["alert"].lower()
        assert rule["annotations"].keys() == {"summary", "description", "runbook_url"}


def test_alerts_and_dashboard_query_only_exposed_metrics() -> None:
    expressions = [rule["expr"] for rule in _rules()] + [e for _, e in dashboard_queries()]
    queried = {name for expression in expressions for name in _NAME.findall(expression)}
    assert queried <= _exposed()
    patterns = set(re.findall(r'reason[=!]~?"([\w|]+)"', " ".join(expressions)))
    reasons = {word for pattern in patterns for word in pattern.split("|")}
    assert reasons <= set(map(str, Reason))
    patterns = set(re.findall(r'state=~?"([\w|]+)"', " ".join(expressions)))
    assert {word for pattern in patterns for word in pattern.split("|")} <= set(map(str, State))


def test_the_dashboard_has_what_grafana_needs_to_import_it() -> None:
    dashboard = json.loads(DASHBOARD.read_text())
    assert {"title", "uid", "schemaVersion", "panels", "templating"} <= dashboard.keys()
    ids = [panel["id"] for panel in dashboard["panels"]]
    assert len(set(ids)) == len(ids)
    titles = [panel["title"] for panel in dashboard["panels"]]
    assert len(set(titles)) == len(titles)
    taken: set[tuple[int, int]] = set()
    for panel in dashboard["panels"]:
        position = panel["gridPos"]
        assert position["x"] + position["w"] <= 24
        cells = {
            (x, y)
            for x in range(position["x"], position["x"] + position["w"])
            for y in range(position["y"], position["y"] + position["h"])
        }
        assert not cells & taken, panel["title"]
        taken |= cells
        for target in panel.get("targets", ()):
            assert target["datasource"]["uid"] == "${datasource}"
