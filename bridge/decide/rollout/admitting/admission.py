"""Admission: which changes a service may get with its next update.

Each change passes the ``GATES`` by itself, and the first hold is reported. The ``RULES`` then
choose among the changes that passed, because one update carries them all. Which changes a
gate or rule lets through all the same is in ``exemptions.EXCEPTIONS``.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bridge.decide.context import Context
from bridge.decide.rollout.admitting.case import Case, is_unapproved
from bridge.decide.rollout.admitting.gates import GATES
from bridge.decide.rollout.admitting.rules import RULES
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.judging.records import latest_block
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.rollout.situations.together import held_for_partners
from bridge.model.configuration.window import opening_of
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.rollout import ROLLED_BACK, Phase
from bridge.model.reasons import Reason
from bridge.model.swarm.service import PAUSED


def admit(rollouts: Sequence[ServiceRollout], requested: frozenset[str], context: Context) -> None:
    """Put the changes that each service may get now into its ``ready``, and hold all others."""
    others = {rollout.service.id: rollout for rollout in rollouts}
    failing = _new_failures(rollouts)
    unjudged = _stopped_without_verdict(rollouts, context)
    unapproved = _count_unapproved(rollouts, context)
    for rollout in rollouts:
        if rollout.status.phase == Phase.UNKNOWN:
            continue  # after an inconsistent read, ``assess`` has held everything
        due = _due_changes(rollout)
        if not due:
            continue
        rollout.ready = due
        case = Case(
            rollout=rollout,
            context=context,
            block=latest_block(rollout),
            others=others,
            requested=requested,
            failing=failing,
            unjudged=unjudged,
            unapproved=unapproved,
        )
        _apply_rules(case)


def _new_failures(rollouts: Sequence[ServiceRollout]) -> dict[str, str]:
    """Return the service on which each version was just found to fail, by the version's id."""
    failing = {}
    for rollout in rollouts:
        for note in rollout.notes:
            if note.reason == Reason.ROLL_FAILED:
                failing[note.secret_id] = rollout.service.name
    return failing


def _stopped_without_verdict(
    rollouts: Sequence[ServiceRollout], context: Context
) -> dict[str, str]:
    """Return ``Case.unjudged``. With `start-first`, Swarm's rollback may end within one read."""
    unjudged = {}
    for rollout in rollouts:
        service = rollout.service
        if service.torn and service.update in ROLLED_BACK | PAUSED:
            for version in context.swarm.rolling_to(context.instance, service.id):
                if not version.is_quarantined_for(service.id):
                    unjudged[version.id] = service.name
    return unjudged


def _due_changes(rollout: ServiceRollout) -> list[Binding]:
    """Return the bindings that should move, including those that cannot: a gate reports them."""
    due = []
    for name, binding in rollout.bindings.items():
        # The binding of a secret that was just reverted predates the verdict on it.
        can_move = binding.swap and name not in rollout.reverted
        if can_move or binding.hold:
            due.append(binding)
    return due


def _count_unapproved(rollouts: Sequence[ServiceRollout], context: Context) -> int:
    """Count and mark the services that ``max_services`` applies to."""
    if context.desired.max_services is None:
        return 0
    count = 0
    for rollout in rollouts:
        if rollout.service.reruns:
            continue  # no task of a job is restarted
        # A rollback or repair in between must not bring the count below the limit.
        changes = (binding.postponed or binding for binding in rollout.bindings.values())
        if any(is_unapproved(binding, context) for binding in changes):
            rollout.is_counted = True
            count += 1
    return count


def _apply_rules(case: Case) -> None:
    rollout, context = case.rollout, case.context
    rollout.defer(_gate_holds(case))
    for rule in RULES:
        if rollout.ready:
            rollout.defer(rule(case))
    rollout.defer(held_for_partners(rollout))

    # Announce a rollout outside the windows only now, when no admission rule can still hold it.
    if opening_of(context.rollout.windows, context.now) is not None:
        for binding in rollout.ready:
            rollout.add_forced_notice(binding, "rollout.windows is closed")


def _gate_holds(case: Case) -> Iterator[Hold]:
    """Yield the hold of the first gate that stops each change."""
    for binding in case.rollout.ready:
        for gate in GATES:
            if hold := gate(case, binding):
                yield hold
                break
