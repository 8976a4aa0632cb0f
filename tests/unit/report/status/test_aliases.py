"""`status NAME`, the JSON status and the page show each alias with the version that it holds."""

import json
from io import StringIO

from rich.console import Console

from bridge.model.stored.alias import alias_labels
from bridge.model.stored.docker_secret import DockerSecret
from bridge.report.http import probes
from bridge.report.http.answers import BridgeState
from bridge.report.page.render import status_page
from bridge.report.status.one_secret import print_secret_details
from tests.support.page_scenes import NOW, Scene


def _bridge_state() -> BridgeState:
    """Return a swarm with an alias that is behind and a hand-made one; `other` has none."""
    scene = Scene()
    scene.kv("db", "api", current=2)
    scene.kv("other", "api")
    for name, file, version_id in (("db", "", "id-db_v1"), ("by-hand", "key", None)):
        labels = alias_labels("production", "db", file, version_id)
        scene.docker.append(DockerSecret(f"id-{name}", name, NOW - 60, labels))
    return scene.bridge_state()


def test_the_json_status_has_the_aliases_of_each_secret() -> None:
    secrets = json.loads(probes.status(_bridge_state()).body)["secrets"]
    assert {secret["name"]: secret["aliases"] for secret in secrets} == {
        "db": [
            {"name": "by-hand", "file": "key", "version": None, "services": []},
            {"name": "db", "file": None, "version": 1, "services": []},
        ],
        "other": [],
    }


def test_the_status_of_one_secret_lists_its_aliases() -> None:
    report, output = _bridge_state().last_report, StringIO()
    assert report
    assert report.plan
    assert report.world
    (condition,) = (candidate for candidate in report.plan.conditions if candidate.name == "db")
    print_secret_details(condition, report.world.swarm, "production", Console(file=output), NOW)
    assert "db holds v1" in output.getvalue()
    assert "by-hand holds no known version" in output.getvalue()


def test_the_page_lists_aliases_only_where_there_are_any() -> None:
    page = status_page(_bridge_state()).body.decode()
    assert "<code>db</code> holds v1" in page
    assert page.count("<h3>Aliases</h3>") == 1
