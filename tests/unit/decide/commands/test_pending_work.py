"""The work that ``--wait`` waits for after an operator's command."""

from dataclasses import replace

import pytest

from bridge.decide.commands.pending_work import (
    pending_next_credential,
    pending_revocations,
    pending_work_of,
    still_valid_former_generations,
)
from bridge.model.cycle.plan import Plan
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord, quarantine_label_name
from bridge.model.swarm.service import UpdateState
from bridge.model.versions.labels import EXPIRED_OR_REVOKED, GOOD, RETIRING
from tests.support.builders import (
    PATH_CREATED,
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
    waiting = pending_work_of("db", None, plan)
    assert waiting
    assert waiting.text == "services to finish"


def test_after_a_retry_of_a_credential_that_failed_the_next_one_is_waited_for() -> None:
    """The leader issues it soon after it has carried the command out."""
    ended = generation_secret(1, labels={RETIRING: "t", EXPIRED_OR_REVOKED: "t"})
    for secrets, sure in (([ended], True), ([ended, generation_secret(2)], False)):
        own = leased_world(secrets).swarm.versions_of("default", "db")
        assert ("if one is due" in pending_next_credential(own).text) != sure


def test_revocation_of_a_former_credential_is_not_awaited_as_a_rollout() -> None:
    """`--wait=ended` waits for that, see ``pending_revocations``."""
    plan = Plan(chains=(), holds=(), conditions=(), rolling=True, moving=True)
    assert pending_work_of("", None, plan)
    assert not pending_work_of("", None, replace(plan, moving=False))


def test_unproven_generation_is_awaited_before_any_revocation() -> None:
    """The former one is good and stays valid, until the newest one is good after all."""
    old, new = generation_secret(1), generation_secret(2, good=False)
    view = leased_world([old, new], [service_of("api", "db_v2")]).swarm
    waiting = pending_revocations(view.versions_of("default", "db"), view)
    assert waiting
    assert waiting.text == "all services to stay up on the new credential"


@pytest.mark.parametrize(
    "by",
    [
        QuarantineCause.FAILURE,
        QuarantineCause.SUSPECT,
        QuarantineCause.SERVICE,
        QuarantineCause.OPERATOR,
    ],
)
@pytest.mark.parametrize("was_good", [False, True])
@pytest.mark.parametrize("retiring", [{}, {RETIRING: "t"}])
def test_after_a_rollback_the_kept_credential_is_reported_at_once(by, was_good, retiring) -> None:
    """The revocation of the newer one is not awaited: an operator's rollback keeps it valid."""
    labels = {quarantine_label_name(): Quarantine(by, PATH_CREATED, "why").write(), **retiring}
    secrets = [generation_secret(1), generation_secret(2, good=was_good, labels=labels)]
    world = leased_world(secrets, [service_of("api", "db_v1")])
    assert pending_revocations(world.swarm.versions_of("default", "db"), world.swarm) is None
    (condition,) = plan_of(desired_of(secrets=[leased("api")]), world).conditions
    assert still_valid_former_generations(condition) == [1]


def test_each_older_credential_is_awaited_even_one_that_failed() -> None:
    labels = {
        quarantine_label_name(): Quarantine(QuarantineCause.FAILURE, PATH_CREATED, "why").write()
    }
    failed = generation_secret(2, good=False, labels=labels)
    secrets = [generation_secret(1), failed, generation_secret(3)]
    view = leased_world(secrets, [service_of("api", "db_v3")]).swarm
    waiting = pending_revocations(view.versions_of("default", "db"), view)
    assert waiting
    assert "(v1, v2)" in waiting.text


def test_a_credential_is_unreplaced_if_it_outlives_its_successor() -> None:
    for valid, ended, expected in ((1, 2, [1]), (2, 1, [])):
        gone = generation_secret(ended, labels={RETIRING: "t", EXPIRED_OR_REVOKED: "t"})
        world = leased_world([generation_secret(valid), gone], [service_of("api", f"db_v{valid}")])
        (condition,) = plan_of(desired_of(secrets=[leased("api")]), world).conditions
        assert still_valid_former_generations(condition) == expected
