"""Without the swarm, leases in use are renewed, and nothing else is done."""

from dataclasses import replace

import pytest

from bridge.decide.context import Context
from bridge.decide.credentials.outage import (
    MAX_LOOKUP_PAUSE,
    MIN_LOOKUP_PAUSE,
    credential_status_in_outage,
    ids_retired_by,
    next_lookup_at,
    plan_renewals_in_swarm_outage,
    versions_to_keep_alive,
)
from bridge.model.cycle.actions import Annotate, CredentialStep
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.world import LastRead
from bridge.model.reasons import Reason
from bridge.model.stored.leased import Gone
from bridge.model.stored.marks import Quarantine, QuarantineCause
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import RoleDocument, Unknown
from bridge.model.versions.labels import RETIRING
from tests.support.builders import (
    NOW,
    custody,
    desired_of,
    generation_secret,
    leased,
    leased_world,
    life,
    plan_of,
    seen,
    service_of,
)

DESIRED = desired_of(secrets=[leased("api", grace=30.0)])
AWAY = Unknown(Reason.VAULT_UNREACHABLE, "no answer")
DUE = life(250, 350)
TOKEN_DUE = custody(expires_at=NOW + 10, granted=60.0, period=60.0)


def situation(view, *, used=True, memory=Memory()):
    """Return a generation of a role with a TTL of 600 s and a maximum of one hour."""
    services = [service_of("api", "db_v1")] if used else []
    role = RoleDocument(600.0, 3600.0)
    world = leased_world([generation_secret(1)], services, {"db_v1": view}, lives=role)
    return world.swarm.versions[0], Context(DESIRED, world, memory, NOW)


def kept(swarm, instance="default", **more):
    versions = versions_to_keep_alive(LastRead(swarm=swarm, **more), instance)
    return {version.identity.version for version in versions}


def test_generations_in_use_and_the_newest_are_kept():
    secrets = [generation_secret(number) for number in (1, 2, 3)]
    swarm = leased_world(secrets, [service_of("api", "db_v2")]).swarm
    assert kept(swarm) == {2, 3}
    assert not kept(swarm, "another")


def test_generations_that_a_service_may_yet_get_are_kept():
    """One has failed on another service, and the other awaits its turn behind it."""
    suspect = {
        "vault-bridge.aside.id-api": Quarantine(
            QuarantineCause.SUSPECT, timestamp(NOW), "x"
        ).write()
    }
    withdrawn = {
        "vault-bridge.aside": Quarantine(QuarantineCause.FAILURE, timestamp(NOW), "x").write()
    }
    secrets = [
        generation_secret(1),
        generation_secret(2, good=False),
        generation_secret(3, good=False, labels=suspect),
        generation_secret(4, good=False, labels=withdrawn),
    ]
    assert kept(leased_world(secrets, [service_of("api", "db_v1")]).swarm) == {1, 2, 3}


def test_retiring_generation_is_not_kept_even_if_a_service_has_it():
    secret = generation_secret(1, labels={RETIRING: timestamp(NOW)})
    assert not kept(leased_world([secret], [service_of("api", "db_v1")]).swarm)


def test_retirement_counts_from_its_decision():
    world = leased_world([generation_secret(1), generation_secret(2)], [service_of("api", "db_v2")])
    plan = plan_of(DESIRED, world)
    assert ids_retired_by(plan) == {"id-db_v1"}
    newest = world.swarm.version_by_id["id-db_v2"]
    mark = Annotate.for_version(
        newest, reason=Reason.RETIRING, why="", put={RETIRING: timestamp(NOW)}
    )
    assert not kept(world.swarm, retired=ids_retired_by(replace(plan, chains=((mark,),))))


@pytest.mark.parametrize(
    ("view", "steps"),
    [
        (seen(life(10, 590)), []),
        (seen(DUE, TOKEN_DUE), [CredentialStep.RENEW_CUSTODY, CredentialStep.RENEW_LEASE]),
        (
            seen(life(100, 10, granted=30.0, renewed=True), TOKEN_DUE),
            [CredentialStep.RENEW_CUSTODY],
        ),
        (seen(life(100, 50, granted=120.0, renewed=True)), [CredentialStep.RENEW_LEASE]),
        (seen(DUE, custody(renewed=False)), [CredentialStep.MAKE_PERMANENT]),
        (seen(Gone()), []),
        (seen(AWAY, AWAY), []),
    ],
    ids=["early", "due", "shortened", "role raised", "provisional", "gone", "unknown"],
)
def test_only_due_renewals_follow(view, steps):
    chains = plan_renewals_in_swarm_outage(*situation(view)).chains
    assert [action.step for (action,) in chains] == steps


@pytest.mark.parametrize(
    ("view", "memory", "deadline"),
    [
        (seen(DUE), Memory(), 3600 - 250),
        (seen(life(400, 200)), Memory(), 200),
        (seen(DUE, TOKEN_DUE), Memory(), 10),
        (seen(AWAY, AWAY), Memory(lives={"id-db_v1": life(400, 80)}), 80),
        (seen(Gone()), Memory(vanished={"id-db_v1": NOW - 5}), -5),
    ],
    ids=["renewed", "renewals fail", "custody overdue", "vault away", "revoked"],
)
def test_deadline_is_the_maximum_expiry_only_while_renewals_work(view, memory, deadline):
    assert credential_status_in_outage(*situation(view, memory=memory)).deadline == NOW + deadline


def test_unused_generation_sets_no_deadline():
    assert credential_status_in_outage(*situation(seen(DUE), used=False)).deadline is None


def test_next_lookup_comes_before_the_expiry():
    assert NOW + 100 < next_lookup_at(*situation(seen(life(10, 590)))) <= NOW + 190
    assert next_lookup_at(*situation(seen(life(520, 80)))) == NOW + 10
    assert next_lookup_at(*situation(seen(AWAY, AWAY))) == NOW + MIN_LOOKUP_PAUSE
    assert next_lookup_at(*situation(seen(Gone()))) == NOW + MAX_LOOKUP_PAUSE
