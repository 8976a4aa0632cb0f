"""When a service is verified, and what follows from the result."""

from dataclasses import replace

import pytest

from bridge.model.configuration.probe import Probe, Verification, VerificationResult
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason, State
from tests.support.builders import (
    NOW,
    actions_of,
    after,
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
from tests.unit.decide.credentials.stage_scenes import old
from tests.unit.decide.rollout.wave_scenes import done, under_way

PROBE = Probe(services="a*", http="http://{service}/")
DESIRED = replace(desired_of("api", "other"), verify=(PROBE,))
GOOD = {"vault-bridge.good": "2026-11-02T00:00:00Z"}


def baked(labels: dict[str, str], **service: int) -> tuple[World, Memory]:
    """Return a world in which ``api`` has baked on version 2, and the memory of that bake."""
    api = service_of("api", "db_v2", index=11, **service)
    secrets = [secret_of(1, labels=GOOD), secret_of(2, labels=labels)]
    world = world_of(document(2), secrets, [api])
    return world, after(DESIRED, world, 1.0, 2.0, 3.0)[1]


def reported(plan: Plan) -> tuple[State, Reason, str]:
    """Return the state, reason and message of ``api``."""
    (service,) = (s for s in plan.conditions[0].services if s.name == "api")
    return service.state, service.reason, service.message


def marks(plan: Plan) -> list[str]:
    """Return the labels that are written."""
    return [key for note in actions_of(plan, Annotate) for key in note.put]


def test_a_roll_is_done_once_the_service_was_verified() -> None:
    world, memory = baked(under_way("api"))
    early = plan_of(DESIRED, world)
    assert (early.verifications, reported(early)[1]) == ((), Reason.BAKING)

    plan = plan_of(DESIRED, world, memory, NOW + 3)
    (wanted,) = plan.verifications
    assert wanted == Verification("api", frozenset({"id-db_v2", "id-api.0"}), PROBE)
    assert reported(plan) == (State.ROLLING, Reason.VERIFYING, "it is being verified")
    assert (marks(plan), plan.finished) == ([], False)

    open_yet = replace(world, verified={wanted: VerificationResult(None, "status 503")})
    plan = plan_of(DESIRED, open_yet, memory, NOW + 3)
    assert reported(plan)[2] == "it is being verified, and has yet to pass: status 503"

    passed = replace(world, verified={wanted: VerificationResult(True)})
    plan = plan_of(DESIRED, passed, memory, NOW + 3)
    assert (marks(plan), plan.verifications) == (["vault-bridge.roll.id-api"], (wanted,))

    failed = replace(world, verified={wanted: VerificationResult(False, "status 503")})
    plan = plan_of(DESIRED, failed, memory, NOW + 3)
    assert marks(plan) == ["vault-bridge.aside.id-api"]
    message = "its verification failed: status 503"
    assert reported(plan) == (State.DEGRADED, Reason.ROLL_FAILED, message)


def test_good_version_is_not_blamed_for_a_failed_verification() -> None:
    """The service is blamed. Its verification goes on, and nobody waits for it meanwhile."""
    world, memory = baked(GOOD | under_way("api"))
    (wanted,) = plan_of(DESIRED, world, memory, NOW + 3).verifications
    failed = replace(world, verified={wanted: VerificationResult(False, "status 503")})
    plan = plan_of(DESIRED, failed, memory, NOW + 3)
    assert reported(plan)[:2] == (State.DEGRADED, Reason.SERVICE_UNHEALTHY)
    assert (plan.rolling, plan.verifications) == (False, (wanted,))


@pytest.mark.parametrize(("age", "mark"), [(100.0, "aside"), (5900.0, "roll")])
def test_service_is_not_rolled_back_to_an_expiring_credential(age: float, mark: str) -> None:
    """The tasks stay up on the new credential, and would soon be locked out on the former."""
    desired = replace(desired_of(secrets=[leased("api")], rollout=DESIRED.rollout), verify=(PROBE,))
    secrets = [generation_secret(1), generation_secret(2, good=False, labels=under_way("api"))]
    service = service_of("api", "db_v2", index=11)
    world = leased_world(secrets, [service], {"db_v1": old(age)})
    memory = after(desired, world, 1.0, 2.0, 3.0)[1]
    (wanted,) = plan_of(desired, world, memory, NOW + 3).verifications
    failed = replace(world, verified={wanted: VerificationResult(False, "status 503")})
    assert marks(plan_of(desired, failed, memory, NOW + 3)) == [f"vault-bridge.{mark}.id-api"]


def test_version_that_somebody_else_deployed_is_good_once_it_is_verified() -> None:
    """A stack deploy may have brought it, so the bridge has no rollout."""
    world, memory = baked({})
    plan = plan_of(DESIRED, world, memory, NOW + 3)
    (wanted,) = plan.verifications
    assert (marks(plan), reported(plan)[1]) == ([], Reason.VERIFYING)
    passed = replace(world, verified={wanted: VerificationResult(True)})
    assert marks(plan_of(DESIRED, passed, memory, NOW + 3)) == ["vault-bridge.good"]
    failed = replace(world, verified={wanted: VerificationResult(False, "status 503")})
    plan = plan_of(DESIRED, failed, memory, NOW + 3)
    assert marks(plan) == ["vault-bridge.aside.id-api"]
    assert reported(plan)[1] == Reason.SERVICE_UNHEALTHY


@pytest.mark.parametrize(
    ("labels", "service"),
    [(GOOD, {}), (done("api"), {}), (under_way("api"), {"desired_tasks": 0})],
    ids=["good", "verified before", "without a task"],
)
def test_no_verification_without_an_unverified_candidate_and_a_task(
    labels: dict[str, str], service: dict[str, int]
) -> None:
    world, memory = baked(labels, **service)
    assert plan_of(DESIRED, world, memory, NOW + 3).verifications == ()
    other = replace(DESIRED, verify=(replace(PROBE, services="b*"),))
    assert plan_of(other, world, memory, NOW + 3).verifications == ()
