"""Check the evidence for marking a version ``good``, and the older versions ``unused``.

Say that `db_v2` replaces `db_v1`. `db_v2` is not good while a service takes a file of it that no
task has run with. `db_v1` is not unused while a task has it, while tasks fail on `db_v2`, or if
both versions have the same value.

Labels, ``status`` and the status in Vault all use these rules, so that they agree (I16).
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from bridge.model.configuration.desired import DesiredSecret, Format
from bridge.model.content.fields import parents_of
from bridge.model.stored.same_content import (
    FreedFields,
    replaced_fields,
    version_ids_with_same_bytes,
    version_ids_with_same_value,
)
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.stored.shared_values import NOTHING_SHARED, stored_shared_values
from bridge.model.swarm.service import Service, Task
from bridge.model.swarm.task_history import RECOVERY_PERIOD
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.source import Identity


def freed_fields(
    newest: SecretVersion,
    older: Sequence[SecretVersion],
    swarm: SwarmView,
    now: float,
    *,
    has_hand_made: bool = False,
    is_failing: bool = False,
) -> dict[str, FreedFields]:
    """Return the former values that no task has any more, by the id of their version.

    Whoever calls them revocable must also see the label ``unused``, which shows that the newest
    version works.

    Args:
        has_hand_made: Whether some hand-made Docker secret may have an older value from the same
            Vault path. All older versions count as needed then, since any of them may have that
            value.
        is_failing: Whether some service fails, so that it may need the version before the newest.
    """
    if not older or has_hand_made:
        return {}
    is_unconfirmed = newest.unconfirmed or newest.identity in swarm.unconfirmed_identities
    if is_failing or is_unconfirmed or any(recent_failures_on(newest, swarm, now)):
        return _freed_by_earlier_rotation(newest, older, swarm, now)  # the newest may yet be bad
    freed = {
        id_: _without_shared_values(fields, id_, newest)
        for id_, fields in _freed_by(newest, older, swarm).items()
    }
    if newest.counts_as_working:
        return freed
    return freed | _freed_by_earlier_rotation(newest, older, swarm, now)


def _freed_by_earlier_rotation(
    newest: SecretVersion, older: Sequence[SecretVersion], swarm: SwarmView, now: float
) -> dict[str, FreedFields]:
    """Return what was unused before the newest version came, unless it is in use again."""
    settled = next((version for version in older if version.counts_as_working), None)
    if settled is None or settled.id in version_ids_with_same_bytes(newest, older):
        return {}  # a doubt about the newest is then one about both
    marked = [version for version in older if version.unused and version.order < settled.order]
    still = _freed_by(newest, marked, swarm) if marked else {}
    before = freed_fields(settled, marked, swarm, now)
    return {
        id_: freed
        for id_, freed in before.items()
        if id_ in still and {*still[id_].fields} - _shared_fields(id_, newest) >= {*freed.fields}
    }


def _shared_fields(former_id: str, newest: SecretVersion) -> set[str]:
    holders = (stored_shared_values(newest) or NOTHING_SHARED).holders
    return {holder.former_field for holder in holders if holder.former_id == former_id}


def _freed_by(
    newest: SecretVersion, older: Sequence[SecretVersion], swarm: SwarmView
) -> dict[str, FreedFields]:
    needed = version_ids_with_same_value(newest, older)
    if newest.quarantined:
        # Services are about to roll back. Revoking the previous value would lock them out.
        needed.update([version.id for version in older if not version.quarantined][:1])

    replaced = ((v.id, _freed_fields_of(v, newest, swarm)) for v in older if v.id not in needed)
    return {id_: freed for id_, freed in replaced if freed}


def _without_shared_values(
    freed: FreedFields, former_id: str, newest: SecretVersion
) -> FreedFields:
    """Return the fields that no other secret is known, or suspected, to have the value of."""
    shared = stored_shared_values(newest)
    if shared is None:
        return freed
    kept = _shared_fields(former_id, newest)
    fields = tuple(name for name in freed.fields if name not in kept)
    if former_id in shared.uncompared or (kept and not fields):
        return replace(freed, is_compared=False)
    return replace(freed, fields=fields, kept=tuple(sorted(kept.union(freed.kept))))


def used_versions_with(
    version: SecretVersion, swarm: SwarmView, fields: Collection[str] = ()
) -> Iterator[tuple[Identity, SecretVersion]]:
    """Yield the versions in use of a version's path, unless they only read other fields.

    A secret may stay on version 1 for ever, and keeps only its own fields in use. The label
    ``shared`` says whether one of those has the same value, but only within an instance.

    Args:
        fields: The fields in question; by default all that ``version`` reads.
    """
    fields = fields or _fields_read_by(version)
    path = version.identity.source, version.identity.path_created
    for identity, other in swarm.used_versions_by_path.get(path, ()):
        is_sibling = other.instance == version.instance and other.secret != version.secret
        read = _fields_read_by(other) if is_sibling and not other.leased else ()
        if not (fields and read) or _overlap(fields, read) or _overlap(read, fields):
            yield identity, other


def used_identities_with(
    version: SecretVersion, swarm: SwarmView, fields: Collection[str] = ()
) -> set[Identity]:
    """Return the Vault versions of ``used_versions_with``."""
    return {identity for identity, _ in used_versions_with(version, swarm, fields)}


def _fields_read_by(version: SecretVersion) -> Collection[str]:
    """Return the fields that a version's files are made from; none if they are unknown."""
    if version.fields:
        return version.fields.dates
    kind, _, field = version.shape.partition(":")
    return [field] if kind == Format.RAW and ":" not in field else ()


def _overlap(names: Collection[str], wholes: Collection[str]) -> bool:
    return any(part in wholes for name in names for part in (name, *parents_of(name)))


def _freed_fields_of(
    version: SecretVersion, newest: SecretVersion, swarm: SwarmView
) -> FreedFields | None:
    replaced = replaced_fields(version, newest)
    if replaced is None or _is_version_in_use(version, newest, replaced.fields, swarm):
        return None
    if not replaced.fields:
        return replaced  # no record has their names
    in_use = [name for name in replaced.fields if _is_value_in_use(name, version, newest, swarm)]
    fields = tuple(name for name in replaced.fields if name not in in_use)
    # A field that was freed stays so while the next rotation replaces another.
    if in_use and not (fields and version.unused):
        return None

    gone = _fields_known_to_be_gone(version, newest, swarm).intersection(fields)
    if not gone:
        return replace(replaced, fields=fields, pending=tuple(in_use), is_compared=False)
    kept = {*replaced.kept, *fields} - gone
    return FreedFields(
        fields=tuple(sorted(gone)),
        kept=tuple(sorted(kept)),
        pending=tuple(in_use),
        is_compared=True,
    )


def _fields_known_to_be_gone(
    version: SecretVersion, newest: SecretVersion, swarm: SwarmView
) -> set[str]:
    """Return the fields whose value is neither in the newest version, nor in any other in use."""
    gone = set(newest.fields.gone.get(version.id, ()) if newest.fields else ())
    records = {v.identity: v.fields for v in swarm.versions_of(newest.instance, newest.secret)}
    for used, other in used_versions_with(version, swarm, tuple(gone)):
        if used.order >= newest.identity.order:
            continue
        record = records.get(used)
        if record and used.order > version.identity.order:
            gone.intersection_update(record.gone.get(version.id, ()))
            continue
        # The two were never compared, so any field that is read from it may have the same value.
        if other.identity == used and other.id in swarm.used_secret_ids:
            gone.difference_update(other.fields.dates if other.fields else tuple(gone))
    return gone


def _is_version_in_use(
    version: SecretVersion, newest: SecretVersion, fields: Collection[str], swarm: SwarmView
) -> bool:
    # This includes tasks on a node that is down, rollback targets, and other secrets of the path.
    used = used_identities_with(version, swarm, fields)
    if version.identity in used:
        return True
    # Another secret of the path may still be on an earlier version that had the same bytes.
    if version.since and _is_any_between(used, version.since.created, version.identity.created):
        return True
    if not swarm.standing_in_files:
        return False  # no skipped service keeps any file
    # A service that skips updates may keep an unchanged file for ever. That file counts as a use
    # only if its bytes differ from those of the newest version.
    kept = (file.id for file in version.files.values() if file.id in swarm.standing_in_files)
    return not newest.unchanged.issuperset(kept)


def _is_value_in_use(
    name: str, version: SecretVersion, newest: SecretVersion, swarm: SwarmView
) -> bool:
    """Return whether any secret uses a Vault version that may have a field's value in ``version``.

    Those are all from the value's first write until its last replacement, since this secret has not
    seen each of them.
    """
    if version.fields is None:
        return False
    own = swarm.versions_of(newest.instance, newest.secret)
    records = ((v.identity, v.fields.with_leaves([name])) for v in (*own, version) if v.fields)
    dates = {identity: record.dates.get(name) for identity, record in records}
    date = dates[version.identity] or version.identity.created
    holders = [identity for identity in dates if dates[identity] == dates[version.identity]]
    used = used_identities_with(version, swarm, [name])
    if not used.isdisjoint(holders):
        return True
    last = max((holder.created for holder in holders), key=parse_nanoseconds)
    later = (d for d in dates.values() if d and parse_nanoseconds(d) > parse_nanoseconds(last))
    replaced_at = min(later, key=parse_nanoseconds, default=last)
    return _is_any_between(used, date, replaced_at)


def _is_any_between(identities: Collection[Identity], start: str, end: str) -> bool:
    """Return whether Vault wrote one of these versions between two times."""
    return any(
        parse_nanoseconds(start) <= parse_nanoseconds(each.created) < parse_nanoseconds(end)
        for each in identities
    )


def recent_failures_on(version: SecretVersion, swarm: SwarmView, now: float) -> Iterator[Task]:
    """Yield the tasks that failed within ``RECENT_FAILURE_SECONDS``, perhaps due to a version."""
    for health in swarm.health_of_users(version.id, now):
        for task in health.recent_failures:
            if _may_have_caused_task_failure(version, task, swarm, now):
                yield task


def repeatedly_failing_tasks(
    version: SecretVersion, swarm: SwarmView, now: float
) -> Iterator[Task]:
    """Yield the tasks that have just failed on a version, if their replica keeps failing."""
    for health in swarm.health_of_users(version.id, now):
        yield from (task for task in health.repeated_failures if version.id in task.secret_ids)


def may_be_in_crash_loop(version: SecretVersion, swarm: SwarmView, now: float) -> bool:
    """Return whether tasks crash on a version, or Swarm's task history is too short to tell."""
    return any(repeatedly_failing_tasks(version, swarm, now)) or any(
        tasks_that_may_hide_crashes_on(version, swarm, now)
    )


def tasks_that_may_hide_crashes_on(
    version: SecretVersion, swarm: SwarmView, now: float
) -> Iterator[Task]:
    """Yield the tasks with a version that started recently, and may have replaced crashed tasks.

    Swarm keeps only a few finished tasks. It may have dropped the crashed ones, so that a crash
    loop does not show in the task history.
    """
    for health in swarm.health_of_users(version.id, now):
        yield from health.may_hide_crashes


def _may_have_caused_task_failure(
    newest: SecretVersion, task: Task, swarm: SwarmView, now: float
) -> bool:
    """Return whether the version ``newest`` may be the cause of a task's failure.

    The result is False if the task did not have that version. It is also False if another of the
    task's Docker secrets is the likelier cause, or has been pruned since.
    """
    others = task.secret_ids - {newest.id}
    if newest.id not in task.secret_ids:
        return False
    if not others <= swarm.secret_by_id.keys():
        return False  # another of the task's Docker secrets was pruned since
    for other in swarm.versions_among(others):
        if task.state_at <= other.created:
            continue  # the service skipped that version: the task ran on an earlier one
        if _was_other_version_unproven(other, newest, task.service_id):
            return False  # the service had yet to prove the other secret's version
        if other.id in swarm.service_by_id[task.service_id].secret_ids:
            continue  # nothing tells the two apart while the service has both
        if other.is_quarantined_for(task.service_id) or now - task.state_at >= RECOVERY_PERIOD:
            return False  # the other version is quarantined, or replacing it ended the failures
    return True


def _was_other_version_unproven(
    other: SecretVersion, newest: SecretVersion, service_id: str
) -> bool:
    """Return whether a service had yet to prove the version that it had of a second secret.

    Say that a task failed with `db_v2` (``newest``) and `tls_v5` (``other``). If the service had
    not proved `tls_v5`, the failure does not count against `db_v2`.
    """
    if other.is_rollout_complete or other.has_baked(service_id):
        return False
    # A former version that came with a deploy never gets a record, however long it has worked.
    has_rollout = other.is_rolling_to(service_id) or other.finished_rollout_to(service_id)
    was_there_before = other.created < newest.created and not has_rollout
    is_proven_too = was_there_before and newest.has_baked(service_id)
    return not is_proven_too or other.is_quarantined_for(service_id)


def services_with_untried_files(
    version: SecretVersion,
    secret: DesiredSecret,
    swarm: SwarmView,
    *,
    undecided: Collection[str] = (),
) -> list[str]:
    """Return the names of the services that need a file of a version which no task has tried yet.

    Say that a version has the files `ca` and `key`, and that tasks have only run with `ca`. The
    result then names the services that need `key`.

    A service that skipped the update because its files were unchanged counts as having tried only
    those files. The files of a leased credential make up one login, so trying any of them counts
    for all.

    Args:
        undecided: Ids of the services whose tasks do not count as proof yet.
    """
    takes = _files_of_jobs_and_unplaced_services(version, swarm)
    tried = _files_unchanged_since_working_version(version, swarm)
    for service, files in _services_and_files_they_use(version, swarm):
        takes[service.name] = files
        if service.id not in undecided and has_service_run_version(service, version, swarm):
            tried |= takes[service.name]
    for mapping in secret.services:
        listed = swarm.service_by_name.get(mapping.service)
        if listed is None or (listed.name not in takes and swarm.why_unschedulable(listed)):
            named = {file.file for file in mapping.files}
            takes[mapping.service] = set(version.files) if "" in named else named
    if version.leased and tried:
        return []
    return sorted(name for name, files in takes.items() if (files & version.files.keys()) - tried)


def _files_of_jobs_and_unplaced_services(
    version: SecretVersion, swarm: SwarmView
) -> dict[str, set[str]]:
    """Return which of a secret's files each job uses, and each service that no node can run.

    The result maps a service's name to the names of those files.
    """
    takes: dict[str, set[str]] = {}
    for other in swarm.versions_of(version.instance, version.secret):
        for service in swarm.services_by_secret.get(other.id, ()):
            if service.runs_to_completion or swarm.why_unschedulable(service):
                takes[service.name] = {ref.file for ref in service.references_to([other.id])}
    return takes


def _files_unchanged_since_working_version(version: SecretVersion, swarm: SwarmView) -> set[str]:
    """Return the names of a version's files that need no proof, since they have worked before.

    Such a file has the same content date, and so the same value, in a version that is known to
    work. A version that differs in a trailing newline does not count: the content date ignores that
    newline, but a service may not.
    """
    if version.dated is None:
        return set()
    versions = swarm.versions_of(version.instance, version.secret)
    proved: set[tuple[str, str]] = set()
    for other in versions:
        # Another trailing newline keeps the date, but may break a service.
        if other.counts_as_working and version.alike.isdisjoint(
            file.id for file in other.files.values()
        ):
            proved.update(other.content_dates.files.items())
    return {file for file, date in version.dated.files.items() if (file, date) in proved}


def _services_and_files_they_use(
    version: SecretVersion, swarm: SwarmView
) -> Iterator[tuple[Service, set[str]]]:
    """Yield each service that has a version, with the names of the version's files that it uses.

    A service also counts if it finished the rollout of the version, and a deploy has since moved it
    back to an alias.
    """
    for service in swarm.services_by_secret.get(version.id, ()):
        yield service, {ref.file for ref in service.references_to([version.id])}
    aliases = swarm.aliases_of(version.instance, version.secret)
    for alias in aliases:
        for service in swarm.services_by_alias.get(alias.id, ()):
            if version.finished_rollout_to(service.id) and version.id not in service.secret_ids:
                yield service, {other.file for other in aliases if other.id in service.docker_ids}


def has_service_run_version(service: Service, version: SecretVersion, swarm: SwarmView) -> bool:
    """Return whether a service has run a task with a version.

    Call this only for a service whose update has finished.
    """
    if version.has_baked(service.id):
        return True
    if service.completed and not service.is_job:
        return False  # its tasks may have done their work, or have died
    if service.is_job:
        tasks = swarm.tasks_by_service.get(service.id, ())
        ran = (task for task in tasks if task.running or task.exited_with_0)
        return any(version.id in task.secret_ids for task in ran)
    if version.is_unproved_for_lack_of_tasks(service.id):
        return False
    return version.finished_rollout_to(service.id) or service.desired_tasks > 0
