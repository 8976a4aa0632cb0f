"""An overview is short, details have one step to a line, and no line forecasts the wrong thing."""

import io
from dataclasses import replace

import pytest
from rich.console import Console

from bridge.cli.wait.follow import closing_lines
from bridge.decide.services.unstarted import (
    EXIT_WITHIN_MONITOR_MESSAGE,
    STEPS_AFTER_SHORT_RUN,
    steps_for_blocked_rollout,
)
from bridge.model.cycle.actions import MintGeneration
from bridge.model.cycle.conditions import ServiceCondition
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import BlockedRollout
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.labels import BLOCKED, GOOD
from bridge.model.versions.outcome import Version
from bridge.report.next_step import step_sentences
from bridge.report.status.messages import detail_lines
from bridge.report.status.table import print_status
from bridge.report.vault_status.advice import VaultUserAdviser
from bridge.report.vault_status.verdict import WaitGoal
from tests.support.builders import (
    NOW,
    actions_of,
    created,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    plan_of,
    secret_of,
    service_of,
    world_of,
)
from tests.support.status_documents import build_status_documents
from tests.unit.decide.credentials.certificate_scenes import ISSUER, REVOKES, certificate
from tests.unit.decide.rollout.job_scenes import MIGRATE, at_zero
from tests.unit.report.row_scenes import held
from tests.unit.report.wait_scenes import BAKED, FAILED, status_of, swarm, verdict_of

API = service_of("api", "db_v1")


def below_the_table(conditions, holds=()):
    out = io.StringIO()
    print_status(conditions, Console(file=out, soft_wrap=True), NOW, holds=holds)
    return out.getvalue().partition("\n\n")[2].splitlines()


def test_the_overview_has_the_first_step_and_the_details_have_each_on_a_line():
    condition = replace(held(Reason.DRIFTED), message="somebody moved it")
    first, *others = step_sentences(condition)
    _, step = below_the_table([condition])
    assert first in step
    assert others[0] not in step
    assert "`vault-bridge status db`" in step
    assert [line.strip() for line in detail_lines(condition, ())][2:] == others


def test_a_healthy_rotation_has_one_line_and_a_problem_beside_it_another():
    def service(name, state, reason):
        return ServiceCondition(name=name, version=1, state=state, reason=reason, message=name)

    services = (
        service("a", State.ROLLING, Reason.BAKING),
        service("b", State.ROLLING, Reason.ROLLING),
        service("c", State.ROLLING, Reason.WAITING_FOR_WAVE),
    )
    condition = replace(held(Reason.ROLLING), state=State.ROLLING, services=services)
    assert len(below_the_table([condition])) == 1
    unhealthy = service("d", State.SYNCED, Reason.SERVICE_UNHEALTHY)
    _, problem = below_the_table([replace(condition, services=(*services, unhealthy))])
    assert Reason.SERVICE_UNHEALTHY in problem


def test_wait_prints_one_step_to_a_line():
    status = status_of(swarm(BAKED, FAILED, on=1))
    goal = WaitGoal(status.source, Version(2, created(2)), Version(2, created(2)))
    verdict = verdict_of(status, goal.wanted, goal.current)
    lines = list(closing_lines(goal, {("paris", "db"): verdict}))
    (write,) = (line for line in lines if "vault kv patch" in line)
    (retry,) = (line for line in lines if "vault-bridge retry" in line)
    assert write != retry


def test_a_credential_that_is_being_replaced_is_not_called_rolled_out():
    desired = desired_of(secrets=[leased("api", rotate_every=50.0)])
    world = leased_world([generation_secret(1)], [API])
    plan = plan_of(desired, world)
    assert actions_of(plan, MintGeneration)
    summary = build_status_documents(desired, world, plan).documents["secrets/db"].summary
    assert summary.startswith("v1 is in use; a new credential")


def test_the_next_step_of_a_new_certificate_comes_before_its_expiry():
    new = certificate(2, 0)
    new = replace(new, labels={key: value for key, value in new.labels.items() if key != GOOD})
    world = leased_world([certificate(1, 21), new], [API], lives={REVOKES: ISSUER})
    (condition,) = plan_of(desired_of(secrets=[leased("api", role=REVOKES)]), world).conditions
    newest = condition.leases[-1]
    assert NOW < newest.next_at < newest.expires


@pytest.mark.parametrize(("stack", "is_needed"), [("shop", False), ("", True)])
def test_a_job_that_the_next_deploy_runs_needs_no_step(stack, is_needed):
    condition = at_zero(MIGRATE, stack=stack, scales_to_zero=True)
    advice = VaultUserAdviser(condition).advice(awaited=[condition.services[0].steps])
    assert "docker service scale" in advice.to_do
    assert bool(advice.next_step) == is_needed


@pytest.mark.parametrize("short_run", [True, False])
def test_the_steps_after_a_short_run_follow_from_the_mark_and_not_its_text(short_run):
    mark = BlockedRollout(
        reason=Reason.CANNOT_START,
        why=EXIT_WITHIN_MONITOR_MESSAGE,
        at=timestamp(NOW),
        short_run=short_run,
    )
    secret = secret_of(1, labels={BLOCKED + API.id: mark.write()})
    versions = world_of(document(1), [secret], [API]).swarm.versions
    assert (
        steps_for_blocked_rollout(API, versions, mark.why) == STEPS_AFTER_SHORT_RUN
    ) == short_run


def test_the_next_read_of_a_sealed_vault_is_shown_but_changes_no_message():
    sealed = Unreadable(Reason.VAULT_UNREACHABLE, "Vault is sealed", everywhere=True)
    world = world_of(sealed, [secret_of(1)], [API])
    plan = plan_of(desired_of("api"), replace(world, vault=replace(world.vault, next_read=NOW + 7)))
    assert timestamp(NOW + 7) not in plan.conditions[0].message
    assert timestamp(NOW + 7) in below_the_table(plan.conditions, plan.holds)[-1]
