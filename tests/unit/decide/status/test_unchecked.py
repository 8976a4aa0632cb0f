"""A command learns from the leader's lease which credentials `precheck` does not watch."""

from dataclasses import replace

import pytest

from bridge.decide.status.unchecked import with_prechecks_skipped_by_leader
from bridge.model.configuration.probe import Engine, Precheck
from bridge.model.cycle.leadership import HOLDER_LABEL, LeaderLeaseHolder
from bridge.model.cycle.unchecked import WhyCredentialIsUnchecked
from bridge.model.text.times import timestamp
from tests.support.builders import (
    NOW,
    desired_of,
    generation_secret,
    leased,
    leased_world,
    plan_of,
    service_of,
)

PRECHECK = Precheck(engine=Engine.MYSQL, host="db", port=3306)
LEADER = LeaderLeaseHolder(id="i", host="h", process="", configuration="", at=timestamp(NOW))


def _cause(
    holder: LeaderLeaseHolder | None, precheck: Precheck | None = PRECHECK, *, used: bool = True
) -> WhyCredentialIsUnchecked | None:
    desired = desired_of(
        secrets=[replace(leased("api"), prechecks=(precheck,) if precheck else ())]
    )
    world = leased_world([generation_secret(1)], [service_of("api", "db_v1")] if used else [])
    stored = LeaderLeaseHolder.read({HOLDER_LABEL: holder.write()}) if holder else None
    plan = with_prechecks_skipped_by_leader(
        plan_of(desired, world), stored, desired, world.swarm, NOW
    )
    return plan.conditions[0].unchecked


@pytest.mark.parametrize("cause", [None, *WhyCredentialIsUnchecked])
def test_the_leader_gives_the_cause(cause: WhyCredentialIsUnchecked | None) -> None:
    assert _cause(replace(LEADER, unchecked={"db": cause} if cause else {})) == cause


@pytest.mark.parametrize("holder", [None, replace(LEADER, at=timestamp(NOW - 60))])
def test_nothing_is_checked_without_a_leader(holder: LeaderLeaseHolder | None) -> None:
    assert _cause(holder) == WhyCredentialIsUnchecked.NO_BRIDGE
    assert _cause(holder, None) is None
    assert _cause(holder, used=False) is None
