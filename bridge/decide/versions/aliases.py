"""Choose the version that a secret's aliases should hold, and list the changes to get there.

Every deploy hands out the value of the alias, so an alias normally holds the newest good version.
Say that the alias `db` holds `db_v1`, and that Vault has a new password, `db_v2`.

1. While `db_v2` is rolled out, `db` keeps `db_v1`. A deploy cannot spread an unproven value.
2. Once `db_v2` is good, it is ``due``, and the alias is ``outdated``. ``decide/aliases/switch.py``
   then removes `db`, and creates it again with the new value.
3. If an operator rolls back to `db_v1`, each deploy would bring the quarantined `db_v2` back. So
   `db_v1` is due again, and that switch is ``urgent``.

An alias gets a version that is not good yet in three cases:

- Only a deploy can start the tasks that would prove the version, as when all services are jobs.
- The alias is missing or unsafe to deploy, and no good version can fill it. That includes a
  secret's first version.
- A service has failed on the target of an operator's rollback, and returns to its former version.

Docker never returns a secret's value, so a switch needs the value from Vault or from the leader's
memory. ``why_value_unavailable`` says when neither has it.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace

from bridge.decide.context import Context
from bridge.decide.versions.databases import databases_against_deploy_of
from bridge.decide.versions.target import SecretTarget
from bridge.decide.versions.withheld import HandoutPurpose, is_usable
from bridge.model.advice.step import Shell, Step
from bridge.model.stored.alias import Alias
from bridge.model.stored.marks import FAILURE_CAUSES
from bridge.model.stored.same_content import version_ids_with_same_bytes
from bridge.model.stored.secret_version import SecretVersion, by_order
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.documents import Unreadable


@dataclass(frozen=True, kw_only=True, slots=True)
class AliasState:
    """The state of one secret's aliases, and the changes that they need.

    A secret has one alias for each file. All its aliases should hold the same version.

    Attributes:
        missing: The aliases that are configured, but whose name no Docker secret has. Each is given
            as (file, alias name).
        held: The version that the aliases hold now. After an interrupted switch they may hold
            several versions, and this is the oldest.
        urgent: Whether the aliases must be switched at once. That is so if one is missing, so that
            a deploy would fail, or if their version is invalid, has failed or was rolled back.
        due: The version that the aliases should hold; None if there is none yet.
        outdated: The aliases that must be removed and recreated to hold ``due``.
        unchanged: The aliases that already have the bytes of ``due``, and only need another label.
        lacking: Why the value of ``due`` is unavailable; None if it is available or not needed.
    """

    present: tuple[Alias, ...]
    missing: tuple[tuple[str, str], ...]
    held: SecretVersion | None
    urgent: bool
    due: SecretVersion | None
    outdated: tuple[Alias, ...] = ()
    unchanged: tuple[Alias, ...] = ()
    lacking: str | None = None


def alias_state_of(
    target: SecretTarget, context: Context, partly_proved: SecretVersion | None = None
) -> AliasState:
    """Return the version that a secret's aliases hold, and the changes that they need.

    Args:
        partly_proved: The newest version, if the aliases may get it before it is good; otherwise
            None. That is allowed if the version's remaining proof needs tasks that only a deploy
            can start, for example because only jobs use one of its files.
    """
    swarm, configured = context.swarm, target.secret.aliases
    own = swarm.aliases_of(context.instance, target.secret.name)
    present = tuple(alias for alias in own if (alias.file, alias.name) in configured)
    missing = tuple(
        pair for pair in configured if pair[1].lower() not in swarm.secret_by_lower_name
    )
    held = min(_versions_held_by(present, swarm), key=by_order, default=None)
    urgent = any(not _comes_after(held, file, target) for file, _ in missing)
    urgent = urgent or (held is not None and _is_unsafe_to_deploy(held, target))
    due = _version_aliases_should_hold(target, held, partly_proved, context, urgent=urgent)
    returned_to = _version_to_restore_after_failed_rollback(target, swarm)
    if returned_to and _should_alias_undo_rollback(returned_to, due):
        # The next deploy would bring back the value on which a service has just failed.
        due = returned_to
        urgent = True
    missing = tuple(pair for pair in missing if not _comes_after(due, pair[0], target))
    urgent = urgent or bool(missing)
    aliases = AliasState(present=present, missing=missing, held=held, urgent=urgent, due=due)
    return _with_aliases_to_recreate_or_relabel(aliases, due, target, context) if due else aliases


def _comes_after(version: SecretVersion | None, file: str, target: SecretTarget) -> bool:
    """Return whether a file was added after a KV version, so that its alias awaits a later one."""
    if version is None or target.secret.leased or file in version.as_stored_in_labels.files:
        return False
    newest = target.newest_usable
    return bool(target.create or target.hold or (newest and file in newest.files))


def _should_alias_undo_rollback(returned_to: SecretVersion, due: SecretVersion | None) -> bool:
    """Return whether the aliases should return to the version from before an operator's rollback.

    Args:
        returned_to: That version. A service goes back to it, since it failed on the rollback
            target.
        due: The version that the aliases would get otherwise.
    """
    if due is None:
        return True
    if due.is_rollout_complete and not due.quarantined and not returned_to.is_rollout_complete:
        return False  # a good version without a quarantine beats an unproven version
    return due.order < returned_to.order


def _version_to_restore_after_failed_rollback(
    target: SecretTarget, swarm: SwarmView
) -> SecretVersion | None:
    """Return the version that services go back to after failing on an operator's rollback target.

    Say that an operator rolls back from v3 to v2, and a service fails on v2. The result is then v3.
    If the failed services had different versions before the rollback, it is the oldest of these.

    The result is None if no service has failed on the rollback target, or none can go back.
    """
    chosen = target.operator_rollback_target
    if chosen is None:
        return None
    versions = []
    for service_id in (
        chosen.quarantine_messages(*FAILURE_CAUSES).keys() & swarm.service_by_id.keys()
    ):
        # Swarm's own rollback also returns to a version that came with a deploy.
        in_spec = swarm.service_by_id[service_id].secret_ids
        present = next(
            (v for v in target.rolled_back if v.is_rollout_complete and v.id in in_spec), None
        )
        version = target.version_before_rollback(service_id) or present
        if version and not target.why_withheld(version):
            versions.append(version)
    return min(versions, key=by_order, default=None)


def _with_aliases_to_recreate_or_relabel(
    aliases: AliasState, due: SecretVersion, target: SecretTarget, context: Context
) -> AliasState:
    """Return ``aliases`` with the changes filled in that make all of them hold ``due``."""
    outdated, unchanged = [], []
    for alias in aliases.present:
        if alias.version_id == due.id or _comes_after(due, alias.file, target):
            continue
        if not _alias_has_same_bytes(alias, due, target):
            outdated.append(alias)
        elif not alias.is_a_version:
            unchanged.append(alias)
    lacking = why_value_unavailable(due, target, context) if aliases.missing or outdated else None
    return replace(aliases, outdated=tuple(outdated), unchanged=tuple(unchanged), lacking=lacking)


def _versions_held_by(aliases: Sequence[Alias], swarm: SwarmView) -> list[SecretVersion]:
    versions = (swarm.version_by_id.get(alias.version_id or "") for alias in aliases)
    return [version for version in versions if version]


def _is_unsafe_to_deploy(version: SecretVersion, target: SecretTarget) -> bool:
    if version.id in target.retired_ids or (
        version.leased and version.leased.is_retiring_or_invalid
    ):
        return True
    if version.is_lost_in_restore:
        return False  # a restore of Vault lost it, but services keep it until the next is good
    # The first version fills an alias before any service has tried it.
    return version.is_quarantined_for_all or (
        version.quarantined and not version.is_rollout_complete
    )


def _version_aliases_should_hold(
    target: SecretTarget,
    held: SecretVersion | None,
    partly_proved: SecretVersion | None,
    context: Context,
    *,
    urgent: bool,
) -> SecretVersion | None:
    """Return the version that a secret's aliases should hold, normally the newest good version.

    Args:
        held: The version that the aliases hold now. It is the result if they should not be
            switched.
        partly_proved: The newest version, if the aliases may get it before it is good.
        urgent: Whether an alias is missing, or holds a version that is unsafe to deploy.
    """
    readable = _removed_version_ids_still_in_vault(target, context)
    usable = _versions_usable_for_aliases(target, context.swarm, urgent=urgent, readable=readable)
    proven = next((version for version in usable if version.is_rollout_complete), None)
    # After `docker stack rm`, the next deploy must not get an unproven version from the alias:
    # that would bypass approvals and waves.
    is_redeployed = proven is not None and _is_listed_service_missing(target, context.swarm)
    awaits_deploy = partly_proved in usable or _has_only_jobs_or_zero_replicas(
        target, context.swarm
    )
    if usable and awaits_deploy and not is_redeployed:
        proven = usable[0]  # only tasks that a deploy starts from the alias can prove it
    if urgent:
        return _version_for_urgent_switch(proven, usable, target, context) or held
    if proven is None or (held and held in target.versions and proven.order < held.order):
        return held
    return proven


def _version_for_urgent_switch(
    proven: SecretVersion | None,
    usable: Sequence[SecretVersion],
    target: SecretTarget,
    context: Context,
) -> SecretVersion | None:
    """Choose the version for aliases that are missing, or that hold a version unsafe to deploy.

    The result is the first of the following choices whose value the bridge can get. If it can get
    none of their values, the result is the first choice.

    - The first choice is ``proven``, normally the newest good version.
    - For a leased secret, the newer versions in ``usable`` follow, since the bridge may no longer
      have the value of ``proven``.
    - If ``proven`` is None, the choices are all versions in ``usable``.

    An unproven version is better than a missing alias or an invalid credential.
    """
    if proven is None:
        choices = list(usable)
    elif target.secret.leased:
        choices = [proven, *(version for version in usable if proven.order < version.order)]
    else:
        choices = [proven]
    available = [
        version for version in choices if not why_value_unavailable(version, target, context)
    ]
    return next(iter(available or choices), None)


def _removed_version_ids_still_in_vault(target: SecretTarget, context: Context) -> set[str]:
    """Return the ids of versions that were removed from the swarm, but can be read from Vault.

    An alias can still get their values. Vault's current version is included only if it is
    quarantined. Otherwise the bridge is about to mirror it again anyway.
    """
    gone = (v for v in target.versions if v.is_gone and not v.leased)
    former = (v for v in gone if v.identity != target.current or v.quarantined)
    return {version.id for version in former if not why_value_unavailable(version, target, context)}


def _versions_usable_for_aliases(
    target: SecretTarget, swarm: SwarmView, *, urgent: bool, readable: Collection[str] = ()
) -> list[SecretVersion]:
    """Return the versions that an alias may be switched to, newest first."""
    usable = []
    for version in target.versions:
        facts = replace(target.facts_of(version), is_read_from_vault=version.id in readable)
        if not is_usable(version, HandoutPurpose.ROLLOUT, facts):
            continue
        if databases_against_deploy_of(version, target.databases, swarm):
            continue
        if _is_kept_from_aliases_by_quarantine(version, target, swarm) and not (
            urgent and version.is_rollout_complete
        ):
            continue
        usable.append(version)
    return usable


def _is_kept_from_aliases_by_quarantine(
    version: SecretVersion, target: SecretTarget, swarm: SwarmView
) -> bool:
    """Return whether the aliases must not get a version because it is quarantined for a service.

    The next deploy could otherwise give the version to that service through an alias. A quarantine
    from an adoption counts only if the service's spec names an alias.
    """
    for service_id in version.quarantined_for:
        service = swarm.service_by_id.get(service_id)
        if service is None or version.id not in target.ids_quarantined_by_adoption(service_id):
            return True
        # An adoption's quarantine only spares the service a restart. A switch would restart the
        # service only if its spec names an alias.
        aliases = swarm.aliases_of(version.instance, version.secret)
        if any(alias.id in service.docker_ids for alias in aliases):
            return True
    return False


def _is_listed_service_missing(target: SecretTarget, swarm: SwarmView) -> bool:
    return any(mapping.service not in swarm.service_by_name for mapping in target.secret.services)


def _has_only_jobs_or_zero_replicas(target: SecretTarget, swarm: SwarmView) -> bool:
    """Return whether every service of a secret is a job or has 0 replicas.

    A rollout then starts no task that could prove a version. That is also true without services.
    """
    listed = (swarm.service_by_name.get(mapping.service) for mapping in target.secret.services)
    users = (
        s for version in target.all_versions for s in swarm.services_by_secret.get(version.id, ())
    )
    services = filter(None, (*listed, *users))
    return not any(service.desired_tasks and not service.is_job for service in services)


def _alias_has_same_bytes(alias: Alias, version: SecretVersion, target: SecretTarget) -> bool:
    held = next(
        (candidate for candidate in target.all_versions if candidate.id == alias.version_id), None
    )
    if held is None or alias.file not in held.files or alias.file not in version.files:
        return False
    older, newer = sorted((held, version), key=by_order)
    if older.files[alias.file].id in newer.unchanged:
        return True
    return older.id in version_ids_with_same_bytes(
        newer, [v for v in target.all_versions if v.order < newer.order]
    )


def why_value_unavailable(
    version: SecretVersion, target: SecretTarget, context: Context
) -> str | None:
    """Return why the bridge cannot get a version's value for an alias; None if no reason is known.

    Docker never returns a secret's value, so the value must come from Vault or the leader's memory.
    """
    secret, name = target.secret, version.docker_name
    # an alias can have a file whose own Docker secret was removed
    created = version.as_stored_in_labels
    lacking = (file for file, _ in secret.aliases if file not in created.files)
    if any(not _comes_after(version, file, target) for file in lacking):
        return f"{name} was made with other files than the configuration has now"
    if secret.source.is_issued_once:
        # A command does not see the leader's memory.
        if name in context.memory.values or context.vault.inferred:
            return None
        return f"the value of {name} cannot be read back from Vault or Docker"
    if created.shape not in ("", secret.content.for_files(created.files).shape):
        return f"{name} was made in another format than the configuration has now"
    document = context.vault.result_for(secret.source)
    if secret.leased or isinstance(document, Unreadable) or context.vault.inferred:
        return None
    if not target.readable_write_of(version, context.vault, context.now):
        return f"Vault does not have the value of {name}"
    return None


def services_using_aliases(aliases: Sequence[Alias], swarm: SwarmView) -> list[Service]:
    """Return the services whose spec names any of the aliases."""
    users = (service for alias in aliases for service in swarm.services_by_alias.get(alias.id, ()))
    return list({service.id: service for service in users}.values())


def services_restarted_by_deploy(alias: Alias, swarm: SwarmView) -> list[Service]:
    """Return the services that the next stack deploy would restart, by moving them to an alias.

    These services now name a version, such as `db_v2`, while their stack files are assumed to name
    the alias `db`. Swarm does not keep stack files. So the result also includes services whose
    stack file gets the version's name from `vault-bridge render`.
    """
    services = {}
    for version in swarm.versions_of(alias.instance, alias.secret):
        for service in swarm.services_by_secret.get(version.id, ()):
            has_file = any(ref.file == alias.file for ref in service.references_to([version.id]))
            # A deploy restores the replicas of a finished job.
            will_run = service.desired_tasks or service.runs_to_completion or service.may_complete
            if service.stack and has_file and will_run and alias.id not in service.docker_ids:
                services[service.name] = service
    return [services[name] for name in sorted(services)]


def may_task_have_adopted_value(versions: Sequence[SecretVersion], swarm: SwarmView) -> bool:
    """Return whether a task may still run with the value of a hand-made alias that is now gone.

    The first switch removes a hand-made Docker secret that was adopted as an alias, and no version
    records its value. So this looks for an unfinished task with two signs: it lacks the version in
    its service's spec, and it names a Docker secret that no longer exists.
    """
    for version in versions:
        if version.id not in swarm.version_ids_held_by_aliases:
            continue
        for service in swarm.services_by_secret.get(version.id, ()):
            for task in swarm.tasks_by_service.get(service.id, ()):
                is_behind = task.unfinished and version.id not in task.secret_ids
                if is_behind and not task.secret_ids <= swarm.secret_by_id.keys():
                    return True
    return False


def needs_new_credential(aliases: AliasState, target: SecretTarget, swarm: SwarmView) -> bool:
    """Return whether a new credential must be issued to give a secret's aliases a value.

    The need arises if the bridge cannot get the value of the credential that the aliases should
    hold. Vault returns most credentials only once, so a restart of the bridge loses their values.
    """
    if aliases.due is None or aliases.lacking is None:
        return False
    newest = target.newest or aliases.due
    has_failed = newest != aliases.due and newest.quarantined and not newest.rolled_back
    if aliases.urgent:
        # The aliases may hold the newest generation only because no other value was available.
        # If that generation has failed, the retry budget decides when the next is issued.
        return not (has_failed and newest == aliases.held and not aliases.missing)
    if any(
        service.is_job_never_updated for service in services_using_aliases(aliases.outdated, swarm)
    ):
        return False  # a job blocks the switch, and each bridge restart would lose the value (I5)
    if has_failed:
        return False  # the newest generation failed, so the retry budget decides on the next (I11)
    # Issue none while a newer generation is being tried: its value may yet fill the aliases.
    return [aliases.due] == _versions_usable_for_aliases(target, swarm, urgent=False)[:1]


# --- aliases that are the last use of a value -----------------------------------------------------


def leftover_aliases(versions: Iterable[SecretVersion], swarm: SwarmView) -> list[str]:
    """Return the names of the aliases that hold ``versions``, if only aliases still use them.

    The list is empty while a service's spec or a task has any of the versions. The bridge never
    removes an alias for good, since it cannot see which stack files name it.
    """
    names: set[str] = set()
    for version in versions:
        if version.id in swarm.services_by_secret or version.id in swarm.tasks_by_secret:
            return []
        aliases = swarm.aliases_of(version.instance, version.secret)
        names.update(alias.name for alias in aliases if alias.version_id == version.id)
    return sorted(names)


def alias_removal_step(names: Sequence[str]) -> Step:
    """Return the advice to remove the named aliases with `docker secret rm`."""
    remove = Shell(("docker", "secret", "rm", *names))
    return Step("remove the alias", remove, when="no stack file names it")
