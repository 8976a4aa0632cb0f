"""``docker service rollback`` restores the previous spec, which may hold a manual change."""

import json

import pytest

from bridge.model.cycle.actions import Annotate, RollService
from bridge.model.cycle.plan import Plan
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord, quarantine_label_name
from bridge.model.swarm.service import UpdateState
from bridge.model.versions.labels import ROLL
from tests.support.builders import (
    actions_of,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    world_of,
)

GOOD = {"vault-bridge.good": "2026-11-20T00:00:00Z"}
LABEL = f"{ROLL}id-api"
ROLLED = {LABEL: RollRecord(before=(), index=1, at="t", done="t").write()}
REPAIRED = {LABEL: '{"at": "t", "done": "t", "repairs": true}'}
BY_HAND = {
    quarantine_label_name("id-api"): Quarantine(QuarantineCause.OPERATOR, "t", "by hand").write()
}
DONE = UpdateState.ROLLBACK_COMPLETED


def plan(
    *on: str, left: str = "", first: dict[str, str] | None = None, second: dict[str, str]
) -> Plan:
    """Return the plan for a service on some secrets, after a manual rollback from ``left``.

    Args:
        first: Labels of version 1; None if there is no such version.
        second: Labels of version 2.
    """
    rolled_back = {"previous": frozenset({f"id-{left}"}), "update": DONE} if left else {}
    secrets = [secret_of(1, labels=GOOD | first)] if first is not None else []
    secrets.append(secret_of(2, labels=GOOD | second))
    return plan_of(
        desired_of("api"), world_of(document(2), secrets, [service_of("api", *on, **rolled_back)])
    )


def rolls(planned: Plan) -> list[str]:
    """Return the versions that services are rolled to."""
    return [swap.to_name for roll in actions_of(planned, RollService) for swap in roll.swaps]


def marked(planned: Plan) -> list[str]:
    """Return the versions that a plan quarantines."""
    notes = actions_of(planned, Annotate)
    return [note.docker_name for note in notes if quarantine_label_name("id-api") in note.put]


@pytest.mark.parametrize(
    ("on", "first"),
    [(("db_v1",), ROLLED), ((), ROLLED), ((), None)],
    ids=["an old name", "no reference", "no reference and no other version"],
)
def test_a_change_that_was_repaired_and_comes_back_is_repaired_again(
    on: tuple[str, ...], first: dict[str, str] | None
) -> None:
    """After a rotation, the same rollback is an instruction, even if it leaves no reference."""
    repairing = plan(*on, first=first, second=ROLLED)
    (record,) = (note.put[LABEL] for note in actions_of(repairing, Annotate) if LABEL in note.put)
    assert json.loads(record)["repairs"]
    rolled_back = plan(*on, left="db_v2", first=first, second=REPAIRED)
    assert (marked(rolled_back), rolls(rolled_back)) == ([], ["db_v2"])
    instructed = plan(*on, left="db_v2", first=first, second=ROLLED)
    assert (marked(instructed), rolls(instructed)) == (["db_v2"], [])


def test_rollback_of_a_deploy_quarantines_no_older_version() -> None:
    """Otherwise `vault-bridge rollback` would have no target for that service."""
    undone = plan("db_v2", left="db_v1", first=ROLLED, second=ROLLED)
    assert (marked(undone), rolls(undone)) == ([], [])


def test_second_manual_rollback_withdraws_the_first() -> None:
    forward = plan("db_v2", left="db_v1", first=ROLLED, second=ROLLED | BY_HAND)
    assert (marked(forward), rolls(forward)) == ([], [])
    assert [note.drop for note in actions_of(forward, Annotate)] == [
        {quarantine_label_name("id-api")}
    ]


def test_a_service_that_was_rolled_back_to_no_reference_has_not_lost_it() -> None:
    """The next version counts as its first again, so a rollback from that is an instruction too."""
    first = plan(first=ROLLED | BY_HAND, second={})
    assert rolls(first) == ["db_v2"]
    (record,) = (note.put[LABEL] for note in actions_of(first, Annotate) if LABEL in note.put)
    assert "repairs" not in json.loads(record)
