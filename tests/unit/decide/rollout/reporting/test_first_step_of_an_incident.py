"""The first step leads to the likely cause: the service, the value, or an operator's rollback."""

import pytest

from bridge.decide.status.advice import advice_steps_for
from bridge.model.advice.step import Command, Shell, Write
from bridge.model.reasons import Reason
from bridge.model.stored.marks import QuarantineCause, RollRecord
from bridge.model.versions.labels import RETIRED
from tests.support.builders import (
    PATH_CREATED,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    world_of,
)
from tests.unit.decide.rollout.candidate_scenes import GOOD, quarantine

BAKED = {
    "vault-bridge.roll.id-api": RollRecord(
        before=(), index=5, at=PATH_CREATED, done=PATH_CREATED
    ).write()
}
LOGS = Shell(("docker", "service", "logs", "api"), only_shows=True)


def _condition(labels: list[dict[str, str]], **versions: str):
    secrets = [secret_of(number, labels=each) for number, each in enumerate(labels, 1)]
    services = [service_of(name, version) for name, version in versions.items()]
    world = world_of(document(len(secrets)), secrets, services)
    (condition,) = plan_of(desired_of(*versions), world).conditions
    return condition


@pytest.mark.parametrize(
    ("former", "verdict", "first"),
    [
        (quarantine(QuarantineCause.FAILURE), QuarantineCause.SERVICE, LOGS),
        (quarantine(QuarantineCause.FAILURE), QuarantineCause.FAILURE, LOGS),
        ({**BAKED, **quarantine(QuarantineCause.SERVICE)}, QuarantineCause.FAILURE, LOGS),
        ({**BAKED, **GOOD, RETIRED: PATH_CREATED}, QuarantineCause.FAILURE, Write(corrects=True)),
    ],
    ids=["unhealthy before", "never worked", "broken since", "worked until now"],
)
def test_without_a_way_back(
    former: dict[str, str], verdict: QuarantineCause, first: object
) -> None:
    condition = _condition([former, quarantine(verdict)], api="db_v2")
    steps = advice_steps_for(condition, Reason.NO_WAY_BACK)
    assert steps[0].action == first
    assert Write(corrects=True) in [step.action for step in steps]


def test_a_version_that_is_held_back_leads_to_the_broken_service() -> None:
    labels = [quarantine(QuarantineCause.SERVICE), quarantine(QuarantineCause.FAILURE)]
    condition = _condition(labels, a_web="db_v1", api="db_v2")
    assert advice_steps_for(condition, Reason.FAILED_ELSEWHERE)[0].action == LOGS


@pytest.mark.parametrize("was_unused", [False, True])
def test_a_service_rollback_to_a_version_that_was_declared_unused(was_unused: bool) -> None:
    former = {**GOOD, RETIRED: PATH_CREATED} if was_unused else GOOD
    condition = _condition([former, {**GOOD, **quarantine(QuarantineCause.OPERATOR)}], api="db_v1")
    assert condition.reason == Reason.SET_ASIDE
    assert ("db_v1 had been declared unused" in condition.message) == was_unused
    assert (advice_steps_for(condition)[0].action == Command("resume")) == was_unused
