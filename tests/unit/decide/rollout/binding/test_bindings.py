"""Which references of a service move, and to which version."""

from dataclasses import replace

import pytest

from bridge.decide.services.files import ServiceFiles
from bridge.model.configuration.desired import FileFields
from bridge.model.cycle.actions import RollService
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason
from bridge.model.swarm.service import Reference
from bridge.model.swarm.spec import Swap
from tests.support.builders import (
    desired_of,
    document,
    plan_of,
    reference,
    secret_of,
    service_of,
    shown,
    unmanaged_secret,
    wanted,
    world_of,
)


def swaps(plan: Plan) -> tuple[Swap, ...]:
    """Return the swaps of the only update in a plan."""
    (roll,) = [a for chain in plan.chains for a in chain if isinstance(a, RollService)]
    return roll.swaps


def rolls(plan: Plan) -> list[RollService]:
    """Return all updates of a plan."""
    return [a for chain in plan.chains for a in chain if isinstance(a, RollService)]


def test_first_rollout_adds_a_reference() -> None:
    """A mapped service without the secret gets a new reference."""
    world = world_of(document(1), [secret_of(1)], [service_of("api")])
    (swap,) = swaps(plan_of(desired_of("api"), world))
    assert (swap.to_name, swap.replaces) == ("db_v1", frozenset())


def test_secret_with_the_same_name_prefix_is_left_alone() -> None:
    """``db_vpn_v1`` is not a version of ``db``."""
    vpn = secret_of(1, name="db_vpn")
    service = service_of("api", "db_v1", "db_vpn_v1")
    world = world_of(document(2), [secret_of(1), secret_of(2), vpn], [service])
    (swap,) = swaps(plan_of(desired_of("api"), world))
    assert swap.replaces == {"id-db_v1"}


@pytest.mark.parametrize("name", ["db", "db_v1", "db_v17"])
def test_hand_made_secret_under_the_same_target_is_replaced(name: str) -> None:
    """A secret that people rotated by hand is replaced in place."""
    service = service_of("api", references=(reference(name, "db"),))
    world = world_of(document(20), [secret_of(20), unmanaged_secret(name)], [service])
    (swap,) = swaps(plan_of(desired_of("api"), world))
    assert swap.replaces == {f"id-{name}"}


@pytest.mark.parametrize("name", ["db_vpn", "db_v1_old", "other", "db_password_v1"])
def test_unrelated_secret_under_the_target_holds_the_rollout(name: str) -> None:
    """Another secret's file is never taken over."""
    service = service_of("api", references=(reference(name, "db"),))
    plan = plan_of(
        desired_of("api"), world_of(document(1), [secret_of(1), unmanaged_secret(name)], [service])
    )
    assert not rolls(plan)
    assert plan.conditions[0].reason == Reason.TARGET_TAKEN


def test_the_short_and_the_long_form_are_one_target() -> None:
    """The engine would accept both ``/run/secrets/db`` and ``db``; the container has one file."""
    service = service_of(
        "api",
        references=(Reference(secret_id="id-x", secret_name="x", file_name="/run/secrets/db"),),
    )
    plan = plan_of(
        desired_of("api"), world_of(document(1), [secret_of(1), unmanaged_secret("x")], [service])
    )
    assert plan.conditions[0].reason == Reason.TARGET_TAKEN


def test_hand_made_secret_under_another_target_is_kept() -> None:
    """With a configured target, only the reference with that target is replaced."""
    service = service_of("api", references=(reference("db_v1", "db_v1"),))
    desired = desired_of(secrets=[wanted("db", "api", file=FileFields("db"))])
    (swap,) = swaps(
        plan_of(
            desired, world_of(document(2), [secret_of(2), unmanaged_secret("db_v1")], [service])
        )
    )
    assert swap.replaces == frozenset()


def test_a_service_that_refers_to_a_version_without_being_listed_is_rolled_too() -> None:
    """Somebody added the reference in a stack file."""
    world = world_of(document(2), [secret_of(1), secret_of(2)], [service_of("other", "db_v1")])
    assert swaps(plan_of(desired_of(), world))[0].from_name == "db_v1"


def test_another_instance_s_reference_is_left_alone() -> None:
    """Two bridges on one swarm never touch each other's secrets."""
    theirs = secret_of(1, instance="other")
    world = world_of(document(2), [theirs, secret_of(2)], [service_of("api", "db_v1")])
    assert not rolls(plan_of(desired_of(), world))


@pytest.mark.parametrize("file", [FileFields(), FileFields("db")])
@pytest.mark.parametrize("damaged", [False, True])
def test_another_instance_s_secret_is_never_taken_for_hand_made(
    file: FileFields, damaged: bool
) -> None:
    """Labels decide, not the name, even if somebody has damaged them."""
    theirs = secret_of(3, instance="other")
    if damaged:
        theirs = replace(theirs, labels={"vault-bridge.instance": "other"})
    desired = desired_of(secrets=[wanted("db", "api", file=file)])
    world = world_of(document(7), [theirs, secret_of(7)], [service_of("api", "db_v3")])
    plan = plan_of(desired, world)
    assert not rolls(plan)
    ((hold),) = plan.holds
    assert hold.reason == Reason.NOT_OWNED
    assert "db_v3 of " + ("another bridge" if damaged else "the bridge `other`") in hold.message
    assert ("`instance: other`" in shown(plan)) is not damaged


def test_another_target_can_be_added_next_to_another_instance_s_secret() -> None:
    """This is the remedy that the hold names."""
    theirs = secret_of(3, instance="other")
    desired = desired_of(secrets=[wanted("db", "api", file=FileFields("db2"))])
    world = world_of(document(7), [theirs, secret_of(7)], [service_of("api", "db_v3")])
    (swap,) = swaps(plan_of(desired, world))
    assert (swap.replaces, swap.adds) == (frozenset(), (FileFields("db2"),))


@pytest.mark.parametrize("mirrored", [False, True])
@pytest.mark.parametrize("driver", ["", "golang"])
def test_replacing_a_docker_template_with_a_plain_file_gives_a_notice(
    driver: str, mirrored: bool
) -> None:
    """The notice also comes before the new version is mirrored."""
    template = replace(unmanaged_secret("db"), template_driver="golang")
    secret = wanted("db", "api")
    secret = replace(secret, content=replace(secret.content, template_driver=driver))
    mirrored_secrets = [replace(secret_of(1), template_driver=driver)] if mirrored else []
    service = service_of("api", references=(reference("db"),))
    world = world_of(document(1), [template, *mirrored_secrets], [service])
    notices = plan_of(desired_of(secrets=[secret]), world).notices
    assert [n.reason for n in notices] == ([] if driver else [Reason.TEMPLATING_ENDS])


def test_files_that_a_guard_would_refuse_are_held(monkeypatch: pytest.MonkeyPatch) -> None:
    """No known input makes the rules for files and the guard's differ, so a fault is planted."""
    executable = ServiceFiles(adds=(FileFields(mode=0o755),))
    monkeypatch.setattr(
        "bridge.decide.rollout.binding.bindings.service_files_of", lambda *_, **__: executable
    )
    plan = plan_of(desired_of("api"), world_of(document(1), [secret_of(1)], [service_of("api")]))
    assert rolls(plan) == []
    assert [(hold.service, hold.reason) for hold in plan.holds] == [("api", Reason.NOT_OWNED)]
