"""Matching a mapping's entries to a service's references, and detecting conflicts."""

from dataclasses import replace

import pytest

from bridge.check.swarm import hold_message_with_adoption_advice
from bridge.decide.services.files import service_files_of
from bridge.model.configuration.desired import Desired, FileFields, Mapping
from bridge.model.cycle.actions import RollService
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.swarm.service import Reference
from bridge.model.swarm.spec import Swap, references_after_swap
from tests.support.builders import (
    actions_of,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    unmanaged_secret,
    wanted,
    world_of,
)

PRIVATE = ("1000", "1000", 0o400)


def ref(target: str, *fields: object, of: str = "db_v1") -> Reference:
    """Return a reference to a Docker secret; ``fields`` replace Docker's uid, gid and mode."""
    uid, gid, mode = fields or ("0", "0", 0o444)
    return Reference(
        secret_id=f"id-{of}",
        secret_name=of,
        file_name=target,
        uid=str(uid),
        gid=str(gid),
        mode=int(str(mode)),
    )


def configured(*files: FileFields) -> Desired:
    """Return a configuration that maps files of ``db`` to one service."""
    return desired_of(secrets=[replace(wanted("db"), services=(Mapping("api", files),))])


def world(*references: Reference, current: int = 2, others: tuple[DockerSecret, ...] = ()) -> World:
    """Return a service with references; ``current`` is the newest version that is mirrored."""
    secrets = [*map(secret_of, range(1, current + 1)), *others]
    return world_of(document(current), secrets, [service_of("api", references=references)])


def after(plan: Plan, *references: Reference) -> list[Reference]:
    """Return a service's references after a plan's update."""
    (roll,) = actions_of(plan, RollService)
    raw: list[object] = [reference.write() for reference in references]
    for swap in roll.swaps:
        raw = list(references_after_swap(raw, swap))  # type: ignore[arg-type]
    return [Reference.read(entry) for entry in raw]  # type: ignore[arg-type]


def rolled(desired: Desired, *references: Reference) -> list[Reference]:
    """Return a service's references after a rollout from the first version to the second."""
    return after(plan_of(desired, world(*references)), *references)


def held(desired: Desired, *references: Reference) -> tuple[Reason, str]:
    """Return the one hold of a plan that rolls nothing."""
    plan = plan_of(desired, world(*references))
    assert not actions_of(plan, RollService)
    (hold,) = plan.holds
    return hold.reason, hold.message


# --- the cases, as numbered in the docstring of files.py ------------------------------------------


def test_1_a_file_with_the_target_is_changed_and_no_other() -> None:
    """I3."""
    references = (ref("two"), ref("key", of="key_v1"), ref("/etc/two.txt", *PRIVATE))
    assert rolled(configured(FileFields("two", uid="5", mode=0o440)), *references) == [
        ref("two", "5", "0", 0o440, of="db_v2"),
        ref("key", of="key_v1"),
        ref("/etc/two.txt", *PRIVATE, of="db_v2"),
    ]


@pytest.mark.parametrize("spelled", ["/run/secrets/db", "./db", "/run//secrets/db"])
def test_1_a_target_stays_as_it_is_spelled(spelled: str) -> None:
    assert rolled(configured(FileFields("db")), ref(spelled)) == [ref(spelled, of="db_v2")]


def test_2_the_only_file_is_renamed() -> None:
    assert rolled(configured(FileFields("new", gid="7")), ref("old", *PRIVATE)) == [
        ref("new", "1000", "7", 0o400, of="db_v2")
    ]


@pytest.mark.parametrize("files", [(FileFields("c"),), (FileFields("c"), FileFields("a"))])
def test_3_a_missing_target_is_added(files: tuple[FileFields, ...]) -> None:
    """The new reference goes first, because the last one decides the owner and mode of all."""
    references = (ref("key", of="key_v1"), ref("a"), ref("b", *PRIVATE))
    assert rolled(configured(*files), *references) == [
        ref("key", of="key_v1"),
        ref("c", of="db_v2"),
        ref("a", of="db_v2"),
        ref("b", *PRIVATE, of="db_v2"),
    ]


def test_3_an_added_target_is_announced_and_comes_with_the_next_rollout() -> None:
    plan = plan_of(configured(FileFields("c")), world(ref("a"), ref("b"), current=1))
    assert not actions_of(plan, RollService)
    (notice,) = plan.notices
    assert (notice.reason, notice.message) == (
        Reason.FIELDS_CHANGED,
        "add the target c with the next roll",
    )


def test_4_without_a_target_the_only_file_is_meant() -> None:
    assert rolled(configured(FileFields(mode=0o400)), ref("pw")) == [
        ref("pw", "0", "0", 0o400, of="db_v2")
    ]


@pytest.mark.parametrize("files", [(), (FileFields("b", gid="9"),)])
def test_5_without_a_target_the_default_one_of_several_is_meant(
    files: tuple[FileFields, ...],
) -> None:
    desired = configured(FileFields(uid="5"), *files)
    assert rolled(desired, ref("/run/secrets/db"), ref("b")) == [
        ref("/run/secrets/db", "5", "0", 0o444, of="db_v2"),
        ref("b", "0", "9" if files else "0", 0o444, of="db_v2"),
    ]


def test_6_an_ambiguous_entry_is_held() -> None:
    """Without fields to apply, nothing is ambiguous. The hold's advice works."""
    references = (ref("a"), ref("b", *PRIVATE))
    reason, message = held(configured(FileFields(mode=0o400)), *references)
    assert reason == Reason.TARGET_TAKEN
    assert "under the targets a, b, and none is db: give the `target`" in message
    everything = [ref("a", of="db_v2"), ref("b", *PRIVATE, of="db_v2")]
    assert rolled(configured(FileFields()), *references) == everything
    assert rolled(configured(FileFields("a")), *references) == everything


def test_7_several_targets_are_added_in_the_order_of_the_list() -> None:
    """The engine gives them all the last one's owner and mode, and the plan says so."""
    desired = configured(FileFields("b"), FileFields("a", uid="7", mode=0o400))
    plan = plan_of(desired, world())
    assert after(plan) == [ref("b", of="db_v2"), ref("a", "7", "0", 0o400, of="db_v2")]
    (notice,) = plan.notices
    assert notice.reason == Reason.FIELDS_SHARED
    assert "those of a (7, 0, 0400) hold for b too" in notice.message


def test_7_all_targets_of_a_hand_made_secret_are_taken_over() -> None:
    """Otherwise the service would have two contents of one secret (I2)."""
    references = (ref("db", of="db"), ref("/etc/db", *PRIVATE, of="db"), ref("x", of="db_v9"))
    for file in (FileFields(uid="5"), FileFields("db", uid="5")):
        plan = plan_of(configured(file), world(*references, others=(unmanaged_secret("db"),)))
        assert after(plan, *references) == [
            ref("db", "5", "0", 0o444, of="db_v2"),
            ref("/etc/db", *PRIVATE, of="db_v2"),
            ref("x", of="db_v9"),
        ]


def test_7_a_hand_made_secret_under_a_further_target_is_taken_over() -> None:
    references = (ref("a"), ref("b", *PRIVATE, of="db_v9"))
    plan = plan_of(configured(FileFields("a"), FileFields("b")), world(*references))
    assert after(plan, *references) == [ref("a", of="db_v2"), ref("b", *PRIVATE, of="db_v2")]


# --- conflicts ------------------------------------------------------------------------------------


@pytest.mark.parametrize("current", [0, 1, 2])
@pytest.mark.parametrize(
    ("target", "theirs"),
    [
        ("x", "./x"),
        ("x", "/run/secrets/x"),
        ("certs/x", "certs"),
        ("certs/x", "/run/secrets/certs/x/y"),
        ("certs/x", "/run/secrets"),
        ("certs", "certs/y"),
    ],
)
def test_another_file_in_the_way_is_detected(target: str, theirs: str, current: int) -> None:
    """This holds before a version exists, on the newest version, and before a rollout."""
    others = (ref("a"), ref("b")) if current else ()
    plan = plan_of(
        configured(FileFields(target)),
        world(*others, ref(theirs, of="key_v1"), current=current),
    )
    assert not actions_of(plan, RollService)
    assert Reason.TARGET_TAKEN in {hold.reason for hold in plan.holds}


def test_conflict_between_two_targets_of_one_secret_is_detected() -> None:
    """The message names no other secret."""
    reason, message = held(configured(FileFields("certs"), FileFields("certs/x")), ref("certs"))
    assert reason == Reason.TARGET_TAKEN
    assert "cannot have both" in message
    assert "certs/x" in message


def test_choice_between_several_hand_made_secrets_is_held() -> None:
    """The exceptions are one under the default target, or one that the configuration names."""
    others = (unmanaged_secret("db"), unmanaged_secret("db_v7"))
    apart = (ref("a", of="db"), ref("b", of="db_v7"))
    plan = plan_of(configured(FileFields()), world(*apart, others=others))
    assert not actions_of(plan, RollService)
    (hold,) = plan.holds
    assert hold.reason == Reason.TARGET_TAKEN
    assert "refers to db, db_v7: give `target`" in hold.message
    named = plan_of(configured(FileFields("b")), world(*apart, others=others))
    assert after(named, *apart) == [apart[0], ref("b", of="db_v2")]
    default = (ref("db", of="db"), apart[1])
    plan = plan_of(configured(FileFields()), world(*default, others=others))
    assert after(plan, *default) == [ref("db", of="db_v2"), apart[1]]


def test_existing_conflict_does_not_hold_a_rollout() -> None:
    """One of ``x`` and ``/run/secrets/x`` hides the other, but somebody set it up that way."""
    references = (ref("db"), ref("/run/secrets/db", of="key_v1"))
    assert rolled(configured(FileFields()), *references)[0] == ref("db", of="db_v2")


def test_files_of_one_secret_that_would_differ_are_reported() -> None:
    """The notice comes only if the configuration changes something, and not with every rollout."""
    references = (ref("a"), ref("b", *PRIVATE))
    plan = plan_of(configured(FileFields("a", uid="5")), world(*references))
    assert [notice.reason for notice in plan.notices] == [Reason.FIELDS_SHARED]
    assert plan_of(configured(FileFields("a")), world(*references)).notices == ()
    alike = configured(FileFields("a", *PRIVATE), FileFields("b"))
    assert plan_of(alike, world(*references)).notices == ()


# --- rollbacks ------------------------------------------------------------------------------------


@pytest.mark.parametrize("added", [(), (FileFields("c", mode=0o400),)])
def test_rollback_restores_the_order_of_the_references(added: tuple[FileFields, ...]) -> None:
    """Another order would restart the healthy tasks."""
    before = [ref("a"), ref("key", of="key_v1"), ref("b", *PRIVATE)]
    now = rolled(configured(FileFields("a", uid="5"), *added), *before)
    assert [entry.target for entry in now] == [*(file.target for file in added), "a", "key", "b"]
    swap = Swap(
        secret="db",
        to_id="id-db_v1",
        to_name="db_v1",
        from_name="db_v2",
        replaces=frozenset({"id-db_v2"}),
        restore=(before[0].write(), before[2].write()),
    )
    raw = [entry.write() for entry in now]
    assert list(map(Reference.read, references_after_swap(raw, swap))) == before


def test_a_service_that_is_not_mapped_keeps_all_its_files() -> None:
    """I3."""
    references = (ref("a", *PRIVATE), ref("b"))
    state = world(*references)
    files = service_files_of(
        state.swarm.services[0], "db", (), frozenset({"id-db_v1", "id-db_v2"}), state.swarm
    )
    assert (files.references, files.edits, files.adds) == (references, (), ())


def test_renamed_secret_replaces_the_reference_to_its_former_name() -> None:
    """Nothing rotates the former one. But another bridge's secret stays, as does a mapped one.

    So does one with a further target that the configuration does not name.
    """
    old = secret_of(1, name="old")
    existing = ref("pw", *PRIVATE, of="old_v1")
    further = replace(existing, file_name="elsewhere")
    desired = configured(FileFields("pw", None, None, None))

    def plan(desired: Desired, other: DockerSecret, *references: Reference) -> Plan:
        return plan_of(desired, world(*references, others=(other,)))

    (moved_to,) = after(plan(desired, old, existing), existing)
    assert moved_to == replace(existing, secret_id="id-db_v2", secret_name="db_v2")
    mapped = replace(desired, secrets=(*desired.secrets, wanted("old")))
    for held in (
        plan(mapped, old, existing),
        plan(desired, old, existing, further),
        plan(desired, secret_of(1, name="old", instance="other"), existing),
    ):
        assert not actions_of(held, RollService)
        assert [hold.reason for hold in held.holds] == [Reason.TARGET_TAKEN]


def test_check_names_adopt_for_a_hand_made_secret_that_has_the_target() -> None:
    files = (FileFields(target="key"),)
    (secret,) = configured(*files).secrets
    swarm = world(ref("key", of="db-2024"), others=(unmanaged_secret("db-2024"),)).swarm
    (service,) = swarm.services
    hold = service_files_of(service, "db", files, set(), swarm).hold
    assert hold
    message = hold_message_with_adoption_advice(hold, secret, files, service, swarm)
    assert "`vault-bridge adopt db --pattern db-2024`" in message


def test_a_target_for_one_of_several_files_must_name_its_file() -> None:
    api = service_of("api")
    swarm = world_of(document(1), [], [api]).swarm
    files = service_files_of(api, "db", (FileFields("x"),), set(), swarm, named=("user", "ca"))
    assert files.hold.reason == Reason.FIELD_MISSING
