"""``status --json`` names the phase of each service's rollout."""

from bridge.report.status.table import status_json
from tests.support.builders import desired_of, document, plan_of, service_of, world_of
from tests.unit.report.terminal.progress_scenes import OLD, rolling


def phases(plan):
    (secret,) = status_json(plan.conditions)["secrets"]
    return {service["name"]: service["phase"] for service in secret["services"]}


def test_a_service_whose_tasks_are_replaced_is_progressing():
    assert phases(rolling().plan) == {"api": "Progressing"}


def test_a_service_at_rest_is_idle_and_a_missing_one_has_no_phase():
    world = world_of(document(1), [OLD], [service_of("api", "db_v1")])
    assert phases(plan_of(desired_of("api", "gone"), world)) == {"api": "Idle", "gone": None}
