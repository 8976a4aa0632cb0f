"""The rollout step of a cycle: bindings, status and verdicts, admission, waves, scheduling."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from bridge.decide.context import Context
from bridge.decide.decision import Decision, each_action_in_own_chain, merge_decisions
from bridge.decide.rollout.admitting.admission import admit_changes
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
from bridge.decide.rollout.judging.records import forget_counts_of_jobs_scaled_up
from bridge.decide.rollout.reporting.conditions import (
    report_crash_loop,
    report_service_down,
    report_swarm_gave_up,
)
from bridge.decide.rollout.reporting.file_fields import (
    answer_file_field_requests,
    pending_requests_to_apply_file_fields,
)
from bridge.decide.rollout.reporting.unrepaired import (
    hold_if_spec_has_removed_secret,
    report_failing_service_with_held_update,
)
from bridge.decide.rollout.scheduler import schedule_updates
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.rollout.situations.availability import (
    record_restarts,
    track_downtime,
    track_outage_after_update,
)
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
    aliases: Mapping[str, AliasState] = field(default_factory=dict)


def plan_rollouts(
    targets: Sequence[SecretTarget], requested: frozenset[str], context: Context
) -> RolloutDecision:
    """Return the status of each service, and the updates that are sent now.

    Args:
        requested: Names of the secrets for which this cycle carries out an operator's request.
    """
    fields = pending_requests_to_apply_file_fields(targets, context)
    at_once = frozenset(name for name, refused in fields.items() if not refused)
    bound = bindings_by_service(targets, at_once, context)
    rollouts, users = _assess_services_and_admit_changes(bound, targets, requested, context)
    # A newer version makes a rollback or repair needless, but only if that version is not held.
    # Otherwise the service falls back to the rollback or repair. That may hold up the change of
    # another secret, which then falls back too.
    while stranded := _fallback_changes_for_held_updates(rollouts):
        wake = {rollout.service.id: rollout.decision.wake for rollout in stranded}
        for rollout, fallbacks in stranded.items():
            bindings = {**rollout.bindings, **fallbacks}
            bound[rollout.service.id] = bindings | hold_conflicting_files(bindings, context.swarm)
        rollouts, users = _assess_services_and_admit_changes(bound, targets, requested, context)
        for rollout in rollouts:
            rollout.wake += wake.get(rollout.service.id, ())  # the hold may end before the fallback
    for rollout in rollouts:
        hold_if_spec_has_removed_secret(rollout)
        report_failing_service_with_held_update(rollout)
    aliases = _coordinate_alias_switches(targets, users, context)
    for rollout in rollouts:
        hold_incomplete_units(rollout)  # last, since any step may have held part of a unit (I18)
    updates = Decision(chains=schedule_updates(rollouts, context))
    gap_marks = []
    for rollout in rollouts:
        report_crash_loop(rollout)
        report_swarm_gave_up(rollout)
        down_since, marks = track_downtime(rollout)
        gap_marks += marks
        if down_since is not None:
            report_service_down(rollout)
        track_outage_after_update(rollout, down_since)
    general = Decision(
        holds=tuple(_holds_for_missing_services(context))
    ) + answer_file_field_requests(fields, users, context.swarm)
    notes = (*record_restarts(rollouts), *forget_counts_of_jobs_scaled_up(rollouts))
    general += Decision(chains=each_action_in_own_chain(*notes, *gap_marks))
    return RolloutDecision(
        # Verdicts precede updates, so that a crash in between cannot exceed ``max_in_flight``.
        decision=merge_decisions((general, *(rollout.decision for rollout in rollouts), updates)),
        rollouts={rollout.service.name: rollout.status for rollout in rollouts},
        users=users,
        verifications=tuple(filter(None, (r.observed.verification for r in rollouts))),
        moving=any(rollout.is_in_progress for rollout in rollouts),
        aliases=aliases,
    )


def _assess_services_and_admit_changes(
    bound: Mapping[str, Mapping[str, Binding]],
    targets: Sequence[SecretTarget],
    requested: frozenset[str],
    context: Context,
) -> tuple[list[ServiceRollout], dict[str, list[ServiceRollout]]]:
    """Assess every service that has or gets a secret, and decide which changes it may get now.

    Return the services as one list, and also grouped by the name of each secret that they use.
    """
    # The services come in the configuration's order, and then all others by name.
    by_name = context.swarm.service_by_name
    listed = (mapping.service for secret in context.desired.secrets for mapping in secret.services)
    services = filter(None, map(by_name.get, dict.fromkeys((*listed, *sorted(by_name)))))
    rollouts = [assess_service(s, bound[s.id], context) for s in services if s.id in bound]
    users: dict[str, list[ServiceRollout]] = {target.secret.name: [] for target in targets}
    for rollout in rollouts:
        for name in rollout.bindings:
            users[name].append(rollout)
    admit_changes(rollouts, requested, context)
    hold_later_waves(rollouts, users, context)
    for rollout in rollouts:
        hold_incomplete_units(rollout)  # so that a whole unit falls back to its rollback
    return rollouts, users


def _fallback_changes_for_held_updates(
    rollouts: Sequence[ServiceRollout],
) -> dict[ServiceRollout, dict[str, Binding]]:
    """Return the rollbacks and repairs to make instead of updates to newer versions that are held.

    Otherwise a service would stay on a failed version or a broken spec for as long as the hold
    lasts. The result is keyed by service, and then by the secret's name.
    """
    stranded: dict[ServiceRollout, dict[str, Binding]] = {}
    for rollout in rollouts:
        ready = rollout.ready_names
        for name, binding in rollout.bindings.items():
            if binding.repair and name not in ready:
                stranded.setdefault(rollout, {})[name] = binding.repair
        for hold in rollout.holds:
            if hold.secret in ready:
                continue  # the hold concerns the present version, which is being replaced
            if hold.reason in (Reason.LOOKING_AGAIN, Reason.WISHED):
                continue  # these end within seconds, and a rollback would restart tasks twice
            if rollback := rollback_if_newer_version_is_held(
                rollout.bindings[hold.secret], rollout.context.swarm
            ):
                stranded.setdefault(rollout, {})[hold.secret] = rollback
        if rollout.abandons_update and not ready and (undo := _rollbacks_of_update(rollout)):
            stranded.setdefault(rollout, {}).update(undo)
    return stranded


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
    targets: Sequence[SecretTarget], users: Mapping[str, Sequence[ServiceRollout]], context: Context
) -> dict[str, AliasState]:
    by_name = {}
    for target in targets:
        if target.secret.aliases:
            partly_proved = partly_proved_version(target, users[target.secret.name], context)
            by_name[target.secret.name] = alias_state_of(target, context, partly_proved)
    for name, aliases in by_name.items():
        coordinate_alias_switch(name, aliases, users[name])
    return by_name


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
