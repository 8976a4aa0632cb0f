"""The finding that a status shows follows from the table, and the others are not lost."""

import io
from dataclasses import replace
from itertools import combinations

import pytest
from rich.console import Console

from bridge.decide.cycle import decide_with_steps
from bridge.model.cycle.findings import StatusFinding, outranked_findings, top_ranked
from bridge.model.cycle.memory import Memory, PendingConfirmation
from bridge.model.cycle.ranks import Rank
from bridge.model.reasons import Reason, State
from bridge.model.stored.requests import Pause
from bridge.model.swarm.service import UpdateState
from bridge.model.versions.documents import Unreadable
from bridge.report.status.exits import exit_code
from bridge.report.status.one_secret import print_secret_details
from tests.support.builders import (
    NOW,
    desired_of,
    document,
    plan_of,
    secret_of,
    wanted,
    world_of,
)
from tests.unit.decide.rollout.crash_scenes import API, GOOD, RUNNING, ended

WORST_FIRST = [
    Reason.SERVICE_UNHEALTHY,
    Reason.PERMISSION_DENIED,
    Reason.SERVICE_MISSING,
    Reason.PAUSED,
    Reason.STATE_LOST,
    Reason.OVERDUE,
]


def decided_with(*problems):
    """Return the decision on a secret that has all these problems at once."""
    secret = wanted("db", "api", *(["gone"] if Reason.SERVICE_MISSING in problems else []))
    if Reason.OVERDUE in problems:
        secret = replace(secret, max_age=1.0)
    tasks = list(RUNNING)
    if Reason.SERVICE_UNHEALTHY in problems:
        tasks += [ended(3, ago=90), ended(4, ago=30)]
    answer = document(2)
    if Reason.PERMISSION_DENIED in problems:
        answer = Unreadable(Reason.PERMISSION_DENIED, "denied")
    pauses = {"db": Pause(at="2026-11-04T00:00:00Z", why="")} if Reason.PAUSED in problems else {}
    world = world_of(
        answer,
        [secret_of(2, labels=GOOD)],
        [API],
        tasks,
        pauses=pauses,
        has_state=Reason.STATE_LOST not in problems,
    )
    memory = Memory(
        pending_confirmations={"db": PendingConfirmation(Reason.PERMISSION_DENIED, NOW - 60)}
    )
    return decide_with_steps(desired_of(secrets=[secret]), world, memory, NOW)


@pytest.mark.parametrize(("worse", "other"), list(combinations(WORST_FIRST, 2)))
def test_the_worse_problem_leads_and_status_prints_both(worse, other):
    decided = decided_with(worse, other)
    (condition,) = decided.plan.conditions
    assert condition.reason == worse
    out = io.StringIO()
    console = Console(file=out, width=300)
    print_secret_details(
        condition, decided.context.swarm, "default", console, NOW, holds=decided.plan.holds
    )
    assert [out.getvalue().count(f"({reason})") for reason in (worse, other)] == [1, 1]


def test_the_order_of_the_steps_does_not_matter():
    findings = [
        StatusFinding(rank=rank, secret="db", state=State.HELD, reason=Reason.PAUSED, message="x")
        for rank in Rank
    ]
    for reported in (findings, findings[::-1]):
        assert [
            top_ranked(reported),
            *outranked_findings(reported, top_ranked(reported)),
        ] == findings


@pytest.mark.parametrize(
    ("update_age", "crash_age", "tasks_up", "is_reported"),
    [(100, 5, 2, True), (100, 70, 1, True), (100, 70, 2, False), (15, 5, 1, False)],
    ids=["between crashes", "still down", "recovered", "verdict may come"],
)
def test_crashes_during_an_update_are_not_exit_0(update_age, crash_age, tasks_up, is_reported):
    api = replace(API, update=UpdateState.UPDATING, update_started=NOW - update_age)
    tasks = [*RUNNING[:tasks_up], ended(3, ago=crash_age + 5), ended(4, ago=crash_age)]
    world = world_of(document(2), [secret_of(2, labels=GOOD)], [api], tasks)
    assert bool(exit_code(plan_of(desired_of("api"), world))) is is_reported
