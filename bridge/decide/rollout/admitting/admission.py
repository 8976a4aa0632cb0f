"""Admission: which changes a service may get with its next update.

Say that `api` is due to get `db_v2` and `tls_v5`. Each change first passes the ``ADMISSION_GATES``
by itself, and the first gate that holds it is reported: `tls` may be paused, for example. The
``ADMISSION_RULES`` then choose among the changes that passed, because one update carries them all.

``exemptions.EXEMPTIONS`` lists the urgent changes that a gate or rule does not hold.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bridge.decide.context import Context
from bridge.decide.rollout.admitting.case import AdmissionInput, counts_towards_max_services
from bridge.decide.rollout.admitting.gates import ADMISSION_GATES
from bridge.decide.rollout.admitting.rules import ADMISSION_RULES
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.judging.records import latest_blocked_rollout
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.rollout.units import hold_incomplete_units, without_turns_within_units
from bridge.model.configuration.window import next_window_opening
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.rollout import ROLLED_BACK, Phase
from bridge.model.reasons import Reason
from bridge.model.swarm.service import PAUSED


def admit_changes(
    rollouts: Sequence[ServiceRollout], requested: frozenset[str], context: Context
) -> None:
    """Put the changes that each service may get now into its ``ready`` list, and hold the rest."""
    others = {rollout.service.id: rollout for rollout in rollouts}
    failing = _newly_failed_versions(rollouts)
    unjudged = _versions_awaiting_verdict(rollouts, context)
    unapproved = _count_services_needing_approval(rollouts, context)
    for rollout in rollouts:
        if rollout.status.phase == Phase.UNKNOWN:
            continue  # after an inconsistent read, ``assess_service`` has held everything
        due = _due_changes(rollout)
        if not due:
            continue
        rollout.ready = due
        case = AdmissionInput(
            rollout=rollout,
            context=context,
            latest_block=latest_blocked_rollout(rollout),
            rollouts_by_id=others,
            secrets_with_request=requested,
            newly_failed_on=failing,
            awaiting_verdict_on=unjudged,
            unapproved_count=unapproved,
        )
        _apply_gates_and_rules(case)


def _newly_failed_versions(rollouts: Sequence[ServiceRollout]) -> dict[str, str]:
    """Map the id of each version that failed in this cycle to the name of the failing service."""
    failing = {}
    for rollout in rollouts:
        for note in rollout.notes:
            if note.reason == Reason.ROLL_FAILED:
                failing[note.secret_id] = rollout.service.name
    return failing


def _versions_awaiting_verdict(
    rollouts: Sequence[ServiceRollout], context: Context
) -> dict[str, str]:
    """Return the versions whose verdict must wait for the next cycle.

    The result maps each version's id to the name of a service whose update Swarm has paused or
    rolled back. That service changed while the bridge was reading it, so its tasks cannot be judged
    yet. With `start-first`, Swarm's rollback may end within one read.
    """
    unjudged = {}
    for rollout in rollouts:
        service = rollout.service
        if service.is_inconsistent and service.update in ROLLED_BACK | PAUSED:
            for version in context.swarm.versions_rolling_to(context.instance, service.id):
                if not version.is_quarantined_for(service.id):
                    unjudged[version.id] = service.name
    return unjudged


def _due_changes(rollout: ServiceRollout) -> list[Binding]:
    """Return the changes that the service needs, including those that cannot be made.

    A change cannot be made if its version is withheld, for example. It is included so that a gate
    reports the reason.
    """
    due = []
    for name, binding in rollout.bindings.items():
        # The binding of a secret that was just reverted predates the verdict on it.
        can_move = binding.swap and name not in rollout.reverted
        if can_move or binding.hold:
            due.append(binding)
    return due


def _count_services_needing_approval(rollouts: Sequence[ServiceRollout], context: Context) -> int:
    """Count the services that are due for a new version whose rollout nobody has approved.

    If there are more than ``max_services``, they wait for approval unless their change is urgent.
    A version whose rollout has begun is not counted, nor is a job that an update would run again.

    Also set ``counts_towards_limits`` on each counted service. Return 0 if ``max_services`` is not
    set.
    """
    if context.desired.max_services is None:
        return 0
    count = 0
    for rollout in rollouts:
        if rollout.service.update_would_rerun:
            continue  # no task of a job is restarted
        # A rollback or repair in between must not bring the count below the limit.
        changes = (binding.postponed or binding for binding in rollout.bindings.values())
        if any(counts_towards_max_services(binding, context) for binding in changes):
            rollout.counts_towards_limits = True
            count += 1
    return count


def _apply_gates_and_rules(case: AdmissionInput) -> None:
    rollout, context = case.rollout, case.context
    rollout.defer_changes(_first_gate_hold_for_each_change(case))
    hold_incomplete_units(rollout)  # or others would wait for the turn of a change that cannot go
    for rule in ADMISSION_RULES:
        if rollout.ready:
            rollout.defer_changes(without_turns_within_units(rollout, rule(case)))
    hold_incomplete_units(rollout)

    # Announce a rollout outside the windows only now, when no admission rule can still hold it.
    if next_window_opening(context.rollout.windows, context.now) is not None:
        for binding in rollout.ready:
            rollout.add_notice_if_expiry_overrides_hold(binding, "rollout.windows is closed")


def _first_gate_hold_for_each_change(case: AdmissionInput) -> Iterator[Hold]:
    """For each pending change of the service, yield the hold of the first gate that stops it."""
    for binding in case.rollout.ready:
        for gate in ADMISSION_GATES:
            if hold := gate(case, binding):
                yield hold
                break
