"""Each action becomes a record that names its subject, and contains nothing secret."""

import json
from itertools import pairwise
from typing import Any

import pytest

from bridge.evidence.records import (
    RecordAuthor,
    is_outcome_recorded_as_evidence,
    new_request_records,
    records_of_outcome,
)
from bridge.model.cycle.actions import (
    Action,
    Annotate,
    CredentialStep,
    NoteState,
    RollService,
    TendGeneration,
    WakeUpdater,
)
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.marks import Quarantine, QuarantineCause
from bridge.model.stored.requests import (
    Approval,
    FileFieldsRequest,
    OperatorRequest,
    Pause,
    RequestCommand,
)
from bridge.model.swarm.spec import Swap
from bridge.model.versions.labels import GOOD
from tests.support.builders import (
    NOW,
    ROLE,
    document,
    generation_secret,
    identity,
    leased_world,
    second_generation_action,
    secret_of,
    service_of,
    world_of,
)

AUTHOR = RecordAuthor("default", "manager-1")
NOTE: dict[str, Any] = {
    "secret": "db",
    "secret_id": "id-db_v2",
    "docker_name": "db_v2",
    "why": "w",
}
ROLL: dict[str, Any] = {
    "service_id": "id-api",
    "service_name": "api",
    "template": "t",
    "why": "w",
}


def _records(action: Action, world: World, result: Result = Result.DONE) -> list[dict[str, Any]]:
    return list(records_of_outcome(Outcome(action, result), AUTHOR, world, NOW))


def _swap(secret: str = "db", to: int = 2, left: int = 1) -> Swap:
    return Swap(
        secret=secret,
        to_id=f"id-{secret}_v{to}",
        to_name=f"{secret}_v{to}",
        from_name=f"{secret}_v{left}",
        replaces=frozenset({f"id-{secret}_v{left}"}),
    )


def _world(**more: Any) -> World:
    secrets = [secret_of(1), secret_of(2), secret_of(1, name="key")]
    secrets += [secret_of(2, name="key")]
    return world_of(document(2), secrets, [service_of("api", "db_v1", desired_tasks=2)], **more)


def test_a_roll_has_a_record_for_each_secret_with_versions_as_numbers() -> None:
    roll = RollService(**ROLL, swaps=(_swap(), _swap("key")), reason=Reason.NEW_VERSION)
    first, second = _records(roll, _world())
    assert (first["act"], first["secret"], first["former"], first["version"]) == (
        "rolling",
        "db",
        1,
        2,
    )
    assert first["asked_by"]["kind"] == "vault"
    assert first["tasks"] == [{"service": "api", "node": "", "version": 1, "tasks": 2}]
    assert second["secret"] == "key"
    assert first["rotation"].startswith("db@2-")


def test_rollback_belongs_to_the_version_that_it_leaves() -> None:
    roll = RollService(**ROLL, swaps=(_swap(to=1, left=2),), reason=Reason.GOING_BACK)
    (record,) = _records(roll, _world())
    assert (record["act"], record["former"], record["version"]) == ("rolling_back", 2, 1)
    assert record["rotation"].startswith("db@2-")
    assert record["asked_by"] == {"kind": "bridge"}


def test_requested_rollback_names_the_operator() -> None:
    quarantine = Quarantine(
        QuarantineCause.OPERATOR, "t", "an operator rolled back: it leaked"
    ).write()
    secrets = [secret_of(1), secret_of(2, labels={"vault-bridge.aside": quarantine})]
    world = world_of(document(2), secrets, [service_of("api", "db_v2")])
    roll = RollService(**ROLL, swaps=(_swap(to=1, left=2),), reason=Reason.GOING_BACK)
    (record,) = _records(roll, world)
    assert record["asked_by"]["reason"] == "an operator rolled back: it leaked"


def _request_label(do: RequestCommand, **more: Any) -> dict[str, str]:
    return {"vault-bridge.asked": OperatorRequest(do=do, at="t", by="alice@desk", **more).write()}


def test_a_rollback_names_the_account_through_to_its_rolls() -> None:
    quarantine = Quarantine(
        QuarantineCause.OPERATOR, "t", "an operator rolled back: it leaked"
    ).write()
    labels = {
        "vault-bridge.aside": quarantine,
        **_request_label(RequestCommand.ROLLBACK, why="it leaked", to=1),
    }
    world = world_of(
        document(2), [secret_of(1), secret_of(2, labels=labels)], [service_of("api", "db_v2")]
    )
    roll = RollService(**ROLL, swaps=(_swap(to=1, left=2),), reason=Reason.GOING_BACK)
    (record,) = _records(roll, world)
    by = {"command": "rollback", "name": "alice@desk", "reason": "it leaked", "at": "t"}
    assert record["asked_by"] == {"kind": "operator", **by}


def test_actions_after_a_request_name_its_requester() -> None:
    secrets = [secret_of(1), secret_of(2, labels=_request_label(RequestCommand.RESUME))]
    world = world_of(document(2), secrets, [service_of("api", "db_v1")])
    roll = RollService(**ROLL, swaps=(_swap(),), reason=Reason.WISHED)
    good = Annotate(**NOTE, reason=Reason.CONVERGED, put={GOOD: "t"})
    for action in (roll, good):
        (record,) = _records(action, world)
        assert record["asked_by"]["command"] == "resume"
        assert record["asked_by"]["name"] == "alice@desk"


def test_a_service_that_somebody_moved_away_follows_no_command() -> None:
    secrets = [secret_of(1), secret_of(2, labels=_request_label(RequestCommand.RESUME))]
    world = world_of(document(2), secrets, [service_of("api", "db_v1")])
    (record,) = _records(RollService(**ROLL, swaps=(_swap(),), reason=Reason.DRIFTED), world)
    assert record["asked_by"] == {"kind": "bridge"}


def test_an_approval_and_a_command_for_file_fields_are_named_with_the_rolls_they_allow() -> None:
    approval = Approval(version=2, created=identity(2).created, at="t", why="fine", by="carol@desk")
    world = _world(approvals={"db": approval}, fields={"db": FileFieldsRequest("t", by="dan@desk")})
    new, fields = (
        _records(RollService(**ROLL, swaps=(_swap(),), reason=reason), world)[0]
        for reason in (Reason.NEW_VERSION, Reason.FIELDS_CHANGED)
    )
    assert new["asked_by"]["kind"] == "vault"
    assert (new["approved_by"]["name"], new["approved_by"]["version"]) == ("carol@desk", 2)
    assert (fields["asked_by"]["command"], fields["asked_by"]["name"]) == (
        "sync --apply-fields",
        "dan@desk",
    )


def test_manual_service_rollback_is_attributed_to_an_operator() -> None:
    mark = {
        "vault-bridge.aside.id-api": Quarantine(QuarantineCause.OPERATOR, "t", "by hand").write()
    }
    (record,) = _records(Annotate(**NOTE, reason=Reason.SET_ASIDE, put=mark), _world())
    assert record["asked_by"] == {
        "kind": "operator",
        "command": "docker service rollback",
        "at": "t",
    }


def test_request_is_recorded_with_account_reason_and_time() -> None:
    request = OperatorRequest(do=RequestCommand.ROTATE, at="t", why="it leaked", by="alice@desk")
    world = leased_world([generation_secret(1)], operator_requests={"db": request})
    (record,) = _records(second_generation_action(Reason.ROTATION_ASKED), world)
    asked_by = {"command": "rotate", "name": "alice@desk", "reason": "it leaked", "at": "t"}
    assert record["asked_by"] == {"kind": "operator", **asked_by}
    assert record["version"] == 2
    assert record["rotation"].startswith("db@2-")


@pytest.mark.parametrize("step", list(CredentialStep))
def test_no_record_has_a_lease_s_id_or_an_accessor(step: CredentialStep) -> None:
    secret = generation_secret(1)
    world = leased_world([secret], [service_of("api", "db_v1")])
    action = TendGeneration(
        secret="db",
        secret_id=secret.id,
        docker_name=secret.name,
        step=step,
        reason=Reason.RETIRING,
        why="w",
    )
    routine = step in (CredentialStep.RENEW_LEASE, CredentialStep.RENEW_CUSTODY)
    records = _records(action, world)
    assert len(records) == (0 if routine else 1)
    records += _records(action, world, Result.FAILED)
    assert "accessor-db-1" in str(secret.labels)
    text = json.dumps(records)
    assert "accessor-db" not in text
    assert ROLE.lease_prefix not in text
    assert records[-1]["version"] == 1


def test_internal_state_changes_are_not_recorded() -> None:
    note = NoteState("db", {}, {}, Reason.NEW_VERSION, "it is new")
    assert not is_outcome_recorded_as_evidence(Outcome(note, Result.DONE))
    assert is_outcome_recorded_as_evidence(Outcome(note, Result.FAILED))
    request = NoteState("db", {}, {}, Reason.WISHED, "retry is carried out")
    assert is_outcome_recorded_as_evidence(Outcome(request, Result.DONE))
    assert not is_outcome_recorded_as_evidence(Outcome(request, Result.MOVED))


def test_good_record_lists_the_tasks_of_every_service() -> None:
    services = [service_of("api", "db_v2"), service_of("web", "db_v2", desired_tasks=3)]
    world = world_of(document(2), [secret_of(1), secret_of(2)], services)
    good = Annotate(
        secret="db",
        secret_id="id-db_v2",
        docker_name="db_v2",
        reason=Reason.CONVERGED,
        why="w",
        put={GOOD: "t"},
    )
    (record,) = _records(good, world)
    assert [(row["service"], row["tasks"]) for row in record["tasks"]] == [("api", 1), ("web", 3)]


def test_an_updater_that_is_woken_belongs_to_no_version_where_no_roll_is_open() -> None:
    wake = WakeUpdater(**ROLL, token="2", reason=Reason.NODE_LOST)
    (record,) = _records(wake, _world())
    assert record["service"] == "api"
    assert "version" not in record


def test_a_command_that_waits_behind_another_is_recorded_once() -> None:
    rotate = OperatorRequest(do=RequestCommand.ROTATE, at="t", to=1)
    both = OperatorRequest(do=RequestCommand.RETRY, at="u", then=(rotate,))
    views = [_world(operator_requests={"db": request}).swarm for request in (rotate, both, rotate)]
    commands = [
        record["asked_by"]
        for former, view in pairwise([_world().swarm, *views])
        for record in new_request_records(AUTHOR, former, view, 1.0)
    ]
    assert commands == [
        {"kind": "operator", "command": "rotate", "at": "t"},
        {"kind": "operator", "command": "retry", "at": "u"},
    ]


def test_resume_of_both_a_pause_and_a_rollback_is_one_command() -> None:
    request = OperatorRequest(
        do=RequestCommand.RESUME, at="2026-11-01T00:00:01Z", why="w", by="alice@desk"
    )
    resumed_by = Pause(request.at, "w", "alice@desk")
    paused = _world(pauses={"db": Pause("t")}).swarm
    resumed = _world(operator_requests={"db": request}, resumed={"db": resumed_by}).swarm
    assert len(list(new_request_records(AUTHOR, paused, resumed, 1.0))) == 1
    assert len(list(new_request_records(AUTHOR, None, resumed, 1.0, "2026-11-01T00:00:00Z"))) == 1
    later = _world(
        operator_requests={"db": OperatorRequest(do=RequestCommand.RESUME, at="u")},
        resumed={"db": resumed_by},
    ).swarm
    assert len(list(new_request_records(AUTHOR, resumed, later, 1.0))) == 1
