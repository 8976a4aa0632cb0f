"""Choose the version that each secret should have.

1. ``target`` compares Vault's versions with the mirrored ones.
2. ``with_second_look`` waits for a second read before it reports something as missing.
3. ``credentials`` adds the usable generations of leased credentials, and those to issue.
4. ``with_unread`` holds a secret whose newest version may be an unreadable Docker secret.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace

from bridge.decide.context import Context, backoff_of, trying_again
from bridge.decide.decision import Decision, one_by_one
from bridge.decide.versions.content_age import MOST_READS, date_notes, with_earlier_content
from bridge.decide.versions.prune import stray_removals
from bridge.decide.versions.target import Target, find_target
from bridge.model.cycle.actions import Chain, CreateSecret, MintGeneration, NoteState
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.memory import Memory, SecondLook
from bridge.model.reasons import GONE_FROM_VAULT, VAULT_AWAY, Family, Reason
from bridge.model.stored.docker_secret import StoredFile
from bridge.model.stored.same_content import with_other_content
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView, Unread
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.labels import FILE
from bridge.model.versions.source import Identity


@dataclass(frozen=True, kw_only=True, slots=True)
class Versions:
    """The version that each secret should have.

    Attributes:
        targets: One for each configured secret, in the configuration's order.
        unlimited: The targets before backoffs are applied.
        frozen: Whether many secrets are missing in Vault at once, so that nothing is removed or
            revoked (I9).
        decision: The versions to create now, and the holds of the others.
    """

    targets: tuple[Target, ...]
    unlimited: tuple[Target, ...]
    frozen: bool
    decision: Decision


def find_targets(context: Context) -> tuple[list[Target], bool]:
    """Return each secret's target by Vault's state, and whether many are missing at once."""
    targets = [
        find_target(secret, context.instance, context.world, context.memory, context.now)
        for secret in context.desired.secrets
    ]
    frozen = many_missing(targets) is not None
    return [with_second_look(target, context.memory, context.vault) for target in targets], frozen


def choose_versions(targets: Iterable[Target], context: Context, *, frozen: bool) -> Versions:
    """Return each secret's version, and the actions that create the new ones.

    Args:
        targets: The targets, including the decisions about leased credentials.
        frozen: Whether many secrets are missing in Vault at once.
    """
    unlimited = tuple(_with_comparisons(_as_configured(t, context), context) for t in targets)
    if context.swarm.unread:
        unlimited = tuple(with_unread(target, context.swarm) for target in unlimited)
    chosen = tuple(_with_backoff(target, context) for target in unlimited)
    missing = many_missing(chosen)
    holds = [target.hold for target in chosen if target.hold]
    held = {target.secret.name for target in chosen if target.hold and not target.create}
    strays = (
        r for r in stray_removals(context.instance, context.swarm) if r.secret not in held
    )  # I9
    decision = Decision(
        chains=(
            *one_by_one(*strays, *date_notes(chosen, context.world)),
            *_creations(chosen, context),
        ),
        holds=(*([missing] if missing else []), *holds, *not_understood(context.swarm)),
        wake=tuple(hold.until for hold in holds if hold.until),
    )
    return Versions(targets=chosen, unlimited=unlimited, frozen=frozen, decision=decision)


def _as_configured(target: Target, context: Context) -> Target:
    """Issue nothing that cannot fill its files, and name the versions that services may keep.

    Services keep only a version of the same shape: whoever changes the shape expects a rollout.
    """
    secret, create, swarm = target.secret, target.create, context.swarm
    if secret.mistake:
        hold = Hold(secret=secret.name, reason=Reason.FIELD_MISSING, message=secret.mistake)
        return replace(target, create=None, hold=hold)
    if secret.aliases and isinstance(create, MintGeneration):
        return replace(target, create=replace(create, aliased=True))
    if context.rollout.skips_unchanged and isinstance(create, CreateSecret):
        needed = (v for v in target.mirrors if v.id in swarm.needed_ids and not v.leased)
        keepable = [version for version in needed if version.shape == secret.content.shape]
        ids = tuple(version.id for version in keepable)
        return replace(
            target, create=replace(create, keepable=ids, kept=_stand_in_files(keepable, swarm))
        )
    return target


def _stand_in_files(
    versions: Iterable[SecretVersion], swarm: SwarmView
) -> tuple[tuple[str, StoredFile], ...]:
    """Return the Docker secrets that stand in for versions, whose own may be partly removed."""
    ids = {
        file_id for version in versions for file_id in version.unchanged & swarm.standing_in_files
    }
    secrets = (swarm.secret_by_id[file_id] for file_id in sorted(ids & swarm.secret_by_id.keys()))
    return tuple((s.labels.get(FILE, ""), StoredFile(s.id, s.name)) for s in secrets)


def _with_comparisons(target: Target, context: Context) -> Target:
    return _with_preceding(with_earlier_content(target, context), context)


def _with_preceding(target: Target, context: Context) -> Target:
    """Name the versions to compare a new one with, to find the rotation that it belongs to."""
    create, document = target.create, context.vault.at(target.secret.source)
    if not isinstance(create, CreateSecret) or isinstance(document, Unreadable):
        return target
    if not target.own or target.own[0].identity == create.identity:
        return target
    preceding = target.own[0]
    readable = {
        identity.version: identity
        for identity in target.secret.source.versions(document, context.now)
    }
    unmirrored: list[Identity] = []
    for number in range(create.identity.version - 1, preceding.identity.version, -1):
        if number not in readable or len(unmirrored) == MOST_READS:
            break
        unmirrored.append(readable[number])
    create = replace(
        create,
        preceding=preceding,
        unmirrored=tuple(unmirrored),
        is_rotation_open=_is_rotation_open(target, context),
        outgoing=_outgoing(target, context.swarm),
    )
    return replace(target, create=create)


def _outgoing(target: Target, swarm: SwarmView) -> tuple[SecretVersion, ...]:
    """Return the versions that are in use, or were left without a finished rotation."""
    left_ids = _left_ids(target)
    # One that has worked nowhere may be the new credential with a typing error beside it.
    proven = (version for version in target.own if version.has_served_anywhere)
    return tuple(v for v in proven if v.id in swarm.used_ids or v.id in left_ids)


def _left_ids(target: Target) -> set[str]:
    """Return the ids of the versions that services had, and that no rotation has freed yet."""
    last_good = next((version for version in target.mirrors if version.has_served), None)
    had_ids = {entry.id for version in target.own for entry in version.replaces}
    left_ids = set()
    for version in target.mirrors:
        is_retired = version.leased.over if version.leased else version.unused
        if (version.id in had_ids or version is last_good) and not is_retired:
            left_ids.add(version.id)
    return left_ids | _left_since_adoption(last_good, target) if last_good else left_ids


def _left_since_adoption(last_good: SecretVersion, target: Target) -> set[str]:
    """Return the ids of the adopted versions that a deploy or `resume` may have replaced."""
    if last_good.since and last_good.since.rotated:
        return set()  # that rotation has named them
    adopted_ids = {version.id for version in target.mirrors if version.adopted}
    return adopted_ids.intersection(entry.id for entry in last_good.replaces)


def _is_rotation_open(target: Target, context: Context) -> bool:
    """Return whether the rotation to the newest mirrored version is known to be unconfirmed."""
    newest, *older = target.own
    if not newest.has_served:
        return True
    # Another secret of the path may be held on the former version, as after a `put` that dropped
    # its field. The write that corrects this completes the rotation.
    for former in with_other_content(newest, older):
        awaits_mark = not (former.leased or former.declared_unused)
        is_same_path = former.identity.source == newest.identity.source
        if awaits_mark and is_same_path and former.identity in context.swarm.identities_in_use:
            return True
    return False


def _with_backoff(target: Target, context: Context) -> Target:
    """Return the target with its creation held if an earlier try has just failed."""
    backoff = backoff_of(target.create, context) if target.create else None
    if backoff is None:
        return target
    return replace(target, create=None, hold=trying_again(target.secret.name, "", backoff))


def _creations(targets: Iterable[Target], context: Context) -> tuple[Chain, ...]:
    """Return the chains that create versions.

    The state config is created in one chain with the very first versions. Once versions exist, it
    is never recreated automatically: that would forget the pauses.
    """
    creates = [target.create for target in targets if target.create]
    first = not context.swarm.has_state and not any(context.mirrors)
    if not (first and creates):
        return one_by_one(*creates)
    return ((NoteState("", {}, {}, Reason.NEW_VERSION, "it is new"), *creates),)


# --- missing in Vault -----------------------------------------------------------------------------


MANY = 3
"""If this many secrets are missing, and at least half of all, Vault as a whole is at fault."""


def many_missing(targets: Iterable[Target]) -> Hold | None:
    """Return a hold if many mirrored secrets are missing at once: a restore, or a new policy."""
    mirrored = [target for target in targets if target.mirrors]
    gone = [target for target in mirrored if target.hold and target.hold.reason in GONE_FROM_VAULT]
    if len(gone) < MANY or len(gone) * 2 < len(mirrored):
        return None
    message = (
        f"{len(gone)} of {len(mirrored)} secrets that were mirrored are gone in Vault or forbidden"
        " at once: was it restored, or did the policy change? Nothing is removed meanwhile"
    )
    return Hold(secret="", reason=Reason.MANY_MISSING, message=message)


def second_look_of(target: Target, memory: Memory, vault: VaultView) -> SecondLook | None:
    """Return the first miss of a mirrored secret in Vault; None if it is not missing."""
    earlier = memory.second_looks.get(target.secret.name)
    if target.hold and target.hold.reason in VAULT_AWAY:
        return earlier  # an outage does not bring the path back
    if target.hold is None or target.hold.reason.family != Family.MISSING or not target.mirrors:
        return None
    same = earlier and earlier.reason == target.hold.reason
    return earlier if same else SecondLook(target.hold.reason, vault.asked_at(target.secret.source))


def with_second_look(target: Target, memory: Memory, vault: VaultView) -> Target:
    """Return the target; a mirrored secret is reported missing only after a second read.

    A restore in progress, or a standby that lags, can hide a path for a moment.
    """
    confirmation = second_look_of(target, memory, vault)
    if confirmation is None or target.hold is None or vault.inferred:
        return target
    if target.hold.reason in VAULT_AWAY:
        return target
    if confirmation.as_of < vault.asked_at(target.secret.source):
        return target
    message = f"{target.hold.message}; the bridge looks once more to be sure"
    hold = Hold(secret=target.secret.name, reason=Reason.LOOKING_AGAIN, message=message, waits=True)
    return replace(target, hold=hold)


# --- unreadable objects in the swarm --------------------------------------------------------------


_MOST_SHOWN = 3


def not_understood(swarm: SwarmView) -> list[Hold]:
    """Return one hold for all objects of the engine that could not be read.

    Such an object holds up only what it may concern (I8). It might use any version, so nothing is
    removed, revoked or declared unused until it is readable or gone: see ``SwarmView.used_ids``.
    """
    if not swarm.unread:
        return []
    shown = ", ".join(str(unread) for unread in swarm.unread[:_MOST_SHOWN])
    more = len(swarm.unread) - _MOST_SHOWN
    shown += f" and {more} more" if more > 0 else ""
    message = f"the engine's answer is not understood: {shown}"
    if swarm.blind:
        message += "; nothing is removed and no lease is revoked meanwhile"
    return [Hold(secret="", reason=Reason.NOT_UNDERSTOOD, message=message)]


def with_unread(target: Target, swarm: SwarmView) -> Target:
    """Hold a secret that may own an unreadable Docker secret, which may be its newest version."""
    name = target.secret.name
    suspect = next((unread for unread in swarm.unread if unread.may_be_of(name)), None)
    if suspect is None:
        return target
    return replace(target, create=None, unread=True, hold=_not_understood_hold(name, suspect))


def unread_service(name: str, service: str, swarm: SwarmView) -> Hold | None:
    """Return the hold for a service that exists but is unreadable; None for any other."""
    matching = (
        unread for unread in swarm.unread if unread.kind == "service" and unread.name == service
    )
    unread = next(matching, None)
    return _not_understood_hold(name, unread, service) if unread else None


def _not_understood_hold(name: str, unread: Unread, service: str = "") -> Hold:
    return Hold(
        secret=name,
        reason=Reason.NOT_UNDERSTOOD,
        message=f"the engine's answer on {unread} is unclear",
        service=service,
    )
