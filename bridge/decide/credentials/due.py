"""Work out when the next generation of a credential is due.

For ``lease.rotate_on``, the bridge compares two of Vault's timestamps: that of the write, and that
of the newest generation. It needs no record of the requests that it has seen, and reading a request
twice makes only one generation.

Only a credential that was made after a request answers that request. Say that Vault rotates a
static role by itself at 10:00, somebody requests a rotation at 10:01, and the bridge mirrors the
password at 10:02. Services get that password first, since they are locked out. But it is older than
the request, so the request stays open until the next generation.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from bridge.decide.context import Context
from bridge.decide.credentials.crashes import is_stalled_by_crashes, why_crashes_call_for_reissue
from bridge.decide.credentials.orphaned_users import is_revocation_awaiting_role_fix
from bridge.decide.credentials.shared_user import are_leases_of_one_user
from bridge.decide.credentials.stage import Generation, forced_rotation_time, generation_of
from bridge.decide.credentials.usable import (
    credential_kept_for_confirmation,
    is_rolled_back_by_operator,
    usable_generations,
)
from bridge.decide.versions.aliases import alias_state_of, needs_new_credential
from bridge.decide.versions.target import SecretTarget
from bridge.model.configuration.desired import Content
from bridge.model.configuration.window import Window, next_window_opening
from bridge.model.content.payload import fields_used
from bridge.model.stored.requests import RotationRequest
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_nanoseconds, parse_seconds, timestamp
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import IssuerDocument, KvDocument, StaticDocument
from bridge.model.versions.source import InvalidatedBy, Source

MAX_ISSUE_TO_MIRROR_DELAY = 60.0
"""Upper bound for the time between issuing a credential and mirroring it, in seconds."""


@dataclass(frozen=True, slots=True)
class RotationSchedule:
    """When and why a secret's next credential is to be issued.

    Attributes:
        at: When the next credential is due, in seconds since the epoch; None if it is not
            scheduled.
        open: Whether the previous rotation is unfinished, so that the next one must wait.
        forced_at: The time from which the credential in use is so close to its expiry that the next
            one waits neither for a rollout window nor for an unfinished rotation.
        why: Why the next credential is due, as text for operators.
        by_expiry: Whether it is due because the credential in use nears its maximum expiry.
    """

    at: float | None
    open: bool
    forced_at: float | None
    why: str
    by_expiry: bool = False

    def is_due(self, now: float) -> bool:
        """Return whether the next credential is due, even if it still has to wait.

        It may have to wait for a rollout window, or for the previous rotation to finish.
        """
        return self.at is not None and self.at <= now

    def delayed_by_windows_until(self, windows: Sequence[Window], now: float) -> float | None:
        """Return until when ``rollout.windows`` delays the next generation; None if it does not.

        The delay ends when the next window opens. It ends earlier if the credential in use is about
        to expire (``forced_at``).
        """
        opening = next_window_opening(windows, now)
        if opening is None or self.forced_at is None:
            return opening
        return min(opening, max(self.forced_at, now))


def rotation_schedule_of(
    target: SecretTarget, generations: Sequence[Generation], context: Context
) -> RotationSchedule:
    """Return when a secret's next credential is due, leaving an operator's `rotate` aside.

    It is normally due at the earliest of these times:

    1. When the credential in use has only the share ``rotate_before`` of its maximum lifetime left.
       This applies only if a new credential would last longer.
    2. When the credential in use reaches the age of ``rotate_every``.
    3. At once, after a write to the ``rotate_on`` path.
    4. At once, if the credential in use is outdated, has a former CA chain, or seems to make tasks
       crash.

    After an operator's rollback, none of these times applies. A new credential is then issued only
    shortly before the one in use expires (``forced_at``).

    If the secret's alias needs a value that the bridge can no longer get, a new credential is due
    at once, even after a rollback.
    """
    if target.secret.aliases:
        aliases = alias_state_of(target, context)
        if needs_new_credential(aliases, target, context.swarm):
            # The former generation cannot be revoked first, since the alias still holds it.
            forced_at = (
                context.now
                if aliases.urgent
                else _schedule_ignoring_aliases(target, generations, context).forced_at
            )
            why = f"its alias can only be made from a new credential: {aliases.lacking}"
            return RotationSchedule(at=context.now, open=False, forced_at=forced_at, why=why)
    return _schedule_ignoring_aliases(target, generations, context)


def _schedule_ignoring_aliases(
    target: SecretTarget, generations: Sequence[Generation], context: Context
) -> RotationSchedule:
    rules = target.secret.lease
    usable = usable_generations(generations)
    is_open = bool(usable) and _is_rotation_unfinished(usable, target, context)
    if not usable or usable[0].lease is None:
        return RotationSchedule(None, is_open, None, "")
    newest, started = usable[0], usable[0].lease.started
    reasons: list[tuple[float, str]] = []
    forced_at, expiry_reason = None, ""
    idle_role_rotation = idle_role_rotation_of(newest, context)
    if newest.max_expiry is not None and not (
        newest.final or (idle_role_rotation and idle_role_rotation.futile)
    ):
        lead_time = rules.rotate_before * (newest.max_expiry - started)
        expiry_reason = f"it expires at {timestamp(newest.max_expiry)}"
        reasons.append((newest.max_expiry - lead_time, expiry_reason))
        forced_at = forced_rotation_time(newest, context.rollout.timeout)
    if rules.rotate_every is not None:
        why = f"`lease.rotate_every`, counted from {timestamp(started)}"
        reasons.append((started + rules.rotate_every, why))
    if newest.outdated:
        reasons.append((context.now, newest.outdated))
    elif has_outdated_ca_chain(newest.stored, target.secret.content, context):
        reasons.append((context.now, "the chain of its issuer has changed"))
    if suspicion := why_crashes_call_for_reissue(newest.stored, context):
        reasons.append((context.now, suspicion))
    request = pending_rotate_on_request(target, newest.stored, context.vault)
    if request:
        reasons.append((context.now, f"a write to {request.path} requested it"))
    if is_rolled_back_by_operator(generations[0].stored):
        reasons = []
    at, why = min(reasons, default=(None, expiry_reason))
    return RotationSchedule(at, is_open, forced_at, why, by_expiry=why == expiry_reason)


def pending_rotate_on_request(
    target: SecretTarget, newest: SecretVersion, vault: VaultView
) -> RotationRequest | None:
    """Return the request for a new credential that a write to the ``rotate_on`` path has made.

    The result is None if there is no such write, or if the newest credential was issued for that
    write or after it.
    """
    path = target.secret.lease.rotate_on
    document = vault.paths.get(path) if path else None
    if path is None or not isinstance(document, KvDocument):
        return None
    return unanswered_rotation_request(path, document, newest)


def unanswered_rotation_request(
    path: Source, document: KvDocument, newest: SecretVersion
) -> RotationRequest | None:
    """Return the latest write to a ``rotate_on`` path, if it still calls for a new credential.

    The result is None if the credential of the version ``newest`` was issued for that write, or
    after it.
    """
    if document.current not in document.versions:
        return None
    kv_version = document.versions[document.current]
    answered = newest.requested is not None and newest.requested.created == kv_version.created
    written_at = parse_nanoseconds(kv_version.created) / 1e9
    if answered or written_at <= _time_after_which_rotate_on_writes_count(newest):
        return None
    return RotationRequest(str(path), document.current, kv_version.created, kv_version.created_by)


def _time_after_which_rotate_on_writes_count(version: SecretVersion) -> float:
    """Return the time after which a write to ``rotate_on`` asks to replace this version.

    That is normally the time at which Vault made the credential, on Vault's clock.

    A static role's password may be much older than its Docker secret, so two more rules apply:

    - The version's label ``REQUESTS_AFTER`` has the time of the last write that needs no further
      rotation. Only later writes count.
    - If that label is missing and the password is much older than the Docker secret, only writes
      after the creation of the Docker secret count.
    """
    created = parse_nanoseconds(version.identity.created) / 1e9
    if version.identity.source.invalidation != InvalidatedBy.ROTATION:
        return created  # it is issued when it is mirrored; the engine's clock may differ
    if version.leased and version.leased.requests_after:
        with suppress(ValueError):
            return max(created, parse_nanoseconds(version.leased.requests_after) / 1e9)
    return version.created if version.created - created > MAX_ISSUE_TO_MIRROR_DELAY else created


def _is_used_only_by_jobs(version: SecretVersion, swarm: SwarmView) -> bool:
    users = swarm.services_by_secret.get(version.id, ())
    jobs = (
        service.update_would_rerun and not version.is_rolling_to(service.id) for service in users
    )
    return bool(users) and all(jobs) and version.id not in swarm.rollback_target_ids


def _former_versions_that_delay_next_rotation(
    former: Sequence[SecretVersion], usable: Sequence[Generation], context: Context
) -> list[SecretVersion]:
    """Return the former generations that services must leave before the next rotation may start."""
    swarm, newest = context.swarm, usable[0].stored
    kept = credential_kept_for_confirmation([g.stored for g in usable], swarm)
    # Jobs are never updated and prove nothing, so nothing waits for them.
    awaited = [v for v in former if v != kept and not _is_used_only_by_jobs(v, swarm)]
    # Once the other services have moved on, they do not wait for one that no node takes (I8).
    if awaited and (
        newest.is_rollout_complete or is_stalled_by_crashes(newest, (), swarm, context.now)
    ):
        return [
            version
            for version in awaited
            if version.id not in swarm.secret_ids_of_unschedulable_services
        ]
    return awaited


def _service_has_other_invalid_credential(version: SecretVersion, context: Context) -> bool:
    """Return whether a service that uses this version also has an invalid credential besides it."""
    swarm = context.swarm
    for service in swarm.services_by_secret.get(version.id, ()):
        for other in swarm.versions_among(service.secret_ids - {version.id}):
            is_own_credential = other.instance == context.instance and other.leased
            if is_own_credential and generation_of(other, context).is_withheld:
                return True
    return False


def _is_kept_for_operator(version: SecretVersion, newest: SecretVersion, context: Context) -> bool:
    """Return whether a former credential stays until somebody corrects its role or connection."""
    awaits_fix = is_revocation_awaiting_role_fix(version, context)
    return awaits_fix or are_leases_of_one_user(version, newest)


def _is_rotation_unfinished(
    usable: Sequence[Generation], target: SecretTarget, context: Context
) -> bool:
    """Return whether the rotation to the newest credential is unfinished, so the next must wait.

    A rotation normally finishes when the newest credential is good and the former ones are retired.
    """
    swarm, newest = context.swarm, usable[0].stored
    former = [g.stored for g in usable[1:] if not _is_kept_for_operator(g.stored, newest, context)]
    has_third_user = newest.identity.source.invalidation != InvalidatedBy.ROTATION
    # A static pair must wait for every service: it has no third user.
    if has_third_user:
        former = _former_versions_that_delay_next_rotation(former, usable, context)
    # The newest generation has yet to prove itself.
    if not newest.is_rollout_complete:
        # Services that crash after their bake may go on until the next generation comes, so they
        # must not delay it. They only keep the former generation from being revoked.
        if is_stalled_by_crashes(newest, former, swarm, context.now):
            # A static pair would quarantine this password, but another secret may be at fault.
            return not has_third_user and _service_has_other_invalid_credential(newest, context)
        # Services without tasks prove nothing, and may stay so for ever: the rotation then finishes
        # when the former generation is retired.
        proving = bool(target.secret.services) and not swarm.is_used_only_at_zero_tasks(newest.id)
        return bool(former) or (proving and not _is_used_only_by_jobs(newest, swarm))
    # A service that fails on a good generation stays on the former one. That must not keep the
    # other services from the next.
    if newest.quarantined:
        return False
    # Nor must tasks on nodes that are down: they may be down for a long time.
    if has_third_user:
        former = [version for version in former if not swarm.is_only_on_down_nodes(version.id)]
    return bool(former)


SCHEDULE_TOLERANCE = 30.0
"""Seconds within which two scheduled times count as equal: schedules are in minutes."""


@dataclass(frozen=True, slots=True)
class IdleRoleRotation:
    """Vault's own scheduled rotation of the static role that services are not using.

    Services alternate between two static roles, and the one not in use is the idle role. Say that
    they use role A, whose password expires at noon, and that Vault rotates role B at 11:00. If they
    move to B at 10:00, their new password expires even sooner than the old one.

    The bridge cannot postpone Vault's rotation. Rotating a role restarts its ``rotation_period``,
    but does not move its ``rotation_schedule``.

    Attributes:
        at: The time of Vault's rotation, seconds since the epoch.
        futile: Whether both roles have a schedule, so that moving services to the idle role before
            ``at`` gains no time.
        imminent: Whether ``at`` is so near that services which move to the idle role now might not
            leave it again in time.
        collides: Whether Vault rotates both roles at once, so that services lose their password
            whichever role they use.
    """

    role: str
    at: float
    futile: bool
    imminent: bool
    collides: bool


def idle_role_rotation_of(generation: Generation, context: Context) -> IdleRoleRotation | None:
    """Return Vault's scheduled rotation of the static role that this generation does not use.

    Services alternate between two static roles. The result is None unless Vault rotates the other
    one no later than this generation's password expires.
    """
    document = context.vault.paths.get(generation.stored.identity.source)
    leased = generation.stored.leased
    if not (isinstance(document, StaticDocument) and leased and generation.max_expiry):
        return None
    for name, role in document.roles.items():
        at = role.scheduled
        if (
            name != leased.role
            and at is not None
            and at < generation.max_expiry + SCHEDULE_TOLERANCE
        ):
            futile = document.roles[leased.role].scheduled is not None
            collides = futile and at > generation.max_expiry - SCHEDULE_TOLERANCE
            imminent = not collides and at < context.now + 2 * context.rollout.timeout
            return IdleRoleRotation(name, at, futile, imminent, collides)
    return None


def has_outdated_ca_chain(version: SecretVersion, content: Content, context: Context) -> bool:
    """Return whether a certificate's Docker secret holds a CA chain that has changed in Vault."""
    source, leased = version.identity.source, version.leased
    issuer = context.vault.paths.get(source)
    if not (isinstance(issuer, IssuerDocument) and issuer.chain and leased):
        return False
    if leased.chain:
        has_changed = leased.chain != issuer.chain
    else:
        # Earlier releases recorded no chain. A CA that was signed later cannot be in the file.
        has_changed = issuer.chain_signed > parse_seconds(version.identity.created)
    if not has_changed:
        return False
    mirrored_at = context.memory.event_time(version.id, version.created, context.now)
    if context.vault.queried_at(source) <= mirrored_at:
        return False  # the read is older than the certificate, and so may be its chain
    fields = fields_used(content)
    return fields is None or "ca_chain" in fields
