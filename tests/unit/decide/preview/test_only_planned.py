"""A reviewed plan file allows some actions, and the others are held."""

from dataclasses import replace

import pytest

from bridge.decide.context import Context
from bridge.decide.inputs.inferred import infer_vault_view
from bridge.decide.preview.forecast import forecast_changes
from bridge.decide.preview.only_planned import (
    only_reviewed_changes,
    reviewed_plan,
    without_unreviewed_versions,
)
from bridge.model.configuration.desired import Rollout
from bridge.model.cycle.actions import (
    Annotate,
    CredentialStep,
    MintGeneration,
    NoteState,
    RemoveSecret,
    RollService,
    TendGeneration,
    WakeUpdater,
)
from bridge.model.cycle.changes import ChangeKind
from bridge.model.cycle.leadership import read_vault_errors, write_vault_errors
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan_file import PlanFile, PlannedChange
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.labels import GOOD
from tests.support.builders import (
    NOW,
    PATH_CREATED,
    ROLE,
    actions_of,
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
from tests.support.rollout_rules import serial_rollout

DESIRED = desired_of("api", "worker")
SERVICES = [service_of(name, "db_v1") for name in ("api", "worker")]
BEFORE = world_of(document(2), [secret_of(1, labels={GOOD: PATH_CREATED})], SERVICES)
MIRRORED = world_of(
    document(2), [secret_of(1, labels={GOOD: PATH_CREATED}), secret_of(2)], SERVICES
)


def _file(world: World) -> PlanFile:
    forecast = forecast_changes(DESIRED, world, plan_of(DESIRED, world), Memory(), NOW)
    file = PlanFile.of(DESIRED.instance, DESIRED.digest, PATH_CREATED, forecast.changes)
    assert PlanFile.read(file.write()) == file
    return file


FILE = _file(BEFORE)


def test_reviewed_changes_go_on_with_their_records_and_marks() -> None:
    plan = plan_of(DESIRED, BEFORE)
    assert only_reviewed_changes(plan, BEFORE.swarm, FILE, ()) == plan
    plan = plan_of(DESIRED, MIRRORED)
    assert only_reviewed_changes(plan, MIRRORED.swarm, FILE, ()) == plan
    assert actions_of(plan, RollService)
    assert actions_of(plan, Annotate)


def test_a_service_that_was_updated_since_is_held_with_its_record() -> None:
    touched = world_of(
        document(2), MIRRORED.swarm.secrets, [replace(SERVICES[0], index=11), SERVICES[1]]
    )
    plan = only_reviewed_changes(plan_of(DESIRED, touched), touched.swarm, FILE, ())
    assert actions_of(plan, RollService) == []
    assert actions_of(plan, Annotate) == []
    (hold,) = [hold for hold in plan.holds if hold.reason == Reason.NOT_IN_PLAN]
    assert (hold.secret, hold.service) == ("db", "api")
    (condition,) = plan.conditions
    assert condition.services[0].state == State.HELD
    # Once the roll of the plan has begun, its index has changed by that.
    begun = only_reviewed_changes(plan_of(DESIRED, touched), touched.swarm, FILE, {"id-api"})
    assert actions_of(begun, RollService)


def test_version_written_since_the_review_is_hidden() -> None:
    newer = replace(MIRRORED, vault=world_of(document(3)).vault)
    plan = plan_of(DESIRED, newer)
    shown = without_unreviewed_versions(newer, plan, FILE)
    plan = only_reviewed_changes(plan_of(DESIRED, shown), shown.swarm, FILE, ())
    assert [a.to_name for r in actions_of(plan, RollService) for a in r.swaps] == ["db_v2"]
    assert plan.conditions[0].reason == Reason.NOT_IN_PLAN
    assert plan.conditions[0].vault_version == 3
    vault = infer_vault_view(
        DESIRED, newer.swarm, NOW, read_vault_errors(write_vault_errors(plan.vault_errors))
    )
    in_status = plan_of(DESIRED, World(vault, newer.swarm)).conditions[0]  # to `status` meanwhile
    assert (in_status.reason, in_status.vault_version) == (Reason.NOT_IN_PLAN, 3)
    assert without_unreviewed_versions(MIRRORED, plan_of(DESIRED, MIRRORED), FILE) is MIRRORED


def test_plan_finishes_although_unreviewed_changes_are_due() -> None:
    empty = replace(FILE, changes=())
    plan = only_reviewed_changes(plan_of(DESIRED, BEFORE), BEFORE.swarm, empty, ())
    assert actions_of(plan, NoteState) == []
    assert plan.finished
    assert [hold.reason for hold in plan.holds] == [Reason.NOT_IN_PLAN]


def test_differences_between_plans_are_named() -> None:
    now = _file(MIRRORED)
    assert FILE.differences(FILE) == []
    assert FILE.differences(now) == ["no longer due: create db_v2 (version 2 of secret/apps/db)"]
    assert now.differences(FILE) == [
        "due now and not in the plan: create db_v2 (version 2 of secret/apps/db)"
    ]
    assert FILE.differences(replace(FILE, configuration="other")) == [
        "it was made with another configuration or another release: plan again"
    ]


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({"index": 11}, "the service api was updated since (version index 10, now 11)"),
        ({"id": "id-other"}, "api was removed and recreated"),
        ({"moves": (("db", "db_v0", "db_v2"),)}, "api: planned db_v1 -> db_v2, due now"),
    ],
)
def test_differences_about_a_service_are_named(change: dict[str, object], expected: str) -> None:
    changes = tuple(
        replace(planned, **change) if planned.name == "api" else planned  # type: ignore[arg-type]
        for planned in FILE.changes
    )
    (line,) = FILE.differences(replace(FILE, changes=changes))
    assert line.startswith(expected)


def test_removal_that_became_due_is_no_difference() -> None:
    removal = PlannedChange(kind=ChangeKind.REMOVE, name="db_v0", id="id-db_v0")
    assert FILE.differences(replace(FILE, changes=(*FILE.changes, removal))) == []


@pytest.mark.parametrize("text", ["", "[]", "{}", '{"vault_bridge_plan": 2}', '{"changes": 1}'])
def test_a_file_that_is_no_plan_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match=r"plan|version"):
        PlanFile.read(text)


def test_issuing_removing_revoking_and_waking_must_be_in_the_plan() -> None:
    """A new generation is held; actions that only time made due are dropped silently."""
    service = service_of("api", "db_v1")
    due = leased_world(
        [generation_secret(1, age=5000.0), generation_secret(9, name="old")], [service]
    )
    desired = desired_of(secrets=[leased("api", rotate_every=60.0)])
    plan = plan_of(desired, due)
    assert actions_of(plan, MintGeneration)
    empty = PlanFile(instance="default", configuration="", at=PATH_CREATED, changes=())
    secret = due.swarm.secrets[0]
    removal = RemoveSecret(
        secret="db",
        secret_id=secret.id,
        docker_name=secret.name,
        reason=Reason.OUTDATED,
        why="nothing needs it",
    )
    end = TendGeneration(
        secret="db",
        secret_id=secret.id,
        docker_name=secret.name,
        step=CredentialStep.SHORTEN,
        reason=Reason.RETIRING,
        why="nothing uses it",
    )
    wake = WakeUpdater(
        service_id=service.id,
        service_name="api",
        template="",
        token="1",
        reason=Reason.NODE_LOST,
        why="it hangs",
    )
    plan = replace(plan, chains=(*plan.chains, (removal,), (end,), (wake,)))
    kept = only_reviewed_changes(plan, due.swarm, empty, ())
    written = [MintGeneration, RemoveSecret, WakeUpdater]
    assert [actions_of(kept, kind) for kind in written] == [[], [], []]
    assert end not in [action for chain in kept.chains for action in chain]
    assert {(h.secret, h.service) for h in kept.holds if h.reason == Reason.NOT_IN_PLAN} == {
        ("db", "")
    }
    shown = without_unreviewed_versions(due, plan, empty)
    assert isinstance(shown.vault.paths[ROLE], Unreadable)
    changes = [
        PlannedChange(kind=ChangeKind.CREATE, name="db_v2"),
        PlannedChange(kind=ChangeKind.REMOVE, name=secret.name, id=secret.id),
        PlannedChange(kind=ChangeKind.END, name=secret.name, id=secret.id),
        PlannedChange(kind=ChangeKind.ROLL, name="api", id=service.id),
    ]
    assert (
        only_reviewed_changes(plan, due.swarm, replace(empty, changes=tuple(changes)), ()) == plan
    )


def test_failed_planned_rollout_is_rolled_back_and_another_service_is_left_alone() -> None:
    mark = Quarantine(QuarantineCause.FAILURE, PATH_CREATED, "it fails").write()
    ill = secret_of(
        2, labels={quarantine_label_name("id-api"): mark, quarantine_label_name("id-other"): mark}
    )
    services = [service_of(name, "db_v2") for name in ("api", "other")]
    world = world_of(document(2), [secret_of(1, labels={GOOD: PATH_CREATED}), ill], services)
    desired = desired_of("api", "other", rollout=serial_rollout(bake=2.0, max_in_flight=5))
    plan = plan_of(desired, world)
    assert {roll.service_name for roll in actions_of(plan, RollService)} == {"api", "other"}
    kept = only_reviewed_changes(plan, world.swarm, FILE, {"id-api"})
    assert [roll.service_name for roll in actions_of(kept, RollService)] == ["api"]


@pytest.mark.parametrize(
    "rollout", [serial_rollout(), serial_rollout(starts_with_one=True, max_in_flight=5)]
)
def test_no_service_waits_for_an_update_that_is_not_in_the_plan(rollout: Rollout) -> None:
    deployed = (replace(SERVICES[0], index=11), SERVICES[1])
    world = replace(MIRRORED, swarm=replace(MIRRORED.swarm, services=deployed))
    desired = replace(DESIRED, rollout=rollout)
    context = Context(desired, world, Memory(), NOW)
    kept = reviewed_plan(plan_of(desired, world), context, FILE, ())
    assert [roll.service_name for roll in actions_of(kept, RollService)] == ["worker"]
    assert [(hold.service, hold.reason) for hold in kept.holds] == [("api", Reason.NOT_IN_PLAN)]
