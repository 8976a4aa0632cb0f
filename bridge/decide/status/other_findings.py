"""Turns holds and notices into ranked findings, for all steps of a cycle except the rollout."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bridge.decide.context import Context
from bridge.decide.decision import Decision
from bridge.decide.versions.notices import removal_notices
from bridge.decide.versions.target import SecretTarget
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.findings import StatusFinding
from bridge.model.cycle.ranks import Rank
from bridge.model.reasons import Reason, State
from bridge.model.swarm.view import group_by_key

_RANK_BY_WARNING = {
    Reason.OVERDUE: Rank.OVERDUE,
    Reason.LEASE_UNSTABLE: Rank.LEASE_UNSTABLE,
    Reason.CONTENT_CHANGED: Rank.CONTENT_CHANGED,
    Reason.CONTENT_DAMAGED: Rank.CONTENT_DAMAGED,
}
"""The notices that a status shows. Others are only for the log, or belong to one service."""


def non_rollout_findings(
    targets: Sequence[SecretTarget],
    context: Context,
    *,
    decision: Decision,
    leases: Decision,
    aliases: Decision,
) -> Iterator[StatusFinding]:
    """Yield the status findings that come from leases, aliases and warnings, and not from rollouts.

    Args:
        decision: Everything that this cycle has decided, including ``leases`` and ``aliases``.
        leases: The part of the decision that renews and revokes credentials.
        aliases: The part of the decision that switches aliases.
    """
    for hold in leases.holds:
        # Skip unconfigured secrets: they get an expiry alarm if a service is in danger.
        if hold.secret not in context.unconfigured_versions:
            yield hold.as_finding(Rank.LEASE_HELD, State.HELD)
    for hold in aliases.holds:
        yield hold.as_finding(Rank.ALIAS_BEHIND)
    for hold in reversed(decision.holds):  # the newest generation first
        if hold.reason == Reason.REVOCATION_FAILED:
            yield hold.as_finding(Rank.UNREVOKED, State.HELD)
        elif hold.reason == Reason.WISH_REFUSED:
            yield hold.as_finding(Rank.REQUEST_REFUSED, State.SYNCED)
    for notice in reversed(aliases.notices):
        yield notice.as_finding(Rank.ALIAS_WARNING, State.SYNCED)
    for rank, notice in _ranked_warnings(targets, decision.notices, context):
        yield notice.as_finding(rank, State.SYNCED)


def _ranked_warnings(
    targets: Sequence[SecretTarget], notices: Sequence[Hold], context: Context
) -> Iterator[tuple[Rank, Hold]]:
    for notice in notices:
        if notice.reason in _RANK_BY_WARNING:
            yield _RANK_BY_WARNING[notice.reason], notice
    # One deploy usually hits several services, and the warning names them all.
    deploys = group_by_key(
        (n.secret, n.message) for n in notices if n.reason == Reason.STALE_DEPLOY
    )
    for name, messages in deploys.items():
        message = "; ".join(messages)
        yield Rank.STALE_DEPLOY, Hold(secret=name, reason=Reason.STALE_DEPLOY, message=message)
    for notice in removal_notices(targets).values():
        yield Rank.VERSION_REMOVED, notice
    # The name that a tree derives from one of its paths may be that of another secret.
    names = {target.secret.name for target in targets}
    for hold in reversed(context.unmet):
        if hold.secret in names and not hold.service:
            yield Rank.NAME_CLASH, hold
