"""Bindings: which version of a secret a service has, and how its spec should change.

References are matched by id and labels, never by prefix: ``db_vpn`` is not a version of ``db``.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from bridge.decide.context import Context
from bridge.decide.rollout.binding.damage import (
    SpecDamage,
    dangling_references,
    fails_on_value_declared_unused,
    removed_version_ids_still_referenced,
    spec_damage_of,
    versions_that_may_repair_spec,
)
from bridge.decide.rollout.binding.rollback import (
    Rollback,
    awaits_verdict_on_suspect,
    no_rollback_target_message,
    rollback_target,
    rollback_to_baseline,
    steps_without_rollback_target,
)
from bridge.decide.services.clusters import is_due_back_on_alias, must_return_to_alias
from bridge.decide.services.files import ServiceFiles, file_conflict_hold, service_files_of
from bridge.decide.services.outage import should_retry_as_repair
from bridge.decide.services.restart_harm import harms_to_data, would_lose_data
from bridge.decide.versions.databases import databases_against_deploy_of
from bridge.decide.versions.pairs import would_break_pair
from bridge.decide.versions.target import SecretTarget, needs_recreating
from bridge.model.advice.step import (
    Step,
    Steps,
)
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.configuration.desired import Desired, DesiredSecret, FileFields, Waves
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.alias import Alias
from bridge.model.stored.docker_secret import SECRET, StoredFile
from bridge.model.stored.marks import FAILURE_CAUSES
from bridge.model.stored.same_content import versions_with_other_bytes
from bridge.model.stored.secret_version import SecretVersion, by_order
from bridge.model.swarm.allowed import AllowedReferenceChanges, forbidden_change
from bridge.model.swarm.service import Reference, Service
from bridge.model.swarm.spec import RawReference, Swap, references_after_swap
from bridge.model.swarm.stack_files import adoption_steps
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.versions.documents import Deletion
from bridge.model.versions.labels import INSTANCE

_REASON_BY_DELETION = {
    Deletion.DELETED: Reason.VERSION_DELETED,
    Deletion.DESTROYED: Reason.VERSION_DESTROYED,
    Deletion.NONE: Reason.NO_WAY_BACK,
}


@dataclass(frozen=True, kw_only=True, slots=True)
class Binding:
    """The version of one secret that one service has, and the change that the service needs.

    Attributes:
        current: The version in the service's spec; None if it has a hand-made secret, or none.
        wanted: The version that the service should have.
        files: The service's references, and how they differ from the configuration.
        swap: The change to make to the spec's secret references; None if no change is needed or
            possible.
        hold: The reason why a needed change is impossible, if any.
        rollback_reason: The reason for a rollback; empty if none is due.
        alone: Whether ``wanted`` is a suspect, which is tried without any other change.
        templating_warning: A warning that a plain file will replace a templated Docker secret; else
            empty.
        on_alias: Whether the spec names a configured alias of the secret.
        unknown_alias: The name of an alias in the spec that holds no known version; else None.
        damage: How the spec is broken; None if no damage is known.
        fails_on_unused_value: Whether tasks keep failing on a value that was declared unused, and
            so is probably revoked.
        is_repair: Whether ``wanted`` mends that damage with a good version, or with a value that
            the service already has or has baked on.
        repair: The fallback if this change is held: a change to the last good version, or the retry
            of a version that may end an outage.
        postponed: If this binding is such a fallback or a rollback, the held change to a newer
            version that it stands in for.
        may_end_outage: Whether the service is down, and ``wanted`` is worth a retry because its
            earlier failure led to no verdict.
        returns_to_alias: Whether the change only replaces ``current`` by the alias that holds it.
    """

    service: Service
    target: SecretTarget
    current: SecretVersion | None
    wanted: SecretVersion | None
    files: ServiceFiles
    swap: Swap | None = None
    hold: Hold | None = None
    rollback_reason: str = ""
    alone: bool = False
    templating_warning: str = ""
    on_alias: bool = False
    unknown_alias: str | None = None
    damage: SpecDamage | None = None
    fails_on_unused_value: bool = False
    is_repair: bool = False
    repair: Binding | None = None
    postponed: Binding | None = None
    may_end_outage: bool = False
    returns_to_alias: bool = False

    @property
    def name(self) -> str:
        """The secret's name."""
        return self.target.secret.name

    @property
    def is_rollback(self) -> bool:
        """Whether the service must be rolled back from its present version.

        That version is quarantined, or tasks with it cannot start.
        """
        return bool(self.rollback_reason)

    @property
    def is_expiring(self) -> bool:
        """Whether the credential in the spec is about to expire, or no longer works."""
        return self.expiry_reason is not None

    @property
    def expiry_reason(self) -> str | None:
        """The reason why the service must leave its credential now; None if it need not."""
        if self.unknown_alias and self.target.secret.leased:
            return f"nothing renews the credential in the alias {self.unknown_alias}"
        return self.target.urgent.get(self.current.id) if self.current else None

    @property
    def has_invalid_credential(self) -> bool:
        """Whether the credential in the service's spec is retired, revoked or expired."""
        return self.current is not None and self.current.id in self.target.retired_ids

    @property
    def credential_may_be_lost(self) -> bool:
        """Whether one lookup in Vault suggests that the credential in the spec is lost.

        A second lookup confirms or refutes that within seconds.
        """
        hold = self.target.unproven.get(self.current.id) if self.current else None
        return hold is not None and hold.reason == Reason.LOOKING_AGAIN

    @property
    def names_removed_secret(self) -> bool:
        """Whether the service's spec refers to a Docker secret that has been removed.

        That can happen when Swarm rolls back to an older spec.
        """
        return self.damage == SpecDamage.REMOVED_SECRET

    @property
    def has_lost_file(self) -> bool:
        """Whether the service has lost the secret's file.

        Either a deploy has dropped the reference from its spec, or the Docker secret that the spec
        refers to was removed.
        """
        if self.files.references:
            return self.names_removed_secret
        service_id = self.service.id
        return any(
            version.finished_rollout_to(service_id) and not version.is_quarantined_for(service_id)
            for version in self.target.all_versions
        )

    @property
    def has_leaked_credential(self) -> bool:
        """Whether the credential in the spec counts as leaked: an operator wants it revoked now."""
        return bool(self.current and self.current.leased and self.current.leased.at_once)

    @property
    def candidate(self) -> SecretVersion | None:
        """The wanted version, if this change rolls forward to one that is not yet good."""
        if not self.swap or self.is_rollback:
            return None
        if self.wanted is None or self.wanted.is_rollout_complete:
            return None
        return self.wanted

    def version_before(self, version: SecretVersion) -> SecretVersion | None:
        """Return the version that ``version`` has replaced in the service, or would replace."""
        if version != self.current:
            return self.current
        if version.finished_rollout_to(self.service.id) and not version.baseline_ids(
            self.service.id
        ):
            return self.target.good_version_before(version, self.service.id)  # it is not recorded
        return self._baseline_of(version)

    def _baseline_of(self, version: SecretVersion) -> SecretVersion | None:
        baseline_ids = version.baseline_ids(self.service.id)
        if baseline_ids is None:  # a deploy has brought it
            return self.target.good_version_before(version, self.service.id)
        return next((v for v in self.target.all_versions if baseline_ids == {v.id}), None)

    def has_proven_value(self, version: SecretVersion) -> bool:
        """Return whether a version has the same bytes as the working version that it replaced.

        That is common: patching one field in Vault gives every secret of the path a new version,
        and a service that names the alias is rolled to it.
        """
        service_id = self.service.id
        older = [other for other in self.target.versions if other.order < version.order]
        former = self._baseline_of(version)
        if former is None or former not in older or former.is_quarantined_for(service_id):
            return False
        has_worked = former.is_rollout_complete or former.has_baked(service_id)
        return has_worked and former not in versions_with_other_bytes(version, older)

    def is_known_to_be_right(self, version: SecretVersion) -> bool:
        """Return whether a version can be no typo, although no task may have run it yet."""
        return bool(version.leased) or version.has_passed_precheck or self.has_proven_value(version)

    def make_hold(
        self,
        reason: Reason,
        message: str,
        *,
        waits: bool = False,
        until: float | None = None,
        steps: Steps = (),
    ) -> Hold:
        """Return a ``Hold`` that names this secret and service; it can also serve as a notice."""
        return Hold(
            secret=self.name,
            service=self.service.name,
            reason=reason,
            message=message,
            waits=waits,
            until=until,
            steps=steps,
        )


def bindings_by_service(
    targets: Sequence[SecretTarget], apply_fields: frozenset[str], context: Context
) -> dict[str, dict[str, Binding]]:
    """Return, for every service and each of its secrets, which version it has and should have.

    A service has a secret if the secret's entry lists the service, or if the service's spec refers
    to one of the secret's versions.

    Args:
        apply_fields: Names of the secrets whose changed file fields are applied at once.

    Returns:
        The bindings by the service's id, then by the secret's name.
    """
    swarm = context.swarm
    unmapped = frozenset(
        v.id for versions in context.unconfigured_versions.values() for v in versions
    )
    strays = group_by_key(
        ((s.labels.get(INSTANCE), s.labels[SECRET]), s.id) for s in swarm.files_without_a_version
    )
    by_service: dict[str, dict[str, Binding]] = {}
    for target in targets:
        secret = target.secret
        own = {version.id: version for version in target.all_versions}
        own_ids = own.keys() | strays.get((context.instance, secret.name), ())
        own_ids.update(alias.id for alias in _aliases_with_unknown_content(target, context))
        # Reversed, so that the first mapping of a service wins.
        listed = {mapping.service: mapping.files for mapping in reversed(secret.services)}
        unlisted_ids = own_ids.union(removed_version_ids_still_referenced(target, swarm))
        has_failures = any(
            version.quarantined or version.failure_cleared_at for version in target.versions
        )
        for service in _services_that_use_secret_or_are_listed(unlisted_ids, listed, swarm):
            entries = listed.get(service.name, ())
            files = service_files_of(
                service,
                secret.name,
                entries,
                own_ids if service.name in listed else unlisted_ids,
                swarm,
                unmapped,
                named=secret.content.by_file,
                former_names=secret.former_names,
                owners=context.hand_made_name_owners,
            )
            binding = _make_binding(service, target, own, files, swarm, secret.name in apply_fields)
            binding = _with_alias_fields_set(
                _with_hold_if_guard_would_refuse(binding, entries, context), context
            )
            binding = _with_damage_and_repair(binding, files, entries, context)
            if has_failures:
                binding = _with_retry_that_may_end_outage(binding, files, context)
            binding = _with_return_to_alias(binding, context)
            by_service.setdefault(service.id, {})[secret.name] = binding
    for bindings in by_service.values():
        bindings.update(hold_conflicting_files(bindings, swarm))
    return by_service


def _services_that_use_secret_or_are_listed(
    secret_ids: Iterable[str], names: Iterable[str], swarm: SwarmView
) -> Iterable[Service]:
    """Return the services that refer to any of ``secret_ids``, and those named in ``names``."""
    referring = (service for id_ in secret_ids for service in swarm.services_by_secret.get(id_, ()))
    listed = filter(None, map(swarm.service_by_name.get, names))
    return {service.id: service for service in (*referring, *listed)}.values()


def _with_hold_if_guard_would_refuse(
    binding: Binding, files: tuple[FileFields, ...], context: Context
) -> Binding:
    """Return the binding, with a hold if the guard would refuse the files that it adds or changes.

    The guard would refuse the service's whole update, but one secret's problem must not hold up the
    others (I8). Two changes need no check, because the guard always allows them: replacing one
    version by another, and rolling back to a recorded baseline.
    """
    swap = binding.swap
    if (
        swap is None
        or binding.is_rollback
        or not (swap.adds or swap.changes or binding.current is None)
    ):
        return binding
    references = [reference.write() for reference in binding.service.references]
    before = list(map(Reference.read, references))
    allowance = AllowedReferenceChanges(
        instance=context.instance,
        secret=binding.target.secret,
        files=files,
        present=before,
        docker_secrets=context.swarm.secret_by_id,
    )
    after = list(map(Reference.read, references_after_swap(references, swap)))
    if forbidden := forbidden_change(before, after, [allowance]):
        hold = binding.make_hold(Reason.NOT_OWNED, f"{binding.service.name}: {forbidden}")
        return replace(binding, swap=None, hold=hold)
    return binding


def _with_damage_and_repair(
    binding: Binding, files: ServiceFiles, entries: tuple[FileFields, ...], context: Context
) -> Binding:
    """Return the binding with what is broken in the service's spec, and a way to repair that.

    If the change to the wanted version already repairs the spec, set ``is_repair``. Otherwise store
    a change to the last good version, if there is one, in ``repair``. That fallback is used if the
    wanted version is held.
    """
    current, wanted, swarm = binding.current, binding.wanted, context.swarm
    if fails_on_value_declared_unused(binding.service, binding.target, current, files, context):
        binding = replace(binding, fails_on_unused_value=True)
    damage = spec_damage_of(binding.service, binding.target, current, files, context)
    if damage is None and not _must_start_with_version_in_use(binding, swarm):
        return binding
    binding = replace(binding, damage=damage)
    if (
        binding.names_removed_secret
        and binding.swap
        and current
        and wanted
        and wanted.order == current.order
    ):
        return replace(binding, is_repair=True)  # the same value, from its alias or mirrored again
    unchanged = replace(binding, files=files, swap=None, hold=None, is_repair=bool(damage))
    for version in versions_that_may_repair_spec(binding.service, binding.target, current):
        if version == wanted and binding.swap:
            return replace(binding, is_repair=True)
        if not _may_fall_back_to_version(unchanged, version, swarm):
            continue
        repair = _binding_for_roll_forward(
            replace(unchanged, wanted=version), version, swarm, alone=False
        )
        if _with_hold_if_guard_would_refuse(repair, entries, context).swap:
            return replace(binding, repair=replace(repair, postponed=binding))
    return binding


def _must_start_with_version_in_use(binding: Binding, swarm: SwarmView) -> bool:
    """Return whether a service has no version yet, and cannot begin with the newest.

    That is so while the newest lacks its other half, or a database may not accept it.
    """
    first = None if binding.files.references else binding.candidate
    if first is None:
        return False
    databases = databases_against_deploy_of(first, binding.target.databases, swarm)
    return bool(databases) or would_break_pair(first, swarm)


def _with_retry_that_may_end_outage(
    binding: Binding, files: ServiceFiles, context: Context
) -> Binding:
    """Return the binding with the retry of a failed version, if that may bring the service up.

    This is for a service that is down, and a version whose failure led to no verdict. If that
    version is the wanted one, set ``may_end_outage``. Otherwise store the retry in ``repair``, a
    fallback that is used if the wanted version is held. Without such a version, return the binding
    unchanged.
    """
    service, target = binding.service, binding.target
    if binding.is_rollback or binding.repair:
        return binding
    for version in target.versions:
        if not should_retry_as_repair(version, service, context) or target.why_withheld(version):
            continue
        if version == binding.wanted:
            return replace(binding, may_end_outage=bool(binding.swap))
        if binding.damage or target.secret.leased:
            break  # the wanted version passes the holds by itself
        # A newer version comes first, but may wait for a window or an approval.
        earlier = replace(binding, files=files, swap=None, hold=None, wanted=version)
        if version.will_be_retried_on(service.id) and _may_fall_back_to_version(
            earlier, version, context.swarm
        ):
            repair = _binding_for_roll_forward(earlier, version, context.swarm, alone=True)
            return replace(binding, repair=replace(repair, may_end_outage=True, postponed=binding))
    return binding


def _may_fall_back_to_version(binding: Binding, version: SecretVersion, swarm: SwarmView) -> bool:
    """Return whether a broken service may fall back to ``version`` while its wanted one is held."""
    if binding.is_rollback:
        return False  # the rules for rollbacks have chosen among the older versions
    if binding.is_expiring and version.id in binding.target.urgent:
        return False  # the service would have to leave that credential at once too
    if _must_not_move_to_version(binding, version) and not binding.names_removed_secret:
        return False
    return _hold_if_other_docker_secret_is_in_the_way(binding, version, swarm) is None


def _with_alias_fields_set(binding: Binding, context: Context) -> Binding:
    configured = binding.target.secret.aliases
    if not configured:
        return binding
    own = context.swarm.aliases_of(context.instance, binding.name)
    ids = {alias.id for alias in own if (alias.file, alias.name) in configured}
    named = binding.service.docker_ids
    unknown = (
        a.name for a in _aliases_with_unknown_content(binding.target, context) if a.id in named
    )
    return replace(binding, on_alias=not ids.isdisjoint(named), unknown_alias=next(unknown, None))


def _with_return_to_alias(binding: Binding, context: Context) -> Binding:
    """Return the binding with a return to the alias, if the next deploy would do harm by that."""
    service, target, current = binding.service, binding.target, binding.current
    if binding.on_alias or not (target.secret.aliases and current):
        return binding
    if not (
        is_due_back_on_alias(service, target.all_versions) and _is_at_rest_on(binding, current)
    ):
        return binding
    # If a node has come back since it left, the return stays due, and its hold names the cure.
    may_lose_data = would_lose_data(harms_to_data(service, context.desired, context.swarm))
    if not (may_lose_data or must_return_to_alias(service, context.desired, context.swarm)):
        return binding  # its spec or the configuration has changed since it left
    aliases = {
        alias.file: StoredFile(alias.id, alias.name)
        for alias in context.swarm.aliases_of(context.instance, binding.name)
        if alias.version_id == current.id and (alias.file, alias.name) in target.secret.aliases
    }
    files = ServiceFiles(references=service.references_to([current.id]))
    if not aliases.keys() >= set(files.needed_files.values()):
        return binding  # the switch is yet to come
    swap = files.swap_to(binding.name, current.id, current.docker_name, aliases)
    return replace(binding, files=files, swap=swap, returns_to_alias=True)


def _is_at_rest_on(binding: Binding, version: SecretVersion) -> bool:
    if version != binding.wanted or binding.swap or binding.hold:
        return False
    if binding.is_rollback or binding.is_expiring:
        return False
    return version.is_rollout_complete and not version.is_rolling_to(binding.service.id)


def _aliases_with_unknown_content(target: SecretTarget, context: Context) -> list[Alias]:
    """Return the configured aliases whose content matches no known version.

    The services that use them are rolled to a version.
    """
    swarm, secret = context.swarm, target.secret
    aliases = swarm.aliases_of(context.instance, secret.name) if secret.aliases else ()
    configured = (alias for alias in aliases if (alias.file, alias.name) in secret.aliases)
    return [alias for alias in configured if swarm.is_hand_made_alias(alias.id)]


def _make_binding(
    service: Service,
    target: SecretTarget,
    own: Mapping[str, SecretVersion],
    files: ServiceFiles,
    swarm: SwarmView,
    apply_fields: bool,
) -> Binding:
    """Return the binding that says whether a service rolls back, stays, or rolls forward."""
    references = service.references_to(own)
    ids = {ref.secret_id for ref in references}
    current = min(map(own.__getitem__, ids), key=by_order, default=None)
    suspect = target.suspect_version_to_try(service.id)
    wanted = suspect or target.version_for_service(service.id)
    if current and _should_keep_current_version(current, wanted, target, service):
        wanted = current
    binding = Binding(service=service, target=target, current=current, wanted=wanted, files=files)
    if current and (rollback := rollback_target(service, target, current, swarm)):
        return _binding_for_rollback(
            binding, ServiceFiles(references=references), current, rollback
        )
    if wanted is None or _must_not_move_to_version(binding, wanted):
        warning = (
            _warning_if_templated_secret_is_replaced(binding, None, swarm) if target.create else ""
        )
        return replace(
            binding,
            files=ServiceFiles(references=references),
            hold=files.hold,
            templating_warning=warning,
        )
    if withheld := _binding_if_version_is_withheld(binding, wanted):
        return withheld
    if hold := _hold_if_other_docker_secret_is_in_the_way(binding, wanted, swarm):
        return replace(binding, hold=hold)
    if _references_only_this_version(wanted, ids, files, swarm) and not _needs_file_update_now(
        files, wanted, apply_fields
    ):
        return binding  # changed fields restart every task, so they wait for the next rollout
    return _binding_for_roll_forward(binding, wanted, swarm, alone=suspect is not None)


def _should_keep_current_version(
    current: SecretVersion, wanted: SecretVersion | None, target: SecretTarget, service: Service
) -> bool:
    """Return whether the service should keep the version in its spec, rather than get ``wanted``.

    It keeps ``current`` while that is a suspect which is being tried alone.

    It also keeps ``current`` if an adoption has set aside a version newer than ``wanted`` for this
    service. Say that v3 is set aside in that way, ``wanted`` is v2, and the service has v1. An
    update would only exchange one outdated version for another.
    """
    if awaits_verdict_on_suspect(current, service) and current in target.versions:
        return True  # any write would replace the suspect's one try
    if wanted is None or wanted is target.versions[0] or current not in target.versions:
        return False
    # If an adoption keeps newer versions from the service, ``wanted`` is outdated itself. An update
    # to it would only undo somebody's choice of another hand-made version.
    marked_ids = target.ids_quarantined_by_adoption(service.id)
    if current.is_quarantined_for(service.id) and current.id not in marked_ids:
        return False  # the service must leave it
    return any(v.id in marked_ids and wanted.order < v.order for v in target.versions)


def _references_only_this_version(
    version: SecretVersion, ids: set[str], files: ServiceFiles, swarm: SwarmView
) -> bool:
    """Return whether the service's references to the secret all lead to ``version``.

    ``ids`` are the ids of the versions in its spec.

    Return False if the spec names an alias whose content is unknown. Also return False if it names
    a removed Docker secret whose file ``version`` can still supply, so that an update mends the
    reference.
    """
    if any(ref.file in version.available_files for ref in dangling_references(files, swarm)):
        return False  # an alias has the bytes of the Docker secret that is gone
    has_unknown = any(swarm.is_hand_made_alias(ref.secret_id) for ref in files.references)
    return ids == {version.id} and not has_unknown


def _binding_if_version_is_withheld(binding: Binding, wanted: SecretVersion) -> Binding | None:
    """Return a binding that leaves the service as it is, if ``wanted`` is withheld.

    No service is rolled forward to a version that was deleted, retired or has failed (I15). Return
    None if the version is not withheld, or if the service already has the files that it needs from
    that version.
    """
    target, service = binding.target, binding.service
    why = target.why_withheld(wanted)
    if why is None:
        return None
    # A skipped service counts as having the version, though it may lack some of its files.
    present_files = {reference.file for reference in service.references_to([wanted.id])}
    if present_files and present_files.issuperset(binding.files.needed_files.values()):
        return None
    references = service.references_to(version.id for version in target.all_versions)
    binding = replace(binding, files=ServiceFiles(references=references))
    if wanted != target.versions[0]:
        return binding  # a newer version is quarantined, and a hold would hide that
    reason = _REASON_BY_DELETION[target.deletion_of(wanted)]
    if target.facts_of(wanted).is_refused:
        reason = Reason.CREDENTIAL_ENDED
    elif wanted.is_gone and wanted.quarantined:
        reason = Reason.FAILED_ELSEWHERE  # it is not mirrored again before a ``retry``
    elif wanted.is_gone and (target.create or target.secret.leased):
        hold = binding.make_hold(Reason.LOOKING_AGAIN, f"{why}, and is replaced", waits=True)
        return replace(binding, hold=hold)
    return replace(binding, hold=binding.make_hold(reason, f"{why}: no further service gets it"))


def _binding_for_roll_forward(
    binding: Binding, wanted: SecretVersion, swarm: SwarmView, *, alone: bool
) -> Binding:
    if missing := _missing_file_message(binding.files, wanted):
        secret = binding.target.secret
        unconfigured = set(binding.files.needed_files.values()) - secret.content.by_file.keys()
        steps = (Step(f"list {binding.service.name} below `services`"),) if unconfigured else ()
        if binding.target.create and needs_recreating(wanted, secret, swarm):
            return replace(
                binding, hold=binding.make_hold(Reason.LOOKING_AGAIN, missing, waits=True)
            )
        return replace(
            binding, hold=binding.make_hold(Reason.CONTENT_CHANGED, missing, steps=steps)
        )
    swap = binding.files.swap_to(
        binding.name, wanted.id, wanted.docker_name, wanted.available_files
    )
    warning = _warning_if_templated_secret_is_replaced(binding, wanted, swarm)
    return replace(binding, swap=swap, alone=alone, templating_warning=warning)


def _needs_file_update_now(files: ServiceFiles, version: SecretVersion, apply_fields: bool) -> bool:
    """Return whether a service that already has the version needs an update for its files now.

    It does if it lacks a file that the version has, or if an operator has asked to apply changed
    file fields.
    """
    if files.changes and apply_fields:
        return True  # an operator has requested it
    if not version.file:
        return False  # the secret has no ``files``
    present = {ref.target: ref.file for ref in files.references if ref.secret_id == version.id}
    if files.needed_files.items() <= present.items():
        return False
    # A target lacks its file, which an update can supply only if the version has it.
    return not _missing_file_message(files, version)


def _missing_file_message(files: ServiceFiles, version: SecretVersion) -> str:
    """Return a message naming a file that the service needs and the version lacks; else empty."""
    for target, file in files.needed_files.items():
        if file not in version.available_files:
            needed = f"the file {file}" if file else f"one file for {target or version.secret}"
            return f"version {version.identity.version} does not have {needed}"
    return ""


def _must_not_move_to_version(binding: Binding, wanted: SecretVersion) -> bool:
    """Return whether the service must keep its present version instead of getting ``wanted``.

    It must keep a suspect until that has its verdict. It must also keep its version if ``wanted``
    is older, as after a restore of Vault, because an older value may have been revoked long ago.
    A service goes to an older version only by a rollback, or if its spec names a removed Docker
    secret.
    """
    current = binding.current
    if current and current in binding.target.versions:
        return wanted.order < current.order or awaits_verdict_on_suspect(current, binding.service)
    return (
        current is not None
        and current.is_lost_in_restore
        and wanted.was_created_in_vault_before(current)
    )


def _binding_for_rollback(
    binding: Binding, files: ServiceFiles, current: SecretVersion, rollback: Rollback
) -> Binding:
    """Return the binding of a service that must be rolled back.

    Args:
        files: The files that the service has now; ``binding.files`` are the configured ones.
    """
    version, restore = rollback.version, rollback.restore
    # Recorded references are restored as they were; only otherwise are a version's files needed.
    source = version if restore is None else None
    missing = _missing_file_message(files, source) if source else ""
    if source and missing:
        configured = binding.files
        if not (configured.hold or _missing_file_message(configured, source)):
            files, missing = configured, ""  # the version has only the configured files
    binding = replace(binding, files=files, wanted=version, rollback_reason=rollback.why)
    if missing:
        message = f"{current.docker_name} is set aside ({rollback.why}), and {missing}"
        step = Step(f"configure the files of {binding.name} as they were then")
        steps = (step, *USUAL_STEPS[Reason.NO_WAY_BACK])
        return replace(binding, hold=binding.make_hold(Reason.NO_WAY_BACK, message, steps=steps))
    if version is None and restore is None:
        message = no_rollback_target_message(binding.service, binding.target, current, rollback.why)
        steps = steps_without_rollback_target(binding.service, binding.target, current)
        return replace(binding, hold=binding.make_hold(Reason.NO_WAY_BACK, message, steps=steps))

    if version:
        swap = files.swap_to(
            binding.name,
            version.id,
            version.docker_name,
            source.available_files if source else None,
        )
    else:  # the baseline is no single version: a hand-made secret, for example, or no file
        names = dict.fromkeys(ref["SecretName"] for ref in restore or ())
        swap = files.swap_to(binding.name, "", ", ".join(names))
    return replace(binding, swap=replace(swap, from_name=current.docker_name, restore=restore))


def rollback_if_newer_version_is_held(
    binding: Binding, swarm: SwarmView, *, abandons: bool = False
) -> Binding | None:
    """Return the rollback for a failed service whose update to a newer version is held.

    The newer version would have made a rollback needless, but the service must not stay on the
    failed version while it waits. Return None if the service has not failed on its present version,
    or has no rollback target. With ``abandons``, an open rollout is undone without a failure.
    """
    service, target, current = binding.service, binding.target, binding.current
    if binding.is_rollback or current is None:
        return None
    rollback = None
    has_failed_elsewhere = current.failed_service_ids and not service.desired_tasks
    if current.is_quarantined_for(service.id, *FAILURE_CAUSES) or has_failed_elsewhere:
        newer = {version.id for version in target.versions if current.order < version.order}
        without_newer = replace(target, retired_ids=target.retired_ids | newer)
        rollback = rollback_target(service, without_newer, current, swarm)
    elif abandons:
        rollback = rollback_to_baseline(service, target, current, swarm)
    if rollback is None:
        return None
    files = ServiceFiles(
        references=service.references_to(version.id for version in target.all_versions)
    )
    unchanged = replace(
        binding,
        swap=None,
        hold=None,
        alone=False,
        templating_warning="",
        is_repair=False,
        repair=None,
        postponed=binding,
    )
    change = _binding_for_rollback(unchanged, files, current, rollback)
    return change if change.swap else None


def _hold_if_other_docker_secret_is_in_the_way(
    binding: Binding, wanted: SecretVersion, swarm: SwarmView
) -> Hold | None:
    """Return a hold if ``wanted`` would displace a Docker secret that it must not; else None.

    That is so if another secret already has the same file name in the container.

    It is also so if the service has a hand-made secret that was created after ``wanted``, and so
    may hold a newer value. This second check is skipped if ``wanted`` is Vault's current version.
    """
    if binding.files.hold or binding.target.current == wanted.identity:
        return binding.files.hold
    own = {version.id for version in binding.target.all_versions}
    for ref in binding.files.references:
        other = swarm.secret_by_id.get(ref.secret_id)
        if other is None or other.id in own or other.id in swarm.alias_by_id:
            continue
        if other.created > wanted.created:
            return binding.make_hold(
                Reason.NOT_OWNED,
                f"{binding.service.name} has {other.name}, which has no labels of a bridge and is"
                f" newer than {wanted.docker_name}",
                steps=adoption_steps(other),
            )
    return None


def _warning_if_templated_secret_is_replaced(
    binding: Binding, version: SecretVersion | None, swarm: SwarmView
) -> str:
    """Return a warning if the service will get a plain file in place of a templated Docker secret.

    Otherwise return an empty string. ``version`` is the version that the service will get, or None
    if that has not been created yet.
    """
    created = swarm.secret_by_id.get(version.id) if version else None
    driver = (created or binding.target.secret.content).template_driver
    for ref in binding.files.references:
        present = swarm.secret_by_id.get(ref.secret_id)
        if present and present.template_driver not in ("", driver):
            name = version.docker_name if version else f"the next version of {binding.name}"
            return (
                f"{present.name} is a template (driver {present.template_driver}), and {name} is"
                " taken as it is"
            )
    return ""


def hold_conflicting_files(bindings: Mapping[str, Binding], swarm: SwarmView) -> dict[str, Binding]:
    """Hold each change that would put a file where another secret of the service has one.

    Return only the held bindings, by the secret's name. Service labels can request such files. The
    engine would refuse the whole update, but one secret's problem must not hold up the others (I8).
    """
    swaps = [binding.swap for binding in bindings.values() if binding.swap]
    with_new_files = {swap.secret for swap in swaps if swap.adds or swap.changes}
    if not with_new_files or len(swaps) == 1:
        return {}
    service = bindings[swaps[0].secret].service
    references: list[RawReference] = [reference.write() for reference in service.references]
    held = {}
    # Apply the swaps one by one. Those that keep their files come first, and are never held.
    for swap in sorted(swaps, key=lambda swap: swap.secret in with_new_files):
        after = references_after_swap(references, swap)
        hold = None
        if swap.secret in with_new_files:
            hold = file_conflict_hold(service, swap, tuple(map(Reference.read, after)), swarm)
        if hold:
            held[swap.secret] = replace(bindings[swap.secret], swap=None, hold=hold)
        else:
            references = after
    return held


def waves_for(secret: DesiredSecret, desired: Desired) -> Waves:
    """Return the waves in which a secret's services get a version."""
    return desired.rollout.waves if secret.waves is None else secret.waves
