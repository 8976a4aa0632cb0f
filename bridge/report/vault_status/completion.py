"""Determines the version that all tasks have, and whether the previous value may be revoked.

Say that `api` moves from `db_v1` to `db_v2`. Once all its tasks have `db_v2` and have stayed up for
the bake, `db_v2` is the *complete* version. The value of `db_v1` is still "in use" while anything
needs it, such as an alias or a task on a node that is down. After that it is "unused".

People revoke credentials on these answers, so any doubt means no.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from bridge.decide.versions.aliases import may_task_have_adopted_value
from bridge.decide.versions.use import (
    has_service_run_version,
    may_be_in_crash_loop,
    version_ids_with_needed_value,
)
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.conditions import Condition, ServiceCondition
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.rollout import Phase, RolloutStatus
from bridge.model.reasons import Reason, State
from bridge.model.stored.content_dates import FieldRecord
from bridge.model.stored.replaced import ReplacedVersion
from bridge.model.stored.requests import RequestCommand
from bridge.model.stored.same_content import version_ids_with_same_value
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.swarm.service_kinds import must_wait_until_version_is_confirmed
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds
from bridge.model.versions.source import HAND_MADE_VERSION
from bridge.model.versions.version_name import display_name_of_version
from bridge.report.vault_status.documents import FormerValueState, FreedValue

_MAY_BE_INVALID = (Reason.LEASE_VANISHED, Reason.LEASE_UNSTABLE, Reason.CREDENTIAL_ENDED)


def fully_rolled_out_version(
    condition: Condition,
    versions: Sequence[SecretVersion],
    swarm: SwarmView,
    rollouts: Mapping[str, RolloutStatus],
) -> SecretVersion | None:
    """Return the version on which all services of a secret have baked and are healthy.

    The result is None while several versions are in use, or if there is any doubt.

    Args:
        versions: The secret's versions, newest first.
    """
    used = [
        m
        for m in versions
        if m.id in swarm.services_by_secret or m.id in swarm.secret_ids_of_live_tasks
    ]
    used = used or [version for version in versions if not version.is_lost_in_restore][:1]
    if len(used) != 1 or _is_rollout_success_in_doubt(condition, used[0], swarm):
        return None
    runs = (_is_healthy_on(used[0], s, swarm, rollouts.get(s.name)) for s in condition.services)
    return used[0] if all(runs) else None


def _is_rollout_success_in_doubt(
    condition: Condition, version: SecretVersion, swarm: SwarmView
) -> bool:
    request = swarm.operator_requests.get(condition.name)
    rollback = request is not None and request.do == RequestCommand.ROLLBACK and not request.refused
    if must_wait_until_version_is_confirmed(version, swarm):
        return True  # some service's tasks have only exited with 0, which proves nothing
    if may_be_in_crash_loop(version, swarm, swarm.as_of):
        return True  # tasks may be crashing, which another secret's rollout can hide
    # A synced secret only warns of earlier losses, which are replaced.
    only_warns = (condition.state, condition.reason) == (State.SYNCED, Reason.LEASE_UNSTABLE)
    may_be_invalid = condition.reason in _MAY_BE_INVALID and not only_warns
    return rollback or swarm.has_unparsed_objects or version.quarantined or may_be_invalid


def _is_healthy_on(
    version: SecretVersion,
    condition: ServiceCondition,
    swarm: SwarmView,
    rollout: RolloutStatus | None,
) -> bool:
    """Return whether a service is healthy, is not rolling, and has a version in all its tasks."""
    if rollout and (rollout.unhealthy or rollout.phase == Phase.UNKNOWN):
        return False
    may_fail = condition.reason in (Reason.SERVICE_UNHEALTHY, Reason.KIND_UNKNOWN)
    if may_fail or condition.state == State.ROLLING:
        return False
    service = swarm.service_by_name.get(condition.name)
    if service is None or version.id not in service.secret_ids or version.is_rolling_to(service.id):
        return False
    return _all_tasks_run_version(service, version, swarm, rollout.resting if rollout else 0)


def _all_tasks_run_version(
    service: Service, version: SecretVersion, swarm: SwarmView, resting: int
) -> bool:
    tasks = [
        t
        for t in swarm.tasks_by_service.get(service.id, ())
        if t.live and not t.is_stranded_on_lost_node
    ]
    if any(version.id not in task.secret_ids for task in tasks):
        return False  # such as a task with the hand-made secret from before the bridge
    if service.update_would_rerun:
        return version.is_rollout_complete or has_service_run_version(service, version, swarm)
    up = sum(task.running and not task.lost for task in tasks) + resting
    return version.is_rollout_complete and up >= service.desired_tasks


def former_value_state(
    complete: SecretVersion | None, versions: Sequence[SecretVersion], swarm: SwarmView
) -> FormerValueState:
    """Return whether the value that services had before their present version may be revoked.

    - "unused": It may be revoked. No other result allows that.
    - "in use": It may still be needed.
    - "unchanged": The present version has the same value.
    - "none": No former version is known. This is also the result for a KV secret that no service
      uses, unless a former version has worked or an alias holds one.

    Args:
        complete: The version that all services run and are healthy on; None if there is none.
    """
    if complete is None or may_task_have_adopted_value(versions, swarm):
        return "in use"
    others = [version for version in versions if version.identity != complete.identity]
    if _is_kv_secret_without_users(complete, versions, swarm) and not any(
        version.counts_as_working for version in others
    ):
        return "none"  # a version that never ran may hold the new password beside a wrong host
    if _repeats_previous_value(complete, versions):
        return "unchanged"
    if versions_not_yet_revocable(complete, versions, swarm):
        return "in use"
    # A generation is pruned as soon as its credential has ended, so only the number shows it.
    has_earlier_generation = complete.identity.source.leased and complete.identity.version > 1
    return "unused" if others or has_earlier_generation else "none"


def _repeats_previous_value(complete: SecretVersion, versions: Sequence[SecretVersion]) -> bool:
    """Return whether the version ``complete`` has the same value as the one that it replaced."""
    # After `vault kv rollback` the preceding version is the bad one, which was never proved.
    replaced = next(
        (v for v in versions if v.counts_as_working and v.identity != complete.identity), None
    )
    if replaced and replaced.id in _ids_with_same_value(complete, versions):
        return True
    if replaced and not replaced.identity.is_hand_made:
        return False
    if replaced is None and complete.same:
        return True
    if complete.since and complete.since.rotated:
        return False
    # The predecessor may have differed only in a trailing newline, and may be gone by now: a
    # switch removes an adopted alias, while older hand-made Docker secrets stay.
    return bool(complete.alike) and complete.content_dates.unchanged


def replaced_version_number(
    complete: SecretVersion | None,
    versions: Sequence[SecretVersion],
    outside_vault: Collection[str] = (),
) -> int | None:
    """Return the number of the version whose value the latest finished rotation has replaced.

    That is the newest version that has worked in the services, and whose value differs from that of
    ``complete``. The result is None if there is no such version. It is also None if the number
    would mislead, because the version is hand-made, comes from another path, or is from before the
    path was deleted and created again.

    Args:
        complete: The version that all services run and are healthy on; None if there is none.
        outside_vault: The ids of the versions whose number does not stand for them in Vault.
    """
    if complete is None:
        return None
    same = _ids_with_same_value(complete, versions)
    replaced = next((v for v in versions if v.counts_as_working and v.id not in same), None)
    if replaced is None and complete.replaces:
        return complete.replaces[0].number or None  # it was pruned before the versions in between
    if replaced is None or replaced.identity.is_hand_made or replaced.id in outside_vault:
        return None
    return replaced.as_replaced_version(complete.identity).number


def _is_kv_secret_without_users(
    complete: SecretVersion, versions: Sequence[SecretVersion], swarm: SwarmView
) -> bool:
    is_used = any(
        v.id in swarm.services_by_secret or v.id in swarm.tasks_by_secret for v in versions
    )
    former_ids = (version.id for version in versions if version.id != complete.id)
    is_aliased = any(id_ in swarm.version_ids_held_by_aliases for id_ in former_ids)
    return not (complete.leased or is_used or is_aliased)


def state_of_value_before_rotation(
    complete: SecretVersion | None, versions: Sequence[SecretVersion], swarm: SwarmView
) -> FormerValueState:
    """Return whether the value from before the last real change of content may be revoked.

    If v2 changed the value and v3 repeats v2, the answer is about the value of v1. Only "unused"
    means yes.

    Args:
        complete: The version that all services run and are healthy on; None if there is none.
    """
    if complete is None or may_task_have_adopted_value(versions, swarm):
        return "in use"
    if not (complete.since and complete.since.rotated):
        return "unchanged"
    is_first_with_its_bytes = complete.since.version == complete.identity.version
    record = complete.fields if is_first_with_its_bytes else None
    if record and not record.replaced and _repeats_previous_value(complete, versions):
        return "unchanged"  # other bytes with the same values, as after an added field
    return "in use" if versions_not_yet_revocable(complete, versions, swarm) else "unused"


def versions_not_yet_revocable(
    complete: SecretVersion, versions: Sequence[SecretVersion], swarm: SwarmView
) -> list[SecretVersion]:
    """Return the versions whose value differs from the present one, and must still stay valid.

    Args:
        complete: The present version, which all services run and are healthy on.
    """
    same = _ids_with_same_value(complete, versions)
    others = [version for version in versions if version.id not in same]
    needed = version_ids_with_needed_value(complete, others, swarm, swarm.as_of)
    if _is_kv_secret_without_users(complete, versions, swarm):
        # No label `unused` will come. Between `docker stack rm` and the next deploy, it would take
        # away the only version that is known to work.
        return [version for version in others if version.id in needed]
    return [v for v in others if not _is_no_longer_needed(v, complete, needed)]


def _ids_with_same_value(complete: SecretVersion, versions: Sequence[SecretVersion]) -> set[str]:
    """Return the ids of all versions that have the same value as the version ``complete``.

    ``vault-bridge resync`` mirrors a Vault version again, into another Docker secret. Such
    duplicates are included. Values that differ only in a trailing newline count as the same.
    """
    copies = [version for version in versions if version.identity == complete.identity]
    return set[str]().union(*(version_ids_with_same_value(copy, versions) for copy in copies))


def is_failure_report_awaiting_rollback(
    failed: SecretVersion, swarm: SwarmView, plan: Plan
) -> bool:
    """Return whether a KV version's failure is kept out of its status until services roll back.

    Once the failure is reported, ``wait`` advises a return to the former value. That value may have
    been revoked, so a service must first show that it works without the failed version.

    The report is delayed in three cases:

    - All services on which the version failed are still rolling back.
    - The version is quarantined for all services, and any of the secret's services is rolling back.
    - This cycle withdraws the verdict against the version, because the service is at fault.
    """
    if failed.leased:
        return False
    notes = (action for chain in plan.chains for action in chain if isinstance(action, Annotate))
    if any(n.secret_id == failed.id and n.reason == Reason.SERVICE_UNHEALTHY for n in notes):
        return True  # this cycle withdraws the verdict
    if failed.is_quarantined_for_all:  # the verdict names no service
        versions = swarm.versions_of(failed.instance, failed.secret)
        users = (user for v in versions for user in swarm.services_by_secret.get(v.id, ()))
        return any(_is_rolling_back(plan.rollouts.get(user.name)) for user in users)
    services = map(swarm.service_by_id.get, failed.failed_service_ids)
    return all(each and _is_rolling_back(plan.rollouts.get(each.name)) for each in services)


def _is_rolling_back(status: RolloutStatus | None) -> bool:
    if status is None:
        return False
    if status.phase == Phase.BAKING:
        return any(change.record.is_rollback for change in status.changes)
    return status.phase in (Phase.ROLLING_BACK, Phase.UNKNOWN)


def values_made_revocable_by(
    complete: SecretVersion,
    versions: Sequence[SecretVersion],
    swarm: SwarmView,
    outside_vault: Collection[str] = (),
) -> tuple[FreedValue, ...]:
    """Return the former values that may be revoked after a rotation; empty if they are not known.

    The caller must have checked that none of the former values is still needed.

    Args:
        complete: The version that has replaced them, and that all services now run.
        outside_vault: The ids of the versions whose number does not stand for them in Vault.
    """
    names_in_use = {alias.name for alias in swarm.aliases_of(complete.instance, complete.secret)}
    names_in_use.add(complete.docker_name)
    same = _ids_with_same_value(complete, versions)
    records = [version.fields for version in versions if version.id in same and version.fields]
    freed = []
    for entry in dict.fromkeys(_replaced_versions(complete, versions)):
        is_name_reused = entry.docker_name in names_in_use
        value = _as_revocable_value(entry, complete, outside_vault, is_name_reused=is_name_reused)
        fields = _revocable_fields(entry, records)
        if fields is None or fields:
            freed.append(replace(value, fields=tuple(sorted(fields or ()))))
    return tuple(dict.fromkeys(freed))


def _revocable_fields(entry: ReplacedVersion, records: Sequence[FieldRecord]) -> set[str] | None:
    """Return a former version's fields whose values may be revoked; None if no record tells.

    Args:
        records: Those of the versions with the present values, newest first.
    """
    successors = [record for record in records if record.former and record.former.id == entry.id]
    uncompared = {name for record in successors for name in record.uncompared}
    for record in records:
        if record.has_compared(entry.id):
            moved = record.moved.get(entry.id, ())
            return uncompared.union(record.gone.get(entry.id, ())).difference(moved)
    return uncompared or None


def _replaced_versions(
    complete: SecretVersion, versions: Sequence[SecretVersion]
) -> list[ReplacedVersion]:
    """Return the versions that services had when the rotation to ``complete`` began."""
    same = _ids_with_same_value(complete, versions)
    good = [version for version in versions if version.counts_as_working and version.id not in same]
    # A copy from `resync` has no label of its own.
    labelled = next((v for v in versions if v.identity == complete.identity and v.replaces), None)
    if labelled is None:
        return [v.as_replaced_version(complete.identity) for v in _last_replaced(complete, good)]
    # The label cannot know what was adopted or rolled out after it was written.
    further = (v for v in good if parse_seconds(v.good) > labelled.managed_since)
    recorded = [entry for entry in labelled.replaces if entry.id not in same]
    return [*recorded, *(version.as_replaced_version(complete.identity) for version in further)]


def _as_revocable_value(
    entry: ReplacedVersion,
    complete: SecretVersion,
    outside_vault: Collection[str],
    *,
    is_name_reused: bool,
) -> FreedValue:
    if entry.number and entry.id in outside_vault:
        # After a restore, Vault may have counted past a number that it has given to another value.
        entry = replace(entry, number=None)
    if entry.number is None:
        text = f"{entry.docker_name} (its number no longer applies in Vault)"
    else:
        name = display_name_of_version(
            complete.secret,
            entry.number,
            entry.docker_name,
            has_files=bool(complete.file),
            is_generation=complete.identity.source.leased,
        )
        text = str(name)
    if is_name_reused:
        text = f"the former {text}"  # the Docker secret of that name has the new value now
    elif entry.number == HAND_MADE_VERSION:
        text = f"the hand-made {text}"  # its name may end in the number of Vault's new version
    return FreedValue(text, entry.docker_name, entry.number or None)


def _last_replaced(complete: SecretVersion, good: Sequence[SecretVersion]) -> list[SecretVersion]:
    """Return the newest of ``good``, and any older ones declared unused at the same time."""
    if not good or (good[0].identity.is_hand_made and complete.since):
        return []  # a version in between is gone, and a list without it would mislead
    last, *older = good
    return [last, *(version for version in older if last.unused and version.unused == last.unused)]


def _is_no_longer_needed(
    version: SecretVersion, complete: SecretVersion, needed: Collection[str]
) -> bool:
    if version.leased:
        stays_valid = version.leased.unrevocable or not complete.identity.source.revokes
        return bool(version.leased.gone_at or (version.leased.retiring and stays_valid))
    never_marked = version.is_lost_in_restore or version.identity.source != complete.identity.source
    return version.id not in needed and bool(version.unused or never_marked)
