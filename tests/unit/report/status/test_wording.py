"""Messages say the outcome and the cause; the engine's own text is under `status NAME` only."""

import io
from dataclasses import replace

import pytest
from rich.console import Console

from bridge.model.cycle.conditions import LeaseCondition, ServiceCondition
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.text.times import timestamp
from bridge.report.status.messages import message_and_step_lines
from bridge.report.status.one_secret import print_secret_details
from bridge.report.status.table import lease_lines, state_cell
from tests.support.builders import (
    NOW,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    task_of,
    world_of,
)

WHY = "its health check failed (exit 137)"
WEB = service_of("web", "db_v1")


def after_failure(tasks=None, marked="id-web", why=WHY):
    mark = Quarantine(QuarantineCause.FAILURE, timestamp(NOW - 60), why).write()
    secrets = [secret_of(1), secret_of(2, labels={quarantine_label_name(marked): mark})]
    world = world_of(document(2), secrets, [WEB], tasks)
    (condition,) = plan_of(desired_of("web"), world).conditions
    return condition, world.swarm


def test_a_failure_reads_as_outcome_cause_and_next_step():
    condition, _ = after_failure()
    sentence = "v2 failed on web: its health check failed (exit 137). The service is back on v1."
    assert condition.message == sentence
    line, to_do = message_and_step_lines(condition)
    assert line == f"db: {sentence} (RollFailed)"
    assert "`vault-bridge retry db`" in to_do


@pytest.mark.parametrize(
    ("scene", "ending"),
    [
        ({"tasks": [task_of(WEB, "db_v2")]}, "The service is not yet back on v1."),
        ({"tasks": []}, "The service is back on v1, but not all its tasks are up."),
        ({"marked": ""}, "v2 failed: its health check failed (exit 137). The service is on v1."),
    ],
)
def test_a_service_is_called_back_only_once_it_is(scene, ending):
    condition, _ = after_failure(**scene)
    assert condition.message.endswith(ending)


def test_the_label_of_an_earlier_release_is_quoted_as_it_is():
    why = "Swarm rolled the service back (rollback completed); a task reported: protocol v1"
    assert why in after_failure(why=why)[0].message


def test_status_of_one_secret_has_the_engines_text():
    error = "task: non-zero exit (9)"
    ended = task_of(WEB, "db_v1", number=2, state="failed", desired_state="shutdown", error=error)
    condition, swarm = after_failure(tasks=[task_of(WEB, "db_v1"), ended])
    out = io.StringIO()
    print_secret_details(condition, swarm, "default", Console(file=out), NOW)
    assert WHY in out.getvalue()
    assert error in out.getvalue()


def test_an_unhealthy_service_is_not_shown_as_synced():
    service = ServiceCondition(
        name="web", version=1, state=State.SYNCED, reason=Reason.SERVICE_UNHEALTHY
    )
    assert state_cell(service).plain == "Unhealthy"


def test_a_line_names_one_expiry_and_that_is_the_earliest():
    lease = LeaseCondition(
        version=1,
        lease_expires_at=NOW + 1800,
        custody_expires_at=NOW + 600,
        max_expiry=NOW + 9 * 3600,
        next="a new credential is issued",
        next_at=NOW + 6 * 3600,
        because=f"it expires at {timestamp(NOW + 9 * 3600)}",
        by_expiry=True,
    )
    condition = replace(after_failure()[0], leases=(lease,))
    (line,) = lease_lines(condition, NOW)
    assert line.count("expires") == 1
    assert "expires in 10m" in line
    _, maximum, custody = lease_lines(condition, NOW, limits=True)
    assert maximum.endswith("maximum TTL in 9h")
    assert custody.endswith("custody token expires in 10m")


def test_a_retired_lease_asks_for_no_renewal():
    lease = LeaseCondition(
        version=1,
        lease_expires_at=NOW + 11,
        custody_expires_at=NOW + 600,
        max_expiry=NOW + 3600,
        next="its credential expires",
        next_at=NOW + 11,
        retiring=True,
    )
    (line,) = lease_lines(replace(after_failure()[0], leases=(lease,)), NOW, limits=True)
    assert "ends in 11s as planned" in line
    assert "renewed" not in line
