"""Writes a plan for a terminal, for a merge request, and for programs."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from math import ceil
from typing import Any

from rich.console import Console

from bridge.decide.preview.forecast import is_shown_as_change
from bridge.encode import markdown, markdown_code
from bridge.model.configuration.desired import AskedBy
from bridge.model.cycle.changes import Change, ChangeKind, Forecast, PlannedMove
from bridge.model.cycle.conditions import Condition, Hold, ServiceCondition
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import State
from bridge.model.swarm.view import group_by_key
from bridge.model.text.names import abbreviated_list
from bridge.model.text.times import two_unit_duration
from bridge.report.next_step import next_step, next_step_for_service, remedy
from bridge.report.terminal.rows import (
    DONE,
    FAILED,
    HELD,
    ROLLING,
    TerminalRow,
    counted,
    print_rows,
    print_wrapped,
)

MAX_ROLLS_LISTED = 20
"""Maximum number of rolls that a plan lists individually; more are counted by secret and stack."""

_LONG_ROLLOUT_SECONDS = 300.0
"""The duration from which a plan says how to shorten it."""

_MARKS = {
    ChangeKind.CREATE: ("+", DONE),
    ChangeKind.ROLL: ("~", ROLLING),
    ChangeKind.REMOVE: ("-", ""),
    ChangeKind.END: ("-", ""),
}


# --- sentences ------------------------------------------------------------------------------------


def plan_summary(forecast: Forecast) -> str:
    """Return a plan's numbers of changes as text: ``1 to create, 2 to roll, 1 held``."""
    counts = forecast.counts
    labels = {
        "create": "to create",
        "roll": "to roll",
        "end": "to revoke",
        "remove": "to remove",
        "under_way": "still in progress",
        "held": "held",
        "failed": "failed",
    }
    return ", ".join(f"{counts[key]} {label}" for key, label in labels.items() if counts[key])


def _remarks_below_summary(forecast: Forecast, max_in_flight: int) -> Iterator[str]:
    """Yield the notes below a plan's summary: waves, concurrency, duration, unchecked values."""
    if any(change.wave for change in forecast.changes):
        yield "Each wave begins when the version is good for the one before."
    if forecast.starts_with_one:
        yield "A new version goes to one service first, and to the others once it runs there."
    is_queued = forecast.counts["roll"] > max_in_flight
    if is_queued:
        at_once = counted(max_in_flight, "service")
        yield (
            f"At most {at_once} at a time: the next one starts when all tasks of one are replaced."
        )
    if forecast.duration:
        is_slow = is_queued and forecast.duration >= _LONG_ROLLOUT_SECONDS
        hint = "; a higher `rollout.max_in_flight` shortens it" if is_slow else ""
        duration = two_unit_duration(ceil(forecast.duration / 5) * 5)
        yield f"That takes about {duration}, including the bake{hint}."
    if count := forecast.counts["unverified"]:
        subject = "One value was" if count == 1 else f"{count} values were"
        yield (
            f"{subject} not checked, since a plan reads no values. To check fields and formats, run"
            " `vault-bridge check --values`."
        )


def _no_changes_line(forecast: Forecast) -> str:
    """Return the last line of a plan without changes."""
    if plan_summary(forecast):
        return f"Nothing to start now: {plan_summary(forecast)}."
    if forecast.notices or any(c.state != State.SYNCED for c in forecast.conditions):
        return "No changes."
    secrets = len(forecast.conditions)
    services = {s.name for c in forecast.conditions for s in c.services}
    if not secrets:
        return "No changes. The configuration has no secrets."
    ready = f"{counted(secrets, 'secret')} and {counted(len(services), 'service')}"
    return f"No changes. {ready} are up to date."


# --- on a terminal --------------------------------------------------------------------------------


def print_plan(
    plan: Plan, forecast: Forecast, console: Console, *, max_in_flight: int, verbose: bool = False
) -> None:
    """Print the output of ``plan``: the changes, the holds with their reasons, and a summary.

    Args:
        max_in_flight: Maximum number of services that are rolled at once.
        verbose: Also print the bridge's internal actions, such as label updates and lease renewals,
            and a reason for each change. List every service instead of counting them.
    """
    rows = [
        *_change_rows(forecast.changes, verbose=verbose),
        *_service_rows(forecast.under_way, forecast, "…"),
        *_waiting_secret_rows(forecast),
        *_held_rows(forecast, verbose=verbose),
        *_service_rows(forecast.failed, forecast, "x", FAILED),
        *_notice_rows(forecast),
    ]
    print_rows(rows, console)
    if verbose:
        # No service notices the bridge's internal actions.
        internal = (a for a in chain(*plan.chains) if not is_shown_as_change(a))
        print_rows((TerminalRow(".", a.summary, a.reason, "dim") for a in internal), console)
    if rows:
        print_wrapped("", console)
    if not any(forecast.counts.values()):
        print_wrapped(_no_changes_line(forecast), console)
        return
    head = "Plan" if forecast.changes else "Nothing to start now"
    print_wrapped(f"{head}: {plan_summary(forecast)}.", console, style="bold")
    for line in _remarks_below_summary(forecast, max_in_flight):
        print_wrapped(line, console)


def _change_rows(changes: Sequence[Change], *, verbose: bool) -> Iterator[TerminalRow]:
    rolls = [change for change in changes if change.kind == ChangeKind.ROLL]
    summed = len(rolls) > MAX_ROLLS_LISTED and not verbose
    for change in changes:
        mark, style = _MARKS[change.kind]
        if change.kind == ChangeKind.ROLL and summed:
            if change is rolls[0]:
                yield from _rollout_summary_rows(rolls)
            continue
        text = change.summary
        if change.kind == ChangeKind.CREATE and not change.verified:
            text += ", value not checked"
        if change.wave:
            text += f", wave {change.wave}"
        text += _why_service_gets_secret_suffix(change.moves, verbose=verbose)
        yield TerminalRow(mark, change.name, text, style)
        if verbose:
            yield TerminalRow(" ", "", f"{change.reason}: {change.why}")


def _why_service_gets_secret_suffix(moves: Sequence[PlannedMove], *, verbose: bool) -> str:
    """Return a suffix such as " (by label)", which says why a service gets its secrets.

    Usually the reason is that the configuration lists the service. That reason is named only if
    ``verbose`` is set.
    """
    shown = [move for move in moves if verbose or move.asked_by != AskedBy.FILE]
    if not shown:
        return ""
    if len({move.asked_by for move in moves}) == 1:
        return f" ({_REQUESTERS[shown[0].asked_by]})"
    return f" ({', '.join(f'{move.secret} {_REQUESTERS[move.asked_by]}' for move in shown)})"


_REQUESTERS = {
    AskedBy.FILE: "by the configuration",
    AskedBy.LABEL: "by label",
    AskedBy.REFERENCE: "named in its spec",
}


def _rollout_summary_rows(rolls: Iterable[Change]) -> Iterator[TerminalRow]:
    """Summarize rollouts in one row for each version change and wave, instead of one per service.

    Each row counts the affected services by stack.
    """
    stacks_by_move: defaultdict[str, Counter[str]] = defaultdict(Counter)
    for change in rolls:
        for move in change.moves:
            wave = f", wave {change.wave}" if change.wave else ""
            stacks_by_move[move.summary + wave][change.stack] += 1
    mark, style = _MARKS[ChangeKind.ROLL]
    for moves, stacks in stacks_by_move.items():
        listed = ", ".join(f"{name or 'no stack'} {n}" for name, n in stacks.most_common())
        yield TerminalRow(mark, counted(stacks.total(), "service"), f"{moves} ({listed})", style)


def _service_rows(
    services: Iterable[tuple[str, ServiceCondition]],
    forecast: Forecast,
    mark: str = "",
    style: str = "",
) -> Iterator[TerminalRow]:
    """Yield a row for each service, followed by the remedy if the service is degraded."""
    conditions = {condition.name: condition for condition in forecast.conditions}
    for secret, service in services:
        yield TerminalRow(mark, service.name, f"{secret}: {_reason_with_message(service)}", style)
        if service.state != State.DEGRADED or secret not in conditions:
            continue
        if to_do := next_step_for_service(conditions[secret], service):
            yield TerminalRow(" ", "", f"To do: {to_do}")


def _reason_with_message(cause: Hold | Condition | ServiceCondition) -> str:
    return f"{cause.reason}: {cause.message}" if cause.message else cause.reason


def _waiting_secret_rows(forecast: Forecast) -> Iterator[TerminalRow]:
    for condition in forecast.waiting:
        yield TerminalRow("…", condition.name, _reason_with_message(condition))


def _held_rows(forecast: Forecast, *, verbose: bool) -> Iterator[TerminalRow]:
    """Yield a row for each hold. Unless ``verbose``, secrets with the same cause share a row."""
    holds_by_cause: dict[tuple[str, ...], list[Hold]] = {}
    for hold in forecast.holds:
        subject = (hold.secret, hold.service) if verbose or hold.service else ()
        holds_by_cause.setdefault((hold.reason, hold.message, *subject), []).append(hold)
    yield from _hold_and_to_do_rows(holds_by_cause.values(), forecast, "!", HELD)


def _notice_rows(forecast: Forecast) -> Iterator[TerminalRow]:
    return _hold_and_to_do_rows(([notice] for notice in forecast.notices), forecast, "i")


def _hold_and_to_do_rows(
    groups: Iterable[Sequence[Hold]], forecast: Forecast, mark: str, style: str = ""
) -> Iterator[TerminalRow]:
    """Yield a row for each group of similar holds, followed by a row with its "To do" advice.

    The advice is left out if an earlier group has shown the same, or if the hold ends by itself.
    """
    conditions = {condition.name: condition for condition in forecast.conditions}
    given = {""}
    for alike in groups:
        hold = alike[0]
        subject = hold.secret or "all secrets"
        text = _reason_with_message(hold)
        if alike[1:]:
            subject = counted(len(alike), "secret")
            text += f" ({abbreviated_list([each.secret for each in alike])})"
        elif hold.service:
            subject = hold.service
            text = f"{hold.secret}: {text}"
        yield TerminalRow(mark, subject, text, style)
        name = "NAME" if alike[1:] else hold.secret
        to_do = remedy(hold.reason, name, kind="")
        if condition := conditions.get(hold.secret):
            cause = hold.cause or hold.reason
            to_do = next_step(condition, name=name, service=hold.service, cause=cause)
        if to_do not in given and not hold.waits:
            given.add(to_do)
            yield TerminalRow(" ", "", f"To do: {to_do}")


# --- in a merge request ---------------------------------------------------------------------------


def plan_markdown(forecast: Forecast, *, max_in_flight: int) -> str:
    """Return the plan for a comment on a merge request."""
    lines = [f"### vault-bridge plan: {plan_summary(forecast) or 'no changes'}", ""]
    if forecast.changes:
        lines += [*_markdown_table(forecast.changes), ""]
    for title, rows in (
        (
            "Under way",
            (*_service_rows(forecast.under_way, forecast), *_waiting_secret_rows(forecast)),
        ),
        ("Held", _held_rows(forecast, verbose=False)),
        ("Failed", _service_rows(forecast.failed, forecast)),
        ("To know", _notice_rows(forecast)),
    ):
        # A row without a name is the next step for the row before it.
        items = [
            f"- {markdown_code(row.name)}: {markdown(row.text)}"
            if row.name
            else f"  - {markdown(row.text)}"
            for row in rows
        ]
        if items:
            lines += [f"**{title}**", "", *items, ""]
    lines += list(_remarks_below_summary(forecast, max_in_flight)) or (
        [] if forecast.changes else [_no_changes_line(forecast)]
    )
    return "\n".join(lines).rstrip("\n") + "\n"


def _markdown_table(changes: Sequence[Change]) -> Iterator[str]:
    rolls = [change for change in changes if change.kind == ChangeKind.ROLL]
    summed: list[tuple[TerminalRow, str]] = []
    if len(rolls) > MAX_ROLLS_LISTED:
        changes = [change for change in changes if change.kind != ChangeKind.ROLL]
        by_reason = group_by_key((change.reason, change) for change in rolls)
        summed = [
            (row, why) for why, group in by_reason.items() for row in _rollout_summary_rows(group)
        ]
    single = zip(_change_rows(changes, verbose=False), (c.reason for c in changes), strict=True)
    yield "| | what | change | why |"
    yield "| --- | --- | --- | --- |"
    for row, why in (*single, *summed):
        yield f"| {row.mark} | {markdown_code(row.name)} | {markdown(row.text)} | {why} |"


# --- for programs ---------------------------------------------------------------------------------


def plan_json(plan: Plan, forecast: Forecast) -> dict[str, Any]:
    """Return the JSON document that ``plan --json`` prints."""
    return {
        "actions": [
            {
                "action": type(action).__name__,
                "summary": action.summary,
                "reason": action.reason,
                "message": action.why,
                "why": action.why,
            }
            for action in chain(*plan.chains)
        ],
        "holds": [_cause_json(h.secret, h.service, h) for h in plan.holds],
        "notices": [_cause_json(h.secret, h.service, h) for h in plan.notices],
        "changes": [change_json(change) for change in forecast.changes],
        "held": [_cause_json(h.secret, h.service, h) for h in forecast.holds],
        "under_way": [_cause_json(secret, s.name, s) for secret, s in forecast.under_way]
        + [_cause_json(c.name, "", c) for c in forecast.waiting if c.state == State.ROLLING],
        "failed": [_cause_json(secret, s.name, s) for secret, s in forecast.failed],
        "counts": dict(forecast.counts),
        "estimated_seconds": ceil(forecast.duration),
    }


def change_json(change: Change) -> dict[str, Any]:
    """Return one change of a plan as JSON. It names Docker secrets, but contains no value."""
    return {
        "change": change.kind,
        "secrets": list(change.secrets),
        "docker_secret": change.docker_secret,
        "version": change.version,
        "service": change.service,
        "stack": change.stack,
        "moves": [
            {"secret": m.secret, "from": m.before, "to": m.after, "asked_by": m.asked_by}
            for m in change.moves
        ],
        "summary": change.summary,
        "reason": change.reason,
        "message": change.why,
        "now": change.now,
        "wave": change.wave or None,
        "verified": change.verified,
    }


def _cause_json(
    secret: str, service: str, cause: Hold | Condition | ServiceCondition
) -> dict[str, Any]:
    return {"secret": secret, "service": service, "reason": cause.reason, "message": cause.message}
