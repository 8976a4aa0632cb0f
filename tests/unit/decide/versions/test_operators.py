"""Operators' requests set or drop marks, and the usual rules decide what follows."""

from dataclasses import replace
from typing import Any

import pytest

from bridge.model.configuration.desired import FileFields
from bridge.model.cycle.actions import Annotate, NoteState, RemoveSecret, RollService
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord
from bridge.model.stored.requests import (
    FIELDS,
    FileFieldsRequest,
    OperatorRequest,
    Pause,
    RequestCommand,
    pause_label,
    read_operator_requests,
    read_pauses,
)
from bridge.model.swarm.service import ServiceMode, UpdateState
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.labels import OPERATOR_REQUEST, read_labels_with_prefix
from tests.support.builders import (
    NOW,
    desired_of,
    document,
    plan_of,
    reference,
    secret_of,
    service_of,
    wanted,
    world_of,
)

GOOD = {"vault-bridge.good": "t"}
OPERATOR = {"vault-bridge.aside": Quarantine(QuarantineCause.OPERATOR, "t", "because").write()}
FAILED = {"vault-bridge.aside.id-api": Quarantine(QuarantineCause.FAILURE, "t", "died").write()}


def plan(
    *labels: dict[str, str], on: str = "db_v3", vault: KvDocument | None = None, **more: Any
) -> Plan:
    """Plan for three versions of ``db`` with labels of their own, and a service on one."""
    secrets = [secret_of(n + 1, labels={**GOOD, **label}) for n, label in enumerate(labels)]
    world = world_of(vault or document(len(labels)), secrets, [service_of("api", on)], **more)
    return plan_of(desired_of("api"), world)


def pending(do: RequestCommand, **more: Any) -> dict[str, Any]:
    """Return the state config's part of a world with a pending request."""
    return {"operator_requests": {"db": OperatorRequest(do=do, at="t", **more)}}


def actions(planned: Plan) -> list[Any]:
    """Return all actions of a plan."""
    return [action for chain in planned.chains for action in chain]


def marked(planned: Plan) -> set[str]:
    """Return the Docker secrets that a plan sets aside for all."""
    return {
        a.docker_name
        for a in actions(planned)
        if isinstance(a, Annotate) and "vault-bridge.aside" in a.put
    }


def test_rollback_quarantines_all_newer_versions_and_completes_the_request() -> None:
    """The request is completed last in the chain, and the chain is idempotent."""
    planned = plan({}, {}, {}, **pending(RequestCommand.ROLLBACK, to=1, why="it leaks"))
    assert marked(planned) == {"db_v2", "db_v3"}
    *_, last = planned.chains[0]
    assert isinstance(last, NoteState)
    assert list(last.drop) == ["vault-bridge.wish.db"]
    assert "it leaks" in planned.chains[0][0].why
    again = plan({}, OPERATOR, OPERATOR, **pending(RequestCommand.ROLLBACK, to=1))
    assert not marked(again)
    assert isinstance(again.chains[0][-1], NoteState)
    for on in ("db_v1", "db_v3"):  # a reason is added to a rollback that is already done
        with_reason = plan(
            {}, {}, OPERATOR, on=on, **pending(RequestCommand.ROLLBACK, to=2, why="it leaks")
        )
        assert marked(with_reason) == {"db_v3"}
        assert "it leaks" in with_reason.chains[0][0].why


@pytest.mark.parametrize(
    ("do", "labels", "on"),
    [
        (RequestCommand.ROLLBACK, {}, "db_v2"),
        (RequestCommand.RESUME, OPERATOR, "db_v1"),
        (RequestCommand.RETRY, FAILED, "db_v1"),
    ],
)
def test_a_command_stays_noted_until_every_service_has_followed_it(
    do: RequestCommand, labels: dict[str, str], on: str
) -> None:
    """This tells its rollouts apart from those with any other cause."""
    done = {"vault-bridge.roll.id-api": '{"at": "t", "done": "t"}'}
    planned = plan({}, done | labels, on=on, **pending(do, to=1, by="alice@desk"))
    put = next(a.put for a in planned.chains[0] if isinstance(a, Annotate))
    noted = OperatorRequest.read(put[OPERATOR_REQUEST])
    assert noted
    assert (noted.do, noted.by) == (do, "alice@desk")
    after = OPERATOR if do == RequestCommand.ROLLBACK else {}
    requested = {OPERATOR_REQUEST: put[OPERATOR_REQUEST], **done, **after}
    (roll,) = (a for a in actions(plan({}, requested, on=on)) if isinstance(a, RollService))
    assert roll.reason == (Reason.GOING_BACK if do == RequestCommand.ROLLBACK else Reason.WISHED)
    there = "db_v1" if do == RequestCommand.ROLLBACK else "db_v2"
    followed = actions(plan({}, requested, on=there))
    assert {OPERATOR_REQUEST} in [note.drop for note in followed if isinstance(note, Annotate)]
    assert not [a for a in followed if isinstance(a, RollService)]
    (roll,) = (a for a in actions(plan({}, done | after, on=on)) if isinstance(a, RollService))
    assert roll.reason == (Reason.GOING_BACK if do == RequestCommand.ROLLBACK else Reason.DRIFTED)


def test_service_moved_away_after_following_a_command_counts_as_drift() -> None:
    """Else the evidence blames the operator for that, while others have yet to follow."""
    requested = OperatorRequest(
        do=RequestCommand.RETRY, at="2026-11-05T00:00:00Z", by="alice@desk"
    ).write()
    for day, reason in (("04", Reason.WISHED), ("06", Reason.DRIFTED)):
        done = f'{{"at": "t", "done": "2026-11-{day}T00:00:00Z"}}'
        planned = plan(
            {}, {OPERATOR_REQUEST: requested, "vault-bridge.roll.id-api": done}, on="db_v1"
        )
        (roll,) = (a for a in actions(planned) if isinstance(a, RollService))
        assert roll.reason == reason


def test_rollback_to_a_quarantined_version_releases_it() -> None:
    planned = plan(FAILED, {}, {}, **pending(RequestCommand.ROLLBACK, to=1))
    notes = [a for a in actions(planned) if isinstance(a, Annotate) and a.docker_name == "db_v1"]
    assert any(note.drop == FAILED.keys() for note in notes)
    assert marked(planned) == {"db_v2", "db_v3"}


def test_version_quarantined_in_this_cycle_is_not_rolled_out() -> None:
    planned = plan({}, {}, {}, on="db_v1", **pending(RequestCommand.ROLLBACK, to=1))
    assert not [a for a in actions(planned) if isinstance(a, RollService)]
    assert not planned.finished


def test_services_leave_a_rolled_back_version_and_stay_off_it() -> None:
    planned = plan({}, OPERATOR, OPERATOR)
    (roll,) = [a for a in actions(planned) if isinstance(a, RollService)]
    assert (roll.reason, roll.swaps[0].to_name) == (Reason.GOING_BACK, "db_v1")
    there = plan({}, OPERATOR, OPERATOR, on="db_v1")
    assert not actions(there)
    assert there.conditions[0].reason == Reason.SET_ASIDE
    newer = plan({}, OPERATOR, OPERATOR, {}, on="db_v1")
    (roll,) = [a for a in actions(newer) if isinstance(a, RollService)]
    assert roll.swaps[0].to_name == "db_v4"


@pytest.mark.parametrize(
    ("state", "vault", "expected"),
    [
        (pending(RequestCommand.ROLLBACK, to=7), document(3), "version 7 is not mirrored"),
        (pending(RequestCommand.ROLLBACK, to=3), document(3, destroyed=True), "destroyed in Vault"),
        (pending(RequestCommand.FORGET), document(3), "is in the configuration"),
        (
            pending(RequestCommand.ROTATE),
            document(3),
            "db is not a leased credential: write a new version to",
        ),
    ],
)
def test_impossible_request_is_refused_and_the_reason_stored(
    state: Any, vault: KvDocument, expected: str
) -> None:
    planned = plan({}, {}, {}, vault=vault, **state)
    (note,) = [a for a in actions(planned) if isinstance(a, NoteState)]
    refused = OperatorRequest.read(note.put["vault-bridge.wish.db"])
    assert refused
    assert expected in refused.refused
    after = plan({}, {}, {}, vault=vault, operator_requests={"db": refused})
    assert not [a for a in actions(after) if isinstance(a, NoteState)]
    assert Reason.WISH_REFUSED in {hold.reason for hold in after.holds}


def test_retry_and_resume_drop_their_own_marks_only() -> None:
    labels: tuple[dict[str, str], ...] = ({}, FAILED, OPERATOR)
    for do, name in ((RequestCommand.RETRY, "db_v2"), (RequestCommand.RESUME, "db_v3")):
        planned = plan(*labels, on="db_v1", **pending(do))
        notes = [a for a in planned.chains[0] if isinstance(a, Annotate)]
        assert [note.docker_name for note in notes] == [name]
        assert all(note.drop for note in notes)


def test_retry_and_resume_each_end_a_rollback_from_a_version_that_failed() -> None:
    """Trying the version again would otherwise take both commands."""
    for labels in (OPERATOR | FAILED, OPERATOR | {"vault-bridge.failed": "t"}):
        fresh = {"vault-bridge.good": ""} | labels
        for do in (RequestCommand.RETRY, RequestCommand.RESUME):
            planned = plan({}, fresh, on="db_v1", **pending(do))
            (note,) = (a for a in planned.chains[0] if isinstance(a, Annotate))
            assert note.drop == OPERATOR.keys() | (FAILED.keys() & labels.keys())


def test_failure_stays_recorded_when_its_mark_is_dropped() -> None:
    """So that no rollback leads to it before it has proved good."""
    everywhere = {"vault-bridge.aside": Quarantine(QuarantineCause.FAILURE, "t", "died").write()}
    for labels, state in (
        (FAILED, pending(RequestCommand.RETRY)),
        (everywhere, pending(RequestCommand.ROLLBACK, to=1)),
        (OPERATOR | FAILED, pending(RequestCommand.RESUME)),
    ):
        planned = plan({}, labels, on="db_v1", **state)
        (note,) = (a for a in planned.chains[0] if isinstance(a, Annotate))
        assert note.put["vault-bridge.failed"] == "t"
    planned = plan({}, OPERATOR, on="db_v1", **pending(RequestCommand.RESUME))
    assert "vault-bridge.failed" not in planned.chains[0][0].put  # type: ignore[union-attr]


def test_a_command_that_is_carried_out_gives_way_to_the_next() -> None:
    rotate = OperatorRequest(do=RequestCommand.RESYNC, at="t")
    planned = plan({}, FAILED, on="db_v1", **pending(RequestCommand.RETRY, then=(rotate,)))
    note, done = planned.chains[0]
    assert isinstance(note, Annotate)
    assert OperatorRequest.read(note.put[OPERATOR_REQUEST]) == OperatorRequest(
        do=RequestCommand.RETRY, at="t"
    )
    assert isinstance(done, NoteState)
    assert read_operator_requests(done.put) == {"db": rotate}
    assert done.drop.keys() == done.put.keys()  # it is replaced if it is still the same


def test_pause_holds_every_roll_and_nothing_else() -> None:
    """Of one secret or of all; forward and back; versions are mirrored all the same."""
    for name in ("", "db"):
        planned = plan({}, {}, {}, on="db_v1", pauses={name: Pause("t", "holidays")})
        assert not [a for a in actions(planned) if isinstance(a, RollService)]
        assert planned.conditions[0].reason == Reason.PAUSED
        assert "holidays" in planned.conditions[0].message
    at_rest = plan({}, {}, {}, pauses={"db": Pause("t", "holidays")})
    assert at_rest.conditions[0].reason == Reason.PAUSED  # operators must know
    failed = plan({}, FAILED, on="db_v1", pauses={"db": Pause("t", "holidays")})
    assert failed.conditions[0].reason == Reason.ROLL_FAILED
    assert [hold.message for hold in failed.holds] == [Pause("t", "holidays").text]
    other = plan({}, {}, {}, on="db_v1", pauses={"other": Pause("t")})
    assert [a for a in actions(other) if isinstance(a, RollService)]
    new = plan({}, {}, vault=document(3), on="db_v1", pauses={"": Pause("t")})
    assert {type(a).__name__ for a in actions(new)} == {"CreateSecret"}


def test_a_lost_state_holds_and_never_unpauses() -> None:
    planned = plan({}, {}, {}, on="db_v1", has_state=False)
    assert not [a for a in actions(planned) if isinstance(a, RollService)]
    assert planned.conditions[0].reason == Reason.STATE_LOST
    assert planned.finished


def test_state_config_is_created_before_the_first_version() -> None:
    planned = plan_of(desired_of("api"), world_of(document(1), has_state=False))
    (chain,) = planned.chains
    assert [type(a).__name__ for a in chain] == ["NoteState", "CreateSecret"]


def test_forget_removes_unreferenced_versions_and_completes_when_none_is_left() -> None:
    forget: dict[str, Any] = {
        "operator_requests": {"old": OperatorRequest(do=RequestCommand.FORGET, at="t")}
    }
    secrets = [secret_of(n, name="old") for n in (1, 2)]
    service = service_of("api", "old_v2")
    desired = desired_of(secrets=[wanted("db")])
    planned = plan_of(desired, world_of(document(0), secrets, [service], **forget))
    removed = [a.docker_name for a in actions(planned) if isinstance(a, RemoveSecret)]
    assert removed == ["old_v1"]
    assert not [a for a in actions(planned) if isinstance(a, NoteState)]
    gone = plan_of(desired, world_of(document(0), **forget))
    assert [type(a).__name__ for a in actions(gone)] == ["NoteState"]


def test_damaged_labels_hold_rather_than_let_go() -> None:
    labels = {"vault-bridge.pause": "{", pause_label("db"): "x", "vault-bridge.wish.db": "{"}
    assert read_pauses(labels).keys() == {"", "db"}
    assert read_operator_requests(labels) == {}


# --- file fields at once -------------------------------------------------------------------------

ONLY_OWNER = FileFields(mode=0o400)
AT_ONCE = {"fields": {"db": FileFieldsRequest("t")}}


def fields(labels: dict[str, str] | None = None, more: Any = AT_ONCE, **service: Any) -> Plan:
    """Plan for a service whose file has another mode than the configuration asks for."""
    world = world_of(
        document(1),
        [secret_of(1, labels={**GOOD, **(labels or {})})],
        [service_of("api", "db_v1", **service)],
        **more,
    )
    return plan_of(desired_of(secrets=[wanted("db", "api", file=ONLY_OWNER)]), world)


def test_file_fields_wait_for_the_next_roll_unless_an_operator_wants_them_now() -> None:
    """The request stays until no service differs any more."""
    assert not actions(fields(more={}))
    (roll,) = [a for a in actions(fields()) if isinstance(a, RollService)]
    assert (roll.reason, roll.swaps[0].changes) == (
        Reason.FIELDS_CHANGED,
        ("mode 0444 -> 0400",),
    )
    assert not [a for a in actions(fields()) if isinstance(a, NoteState)]
    there = replace(reference("db_v1"), mode=0o400)
    open_roll = RollRecord(
        before=(reference("db_v1").write(),), index=9, at="t", started=NOW - 10
    ).write()
    rolling = fields({"vault-bridge.roll.id-api": open_roll}, references=(there,))
    assert not [a for a in actions(rolling) if isinstance(a, NoteState)]
    (note,) = actions(fields(references=(there,)))
    assert list(note.drop) == ["vault-bridge.fields.db"]
    assert note.reason == Reason.WISHED


def test_file_fields_that_the_configuration_applies_at_once_need_no_request() -> None:
    world = world_of(document(1), [secret_of(1, labels=GOOD)], [service_of("api", "db_v1")])
    desired = desired_of(secrets=[wanted("db", "api", file=ONLY_OWNER)])
    assert not actions(plan_of(desired, world))
    (roll,) = [
        a
        for a in actions(plan_of(replace(desired, apply_fields=True), world))
        if isinstance(a, RollService)
    ]
    assert roll.swaps[0].changes == ("mode 0444 -> 0400",)


def test_pause_holds_file_fields_and_the_request_stays() -> None:
    planned = fields(more={**AT_ONCE, "pauses": {"": Pause("t")}})
    assert not actions(planned)
    assert [hold.reason for hold in planned.holds] == [Reason.PAUSED]


def test_job_keeps_no_request_pending() -> None:
    """A job's file fields differ for ever; that is held, and the request is completed."""
    (note,) = actions(fields(kind=ServiceMode.JOB))
    assert isinstance(note, NoteState)
    assert note.drop


def test_file_fields_that_swarm_rolled_back_are_not_tried_again() -> None:
    """The version is good, so nothing else would stop the retries; a new request tries again."""
    record = RollRecord(
        before=(reference("db_v1").write(),), index=9, at="t", started=NOW - 100
    ).write()
    service = {"update": UpdateState.ROLLBACK_COMPLETED, "update_message": "task failed"}
    labels = {"vault-bridge.roll.id-api": record}
    planned = fields(labels, **service)
    assert not [a for a in actions(planned) if isinstance(a, RollService)]
    (note,) = [a for a in actions(planned) if isinstance(a, NoteState)]
    refused = read_labels_with_prefix(note.put, FIELDS, FileFieldsRequest.read)["db"]
    assert "task failed" in refused.refused
    after = fields(labels, {"fields": {"db": refused}}, **service)
    assert not [a for a in actions(after) if isinstance(a, RollService | NoteState)]
    assert Reason.WISH_REFUSED in {hold.reason for hold in after.holds}
    done = {"vault-bridge.roll.id-api": RollRecord(before=(), index=9, at="t", done="t").write()}
    again = fields(done, **service)
    assert [a for a in actions(again) if isinstance(a, RollService)]


def test_damaged_request_for_file_fields_is_ignored() -> None:
    labels = {"vault-bridge.fields.a": "{", "vault-bridge.fields.b": "[]"}
    assert read_labels_with_prefix(labels, FIELDS, FileFieldsRequest.read) == {}


@pytest.mark.parametrize(
    "do", [RequestCommand.RESUME, RequestCommand.ROTATE], ids=["done", "refused"]
)
def test_a_command_of_a_newer_program_is_answered_once(do: RequestCommand) -> None:
    """Its label has more than this one reads, and is compared as it is."""
    text = f'{{"do": "{do}", "at": "t", "newer": 1}}'
    read = OperatorRequest.read(text)
    assert read
    (note,) = (
        a for a in actions(plan({}, operator_requests={"db": read})) if isinstance(a, NoteState)
    )
    assert note.drop == {"vault-bridge.wish.db": text}
