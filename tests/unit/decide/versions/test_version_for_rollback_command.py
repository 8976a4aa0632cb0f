from dataclasses import replace

import pytest

from bridge.decide.versions.rollback_targets import default_rollback_target
from bridge.model.configuration.desired import Retain
from bridge.model.cycle.actions import Annotate, RemoveSecret
from bridge.model.reasons import Reason
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.labels import ALLOWED, DELETION, FAILED, GOOD, UNUSED
from bridge.report.next_step import next_step
from tests.support.builders import (
    NOW,
    actions_of,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    task_of,
    world_of,
)

AT = "2026-11-01T00:00:00Z"


def _version(
    version: int, service: str | None = None, by: QuarantineCause = QuarantineCause.FAILURE
) -> SecretVersion:
    labels = (
        {}
        if service is None
        else {quarantine_label_name(service): Quarantine(by, AT, "why").write()}
    )
    result = SecretVersion.read(secret_of(version, labels=labels))
    assert result
    return result


def _retried(version: int, good: str = "") -> SecretVersion:
    result = SecretVersion.read(
        secret_of(version, labels={FAILED: AT} | ({GOOD: good} if good else {}))
    )
    assert result
    return result


NEWEST = _version(5)


@pytest.mark.parametrize(
    ("earlier", "expected"),
    [
        ([_version(4), _version(3)], 4),
        ([_version(4, "api"), _version(3)], 3),
        ([_version(4, "api", QuarantineCause.SUSPECT), _version(3)], 3),
        ([_version(4, "api", QuarantineCause.OPERATOR), _version(3)], 3),
        ([_version(4, "api", QuarantineCause.OPERATOR), _version(3, "api")], 4),
        ([_version(4, ""), _version(3)], 3),
        ([_version(4, "api"), _version(3, "")], None),
        ([_retried(4), _version(3)], 3),
        ([_retried(4, good=AT), _version(3)], 4),
        ([], None),
    ],
)
def test_former_version_is_never_one_that_a_service_failed_on(
    earlier: list[SecretVersion], expected: int | None
) -> None:
    result = default_rollback_target([NEWEST, *earlier])
    assert (result.identity.version if result else None) == expected


DELETED, UNUSED_SINCE = {DELETION: "deleted"}, {UNUSED: AT}


@pytest.mark.parametrize(
    ("second", "first", "expected"),
    [
        (DELETED, {}, 1),
        ({DELETION: "destroyed"}, {}, 1),
        (DELETED | {GOOD: AT}, {}, 1),
        (DELETED, UNUSED_SINCE, 1),  # services never had the second
        (DELETED | {GOOD: AT}, UNUSED_SINCE, None),  # the first was retired two rotations ago
        (UNUSED_SINCE | {GOOD: AT}, UNUSED_SINCE, 2),
        (DELETED | {ALLOWED: "deleted"}, {}, 1),
    ],
)
def test_the_command_and_its_advice_agree_on_a_usable_target(second, first, expected):
    secrets = [secret_of(1, labels={GOOD: AT} | first), secret_of(2, labels=second), secret_of(3)]
    api = service_of("api", "db_v3")
    crashed = task_of(api, "db_v3", state="failed", desired_state="shutdown", error="exit 1")
    world = world_of(Unreadable(Reason.VAULT_UNREACHABLE, "away"), secrets, [api], [crashed])
    target = default_rollback_target(world.swarm.versions_of("default", "db"))
    assert (target.identity.version if target else None) == expected
    (condition,) = plan_of(desired_of("api"), world).conditions
    advice = next_step(condition, cause=Reason.SERVICE_UNHEALTHY)
    assert ("`vault-bridge rollback db`" in advice) == (expected is not None)


def _vault_with_a_deleted_second_version():
    vault = document(3)
    deleted = replace(vault.versions[2], deletion_time=NOW - 5)
    return replace(vault, versions={**vault.versions, 2: deleted})


@pytest.mark.parametrize(("known", "is_refused"), [("", True), ("deleted", False)])
def test_a_rollback_to_a_deleted_version_needs_an_operator_who_knew_it(known, is_refused):
    secrets = [secret_of(number, labels={GOOD: AT}) for number in (1, 2, 3)]
    request = OperatorRequest(
        do=RequestCommand.ROLLBACK, at=AT, to=2, secret="db_v2", deletion=known
    )
    vault, services = _vault_with_a_deleted_second_version(), [service_of("api", "db_v3")]
    plan = plan_of(
        desired_of("api"), world_of(vault, secrets, services, operator_requests={"db": request})
    )
    sets_aside = any(quarantine_label_name() in note.put for note in actions_of(plan, Annotate))
    assert sets_aside != is_refused


def test_a_deleted_version_does_not_push_the_rollback_target_out():
    secrets = [
        secret_of(1, labels={GOOD: AT} | UNUSED_SINCE),
        secret_of(2, labels=DELETED | UNUSED_SINCE),
        secret_of(3, labels={GOOD: AT}),
    ]
    world = world_of(_vault_with_a_deleted_second_version(), secrets, [service_of("api", "db_v3")])
    assert not actions_of(plan_of(desired_of("api", retain=Retain()), world), RemoveSecret)


def test_no_rollback_is_advised_to_the_version_that_services_have():
    failed = {
        quarantine_label_name("id-api"): Quarantine(QuarantineCause.SERVICE, AT, "why").write()
    }
    secrets = [secret_of(n, labels={GOOD: AT}) for n in (1, 2)] + [secret_of(3, labels=failed)]
    world = world_of(document(3), secrets, [service_of("api", "db_v2")])
    (condition,) = plan_of(desired_of("api"), world).conditions
    advice = next_step(condition, cause=Reason.SERVICE_UNHEALTHY)
    assert advice
    assert "`vault-bridge rollback db`" not in advice
