from __future__ import annotations

import pytest

from bridge.decide.versions.commands import former_of
from bridge.model.reasons import Reason
from bridge.model.stored.marks import By, Quarantine, aside_label
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.labels import ALLOWED, DELETION, FAILED, GOOD, UNUSED
from bridge.report.next_step import next_step
from tests.support.builders import desired_of, plan_of, secret_of, service_of, task_of, world_of

AT = "2026-11-01T00:00:00Z"


def _version(version: int, service: str | None = None, by: By = By.FAILURE) -> SecretVersion:
    labels = {} if service is None else {aside_label(service): Quarantine(by, AT, "why").write()}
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
        ([_version(4, "api", By.SUSPECT), _version(3)], 3),
        ([_version(4, "api", By.OPERATOR), _version(3)], 3),
        ([_version(4, "api", By.OPERATOR), _version(3, "api")], 4),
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
    result = former_of([NEWEST, *earlier])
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
        (DELETED | {ALLOWED: "deleted"}, {}, 2),
    ],
)
def test_the_command_and_its_advice_agree_on_a_usable_target(second, first, expected):
    secrets = [secret_of(1, labels={GOOD: AT} | first), secret_of(2, labels=second), secret_of(3)]
    api = service_of("api", "db_v3")
    crashed = task_of(api, "db_v3", state="failed", desired_state="shutdown", error="exit 1")
    world = world_of(Unreadable(Reason.VAULT_UNREACHABLE, "away"), secrets, [api], [crashed])
    target = former_of(world.swarm.mirrors_of("default", "db"))
    assert (target.identity.version if target else None) == expected
    (condition,) = plan_of(desired_of("api"), world).conditions
    advice = next_step(condition, cause=Reason.SERVICE_UNHEALTHY)
    assert ("`vault-bridge rollback db`" in advice) == (expected is not None)
