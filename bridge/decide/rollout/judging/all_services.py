"""Extends one service's verdict to the other services that have the version.

Say that `web` has failed on the typo `db_v2`, while `worker` stays up on it and gets nothing done.
Once the verdict is final, `db_v2` is set aside for all services, so `worker` is rolled back too. It
is not before, since the database may be away, or the former value revoked.

A value that is known to be right is set aside only where it has failed, and so is any value with
``on_failure: service``. The exception is a version that an alias holds: the alias cannot be
switched back while a service uses it, and each deploy would give the version to `web` again.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.judging.review import standing_verdict
from bridge.decide.rollout.labels import put_label
from bridge.decide.rollout.service import Assessment
from bridge.decide.versions.target import SecretTarget
from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_seconds, timestamp


def quarantine_failed_versions_for_all(
    target: SecretTarget, rollouts: Sequence[Assessment], context: Context
) -> Iterator[Annotate]:
    """Quarantine a failed candidate for all services, if one that still has it must leave it."""
    for version in target.all_versions:
        failures = version.quarantine_messages(QuarantineCause.FAILURE)
        if not failures or version.is_rollout_complete or version.is_quarantined_for_all:
            continue
        staying = [
            rollout
            for rollout in rollouts
            if rollout.bindings[version.secret].current == version
            and not version.is_quarantined_for(rollout.service.id)
        ]
        at = timestamp(context.now)
        if _must_alias_leave(version, staying, target, context):
            cause = "the alias must leave it"
            mark = Quarantine(QuarantineCause.FAILURE, at, next(iter(failures.values())))
        elif context.rollout.rolls_back_all and (
            verdict := _verdict_to_extend(version, staying, rollouts)
        ):
            cause = "other services have it too"
            mark = replace(verdict, at=at)
        else:
            continue
        why = f"set aside for all services, since {cause}: {mark.why}"
        yield put_label(version, quarantine_label_name(), mark.write(), why, Reason.ROLL_FAILED)


def _must_alias_leave(
    version: SecretVersion, staying: Sequence[Assessment], target: SecretTarget, context: Context
) -> bool:
    return (
        version.id in context.swarm.version_ids_held_by_aliases
        and any(rollout.bindings[version.secret].on_alias for rollout in staying)
        and target.good_version_before(version, "") is not None
    )


def _verdict_to_extend(
    version: SecretVersion, staying: Sequence[Assessment], rollouts: Sequence[Assessment]
) -> Quarantine | None:
    # A service that was removed gives no verdict, since it may have been at fault itself.
    verdict = next(filter(None, (standing_verdict(r, version) for r in rollouts)), None)
    bindings = (rollout.bindings[version.secret] for rollout in rollouts)
    if verdict is None or any(binding.is_known_to_be_right(version) for binding in bindings):
        return None
    failed_at = parse_seconds(verdict.at)
    is_needed = any(_must_leave(r.bindings[version.secret], version, failed_at) for r in staying)
    return verdict if is_needed else None


def _must_leave(binding: Binding, version: SecretVersion, failed_at: float) -> bool:
    service_id = binding.service.id
    is_recent = (version.service_updated_at(service_id) or 0.0) > failed_at
    if is_recent and not version.was_rollback_target_of(service_id):
        return False  # it has returned to the version, since it fails without it
    former = binding.target.good_version_before(version, service_id)
    return bool(former or version.baseline_ids(service_id))
