"""Choose the version that each secret should have, and plan to create its Docker secret.

Say that Vault has version 3 of `db`, and the swarm only `db_v2`. The result then has the action
that creates `db_v3`, or a *hold* that says why it cannot. Updating the services is a later step.

1. ``target.py`` compares Vault's versions with the mirrored ones.
2. ``with_hold_until_second_read`` waits for a second read before it reports a secret as missing.
3. ``decide/credentials`` adds the usable credentials that Vault has issued, and those to issue.
4. ``with_unparsed_secret_hold`` holds a secret whose newest version may be an unreadable Docker
   secret.
"""

from collections.abc import Container, Iterable, Iterator
from dataclasses import dataclass, replace

from bridge.decide.context import Context, backoff_of, hold_for_backoff
from bridge.decide.decision import Decision, each_action_in_own_chain
from bridge.decide.versions.content_age import (
    MAX_EARLIER_READS,
    content_date_label_writes,
    with_earlier_content,
)
from bridge.decide.versions.databases import database_values
from bridge.decide.versions.late_writes import with_failures_of
from bridge.decide.versions.prechecks import with_prechecks
from bridge.decide.versions.prune import orphaned_file_removals
from bridge.decide.versions.target import SecretTarget, find_target
from bridge.decide.versions.try_results import version_that_worked
from bridge.decide.versions.use import used_identities_with
from bridge.model.cycle.actions import Chain, CreateSecret, MintGeneration, NoteState
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.memory import Memory, PendingConfirmation
from bridge.model.reasons import GONE_FROM_VAULT, VAULT_UNAVAILABLE, Reason, ReasonFamily
from bridge.model.stored.docker_secret import StoredFile
from bridge.model.stored.same_content import versions_with_other_bytes
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView, UnparsedObject
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.labels import FILE
from bridge.model.versions.source import Identity


@dataclass(frozen=True, kw_only=True, slots=True)
class VersionDecision:
    """The version that each secret should have.

    Attributes:
        targets: The ``SecretTarget`` of each configured secret, in the configuration's order.
        before_backoff: If a create action has just failed, a hold replaces it in ``targets``,
            while this still says what Vault's answers call for.
        frozen: Whether many secrets are missing in Vault at once. Nothing is removed or revoked
            then (I9).
        decision: The actions that create versions now, and the holds of the secrets that must wait.
    """

    targets: tuple[SecretTarget, ...]
    before_backoff: tuple[SecretTarget, ...]
    frozen: bool
    decision: Decision


def find_targets(context: Context) -> tuple[list[SecretTarget], bool]:
    """Return each secret's ``SecretTarget``, and whether many secrets are missing in Vault."""
    targets = [
        find_target(
            secret,
            context.instance,
            context.world,
            context.memory,
            context.now,
            context.alias_names,
        )
        for secret in context.desired.secrets
    ]
    if databases := database_values(context.desired, context.swarm):
        targets = [replace(t, databases=databases.get(t.secret.source, ())) for t in targets]
    frozen = hold_if_many_secrets_missing(targets) is not None
    return [
        with_hold_until_second_read(target, context.memory, context.vault) for target in targets
    ], frozen


def choose_versions(
    targets: Iterable[SecretTarget], context: Context, *, frozen: bool
) -> VersionDecision:
    """Decide which version each secret should have, and plan the creation of new versions.

    Args:
        targets: The ``SecretTarget`` of each secret, which already says what credential to issue.
        frozen: Whether many secrets are missing in Vault at once.
    """
    due = tuple(
        _with_versions_to_compare(_with_config_applied_to_create_action(target, context), context)
        for target in targets
    )
    if context.swarm.unread:
        due = tuple(with_unparsed_secret_hold(target, context.swarm) for target in due)
    chosen = tuple(_with_creation_delayed_after_failure(target, context) for target in due)
    missing = hold_if_many_secrets_missing(chosen)
    holds = [target.hold for target in chosen if target.hold]
    holds += _waits_for_further_tries(due, context)
    held = {target.secret.name for target in chosen if target.hold and not target.create}
    # Files without their version are removed, but none while their secret is held (I9).
    orphans = orphaned_file_removals(context.instance, context.swarm)
    removals = (removal for removal in orphans if removal.secret not in held)
    decision = Decision(
        chains=(
            *each_action_in_own_chain(*removals, *content_date_label_writes(chosen, context.world)),
            *_version_creation_actions(chosen, context),
        ),
        holds=(*([missing] if missing else []), *holds, *unparsed_object_holds(context.swarm)),
        wake=tuple(hold.until for hold in holds if hold.until),
    )
    return VersionDecision(targets=chosen, before_backoff=due, frozen=frozen, decision=decision)


def _with_config_applied_to_create_action(target: SecretTarget, context: Context) -> SecretTarget:
    """Return ``target`` with the configuration applied to the action that creates its next version.

    - A KV version gets its prechecks, or the hold of one that has failed.
    - If the secret's configuration has an error, a hold replaces the action.
    - If the secret has aliases, the action that issues a credential is marked ``aliased``.
    - With ``on_unchanged: skip``, the action lists the versions that services may stay on.
    """
    target = with_prechecks(target, context)
    secret, create, swarm = target.secret, target.create, context.swarm
    if secret.config_error:
        hold = Hold(secret=secret.name, reason=Reason.FIELD_MISSING, message=secret.config_error)
        return replace(target, create=None, hold=hold)
    if secret.aliases and isinstance(create, MintGeneration):
        return replace(target, create=replace(create, aliased=True))
    if context.rollout.skips_unchanged and isinstance(create, CreateSecret):
        return replace(target, create=_with_versions_to_stay_on(create, target, swarm))
    return target


def _with_versions_to_stay_on(
    create: CreateSecret, target: SecretTarget, swarm: SwarmView
) -> CreateSecret:
    """Return the action with the Docker secrets that it compares the new version's bytes with.

    A service skips an update that changes none of its files. Say that the file `ca` has the same
    bytes in v1, v2 and the new v3. A service that takes only `ca` may stay on v2, which is
    therefore ``keepable``. If it has skipped v2 already, it still has v1's Docker secret for `ca`,
    even if the rest of v1 is removed. That Docker secret *stands in* for v2's, and is ``kept``.
    """
    needed = (v for v in target.versions if v.id in swarm.needed_secret_ids and not v.leased)
    # Whoever changes the format or another content setting expects a rollout.
    keepable = [v for v in needed if v.shape == target.secret.content.for_files(v.files).shape]
    unchanged_ids = {file_id for version in keepable for file_id in version.unchanged}
    stand_in_ids = unchanged_ids & swarm.standing_in_files
    stand_ins = (
        swarm.secret_by_id[id_] for id_ in sorted(stand_in_ids) if id_ in swarm.secret_by_id
    )
    return replace(
        create,
        keepable=tuple(version.id for version in keepable),
        kept=tuple((s.labels.get(FILE, ""), StoredFile(s.id, s.name)) for s in stand_ins),
    )


def _with_versions_to_compare(target: SecretTarget, context: Context) -> SecretTarget:
    """Return ``target`` with the earlier versions that its create action compares the value with.

    The comparison shows whether the new version starts a rotation, or continues the rotation that
    an earlier version has started.
    """
    target = with_earlier_content(target, context)
    create, document = target.create, context.vault.result_for(target.secret.source)
    if not isinstance(create, CreateSecret) or isinstance(document, Unreadable):
        return target
    if not target.all_versions or target.all_versions[0].identity == create.identity:
        return target
    preceding = target.all_versions[0]
    readable = {
        identity.version: identity
        for identity in target.secret.source.versions(document, context.now)
    }
    unmirrored: list[Identity] = []
    for number in range(create.identity.version - 1, preceding.identity.version, -1):
        if number not in readable or len(unmirrored) == MAX_EARLIER_READS:
            break
        unmirrored.append(readable[number])
    # The new version replaces those that have worked on some service, and are in use or not yet
    # declared unused or retired.
    unretired_ids = _version_ids_used_and_not_yet_retired(target)
    # A version that has worked nowhere may hold the new password, with a typo in another field.
    worked = version_that_worked(target.all_versions)
    proven = (v for v in target.all_versions if v.counts_as_working_anywhere or v is worked)
    used_ids = context.swarm.used_secret_ids
    outgoing = tuple(v for v in proven if v.id in used_ids or v.id in unretired_ids)
    create = replace(
        create,
        continued_rollback=with_failures_of(preceding, create.continued_rollback, readable),
        preceding=preceding,
        unmirrored=tuple(unmirrored),
        is_rotation_open=_is_last_rotation_unfinished(target, context),
        outgoing=outgoing,
    )
    return replace(target, create=_with_history(create, target, readable.values(), used_ids))


def _with_history(
    create: CreateSecret,
    target: SecretTarget,
    readable: Iterable[Identity],
    used_ids: Container[str],
) -> CreateSecret:
    """Return the action with what shows whether the write brings an unused value back."""
    last_good = next((version for version in target.versions if version.counts_as_working), None)
    writes = [identity for identity in readable if identity != create.identity]
    mirrored = (version.identity for version in target.versions if version.identity in writes)
    return replace(
        create,
        in_use=tuple(v for v in target.all_versions if v.id in used_ids or v is last_good),
        earlier_writes=(*writes[:MAX_EARLIER_READS], *mirrored),
    )


def _version_ids_used_and_not_yet_retired(target: SecretTarget) -> set[str]:
    """Return the ids of the versions that services had, and that are not yet unused or retired."""
    last_good = next((version for version in target.versions if version.counts_as_working), None)
    had_ids = {entry.id for version in target.all_versions for entry in version.replaces}
    unretired_ids = set()
    for version in target.versions:
        is_retired = version.leased.is_retiring_or_invalid if version.leased else version.unused
        if (version.id in had_ids or version is last_good) and not is_retired:
            unretired_ids.add(version.id)
    if last_good:
        unretired_ids |= _replaced_adopted_version_ids(last_good, target)
    return unretired_ids


def _replaced_adopted_version_ids(last_good: SecretVersion, target: SecretTarget) -> set[str]:
    """Return the ids of the older adopted versions that services still used at the adoption.

    Say that `db_v1` and `db_v2` were adopted while a service had `db_v1`. The result has the id of
    `db_v1`, even if a deploy or `resume` has since moved that service to `db_v2`.

    Args:
        last_good: The newest version that is known to work, here `db_v2`. If it got its value in a
            rotation, the result is empty: that rotation has already recorded the versions that it
            replaced.
    """
    if last_good.since and last_good.since.rotated:
        return set()  # that rotation has named them
    adopted_ids = {version.id for version in target.versions if version.adopted}
    return adopted_ids.intersection(entry.id for entry in last_good.replaces)


def _is_last_rotation_unfinished(target: SecretTarget, context: Context) -> bool:
    """Return whether the rotation to the newest mirrored version is known to be unfinished.

    It is unfinished until that version is known to work, and while an older value from the same
    Vault path is still in use.
    """
    newest, *older = target.all_versions
    if not newest.counts_as_working:
        return True
    swarm, source = context.swarm, newest.identity.source
    others = versions_with_other_bytes(newest, older)
    formers = [v for v in others if v.identity.source == source and not v.leased]
    for former in formers:
        if not former.declared_unused_at and former.identity in used_identities_with(former, swarm):
            return True
    return bool(formers) and _is_other_secret_behind_on_write(newest, swarm)


def _is_other_secret_behind_on_write(newest: SecretVersion, swarm: SwarmView) -> bool:
    """Return whether the write that rotated a secret has yet to reach another secret of its path.

    That one may be held, as after a `put` that dropped its field. ``wait`` has then confirmed
    nothing, so the write that corrects this completes the rotation.
    """
    first = newest.since.version if newest.since else newest.identity.version
    last = (newest.since.through if newest.since else None) or first
    path = newest.identity.source, newest.identity.path_created
    for used, version in swarm.used_versions_by_path.get(path, ()):
        if used.version >= first or version.secret == newest.secret:
            continue
        verdict = swarm.verdicts.get(version.secret)
        later = swarm.versions_of(version.instance, version.secret)
        writes = [verdict.identity.version] if verdict else []
        writes += [v.since.version for v in later if v.since and v.since.rotated]
        if any(first <= number <= last for number in writes):
            return True
    return False


def _with_creation_delayed_after_failure(target: SecretTarget, context: Context) -> SecretTarget:
    """Return ``target`` with a hold in place of its create action, if that has just failed."""
    backoff = backoff_of(target.create, context) if target.create else None
    if backoff is None:
        return target
    if target.hold and backoff.reason == Reason.VERIFYING:  # a further try of a failed precheck
        return replace(target, create=None)
    return replace(target, create=None, hold=hold_for_backoff(target.secret.name, "", backoff))


def _waits_for_further_tries(targets: Iterable[SecretTarget], context: Context) -> Iterator[Hold]:
    """Yield a wait beside the hold of each value that is being tried again, so `sync` goes on."""
    for target in targets:
        backoff = backoff_of(target.create, context) if target.create and target.hold else None
        if backoff and backoff.reason == Reason.VERIFYING:
            yield hold_for_backoff(target.secret.name, "", backoff)


def _version_creation_actions(
    targets: Iterable[SecretTarget], context: Context
) -> tuple[Chain, ...]:
    """Return the actions that create new versions, as chains: lists of actions that run in order.

    Normally each action is a chain by itself. If the instance has neither versions nor a state
    config, a single chain creates the state config and then the first versions.

    Once versions exist, a missing state config is never recreated automatically. A new one would
    lack the operators' pauses.
    """
    creates = [target.create for target in targets if target.create]
    first = not context.swarm.has_state and not any(context.own_versions)
    if not (first and creates):
        return each_action_in_own_chain(*creates)
    return ((NoteState("", {}, {}, Reason.NEW_VERSION, "it is new"), *creates),)


# --- missing in Vault -----------------------------------------------------------------------------


MANY_MISSING_THRESHOLD = 3
"""If this many secrets are missing, and at least half of all, Vault as a whole is at fault."""


def hold_if_many_secrets_missing(targets: Iterable[SecretTarget]) -> Hold | None:
    """Return a hold if many mirrored secrets are missing or forbidden in Vault at once.

    The likely cause is a restore of Vault, or a changed policy.
    """
    mirrored = [target for target in targets if target.versions]
    gone = [target for target in mirrored if target.hold and target.hold.reason in GONE_FROM_VAULT]
    if len(gone) < MANY_MISSING_THRESHOLD or len(gone) * 2 < len(mirrored):
        return None
    message = (
        f"{len(gone)} of {len(mirrored)} secrets that were mirrored are gone in Vault or forbidden"
        " at once: was it restored, or did the policy change? Nothing is removed meanwhile"
    )
    return Hold(secret="", reason=Reason.MANY_MISSING, message=message)


def first_read_of_missing_secret(
    target: SecretTarget, memory: Memory, vault: VaultView
) -> PendingConfirmation | None:
    """Return when and why a mirrored secret was first found missing in Vault; None if it is there.

    A second read has to confirm this first one. While Vault is down, the result is whatever the
    bridge remembers from before the outage.
    """
    earlier = memory.pending_confirmations.get(target.secret.name)
    if target.hold and target.hold.reason in VAULT_UNAVAILABLE:
        return earlier  # an outage does not bring the path back
    if (
        target.hold is None
        or target.hold.reason.family != ReasonFamily.MISSING
        or not target.versions
    ):
        return None
    if earlier and earlier.reason == target.hold.reason:
        return earlier
    return PendingConfirmation(target.hold.reason, vault.queried_at(target.secret.source))


def with_hold_until_second_read(
    target: SecretTarget, memory: Memory, vault: VaultView
) -> SecretTarget:
    """Delay the report that a secret is missing in Vault until a second read confirms it.

    Until then, ``target`` is returned with a hold which says that the bridge is reading the path
    again. A restore in progress, or a Vault standby that lags, can hide a path for a moment.
    """
    confirmation = first_read_of_missing_secret(target, memory, vault)
    if confirmation is None or target.hold is None or vault.inferred:
        return target
    if target.hold.reason in VAULT_UNAVAILABLE:
        return target
    if confirmation.as_of < vault.queried_at(target.secret.source):
        return target
    message = f"{target.hold.message}; the bridge looks once more to be sure"
    hold = Hold(secret=target.secret.name, reason=Reason.LOOKING_AGAIN, message=message, waits=True)
    return replace(target, hold=hold)


# --- unreadable objects in the swarm --------------------------------------------------------------


_MAX_OBJECTS_IN_MESSAGE = 3


def unparsed_object_holds(swarm: SwarmView) -> list[Hold]:
    """Return one hold that lists the Docker objects that the bridge could not parse, if any.

    Such an object delays only the secrets and services that it may concern (I8). But it might use
    any version. So nothing is removed, revoked or declared unused until the object is readable or
    gone: see ``SwarmView.used_secret_ids``.
    """
    if not swarm.unread:
        return []
    shown = ", ".join(str(unread) for unread in swarm.unread[:_MAX_OBJECTS_IN_MESSAGE])
    more = len(swarm.unread) - _MAX_OBJECTS_IN_MESSAGE
    shown += f" and {more} more" if more > 0 else ""
    message = f"the engine's answer is not understood: {shown}"
    if swarm.has_unparsed_objects:
        message += "; nothing is removed and no lease is revoked meanwhile"
    return [Hold(secret="", reason=Reason.NOT_UNDERSTOOD, message=message)]


def with_unparsed_secret_hold(target: SecretTarget, swarm: SwarmView) -> SecretTarget:
    """Return ``target`` with a hold if an unparsable Docker secret may be one of its versions.

    That Docker secret could be the newest version, so no version is created meanwhile.
    """
    name = target.secret.name
    suspect = next((unread for unread in swarm.unread if unread.may_be_version_of(name)), None)
    if suspect is None:
        return target
    return replace(target, create=None, unread=True, hold=_unparsed_object_hold(name, suspect))


def unparsed_service_hold(name: str, service: str, swarm: SwarmView) -> Hold | None:
    """Return a hold if a service exists but cannot be parsed; otherwise None."""
    matching = (
        unread for unread in swarm.unread if unread.kind == "service" and unread.name == service
    )
    unread = next(matching, None)
    return _unparsed_object_hold(name, unread, service) if unread else None


def _unparsed_object_hold(name: str, unread: UnparsedObject, service: str = "") -> Hold:
    return Hold(
        secret=name,
        reason=Reason.NOT_UNDERSTOOD,
        message=f"the engine's answer on {unread} is unclear",
        service=service,
    )
