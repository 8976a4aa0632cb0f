"""Report secrets whose content in use is older than ``max_age``.

``content_age`` dates the content of each version. The oldest content that a live task holds counts;
if no task holds any, that of the newest mirrored version. A newer value in Vault does not help
while tasks hold the former one. Being overdue causes no hold, rollout or revocation.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from bridge.decide.versions.content_age import content_dates_by_version
from bridge.decide.versions.target import SecretTarget
from bridge.model.advice.step import (
    Setting,
    Step,
    Steps,
    Wait,
)
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.content_dates import ContentDates
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import duration_text, parse_nanoseconds, parse_seconds, timestamp
from bridge.model.versions.source import Identity


@dataclass(frozen=True, slots=True)
class MaxAgeDeadline:
    """The time at which the value that a secret's tasks use becomes older than ``max_age``.

    Attributes:
        overdue_at: The time from which the secret is overdue for rotation, seconds since the epoch.
        notice: The notice to report; None if the secret is not overdue yet.
    """

    overdue_at: float
    notice: Hold | None


def max_age_deadline_of(target: SecretTarget, world: World, now: float) -> MaxAgeDeadline | None:
    """Return a secret's ``max_age`` deadline; None if it has no limit, or no version."""
    limit = target.secret.max_age
    if limit is None:
        return None
    dates = content_dates_by_version(target.all_versions, world, target.secret.never_rotated_files)
    used = _version_with_oldest_content(target.all_versions, dates, world) or target.newest_usable
    if used is None:
        return None
    content = dates[used.id]
    overdue_at = parse_seconds(content.created) + limit
    if overdue_at > now:
        return MaxAgeDeadline(overdue_at, None)
    created = timestamp(parse_seconds(content.created))
    subject = str(used.name)
    if content.is_older_than(used.identity.created):
        subject = f"the {content.oldest_part or 'content'} of {subject}"
    message = f"{subject} in use dates from {created}, older than `max_age: {duration_text(limit)}`"
    steps = _advice_for_overdue_secret(target, used, dates, now - limit)
    notice = Hold(secret=target.secret.name, reason=Reason.OVERDUE, message=message, steps=steps)
    return MaxAgeDeadline(overdue_at, notice)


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


def oldest_running_content_date(
    versions: Sequence[SecretVersion], world: World, ageless: Collection[str] | None = None
) -> float | None:
    """Return the oldest content date among the versions that running or starting tasks have.

    The result is None until some task with one of the versions is actually running.
    """
    if not _has_running_task(versions, world):
        return None
    dates = content_dates_by_version(versions, world, ageless)
    used = _version_with_oldest_content(versions, dates, world)
    return parse_seconds(dates[used.id].created) if used else None


def _version_with_oldest_content(
    versions: Iterable[SecretVersion], dates: Mapping[str, ContentDates], world: World
) -> SecretVersion | None:
    """Return the version with the oldest content among those that running or starting tasks have.

    This need not be the version with the lowest number: `vault kv rollback` writes old content as a
    new version.
    """
    live = (version for version in versions if version.id in world.swarm.secret_ids_of_live_tasks)
    return min(live, key=lambda v: (parse_nanoseconds(dates[v.id].created), v.order), default=None)


def oldest_running_version(versions: Sequence[SecretVersion], world: World) -> Identity | None:
    """Return the oldest version that a running or starting task has.

    The result is None until some task with a version is actually running. The engine lists new
    tasks before it starts them, and a service that is getting its first version still runs without
    the secret at that time.
    """
    if not _has_running_task(versions, world):
        return None
    live = world.swarm.secret_ids_of_live_tasks
    return min((version.identity for version in versions if version.id in live), default=None)


def _has_running_task(versions: Iterable[SecretVersion], world: World) -> bool:
    return any(version.id in world.swarm.secret_ids_of_running_tasks for version in versions)
