"""Words one secret's condition as its status document."""

import re
from collections.abc import Sequence
from dataclasses import replace

from bridge.decide.status.answer import (
    current_outcome,
    former_values_of,
    guesses_behind,
    outcomes_of,
    refusal_of_current_version,
)
from bridge.decide.status.standing import setback_of
from bridge.decide.versions.aliases import alias_removal_step, leftover_aliases
from bridge.model.cycle.conditions import Condition, Obstacle
from bridge.model.cycle.findings import failures_of
from bridge.model.cycle.world import World
from bridge.model.reasons import NOT_CONFIGURED, Reason, ReasonFamily, State
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import timestamp, timestamp_or_none
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.former_value import Answer
from bridge.model.versions.outcome import Version, VersionOutcome
from bridge.model.versions.source import Identity, InvalidatedBy, Source
from bridge.report.vault_status.advice import Advice, RequestPath, VaultUserAdviser
from bridge.report.vault_status.documents import Certificate, SecretStatus, ServiceStatus
from bridge.report.vault_status.explanation import TEST_NEW_VALUE
from bridge.report.vault_status.wording import Summary

_MAX_OBSTACLES = 5
_BLOCKED = {reason for reason in Reason if reason.family == ReasonFamily.BLOCKED}
_LEASE_ID = re.compile(r"(/creds/[^/\s]+/)[\w.-]{20,}")
_FORMER_BY_STATE = {"done": "unused", "unchanged": "unchanged", "first": "none"}


def secret_status(
    condition: Condition,
    source: Source,
    versions: Sequence[SecretVersion],
    world: World,
    inbox: RequestPath | None,
) -> SecretStatus:
    """Return a secret's status document, with its summary and the advice on what to do next."""
    current = next((v for v in versions if v.id == condition.delivery.current_id), None)
    status = _facts(condition, source, versions, current, world)

    obstacles = _obstacles_and_notes(condition)
    shown, hidden = obstacles[:_MAX_OBSTACLES], obstacles[_MAX_OBSTACLES:]
    summary = Summary(
        condition, versions, current, setback_of(current, world.swarm) if current else None
    )
    parts = [summary.headline(), *summary.warnings(status.certificates), *(o.text for o in shown)]
    parts += [f"and {len(hidden)} more"] if hidden else []

    good = _restorable_version(condition, source, versions, world.vault)
    adviser = VaultUserAdviser(condition, source if condition.kind else None, good, inbox)
    advice = adviser.advice(obstacle.steps for obstacle in shown)
    if not advice.to_do and _awaits_test(condition):
        advice = Advice(TEST_NEW_VALUE, "test the new value", (TEST_NEW_VALUE,))
    is_removed = not condition.kind and condition.reason in NOT_CONFIGURED
    if is_removed and (aliases := leftover_aliases(versions, world.swarm)):
        parts = [f"only the leftover alias {', '.join(aliases)} has this path's value"]
        advice = adviser.advice_from_steps((alias_removal_step(aliases),))
        status = replace(status, cause=Reason.ALIAS_UNMANAGED)
    return replace(
        status,
        summary="; ".join(parts),
        to_do=advice.to_do,
        next_step=advice.next_step,
        steps=advice.steps,
    )


def _awaits_test(condition: Condition) -> bool:
    outcome = current_outcome(condition)
    if not (outcome and outcome.state == "done"):
        return False
    return any(value.answer == Answer.TEST_FIRST for value in former_values_of(condition))


def _facts(
    condition: Condition,
    source: Source,
    versions: Sequence[SecretVersion],
    current: SecretVersion | None,
    world: World,
) -> SecretStatus:
    delivery = condition.delivery
    outcomes = outcomes_of(condition)
    brief = outcomes_in_brief(outcomes, current_outcome(condition), source.full_path)
    complete, failed, former = brief
    since = current.since if current else None
    return SecretStatus(
        source=source.full_path,
        rotate_on=delivery.rotate_on.full_path if delivery.rotate_on else None,
        kind=condition.kind,
        state=condition.state,
        reason=condition.reason,
        cause=condition.root_reason,
        message=_redacted_message(condition, versions),
        error=_error_of(condition, current, world),
        vault_version=condition.vault_version,
        running_version=condition.running_version,
        unused=condition.unused,
        services=tuple(
            ServiceStatus(s.name, s.version, s.state, s.reason) for s in condition.services
        ),
        rollout=delivery.rollout,
        resumes=_resume_time(condition, current),
        seen=delivery.seen,
        since=Version(since.version, since.created) if since else None,
        outcomes=outcomes,
        untouched=delivery.untouched,
        complete=complete,
        failed=failed,
        former=former,
        certificates=_valid_certificates(versions),
        created=timestamp_or_none(condition.created),
        overdue=condition.overdue,
        overdue_at=timestamp_or_none(condition.overdue_at),
        expires=timestamp_or_none(_credential_expiry(condition, world.swarm.as_of)),
        lost=condition.has_lost_credential,
        failing=condition.failing_services,
        unrevoked=tuple(credential.version for credential in condition.unrevoked),
        kept_users=tuple(user.name for user in condition.unconfirmed_users if user.has_access),
        unchecked=condition.unchecked,
        first_start_copies=condition.first_start_copies,
        vault_name=current.name.docker_name if current else None,
        running_name=condition.running_name.docker_name if condition.running_name else None,
        running_outside_vault=_running_outside_vault(condition, versions),
    )


def outcomes_in_brief(
    outcomes: Sequence[VersionOutcome], current: VersionOutcome | None, path: str
) -> tuple[Version | None, tuple[Version, ...], str]:
    """Return the document's fields ``complete``, ``failed`` and ``former``."""
    own = {Version(o.version, o.created): o for o in outcomes if o.path == path}
    states = {version: outcome.state for version, outcome in own.items()}
    return (
        next((version for version in reversed(own) if own[version].has_reached_all_tasks), None),
        tuple(version for version, state in states.items() if state == "failed"),
        _FORMER_BY_STATE.get(current.state if current else "", "in use"),
    )


def _obstacles_and_notes(condition: Condition) -> list[Obstacle]:
    jobs = (service.evidence.job_note for service in condition.services)
    return [*condition.delivery.obstacles, *guesses_behind(condition), *filter(None, jobs)]


def _error_of(condition: Condition, current: SecretVersion | None, world: World) -> str:
    """Return why the current version has failed, unless a service has yet to recover from that."""
    failed_on = (s for s in condition.services if s.reason == Reason.ROLL_FAILED)
    is_down = any(service.tasks and service.tasks[0] < service.tasks[1] for service in failed_on)
    if current and current.failed_service_ids and not is_down:
        return failures_of(current, world.swarm)[0].quoted
    return ""


def _valid_certificates(versions: Sequence[SecretVersion]) -> tuple[Certificate, ...]:
    """Return the certificates that clients still accept, whether or not a task has them."""
    return tuple(
        Certificate(
            v.identity.version, leased.serial, leased.expires, leased.is_retiring_or_invalid
        )
        for v in versions
        if (leased := v.leased) and leased.serial and not leased.gone_at
    )


def _running_outside_vault(condition: Condition, versions: Sequence[SecretVersion]) -> str | None:
    ids = set(condition.delivery.in_tasks).intersection(condition.delivery.outside_vault)
    running = (v for v in reversed(versions) if v.identity.version == condition.running_version)
    return next((version.docker_name for version in running if version.id in ids), None)


def _resume_time(condition: Condition, current: SecretVersion | None) -> str | None:
    holds, temporary = condition.delivery.holds, {Reason.WINDOW_CLOSED}
    if current and not current.blocked:
        temporary |= _BLOCKED  # the backoff of an earlier version, which this one may cure
    times = [hold.until for hold in holds if hold.until and hold.reason in temporary]
    return timestamp(min(times)) if times and len(times) == len(holds) else None


def _redacted_message(condition: Condition, versions: Sequence[SecretVersion]) -> str:
    """Return the message without lease ids and accessors, which Vault's errors may quote."""
    message = condition.message
    if condition.state == State.ROLLING and (
        hold := refusal_of_current_version(condition.delivery)
    ):
        message = hold.message  # the progress is that of an earlier version
    message = _LEASE_ID.sub(r"\1...", message)
    for leased in filter(None, (version.leased for version in versions)):
        for hidden in filter(None, (leased.lease, leased.accessor)):
            message = message.replace(hidden, "...")
    return message


def _restorable_version(
    condition: Condition, source: Source, versions: Sequence[SecretVersion], vault: VaultView
) -> int | None:
    """Return the number of a version that ``vault kv rollback`` could restore; None if none.

    It is a good version that is readable in Vault and still in use, so its value is unlikely to be
    revoked. It must be the one before the current: the command restores all fields of the path, so
    it would undo each write in between.
    """
    document = vault.result_for(source)
    if condition.state == State.SYNCED or not isinstance(document, KvDocument):
        return None
    readable = source.versions(document, vault.as_of)
    sound = (v for v in versions if v.confirmed and not (v.quarantined or v.declared_unused_at))
    good = (version.identity for version in sound if version.id in condition.delivery.in_use)
    previous = next((write for write in readable if write.version == document.current - 1), None)
    if previous and any(_has_value_of(previous, version, condition) for version in good):
        return previous.version
    return None


def _has_value_of(write: Identity, mirrored: Identity, condition: Condition) -> bool:
    """A field of ``files: all`` has no version for the writes that left it alone."""
    between = set(range(mirrored.version + 1, write.version + 1))
    is_earlier = mirrored.path_created == write.path_created and bool(between)
    return write == mirrored or (is_earlier and between.issubset(condition.delivery.untouched))


def _credential_expiry(condition: Condition, now: float) -> float | None:
    """Return when the credential in use expires even if it is renewed; None if that is unknown."""
    lease = condition.running_lease
    if lease is None:
        return condition.certificate_expires
    if condition.has_lost_credential and (lease.max_expiry or now) > now:
        return None  # it has stopped working early, at an unknown time
    if lease.invalidated_by == InvalidatedBy.EXPIRY:
        return lease.max_expiry or lease.lease_expires_at
    # Round down: each lookup gives a slightly different time, which would cause a write to Vault.
    return lease.max_expiry and lease.max_expiry // 60 * 60
