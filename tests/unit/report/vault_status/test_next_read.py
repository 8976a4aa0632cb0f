"""`wait` names the bridge's next read, and concludes nothing from the one before."""

from dataclasses import replace
from math import ceil

import pytest

from bridge.model.reasons import Reason
from bridge.model.text.times import parse_seconds, timestamp
from bridge.model.versions.outcome import Version, VersionOutcome
from bridge.report.vault_status.verdict import (
    InstanceDocuments,
    WaitGoal,
    WaitResult,
    wait_verdicts,
    with_time_of_next_vault_read,
)
from tests.support.builders import PATH, created, plan_of
from tests.support.status_documents import build_status_documents
from tests.unit.report.wait_scenes import BAKED, BEAT, DESIRED, RETIRED, swarm

WRITTEN = parse_seconds(created(3))


def verdict_on(version, *, after, period=30, **changes):
    """Judge a version some seconds into `wait`, while the bridge has seen v2."""
    world = swarm(RETIRED, BAKED)
    documents = build_status_documents(DESIRED, world, plan_of(DESIRED, world)).documents
    instance = InstanceDocuments(
        folder="f",
        heartbeat=replace(BEAT, poll_period=period),
        age=0,
        answered=True,
        index=documents["index"],
        secrets={"db": replace(documents["secrets/db"], **changes)},
        now=WRITTEN + after,
    )
    wanted = Version(version, created(version))
    goal = WaitGoal(str(PATH), wanted, wanted)
    return with_time_of_next_vault_read(
        wait_verdicts(goal, instance)["db"], goal, instance, "db", started=WRITTEN
    )


@pytest.mark.parametrize(
    ("after", "period", "named"), [(1, 30, True), (99, 30, False), (1, None, False)]
)
def test_an_unseen_version_is_unconfirmed(after, period, named):
    verdict = verdict_on(3, after=after, period=period)
    assert verdict.result == WaitResult.UNCONFIRMED
    assert (timestamp(ceil(WRITTEN + 30)) in verdict.message) == named


@pytest.mark.parametrize(
    ("version", "reason", "at_first"),
    [
        (3, Reason.PERMISSION_DENIED, WaitResult.UNCONFIRMED),
        (2, Reason.VERSION_DELETED, WaitResult.UNCONFIRMED),
        (2, Reason.PAUSED, WaitResult.HELD),
    ],
)
def test_an_error_of_a_read_counts_only_after_the_next_one(version, reason, at_first):
    outcome = VersionOutcome(path=str(PATH), version=2, created=created(2), state="held")
    held = {"reason": reason, "rollout": "held", "outcomes": (outcome,)}
    assert verdict_on(version, after=29, **held).result == at_first
    assert verdict_on(version, after=40, **held).result == WaitResult.HELD
