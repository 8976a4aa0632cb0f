"""A plan that would update more than ``max_services`` services waits for approval."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

import pytest

from bridge.model.configuration.desired import Desired
from bridge.model.cycle.actions import NoteState, RollService
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.leased import Gone
from bridge.model.stored.requests import APPROVED, Approval
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.labels import ROLL, read_labels_with_prefix
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    NOW,
    created,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    plan_of,
    secret_of,
    seen,
    service_of,
    wanted,
    world_of,
)
from tests.support.rollout_rules import serial_rollout

NAMES = ("a", "b", "c")
SECRETS = [secret_of(1, labels={"vault-bridge.good": "t"}), secret_of(2)]


def _limited(most: int, desired: Desired = desired_of(*NAMES)) -> Desired:
    return replace(desired, max_services=most)


def _plan(
    most: int, *more: Service, secrets: Iterable[DockerSecret] = SECRETS, **swarm: Any
) -> Plan:
    services = [service_of(name, "db_v1") for name in NAMES]
    world = world_of(document(2), secrets, [*services, *more], **swarm)
    return plan_of(_limited(most), world)


def _rolled(plan: Plan) -> list[str]:
    return [a.service_name for c in plan.chains for a in c if isinstance(a, RollService)]


def _reasons(plan: Plan) -> set[Reason]:
    return {hold.reason for hold in plan.holds}


def test_all_services_are_held_above_the_limit() -> None:
    plan = _plan(2)
    assert _rolled(plan) == []
    assert [hold.reason for hold in plan.holds] == [Reason.NEEDS_APPROVAL] * 3
    assert "3 services" in plan.holds[0].message


def test_rollout_at_the_limit_needs_no_approval() -> None:
    plan = _plan(3)
    assert _rolled(plan) == ["a"]
    assert Reason.NEEDS_APPROVAL not in _reasons(plan)


def test_jobs_do_not_count_as_they_are_never_rolled() -> None:
    job = service_of("job", "db_v1", runs_once=True)
    assert _rolled(_plan(3, job)) == ["a"]


def test_service_with_an_inconsistent_read_still_counts() -> None:
    """Otherwise a plan would slip through while services are being written."""
    inconsistent = service_of("d", "db_v1", is_inconsistent=True)
    assert _rolled(_plan(3, inconsistent)) == []


def test_an_approval_lets_its_version_through_and_no_other() -> None:
    right = {"db": Approval(version=2, created=created(2), at="t")}
    assert _rolled(_plan(2, approvals=right)) == ["a"]
    for wrong in (
        Approval(version=1, created=created(1), at="t"),
        Approval(version=2, created=created(1), at="t"),
    ):
        plan = _plan(2, approvals={"db": wrong})
        assert _rolled(plan) == []
        assert Reason.NEEDS_APPROVAL in _reasons(plan)


def test_rollout_that_has_begun_is_not_stopped_half_way() -> None:
    """Neither the number of remaining services nor other changes matter."""
    done = {f"{ROLL}id-z": '{"at": "t", "done": "t"}'}
    begun = [SECRETS[0], secret_of(2, labels=done)]
    assert _rolled(_plan(2, service_of("z", "db_v2"), secrets=begun)) == ["a"]


def test_nothing_waits_for_the_turn_of_a_try_that_needs_approval() -> None:
    suspect = {"vault-bridge.aside.id-a": '{"by": "suspect", "at": "t", "why": "w"}'}
    plan = _plan(2, secrets=[SECRETS[0], secret_of(2, labels=suspect)])
    assert [hold.reason for hold in plan.holds] == [Reason.NEEDS_APPROVAL] * 3


def test_rollbacks_need_no_approval() -> None:
    failed = {
        f"vault-bridge.aside.id-{name}": '{"by": "operator", "at": "t", "why": "w"}'
        for name in NAMES
    }
    secrets = [SECRETS[0], secret_of(2, labels=failed)]
    services = [service_of(name, "db_v2") for name in NAMES]
    plan = plan_of(_limited(2), world_of(document(2), secrets, services))
    assert _rolled(plan) == ["a"]


def test_services_of_different_secrets_are_counted_together() -> None:
    """An approval covers only its own secret."""
    names = [wanted(f"s{n}", f"svc{n}") for n in range(3)]
    versions = [secret_of(1, name=f"s{n}") for n in range(3)]
    services = [service_of(f"svc{n}") for n in range(3)]
    desired = _limited(2, desired_of(secrets=names))
    world = world_of(document(1), versions, services)
    assert _rolled(plan_of(desired, world)) == []
    view: SwarmView = replace(
        world.swarm, approvals={"s1": Approval(version=1, created=created(1), at="t")}
    )
    assert len(_rolled(plan_of(desired, replace(world, swarm=view)))) == 1


@pytest.mark.parametrize(
    ("labels", "over"), [({}, False), ({"vault-bridge.good": "t"}, True)], ids=["needed", "good"]
)
def test_approval_is_removed_once_its_version_is_good_or_superseded(
    labels: dict[str, str], over: bool
) -> None:
    secrets = [SECRETS[0], secret_of(2, labels=labels)]
    plan = _plan(
        2, secrets=secrets, approvals={"db": Approval(version=2, created=created(2), at="t")}
    )
    notes = [a for c in plan.chains for a in c if isinstance(a, NoteState)]
    assert [list(note.drop) for note in notes] == ([["vault-bridge.approved.db"]] if over else [])
    older = _plan(9, approvals={"db": Approval(version=1, created=created(1), at="t")})
    assert [a for c in older.chains for a in c if isinstance(a, NoteState)]


def test_a_damaged_approval_approves_nothing() -> None:
    assert read_labels_with_prefix({"vault-bridge.approved.db": "{"}, APPROVED, Approval.read) == {}
    approval = Approval(version=2, created=created(2), at="t", why="why")
    assert read_labels_with_prefix(
        {"vault-bridge.approved.db": approval.write()}, APPROVED, Approval.read
    ) == {"db": approval}


def test_approved_secret_is_rolled_while_another_is_held() -> None:
    """This also holds within one service."""
    other = KvPath("", "secret", "apps/other")
    secrets = [wanted("db", *NAMES), wanted("other", "a", path=other)]
    mirrored = [*SECRETS, *(secret_of(n, name="other", path=other) for n in (1, 2))]
    services = [service_of("a", "db_v1", "other_v1"), *(service_of(n, "db_v1") for n in "bc")]
    approvals = {"other": Approval(version=2, created=created(2), at="t")}
    world = world_of(
        {secret.source: document(2) for secret in secrets}, mirrored, services, approvals=approvals
    )
    plan = plan_of(_limited(1, desired_of(secrets=secrets)), world)
    (roll,) = [a for c in plan.chains for a in c if isinstance(a, RollService)]
    assert (roll.service_name, [swap.secret for swap in roll.swaps]) == ("a", ["other"])
    assert {h.service for h in plan.holds if h.reason == Reason.NEEDS_APPROVAL} == set(NAMES)


def test_leaving_a_revoked_credential_needs_no_approval() -> None:
    secrets = [generation_secret(1), generation_secret(2, good=False)]
    services = [service_of(name, "db_v1") for name in NAMES]
    desired = desired_of(secrets=[leased(*NAMES)], rollout=serial_rollout(bake=2.0))
    for view, held in ((seen(), True), (seen(Gone(), Gone()), False)):
        world = leased_world(secrets, services, {"db_v1": view})
        memory = Memory(vanished={"id-db_v1": NOW - 5})
        plan = plan_of(_limited(1, desired), world, memory)
        assert (Reason.NEEDS_APPROVAL in _reasons(plan)) == held
        assert (_rolled(plan) == []) == held
