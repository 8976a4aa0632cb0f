"""Assembles the plan from the results of all steps, with one condition for each secret."""

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from bridge.decide.context import Context, backoffs_of
from bridge.decide.credentials.deadlines import (
    CredentialDeadline,
    services_at_risk_in_vault_outage,
    with_expiry_added_to_outage_message,
)
from bridge.decide.credentials.generations import Generations, LeaseDecision
from bridge.decide.credentials.stage import GenerationStage
from bridge.decide.decision import Decision, actions_in
from bridge.decide.rollout.step import RolloutDecision
from bridge.decide.status.conditions import build_condition
from bridge.decide.status.findings import (
    SecretFindings,
    findings_of,
    holds_on_all_secrets,
    non_rollout_findings,
)
from bridge.decide.status.outcome.delivery import Decided, with_delivery
from bridge.decide.status.outcome.values import with_answers_by_path
from bridge.decide.status.refusals import (
    holds_for_stored_revocation_failures,
    refused_writes_to_store,
    vault_errors_to_publish,
)
from bridge.decide.status.status_row import (
    StatusRow,
    services_of_secret,
    services_unable_to_get_secret,
    with_services_on_hand_made_secret,
)
from bridge.decide.versions.choose import VersionDecision
from bridge.decide.versions.notices import (
    content_change_notices,
    damaged_first_value_warnings,
)
from bridge.decide.versions.overdue import (
    RotationDeadline,
    holds_for_ended_certificates,
    rotation_deadline_of,
)
from bridge.decide.versions.target import SecretTarget
from bridge.decide.versions.try_results import hold_for_refused_value, warning_of_untested_value
from bridge.model.cycle.actions import Chain
from bridge.model.cycle.conditions import Condition, Hold
from bridge.model.cycle.findings import StatusFinding
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.ranks import Rank
from bridge.model.reasons import Reason, State
from bridge.model.swarm.view import group_by_key


def assemble_plan(
    decision: Decision,
    versions: VersionDecision,
    services: RolloutDecision,
    credentials: LeaseDecision,
    context: Context,
    *,
    aliases: Decision,
    generations: Generations,
    deadlines: Sequence[CredentialDeadline],
) -> Plan:
    """Combine all parts of a cycle's decision into its plan, with a condition for each secret."""
    wanted = decision.chains
    targets = versions.targets
    decision = _reports_of_tries(targets, decision, context) + decision
    ages = {
        target.secret.name: age
        for target in targets
        if (age := rotation_deadline_of(target, context.world, context.now))
    }
    overdue = [age.notice for age in ages.values() if age.notice]
    decision = replace(
        decision,
        holds=(
            *holds_for_ended_certificates(ages.values(), context.now),
            *decision.holds,
            *holds_for_stored_revocation_failures(decision.holds, context.swarm),
        ),
        notices=(
            *decision.notices,
            *content_change_notices(targets).values(),
            *damaged_first_value_warnings(targets),
            *overdue,
        ),
    )
    reported = non_rollout_findings(
        targets, context, decision=decision, leases=credentials.decision, aliases=aliases
    )
    rows = _status_rows(
        decision,
        targets,
        services,
        credentials,
        context,
        reported=reported,
        deadlines=deadlines,
        ages=ages,
    )

    chains = tuple(chain for chain in wanted if not backoffs_of(chain, context))
    decided = Decided(
        actions=tuple(actions_in(chains)),
        rollouts=services.rollouts,
        unconfirmed=_generation_ids_not_known_to_work(generations),
    )
    conditions = []
    holds = list(decision.holds)
    for row in rows:
        findings = findings_of(row, context)
        further = tuple(_holds_for_pause_and_refused_write(row, findings))
        holds += further
        complete = replace(row, holds=(*row.holds, *further)) if further else row
        condition = build_condition(complete, findings, services.rollouts, context)
        conditions.append(with_delivery(condition, complete, findings, decided, context))
    holds += holds_on_all_secrets(context).values()

    names = frozenset(secret.name for secret in context.desired.secrets)
    moving = services.moving or _is_work_in_progress(wanted, conditions, context)
    return Plan(
        chains=chains,
        holds=tuple(holds),
        conditions=with_answers_by_path(conditions),
        notices=tuple(n for n in decision.notices if not _is_notice_only_for_status(n, context)),
        wake_at=_next_wakeup(decision, conditions, context),
        rolling=moving or decision.is_credential_retiring,
        moving=moving,
        doubtful=_secrets_to_read_again(versions.targets, deadlines),
        refusals=refused_writes_to_store(names, wanted, context, decision.holds),
        verifications=services.verifications,
        vault_errors=with_expiry_added_to_outage_message(
            vault_errors_to_publish(versions.before_backoff, context), deadlines, context
        ),
        rollouts=services.rollouts,
    )


def _reports_of_tries(
    targets: Iterable[SecretTarget], decision: Decision, context: Context
) -> Decision:
    tried = [target for target in targets if target.secret.prechecks]
    held = {hold.secret for hold in decision.holds if not hold.waits} if tried else set()
    holds, warnings = [], []
    for target in tried:
        versions, is_rolling = target.all_versions, held.isdisjoint(("", target.secret.name))
        is_mirroring = is_rolling and bool(target.create or target.hold)
        if not is_mirroring:
            holds.append(hold_for_refused_value(versions, context.swarm, is_rolling=is_rolling))
        warnings.append(warning_of_untested_value(versions, context.swarm))
    return Decision(holds=tuple(filter(None, holds)), notices=tuple(filter(None, warnings)))


def _status_rows(
    decision: Decision,
    targets: Iterable[SecretTarget],
    services: RolloutDecision,
    credentials: LeaseDecision,
    context: Context,
    *,
    reported: Iterable[StatusFinding],
    deadlines: Sequence[CredentialDeadline],
    ages: Mapping[str, RotationDeadline],
) -> Iterator[StatusRow]:
    """Yield the inputs for each row of the status.

    The configured secrets come first, then those that have left the configuration. Last come the
    names that a tree or a service's label asks for, but for which there is no secret.
    """
    target_by_name = {target.secret.name: target for target in targets}
    unmet = _holds_on_names_without_secret(target_by_name, context)

    without = services_unable_to_get_secret(decision.holds, context)
    findings = group_by_key((finding.secret, finding) for finding in reported)
    holds = group_by_key((hold.secret, hold) for hold in decision.holds)
    notices = group_by_key((notice.secret, notice) for notice in decision.notices)
    deadlines_by_name = group_by_key((deadline.secret, deadline) for deadline in deadlines)
    alarms = {hold.secret: hold for hold in decision.holds if hold.reason == Reason.LEASE_ENDING}
    outages = dict(services_at_risk_in_vault_outage(deadlines, alarms, context))
    for name in dict.fromkeys((*target_by_name, *sorted(context.unconfigured_versions), *unmet)):
        target = target_by_name.get(name)
        own_services = () if name in context.unconfigured_versions else without.get(name, ())
        if target:
            own_services = services_of_secret(target, services.users[name], own_services)
        if context.hand_made:
            own_services = with_services_on_hand_made_secret(
                own_services, (*holds.get(name, ()), *notices.get(name, ()))
            )
        yield StatusRow(
            name=name,
            target=target,
            unresolved_hold=unmet.get(name),
            services=own_services,
            non_rollout_findings=findings.get(name, ()),
            holds=holds.get(name, ()),
            notices=notices.get(name, ()),
            alarm=alarms.get(name),
            deadlines=deadlines_by_name.get(name, ()),
            leases=credentials.conditions.get(name, ()),
            age=ages.get(name),
            outages=outages,
        )


def _holds_on_names_without_secret(configured: Container[str], context: Context) -> dict[str, Hold]:
    """Return the hold to show for each name that a tree or a label could not turn into a secret."""
    unmet: dict[str, Hold] = {}
    for hold in sorted(context.unmet, key=lambda hold: (hold.secret, bool(hold.service))):
        # That a path is refused says more than that the name's former path is gone.
        has_own_status = hold.secret in context.unconfigured_versions and not hold.refused
        if hold.secret not in configured and not has_own_status:
            unmet.setdefault(hold.secret, hold)
    return unmet


def _holds_for_pause_and_refused_write(row: StatusRow, findings: SecretFindings) -> Iterator[Hold]:
    """Yield a secret's holds for a refused write and for a pause, if they need to be reported.

    A write that Vault or Docker keeps refusing is reported only if all other holds of the secret
    are routine waits (``Hold.waits``).

    A pause is reported if the secret is ``Degraded`` or its version is set aside, because no
    corrected value would be rolled out. It is not reported again if another hold names it already.
    """
    if findings.refusal and not row.holds_except_routine_waits():
        yield findings.refusal
    # Whoever fixes the service, or writes a better version, must know that no rollout will follow.
    shown = findings.shown
    awaits_correction = shown.state == State.DEGRADED or shown.reason == Reason.SET_ASIDE
    if awaits_correction and all(hold.reason != Reason.PAUSED for hold in row.holds):
        for finding in findings.secret_findings:
            if finding.rank == Rank.PAUSED:
                yield Hold(secret=row.name, reason=finding.reason, message=finding.message)


def _is_notice_only_for_status(notice: Hold, context: Context) -> bool:
    """Return whether a notice should appear in the status, but not in plans or notifications.

    This applies to one notice: somebody removed a secret's file from a service by hand, and the
    bridge has put it back. The service must belong to no stack, so that no stack file will remove
    the file again.
    """
    if notice.reason != Reason.STALE_DEPLOY or not notice.steps:
        return False  # only the notice of a file that was taken away has steps of its own
    return not context.swarm.service_by_name[notice.service].stack


def _next_wakeup(
    decision: Decision, conditions: Iterable[Condition], context: Context
) -> float | None:
    times = [*decision.wake, *(backoff.until for backoff in context.memory.backoffs.values())]
    times += (at for c in conditions for at in (c.overdue_at, c.certificate_expires) if at)
    return min((at for at in times if at > context.now), default=None)


def _generation_ids_not_known_to_work(generations: Generations) -> frozenset[str]:
    """Return the ids of the credentials and certificates that are not known to work at present."""
    unconfirmed = set()
    for generation in (g for of_secret in generations.values() for g in of_secret):
        version = generation.stored
        if not (version.leased or version.identity.source.leased):
            continue  # a plain value, from before the secret was leased
        if generation.stage != GenerationStage.ALIVE or generation.rejected or generation.ready_at:
            unconfirmed.add(version.id)
    return frozenset(unconfirmed)


def _secrets_to_read_again(
    targets: Iterable[SecretTarget], deadlines: Iterable[CredentialDeadline]
) -> frozenset[str]:
    """Return the names of the secrets for which Vault must confirm its answer."""
    names = {d.secret for d in deadlines if d.generation.stage == GenerationStage.DOUBTFUL}
    for target in targets:
        holds = (target.hold, *target.unproven.values())
        if any(hold and hold.reason == Reason.LOOKING_AGAIN for hold in holds):
            names.add(target.secret.name)
    return frozenset(names)


def _is_work_in_progress(
    wanted: Iterable[Chain], conditions: Iterable[Condition], context: Context
) -> bool:
    """Return whether work continues by itself: a rollout, or a retry after a transient error."""
    waiting = (backoff for chain in wanted for backoff in backoffs_of(chain, context))
    if any(backoff.passes for backoff in waiting):
        return True
    return any(s.is_rolling for c in conditions for s in c.services)
