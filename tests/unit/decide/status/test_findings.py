"""The rank that each finding gets, and the findings that are not reported."""

from dataclasses import replace

import pytest

from bridge.decide.cycle import decide_with_steps
from bridge.decide.decision import Decision
from bridge.decide.rollout.reporting.findings import findings_of as findings_on_service
from bridge.decide.rollout.service import Fault
from bridge.decide.status.findings import findings_of, non_rollout_findings
from bridge.decide.status.status_row import ServiceOfSecret, StatusRow
from bridge.model.configuration.desired import AskedBy
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.findings import outranked_findings, top_ranked
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.ranks import Rank
from bridge.model.reasons import Reason, State
from bridge.model.stored.audit_head import AuditHead
from bridge.model.stored.refusals import RefusedWrite
from tests.support.builders import NOW, desired_of, document, secret_of, service_of, world_of
from tests.unit.decide.inputs.tree_scenes import TREE
from tests.unit.decide.rollout.damage_scenes import FAILED_ON_WEB, REJECTED
from tests.unit.decide.rollout.placement_scenes import GOOD, THEN


def decided(labels=GOOD, *, inferred=False, **swarm):
    """Return the decision on ``db``, beside ``old``, which has left the configuration."""
    secrets = [secret_of(1, labels=labels), secret_of(1, name="old")]
    world = world_of(document(1), secrets, [service_of("api", "db_v1")], **swarm)
    world = replace(world, vault=replace(world.vault, inferred=inferred))
    return decide_with_steps(desired_of("api"), world, Memory(), NOW)


def hold(reason=Reason.PAUSED, **fields):
    return replace(Hold(secret="db", reason=reason, message="why"), **fields)


def user(state, name="api", **fields):
    finding = hold(service=name).as_finding(Rank.PROGRESS, state)
    return ServiceOfSecret(name, 1, AskedBy.FILE, [replace(finding, **fields)])


def findings(steps, target_fields=(), **fields):
    target = replace(steps.versions.targets[0], **dict(target_fields))
    return findings_of(StatusRow(name="db", target=target, **fields), steps.context)


@pytest.mark.parametrize(
    ("version_hold", "rank"),
    [
        (None, Rank.SERVICE_HELD),
        (hold(), Rank.VERSION_HELD),
        (hold(waits=True), Rank.VERSION_AWAITED),
    ],
)
def test_the_next_version_comes_before_a_held_service(version_hold, rank):
    assert (
        findings(decided(), {"hold": version_hold}, services=[user(State.HELD)]).shown.rank == rank
    )


@pytest.mark.parametrize(
    ("fields", "rank"),
    [
        ({"audit": AuditHead(error="full")}, Rank.UP_TO_DATE),
        ({"audit": AuditHead(error="full", holds=True)}, Rank.AUDIT_UNWRITABLE),
        ({"labels": FAILED_ON_WEB}, Rank.FAILED_ON_REMOVED),
        ({"labels": FAILED_ON_WEB | REJECTED}, Rank.UP_TO_DATE),
    ],
)
def test_stored_trouble_is_reported_only_while_it_holds_something_up(fields, rank):
    assert findings(decided(**fields)).shown.rank == rank


REFUSED = {"db": RefusedWrite(Reason.SWARM_REFUSED, "no", THEN, ("api",))}


@pytest.mark.parametrize("inferred", [False, True])
@pytest.mark.parametrize("target", [{}, {"vault_version": None}])
def test_a_refusal_without_a_due_action_counts_only_if_vault_was_not_read(inferred, target):
    refusal = findings(decided(inferred=inferred, refusals=REFUSED), target).refusal
    assert (refusal is not None) == (inferred and bool(target))


def test_a_refusal_or_a_lost_release_concerns_only_its_service():
    users = [
        user(State.ROLLING),
        user(State.ROLLING, "web"),
        ServiceOfSecret("shop", 1, AskedBy.FILE, []),
    ]
    holds = [hold(Reason.RELEASE_ROLLED_BACK, service="shop")]
    completed = findings(decided(refusals=REFUSED), services=users, holds=holds).services
    ranks = [top_ranked(each.findings).rank for each in completed]
    assert ranks == [Rank.UPDATE_REFUSED, Rank.PROGRESS, Rank.RELEASE_LOST]


@pytest.mark.parametrize(
    ("refusals", "rank"),
    [
        ({}, Rank.EXPIRES_IN_OUTAGE),
        ({"db": RefusedWrite(Reason.VAULT_UNREACHABLE, "no", THEN)}, Rank.REFUSED),
    ],
)
def test_an_undated_expiry_yields_only_to_the_outage_itself(refusals, rank):
    alarm = hold(Reason.LEASE_ENDING, cause=Reason.VAULT_UNREACHABLE)
    shown = findings(decided(refusals=refusals), services=[user(State.ROLLING)], alarm=alarm).shown
    assert shown.rank == rank


@pytest.mark.parametrize(
    ("fields", "times"),
    [({}, 1), ({"message": "it failed on api", "is_named": True}, 1), ({"message": ""}, 0)],
)
def test_a_message_names_its_service_once(fields, times):
    shown = findings(decided(), services=[user(State.HELD, **fields)]).shown
    assert shown.message.count("api") == times


def test_a_finding_without_a_message_is_not_listed():
    shown = hold().as_finding(Rank.PAUSED)
    assert not outranked_findings([shown, replace(shown, message="")], shown)


@pytest.mark.parametrize("is_of_tree", [False, True])
def test_the_configuration_is_named_only_for_a_secret_of_no_tree(is_of_tree):
    context = decided().context
    tree = replace(TREE, name="{path}") if is_of_tree else TREE
    context = replace(context, desired=replace(context.desired, trees=(tree,)))
    assert (
        "configuration" in findings_of(StatusRow(name="old"), context).shown.message
    ) != is_of_tree


@pytest.mark.parametrize(
    ("step", "held", "ranks"),
    [
        ("leases", hold(), [Rank.LEASE_HELD]),
        ("leases", hold(secret="old"), []),
        ("decision", hold(Reason.WISH_REFUSED), [Rank.REQUEST_REFUSED]),
        ("unmet", hold(), [Rank.NAME_CLASH]),
        ("unmet", hold(secret="other"), []),
        ("unmet", hold(service="api"), []),
    ],
)
def test_a_hold_beside_the_rollout_is_ranked_by_its_step(step, held, ranks):
    steps = decided()
    decisions = dict.fromkeys(("decision", "leases", "aliases", "unmet"), Decision())
    decisions[step] = Decision(holds=(held,))
    context = replace(steps.context, unmet=decisions.pop("unmet").holds)
    reported = non_rollout_findings(steps.versions.targets, context, **decisions)
    assert [finding.rank for finding in reported] == ranks


def test_each_worse_fact_about_a_service_displaces_the_earlier_ones():
    (rollout,) = decided().services.users["db"]
    rollout = replace(rollout, advancing=frozenset({"db"}))
    assert top_ranked(findings_on_service(rollout, "db")).reason == Reason.ROLLING
    for state, reason in (
        (State.HELD, Reason.CANNOT_START),
        (State.DEGRADED, Reason.SERVICE_UNHEALTHY),
        (State.DEGRADED, Reason.CANNOT_BE_SCHEDULED),
        (State.DEGRADED, Reason.ROLL_FAILED),
    ):
        rollout = rollout.concluding([Fault("db", reason, "why", state == State.DEGRADED)])
        shown = top_ranked(findings_on_service(rollout, "db"))
        assert (shown.state, shown.reason) == (state, reason)
