"""Judges the rollouts that Swarm's rollback, an operator's rollback or a deploy has undone.

Say that the bridge gave `api` the version `db_v2`, and its spec now has `db_v1` again. If Swarm
rolled back, the update has failed and gets a verdict. If an operator ran `docker service rollback`,
`db_v2` is set aside for `api`. If a deploy named the alias, `db_v2` is blamed only if tasks failed
on it.
"""

from collections.abc import Iterator, Sequence

from bridge.decide.rollout.judging import records
from bridge.decide.rollout.judging.verdict import FailedUpdate, judge_failed_update
from bridge.decide.rollout.service import Assessment, Conclusion, Reverted
from bridge.decide.rollout.situations.undone import (
    changes_no_longer_in_spec,
    changes_undone_by_deploy,
)
from bridge.decide.services.hung import did_exit_with_0_stop_update
from bridge.decide.services.observed import is_bridge_service
from bridge.decide.services.progress import latest_task_error
from bridge.decide.services.trials import (
    can_be_proved_only_via_alias,
    has_baked_between_deploys,
    needs_proof_beyond_bake,
    tasks_with_unexpected_exits,
)
from bridge.decide.services.unstarted import (
    EXIT_WITHIN_MONITOR_MESSAGE,
    start_error_behind_rollback,
)
from bridge.model.configuration.desired import ServiceKind
from bridge.model.configuration.probe import probe_for
from bridge.model.cycle.rollout import ROLLED_BACK, SecretChange
from bridge.model.reasons import Reason
from bridge.model.stored.marks import QuarantineCause
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Task


def judge_reverted_rollouts(rollout: Assessment) -> Iterator[Conclusion]:
    """Judge the rollouts that Swarm, an operator or a deploy has undone."""
    service = rollout.service
    yield from _lift_manual_rollbacks_to_failing_values(rollout)
    if service.update not in ROLLED_BACK:
        yield from _judge_rollouts_undone_by_deploy(rollout)
    elif service.previous is None:  # only an operator's rollback leaves a PreviousSpec
        yield from _judge_swarm_rollback(rollout)
    else:
        yield from _quarantine_after_manual_rollback(rollout, service.previous)


def _lift_manual_rollbacks_to_failing_values(rollout: Assessment) -> Iterator[Conclusion]:
    """Let a service that fails on a value which was declared unused have the present version.

    `docker service rollback` restores the former value even if somebody has revoked it since.
    """
    service = rollout.service
    for binding in rollout.bindings.values():
        if not binding.fails_on_unused_value:
            continue
        for version in binding.target.versions:
            is_rolled_back = service.id in version.quarantine_messages(QuarantineCause.OPERATOR)
            if is_rolled_back and version.id not in service.secret_ids:
                why = f"{service.name} fails on its former value, which may be revoked"
                yield records.lift_quarantine(rollout, version, why)
                yield Reverted(version.secret)


def _judge_swarm_rollback(rollout: Assessment) -> Iterator[Conclusion]:
    """Give a verdict on the versions that Swarm has rolled back.

    The verdict is stored in a label. Otherwise the bridge would roll the same versions out again.
    """
    service, tasks = rollout.service, rollout.observed.tasks
    changes = [
        change
        for change in changes_no_longer_in_spec(rollout)
        if not change.record.done and change.has_service_update_started(service)
    ]
    if not changes:
        return
    ids = frozenset(change.version.id for change in changes)
    why = latest_task_error(tasks, ids, service) or "Swarm rolled the service back"
    start_error = start_error_behind_rollback(tasks, ids)
    has_had_runs = any(change.record.run for change in changes)
    is_worker = has_had_runs or service.configured_kind == ServiceKind.WORKER
    short_run = is_worker and did_exit_with_0_stop_update(service, rollout.observed)
    if short_run:
        # no task has failed, and Swarm would roll any version back
        start_error = EXIT_WITHIN_MONITOR_MESSAGE
    if not start_error:
        changes += _changes_to_judge_with_reverted_credential(rollout, changes)
    yield from judge_failed_update(
        FailedUpdate(
            rollout, changes, why, reverted=True, start_error=start_error, short_run=short_run
        )
    )


def _changes_to_judge_with_reverted_credential(
    rollout: Assessment, reverted: Sequence[SecretChange]
) -> list[SecretChange]:
    """Return the open rollouts that must be judged along with those that Swarm has rolled back.

    Say that tasks fail on `tls_v2` while their database credential is invalid. The verdict on
    `tls_v2` waits until that credential is replaced. If the replacement fails too, Swarm's rollback
    restores the invalid credential, and the verdict would wait for ever. So `tls_v2` is judged
    together with ``reverted``, the changes that Swarm has rolled back.
    """
    if not any(rollout.bindings[change.secret].has_invalid_credential for change in reverted):
        return []
    secrets = {change.secret for change in reverted}
    others = (change for change in rollout.status.changes if change.secret not in secrets)
    return [
        change
        for change in others
        if not (change.record.is_rollback or change.version.is_rollout_complete)
    ]


def _judge_rollouts_undone_by_deploy(rollout: Assessment) -> Iterator[Conclusion]:
    """Judge the rollouts that a deploy has undone by putting the service back on the alias.

    The deploy itself is no evidence against a version. The rollout has failed only if at least two
    tasks exited unexpectedly on the version.
    """
    failed: list[SecretChange] = []
    failed_tasks: list[Task] = []
    for change in changes_undone_by_deploy(rollout):
        if change.version.is_rollout_complete:
            continue
        exited_tasks = _tasks_exited_despite_valid_credentials(rollout, change.version)
        if len(exited_tasks) > 1:
            failed.append(change)
            failed_tasks += exited_tasks
        else:
            yield from _finish_or_restart_undone_rollout(rollout, change)
    if failed:
        # Deploys may come too often for Swarm's verdict, or erase it.
        failed_ids = frozenset(change.version.id for change in failed)
        error = latest_task_error(failed_tasks, failed_ids, rollout.service)
        why = f"its tasks failed between deploys, and {error}"
        yield from judge_failed_update(FailedUpdate(rollout, failed, why, reverted=True))


def _tasks_exited_despite_valid_credentials(
    rollout: Assessment, version: SecretVersion
) -> list[Task]:
    """Return the tasks that exited unexpectedly on a version.

    Tasks that also had an invalid credential of another secret are left out.
    """
    others = (binding for binding in rollout.bindings.values() if binding.name != version.secret)
    ended_ids = {version_id for other in others for version_id in other.target.retired_ids}
    exits = tasks_with_unexpected_exits(rollout.service, version, rollout.context)
    return [task for task in exits if ended_ids.isdisjoint(task.secret_ids)]


def _finish_or_restart_undone_rollout(
    rollout: Assessment, change: SecretChange
) -> Iterator[Conclusion]:
    """Finish, continue or restart a rollout that a deploy has undone.

    Finish it if the tasks have stayed up on the version between deploys for as long as the bake
    demands, and need no further proof. Keep the rollout record open if the version has yet to be
    proved, or if a later verdict depends on the record. Otherwise drop the record, so that the
    rollout starts again.
    """
    service, version, context = rollout.service, change.version, rollout.context
    has_baked = has_baked_between_deploys(service, version, context)
    if can_be_proved_only_via_alias(service, version, context):
        if version.will_be_retried_on(service.id):
            why = f"deploys cut each try on {service.name} short, so it is tried through the alias"
            yield records.lift_quarantine(rollout, version, why)
            yield Reverted(change.secret)
        return  # the rollout stays open, and goes on with the switch of the alias
    if has_baked and needs_proof_beyond_bake(service, version, context):
        return
    # Only a service that has converged is verified, and only Vault proves the bridge's own login.
    needs_verification = probe_for(service.name, context.desired.verify) or is_bridge_service(
        service, context
    )
    if has_baked and not needs_verification and rollout.bindings[change.secret].wanted == version:
        yield records.close_rollout_record(rollout, change)
        yield Reverted(change.secret)
        return
    if version.will_be_retried_on(service.id):
        return  # without its record, a suspect would count as having had its one try
    if change.was_unhealthy and not rollout.has_stayed_up:
        return  # only the record still shows that the service failed before this version
    why = f"a deploy has sent {service.name} back to the alias"
    yield records.drop_rollout_record_to_retry(rollout, version, why)


def _quarantine_after_manual_rollback(
    rollout: Assessment, previous: frozenset[str]
) -> Iterator[Conclusion]:
    """Quarantine the versions that an operator's ``docker service rollback`` took from the spec.

    If a second rollback brings those versions back, lift their quarantine.

    Args:
        previous: Ids of the secrets that the service had before the rollback, from its
            PreviousSpec.
    """
    for version in rollout.versions:
        mark = version.quarantines.get(rollout.service.id)
        if mark and mark.by == QuarantineCause.OPERATOR and version.id not in previous:
            # A second rollback has brought back the version that the first one quarantined.
            why = f"an operator rolled {rollout.service.name} forward to it again"
            skipped = _later_versions_skipped_for_same_value(version, rollout)
            for other in rollout.bindings[version.secret].target.all_versions:
                # A write of other fields has passed this very quarantine on to its version.
                if other in skipped or other.quarantines.get(rollout.service.id) == mark:
                    yield records.lift_quarantine(rollout, other, why)
            yield Reverted(version.secret)

    # The rollback of a repair only undoes the bridge's answer to a stack deploy.
    left = [c.version for c in changes_no_longer_in_spec(rollout) if not c.record.repairs]
    for version in (*left, *_versions_possibly_deployed_after_adoption(rollout)):
        if _does_manual_rollback_reject_version(rollout, version, previous):
            binding = rollout.bindings[version.secret]
            why = "an operator rolled the service back"
            yield records.quarantine(rollout, version, QuarantineCause.OPERATOR, why)
            yield binding.make_hold(Reason.SET_ASIDE, f"{version.docker_name}: {why}")
            yield Reverted(version.secret)


def _versions_possibly_deployed_after_adoption(rollout: Assessment) -> list[SecretVersion]:
    """Return the versions that a deploy may have given the service before it was rolled back.

    A deploy leaves no rollout record, so these are guesses, which the caller checks against the
    previous spec. They are all versions that are not in the spec, and have neither a rollout record
    nor a quarantine for the service. Only secrets whose present version is an adopted one are
    searched.
    """
    service = rollout.service
    adopted = (b for b in rollout.bindings.values() if b.current and b.current.adopted)
    absent = (v for b in adopted for v in b.target.versions if v.id not in service.secret_ids)
    return [
        v for v in absent if service.id not in v.records and not v.is_quarantined_for(service.id)
    ]


def _does_manual_rollback_reject_version(
    rollout: Assessment, version: SecretVersion, previous: frozenset[str]
) -> bool:
    """Return whether an operator's `docker service rollback` counts as rejecting the version.

    The command restores whatever spec came before the last write, which may not be what the
    operator meant. So it does not count if it led to a retired credential, an unused value on which
    tasks fail, a removed Docker secret or a newer version. Otherwise it rejects the version if the
    service had that just before the rollback. ``previous`` has the ids of the secrets that it had
    then.
    """
    binding = rollout.bindings[version.secret]
    current, target = binding.current, binding.target
    if current and current.id in target.retired_ids:
        return False  # it led to a retired credential, on which the service would stay broken
    if binding.fails_on_unused_value:
        return False  # it led to a value that seems to be revoked
    if binding.names_removed_secret and (current is None or current.is_gone):
        return False  # it led to a Docker secret that was removed, so no task can start
    if current and current in target.versions and version.order < current.order:
        return False  # it led to a newer version
    # An older version stands in for it, if the bridge skipped the update for their equal value.
    had = (other for other in target.versions if other.id in previous)
    return any(version in (v, *_later_versions_skipped_for_same_value(v, rollout)) for v in had)


def _later_versions_skipped_for_same_value(
    version: SecretVersion, rollout: Assessment
) -> list[SecretVersion]:
    """Return the later versions whose rollout the service skipped, as their value was the same."""
    kept_ids = {file.id for file in version.files.values()}
    service_id = rollout.service.id
    same = (v for v in rollout.bindings[version.secret].target.versions if v.unchanged & kept_ids)
    return [v for v in same if service_id in v.records and v.records[service_id].skipped]
