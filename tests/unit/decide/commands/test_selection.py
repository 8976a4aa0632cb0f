"""What `sync NAME...` waits and answers for."""

from dataclasses import replace

import pytest

from bridge.decide.commands.selection import SecretSelection
from bridge.model.configuration.desired import Content, Format, Tree
from bridge.model.cycle.actions import NoteState
from bridge.model.cycle.conditions import Condition, Hold, LeaseCondition, ServiceCondition
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.rollout import Phase, RolloutStatus, SecretChange
from bridge.model.reasons import Reason, State
from bridge.report.status.exits import exit_code
from bridge.sources.kv.source import KvPrefix
from tests.support.builders import NOW, desired_of, secret_of, wanted, world_of

TREE = Tree(
    folder=KvPrefix("", "secret", "t/"), content=Content(format=Format.JSON), name="t_{path}"
)
DESIRED = replace(desired_of(secrets=[wanted("db"), wanted("other")]), trees=(TREE,))


def condition(name, state=State.SYNCED, **more):
    return Condition(
        name=name,
        state=state,
        reason=Reason.BAKING,
        message="",
        vault_version=2,
        running_version=2,
        **more,
    )


def plan(db=None, **more):
    conditions = (db or condition("db"), condition("other"))
    return replace(Plan(chains=(), holds=(), conditions=conditions), **more)


def hold(secret, reason=Reason.PATH_MISSING, **more):
    return Hold(secret=secret, reason=reason, message="", **more)


def retiring(next_at):
    lease = LeaseCondition(
        version=1,
        lease_expires_at=None,
        custody_expires_at=None,
        max_expiry=None,
        next="",
        next_at=next_at,
    )
    return plan(condition("db", leases=(lease,)), rolling=True)


def updating(**status):
    version = world_of({}, [secret_of(2)]).swarm.versions[0]
    changes = (SecretChange(version, record=None),)
    rollout = RolloutStatus(phase=Phase.ROLLING_BACK, changes=changes, **status)
    return plan(rollouts={"api": rollout}, **MOVING)


MOVING = {"rolling": True, "moving": True}
BAKING = ServiceCondition(name="api", version=2, state=State.ROLLING, reason=Reason.BAKING)


@pytest.mark.parametrize(
    ("work", "own_waits", "leader_waits"),
    [
        (plan(), False, False),
        (plan(chains=((NoteState("db", {}, {}, Reason.BAKING, ""),),)), True, True),
        (plan(holds=(hold("db", waits=True),)), True, False),
        (plan(condition("db", State.ROLLING), **MOVING), True, False),
        (plan(condition("db", services=(BAKING,)), **MOVING), True, True),
        (updating(in_flight=True), True, True),
        (updating(), False, False),
        (retiring(NOW + 5), True, True),
        (retiring(NOW + 3600), False, True),
    ],
    ids=["idle", "action", "hold", "retry", "bake", "rollback", "stuck", "revocation", "grace"],
)
def test_work_on_a_secret_delays_its_own_sync_and_a_leader(work, own_waits, leader_waits):
    own, other = SecretSelection(DESIRED, ["db"]), SecretSelection(DESIRED, ["other"])
    assert own.is_finished(work, NOW, leads=False) != own_waits
    assert other.is_finished(work, NOW, leads=False)
    assert other.is_finished(work, NOW, leads=True) != leader_waits
    assert SecretSelection(DESIRED).is_finished(work, NOW, leads=True) == work.finished


@pytest.mark.parametrize(
    ("name", "held", "code"),
    [
        ("db", hold("other"), 0),
        ("db", hold("other", Reason.DATABASE_UNREACHABLE), 0),
        ("db", hold("db"), 3),
        ("db", hold("db", Reason.VAULT_UNREACHABLE), 4),
        ("db", hold("", Reason.MANY_MISSING), 3),
        ("db", hold(TREE.name), 0),
        ("t_a", hold(TREE.name), 3),
    ],
)
def test_the_holds_that_count(name, held, code):
    assert exit_code(SecretSelection(DESIRED, [name]).filter_plan(plan(holds=(held,)), NOW)) == code


def test_a_name_is_not_unknown_while_its_tree_cannot_be_listed():
    selection, world = SecretSelection(DESIRED, ["db", "t_a"]), world_of({})
    assert not selection.are_all_configured
    assert selection.unknown_names(plan(), world) == ["t_a"]
    unlisted = plan(conditions=(condition("db"), condition(TREE.name, State.HELD)))
    assert not selection.unknown_names(unlisted, world)
