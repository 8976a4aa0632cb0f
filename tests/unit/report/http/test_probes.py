"""A bridge is ready if it can rotate and its rotations do not fail."""

import json
from dataclasses import replace
from typing import Any

import pytest

from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.plan import CycleReport
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.reporting.vitals import STUCK_AFTER_SECONDS, HeartbeatRecord
from bridge.model.stored.audit_head import AuditHead
from bridge.model.stored.refusals import ContentVerdict
from bridge.model.vault.view import NOT_READ_YET
from bridge.model.versions.documents import Unreadable
from bridge.report.http.answers import BridgeState
from bridge.report.http.probes import HARMLESS_HOLD_REASONS, livez, readyz, status
from tests.support.builders import (
    NOW,
    desired_of,
    document,
    identity,
    plan_of,
    secret_of,
    service_of,
    wanted,
    world_of,
)
from tests.unit.report.metrics.exporter_settings import SETTINGS

SHAPE = wanted("db").content.shape
AWAY = Unreadable(Reason.VAULT_UNREACHABLE, "Vault is sealed", everywhere=True)
WORLD = world_of(document(1), [secret_of(1)], [service_of("api", "db_v1")])


def _bridge_state(world: World = WORLD, *holds: Hold) -> BridgeState:
    plan = plan_of(desired_of("api"), world)
    plan = replace(plan, holds=(*plan.holds, *holds))
    report = CycleReport(at=NOW, took=0.1, world=world, plan=plan)
    return BridgeState(
        now=NOW,
        desired=desired_of("api"),
        settings=SETTINGS,
        vitals=HeartbeatRecord(at=0.0, cycles=1),
        age=1.0,
        report=report,
        last_report=report,
    )


def _readiness(bridge_state: BridgeState) -> dict[str, Any]:
    answer = readyz(bridge_state)
    readiness: dict[str, Any] = json.loads(answer.body)
    assert readiness["ready"] == (answer.status == 200) == (not readiness["reasons"])
    return readiness


def test_a_bridge_that_rotates_is_ready() -> None:
    assert _readiness(_bridge_state()) == {
        "ready": True,
        "role": "leads",
        "reasons": [],
        "notes": [],
    }


def test_a_bridge_that_lost_the_lease_to_nobody_yet_does_not_lead() -> None:
    bridge_state = replace(_bridge_state(), report=CycleReport(at=NOW, took=0.1), last_report=None)
    assert _readiness(bridge_state)["role"] == "stands by"
    assert json.loads(status(bridge_state).body)["message"] == "this bridge stands by"


def test_unreachable_vault_is_a_note_and_unread_vault_is_not_ready() -> None:
    """Neither a restart nor another bridge brings it back."""
    away = _readiness(_bridge_state(world_of(AWAY)))
    assert away["ready"]
    assert away["notes"] == ["Vault cannot be used: Vault is sealed"]
    never = _readiness(_bridge_state(world_of(NOT_READ_YET)))
    assert never["reasons"] == ["Vault has not been asked yet"]


@pytest.mark.parametrize("reason", Reason)
@pytest.mark.parametrize("waits", [False, True])
def test_only_holds_that_need_an_operator_make_a_bridge_unready(
    reason: Reason, *, waits: bool
) -> None:
    hold = Hold(secret="db", service="api", reason=reason, message="why", waits=waits)
    readiness = _readiness(_bridge_state(WORLD, hold))
    fine = waits or reason in HARMLESS_HOLD_REASONS
    assert readiness["reasons"] == ([] if fine else [f"db on api: why ({reason})"])


def test_a_version_without_the_field_makes_a_bridge_unready() -> None:
    """As in `status`: the secret is held until a person acts."""
    refused = ContentVerdict(identity(2), SHAPE, Reason.FIELD_MISSING, "it has no field password")
    world = world_of(
        document(2), [secret_of(1)], [service_of("api", "db_v1")], verdicts={"db": refused}
    )
    (why,) = _readiness(_bridge_state(world))["reasons"]
    assert "FieldMissing" in why


def test_bridge_held_by_unwritable_evidence_is_not_ready() -> None:
    services = [service_of("api", "db_v1")]
    for holds in (True, False):
        head = AuditHead(seq=1, error="no space", holds=holds)
        world = world_of(document(1), [secret_of(1)], services, audit=head)
        reasons = ["all secrets: no space (AuditUnwritable)"] if holds else []
        assert _readiness(_bridge_state(world))["reasons"] == reasons


def test_a_bridge_that_is_stuck_is_neither_alive_nor_ready() -> None:
    stuck = replace(_bridge_state(), age=STUCK_AFTER_SECONDS + 1)
    assert livez(stuck).status == 503
    assert "stuck" in _readiness(stuck)["reasons"][0]
    assert livez(_bridge_state()).status == 200
