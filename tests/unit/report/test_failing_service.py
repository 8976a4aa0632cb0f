"""Every output shows that a service is down, even while its state shows the update that is due."""

import io
import json

import pytest
from rich.console import Console

from bridge.errors import Exit
from bridge.model.reasons import Reason, State
from bridge.report.http.probes import readyz
from bridge.report.page.render import status_page
from bridge.report.status.exits import exit_code
from bridge.report.status.table import print_status, status_json
from bridge.report.vault_status.inventory import row_exit_code
from tests.model.harness.status import Status
from tests.support.quick_service import QuickService


@pytest.fixture(scope="module", params=["update due", "update sent", "ordinary update"])
def scene(request):
    """A service at 0/1, whose state is ``Rolling``."""
    scene = QuickService()
    scene.is_down = request.param != "ordinary update"
    scene.swarm.slow.add("api")
    if scene.is_down:
        scene.swarm.rejected.add("p1")
        scene.seconds_pass(2)
    scene.vault.write("db", "p2")
    version = 1 if request.param == "update due" else 2

    def is_reached():
        (api,) = scene.db.services
        return (api.state, api.version, api.tasks) == (State.ROLLING, version, (0, 1))

    scene.until(is_reached)
    return scene


def test_exit_code(scene):
    assert exit_code(scene.plan) == (Exit.HELD if scene.is_down else Exit.DONE)


def test_table(scene):
    printed = io.StringIO()
    print_status(scene.plan.conditions, Console(file=printed, width=200), scene.clock())
    assert ("Rolling, failing" in printed.getvalue()) == scene.is_down
    assert ("(ServiceUnhealthy)" in printed.getvalue()) == scene.is_down


def test_json(scene):
    (db,) = status_json(scene.plan.conditions)["secrets"]
    failure = db["services"][0]["failure"]
    if scene.is_down:
        assert (db["failing"], failure["reason"]) == (["api"], Reason.SERVICE_UNHEALTHY)
    else:
        assert (db["failing"], failure) == ([], None)


def test_readiness(scene):
    assert json.loads(readyz(scene.served).body)["ready"] != scene.is_down


def test_list(scene):
    row = Status(scene.desired, scene.former, scene.plan).rows["db"]
    assert row_exit_code(row) == (Exit.HELD if scene.is_down else Exit.DONE)
    assert ("api is failing" in row.summary) == scene.is_down


def test_metrics(scene):
    assert bool(scene.series("service_failing")) == scene.is_down


def test_page(scene):
    page = status_page(scene.served).body.decode()
    assert ("The secret needs attention" in page) == scene.is_down
    assert ('<b class="low">0/1' in page) == scene.is_down
