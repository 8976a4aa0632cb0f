"""Find the version that one secret should have.

The target is the newest identity that is not quarantined. Vault says which one is current; the
swarm says which ones are mirrored. If Vault does not answer, or its answer is unusable, the newest
mirrored version stays the target: something missing in Vault causes no rollout (I9). If that
version was deleted there, it is withheld from services that do not have it (I15).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import dropwhile, takewhile

from bridge.decide.versions.withheld import Facts, Purpose, effective_deletion, withheld
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.cycle.actions import CreateSecret, MintGeneration
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.docker_secret import DockerSecret, is_part, part_names
from bridge.model.stored.marks import FAILURES
from bridge.model.stored.requests import Do, asked_for
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.stored.verdicts import Verdict
from bridge.model.swarm.stack_files import after_stack_edit
from bridge.model.swarm.view import SwarmView
from bridge.model.text.suggestions import nearest
from bridge.model.text.times import instant, timestamp
from bridge.model.vault.view import VaultView, version_of
from bridge.model.versions.documents import Deletion, Unreadable
from bridge.model.versions.labels import INSTANCE, REMADE, SHAPE, labels_of
from bridge.model.versions.names import names_of
from bridge.model.versions.source import Identity


@dataclass(frozen=True, kw_only=True, slots=True)
class Target:
    """The version that one secret should have, and the state of all its versions.

    Attributes:
        mirrors: Its mirrored versions from the configured source, newest first.
        others: Its other mirrored versions: the configured source changed, or a restore of Vault
            lost them.
        vault_version: Vault's current version number, or that of the newest generation; None if
            Vault gave no answer.
        current: Vault's current version; None if there is no readable one.
        destroyed: Ids of the versions that are destroyed in Vault, or whose credential has ended.
        deletions: The versions that were deleted or destroyed in Vault, by id.
        outlived: The versions that a restore of Vault lost, and that are not marked so yet.
        failing: A generation to quarantine now, so that its static role becomes free.
        ended: Ids of the generations that no further service may get.
        unproven: The holds of generations that no service may get yet, by id.
        urgent: Why services must leave a generation now, by its id.
        create: The action that creates the next version; None if none is due.
        hold: Why Vault's current version is not the target.
        unread: Whether an unreadable Docker secret may be one of its versions, so that no service
            is updated.
        not_remade: Why Vault's current version is not recreated, although an operator requested it.
    """

    secret: DesiredSecret
    mirrors: tuple[SecretVersion, ...]
    others: tuple[SecretVersion, ...]
    vault_version: int | None = None
    current: Identity | None = None
    destroyed: frozenset[str] = frozenset()
    deletions: Mapping[str, Deletion] = field(default_factory=dict)
    outlived: tuple[SecretVersion, ...] = ()
    failing: SecretVersion | None = None
    ended: frozenset[str] = frozenset()
    unproven: Mapping[str, Hold] = field(default_factory=dict)
    urgent: Mapping[str, str] = field(default_factory=dict)
    create: CreateSecret | MintGeneration | None = None
    hold: Hold | None = None
    unread: bool = False
    not_remade: Hold | None = None

    @property
    def own(self) -> tuple[SecretVersion, ...]:
        """All its mirrored versions, with ``others`` last."""
        return (*self.mirrors, *self.others)

    @property
    def usable(self) -> SecretVersion | None:
        """The newest version that has not ended and is not quarantined for all; or None."""
        for version in self.mirrors:
            if not version.withdrawn and version.id not in self.ended:
                return version
        return None

    @property
    def rolled_back(self) -> tuple[SecretVersion, ...]:
        """The versions that an operator's latest rollback quarantined for all, newest first."""
        return tuple(takewhile(lambda version: version.rolled_back, self._from_rollback()))

    @property
    def chosen(self) -> SecretVersion | None:
        """The version that an operator's latest rollback led to; None if there is none."""
        return next(dropwhile(lambda version: version.rolled_back, self._from_rollback()), None)

    def deletion_of(self, version: SecretVersion) -> Deletion:
        """Return a version's deletion in Vault, unless an operator chose it despite that."""
        return effective_deletion(version, self.deletions.get(version.id, Deletion.NONE))

    def facts_of(self, version: SecretVersion) -> Facts:
        """Return what this cycle knows about a version, for ``withheld``."""
        deletion = self.deletions.get(version.id, Deletion.NONE)
        return Facts(deletion=deletion, ended=version.id in self.ended)

    def why_withheld(self, version: SecretVersion) -> str | None:
        """Return why the bridge gives a version to no further service (I15); None if it may."""
        cause = withheld(version, Purpose.ROLLOUT, self.facts_of(version))
        return f"{version.docker_name} {cause.value}" if cause else None

    def _from_rollback(self) -> Iterator[SecretVersion]:
        return dropwhile(lambda version: not version.rolled_back, self.mirrors)

    def for_service(self, service_id: str) -> SecretVersion | None:
        """Return the newest version that a service may be updated to; None if there is none."""
        chosen = self.chosen
        failed_on_chosen = chosen is not None and chosen.is_quarantined_for(service_id, *FAILURES)
        pre_rollback = self.before_rollback(service_id) if failed_on_chosen else None
        failed, fallback = False, None
        for version in self.mirrors:
            # The service failed on the operator's rollback target, so it may have its former
            # version again.
            if version == pre_rollback:
                return version
            failed = failed or version.is_quarantined_for(service_id, *FAILURES)
            if version.is_quarantined_for(service_id) or version.id in self.ended:
                continue
            # After a failure, prefer a version that has not failed too. Otherwise a rollback after
            # ``retry`` would try each of them in turn.
            if not failed or version.is_sound_for(service_id):
                return version
            fallback = fallback or version
        return fallback

    def before_rollback(self, service_id: str) -> SecretVersion | None:
        """Return the version that a service had baked on before an operator's latest rollback."""
        for version in self.rolled_back:
            usable = version.id not in self.ended and service_id not in version.quarantined_for
            if usable and version.has_baked(service_id):
                return version
        return None

    def suspect_for(self, service_id: str) -> SecretVersion | None:
        """Return the newest version if it is a suspect that a service has yet to try alone."""
        newest = self.mirrors[0] if self.mirrors else None
        due = newest and newest.id not in self.ended and newest.has_a_try_left(service_id)
        return newest if due else None


def find_target(
    secret: DesiredSecret, instance: str, world: World, memory: Memory, now: float
) -> Target:
    """Return the version that a secret should have, and the action that creates it if needed."""
    versions: list[SecretVersion] = []
    others: list[SecretVersion] = []
    for version in world.swarm.mirrors_of(instance, secret.name):
        if version.identity.source == secret.source and not version.outlived:
            versions.append(version)
        else:
            others.append(version)
    document = world.vault.unusable.get(secret.name) or world.vault.at(secret.source)
    number: int | None = None
    current: Identity | tuple[Reason, str] | None = None
    if isinstance(document, Unreadable):
        number = version_of(document)
    else:
        number, current = secret.source.current(document, now)
    deletions = _deletions((*versions, *others), world.vault, now)
    deletions = _missed_before_outage(secret, versions, world.vault, memory, now) | deletions
    target = Target(
        secret=secret,
        mirrors=tuple(versions),
        others=tuple(others),
        vault_version=number,
        current=current if isinstance(current, Identity) else None,
        destroyed=frozenset(v.id for v in versions if deletions.get(v.id) == Deletion.DESTROYED),
        deletions=deletions,
    )
    if isinstance(document, Unreadable):
        retry_at = world.vault.again if document.away else None
        message = f"{document.message}; next look at {timestamp(retry_at)}" if retry_at else ""
        waits = document.reason == Reason.LOOKING_AGAIN
        return _with_hold(target, document.reason, message or document.message, waits=waits)
    if current is None:
        return target
    if not isinstance(current, Identity):
        return _with_hold(target, *current)
    return _with_current(target, current, instance, world.swarm, memory)


def _deletions(
    versions: Iterable[SecretVersion], vault: VaultView, now: float
) -> dict[str, Deletion]:
    return {v.id: deletion for v in versions if (deletion := _deletion(v, vault, now))}


def _missed_before_outage(
    secret: DesiredSecret,
    versions: Iterable[SecretVersion],
    vault: VaultView,
    memory: Memory,
    now: float,
) -> dict[str, Deletion]:
    """Return the deletions by the last answer before an outage, if that missed the path.

    No label has them if the outage came before the second read, or while many paths were missing.
    """
    miss = memory.second_looks.get(secret.name)
    document = vault.at(secret.source)
    if miss is None or not (isinstance(document, Unreadable) and document.away):
        return {}
    last_answer = Unreadable(miss.reason, "")
    deletions = {v.id: secret.source.deletion_of(last_answer, v.identity, now) for v in versions}
    return {version_id: deletion for version_id, deletion in deletions.items() if deletion}


def _deletion(version: SecretVersion, vault: VaultView, now: float) -> Deletion:
    """Return a version's deletion by Vault's answer, or else by its stored label."""
    if version.deletion == Deletion.DESTROYED:
        return version.deletion  # a restore of Vault does not undo the decision that nobody has it
    if vault.inferred:
        return version.deletion
    source = version.identity.source
    answer = source.deletion_of(vault.at(source), version.identity, now)
    return version.deletion if answer is None else answer


def _with_current(
    target: Target, current: Identity, instance: str, swarm: SwarmView, memory: Memory
) -> Target:
    """Return the target that leads to Vault's current version, or the hold that prevents it."""
    secret = target.secret
    order = current.order
    later = tuple(version for version in target.mirrors if order < version.identity.order)
    copies = tuple(version for version in target.mirrors if version.identity == current)
    # Vault's version is older than a mirrored one: a standby lags, or a snapshot was restored. Only
    # the next write to Vault shows which.
    if later and not _came_after(current, copies, later):
        return _with_hold(
            target,
            Reason.VERSION_WENT_BACK,
            f"Vault's current version of {secret.source} is {current.version}, older than"
            f" {target.mirrors[0].docker_name}; a snapshot restored, or a standby that lags",
        )
    # The version is already mirrored, and is not to be recreated.
    if copies and (later or not _is_to_be_remade(secret, copies, swarm)):
        return replace(target, outlived=later) if later else target
    # One of the hand-made Docker secrets may be this version.
    if not copies and swarm.wish_to(Do.ADOPT, secret.name):
        message = "hand-made Docker secrets are adopted first"
        return _with_hold(target, Reason.LOOKING_AGAIN, message, waits=True)
    creation = _creation(target, current, copies, instance, swarm, memory)
    if isinstance(creation, CreateSecret):
        return replace(target, create=creation)
    return replace(target, not_remade=creation) if copies else replace(target, hold=creation)


def _came_after(
    current: Identity, copies: tuple[SecretVersion, ...], later: tuple[SecretVersion, ...]
) -> bool:
    """Return whether Vault's current version was written after mirrored ones of higher numbers.

    If so, Vault was restored from a snapshot and written to since. If not, a standby that lags
    still shows a version that was written, and mirrored, before them.
    """
    written = all(instant(v.identity.created) < instant(current.created) for v in later)
    return written and all(v.created < copy.created for v in later for copy in copies)


def missing_service(name: str, secret: DesiredSecret, swarm: SwarmView, instance: str) -> str:
    """Return the message that a service does not exist, with a suggestion for a typo.

    It suggests no service that the secret lists, and none at all if one of its services was
    removed.
    """
    listed = {mapping.service for mapping in secret.services}
    versions = swarm.mirrors_of(instance, secret.name)
    had_removed_service = any(version.about - swarm.service_by_id.keys() for version in versions)
    close = (
        ""
        if had_removed_service
        else nearest(name, [n for n in swarm.service_by_name if n not in listed])
    )
    hint = f": did you mean {close}?" if close else ""
    return f"there is no service {name} in the swarm{hint}"


def _is_to_be_remade(
    secret: DesiredSecret, copies: Sequence[SecretVersion], swarm: SwarmView
) -> bool:
    """Return whether a ``resync`` is pending, and no copy has the configured content yet.

    A copy that has this content and failed is not created again.
    """
    request = swarm.wish_to(Do.RESYNC, secret.name)
    if request is None or request.shape != secret.content.shape:
        return False
    usable = next((version for version in copies if not version.withdrawn), None)
    return not any(v.shape == request.shape and (v == usable or v.quarantined) for v in copies)


def _creation(
    target: Target,
    current: Identity,
    copies: Sequence[SecretVersion],
    instance: str,
    swarm: SwarmView,
    memory: Memory,
) -> CreateSecret | Hold:
    """Return the action that mirrors a version, or the hold that says why it cannot be mirrored.

    Args:
        copies: The Docker secrets that the version already has, newest first.
    """
    secret = target.secret
    verdict = refusal(secret, current, swarm, memory)
    if verdict:
        message = f"version {current.version} of {secret.source}: {verdict.message}"
        return _hold(secret, verdict.reason, message)
    remade = copies[0].remade + 1 if copies else 0
    labels = {**labels_of(instance, secret.name, current), SHAPE: secret.content.shape}
    reason, why = Reason.NEW_VERSION, f"version {current.version} of {secret.source} is new"
    former: SecretVersion | None = None
    if copies:
        labels |= {REMADE: str(remade), **asked_for(swarm.wishes.get(secret.name), Do.RESYNC)}
        reason = Reason.CONTENT_CHANGED
        why = f"an operator wants version {current.version} recreated, as the configuration is now"
        usable = target.usable
        former = usable if usable in copies else copies[0]
        former = _with_same_driver(former, target, swarm) if former else None
    holder: DockerSecret | None = None
    for candidate in names_of(secret.stem, current, remade):
        holder = name_holder(secret, candidate, instance, swarm)
        if holder is None:
            return CreateSecret(
                secret=secret.name,
                identity=current,
                content=secret.content,
                docker_name=candidate,
                labels=labels,
                reason=reason,
                why=why,
                former=(former.id, former.docker_name) if former else None,
                earlier=tuple((version.id, version.docker_name) for version in target.own),
                files={version.id: version.files for version in target.own},
            )
        ours = holder.id in swarm.mirror_by_id or is_part(holder.labels)
        if not ours or holder.labels.get(INSTANCE) != instance:
            break
        # It is this bridge's, for another path, an earlier life of the path, or another secret
        # that adopted it: try a name with a suffix (I12).
    return _name_taken(secret, current, holder, instance, swarm)


def _name_taken(
    secret: DesiredSecret,
    current: Identity,
    holder: DockerSecret | None,
    instance: str,
    swarm: SwarmView,
) -> Hold:
    if holder is None:
        message = f"v{current.version} is not mirrored, since its Docker secret names are taken"
    elif not swarm.may_be_adopted(holder.id, instance):
        message = f"{holder.name} exists, and is another bridge's"
    elif secret.content.files:
        message = f"a secret {holder.name} exists without a bridge's labels: write another version"
    else:
        advice = after_stack_edit(f"`vault-bridge adopt {secret.name}` takes it over", holder)
        message = (
            f"a secret {holder.name} exists without a bridge's labels: where somebody made it by"
            f" hand, or removed them, {advice}"
        )
    return _hold(secret, Reason.NOT_OWNED, message)


def name_holder(
    secret: DesiredSecret, docker_name: str, instance: str, swarm: SwarmView
) -> DockerSecret | None:
    """Return the Docker secret that occupies a new version's name, or that of one of its files."""
    parts = part_names(secret.name, list(secret.content.by_file), docker_name).values()
    return next(filter(None, (swarm.holder_of(n, instance) for n in (docker_name, *parts))), None)


def _with_same_driver(
    version: SecretVersion, target: Target, swarm: SwarmView
) -> SecretVersion | None:
    """Return the version if it can stand in for a new one with equal bytes; otherwise None.

    With another template driver, the engine would make a different file from the same bytes.
    """
    wanted = target.secret.content.template_driver
    docker_secret = swarm.secret_by_id.get(version.id)
    return version if docker_secret and docker_secret.template_driver == wanted else None


def refusal(
    secret: DesiredSecret, identity: Identity, swarm: SwarmView, memory: Memory
) -> Verdict | None:
    """Return the verdict on this content of this version, from memory or the state config."""
    for verdict in (memory.verdicts.get(secret.name), swarm.verdicts.get(secret.name)):
        if verdict and (verdict.identity, verdict.shape) == (identity, secret.content.shape):
            return verdict
    return None


def _hold(secret: DesiredSecret, reason: Reason, message: str) -> Hold:
    return Hold(secret=secret.name, reason=reason, message=message)


def _with_hold(target: Target, reason: Reason, message: str, *, waits: bool = False) -> Target:
    hold = Hold(secret=target.secret.name, reason=reason, message=message, waits=waits)
    return replace(target, hold=hold)
