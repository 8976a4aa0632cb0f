"""Services that fail on a version after their bake, before the version is good."""

from dataclasses import replace
from typing import Any

import pytest

from bridge.model.cycle.actions import Annotate, MintGeneration
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason, State
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.swarm.service import START_FAILED, Service, Task, UpdateState
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import GOOD
from tests.support.builders import (
    NOW,
    actions_of,
    desired_of,
    document,
    generation_secret,
    lease_steps,
    leased,
    leased_world,
    plan_of,
    secret_of,
    service_of,
    shown,
    task_of,
    world_of,
)
from tests.unit.decide.rollout.rollout_scenes import rolls
from tests.unit.decide.versions.failing_scenes import API, DONE, ended

WEB = service_of("web", "db_v2")


def now(**more: Any) -> Task:
    """Return the latest task of ``api``, which runs unless it is said not to."""
    return task_of(API, "db_v2", slot=1, state_at=NOW - 4, **more)


def plan_for(*tasks: Task, api: Service = API, **more: Any) -> Plan:
    """Plan where ``web`` has just baked too."""
    new = generation_secret(2, good=False, labels=DONE)
    of_web = task_of(WEB, "db_v2", slot=1)
    world = leased_world([generation_secret(1), new], [api, WEB], tasks=[of_web, *tasks], **more)
    return plan_of(desired_of(secrets=[leased("api", "web")]), world)


def is_good(plan: Plan) -> bool:
    """Return whether a plan marks a version good."""
    return any(GOOD in note.put for note in actions_of(plan, Annotate))


@pytest.mark.parametrize(
    "tasks",
    [
        [ended(60), ended(20), now()],
        [ended(60), ended(20)],
        [ended(800)],
        [ended(20), now(state="ready")],
    ],
    ids=["up between two crashes", "down", "given up long ago", "about to be started again"],
)
def test_former_version_stays_valid_while_a_service_fails(tasks: list[Task]) -> None:
    plan = plan_for(*tasks)
    assert not is_good(plan)
    assert not lease_steps(plan)
    (secret,) = plan.conditions
    assert (secret.state, secret.reason) == (State.DEGRADED, Reason.SERVICE_UNHEALTHY)
    assert "`vault-bridge rollback db`" in shown(plan)


@pytest.mark.parametrize(
    "tasks",
    [
        [now()],
        [ended(20), now()],
        [ended(800), ended(700), now()],
        [ended(1000), ended(950), now()],
        [ended(20), now(state="pending", error="no suitable node")],
        [ended(20, lost=True), now(state="pending", error="no suitable node")],
        [ended(20, state="shutdown"), now(state="pending", error="no suitable node")],
        [ended(60, state="rejected"), ended(20, error=START_FAILED)],
    ],
    ids=[
        "well",
        "failed once",
        "has recovered",
        "failed before it baked",
        "no node takes the next one",
        "its node is down",
        "its node is drained",
        "cannot be started",
    ],
)
def test_version_becomes_good_without_evidence_of_a_crash_loop(tasks: list[Task]) -> None:
    assert is_good(plan_for(*tasks))


@pytest.mark.parametrize("update", UpdateState)
def test_an_update_repairs_nothing_before_it_has_finished(update: UpdateState) -> None:
    api = replace(API, update=update, update_started=NOW - 10)
    assert is_good(plan_for(ended(60), ended(20), now(), api=api)) == update.endswith("completed")


def test_a_service_that_fails_keeps_no_newer_version_away() -> None:
    """Neither a version from Vault nor a requested credential: either may be the cure."""
    crashes = [ended(60), ended(20)]
    request = OperatorRequest(do=RequestCommand.ROTATE, at=timestamp(NOW - 1), to=2)
    (made,) = actions_of(plan_for(*crashes, operator_requests={"db": request}), MintGeneration)
    assert made.version == 3
    secrets = [secret_of(1), secret_of(2, labels=DONE), secret_of(3)]
    world = world_of(document(3), secrets, [API, WEB], [task_of(WEB, "db_v2"), *crashes])
    assert rolls(plan_of(desired_of("api", "web"), world)) == ["api"]


@pytest.mark.parametrize("fails", [True, False])
def test_a_credential_is_replaced_that_a_service_was_deployed_with_and_fails_on(
    fails: bool,
) -> None:
    secrets = [generation_secret(1), generation_secret(2, good=False)]
    tasks = [ended(60), ended(20), now()] if fails else [now()]
    request = OperatorRequest(do=RequestCommand.ROTATE, at=timestamp(NOW - 1), to=2)
    world = leased_world(secrets, [API], tasks=tasks, operator_requests={"db": request})
    plan = plan_of(desired_of(secrets=[leased("api")]), world)
    assert bool(actions_of(plan, MintGeneration)) == fails
