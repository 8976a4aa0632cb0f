"""What counts as a damaged spec, and what may repair it: each condition, met and not met."""

from dataclasses import replace

import pytest

from bridge.decide.cycle import decide_with_steps
from bridge.decide.rollout.binding.damage import (
    SpecDamage,
    removed_version_ids_still_referenced,
    versions_that_may_repair_spec,
)
from bridge.model.configuration.desired import FileFields, Mapping
from bridge.model.configuration.window import Window
from bridge.model.cycle.actions import Annotate, RollService
from bridge.model.cycle.memory import Memory
from bridge.model.stored.copies import LabelCopy
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.swarm.service import UpdateState
from bridge.model.swarm.view import UnparsedObject
from bridge.model.versions import labels
from tests.support.builders import (
    NOW,
    PATH,
    actions_of,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    plan_of,
    reference,
    secret_of,
    service_of,
    task_of,
    unmanaged_secret,
    wanted,
    world_of,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.rollout.damage_scenes import (
    BLOCKED,
    ENDED,
    FAILED_ON_WEB,
    LISTED,
    REJECTED,
    WEB,
    rollout_in,
)
from tests.unit.decide.rollout.placement_scenes import BAKED, GOOD, THEN, marks, record
from tests.unit.decide.rollout.unplaced_scenes import EXPIRING

RETIRED = GOOD | {labels.RETIRED: THEN}
UNTRIED = record("api", done=THEN, untried=True)
UNREAD = (UnparsedObject("secret", "id-db_v9", "", "", "TypeError"),)
CHOSEN = labels.CHOSEN + "id-api"
_LATER = int(NOW // 60 + 360) % 1440
OUTSIDE_WINDOW = serial_rollout(windows=(Window(frozenset(range(7)), _LATER, (_LATER + 1) % 1440),))


def kv_world(api, *labels_of_versions, more=(), **swarm):
    secrets = [secret_of(n, labels=each) for n, each in enumerate(labels_of_versions, 1)]
    return world_of(document(len(secrets)), [*secrets, *more], [api, WEB], **swarm)


def removed(secret):
    return LabelCopy(secret.id, secret.name, secret.created, secret.labels)


def damage_in(world, desired=LISTED):
    return rollout_in(world, desired).bindings["db"].damage


def sent(desired, world):
    rolls = actions_of(plan_of(desired, world), RollService)
    return [swap.to_name for roll in rolls for swap in roll.swaps]


@pytest.mark.parametrize(
    ("version", "damage"),
    [
        (GOOD | BAKED, SpecDamage.RETIRED_VERSION),
        (GOOD | BAKED | FAILED_ON_WEB, None),
        (BAKED, None),
        (GOOD | UNTRIED, None),
    ],
)
def test_a_hand_made_secret_is_retired_only_once_it_is_no_rollback_target(version, damage):
    assert (
        damage_in(kv_world(service_of("api", "db"), version, more=[unmanaged_secret("db")]))
        == damage
    )


@pytest.mark.parametrize(
    ("version", "previous", "damage"),
    [
        (UNTRIED, None, SpecDamage.MISSING_FILE),
        (record("api", baked=True), None, SpecDamage.MISSING_FILE),
        (GOOD, frozenset({"id-db_v1"}), SpecDamage.MISSING_FILE),
        (GOOD, None, None),
        ({}, frozenset({"id-db_v1"}), None),
        (GOOD | BLOCKED, frozenset({"id-db_v1"}), None),
    ],
)
def test_a_file_is_missing_only_if_the_service_had_it(version, previous, damage):
    assert damage_in(kv_world(service_of("api", previous=previous), version)) == damage


@pytest.mark.parametrize(("unread", "damage"), [((), SpecDamage.REMOVED_SECRET), (UNREAD, None)])
def test_a_secret_that_is_not_understood_was_not_removed(unread, damage):
    assert damage_in(kv_world(service_of("api", "db_v9"), GOOD, unread=unread)) == damage


@pytest.mark.parametrize(
    ("name", "listed", "swarm", "ids"),
    [
        ("db_v9", (), {}, ["id-db_v9"]),
        ("db_v9", ("api",), {}, []),
        ("db_v9", (), {"unread": UNREAD}, []),
        ("db_v9", (), {"more": [unmanaged_secret("db_v9")]}, []),
        ("db", (), {}, []),
    ],
)
def test_only_a_removed_version_ties_an_unlisted_service_to_the_secret(name, listed, swarm, ids):
    world = kv_world(service_of("api", name), GOOD | BAKED, **swarm)
    (target,) = decide_with_steps(desired_of(*listed), world, Memory(), NOW).versions.targets
    assert list(removed_version_ids_still_referenced(target, world.swarm)) == ids


@pytest.mark.parametrize(
    ("spec", "second", "best"),
    [
        ((), {}, "db_v1"),
        ((), BAKED, "db_v2"),
        ((), BAKED | FAILED_ON_WEB, "db_v1"),
        (("db_v2",), {}, "db_v2"),
        (("db_v2",), FAILED_ON_WEB, "db_v1"),
    ],
)
def test_a_repair_brings_nothing_new_or_doubtful(spec, second, best):
    binding = rollout_in(kv_world(service_of("api", *spec), GOOD, second)).bindings["db"]
    versions = versions_that_may_repair_spec(binding.service, binding.target, binding.current)
    assert next(versions).docker_name == best


@pytest.mark.parametrize(
    ("spec", "versions", "names"),
    [("db_v1", (RETIRED, GOOD), ["db_v2"]), ("db_v2", (GOOD, RETIRED), [])],
)
def test_a_repair_goes_to_no_older_version(spec, versions, names):
    world = kv_world(service_of("api", spec), *versions, {})
    assert damage_in(world) == SpecDamage.RETIRED_VERSION
    assert sent(desired_of("api", rollout=OUTSIDE_WINDOW), world) == names


def test_a_removed_version_is_repaired_even_with_an_older_one():
    secrets = [secret_of(1, labels=GOOD), removed(secret_of(2)), secret_of(3)]
    world = world_of(document(3), secrets, [service_of("api", "db_v2")])
    assert sent(desired_of("api", rollout=OUTSIDE_WINDOW), world) == ["db_v1"]


@pytest.mark.parametrize(("age", "names"), [(2e6, ["db_v1"]), (1.0, [])])
def test_a_repair_replaces_no_hand_made_secret_that_is_newer(age, names):
    by_hand = replace(unmanaged_secret("db"), created=NOW - age)
    world = kv_world(service_of("api", "db"), GOOD | BAKED, {}, more=[by_hand])
    assert sent(desired_of("api", rollout=OUTSIDE_WINDOW), world) == names


def test_a_repair_does_not_stand_in_for_a_rollback():
    secrets = [secret_of(1, labels=GOOD), secret_of(2)]
    secrets.append(removed(secret_of(3, labels=REJECTED)))
    world = world_of(document(3), secrets, [service_of("api", "db_v3")])
    binding = rollout_in(world).bindings["db"]
    assert (binding.is_rollback, binding.names_removed_secret, binding.repair) == (True, True, None)


@pytest.mark.parametrize(
    ("spec", "views", "name"),
    [
        (("db_v1",), {}, "db_v2"),
        (("db_v1",), {"db_v2": EXPIRING}, "db_v3"),
        ((), {"db_v2": EXPIRING}, "db_v2"),
    ],
)
def test_a_dead_credential_is_not_repaired_with_an_expiring_one(spec, views, name):
    secrets = [
        generation_secret(1, labels=ENDED),
        generation_secret(2, labels=BAKED),
        generation_secret(3, good=False),
    ]
    world = leased_world(secrets, [service_of("api", *spec)], views)
    assert sent(desired_of(secrets=[leased("api")], rollout=OUTSIDE_WINDOW), world) == [name]


@pytest.mark.parametrize(("first", "is_repair"), [(GOOD, True), ({}, False)])
def test_only_a_known_version_counts_as_a_repair(first, is_repair):
    api = service_of("api", "db_v9")
    binding = rollout_in(kv_world(api, first)).bindings["db"]
    assert (binding.swap.to_name, binding.is_repair, binding.repair) == ("db_v1", is_repair, None)


def test_the_same_value_repairs_its_removed_secret_even_before_it_is_good():
    secrets = [secret_of(1, docker_name="db_v1_again", age=1.0), removed(secret_of(1))]
    world = world_of(document(1), secrets, [service_of("api", "db_v1")])
    binding = rollout_in(world).bindings["db"]
    assert (binding.swap.to_name, binding.is_repair) == ("db_v1_again", True)


def test_a_removed_secret_without_another_value_has_no_repair():
    world = world_of(document(1), [removed(secret_of(1))], [service_of("api", "db_v1")])
    binding = rollout_in(world).bindings["db"]
    assert (binding.names_removed_secret, binding.is_repair, binding.repair) == (True, False, None)


def test_a_version_that_cannot_be_given_is_no_repair():
    api = service_of("api", references=(reference("other", "db"),))
    binding = rollout_in(kv_world(api, GOOD | BAKED, more=[unmanaged_secret("other")])).bindings[
        "db"
    ]
    assert (binding.damage, binding.swap, binding.is_repair) == (
        SpecDamage.MISSING_FILE,
        None,
        False,
    )


def test_a_version_that_failed_elsewhere_is_no_repair_even_if_the_spec_has_it():
    api = service_of("api", references=(reference("db_v1"), reference("db_v2", "copy")))
    secrets = [secret_of(1, labels=FAILED_ON_WEB), secret_of(2, labels=REJECTED)]
    crashed = task_of(api, "db_v1", "db_v2", state="failed", desired_state="shutdown", state_at=NOW)
    files = tuple(map(FileFields, ("db", "copy", "missing")))
    desired = desired_of(secrets=[replace(wanted("db"), services=(Mapping("api", files),))])
    world = world_of(document(2), secrets, [api, WEB], [crashed, crashed])
    binding = rollout_in(world, desired).bindings["db"]
    assert (binding.damage, binding.swap.to_name) == (SpecDamage.MISSING_FILE, "db_v1")
    assert not binding.is_repair


def test_no_repair_interrupts_the_one_try_of_a_suspect():
    tried = {
        quarantine_label_name("id-api"): Quarantine(
            QuarantineCause.SUSPECT, THEN, "exit (3)", tried=True
        ).write()
    }
    world = kv_world(service_of("api", "db_v1"), RETIRED | tried | record("api"), GOOD)
    assert sent(LISTED, world) == []


LOST_IN_RESTORE = {
    quarantine_label_name(): Quarantine(QuarantineCause.RESTORE, THEN, "restored").write()
}
FORMER_PATH = replace(PATH, path="former")


@pytest.mark.parametrize(
    ("former", "names"),
    [
        (secret_of(3, path=FORMER_PATH), ["db_v2"]),
        (secret_of(3, labels=LOST_IN_RESTORE), []),
        (secret_of(1, labels=LOST_IN_RESTORE), ["db_v2"]),
    ],
)
def test_only_a_restore_keeps_a_service_from_a_value_that_was_written_earlier(former, names):
    secrets = [former, secret_of(2, labels=GOOD)]
    world = world_of(document(2), secrets, [service_of("api", former.name)])
    assert sent(LISTED, world) == names


def test_a_service_that_is_not_understood_keeps_its_choice():
    secrets = [secret_of(1, labels=RETIRED | {CHOSEN: THEN}), secret_of(2, labels=GOOD)]
    unread = (UnparsedObject("service", "id-api", "api", "", "TypeError"),)
    plan = plan_of(LISTED, world_of(document(2), secrets, unread=unread))
    assert not any(CHOSEN in note.drop for note in actions_of(plan, Annotate))


ROLLED_BACK = service_of(
    "api", "db_v1", update=UpdateState.ROLLBACK_COMPLETED, previous=frozenset({"id-db_v2"})
)


@pytest.mark.parametrize(
    ("fields", "first", "damage", "is_marked_now"),
    [
        ({}, RETIRED, None, True),
        ({}, RETIRED | {CHOSEN: THEN}, None, False),
        ({}, GOOD, None, False),
        ({"update": UpdateState.COMPLETED}, RETIRED, SpecDamage.RETIRED_VERSION, False),
        (
            {"previous": None},
            RETIRED,
            SpecDamage.RETIRED_VERSION,
            False,
        ),
    ],
)
def test_only_an_operators_rollback_chooses_a_retired_version(fields, first, damage, is_marked_now):
    world = kv_world(replace(ROLLED_BACK, **fields), first, GOOD)
    assert damage_in(world) == damage
    assert (CHOSEN in marks(plan_of(LISTED, world))) == is_marked_now


def test_nobody_chooses_a_dead_credential():
    desired = desired_of(secrets=[leased("api")])
    world = leased_world([generation_secret(1, labels=ENDED), generation_secret(2)], [ROLLED_BACK])
    assert damage_in(world, desired) == SpecDamage.RETIRED_VERSION
    assert CHOSEN not in marks(plan_of(desired, world))


@pytest.mark.parametrize(("up_for", "names"), [(5, ["db_v1"]), (120, [])])
def test_a_first_file_passes_no_closed_window_once_the_service_has_recovered(up_for, names):
    api = service_of("api", update_started=NOW - 3600)
    started = {"slot": 1, "created": NOW - up_for, "state_at": NOW - up_for}
    crash = {**started, "state": "failed", "desired_state": "shutdown", "created": NOW - 200}
    tasks = [task_of(api, number=n, **crash) for n in (1, 2)] + [task_of(api, number=3, **started)]
    world = world_of(document(1), [secret_of(1, labels=GOOD)], [api], tasks)
    assert sent(desired_of("api", rollout=OUTSIDE_WINDOW), world) == names
