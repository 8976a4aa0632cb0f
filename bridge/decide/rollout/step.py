"""The rollout step of a cycle: bindings, status and verdicts, admission, waves, scheduling."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain

from bridge.decide.context import Context
from bridge.decide.decision import Decision, each_action_in_own_chain, merge_decisions
from bridge.decide.rollout.admitting.admission import admit_changes
from bridge.decide.rollout.admitting.broken_spec import hold_if_spec_has_removed_secret
from bridge.decide.rollout.admitting.deploys import coordinate_alias_switch
from bridge.decide.rollout.admitting.waves import hold_later_waves
from bridge.decide.rollout.assessing.proof import partly_proved_version
from bridge.decide.rollout.assessing.status import assess_service
from bridge.decide.rollout.binding.bindings import (
    Binding,
    bindings_by_service,
    hold_conflicting_files,
    rollback_if_newer_version_is_held,
)
from bridge.decide.rollout.file_fields import (
    answer_file_field_requests,
    notices_on_files,
    pending_requests_to_apply_file_fields,
)
from bridge.decide.rollout.judging.records import (
    forget_count_of_job_scaled_up,
    record_returns_to_alias,
)
from bridge.decide.rollout.scheduler import schedule_updates
from bridge.decide.rollout.service import Assessment, ServiceRollout, group_by_secret
from bridge.decide.rollout.situations.availability import (
    track_outages,
)
from bridge.decide.rollout.situations.harmful_restart import notice_of_next_hold
from bridge.decide.rollout.units import hold_incomplete_units
from bridge.decide.versions.aliases import AliasState, alias_state_of
from bridge.decide.versions.choose import unparsed_service_hold
from bridge.decide.versions.target import SecretTarget, missing_service_message
from bridge.model.configuration.probe import Verification
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.rollout import RolloutStatus
from bridge.model.reasons import Reason


@dataclass(frozen=True, kw_only=True, slots=True)
class RolloutDecision:
    """The decision about all services that have or get a secret.

    Attributes:
        rollouts: The status of each service, by its name.
        users: The services of each secret, by the secret's name.
        moving: Whether any service is being updated, or is baking.
        aliases: The state of each secret's aliases, by the secret's name; secrets without an alias
            are left out.
    """

    decision: Decision
    rollouts: Mapping[str, RolloutStatus]
    users: Mapping[str, Sequence[ServiceRollout]]
    verifications: tuple[Verification, ...]
    moving: bool
    aliases: Mapping[str, AliasState]


def plan_rollouts(
    targets: Sequence[SecretTarget], requested: frozenset[str], context: Context
) -> RolloutDecision:
    """Return the status of each service, and the updates that are sent now.

    Args:
        requested: Names of the secrets for which this cycle carries out an operator's request.
    """
    fields = pending_requests_to_apply_file_fields(targets, context)
    at_once = frozenset(name for name, refused in fields.items() if not refused)
    rollouts = _admit_changes_or_fallbacks(
        bindings_by_service(targets, at_once, context), requested, context
    )
    rollouts = [hold_if_spec_has_removed_secret(r) if r.ready else r for r in rollouts]
    rollouts, aliases = _coordinate_alias_switches(targets, rollouts, context)
    # Last, since any step may have held part of a unit (I18).
    rollouts, updates = schedule_updates(list(map(hold_incomplete_units, rollouts)), context)

    rollouts, outage_labels = track_outages(rollouts)
    users = {target.secret.name: () for target in targets} | group_by_secret(rollouts)
    counts = chain.from_iterable(map(forget_count_of_job_scaled_up, rollouts))
    returns = chain.from_iterable(map(record_returns_to_alias, rollouts))
    general = Decision(
        chains=each_action_in_own_chain(*counts, *returns, *outage_labels),
        holds=tuple(_holds_for_missing_services(context)),
        notices=tuple(chain.from_iterable(map(_notices_on_next_update, rollouts))),
    )
    answers = answer_file_field_requests(fields, users, context.swarm)
    return RolloutDecision(
        # Verdicts precede updates, so that a crash in between cannot exceed ``max_in_flight``.
        decision=merge_decisions(
            (answers, general, *(r.decision for r in rollouts), Decision(chains=updates))
        ),
        rollouts={rollout.service.name: rollout.status for rollout in rollouts},
        users=users,
        verifications=tuple(filter(None, (r.observed.verification for r in rollouts))),
        moving=any(rollout.is_in_progress for rollout in rollouts),
        aliases=aliases,
    )


def _notices_on_next_update(rollout: ServiceRollout) -> Iterator[Hold]:
    for binding in rollout.bindings.values():
        yield from notices_on_files(binding)
        if notice := notice_of_next_hold(rollout, binding):
            yield notice


def _admit_changes_or_fallbacks(
    bound: Mapping[str, Mapping[str, Binding]], requested: frozenset[str], context: Context
) -> list[ServiceRollout]:
    """Assess every service that has or gets a secret, and decide which changes it may get now.

    A newer version makes a rollback or repair needless, but only if that version is not held.
    Otherwise the service falls back to the rollback or repair, and is assessed again with that. It
    may hold up the change of another secret, which then falls back too.
    """
    # The services come in the configuration's order, and then all others by name.
    by_name = context.swarm.service_by_name
    listed = (mapping.service for secret in context.desired.secrets for mapping in secret.services)
    services = filter(None, map(by_name.get, dict.fromkeys((*listed, *sorted(by_name)))))
    assessments = [assess_service(s, bound[s.id], context) for s in services if s.id in bound]
    while True:
        admitted = hold_later_waves(admit_changes(assessments, requested, context), context)
        rollouts = list(map(hold_incomplete_units, admitted))  # so that a whole unit falls back
        fallbacks = list(map(_fallbacks_for_held_changes, rollouts))
        if not any(fallbacks):
            return rollouts
        assessments = [
            _assess_with_fallbacks(rollout, changes) if changes else assessment
            for assessment, rollout, changes in zip(assessments, rollouts, fallbacks, strict=True)
        ]


def _assess_with_fallbacks(rollout: ServiceRollout, fallbacks: Mapping[str, Binding]) -> Assessment:
    bindings = {**rollout.bindings, **fallbacks}
    bindings |= hold_conflicting_files(bindings, rollout.context.swarm)
    assessment = assess_service(rollout.service, bindings, rollout.context)
    return assessment.concluding(rollout.decision.wake)  # the hold may end before the fallback


def _fallbacks_for_held_changes(rollout: ServiceRollout) -> dict[str, Binding]:
    """Return the rollbacks and repairs to make instead of updates to newer versions that are held.

    Otherwise a service would stay on a failed version or a broken spec for as long as the hold
    lasts. The result is keyed by the secret's name.
    """
    ready = rollout.ready_names
    fallbacks = {b.name: b.repair for b in rollout.unchanged_bindings if b.repair}
    for hold in rollout.holds:
        if hold.secret in ready:
            continue  # the hold concerns the present version, which is being replaced
        if hold.reason in (Reason.LOOKING_AGAIN, Reason.WISHED):
            continue  # these end within seconds, and a rollback would restart tasks twice
        binding = rollout.bindings[hold.secret]
        if rollback := rollback_if_newer_version_is_held(binding, rollout.context.swarm):
            fallbacks[hold.secret] = rollback
    if rollout.abandons_update and not ready:
        fallbacks |= _rollbacks_of_update(rollout)
    return fallbacks


def _rollbacks_of_update(rollout: ServiceRollout) -> dict[str, Binding]:
    """Return the rollbacks that undo all of the open update; none if a part has no way back."""
    undo = {}
    for change in rollout.status.changes:
        binding, swarm = rollout.bindings[change.secret], rollout.context.swarm
        rollback = rollback_if_newer_version_is_held(binding, swarm, abandons=True)
        if rollback is None:
            return {}
        undo[change.secret] = rollback
    return undo


def _coordinate_alias_switches(
    targets: Sequence[SecretTarget], rollouts: Sequence[ServiceRollout], context: Context
) -> tuple[list[ServiceRollout], dict[str, AliasState]]:
    """Return the services with the holds that aliases need, and the state of each alias."""
    users = group_by_secret(rollouts)
    by_id = {rollout.service.id: rollout for rollout in rollouts}
    aliases = {}
    for target in (target for target in targets if target.secret.aliases):
        name = target.secret.name
        partly_proved = partly_proved_version(target, users.get(name, ()), context)
        aliases[name] = alias_state_of(target, context, partly_proved)
        own = [by_id[rollout.service.id] for rollout in users.get(name, ())]
        by_id |= {r.service.id: r for r in coordinate_alias_switch(name, aliases[name], own)}
    return list(by_id.values()), aliases


def _holds_for_missing_services(context: Context) -> Iterator[Hold]:
    """Yield a hold for each listed service that does not exist, or could not be read."""
    swarm, reason = context.swarm, Reason.SERVICE_MISSING
    for secret in context.desired.secrets:
        for mapping in secret.services:
            name = mapping.service
            if name in swarm.service_by_name:
                continue
            message = missing_service_message(name, secret, swarm, context.instance)
            missing = Hold(secret=secret.name, reason=reason, message=message, service=name)
            yield unparsed_service_hold(secret.name, name, swarm) or missing
