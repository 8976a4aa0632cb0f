"""I15: one table says for each purpose whether a version may reach a task."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from bridge.decide.versions.withheld import Cause, Facts, Purpose, withheld
from bridge.model.stored.marks import By, Quarantine
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.documents import Deletion
from bridge.model.versions.labels import DEAD, RETIRING
from tests.support.builders import generation_secret

AT = "2027-01-01T00:00:00Z"
ROLLOUT, ROLLBACK, COMMAND, RENDER, DEPLOY = Purpose


def version(labels: dict[str, str] | None = None, **changes: Any) -> SecretVersion:
    plain = SecretVersion.read(generation_secret(1, good=False, labels=labels or {}))
    assert plain
    return replace(plain, **changes)


DELETED = version(deletion=Deletion.DELETED)
DESTROYED = version(deletion=Deletion.DESTROYED)
FAILED = version(asides={"other": Quarantine(By.FAILURE, AT, "it crashed")})
FAVOURABLE = Facts(service_id="api", had_it=True, is_everywhere=True)


@pytest.mark.parametrize(
    ("subject", "facts", "allowed"),
    [
        (version(), Facts(), set(Purpose)),
        (version(unused=AT), FAVOURABLE, set()),
        (version(retired=AT), FAVOURABLE, set()),
        (version(unused=AT), Facts(is_former=True), {COMMAND}),
        (version({RETIRING: AT}), FAVOURABLE, set()),
        (version({DEAD: "its issuer is revoked"}), FAVOURABLE, set()),
        (version(), replace(FAVOURABLE, ended=True), set()),
        (DESTROYED, Facts(had_it=True), set()),
        (DESTROYED, FAVOURABLE, {RENDER}),
        (replace(DESTROYED, allowed=Deletion.DESTROYED), Facts(), set(Purpose) - {COMMAND}),
        (replace(DESTROYED, allowed=Deletion.DELETED), Facts(), set()),
        (DELETED, Facts(), {DEPLOY}),
        (DELETED, FAVOURABLE, {ROLLBACK, RENDER, DEPLOY}),
        (DELETED, Facts(had_it=True, is_newer=True), {DEPLOY}),
        (DELETED, Facts(deletion=Deletion.NONE), set(Purpose)),
        (replace(DELETED, unused=AT), FAVOURABLE, set()),
        (FAILED, Facts(service_id="api"), {ROLLOUT, DEPLOY}),
        (FAILED, FAVOURABLE, {ROLLOUT, ROLLBACK, DEPLOY}),
        (replace(FAILED, good=AT), Facts(service_id="api"), {ROLLOUT, ROLLBACK, DEPLOY}),
    ],
)
def test_purposes_for_which_a_version_may_reach_a_task(
    subject: SecretVersion, facts: Facts, allowed: set[Purpose]
) -> None:
    assert {purpose for purpose in Purpose if not withheld(subject, purpose, facts)} == allowed


def test_an_exception_for_one_cause_uncovers_the_next() -> None:
    both = replace(DELETED, unused=AT)
    assert withheld(both, ROLLOUT) == Cause.DELETED
    assert withheld(both, DEPLOY) == Cause.DECLARED_UNUSED
