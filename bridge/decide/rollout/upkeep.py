"""Writes the labels that are due, such as ``good``, drops outdated labels, and prunes versions."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.decision import Decision, each_action_in_own_chain, merge_decisions
from bridge.decide.hand_made import record_hand_made_names
from bridge.decide.rollout.assessing.first_tasks import (
    quarantine_on_first_task_failure,
)
from bridge.decide.rollout.assessing.proof import version_ready_to_mark_good
from bridge.decide.rollout.binding.damage import record_operator_rollbacks
from bridge.decide.rollout.confirmation import (
    plan_unconfirmed_labels_and_holds,
    services_blocking_confirmation,
    unconfirmed_version_message,
)
from bridge.decide.rollout.judging.all_services import quarantine_failed_versions_for_all
from bridge.decide.rollout.judging.records import (
    drop_abandoned_rollout_records,
    drop_obsolete_blocked_labels,
    drop_records_of_failed_versions_never_run,
)
from bridge.decide.rollout.labels import drop_labels
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.rollout.situations.placement import is_untried_for_lack_of_node
from bridge.decide.rollout.step import RolloutDecision
from bridge.decide.services.restart_harm import services_awaiting_restart
from bridge.decide.versions.adoption import detach_from_stacks
from bridge.decide.versions.approvals import (
    can_drop_approval,
    is_damage_approved,
    version_to_approve,
)
from bridge.decide.versions.choose import VersionDecision
from bridge.decide.versions.databases import plan_database_labels
from bridge.decide.versions.marks import (
    drop_removed_service_labels,
    plan_deletion_labels,
    plan_unused_labels,
    quarantine_failing_generation,
    quarantine_lost_in_restore,
)
from bridge.decide.versions.operators import plan_requests_for_unconfigured_secrets
from bridge.decide.versions.prechecks import latest_precheck_failure
from bridge.decide.versions.prune import plan_pruning
from bridge.decide.versions.target import SecretTarget
from bridge.model.cycle.actions import Annotate, Chain, NoteState
from bridge.model.reasons import Reason
from bridge.model.stored.marks import UnconfirmedServices, labels_with_engine_errors_masked
from bridge.model.stored.requests import APPROVED, RequestCommand
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.labels import GOOD, OPERATOR_REQUEST, REFUSED, UNCONFIRMED


def plan_labels_and_pruning(
    versions: VersionDecision, services: RolloutDecision, context: Context
) -> Decision:
    """Plan the label writes and the removal of old versions for all secrets.

    Also handle the operators' requests about secrets that are no longer in the configuration, and
    drop the labels about services that were removed.
    """
    cleanup = Decision(
        chains=(
            *plan_requests_for_unconfigured_secrets(context),
            *drop_removed_service_labels(context.instance, context.swarm),
        )
    )
    releases = Decision(
        chains=each_action_in_own_chain(*detach_from_stacks(context.instance, context.swarm))
    )
    per_secret = (
        _plan_labels_and_pruning_of_secret(
            target, services.users[target.secret.name], context, frozen=versions.frozen
        )
        for target in versions.targets
    )
    return merge_decisions((releases, *per_secret, cleanup))


def _plan_labels_and_pruning_of_secret(
    target: SecretTarget, rollouts: Sequence[ServiceRollout], context: Context, *, frozen: bool
) -> Decision:
    """Plan the label writes and the removal of old versions for one secret.

    Args:
        rollouts: The services that use the secret or should get it.
        frozen: Whether many secrets are missing in Vault at once. No version is then removed, or
            labelled as deleted in Vault.
    """
    swarm = context.swarm
    hand_made = context.hand_made_secrets_of(target.secret.source)
    good = list(mark_good_if_proved(target, rollouts, context))
    marks = (
        *good,
        *quarantine_on_first_task_failure(target, rollouts, context),
        *quarantine_failed_versions_for_all(target, rollouts, context),
        *drop_abandoned_rollout_records(target, rollouts, context),
        *drop_records_of_failed_versions_never_run(target, rollouts),
        *drop_labels_of_completed_requests(target, rollouts, context),
        *quarantine_lost_in_restore(target, context.now),
        *quarantine_failing_generation(target, context.now),
        *plan_unused_labels(target, swarm, context.now, has_hand_made=bool(hand_made)),
        *plan_database_labels(target.all_versions, target.own_databases, swarm),
        *record_hand_made_names(target.all_versions, hand_made),
        *drop_obsolete_blocked_labels(target, rollouts),
        *record_operator_rollbacks(target, context),
        *_mask_secret_values_in_labels(target, context),
    )
    pruning = plan_pruning(target, context)
    chains = each_action_in_own_chain(*marks)
    if not frozen:
        chains += each_action_in_own_chain(*plan_deletion_labels(target), *pruning.removals)
    chains += (
        *_store_or_drop_record_of_refused_value(target, context),
        *_drop_approval_if_obsolete(target, context),
    )
    wake = list(pruning.wake)
    document = context.vault.result_for(target.secret.source)
    if isinstance(document, KvDocument):
        # With `delete_version_after`, Vault deletes versions at these times.
        wake += [v.deletion_time for v in document.versions.values() if v.deletion_time is not None]
    withheld = plan_unconfirmed_labels_and_holds(
        target, rollouts, context, [mark.secret_id for mark in good]
    )
    return (Decision(chains=chains, wake=tuple(wake)) + withheld).with_wakeups_assigned_to(
        target.secret.name
    )


def _mask_secret_values_in_labels(target: SecretTarget, context: Context) -> Iterator[Annotate]:
    """Mask the parts of secret values that an older version of the bridge left in labels.

    No label may contain a secret value (I6). Every label write also masks the existing labels, so
    it is enough to yield an empty write. Unlike a write of the masked text, that cannot bring back
    a label which another action of this cycle drops.
    """
    for version in target.all_versions:
        secret = context.swarm.secret_by_id.get(version.id)
        may_quote_error = version.about or version.quarantined
        if secret and may_quote_error and labels_with_engine_errors_masked(secret.labels):
            why = "a label quoted part of a value, which is now masked"
            yield Annotate.for_version(version, reason=Reason.SUPERSEDED, why=why)


def _store_or_drop_record_of_refused_value(
    target: SecretTarget, context: Context
) -> tuple[Chain, ...]:
    """Note in the state config that the bridge refused to mirror a value, or drop an old note.

    Without the note, a restarted bridge would read the refused value from Vault again.
    """
    if context.is_state_config_lost:
        return ()
    name = target.secret.name
    stored = context.swarm.verdicts.get(name)
    remembered = context.memory.verdicts.get(name)
    if remembered and is_damage_approved(remembered, name, target.all_versions, context.swarm):
        remembered = None
    if remembered and remembered.is_earlier_try_than(stored):
        remembered = None  # an operator has run `retry` since
    if remembered and remembered != stored and remembered.identity == target.current:
        put = {f"{REFUSED}{name}": remembered.write()}
        why = f"{name} is refused: {remembered.message}"
        return each_action_in_own_chain(NoteState(name, put, {}, remembered.reason, why))
    if stored is None or target.current is None:
        return ()
    why = f"{name} has something newer than what was refused"
    if is_damage_approved(stored, name, target.all_versions, context.swarm):
        why = f"version {stored.identity.version} of {name} is accepted"
    elif stored.applies_to(target.current, target.secret):
        return ()  # it still applies
    elif stored == latest_precheck_failure(target, context):
        return ()  # the newer write may have the same value
    drop = {f"{REFUSED}{name}": stored.write()}
    return each_action_in_own_chain(NoteState(name, {}, drop, Reason.SUPERSEDED, why))


def mark_good_if_proved(
    target: SecretTarget, rollouts: Sequence[ServiceRollout], context: Context
) -> Iterator[Annotate]:
    """Mark the newest version good once its services have proved it."""
    if version := version_ready_to_mark_good(target, rollouts, context):
        why = "it is good: every service runs it and has stayed up"
        if absent := [r.service.name for r in rollouts if is_untried_for_lack_of_node(r, version)]:
            why += f", apart from {', '.join(absent)}, which cannot be scheduled"
        put = {GOOD: timestamp(context.now)}
        reason = Reason.CONVERGED
        names = services_blocking_confirmation(version, rollouts)
        drop = frozenset({UNCONFIRMED} if version.unconfirmed and not names else ())
        if names:
            # One write has both labels, so that no crash leaves the version confirmed (I10).
            put[UNCONFIRMED] = UnconfirmedServices(names).write()
            reason = Reason.KIND_UNKNOWN
            why = unconfirmed_version_message(names)
        yield Annotate.for_version(version, reason=reason, why=why, put=put, drop=drop)


def drop_labels_of_completed_requests(
    target: SecretTarget, rollouts: Sequence[ServiceRollout], context: Context
) -> Iterator[Annotate]:
    """Drop the labels that record an operator's request, once it has taken effect on all services.

    Until then the labels stay, so that the audit evidence can name the operator.
    """
    commanded = [version for version in target.all_versions if version.operator_request]
    if not commanded or context.swarm.has_unparsed_objects:
        return
    if context.swarm.pending_request(RequestCommand.ROTATE, target.secret.name):
        return  # the label may be the answer to that request
    if all(
        r.is_treated_as_job or _has_wanted_version_and_no_open_rollout(r, target) for r in rollouts
    ):
        why = "what an operator asked for is done"
        yield from (drop_labels(version, [OPERATOR_REQUEST], why) for version in commanded)


def _has_wanted_version_and_no_open_rollout(rollout: ServiceRollout, target: SecretTarget) -> bool:
    service_id, files = rollout.service.id, rollout.bindings[target.secret.name].files
    wanted = target.version_for_service(service_id)
    has_wanted = wanted is None or all(ref.secret_id == wanted.id for ref in files.references)
    return has_wanted and not any(
        version.is_rolling_to(service_id) for version in target.all_versions
    )


def _drop_approval_if_obsolete(target: SecretTarget, context: Context) -> Iterator[Chain]:
    """Drop the secret's approval from the state config once it no longer applies."""
    name, swarm = target.secret.name, context.swarm
    approval = swarm.approvals.get(name)
    if approval is None:
        return
    newest = version_to_approve(target.versions)
    awaits_restart = approval.restarts and bool(
        services_awaiting_restart(target.secret, newest, context.desired, swarm)
    )
    if can_drop_approval(replace(approval, restarts=awaits_restart), target.versions, swarm):
        why = f"the approval of version {approval.version} of {name} no longer applies"
        yield (NoteState(name, {}, {APPROVED + name: approval.write()}, Reason.SUPERSEDED, why),)
