"""Polls until the verdicts on a rotation are final."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from math import inf

from bridge import encode
from bridge.errors import Exit, VaultUnreachable
from bridge.model.text.times import duration_text, parse_seconds, rounded_duration_text, timestamp
from bridge.report.vault_status.documents import FreedValue, Outcome, SecretStatus
from bridge.report.vault_status.explanation import KEEP_FORMER_VALUE, UNTESTED
from bridge.report.vault_status.verdict import EXIT_CODES, WaitGoal, WaitResult, WaitVerdict
from bridge.runtime.clock import boot_clock

Verdicts = Mapping[tuple[str, str], WaitVerdict]
"""Verdicts by instance and secret; an empty name means all of them."""

PERIOD = 1.0

SHORT_PERIOD, SHORT_FOR = 0.25, 2.0
"""Seconds between two polls after a verdict that is about to change, and for how long."""

_FINAL_AFTER = {
    WaitResult.DONE: 0.0,
    WaitResult.SKIPPED: 0.0,
    WaitResult.HELD: 3.0,
    WaitResult.AWAY: 30.0,
}
"""Seconds that a result must last: a hold may be a cycle old, and a bridge may be restarting."""

_TELL_OPERATORS = "tell the swarm's operators, who find the next steps in `vault-bridge status`"
_UNDER_WAY = (WaitResult.ROLLING, WaitResult.UNCONFIRMED)


def poll_until_final(
    poll: Callable[[], Verdicts],
    timeout: float,
    show: Callable[[str], None],
    clock: Callable[[], float] = boot_clock,
    sleep: Callable[[float], None] = time.sleep,
    *,
    outlasts_rollouts: bool = False,
) -> Verdicts:
    """Show each change; return the verdicts at a failure, when all are final, or at the timeout."""
    deadline = clock() + timeout
    previous: dict[tuple[str, str], str] = {}
    since: dict[tuple[tuple[str, str], WaitResult], float] = {}
    shown: dict[tuple[str, str], str] = {}
    hurry_until = -inf
    while True:
        try:
            verdicts, pause = poll(), 0.0
        except VaultUnreachable as error:
            verdicts = {("", ""): WaitVerdict(WaitResult.AWAY, error.message)}
            pause = max(PERIOD, error.retry_after)
        if any(v.is_imminent and previous.get(key) != v.message for key, v in verdicts.items()):
            hurry_until = clock() + SHORT_FOR
        previous = {key: verdict.message for key, verdict in verdicts.items()}
        now = clock()
        if outlasts_rollouts and any(verdict.is_advancing for verdict in verdicts.values()):
            deadline = now + timeout
        pause = pause or (SHORT_PERIOD if now < hurry_until else PERIOD)
        since = {
            (key, verdict.result): since.get((key, verdict.result), now - verdict.lasted)
            for key, verdict in verdicts.items()
        }
        final = {}
        for key, verdict in verdicts.items():
            # A hold that ends in time, as when a window opens, is waited for.
            ends_in_time = verdict.ends_in is not None and verdict.ends_in < deadline - now
            has_lasted = now - since[key, verdict.result] >= _FINAL_AFTER.get(verdict.result, inf)
            final[key] = verdict.result in _FINAL_AFTER and has_lasted and not ends_in_time
        is_decided = _is_wait_outcome_final(verdicts, final)
        for key, verdict in verdicts.items():
            lasted = now - since[key, verdict.result]
            line = _progress_line(key, verdict, is_final=final[key])
            if shown.get(key) != line and _should_show_verdict(verdict, lasted, is_last=is_decided):
                shown[key] = line
                show(line)
        if is_decided:
            return verdicts
        if now >= deadline:
            show(f"Timed out after {duration_text(timeout)}")
            return verdicts
        sleep(min(pause, deadline - now))


def _should_show_verdict(verdict: WaitVerdict, lasted: float, *, is_last: bool) -> bool:
    """Return whether to show a verdict now, which ``closing_lines`` will not repeat at once."""
    if is_last:
        return not EXIT_CODES[verdict.result]
    return verdict.result != WaitResult.HELD or lasted >= _FINAL_AFTER[WaitResult.HELD]


def _progress_line(key: tuple[str, str], verdict: WaitVerdict, *, is_final: bool) -> str:
    if verdict.at_first and not is_final:
        verdict = replace(verdict, message=verdict.at_first)
    return _verdict_line(key, verdict)


def _verdict_line(key: tuple[str, str], verdict: WaitVerdict) -> str:
    return encode.line(": ".join(filter(None, ("/".join(key).strip("/"), verdict.message))))


def _is_wait_outcome_final(verdicts: Verdicts, final: Mapping[tuple[str, str], bool]) -> bool:
    if wait_exit_code(verdicts) == Exit.ROLL_FAILED or all(final.values()):
        return True
    # While one secret of the path is held, the others wait in vain for their former value.
    is_held = any(final[key] and EXIT_CODES[verdict.result] for key, verdict in verdicts.items())
    retiring = ("retiring", "retirement held")
    return is_held and all(final[key] or v.state in retiring for key, v in verdicts.items())


def closing_lines(goal: WaitGoal, verdicts: Verdicts, waited: float = 0.0) -> Iterator[str]:
    """Yield the last lines of ``wait``: the outcome, its causes, and the next steps.

    Args:
        waited: Seconds since ``goal.age`` was taken.
    """
    subject = goal.awaited_text.replace("the", "The", 1) if goal.is_request else goal.awaited_text
    if warning := warning_if_awaited_write_is_old(goal, waited):
        yield warning
    if wait_exit_code(verdicts) == Exit.DONE:
        yield _success_line(subject, goal, verdicts, waited)
        yield from _advice_lines(verdicts)
    else:
        outcome = "failed" if wait_exit_code(verdicts) == Exit.ROLL_FAILED else "is not confirmed"
        keep_former = all(verdict.keep_former for verdict in verdicts.values())
        warning = f" {KEEP_FORMER_VALUE}." if keep_former else ""
        yield f"{subject} {outcome}.{warning}"
        unfinished = {key: v for key, v in verdicts.items() if EXIT_CODES[v.result]}
        yield from (f"  {_verdict_line(key, verdict)}" for key, verdict in unfinished.items())
        # A finished secret's step may be a revocation, which the others do not allow yet.
        lines = list(
            _advice_lines(unfinished, already_said=KEEP_FORMER_VALUE if keep_former else "")
        )
        if lines:
            yield from lines
        elif all(verdict.result in _UNDER_WAY for verdict in unfinished.values()):
            yield "To do: wait again. If nothing changes, tell the swarm's operators"
        else:
            yield f"To do: {_TELL_OPERATORS}"


def _advice_lines(verdicts: Verdicts, *, already_said: str = "") -> Iterator[str]:
    advice = (verdict.steps or (verdict.to_do,) for verdict in verdicts.values() if verdict.to_do)
    for first, *others in dict.fromkeys(advice):
        yield f"To do: {encode.line(first)}"
        yield from (f"  {encode.line(step)}" for step in others if step != already_said)


def _success_line(subject: str, goal: WaitGoal, verdicts: Verdicts, waited: float) -> str:
    if goal.current and not goal.is_request:
        subject += f", written {_describe_write_time(goal, waited)},"
    note = ""
    if goal.until_unused:
        note = f" {_revocation_note(goal, verdicts)}"
    elif goal.current and not goal.is_request:
        note = " Before you revoke a former value, wait with `--until unused`."
    statuses = [verdict.status for verdict in verdicts.values() if verdict.status]
    if statuses and not any(s.services or s.running_version is not None for s in statuses):
        note = f" No service uses it, so no task has tried it.{note}"
    return f"{subject} has reached all tasks.{note}"


def warning_if_awaited_write_is_old(goal: WaitGoal, waited: float = 0.0) -> str:
    """Return the warning that the awaited version may not be the user's; empty if it is recent."""
    if goal.is_recent:
        return ""
    write = f"The request at {goal.path}" if goal.is_request else goal.awaited_text
    warning = f"{write} is not recent: it was written {_describe_write_time(goal, waited)}."
    if goal.current not in (None, goal.wanted):
        return warning  # the path has a later write
    # The conclusion may free an older value, so this names the one that is not free.
    value = "the credential in use" if goal.is_request else f"the value of v{goal.wanted.version}"
    return (
        f"{warning} If you have just tried to replace it, that write has failed or gone to another"
        f" path, and {value} must stay valid."
    )


@dataclass(frozen=True, slots=True)
class _Rotation:
    """One secret in one instance whose former value may be revoked."""

    instance: str
    secret: str
    outcome: Outcome
    status: SecretStatus

    @property
    def is_requested_credential(self) -> bool:
        """Whether its numbers count credentials, and not versions of the awaited path."""
        return self.outcome.path != self.status.source

    @property
    def former_name(self) -> str | None:
        """The last former value as ``v6`` or ``db_v6``; None if no number stands for it."""
        number = self.outcome.former_version
        if number is None:
            return None
        if not self.is_requested_credential:
            return f"v{number}"
        names = (value.docker_secret for value in self.outcome.freed if value.version == number)
        return next(names, f"{self.secret}_v{number}")

    @property
    def freed(self) -> list[FreedValue]:
        """All its values that may be revoked; empty if they are not known."""
        if not self.is_requested_credential:
            return list(self.outcome.freed)
        # A bare "v2" would mean the awaited path's version.
        return [
            replace(value, name=value.docker_secret) if value.name == f"v{value.version}" else value
            for value in self.outcome.freed
        ]


def _finished_rotations(verdicts: Verdicts) -> list[_Rotation]:
    """Return the secrets whose former value may be revoked; none unless all secrets are done."""
    if wait_exit_code(verdicts) != Exit.DONE:
        return []
    return [
        _Rotation(instance, secret, verdict.outcome, verdict.status)
        for (instance, secret), verdict in verdicts.items()
        if verdict.outcome and verdict.status and verdict.state == "done"
    ]


def result_as_json(goal: WaitGoal, verdicts: Verdicts) -> dict[str, object]:
    """Return the document that ``wait --json`` prints."""
    rotations = _finished_rotations(verdicts) if goal.until_unused else []
    return {
        "path": goal.path,
        "version": goal.wanted.version,
        "until": "unused" if goal.until_unused else "running",
        "written": goal.wanted.created or None,
        "recent": goal.is_recent,
        "exit_code": wait_exit_code(verdicts),
        "may_revoke": sorted({name for each in rotations if (name := each.former_name)}),
        "tested": _is_new_value_tested(verdicts),
        "results": [
            {"instance": instance or None, "secret": secret or None}
            | {"result": verdict.result, "message": verdict.message, "to_do": verdict.to_do}
            for (instance, secret), verdict in verdicts.items()
        ],
        "freed": [
            {"instance": rotation.instance, "secret": rotation.secret, **asdict(value)}
            for rotation in rotations
            for value in rotation.freed
        ],
    }


def _is_new_value_tested(verdicts: Verdicts) -> bool:
    """Return whether all secrets are done, and each new value that replaces one was tested."""
    statuses = [rotation.status for rotation in _finished_rotations(verdicts)]
    statuses = statuses or [verdict.status for verdict in verdicts.values() if verdict.status]
    is_done = bool(statuses) and wait_exit_code(verdicts) == Exit.DONE
    return is_done and all(status.tested for status in statuses)


def _revocable_value_names(goal: WaitGoal, rotations: Sequence[_Rotation]) -> list[str]:
    """Return each value that may be revoked once, although several secrets may have had it."""
    docker_names: dict[str, list[str]] = {}
    for rotation in rotations:
        # Each instance counts its own credentials.
        is_shared = sum(other.secret == rotation.secret for other in rotations) > 1
        where = f" in {rotation.instance}" if is_shared and rotation.is_requested_credential else ""
        if not rotation.freed:
            unknown = f"the last one that worked before {goal.awaited_text}"
            docker_names.setdefault((rotation.former_name or unknown) + where, [])
        for value in rotation.freed:
            if rotation.is_requested_credential or value.version is None:
                docker_names.setdefault(value.name + where, [])
                continue
            known_as = docker_names.setdefault(f"v{value.version}", [])
            if value.name != f"v{value.version}" and value.docker_secret not in known_as:
                known_as.append(value.docker_secret)
    # "Was", since an alias with the new value may have taken that name.
    return [
        f"{name} (was {_join_with_and(known_as)} in Docker)" if known_as else name
        for name, known_as in docker_names.items()
    ]


def _join_with_and(names: Sequence[str]) -> str:
    *others, last = map(encode.line, names)
    return f"{', '.join(others)} and {last}" if others else last


def _describe_write_time(goal: WaitGoal, waited: float) -> str:
    at = timestamp(parse_seconds(goal.wanted.created))
    return (
        f"at {at}"
        if goal.age is None
        else f"{rounded_duration_text(max(goal.age + waited, 0))} ago ({at})"
    )


def _revocation_note(goal: WaitGoal, verdicts: Verdicts) -> str:
    rotations = _finished_rotations(verdicts)
    names = _revocable_value_names(goal, rotations)
    untried = _untried_former_note(goal, verdicts)
    if untried and not names:
        return untried
    if not names:
        return (
            "It replaced no version that the bridge manages, so nothing may be revoked."
            " If tasks had a hand-made secret before, that may have had the same value."
        )
    if goal.is_request or goal.current is None:
        return _former_credential_note(names, verdicts)
    values = _join_with_and(names)
    if _is_new_value_tested(verdicts):
        subject = "values are" if names[1:] else "value is"
        note = f"The former {subject} no longer needed: {values} may be revoked."
    else:
        note = f"No task has the former value. {UNTESTED}: test it before you revoke {values}."
    # A version that is named for one field may still have the present value of another.
    outcomes = (
        v.outcome for v in verdicts.values() if v.outcome and v.status and not v.status.rotate_on
    )
    if len({(outcome.state, outcome.former_version) for outcome in outcomes}) > 1:
        note += " Revoke only the fields that have changed: others may still be in use."
    return f"{note} {untried}".rstrip()


def _former_credential_note(names: Sequence[str], verdicts: Verdicts) -> str:
    subject, verb = "former credential", "is"
    # Its Docker secret, which had its name, is usually removed with its lease.
    if any(rotation.freed for rotation in _finished_rotations(verdicts)):
        if names[1:]:
            subject, verb = "former credentials", "are"
        subject += f", {_join_with_and(names)},"
    if _is_new_value_tested(verdicts):
        return f"The {subject} {verb} no longer needed."
    return f"No task has the {subject.rstrip(',')}. {UNTESTED}: test it now."


def _untried_former_note(goal: WaitGoal, verdicts: Verdicts) -> str:
    """Return a sentence on a replaced version that no service has had; empty if there is none."""
    numbers = {verdict.outcome.untried for verdict in verdicts.values() if verdict.outcome}
    if len(numbers) != 1 or None in numbers:
        return ""
    return (
        f"It replaced v{numbers.pop()}, which is not known to have worked. Revoke its credential,"
        f" unless v{goal.wanted.version} only corrects a typo and holds the same one."
    )


def wait_exit_code(verdicts: Verdicts) -> Exit:
    """Return the highest code that applies."""
    return max((EXIT_CODES[verdict.result] for verdict in verdicts.values()), default=Exit.HELD)
