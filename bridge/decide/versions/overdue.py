"""Say when a secret is overdue for rotation: by ``max_age``, or because a certificate in KV ends.

The versions that live tasks hold count; if no task holds any, the newest mirrored version does. A
newer value in Vault does not help while tasks hold the former one. Being overdue starts or delays
no rollout and no revocation.

A certificate's end is an outage and no policy, so neither ``max_age: never`` nor ``rotates: false``
exempts it. It counts only while a service has the secret: a tree may be full of former sites. Once
it has passed, the secret is `Held` until somebody writes a new one, which is rolled out as usual.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from operator import attrgetter

from bridge.decide.versions.content_age import content_dates_by_version, version_with_oldest_content
from bridge.decide.versions.target import SecretTarget
from bridge.model.advice.step import Setting, Step, Steps, Wait
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.content_dates import ContentDates
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import duration_text, parse_seconds, timestamp

_LONGEST_NOTICE = 30 * 86400.0
_SHARE_OF_NOTICE = 0.25
"""Of a certificate's time since it was written. ACME clients renew when a third is left."""


@dataclass(frozen=True, slots=True)
class RotationDeadline:
    """When the value that a secret's tasks use must be replaced.

    Attributes:
        overdue_at: The time from which the secret is overdue for rotation, seconds since the epoch.
        notice: The notice to report; None if the secret is not overdue yet.
        certificate_expires: When the first of the KV certificates in use ends; None without any.
    """

    overdue_at: float
    notice: Hold | None
    certificate_expires: float | None = None


def holds_for_ended_certificates(limits: Iterable[RotationDeadline], now: float) -> Iterator[Hold]:
    """Yield the notice of each secret whose certificate in use has ended, to be a hold too."""
    for limit in limits:
        if limit.notice and limit.certificate_expires and limit.certificate_expires <= now:
            yield limit.notice


def rotation_deadline_of(target: SecretTarget, world: World, now: float) -> RotationDeadline | None:
    """Return None for a secret that has neither ``max_age`` nor a certificate, or no version."""
    secret, versions = target.secret, target.all_versions
    if secret.max_age is None and not any(version.keys for version in versions):
        return None
    dates = content_dates_by_version(versions, world, secret.never_rotated_files)
    oldest = version_with_oldest_content(versions, dates, world) or target.newest_usable
    if oldest is None:
        return None
    live, in_specs = world.swarm.secret_ids_of_live_tasks, world.swarm.services_by_secret
    used = [version for version in versions if version.id in live]
    if not used and any(version.id in in_specs for version in versions):
        used = [oldest]  # the next task needs it, as that of a job
    # An outage outranks a rule, so a certificate's notice comes first.
    limits = sorted(
        (limit for version in used for limit in _certificate_limits(target, version, dates, now)),
        key=attrgetter("certificate_expires"),
    )
    if secret.max_age is not None:
        limits.append(_max_age_limit(target, oldest, dates, secret.max_age, now))
    return _earliest(limits) if limits else None


def _earliest(limits: Sequence[RotationDeadline]) -> RotationDeadline:
    return RotationDeadline(
        min(limit.overdue_at for limit in limits),
        next((limit.notice for limit in limits if limit.notice), None),
        min(filter(None, (limit.certificate_expires for limit in limits)), default=None),
    )


def _certificate_limits(
    target: SecretTarget, version: SecretVersion, dates: Mapping[str, ContentDates], now: float
) -> Iterator[RotationDeadline]:
    """Leave out one that had expired when it was mirrored: that was approved, or warned of."""
    for file, keys in (version.keys or {}).items():
        if keys.expires is None or keys.expires <= version.created:
            continue
        written = parse_seconds(dates[version.id].files.get(file, version.identity.created))
        due = keys.expires - min(_LONGEST_NOTICE, (keys.expires - written) * _SHARE_OF_NOTICE)
        verb = "expires" if keys.expires > now else "expired"
        message = f"the certificate in {version.name} {verb} at {timestamp(keys.expires)}"
        notice = _notice(target, message, _advice_for_certificate(target, version))
        yield RotationDeadline(due, notice if due <= now else None, keys.expires)


def _max_age_limit(
    target: SecretTarget,
    used: SecretVersion,
    dates: Mapping[str, ContentDates],
    max_age: float,
    now: float,
) -> RotationDeadline:
    content = dates[used.id]
    due = parse_seconds(content.created) + max_age
    if due > now:
        return RotationDeadline(due, None)
    created = timestamp(parse_seconds(content.created))
    subject = str(used.name)
    if content.is_older_than(used.identity.created):
        subject = f"the {content.oldest_part or 'content'} of {subject}"
    message = (
        f"{subject} in use dates from {created}, older than `max_age: {duration_text(max_age)}`"
    )
    steps = _advice_for_overdue_secret(target, used, dates, now - max_age)
    return RotationDeadline(due, _notice(target, message, steps))


def _notice(target: SecretTarget, message: str, steps: Steps) -> Hold:
    return Hold(secret=target.secret.name, reason=Reason.OVERDUE, message=message, steps=steps)


def _advice_for_certificate(target: SecretTarget, used: SecretVersion) -> Steps:
    if (target.vault_version or 0) > used.identity.version:
        return (Step(f"wait until every task has v{target.vault_version}", Wait()),)
    return USUAL_STEPS[Reason.OVERDUE]


def _advice_for_overdue_secret(
    target: SecretTarget, used: SecretVersion, dates: Mapping[str, ContentDates], too_old: float
) -> Steps:
    """Return advice for an operator whose secret has a value older than ``max_age``.

    Args:
        too_old: The time ``max_age`` ago. A value that was written then or earlier is overdue.
    """
    current = next((v for v in target.versions if v.identity == target.current), used)
    content = dates[current.id]
    repeated = content.is_older_than(current.identity.created)
    newer = target.vault_version is not None and target.vault_version > used.identity.version
    is_current = current.identity.version == target.vault_version
    no_help = is_current and repeated and parse_seconds(content.created) <= too_old
    if newer and not no_help:
        awaited = current.name if is_current else f"v{target.vault_version}"
        return (Step(f"wait until every task has {awaited}", Wait()),)
    steps = USUAL_STEPS[Reason.OVERDUE]
    if content.field:
        when = "nobody rotates it"
        return (*steps, Step(f"take the field {content.field} out of this secret", when=when))
    if repeated and content.oldest and not target.secret.leased:
        when = "nobody rotates it"
        exempt = Step(f"exempt the file {content.oldest}", Setting("rotates", "false"), when=when)
        return (*steps, exempt)
    return steps
