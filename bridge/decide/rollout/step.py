"""The rollout step of a cycle: bindings, status and verdicts, admission, waves, scheduling."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from bridge.decide.context import Context
from bridge.decide.decision import Decision, one_by_one, total
from bridge.decide.rollout.admitting.admission import admit
from bridge.decide.rollout.admitting.deploys import gather_for_switch
from bridge.decide.rollout.admitting.waves import hold_later_waves
from bridge.decide.rollout.assessing.proof import partly_proved_version
from bridge.decide.rollout.assessing.status import assess
from bridge.decide.rollout.binding.bindings import (
    Binding,
    bindings_by_service,
    hold_conflicts,
    rollback_instead,
)
from bridge.decide.rollout.binding.vault_service import held_after_seals, note_seals
from bridge.decide.rollout.reporting.conditions import (
    report_crash_loop,
    report_down,
    report_given_up,
)
from bridge.decide.rollout.reporting.file_fields import answer_fields, fields_asked
from bridge.decide.rollout.reporting.unrepaired import (
    hold_beside_removed_secret,
    report_held_failure,
)
from bridge.decide.rollout.scheduler import schedule
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.rollout.situations.availability import follow_gap
from bridge.decide.rollout.situations.own_outage import follow_outage
from bridge.decide.rollout.situations.restarts import restart_marks, uptime_marks
from bridge.decide.versions.aliases import Aliases, aliases_of
from bridge.decide.versions.choose import unread_service
from bridge.decide.versions.target import Target, missing_service
from bridge.model.configuration.probe import Verification
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.rollout import RolloutStatus
from bridge.model.reasons import Reason
from bridge.model.swarm.service import Service


@dataclass(frozen=True, kw_only=True, slots=True)
class Services:
    """The decision about all services that have or get a secret.

    Attributes:
        rollouts: The status of each service, by its name.
        users: The services of each secret, by the secret's name.
        moving: Whether any service is being updated, or is baking.
        aliases: The aliases of each secret that has any, by the secret's name.
    """

    decision: Decision
    rollouts: Mapping[str, RolloutStatus]
    users: Mapping[str, Sequence[ServiceRollout]]
    verifications: tuple[Verification, ...]
    moving: bool
    aliases: Mapping[str, Aliases] = field(default_factory=dict)


def move_services(
    targets: Sequence[Target], requested: frozenset[str], context: Context
) -> Services:
    """Return the status of each service, and the updates that are sent now.

    Args:
        requested: Names of the secrets for which this cycle carries out an operator's request.
    """
    fields = fields_asked(targets, context)
    at_once = frozenset(name for name, refused in fields.items() if not refused)
    bound = bindings_by_service(targets, at_once, context)
    bound |= held_after_seals(bound, context)
    rollouts, users = _admitted(bound, targets, requested, context)
    # A newer version may spare a service its rollback or repair, but only if it can have it now.
    # One fallback may hold up the change of another secret, which then falls back too.
    while stranded := _stranded(rollouts):
        wake = {rollout.service.id: rollout.decision.wake for rollout in stranded}
        for rollout, fallbacks in stranded.items():
            bindings = {**rollout.bindings, **fallbacks}
            bound[rollout.service.id] = bindings | hold_conflicts(bindings, context.swarm)
        rollouts, users = _admitted(bound, targets, requested, context)
        for rollout in rollouts:
            rollout.wake += wake.get(rollout.service.id, ())  # the hold may end before the fallback
    for rollout in rollouts:
        hold_beside_removed_secret(rollout)
        report_held_failure(rollout)
    aliases = _gather_for_aliases(targets, users, context)
    updates = Decision(chains=schedule(rollouts, context))
    gap_marks = []
    for rollout in rollouts:
        report_crash_loop(rollout)
        report_given_up(rollout)
        down_since, marks = follow_gap(rollout)
        gap_marks += marks
        if down_since is not None:
            report_down(rollout)
        follow_outage(rollout, down_since)
    general = Decision(holds=tuple(_missing_service_holds(context))) + answer_fields(
        fields, users, context.swarm
    )
    notes = (*note_seals(bound, context), *restart_marks(rollouts), *uptime_marks(rollouts))
    general += Decision(chains=one_by_one(*notes, *gap_marks))
    return Services(
        # Verdicts precede updates, so that a crash in between cannot exceed ``max_in_flight``.
        decision=total((general, *(rollout.decision for rollout in rollouts), updates)),
        rollouts={rollout.service.name: rollout.status for rollout in rollouts},
        users=users,
        verifications=tuple(filter(None, (r.observed.verification for r in rollouts))),
        moving=any(rollout.moving for rollout in rollouts),
        aliases=aliases,
    )


def _admitted(
    bound: Mapping[str, Mapping[str, Binding]],
    targets: Sequence[Target],
    requested: frozenset[str],
    context: Context,
) -> tuple[list[ServiceRollout], dict[str, list[ServiceRollout]]]:
    """Return all services with the changes that they may get, and the services of each secret."""
    rollouts = [
        assess(s, bound[s.id], context) for s in _ordered_services(context) if s.id in bound
    ]
    users: dict[str, list[ServiceRollout]] = {target.secret.name: [] for target in targets}
    for rollout in rollouts:
        for name in rollout.bindings:
            users[name].append(rollout)
    admit(rollouts, requested, context)
    hold_later_waves(rollouts, users, context)
    return rollouts, users


def _stranded(rollouts: Sequence[ServiceRollout]) -> dict[ServiceRollout, dict[str, Binding]]:
    """Return the services that a hold keeps on a failed version or a broken spec.

    Each comes with its rollbacks and repairs, by secret.
    """
    stranded: dict[ServiceRollout, dict[str, Binding]] = {}
    for rollout in rollouts:
        ready = {binding.name for binding in rollout.ready}
        for name, binding in rollout.bindings.items():
            if binding.repair and name not in ready:
                stranded.setdefault(rollout, {})[name] = binding.repair
        for hold in rollout.holds:
            if hold.secret in ready:
                continue  # the hold concerns the present version, which is being replaced
            if hold.reason in (Reason.LOOKING_AGAIN, Reason.WISHED):
                continue  # these end within seconds, and a rollback would restart tasks twice
            if rollback := rollback_instead(rollout.bindings[hold.secret], rollout.context.swarm):
                stranded.setdefault(rollout, {})[hold.secret] = rollback
    return stranded


def _gather_for_aliases(
    targets: Sequence[Target], users: Mapping[str, Sequence[ServiceRollout]], context: Context
) -> dict[str, Aliases]:
    by_name = {}
    for target in targets:
        if target.secret.aliases:
            partly_proved = partly_proved_version(target, users[target.secret.name], context)
            by_name[target.secret.name] = aliases_of(target, context, partly_proved)
    for name, aliases in by_name.items():
        gather_for_switch(name, aliases, users[name])
    return by_name


def _ordered_services(context: Context) -> list[Service]:
    """Return the services in the configuration's order, then all others by name."""
    by_name = context.swarm.service_by_name
    listed = (mapping.service for secret in context.desired.secrets for mapping in secret.services)
    return [by_name[name] for name in dict.fromkeys((*listed, *sorted(by_name))) if name in by_name]


def _missing_service_holds(context: Context) -> Iterator[Hold]:
    """Yield a hold for each listed service that does not exist, or could not be read."""
    swarm, reason = context.swarm, Reason.SERVICE_MISSING
    for secret in context.desired.secrets:
        for mapping in secret.services:
            name = mapping.service
            if name in swarm.service_by_name:
                continue
            message = missing_service(name, secret, swarm, context.instance)
            missing = Hold(secret=secret.name, reason=reason, message=message, service=name)
            yield unread_service(secret.name, name, swarm) or missing
