"""Leases in the versions of a KV path, which only their pipeline can issue."""

from dataclasses import replace

import pytest

from bridge.model.cycle.actions import Annotate, CreateSecret, MintGeneration, RollService
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.leased import GenerationView, Gone, lease_labels
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import Unknown
from bridge.model.versions.labels import EXPIRED_OR_REVOKED
from tests.support.builders import (
    NOW,
    PATH,
    ROLE,
    ROLE_TTLS,
    actions_of,
    custody,
    desired_of,
    document,
    lease_steps,
    leased_world,
    life,
    plan_of,
    seen,
    service_of,
    wanted,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.credentials.pipeline_scenes import HELD, version

GONE = seen(Gone(), Gone())
SEEN_GONE_BEFORE = Memory(vanished={"id-db_v2": NOW - 5})
FOREIGN = Unknown(Reason.FOREIGN_LEASE, "it is not ours", foreign=True)
TIMEOUT = 600.0
LEASE = lease_labels(f"{ROLE.lease_prefix}1", "accessor-1", "shop")


def planned(
    view: GenerationView | None = None,
    memory: Memory = Memory(),
    *,
    on: str = "db_v1",
    current: int = 2,
) -> Plan:
    """Plan for two versions, given the lookup of the newest one's lease."""
    secret = replace(wanted("db", "api"), content=HELD)
    desired = desired_of(secrets=[secret], rollout=serial_rollout(bake=2.0, timeout=TIMEOUT))
    world = leased_world(
        [version(1), version(2)],
        [service_of("api", on)],
        {"db_v2": view or seen()},
        lives={PATH: document(current), ROLE: ROLE_TTLS},
    )
    return plan_of(desired, world, memory)


def held(plan: Plan) -> set[Reason]:
    """Return why the secret is held."""
    return {hold.reason for hold in plan.holds if hold.secret == "db"}


def test_services_move_to_a_version_whose_lease_is_alive() -> None:
    plan = planned()
    assert [roll.swaps[0].to_name for roll in actions_of(plan, RollService)] == ["db_v2"]
    assert held(plan) == set()


@pytest.mark.parametrize(
    ("view", "memory", "reason", "words"),
    [
        (GONE, SEEN_GONE_BEFORE, Reason.LEASE_VANISHED, "the lease of db_v2 is no longer valid"),
        (GONE, Memory(), Reason.LOOKING_AGAIN, "the bridge looks again to be sure"),
        (
            seen(life(left=-1.0)),
            Memory(),
            Reason.LEASE_VANISHED,
            "the lease of db_v2 has ended",
        ),
        (seen(life(failed="no user")), Memory(), Reason.LEASE_VANISHED, "has ended"),
        (seen(FOREIGN), Memory(), Reason.FOREIGN_LEASE, "not this bridge's"),
        (seen(token=custody(foreign=True)), Memory(), Reason.FOREIGN_LEASE, "not this bridge's"),
    ],
    ids=[
        "gone",
        "gone in one look",
        "past its end",
        "failed",
        "lease of others",
        "token of others",
    ],
)
def test_version_with_an_invalid_or_foreign_lease_is_reported_and_not_rolled_out(
    view: GenerationView, memory: Memory, reason: Reason, words: str
) -> None:
    plan = planned(view, memory)
    assert reason in held(plan)
    assert any(words in hold.message for hold in plan.holds)
    assert actions_of(plan, RollService) == []
    assert actions_of(plan, MintGeneration) == []


def test_alarm_asks_for_a_new_version_before_the_lease_expires() -> None:
    """Two timeouts before the maximum expiry are enough to roll out, and to roll back."""
    last = ROLE_TTLS.max_ttl - 2 * TIMEOUT
    early, late = planned(seen(life(age=last - 60))), planned(seen(life(age=last + 1)))
    assert Reason.LEASE_ENDING not in held(early)
    assert Reason.LEASE_ENDING in held(late)
    assert any("secret/apps/db needs another" in hold.message for hold in late.holds)


def test_a_revoked_lease_in_use_keeps_its_reason_and_raises_the_alarm() -> None:
    plan = planned(GONE, SEEN_GONE_BEFORE, on="db_v2")
    (condition,) = plan.conditions
    assert (condition.reason, condition.has_lost_credential) == (Reason.LEASE_VANISHED, True)
    assert Reason.LEASE_ENDING in held(plan)


def test_the_next_version_is_mirrored_whatever_became_of_the_former_one() -> None:
    plan = planned(GONE, SEEN_GONE_BEFORE, on="db_v2", current=3)
    assert [create.identity.version for create in actions_of(plan, CreateSecret)] == [3]
    assert Reason.LEASE_VANISHED not in held(plan)


def test_unconfirmed_loss_is_reported_although_no_service_would_move() -> None:
    plan = planned(GONE, on="db_v2")
    assert held(plan) == {Reason.LOOKING_AGAIN}
    assert planned(on="db_v2").holds == ()


def test_shared_lease_is_revoked_with_its_last_version() -> None:
    """A pipeline wrote it twice; only the last version to be retired revokes it."""
    first, second = (replace(version(n), labels={**version(n).labels, **LEASE}) for n in (1, 2))
    secret, ended = replace(wanted("db", "api"), content=HELD), {EXPIRED_OR_REVOKED: timestamp(NOW)}
    lives = {PATH: document(3), ROLE: ROLE_TTLS}

    def planned(*secrets: DockerSecret) -> Plan:
        services = [service_of("api", "db_v3")]
        world = leased_world([*secrets, version(3)], services, lives=lives)
        return plan_of(desired_of(secrets=[secret]), world)

    plan = planned(first, second)
    (note,) = (note for note in actions_of(plan, Annotate) if EXPIRED_OR_REVOKED in note.put)
    assert (note.docker_name, lease_steps(plan)) == ("db_v2", {})
    plan = planned(first, replace(second, labels={**second.labels, **ended}))
    assert lease_steps(plan) == {"db_v1": ["RETIRE", "SHORTEN"]}
