"""The work that ``--wait`` waits for after an operator's command."""

from __future__ import annotations

from dataclasses import replace

from bridge.decide.commands.awaited import awaited, maybe_due, unended, unreplaced
from bridge.model.cycle.plan import Plan
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.service import UpdateState
from bridge.model.versions.labels import ENDED, GOOD, RETIRING
from tests.support.builders import (
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    plan_of,
    reference,
    secret_of,
    service_of,
    world_of,
)


def test_rollback_is_awaited_before_the_bridge_has_recorded_the_failure() -> None:
    """Swarm has paused the update; the mark that causes the rollback is not written yet."""
    record = RollRecord(before=(reference("db_v1").write(),), index=10, at="t").write()
    secrets = [
        secret_of(1, labels={GOOD: "t"}),
        secret_of(2, labels={"vault-bridge.roll.id-api": record}),
    ]
    stopped = service_of("api", "db_v2", index=12, update=UpdateState.PAUSED)
    plan = plan_of(desired_of("api"), world_of(document(2), secrets, [stopped]))
    waiting = awaited("db", None, plan)
    assert waiting
    assert waiting.text == "services to finish"


def test_after_a_retry_of_a_credential_that_failed_the_next_one_is_waited_for() -> None:
    """The leader issues it soon after it has carried the command out."""
    ended = generation_secret(1, labels={RETIRING: "t", ENDED: "t"})
    for secrets, sure in (([ended], True), ([ended, generation_secret(2)], False)):
        own = leased_world(secrets).swarm.mirrors_of("default", "db")
        assert ("if one is due" in maybe_due(own).text) != sure


def test_revocation_of_a_former_credential_is_not_awaited_as_a_rollout() -> None:
    """`--wait=ended` waits for that, see ``unended``."""
    plan = Plan(chains=(), holds=(), conditions=(), rolling=True, moving=True)
    assert awaited("", None, plan)
    assert not awaited("", None, replace(plan, moving=False))


def test_unproven_generation_is_awaited_before_any_revocation() -> None:
    """The former one is good and stays valid, until the newest one is good after all."""
    old, new = generation_secret(1), generation_secret(2, good=False)
    view = leased_world([old, new], [service_of("api", "db_v2")]).swarm
    waiting = unended(view.mirrors_of("default", "db"), view)
    assert waiting
    assert waiting.text == "all services to stay up on the new credential"


def test_a_failed_generation_is_not_called_the_former_one() -> None:
    failed = generation_secret(2, good=False, labels={RETIRING: "t"})
    view = leased_world([generation_secret(1), failed], [service_of("api", "db_v1")]).swarm
    waiting = unended(view.mirrors_of("default", "db"), view)
    assert waiting
    assert waiting.text == "the revocation of v2; services are back on v1, which stays valid"


def test_a_credential_is_unreplaced_if_it_outlives_its_successor() -> None:
    for valid, ended, expected in ((1, 2, [1]), (2, 1, [])):
        gone = generation_secret(ended, labels={RETIRING: "t", ENDED: "t"})
        world = leased_world([generation_secret(valid), gone], [service_of("api", f"db_v{valid}")])
        (condition,) = plan_of(desired_of(secrets=[leased("api")]), world).conditions
        assert unreplaced(condition) == expected
