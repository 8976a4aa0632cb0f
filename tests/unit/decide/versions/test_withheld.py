"""I15: a deleted, destroyed, retired or failed version reaches no further task."""

from dataclasses import replace

import pytest

from bridge.decide.inputs.inferred import infer_vault_view
from bridge.errors import Exit
from bridge.model.cycle.actions import Annotate, NoteState, RollService
from bridge.model.cycle.plan import vault_paths_to_read_again
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import (
    BlockedRollout,
    Quarantine,
    QuarantineCause,
    quarantine_label_name,
)
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.vault.view import NOT_READ_YET
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.labels import ALLOWED, BLOCKED, DELETION, RETIRED, UNUSED
from bridge.report.status.exits import exit_code
from bridge.setup.render import current_names
from tests.support.builders import (
    NOW,
    PATH,
    PATH_CREATED,
    actions_of,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    shown,
    world_of,
)
from tests.unit.decide.rollout.rollout_scenes import GOOD, open_roll

AWAY = Unreadable(Reason.VAULT_UNREACHABLE, "sealed")
DELETED, DESTROYED = {"deletion_time": NOW - 1}, {"destroyed": True}


def vault(current, **versions):
    """Return metadata in which the versions named as ``v1`` are deleted or destroyed."""
    metadata = document(current)
    changed = {
        int(n[1:]): replace(metadata.versions[int(n[1:])], **how) for n, how in versions.items()
    }
    return replace(metadata, versions={**metadata.versions, **changed})


def world(answer, *labels, on="db_v1", **swarm):
    secrets = [secret_of(number, labels=each) for number, each in enumerate(labels, 1)]
    return world_of(answer, secrets, [service_of("api", *filter(None, [on]))], **swarm)


def plan(*arguments, **keywords):
    return plan_of(desired_of("api"), world(*arguments, **keywords))


def gets(planned):
    return [swap.to_name for roll in actions_of(planned, RollService) for swap in roll.swaps]


def written(planned, label):
    notes = actions_of(planned, Annotate)
    return {note.docker_name: note.put[label] for note in notes if label in note.put}


def dropped(planned, label):
    return [note.docker_name for note in actions_of(planned, Annotate) if label in note.drop]


def quarantine_label(by, service="id-api"):
    return {quarantine_label_name(service): Quarantine(by, PATH_CREATED, "exit 3").write()}


FAILED = quarantine_label(QuarantineCause.FAILURE) | open_roll("api")


@pytest.mark.parametrize("on", ["db_v1", None], ids=["on v1", "without a version"])
@pytest.mark.parametrize(
    ("answer", "reason", "label"),
    [
        (vault(2, v2=DELETED), Reason.VERSION_DELETED, "deleted"),
        (vault(2, v2=DESTROYED), Reason.VERSION_DESTROYED, "destroyed"),
    ],
)
def test_no_rollout_of_a_version_that_was_taken_out_of_vault_begins(answer, reason, label, on):
    assert gets(plan(vault(2), GOOD, {}, on=on)) == ["db_v2"]
    planned = plan(answer, GOOD, {}, on=on)
    assert gets(planned) == []
    assert [service.reason for service in planned.conditions[0].services] == [reason]
    assert written(planned, DELETION) == {"db_v2": label}


@pytest.mark.parametrize(
    "answer",
    [Unreadable(Reason.PATH_MISSING, "gone"), document(0, born="2026-12-01T00:00:00Z")],
    ids=["metadata deleted", "begun anew"],
)
def test_a_deleted_path_takes_its_versions_along(answer):
    assert gets(plan(answer, GOOD, {})) == []


@pytest.mark.parametrize("answer", [AWAY, NOT_READ_YET, document(1)])
@pytest.mark.parametrize("label", ["deleted", "destroyed", "damaged"])
def test_deletion_is_remembered_while_vault_does_not_answer(answer, label):
    assert gets(plan(answer, GOOD, {})) == ["db_v2"]
    planned = plan(answer, GOOD, {DELETION: label})
    assert (gets(planned), dropped(planned, DELETION)) == ([], [])


def test_a_command_that_does_not_ask_vault_knows_of_a_deletion():
    desired, observed = desired_of("api"), world(AWAY, GOOD, {DELETION: "deleted"})
    planned = plan_of(
        desired, replace(observed, vault=infer_vault_view(desired, observed.swarm, NOW))
    )
    assert (gets(planned), planned.conditions[0].reason) == ([], Reason.VERSION_DELETED)


def test_undelete_lets_the_rollout_go_on_and_a_restore_undoes_no_destroy():
    planned = plan(vault(2), GOOD, {DELETION: "deleted"})
    assert (gets(planned), dropped(planned, DELETION)) == (["db_v2"], ["db_v2"])
    assert gets(plan(vault(2), GOOD, {DELETION: "destroyed"})) == []


def test_a_service_that_has_a_destroyed_version_keeps_it():
    assert gets(plan(vault(2, v2=DESTROYED), GOOD, {}, on="db_v2")) == []


@pytest.mark.parametrize(
    ("first", "how", "target"),
    [
        (GOOD, {}, ["db_v1"]),
        (GOOD, DELETED, ["db_v1"]),
        (GOOD, DESTROYED, []),
        (GOOD | {UNUSED: PATH_CREATED}, {}, []),
        (GOOD | {RETIRED: PATH_CREATED}, {}, []),
        (GOOD | {DELETION: "destroyed", ALLOWED: "destroyed"}, DESTROYED, ["db_v1"]),
        (GOOD | {DELETION: "deleted", ALLOWED: "deleted"}, DESTROYED, []),
    ],
)
def test_the_rollback_target_is_neither_destroyed_nor_retired(first, how, target):
    planned = plan(vault(2, v1=how), first, FAILED, on="db_v2")
    assert gets(planned) == target
    if not target:
        assert Reason.NO_WAY_BACK in {hold.reason for hold in planned.holds}
        assert "`vault-bridge rollback db --to db_v1`" in shown(planned)


def test_a_blocked_rollout_returns_to_no_destroyed_version():
    mark = BlockedRollout(
        reason=Reason.IMAGE_MISSING, why="no image", at=PATH_CREATED, is_rollback=True
    )
    blocked = open_roll("api") | {BLOCKED + "id-api": mark.write()}
    assert gets(plan(vault(2), GOOD, blocked, on="db_v2")) == ["db_v1"]
    assert gets(plan(vault(2, v1=DESTROYED), GOOD, blocked, on="db_v2")) == []


@pytest.mark.parametrize("how", [DELETED, DESTROYED])
def test_a_rollback_passes_over_a_deleted_version_that_the_service_never_had(how):
    assert gets(plan(vault(3, v2=how), GOOD, {}, FAILED, on="db_v3")) == ["db_v1"]
    rolled_back = plan(vault(3, v2=how), GOOD, {}, quarantine_label(QuarantineCause.FAILURE))
    assert (gets(rolled_back), exit_code(rolled_back)) == ([], Exit.ROLL_FAILED)


def test_a_failed_service_is_rolled_back_if_the_corrected_version_is_deleted():
    planned = plan(vault(4, v4=DELETED), GOOD, FAILED, {}, {}, on="db_v2")
    assert gets(planned) == ["db_v1"]


@pytest.mark.parametrize("label", [UNUSED, RETIRED])
def test_a_new_service_that_fails_on_the_good_version_does_not_get_the_retired_one(label):
    newest = GOOD | quarantine_label(QuarantineCause.SERVICE)
    assert gets(plan(vault(2), GOOD, newest, on=None)) == ["db_v1"]
    planned = plan(vault(2), GOOD | {label: PATH_CREATED}, newest, on=None)
    assert (gets(planned), planned.conditions[0].state) == ([], State.DEGRADED)


@pytest.mark.parametrize("warned", [False, True])
def test_an_operator_who_was_warned_may_roll_back_to_a_destroyed_version(warned):
    request = OperatorRequest(
        do=RequestCommand.ROLLBACK, at=PATH_CREATED, to=1, deletion="destroyed" * warned
    )
    request = OperatorRequest.read(request.write())
    first = GOOD | {UNUSED: PATH_CREATED, DELETION: "destroyed"}
    planned = plan(
        vault(2, v1=DESTROYED), first, GOOD, on="db_v2", operator_requests={"db": request}
    )
    (answer,) = actions_of(planned, NoteState)
    assert answer.reason == (Reason.WISHED if warned else Reason.WISH_REFUSED)
    assert written(planned, ALLOWED) == ({"db_v1": "destroyed"} if warned else {})
    assert dropped(planned, RETIRED) == (["db_v1"] if warned else [])
    assert written(planned, RETIRED) == {}


@pytest.mark.parametrize(
    ("first", "second", "on", "name"),
    [
        (GOOD, {DELETION: "destroyed"}, "db_v1", "db_v1"),
        (GOOD, {DELETION: "deleted"}, "db_v2", "db_v2"),
        (
            GOOD | {RETIRED: PATH_CREATED},
            GOOD | quarantine_label(QuarantineCause.SERVICE),
            "db_v2",
            None,
        ),
        (GOOD | {DELETION: "destroyed"}, quarantine_label(QuarantineCause.FAILURE), "db_v2", None),
    ],
)
def test_render_names_no_withheld_version(first, second, on, name):
    names = current_names(desired_of("api"), world(AWAY, first, second, on=on).swarm)
    assert [version.docker_name for version in names.current.values()] == [name] * bool(name)


def test_the_path_of_a_version_is_read_again_before_an_update():
    for observed, paths in (
        (world(vault(2), GOOD, {}), {PATH}),
        (world(vault(2), GOOD, FAILED, on="db_v2"), {PATH}),
        (world(vault(2), GOOD, GOOD, on="db_v2"), set()),
    ):
        assert vault_paths_to_read_again(plan_of(desired_of("api"), observed), observed) == paths


# --- a failure outlives its service ---------------------------------------------------------------


@pytest.mark.parametrize("by", [QuarantineCause.FAILURE, QuarantineCause.SUSPECT])
@pytest.mark.parametrize("on", ["db_v1", "db_v2", None])
def test_a_failure_holds_and_is_reported_after_its_service_was_removed(by, on):
    planned = plan(vault(2), GOOD, quarantine_label(by, "id-canary"), on=on)
    assert not planned.chains
    condition = planned.conditions[0]
    assert (condition.state, condition.reason) == (State.DEGRADED, Reason.ROLL_FAILED)
    assert exit_code(planned) == Exit.ROLL_FAILED


def test_retry_or_a_newer_version_ends_the_failure_of_a_removed_service():
    failed, label = (
        quarantine_label(QuarantineCause.FAILURE, "id-canary"),
        quarantine_label_name("id-canary"),
    )
    retry = {"db": OperatorRequest(do=RequestCommand.RETRY, at=PATH_CREATED)}
    assert dropped(plan(vault(2), GOOD, failed, operator_requests=retry), label) == ["db_v2"]
    newer = plan(vault(3), GOOD, failed, {})
    assert (gets(newer), dropped(newer, label)) == (["db_v3"], [])
    superseded = plan(vault(3), GOOD, failed | {UNUSED: PATH_CREATED}, GOOD, on="db_v3")
    assert dropped(superseded, label) == ["db_v2"]


def test_no_rollback_leads_to_a_version_that_failed_on_a_removed_service():
    planned = plan(
        vault(3), GOOD, quarantine_label(QuarantineCause.FAILURE, "id-canary"), FAILED, on="db_v3"
    )
    assert gets(planned) == ["db_v1"]
