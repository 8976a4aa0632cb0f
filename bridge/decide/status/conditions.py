"""Builds a secret's condition, once, from its leading finding and the facts beside it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from bridge.decide.context import Context
from bridge.decide.credentials.expiry import leases_of_removed_entry
from bridge.decide.status.advice_facts import (
    NO_ADVICE,
    advice_facts,
    own_steps,
    unrevoked_credentials,
)
from bridge.decide.status.causes import cause_of, explained, shown_deadline
from bridge.decide.status.findings import Findings
from bridge.decide.status.hand_made import uses_of
from bridge.decide.status.lost_tasks import reason_and_message, tasks_left_behind
from bridge.decide.status.plain_messages import with_plain_message
from bridge.decide.status.services import service_condition
from bridge.decide.status.subject import Subject
from bridge.decide.versions.overdue import oldest_running, running_content_created
from bridge.decide.versions.target import Target
from bridge.decide.versions.use import needed_values
from bridge.model.cycle.actions import MintGeneration
from bridge.model.cycle.conditions import Condition, HandMadeUse, ServiceCondition
from bridge.model.cycle.findings import leading, outranked
from bridge.model.cycle.rollout import RolloutStatus
from bridge.model.reasons import Reason
from bridge.model.stored.history import VersionHistory
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.engine_phrases import in_plain_words
from bridge.model.versions.names import rotation_of
from bridge.model.versions.source import ONE_LIFE, Identity
from bridge.model.versions.version_name import VersionName


def build_condition(
    subject: Subject, findings: Findings, rollouts: Mapping[str, RolloutStatus], context: Context
) -> Condition:
    """Return a secret's condition; ``rollouts`` has the status of each service, by name."""
    name, target = subject.name, subject.target
    swarm = context.swarm
    shown = findings.shown
    stored = swarm.mirrors_of(context.instance, name)
    lost_tasks = tasks_left_behind(name, (user.name for user in subject.users), context)
    services = tuple(
        service_condition(
            user, stored, swarm, status=rollouts.get(user.name), lost_tasks=lost_tasks
        )
        for user in findings.users
    )
    reason, message = reason_and_message(shown, lost_tasks, swarm)
    message = explained(message, subject, shown)

    versions = target.own if target else context.unmapped.get(name, ())
    running = oldest_running(versions, context.world)
    unused = _unused_versions(target, findings, context) if target else []
    unused_numbers = _unused_numbers(unused, versions)
    advice = NO_ADVICE if _is_quiet(subject, reason, services) else advice_facts(subject, swarm)
    return Condition(
        name=name,
        state=shown.state,
        reason=reason,
        message=in_plain_words(message) if message else "",
        cause=cause_of(subject, findings, context),
        outranked=tuple(map(with_plain_message, outranked(findings.of_secret, shown))),
        services=services,
        kind=target.secret.kind if target else "",
        vault_version=subject.vault_version,
        running_version=running.version if running else None,
        versions=_numbers(versions, target),
        unused=unused_numbers,
        running_name=_running_name(running, versions, context),
        version_names=_version_names(versions),
        unused_names=_unused_names(unused, unused_numbers),
        has_files=bool(versions and versions[0].file),
        hand_made=_hand_made_uses(subject, versions, context) if context.hand_made else (),
        rotation=_rotation_name(target, context.instance) if target else "",
        created=_content_created(versions, target, context),
        changed=last_change(services, stored),
        overdue_at=subject.age.overdue_at if subject.age else None,
        overdue=subject.is_overdue,
        leases=subject.leases
        if target
        else leases_of_removed_entry(subject.leases, subject.deadlines),
        lost=subject.is_locked_out(),
        deadline=shown_deadline(subject, context),
        unrevoked=tuple(unrevoked_credentials(subject.holds, swarm)),
        pause=advice.pause,
        held_by=advice.held_by,
        futile=advice.futile,
        configured=advice.configured,
        own_steps=own_steps(subject, services, context),
    )


def _hand_made_uses(
    subject: Subject, versions: Sequence[SecretVersion], context: Context
) -> tuple[HandMadeUse, ...]:
    if subject.target:
        source = subject.target.secret.source
    elif versions:
        source = versions[0].identity.source
    else:
        return ()
    hand_made = context.hand_made_of(source)
    if source.leased:
        # Each secret of a role has credentials of its own.
        hand_made = tuple(each for each in hand_made if each.secret == subject.name)
    return uses_of(hand_made, context.swarm)


def _is_quiet(subject: Subject, reason: Reason, services: Iterable[ServiceCondition]) -> bool:
    """Return whether a secret needs no advice. Most do not, and its facts would cost each time."""
    reasons = {reason, *(service.reason for service in services)}
    return reasons == {Reason.UP_TO_DATE} and not (subject.is_overdue or subject.leases)


def last_change(
    services: Iterable[ServiceCondition], versions: Iterable[SecretVersion]
) -> float | None:
    """Return when the bridge last recorded a version, a rollout's start or end, or a mark."""
    changes = [service.changed for service in services if service.changed is not None]
    changes += [VersionHistory(version).changed for version in versions]
    return max(changes, default=None)


def _numbers(versions: Sequence[SecretVersion], target: Target | None) -> tuple[int, ...]:
    """Return the numbers of the versions, the oldest first. Only a target has them in order."""
    numbers = [version.identity.version for version in reversed(versions)]
    return tuple(dict.fromkeys(numbers) if target else sorted(numbers))


def _content_created(
    versions: Sequence[SecretVersion], target: Target | None, context: Context
) -> float | None:
    if target is None:
        return running_content_created(versions, context.world)
    return running_content_created(versions, context.world, target.secret.ageless_files)


def _unused_versions(target: Target, findings: Findings, context: Context) -> list[SecretVersion]:
    """Return the versions whose value may be revoked, the oldest first.

    A mark counts only if this cycle's observation confirms it: withdrawing it takes a cycle.
    """
    reasons = (leading(user.findings).reason for user in findings.users)
    if findings.has_failure or Reason.SERVICE_UNHEALTHY in reasons:
        return []  # the version before may be the rollback target
    if not any(version.unused for version in target.own[1:]):
        return []
    newest, *older = target.own
    hand_made = context.has_hand_made(target.secret.source)
    needed_ids = needed_values(newest, older, context.swarm, context.now, has_hand_made=hand_made)
    return [v for v in reversed(older) if v.unused and v.id not in needed_ids]


def _unused_numbers(
    unused: Sequence[SecretVersion], versions: Sequence[SecretVersion]
) -> tuple[int, ...]:
    if not unused:
        return ()
    # A path that was deleted counts from 1 again, so one number may stand for several versions.
    unused_ids = {version.id for version in unused}
    needed = {version.identity.version for version in versions if version.id not in unused_ids}
    numbers = dict.fromkeys(version.identity.version for version in unused)
    return tuple(number for number in numbers if number not in needed)


def _version_names(versions: Sequence[SecretVersion]) -> tuple[VersionName, ...]:
    if not any(version.name.docker_name for version in versions):
        return ()  # the usual case, in which a tuple for each secret would only cost memory
    return tuple(version.name for version in reversed(versions))


def _unused_names(
    unused: Sequence[SecretVersion], numbers: Sequence[int]
) -> tuple[VersionName, ...]:
    # While one hand-made value is needed, another may be a duplicate of it that no label links.
    return tuple(version.name for version in unused if version.identity.version in numbers)


def _running_name(
    running: Identity | None, versions: Sequence[SecretVersion], context: Context
) -> VersionName | None:
    for version in reversed(versions):
        if version.id in context.swarm.live_ids and version.identity == running:
            return version.name
    return None


def _rotation_name(target: Target, instance: str) -> str:
    """Return the name of the rotation to the newest version; empty if none is known."""
    identity = _newest_identity(target)
    if identity is None:
        return ""
    if target.mirrors and target.mirrors[0].identity == identity:
        return target.mirrors[0].rotation  # the same name, cached between cycles
    return rotation_of(instance, target.secret.name, identity)


def _newest_identity(target: Target) -> Identity | None:
    if isinstance(target.create, MintGeneration):
        return Identity(target.create.source, ONE_LIFE, target.create.version, ONE_LIFE)
    identities = [version.identity for version in target.mirrors[:1]]
    if target.current and target.current not in identities:
        identities.append(target.current)
    return max(identities, default=None)
