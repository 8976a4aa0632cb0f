"""I15: one table says for each purpose whether a version may reach a task."""

from dataclasses import replace
from typing import Any

import pytest

from bridge.decide.versions.withheld import (
    HandoutPurpose,
    VersionFacts,
    WithholdingCause,
    withholding_cause,
)
from bridge.model.stored.marks import Quarantine, QuarantineCause
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.documents import Deletion
from bridge.model.versions.labels import DEAD, RETIRING
from tests.support.builders import generation_secret

AT = "2027-01-01T00:00:00Z"
ROLLOUT, ROLLBACK, COMMAND, RENDER, DEPLOY = HandoutPurpose


def version(labels: dict[str, str] | None = None, **changes: Any) -> SecretVersion:
    plain = SecretVersion.read(generation_secret(1, good=False, labels=labels or {}))
    assert plain
    return replace(plain, **changes)


DELETED = version(deletion=Deletion.DELETED)
DESTROYED = version(deletion=Deletion.DESTROYED)
FAILED = version(quarantines={"other": Quarantine(QuarantineCause.FAILURE, AT, "it crashed")})
FAVOURABLE = VersionFacts(service_id="api", service_had_it=True, all_services_have_it=True)


@pytest.mark.parametrize(
    ("subject", "facts", "allowed"),
    [
        (version(), VersionFacts(), set(HandoutPurpose)),
        (version(unused=AT), FAVOURABLE, set()),
        (version(retired=AT), FAVOURABLE, set()),
        (version(unused=AT), VersionFacts(is_directly_previous=True), {COMMAND}),
        (version({RETIRING: AT}), FAVOURABLE, set()),
        (version({DEAD: "its issuer is revoked"}), FAVOURABLE, set()),
        (version(), replace(FAVOURABLE, is_credential_invalid=True), set()),
        (DESTROYED, VersionFacts(service_had_it=True), set()),
        (DESTROYED, FAVOURABLE, {RENDER}),
        (
            replace(DESTROYED, allowed=Deletion.DESTROYED),
            VersionFacts(),
            set(HandoutPurpose) - {COMMAND},
        ),
        (replace(DESTROYED, allowed=Deletion.DELETED), VersionFacts(), set()),
        (DELETED, VersionFacts(), {DEPLOY}),
        (DELETED, FAVOURABLE, {ROLLBACK, RENDER, DEPLOY}),
        (DELETED, VersionFacts(service_had_it=True, is_newer=True), {DEPLOY}),
        (DELETED, VersionFacts(deletion=Deletion.NONE), set(HandoutPurpose)),
        (replace(DELETED, unused=AT), FAVOURABLE, set()),
        (FAILED, VersionFacts(service_id="api"), {ROLLOUT, DEPLOY}),
        (FAILED, FAVOURABLE, {ROLLOUT, ROLLBACK, DEPLOY}),
        (replace(FAILED, good=AT), VersionFacts(service_id="api"), {ROLLOUT, ROLLBACK, DEPLOY}),
    ],
)
def test_purposes_for_which_a_version_may_reach_a_task(
    subject: SecretVersion, facts: VersionFacts, allowed: set[HandoutPurpose]
) -> None:
    assert {
        purpose for purpose in HandoutPurpose if not withholding_cause(subject, purpose, facts)
    } == allowed


def test_an_exception_for_one_cause_uncovers_the_next() -> None:
    both = replace(DELETED, unused=AT)
    assert withholding_cause(both, ROLLOUT) == WithholdingCause.DELETED
    assert withholding_cause(both, DEPLOY) == WithholdingCause.DECLARED_UNUSED
