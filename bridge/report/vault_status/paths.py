"""Joins the statuses of the fields of ``files: all`` into one document for their path.

Say that write 2 has mistyped `MAIL_TOKEN`, and write 3 has replaced `STRIPE_KEY`. The path is then
`Degraded`, as its worst field is. But a write's outcome is that of the fields which it has changed:
write 2 has failed, and write 3 is done.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from bridge.model.cycle.joined_outcome import joined_outcome
from bridge.model.reasons import NOT_CONFIGURED, Reason, State
from bridge.model.swarm.view import group_by_key
from bridge.model.versions.outcome import Version, VersionOutcome
from bridge.report.vault_status.documents import SecretStatus
from bridge.report.vault_status.field_changes import unfinished_bystanders
from bridge.report.vault_status.secret import outcomes_in_brief

_STATES = (State.DEGRADED, State.HELD, State.ROLLING, State.SYNCED)
_ROLLOUTS = ("held", "in progress", "idle")
"""Both have the worst first."""

_MAX_FIELDS_IN_SUMMARY = 3


def joined_status(by_secret: Mapping[str, SecretStatus]) -> SecretStatus:
    """Return the status of a path, given that of each of its fields' secrets."""
    # A field that has left the path, and that nothing uses, is no part of it.
    followed = {n: s for n, s in by_secret.items() if s.reason not in NOT_CONFIGURED or s.services}
    ranked = dict(sorted((followed or by_secret).items(), key=lambda item: _rank(item[1])))
    by_wholeness = group_by_key(_joined_outcomes(ranked))
    outcomes, partial = by_wholeness.get(True, ()), by_wholeness.get(False, ())
    joined = _with_services_and_ages(list(ranked.values()))
    joined = replace(joined, outcomes=outcomes, partial=partial)
    complete, failed, former = outcomes_in_brief(outcomes, joined.current_outcome, joined.source)
    joined = replace(joined, complete=complete, failed=failed, former=former)
    return _with_words_of(ranked, _with_versions(joined, list(ranked.values())))


def _with_services_and_ages(statuses: Sequence[SecretStatus]) -> SecretStatus:
    """Return the first status, which is the worst, with what the others add to it."""
    worst = statuses[0]
    services = (service for status in reversed(statuses) for service in status.services)
    return replace(
        worst,
        services=tuple({service.name: service for service in services}.values()),
        rollout=min((status.rollout for status in statuses), key=_ROLLOUTS.index),
        failing=tuple(sorted({name for status in statuses for name in status.failing})),
        created=_earliest(s.created for s in statuses if s.overdue_at) or worst.created,
        overdue=any(status.overdue for status in statuses) or worst.overdue,
        overdue_at=_earliest(status.overdue_at for status in statuses),
        expires=_earliest(status.expires for status in statuses),
    )


def _with_versions(joined: SecretStatus, statuses: Sequence[SecretStatus]) -> SecretStatus:
    latest = max(statuses, key=lambda status: status.vault_version or 0)
    origins = filter(None, (status.since for status in statuses))
    return replace(
        joined,
        vault_version=joined.seen.version if joined.seen else latest.vault_version,
        running_version=_running_version(statuses, joined.seen),
        vault_name=None,
        since=max(origins, key=lambda origin: origin.version, default=None),
        unused=tuple(sorted({number for status in statuses for number in status.unused})),
        untouched=tuple(n for n in joined.untouched if all(n in s.untouched for s in statuses)),
    )


def _rank(status: SecretStatus) -> tuple[object, ...]:
    """Return a sort key that puts the worst field first, and then the one written last."""
    is_calm = status.reason == Reason.UP_TO_DATE and not status.to_do
    order = _STATES.index(State(status.state)), _ROLLOUTS.index(status.rollout)
    return *order, is_calm, -(status.vault_version or 0)


def _with_words_of(ranked: Mapping[str, SecretStatus], joined: SecretStatus) -> SecretStatus:
    """Return the status with the texts of the fields that need attention, or were written last."""
    number = joined.vault_version
    told = {
        name: status
        for name, status in ranked.items()
        if status.state != State.SYNCED or status.to_do or number not in status.untouched
    }
    # The cause of the current write's failure must not be that of an earlier one.
    of_write = next((s for s in told.values() if number not in s.untouched), joined)
    steps = dict.fromkeys(step for s in told.values() for step in s.steps or [s.to_do] if step)
    to_do = "; ".join(dict.fromkeys(s.to_do for s in told.values() if s.to_do))
    error = of_write.error or joined.error
    return replace(
        joined, summary=_summary(told, ranked), error=error, to_do=to_do, steps=tuple(steps)
    )


def _summary(told: Mapping[str, SecretStatus], ranked: Mapping[str, SecretStatus]) -> str:
    if len({status.summary for status in told.values()}) > 1:
        shown = list(told.items())[:_MAX_FIELDS_IN_SUMMARY]
        return " | ".join(f"{name}: {status.summary}" for name, status in shown)
    summary = next(iter((told or ranked).values())).summary
    return f"{_names(told)}: {summary}" if 0 < len(told) < len(ranked) else summary


def _names(names: Collection[str]) -> str:
    more = len(names) - _MAX_FIELDS_IN_SUMMARY
    return ", ".join(list(names)[:_MAX_FIELDS_IN_SUMMARY]) + (f" and {more} more" * (more > 0))


def _earliest(times: Iterable[str | None]) -> str | None:
    return min(filter(None, times), default=None)


def _running_version(statuses: Sequence[SecretStatus], seen: Version | None) -> int | None:
    """Return the oldest version that tasks have. A field's newest stands for the current one."""
    running = [status for status in statuses if status.running_version is not None]
    behind = [s.running_version or 0 for s in running if s.running_version != s.vault_version]
    if behind or not running:
        return min(behind, default=None)
    return seen.version if seen else max(status.running_version or 0 for status in running)


def _joined_outcomes(
    by_secret: Mapping[str, SecretStatus],
) -> Iterator[tuple[bool, VersionOutcome]]:
    """Yield each write's outcome, after whether no later write has superseded it in any field."""
    all_outcomes = (outcome for status in by_secret.values() for outcome in status.outcomes or ())
    for path, number, created in sorted({(o.path, o.version, o.created) for o in all_outcomes}):
        write = Version(number, created)
        bystanders = unfinished_bystanders(path, write, by_secret)
        concerned = (status for name, status in by_secret.items() if name not in bystanders)
        own = list(filter(None, (status.outcome_of(path, write) for status in concerned)))
        late = tuple(sorted(filter(bystanders.__getitem__, bystanders)))
        if own:
            is_whole = len(own) == len(by_secret) - len(bystanders)
            yield is_whole, replace(joined_outcome(own), bystanders=late)
