"""Find the version that one secret should have.

The target is the newest version that is not quarantined. Vault says which version is current, and
the swarm says which are mirrored.

If Vault does not answer, or its answer is unusable, the newest mirrored version stays the target:
something missing in Vault causes no rollout (I9). If that version was deleted in Vault, it is
withheld from services that do not have it (I15).

A restore of Vault can lower the number. Suppose that the swarm has v7, and Vault is restored to v5.
Services stay on v7 (I9). The next write creates a new v6. It counts as the newest version, because
it was both created and mirrored after v7, and v7 is set aside. Going by numbers alone would ignore
this write, which may be an urgent rotation. Going by Vault's times alone would fail when the clocks
of its nodes differ.
"""

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import pairwise

from bridge.decide.versions.approvals import is_damage_approved, reference_versions_for_damage_check
from bridge.decide.versions.databases import DatabaseValue
from bridge.decide.versions.docker_names import taken_name_of_version
from bridge.decide.versions.field_writes import (
    deletion_in_vault,
    writes_that_kept_value,
    writes_with_value,
)
from bridge.decide.versions.late_writes import (
    continued_rollback,
    quarantine_labels_for_rollback,
    rollback_requested_after_write,
)
from bridge.decide.versions.rollback_targets import rollback_targets
from bridge.decide.versions.try_results import is_refused_alone
from bridge.decide.versions.withheld import (
    HandoutPurpose,
    VersionFacts,
    effective_deletion,
    withholding_cause,
)
from bridge.model.advice.step import (
    Step,
    Steps,
    Write,
)
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.cycle.actions import CreateSecret, MintGeneration
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.history import ids_quarantined_by_adoption
from bridge.model.stored.marks import FAILURE_CAUSES, QuarantineCause
from bridge.model.stored.requests import RequestCommand, requested_by_label
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.stack_files import adoption_steps, renaming_step
from bridge.model.swarm.view import SwarmView
from bridge.model.text.suggestions import closest_name
from bridge.model.text.times import parse_nanoseconds
from bridge.model.vault.view import (
    VaultView,
    advice_for_vault_error,
    means_vault_unavailable,
    unusable_version_number,
)
from bridge.model.versions.documents import Deletion, KvDocument, Unreadable
from bridge.model.versions.labels import FIELD_OF, REMADE, SHAPE, identity_labels
from bridge.model.versions.names import candidate_docker_names
from bridge.model.versions.source import Identity


@dataclass(frozen=True, kw_only=True, slots=True)
class SecretTarget:
    """The version that one secret should have, and the state of all its versions.

    Attributes:
        versions: The mirrored versions from the configured source, newest first.
        others: The mirrored versions that come from a formerly configured source, or that Vault
            lost when it was restored.
        vault_version: Vault's current version number, or that of the newest generation; None if
            Vault gave no answer.
        current: Vault's current version; None if there is no readable one.
        destroyed: Ids of the versions that are destroyed in Vault, or whose credential is no longer
            valid.
        deletions: For each version that was deleted or destroyed in Vault, which of the two; by id.
        lost_in_restore: The versions that Vault lost when it was restored, and that have yet to be
            quarantined for that reason.
        failing: A static role's password that tasks fail on. It is to be quarantined now, so that
            the role can be rotated.
        retired_ids: Ids of the generations that no further service may get.
        presumed_expired_ids: Ids of the generations that are past their last known expiry, although
            Vault has not confirmed that they expired. They are not withheld for that. They only
            explain the failures of their tasks, so that no other version or release is blamed.
        unproven: For each generation that no service may get yet, the hold that says why; by id.
        urgent: For each generation that services must leave at once, the reason; by id.
        create: The action that creates the next version; None if none is due.
        hold: The reason why the secret cannot get Vault's current version; None if it can.
        is_rotation_unfinished: Whether a request for a new generation would have to wait until the
            newest generation is rolled out.
        unread: Whether a Docker secret that could not be parsed may be a version of this secret. No
            service is updated then.
        not_remade: The reason why the current version cannot be mirrored again, although an
            operator has requested that with ``resync``.
        databases: What the databases in the swarm were set up with, of all secrets of its path.
        quiet_writes: For a field of ``files: all``: the numbers of writes that did not change it.
        alias_names: The names that aliases have reserved, in lower case. No version gets one.
    """

    secret: DesiredSecret
    versions: tuple[SecretVersion, ...]
    others: tuple[SecretVersion, ...]
    vault_version: int | None = None
    current: Identity | None = None
    destroyed: frozenset[str] = frozenset()
    deletions: Mapping[str, Deletion] = field(default_factory=dict)
    lost_in_restore: tuple[SecretVersion, ...] = ()
    failing: SecretVersion | None = None
    retired_ids: frozenset[str] = frozenset()
    presumed_expired_ids: frozenset[str] = frozenset()
    unproven: Mapping[str, Hold] = field(default_factory=dict)
    urgent: Mapping[str, str] = field(default_factory=dict)
    create: CreateSecret | MintGeneration | None = None
    hold: Hold | None = None
    is_rotation_unfinished: bool = False
    unread: bool = False
    not_remade: Hold | None = None
    databases: Sequence[DatabaseValue] = ()
    quiet_writes: Container[int] = ()
    alias_names: Container[str] = field(default=(), compare=False, repr=False)

    @property
    def all_versions(self) -> tuple[SecretVersion, ...]:
        """All mirrored versions of the secret: ``versions``, followed by ``others``.

        So versions from a formerly configured source, or lost in a restore of Vault, come last.
        """
        return (*self.versions, *self.others) if self.others else self.versions

    @property
    def newest(self) -> SecretVersion | None:
        """The newest mirrored version from the configured source; None if there is none."""
        return self.versions[0] if self.versions else None

    @property
    def own_databases(self) -> list[DatabaseValue]:
        """Those of ``databases`` that have this secret itself."""
        return [database for database in self.databases if database.secret == self.secret.name]

    @property
    def newest_usable(self) -> SecretVersion | None:
        """The newest version from the configured source that is still usable; None if none is.

        This skips versions that are quarantined for all services, and generations that no further
        service may get.
        """
        for version in self.versions:
            if not version.is_quarantined_for_all and version.id not in self.retired_ids:
                return version
        return None

    @property
    def rolled_back(self) -> tuple[SecretVersion, ...]:
        """The versions that an operator's latest `rollback` moved away from, newest first.

        The rollback has quarantined them for all services.
        """
        versions = []
        for version in self.versions:
            if version.rolled_back:
                versions.append(version)
            elif versions:
                break  # the rollback's target; anything older belongs to an earlier rollback
        return tuple(versions)

    @property
    def operator_rollback_target(self) -> SecretVersion | None:
        """The version that an operator's latest `rollback` returned to; None if there is none."""
        for newer, version in pairwise(self.versions):
            if newer.rolled_back and not version.rolled_back:
                return version
        return None

    def deletion_of(self, version: SecretVersion) -> Deletion:
        """Return a version's state in Vault: deleted, destroyed or neither.

        A deletion is ignored if an operator has rolled back to the version in spite of it.
        """
        return effective_deletion(version, self.deletions.get(version.id, Deletion.NONE))

    def readable_write_of(
        self, version: SecretVersion, vault: VaultView, now: float
    ) -> Identity | None:
        """Return a write from which a version's bytes can be read; None if Vault lists none."""
        document = vault.result_for(self.secret.source)
        if isinstance(document, Unreadable):
            return None
        readable = self.secret.source.versions(document, now)
        writes = writes_with_value(version, self.all_versions, document)
        return next(filter(readable.__contains__, writes), None)

    def facts_of(self, version: SecretVersion) -> VersionFacts:
        """Return the facts, besides its labels, that decide whether a version is withheld.

        They say whether it is deleted or destroyed in Vault, and whether its credential is
        unusable.
        """
        deletion = self.deletions.get(version.id, Deletion.NONE)
        return VersionFacts(
            deletion=deletion,
            is_credential_invalid=version.id in self.retired_ids,
            is_refused=bool(version.tried) and is_refused_alone(version, self.all_versions[0]),
        )

    def why_withheld(self, version: SecretVersion) -> str | None:
        """Return why a version is withheld; None if it is not.

        No service is rolled forward to a version that is deleted or destroyed in Vault, was
        declared unused, or has a retired or invalid credential (I15). A version that was removed
        from the swarm is withheld too. Quarantines are not checked here.
        """
        cause = withholding_cause(version, HandoutPurpose.ROLLOUT, self.facts_of(version))
        return f"{version.docker_name} {cause.value}" if cause else None

    def good_version_before(self, version: SecretVersion, service_id: str) -> SecretVersion | None:
        """Return the newest good version before ``version`` that a service may get; or None."""

        def facts_of(other: SecretVersion) -> VersionFacts:
            return replace(self.facts_of(other), service_id=service_id)

        targets = rollback_targets(self.versions, version, HandoutPurpose.ROLLOUT, facts_of)
        return next((other for other in targets if other.counts_as_working), None)

    def ids_quarantined_by_adoption(self, service_id: str) -> set[str]:
        """Return the ids of the versions that an adoption has quarantined for a service.

        Say that `db_v1` and `db_v2` are adopted while the service has `db_v1`. `db_v2` is then
        quarantined for the service, only so that the adoption does not restart it. If the service
        gets `db_v2` in another way, such as a deploy, the bridge does not roll it back.
        """
        return ids_quarantined_by_adoption(self.versions, service_id)

    def version_for_service(self, service_id: str) -> SecretVersion | None:
        """Return the newest version that a service may be updated to; None if there is none."""
        # A service that failed on the target of an operator's rollback may have its former version
        # again, although that is quarantined.
        former = None
        chosen = self.operator_rollback_target
        if chosen is not None and chosen.is_quarantined_for(service_id, *FAILURE_CAUSES):
            former = self.version_before_rollback(service_id)

        failed_on_newer = False
        newer_is_blamed = False
        fallback = None
        for version in self.versions:
            if version == former:
                return version
            if version.is_quarantined_for(service_id, *FAILURE_CAUSES):
                failed_on_newer = True
            if version.is_quarantined_for(
                service_id, QuarantineCause.FAILURE, QuarantineCause.SUSPECT
            ):
                newer_is_blamed = True
            if version.is_quarantined_for(service_id) or version.id in self.retired_ids:
                continue
            if newer_is_blamed and self._is_unproven_with_good_fallback(version, service_id):
                continue  # it may be as bad as the newer version, and a good version exists
            # After a failure, prefer a version that has not failed too. Otherwise a rollback after
            # ``retry`` would try each of them in turn.
            if not failed_on_newer or version.is_baked_or_never_failed(service_id):
                return version
            if fallback is None:
                fallback = version
        return fallback

    def _is_unproven_with_good_fallback(self, version: SecretVersion, service_id: str) -> bool:
        """Return whether a version is unproven, and the service could get an older good one.

        Unproven means that the version is not good, and that no service has baked on it.
        """
        if version.leased:
            return False  # the older credential expires sooner
        if version.is_rollout_complete or version.baked_anywhere:
            return False
        return self.good_version_before(version, service_id) is not None

    def version_before_rollback(self, service_id: str) -> SecretVersion | None:
        """Return the version that a service had baked on before an operator's latest rollback."""
        for version in self.rolled_back:
            usable = (
                version.id not in self.retired_ids and service_id not in version.quarantined_for
            )
            if usable and version.has_baked(service_id):
                return version
        return None

    def suspect_version_to_try(self, service_id: str) -> SecretVersion | None:
        """Return the newest version if it is a suspect that gets another try on a service; or None.

        A suspect is not the only possible cause of the service's failure. So it is tried once more,
        with no other change in the same update. A version also gets another try if the service
        has failed both with and without it.
        """
        newest = self.newest
        if newest is None or newest.id in self.retired_ids:
            return None
        return newest if newest.will_be_retried_on(service_id) else None


def find_target(
    secret: DesiredSecret,
    instance: str,
    world: World,
    memory: Memory,
    now: float,
    alias_names: Container[str] = (),
) -> SecretTarget:
    """Return the version that a secret should have, and the action that creates it if needed."""
    versions: list[SecretVersion] = []
    others: list[SecretVersion] = []
    for version in world.swarm.versions_of(instance, secret.name):
        if version.identity.source == secret.source and not version.is_lost_in_restore:
            versions.append(version)
        else:
            others.append(version)

    deletions = _deletions_seen_before_outage(secret, versions, world.vault, memory, now)
    for version in (*versions, *others):
        if deletion := _deletion_state_of(version, versions or others, world.vault, now):
            deletions[version.id] = deletion
    destroyed = frozenset(
        version.id for version in versions if deletions.get(version.id) == Deletion.DESTROYED
    )

    number, current, hold = _current_version_in_vault(secret, world.vault, now)
    if current and (secret.field_of or secret.content.every_field):
        current, hold = _current_version_of_field(secret, current, versions, world)
        number = current.version if current else number
    target = SecretTarget(
        secret=secret,
        versions=tuple(versions),
        others=tuple(others),
        vault_version=number,
        current=current,
        destroyed=destroyed,
        deletions=deletions,
        hold=hold,
        quiet_writes=_quiet_writes(secret, versions, world.vault),
        alias_names=alias_names,
    )
    if current is None:
        return target  # the newest mirrored version stays the target (I9)
    return _with_action_to_mirror_current_version(target, current, instance, world.swarm, memory)


def _current_version_in_vault(
    secret: DesiredSecret, vault: VaultView, now: float
) -> tuple[int | None, Identity | None, Hold | None]:
    """Return (number, identity, hold) for a secret's current version in Vault.

    - If the version can be mirrored, the hold is None.
    - If it is unreadable or unusable, the identity is None, and the hold says why.
    - If the source has no current version to mirror, identity and hold are both None.
    """
    document = vault.unusable.get(secret.name) or vault.result_for(secret.source)
    if isinstance(document, Unreadable):
        waits = document.reason == Reason.LOOKING_AGAIN
        hold = Hold(
            secret=secret.name,
            reason=document.reason,
            message=document.message,
            waits=waits,
            steps=advice_for_vault_error(document),
        )
        if document.is_vault_unavailable and vault.next_read:
            hold = replace(hold, next_read=vault.next_read)
        return unusable_version_number(document), None, hold
    number, current = secret.source.current(document, now)
    if current is None or isinstance(current, Identity):
        return number, current, None
    reason, message = current  # Vault answered, but its current version cannot be used
    return number, None, _make_hold(secret, reason, message)


def _current_version_of_field(
    secret: DesiredSecret, current: Identity, versions: Sequence[SecretVersion], world: World
) -> tuple[Identity | None, Hold | None]:
    """Return the write that counts as current for a field of ``files: all``, or else a hold.

    That is the write of its newest version, if Vault's current version repeats those bytes.
    """
    document, newest = world.vault.result_for(secret.source), next(iter(versions), None)
    if newest and (world.vault.inferred or newest.identity.order >= current.order):
        return _current_by_swarm(newest, current, world.swarm), None
    fields = document.fields if isinstance(document, KvDocument) else None
    if fields is None:
        message = f"the fields of {secret.source} have yet to be read"
        hold = _make_hold(secret, Reason.LOOKING_AGAIN, message, waits=True)
        return (current, None) if world.vault.inferred and secret.field_of else (None, hold)
    if secret.content.every_field:  # ``expand_fields`` says why each field is left out
        message = f"version {current.version} of {secret.source} has no field at all"
        return None, None if fields.names else _make_hold(secret, Reason.CONTENT_EMPTY, message)
    repeated = (v for v in versions[:1] if v.id in fields.repeated)
    kept = (v for v in repeated if _may_stand_for_later_write(v, current, secret, world.swarm))
    return next((version.identity for version in kept), current), None


def _current_by_swarm(newest: SecretVersion, current: Identity, swarm: SwarmView) -> Identity:
    """Without the path's fields, only a verdict shows that a later write has changed this one."""
    verdict = swarm.verdicts.get(newest.secret)
    is_refused = verdict is not None and verdict.identity == current
    return current if is_refused or current.order <= newest.identity.order else newest.identity


def _may_stand_for_later_write(
    version: SecretVersion, write: Identity, secret: DesiredSecret, swarm: SwarmView
) -> bool:
    """Return whether a write that repeats the bytes of a field's version needs no version."""
    is_intact = not (version.removed or version.deletion == Deletion.DESTROYED)
    is_same_path = version.identity.path_created == write.path_created
    is_resync = swarm.pending_request(RequestCommand.RESYNC, secret.name) is not None
    has_settings = version.shape == secret.content.shape and not is_resync
    # The write may have corrected a field that failed with it, or one that has its former value.
    depends_on_others = version.failed_service_ids or (version.fields and version.fields.moved)
    return is_intact and is_same_path and has_settings and not depends_on_others


def _quiet_writes(
    secret: DesiredSecret, versions: Sequence[SecretVersion], vault: VaultView
) -> Container[int]:
    if not secret.field_of:
        return ()
    document = vault.last_read.get(secret.source) or vault.result_for(secret.source)
    if isinstance(document, KvDocument):
        return writes_that_kept_value(secret, versions, document)
    return ()


def _deletions_seen_before_outage(
    secret: DesiredSecret,
    versions: Iterable[SecretVersion],
    vault: VaultView,
    memory: Memory,
    now: float,
) -> dict[str, Deletion]:
    """Return the versions that count as deleted since their path was missing before a Vault outage.

    The result is keyed by version id, and is empty while Vault answers.

    During an outage the bridge normally takes deletions from the versions' labels. But these labels
    are not written until a second read confirms that the path is missing, nor while many paths are
    missing at once. So this takes Vault's last answer from memory.
    """
    confirmation = memory.pending_confirmations.get(secret.name)
    document = vault.result_for(secret.source)
    in_outage = means_vault_unavailable(document)
    if confirmation is None or not in_outage:
        return {}
    last_answer = Unreadable(confirmation.reason, "")
    deletions = {v.id: secret.source.deletion_of(last_answer, v.identity, now) for v in versions}
    return {version_id: deletion for version_id, deletion in deletions.items() if deletion}


def _deletion_state_of(
    version: SecretVersion, versions: Sequence[SecretVersion], vault: VaultView, now: float
) -> Deletion:
    """Return whether a version is deleted or destroyed, as Vault says or else as its label says."""
    if version.deletion == Deletion.DESTROYED:
        return version.deletion  # final, even if a restore of Vault brings the version back
    if vault.inferred:
        return version.deletion  # Vault was not queried
    in_vault = deletion_in_vault(version, versions, vault.result_for(version.identity.source), now)
    return version.deletion if in_vault is None else in_vault


def _with_action_to_mirror_current_version(
    target: SecretTarget, current: Identity, instance: str, swarm: SwarmView, memory: Memory
) -> SecretTarget:
    """Return ``target`` with the action that mirrors Vault's current version, if that is needed.

    Usually that version is mirrored already, and ``target`` is returned unchanged. If the version
    cannot be mirrored, ``target`` gets a hold instead.
    """
    secret = target.secret
    order = current.order
    higher = tuple(version for version in target.versions if order < version.identity.order)
    copies = tuple(version for version in target.versions if version.identity == current)

    if higher and not _was_written_after_restore(current, copies, higher):
        # A standby lags, or a snapshot was restored. Only the next write to Vault shows which.
        message = (
            f"Vault's current version of {secret.source} is {current.version}, older than"
            f" {target.versions[0].docker_name}; a snapshot restored, or a standby that lags"
        )
        return replace(target, hold=_make_hold(secret, Reason.VERSION_WENT_BACK, message))
    if not copies:
        if not swarm.pending_request(RequestCommand.ADOPT, secret.name):
            return _with_create_action(target, current, copies, instance, swarm, memory)
        # One of the hand-made Docker secrets may be this version.
        message = "hand-made Docker secrets are adopted first"
        return replace(target, hold=_make_hold(secret, Reason.LOOKING_AGAIN, message, waits=True))

    # The current version is mirrored.
    if higher:
        return replace(target, lost_in_restore=higher)  # Vault was restored, and written to since
    if needs_recreating(copies[0], secret, swarm):
        why = f"a Docker secret of version {current.version} was removed"
        return _with_action_to_recreate(target, copies[0], why, instance, swarm, memory)
    if _lacks_only_added_files(copies[0], secret):
        why = "a file was added to the configuration"
        return _with_action_to_recreate(target, copies[0], why, instance, swarm, memory)
    if _is_resync_due(secret, copies, swarm):
        return _with_create_action(target, current, copies, instance, swarm, memory)
    return target  # the usual case


def _with_create_action(
    target: SecretTarget,
    current: Identity,
    copies: Sequence[SecretVersion],
    instance: str,
    swarm: SwarmView,
    memory: Memory,
) -> SecretTarget:
    """Return ``target`` with the action that creates a Docker secret for Vault's current version.

    If the Docker secret cannot be created, ``target`` gets the reason instead.

    Args:
        copies: The Docker secrets that already mirror this Vault version. There are some only if an
            operator has run `resync`, to mirror it again with changed settings.
    """
    remade = copies[0].remade + 1 if copies else 0
    creation = _create_action_or_hold(target, current, remade, instance, swarm, memory)
    if isinstance(creation, Hold):
        if copies:
            return replace(target, not_remade=creation)  # the existing copy stays the target
        return replace(target, hold=creation)
    pending = swarm.operator_requests.get(target.secret.name)
    if copies:
        former = _version_to_compare_for_resync(target, copies, swarm)
        requester = requested_by_label(pending, RequestCommand.RESYNC)
        number = current.version
        creation = replace(
            creation,
            labels={**creation.labels, REMADE: str(remade), **requester},
            reason=Reason.CONTENT_CHANGED,
            why=f"an operator wants version {number} recreated, as the configuration is now",
            former=(former.id, former.docker_name) if former else None,
        )
    if rollback := rollback_requested_after_write(current, target.versions, pending):
        labels = {**creation.labels, **quarantine_labels_for_rollback(rollback)}
        creation = replace(creation, labels=labels)
    continued = continued_rollback(target.versions, pending)
    return replace(target, create=replace(creation, continued_rollback=continued))


def needs_recreating(version: SecretVersion, secret: DesiredSecret, swarm: SwarmView) -> bool:
    """Return whether a version must be mirrored again, because its Docker secrets were removed.

    That is so if all its files were removed. It is also so if one file was removed that a service
    has yet to get. A quarantined version is never recreated.
    """
    if version.quarantined:
        return False  # its replacement would be tried again (I11)
    if not (version.removed or version.file):
        return False
    if version.is_gone:
        return True
    removed = version.as_stored_in_labels.files.keys() - version.available_files.keys()
    return bool(removed) and not removed.isdisjoint(_files_services_need(version, secret, swarm))


def _files_services_need(
    version: SecretVersion, secret: DesiredSecret, swarm: SwarmView
) -> Iterator[str]:
    """Yield the names of a version's files that some service has yet to get.

    A service has yet to get each file that it still has from an older version.

    Further files count if the version's first Docker secret, which holds its labels, was removed.
    Each listed service then also needs every file that the entry gives it, unless it already has
    that file from this version.
    """
    for other in swarm.versions_of(version.instance, version.secret):
        if other.order < version.order:
            for service in swarm.services_by_secret.get(other.id, ()):
                yield from (ref.file for ref in service.references_to([other.id]))
    if not version.removed:
        return  # the bridge drops a further file from the version, and advises ``resync``
    for mapping in secret.services:
        if listed := swarm.service_by_name.get(mapping.service):
            named = {entry.file for entry in mapping.files}
            wanted = set(secret.content.by_file) if "" in named else named
            yield from wanted - {ref.file for ref in listed.references_to([version.id])}


def _lacks_only_added_files(version: SecretVersion, secret: DesiredSecret) -> bool:
    """Return whether a version differs from the configuration only by files added since."""
    if not version.file or version.shape == secret.content.shape:
        return False
    if version.quarantined or secret.source.not_remade:
        return False  # a replacement of a quarantined version would be tried again (I11)
    return version.shape == secret.content.for_files(version.files).shape


def _with_action_to_recreate(
    target: SecretTarget,
    version: SecretVersion,
    why: str,
    instance: str,
    swarm: SwarmView,
    memory: Memory,
) -> SecretTarget:
    """Return ``target`` with the action that mirrors Vault's current version again.

    If the Docker secret cannot be created, ``target`` gets a hold instead.
    """
    # If nothing is left of it, the new Docker secret takes its name and its place.
    remade = version.remade if version.is_gone else version.remade + 1
    creation = _create_action_or_hold(target, version.identity, remade, instance, swarm, memory)
    if isinstance(creation, Hold):
        return replace(target, hold=creation)
    labels = {**creation.labels, REMADE: str(remade)} if remade else creation.labels
    return replace(target, create=replace(creation, labels=labels, why=why))


def _was_written_after_restore(
    current: Identity, copies: tuple[SecretVersion, ...], higher: tuple[SecretVersion, ...]
) -> bool:
    """Return whether Vault's current version was written after a restore from a snapshot.

    That is so if it is more recent than the mirrored versions with higher numbers. Otherwise Vault
    merely shows an older version, as a lagging standby does.

    Args:
        copies: The Docker secrets that mirror the current version, if any.
        higher: The mirrored versions with higher numbers.
    """
    for version in higher:
        if parse_nanoseconds(current.created) <= parse_nanoseconds(version.identity.created):
            return False
        # The clocks of Vault's nodes may differ, so the order of mirroring must agree.
        if any(copy.created <= version.created for copy in copies):
            return False
    return True


def missing_service_message(
    name: str, secret: DesiredSecret, swarm: SwarmView, instance: str
) -> str:
    """Return the message that a service does not exist, with a suggestion for a typo."""
    message = f"there is no service {name} in the swarm"
    for version in swarm.versions_of(instance, secret.name):
        if version.about - swarm.service_by_id.keys():
            return message  # a service of this secret was removed, so the name is hardly a typo

    listed = {mapping.service for mapping in secret.services}
    unlisted = [service for service in swarm.service_names if service not in listed]
    if suggestion := closest_name(name, unlisted):
        return f"{message}: did you mean {suggestion}?"
    return message


def _is_resync_due(
    secret: DesiredSecret, copies: Sequence[SecretVersion], swarm: SwarmView
) -> bool:
    """Return whether Vault's current version has yet to be mirrored again for a pending `resync`.

    `resync` asks for a Docker secret with the format and other content settings that are configured
    now. No further one is created if such a Docker secret exists, and one of these holds:

    - It is the newest usable Docker secret of that Vault version, so the request is fulfilled.
    - It is quarantined, so the same content would fail again.

    Args:
        copies: The existing Docker secrets that mirror Vault's current version, newest first.
    """
    request = swarm.pending_request(RequestCommand.RESYNC, secret.name)
    if request is None or request.shape != secret.content.shape:
        return False
    usable = next((copy for copy in copies if not copy.is_quarantined_for_all), None)
    return not any(
        copy == usable or copy.quarantined for copy in copies if copy.shape == request.shape
    )


def _create_action_or_hold(
    target: SecretTarget,
    current: Identity,
    remade: int,
    instance: str,
    swarm: SwarmView,
    memory: Memory,
) -> CreateSecret | Hold:
    """Return the action that mirrors a version, or the hold that says why it cannot be mirrored.

    Args:
        remade: 0 for the first Docker secret that mirrors this Vault version, 1 for the second, and
            so on.
    """
    secret = target.secret
    # Its content may have been refused. A change of the format or other settings voids that.
    verdicts = filter(None, (memory.verdicts.get(secret.name), swarm.verdicts.get(secret.name)))
    of_content = (v for v in verdicts if v.reason != Reason.PRECHECK_FAILED)  # see `prechecks.py`
    verdict = next((v for v in of_content if v.applies_to(current, secret)), None)
    if verdict and not is_damage_approved(verdict, secret.name, target.all_versions, swarm):
        message = f"version {current.version} of {secret.source}: {verdict.message}"
        return _make_hold(secret, verdict.reason, message)

    holder: DockerSecret | None = None
    for docker_name in candidate_docker_names(secret.first_file_base_name, current, remade):
        taken = taken_name_of_version(secret, docker_name, instance, swarm, target.alias_names)
        if taken is None:
            return _create_secret_action(target, current, docker_name, instance, swarm)
        holder = taken.stranger
        if holder is None:
            continue  # this bridge needs the name for something else; the next has a suffix (I12)
        can_adopt = not (secret.content.files or secret.content.lease or secret.field_of)
        if can_adopt or swarm.is_managed(holder.id):
            break  # it may be this very version, or another bridge mirrors this secret too
    return _name_taken_hold(secret, current, holder, instance, swarm)


def _create_secret_action(
    target: SecretTarget, current: Identity, docker_name: str, instance: str, swarm: SwarmView
) -> CreateSecret:
    secret = target.secret
    labels = {**identity_labels(instance, secret.name, current), SHAPE: secret.content.shape}
    return CreateSecret(
        secret=secret.name,
        identity=current,
        content=secret.content,
        docker_name=docker_name,
        labels=labels | ({FIELD_OF: secret.field_of} if secret.field_of else {}),
        reason=Reason.NEW_VERSION,
        why=f"version {current.version} of {secret.source} is new",
        former=None,
        earlier=tuple((version.id, version.docker_name) for version in target.all_versions),
        files={version.id: version.files for version in target.all_versions},
        predecessors=reference_versions_for_damage_check(
            secret.name, current, target.all_versions, swarm
        ),
    )


def _version_to_compare_for_resync(
    target: SecretTarget, copies: Sequence[SecretVersion], swarm: SwarmView
) -> SecretVersion | None:
    """Return the existing Docker secret that `resync` can keep if the new bytes turn out the same.

    `resync` mirrors a Vault version again with changed settings, but creates nothing if the bytes
    do not change. The result is None if a new Docker secret is needed in any case: the existing one
    was removed, or has another template driver.

    Args:
        copies: The Docker secrets that already mirror that Vault version, newest first.
    """
    usable = target.newest_usable
    former = usable if usable is not None and usable in copies else copies[0]
    docker_secret = swarm.secret_by_id.get(former.id)
    if docker_secret is None or former.file not in former.available_files:
        return None
    if docker_secret.template_driver != target.secret.content.template_driver:
        return None  # the engine would make a different file from the same bytes
    return former


def _name_taken_hold(
    secret: DesiredSecret,
    current: Identity,
    holder: DockerSecret | None,
    instance: str,
    swarm: SwarmView,
) -> Hold:
    steps: Steps = (Step("remove that Docker secret"), Step("write a new version", Write()))
    if holder is None:
        message = f"v{current.version} is not mirrored, since its Docker secret names are taken"
    elif not swarm.may_be_adopted(holder.id, instance):
        message = f"{holder.name} exists, and is another bridge's"
        steps = (Step("give the secret another name"), *steps[1:])
    else:
        message = f"a secret {holder.name} exists without a bridge's labels"
        if not secret.content.files:
            steps = (*adoption_steps(holder), *steps)
        steps += (renaming_step(holder),)
    return Hold(secret=secret.name, reason=Reason.NOT_OWNED, message=message, steps=steps)


def _make_hold(secret: DesiredSecret, reason: Reason, message: str, *, waits: bool = False) -> Hold:
    return Hold(secret=secret.name, reason=reason, message=message, waits=waits)
