"""Remove the Docker secrets of old versions, such as `db_v1`, once nothing can need them any more.

The engine refuses to remove a secret that a service's spec refers to, and nothing else: a previous
spec or a running task does not stop it (moby/swarmkit#2509), and ``docker service rollback`` then
fails. So ``plan_pruning`` checks those itself, and also keeps the versions that ``retain`` asks
for.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass

from bridge.decide.context import Context
from bridge.decide.versions.rollback_targets import default_rollback_target
from bridge.decide.versions.target import SecretTarget
from bridge.decide.versions.withheld import HandoutPurpose, is_usable
from bridge.model.configuration.desired import Retain
from bridge.model.cycle.actions import RemoveSecret
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import SECRET
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.source import Source
from bridge.model.versions.tried import TryResult


def protected_rollback_target_ids(
    versions: Iterable[SecretVersion], source: Source
) -> frozenset[str]:
    """Return the ids of a secret's rollback targets, which are never pruned.

    One is the newest version that is not quarantined for all services. A service for which some
    version is quarantined adds another: the newest version that this service may still have.

    Args:
        versions: The secret's mirrored versions, newest first.
        source: The configured source. Versions from another source count as the oldest.
    """
    ordered = sorted(versions, key=lambda v: v.identity.source != source or v.is_lost_in_restore)
    usable = [
        version
        for version in ordered
        if not (version.leased and version.leased.is_retiring_or_invalid)
    ]
    service_ids = {""}  # the empty id stands for all services
    for version in usable:
        service_ids.update(version.quarantined_for)
    target_ids = set()
    for service_id in service_ids:
        newest = next((v for v in usable if not v.is_quarantined_for(service_id)), None)
        if newest:
            target_ids.add(newest.id)
    return frozenset(target_ids)


@dataclass(frozen=True, slots=True)
class Pruning:
    """The versions to remove now, and the times at which further versions become removable."""

    removals: tuple[RemoveSecret, ...]
    wake: tuple[float, ...]


def plan_pruning(target: SecretTarget, context: Context) -> Pruning:
    """Return which of a secret's versions to remove now, and when further ones become removable.

    1. A version stays while a spec, a previous spec, an open rollout or an unfinished task needs it
       (I1): see ``SwarmView.needed_secret_ids``. An adopted version whose value is not in Vault
       stays too, since nobody could recreate it.
    2. Rollback targets stay, as do former values that may still work: see
       ``_ids_kept_although_unneeded``.
    3. A version that was destroyed in Vault is removed early, since no copy of its value may
       remain. If some of its files are needed, only the other files are removed.
    4. Any other version stays if it is among the newest (see ``_retained_version_ids``), or is
       younger than ``retain.min_age``.
    """
    swarm, retain = context.swarm, context.desired.retain
    if _is_too_early_to_prune(target, swarm):
        return Pruning((), ())
    own = target.all_versions
    destroyed = {v.id for v in own if v.id in target.destroyed and v.identity != target.current}
    if len(own) <= retain.versions and not destroyed:
        return Pruning((), ())
    unneeded = _unneeded_versions(own, swarm)
    removals = list(_file_removals_of_destroyed_versions(target, destroyed, swarm))
    if not unneeded:
        return Pruning(tuple(removals), ())
    kept = _ids_kept_although_unneeded(target, destroyed, context)
    wake: list[float] = []
    for version in reversed(unneeded):
        if version.id in kept:
            continue
        removable_at = version.managed_since + retain.min_age
        if version.id not in destroyed and removable_at > context.now:
            wake.append(removable_at)
            continue
        why = f"unused, and beyond `retain.versions` ({retain.versions})"
        if version.id in destroyed:
            cause = (
                "its credential has expired or was revoked in Vault"
                if version.leased
                else "it is destroyed in Vault"
            )
            why = f"unused, and {cause}"
        removals.append(
            RemoveSecret(
                secret=target.secret.name,
                secret_id=version.id,
                docker_name=version.docker_name,
                reason=Reason.OUTDATED,
                why=why,
                prunes=target.secret.source,
            )
        )
    return Pruning(tuple(removals), tuple(wake))


def _ids_kept_although_unneeded(
    target: SecretTarget, destroyed: set[str], context: Context
) -> set[str]:
    """Return the ids of the versions that stay even if no spec, rollout or task needs them."""
    own, retain = target.all_versions, context.desired.retain
    kept = set(protected_rollback_target_ids(own, target.secret.source))
    kept |= _retained_version_ids(own, target, retain) - destroyed
    # While no service runs with the secret, any number of untried versions may follow the newest
    # good version, and the newest that is known to work. Those two stay unless withheld.
    good = [v for v in target.versions if v.is_rollout_complete and not v.is_quarantined_for_all]
    served = [version for version in good if version.counts_as_working]
    newest = good[:1] + served[:1]
    kept |= {v.id for v in newest if is_usable(v, HandoutPurpose.ROLLOUT, target.facts_of(v))}
    # A generation stays until it is labelled as expired or revoked. For example, only its Docker
    # secret tells the bridge that it still has to rotate a static role.
    kept.update(v.id for v in target.versions if v.leased and not v.leased.gone_at)
    kept.update(v.id for v in own if v.databases)  # a database may accept no other value
    kept.update(_ids_of_former_values_that_may_work(own, context))
    if retain.versions > 1:
        # Newer versions that are deleted in Vault must not push out what `rollback` would choose.
        former = default_rollback_target(target.versions, facts_of=target.facts_of)
        if former:
            kept.add(former.id)
    return kept


def _ids_of_former_values_that_may_work(
    versions: Iterable[SecretVersion], context: Context
) -> Iterator[str]:
    """Only a version's labels report such a value. Once Vault lacks it, no try can end that."""
    for version in versions:
        source = version.identity.source
        document = context.vault.result_for(source)
        results = {tried.result for tried in version.tried.values()}
        is_unanswered = version.unused and TryResult.NO_ANSWER in results
        may_work = is_unanswered or TryResult.STILL_WORKS in results
        if not (may_work and isinstance(document, KvDocument)):
            continue
        if version.identity in source.versions(document, context.now):
            yield version.id


def _file_removals_of_destroyed_versions(
    target: SecretTarget, destroyed: Collection[str], swarm: SwarmView
) -> Iterator[RemoveSecret]:
    for version in target.versions:
        if version.id in destroyed and version.id in swarm.needed_secret_ids:
            yield from _removals_of_unneeded_files(version, target.versions[0], swarm)


def _removals_of_unneeded_files(
    version: SecretVersion, newest: SecretVersion, swarm: SwarmView
) -> Iterator[RemoveSecret]:
    """Yield removals for the unneeded files of a version that was destroyed in Vault.

    This applies to a version with several files, each of which is a Docker secret. No file is
    removed until the version is declared unused.
    """
    if not version.file or not version.unused:
        return
    if version.id in swarm.used_secret_ids or version.id in swarm.rollback_target_ids:
        return
    removable = [file for file in version.parts.values() if swarm.may_remove_file(file.id)]
    left = {file.id for file in version.parts.values() if file not in removable}
    # The first file has the labels that withhold the version. So it is removed only once every
    # remaining file has the same bytes as in the newest version.
    if left <= newest.unchanged and swarm.may_remove_file(version.id):
        removable.append(version.files[version.file])
    for file in removable:
        yield RemoveSecret(
            secret=version.secret,
            secret_id=file.id,
            docker_name=file.name,
            reason=Reason.OUTDATED,
            why="unused, and a file of a version that is destroyed in Vault",
            stray=file.id != version.id,
            one_file=True,
        )


def orphaned_file_removals(instance: str, swarm: SwarmView) -> list[RemoveSecret]:
    """Return removals for Docker secrets left over from a half-created or removed version.

    A version with several files has one Docker secret for each file. Removing the leftovers frees
    their names, which new versions may need in the same cycle.
    """
    return [
        RemoveSecret(
            secret=stray.labels[SECRET],
            secret_id=stray.id,
            docker_name=stray.name,
            reason=Reason.OUTDATED,
            why="unused, and a file of a version that was not completed, or is removed",
            stray=True,
        )
        for stray in swarm.removable_files_without_a_version(instance)
    ]


def _unneeded_versions(versions: Iterable[SecretVersion], swarm: SwarmView) -> list[SecretVersion]:
    """Return the versions that are safe to remove, in the given order.

    A version is left out while a spec, a previous spec, an open rollout or an unfinished task needs
    it (I1). It is also left out if it is hand-made and not in Vault, or its lease or certificate
    may still be valid. Only the version's labels have the id that is needed to revoke that.
    """
    needed = swarm.needed_secret_ids
    versions = (v for v in versions if v.removed or not v.identity.is_hand_made)
    return [v for v in versions if v.id not in needed and not (v.leased and v.leased.is_tracked)]


def _is_too_early_to_prune(target: SecretTarget, swarm: SwarmView) -> bool:
    """Return whether it is too early to remove any version of a secret.

    That is so in three cases:

    1. Vault's current version is unknown, or not mirrored. A path that is missing or unreadable in
       Vault must cause no removal (I9).
    2. A service changed while the swarm was read, so it is unknown which versions it uses.
    3. A rollout of one of the versions is open, and can still proceed or roll back.

    A rollout that is stuck may never end, and must not hold up all pruning (I8). Only the versions
    that it needs are kept.
    """
    if target.current is None or target.hold or target.create or swarm.is_inconsistent:
        return True
    return any(
        swarm.has_active_rollout(version) for version in target.all_versions if version.rolling
    )


def _retained_version_ids(
    versions: Sequence[SecretVersion], target: SecretTarget, retain: Retain
) -> frozenset[str]:
    """Return the ids of the newest versions, which the setting ``retain.versions`` keeps.

    With ``retain.versions: 3``, these are the three newest of all versions, the three newest usable
    versions, and the three newest usable versions without any failure or quarantine.
    """
    # Services are rolled back to these, and a redeployed service begins with the newest of them.
    usable = [
        v for v in versions if v.id not in target.retired_ids and not v.is_quarantined_for_all
    ]
    # An operator who rolls back needs a version that no service has failed on.
    sound = [v for v in usable if not (v.quarantined or v.has_failed)]
    kept: set[str] = set()
    for group in (versions, usable, sound):
        # A Vault version that was mirrored twice counts once.
        newest = list(dict.fromkeys(version.identity for version in group))[: retain.versions]
        kept.update(version.id for version in group if version.identity in newest)
    return frozenset(kept)


def why_still_needed(versions: Collection[SecretVersion], swarm: SwarmView) -> str:
    """Describe the services, tasks, aliases or previous specs that need any of the versions.

    The result is empty if no such use is known.
    """
    ids = frozenset(version.id for version in versions)
    referring = {s.name for secret_id in ids for s in swarm.services_by_secret.get(secret_id, ())}
    if referring:
        return f"services refer to it: {_join_sorted(referring)}"
    with_tasks = _services_whose_tasks_use(ids, swarm)
    if with_tasks:  # also those on a node that is down
        return f"it is used by unfinished tasks of {_join_sorted(with_tasks)}"
    if aliases := [a.name for a in swarm.alias_by_id.values() if a.version_id in ids]:
        return f"the alias {_join_sorted(aliases)} holds it"
    by_previous = swarm.services_by_previous_secret
    with_previous = {s.name for secret_id in ids for s in by_previous.get(secret_id, ())}
    # The engine keeps the previous spec until the next update.
    if with_previous:
        restored = f"a rollback of {_join_sorted(with_previous)} in Swarm would restore it"
        return f"{restored}; the next update of the service releases it"
    return ""


def _services_whose_tasks_use(ids: frozenset[str], swarm: SwarmView) -> set[str]:
    """Return the names of the services whose unfinished tasks have any of the Docker secrets."""
    tasks = (task for secret_id in ids for task in swarm.tasks_by_secret.get(secret_id, ()))
    services = (swarm.service_by_id.get(task.service_id) for task in tasks)
    return {service.name for service in services if service}


def _join_sorted(names: Collection[str]) -> str:
    return ", ".join(sorted(names))
