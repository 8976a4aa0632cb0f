"""A private Prometheus that scrapes the bridges of a test, with the alerts that users have."""

import json
import subprocess
import urllib.parse
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import requests
import yaml

from tests.support.lab import ROOT
from tests.support.processes import Server, eventually, free_port

Json = dict[str, Any]

ALERTS = ROOT / "config/alerts.yml"
DASHBOARD = ROOT / "config/dashboard.json"

_VARIABLES = {"$job": ".+", "$__rate_interval": "1m", "$__range": "1h"}
"""The values that Grafana substitutes for its variables."""


class Prometheus:
    """A running server. Alerts fire at once: how long a state must last is for their unit tests.

    Args:
        folder: For its configuration and data; created here.
        target: Port of the loopback that is scraped each second.
    """

    def __init__(self, folder: Path, target: int) -> None:
        folder.mkdir()
        rules = yaml.safe_load(ALERTS.read_text())
        for rule in (rule for group in rules["groups"] for rule in group["rules"]):
            rule.pop("for", None)
            rule["expr"] = rule["expr"].replace("[2m]", "[2s]")  # it scrapes each second
        (folder / "alerts.yml").write_text(yaml.safe_dump(rules))
        job = {
            "job_name": "vault-bridge",
            "static_configs": [{"targets": [f"127.0.0.1:{target}"]}],
        }
        config = {
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": ["alerts.yml"],
            "scrape_configs": [job],
        }
        file = folder / "prometheus.yml"
        file.write_text(yaml.safe_dump(config))
        self._address = f"127.0.0.1:{free_port()}"
        command = [
            "prometheus",
            f"--config.file={file}",
            f"--storage.tsdb.path={folder / 'data'}",
            f"--web.listen-address={self._address}",
            "--log.level=warn",
        ]
        self._server = Server(command, folder / "log", {})
        self._server.wait_until(self._is_ready)

    def _is_ready(self) -> bool:
        try:
            return requests.get(f"http://{self._address}/-/ready", timeout=5).ok
        except OSError:
            return False

    def close(self) -> None:
        """End it."""
        self._server.kill()

    def _get(self, path: str, **query: str) -> Any:
        url = f"http://{self._address}/api/v1/{path}?{urllib.parse.urlencode(query)}"
        with urllib.request.urlopen(url, timeout=30) as answer:
            return json.load(answer)["data"]

    def query(self, expression: str) -> list[Json]:
        """Return the series of an expression, as they are now."""
        series: list[Json] = self._get("query", query=expression)["result"]
        return series

    def firing(self, alert: str) -> list[Json]:
        """Return the labels of an alert for each time that it fires now."""
        alerts = self._get("alerts")["alerts"]
        return [
            entry["labels"]
            for entry in alerts
            if entry["labels"]["alertname"] == alert and entry["state"] == "firing"
        ]

    def wait_until_firing(self, alert: str, **labels: str) -> None:
        """Wait until an alert fires with some labels."""
        eventually(
            lambda: any(
                labels.items() <= firing_labels.items() for firing_labels in self.firing(alert)
            )
        )

    def wait_until_resolved(self, alert: str) -> None:
        """Wait until an alert does not fire any more."""
        eventually(lambda: not self.firing(alert))


def dashboard_queries() -> Iterator[tuple[str, str]]:
    """Return each query of the dashboard with its panel, as Grafana would send it."""
    for panel in json.loads(DASHBOARD.read_text())["panels"]:
        for target in panel.get("targets", ()):
            expression = target["expr"]
            for variable, value in _VARIABLES.items():
                expression = expression.replace(variable, value)
            yield panel["title"], expression


def promtool(*arguments: str, given: str = "") -> str:
    """Run promtool; raises ``AssertionError`` with its findings."""
    result = subprocess.run(
        ["promtool", *arguments],
        input=given,
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout
