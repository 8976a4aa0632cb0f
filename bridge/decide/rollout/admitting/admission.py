"""Admission: which changes a service may get with its next update.

Say that `api` is due to get `db_v2` and `tls_v5`. Each change first passes the ``admission_gates``
by itself, and the first gate that holds it is reported: `tls` may be paused, for example. The
``admission_rules`` then choose among the changes that passed, because one update carries them all.

``exemptions.EXEMPTIONS`` lists the urgent changes that a gate or rule does not hold.
"""

from __future__ import annotations

from collections.abc import Sequence

from bridge.decide.context import Context
from bridge.decide.rollout.admitting.gates import (
    Peers,
    admission_gates,
    counts_towards_max_services,
)
from bridge.decide.rollout.admitting.rules import admission_rules
from bridge.decide.rollout.judging.records import latest_blocked_rollout
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.rollout.units import hold_incomplete_units, without_turns_within_units
from bridge.model.configuration.window import next_window_opening
from bridge.model.cycle.rollout import ROLLED_BACK, Phase
from bridge.model.reasons import Reason
from bridge.model.swarm.service import PAUSED


def admit_changes(
    rollouts: Sequence[ServiceRollout], requested: frozenset[str], context: Context
) -> None:
    """Put the changes that each service may get now into its ``ready`` list, and hold the rest."""
    peers = Peers(
        rollouts_by_id={rollout.service.id: rollout for rollout in rollouts},
        secrets_with_request=requested,
        newly_failed_on={
            note.secret_id: rollout.service.name
            for rollout in rollouts
            for note in rollout.notes
            if note.reason == Reason.ROLL_FAILED
        },
        awaiting_verdict_on=_versions_awaiting_verdict(rollouts, context),
        unapproved_count=_count_services_needing_approval(rollouts, context),
    )
    for rollout in rollouts:
        if rollout.status.phase == Phase.UNKNOWN:
            continue  # after an inconsistent read, ``assess_service`` has held everything
        for name, binding in rollout.bindings.items():
            # The binding of a secret that was just reverted predates the verdict on it. A change
            # that cannot be made is included, so that a gate reports the reason.
            if binding.hold or (binding.swap and name not in rollout.reverted):
                rollout.ready.append(binding)
        if rollout.ready:
            _apply_gates_and_rules(peers, rollout)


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


def _apply_gates_and_rules(peers: Peers, rollout: ServiceRollout) -> None:
    rollout.latest_block = latest_blocked_rollout(rollout)
    gates = admission_gates(peers)
    holds = []
    for binding in rollout.ready:
        for gate in gates:
            if hold := gate(rollout, binding):
                holds.append(hold)
                break
    rollout.defer_changes(holds)
    hold_incomplete_units(rollout)  # or others would wait for the turn of a change that cannot go
    for rule in admission_rules(peers):
        if rollout.ready:
            rollout.defer_changes(without_turns_within_units(rollout, rule(rollout)))
    hold_incomplete_units(rollout)

    # Announce a rollout outside the windows only now, when no admission rule can still hold it.
    if next_window_opening(rollout.context.rollout.windows, rollout.context.now) is not None:
        for binding in rollout.ready:
            rollout.add_notice_if_expiry_overrides_hold(binding, "rollout.windows is closed")
