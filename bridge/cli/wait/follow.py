"""Polls until the verdicts on a rotation are final."""

import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, replace
from math import inf

from bridge import encode
from bridge.errors import Exit, VaultUnreachable
from bridge.model.cycle.joined_outcome import changes_of_write, doubt_about, is_tested
from bridge.model.reasons import Reason
from bridge.model.text.times import duration_text, parse_seconds, rounded_duration_text, timestamp
from bridge.model.versions.outcome import FieldChanges, FreedValue, VersionOutcome
from bridge.report.vault_status.explanation import ASK_OPERATORS, KEEP_FORMER_VALUE, UNTESTED
from bridge.report.vault_status.field_changes import (
    join_with_and,
    sentences_on_fields,
)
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
_TEST_IT_YOURSELF = "test the new value yourself, and wait again with `--assume-tested`"
_WAYS_TO_TEST: tuple[str, ...] = (
    _TEST_IT_YOURSELF,
    f"for the next rotation, {ASK_OPERATORS} give the secret a `precheck` that tests this",
)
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
    previous: Verdicts = {}
    since: dict[tuple[tuple[str, str], WaitResult], float] = {}
    shown: dict[str, str] = {}
    hurry_until = -inf
    while True:
        verdicts, pause = _poll_once(poll)
        if _has_new_verdict_about_to_change(verdicts, previous):
            hurry_until = clock() + SHORT_FOR
        previous, now = verdicts, clock()
        if outlasts_rollouts and any(verdict.is_advancing for verdict in verdicts.values()):
            deadline = now + timeout
        since = {
            (key, verdict.result): since.get((key, verdict.result), now - verdict.lasted)
            for key, verdict in verdicts.items()
        }
        lasted = {key: now - since[key, verdict.result] for key, verdict in verdicts.items()}
        final = {key: _is_final(v, lasted[key], deadline - now) for key, v in verdicts.items()}
        is_decided = _is_wait_outcome_final(verdicts, final)
        for key, verdict in _most_telling_of_each_instance(verdicts).items():
            line = _progress_line(key, verdict, is_final=final[key])
            is_due = _should_show_verdict(verdict, lasted[key], is_last=is_decided)
            if is_due and shown.get(key[0]) != line:
                shown[key[0]] = line
                show(line)
        if is_decided:
            return verdicts
        if now >= deadline:
            show(f"Timed out after {duration_text(timeout)}")
            return verdicts
        usual_pause = SHORT_PERIOD if now < hurry_until else PERIOD
        sleep(min(max(pause, usual_pause), deadline - now))


def _poll_once(poll: Callable[[], Verdicts]) -> tuple[Verdicts, float]:
    """Return the verdicts, and the seconds for which an unreachable Vault must be left alone."""
    try:
        return poll(), 0.0
    except VaultUnreachable as error:
        away = WaitVerdict(WaitResult.AWAY, error.message)
        return {("", ""): away}, max(PERIOD, error.retry_after)


def _has_new_verdict_about_to_change(verdicts: Verdicts, previous: Verdicts) -> bool:
    """Return whether a verdict has just appeared that another usually follows within moments."""
    new = (
        v
        for key, v in verdicts.items()
        if key not in previous or previous[key].message != v.message
    )
    return any(verdict.is_imminent for verdict in new)


def _is_final(verdict: WaitVerdict, lasted: float, time_left: float) -> bool:
    if verdict.ends_in is not None and verdict.ends_in < time_left:
        return False  # such as a window that opens in time
    return verdict.result in _FINAL_AFTER and lasted >= _FINAL_AFTER[verdict.result]


def _should_show_verdict(verdict: WaitVerdict, lasted: float, *, is_last: bool) -> bool:
    """Return whether to show a verdict now, which ``closing_lines`` will not repeat at once."""
    if is_last:
        return not EXIT_CODES[verdict.result]
    return verdict.result != WaitResult.HELD or lasted >= _FINAL_AFTER[WaitResult.HELD]


def _most_telling_of_each_instance(verdicts: Verdicts) -> Verdicts:
    """Return one verdict for each instance: an unfinished one, if possible on a changed field."""

    def importance(key: tuple[str, str]) -> tuple[bool, bool, int]:
        code = EXIT_CODES[verdicts[key].result]
        return code == Exit.DONE, not _changed_fields(verdicts[key]), -code

    chosen: dict[str, tuple[str, str]] = {}
    for key in sorted(verdicts, key=importance):
        chosen.setdefault(key[0], key)
    return {key: verdicts[key] for key in chosen.values()}


def _changed_fields(verdict: WaitVerdict) -> tuple[str, ...]:
    fields = verdict.outcome.fields if verdict.outcome else None
    return fields.replaced if fields else ()


def _progress_line(key: tuple[str, str], verdict: WaitVerdict, *, is_final: bool) -> str:
    message = verdict.at_first if verdict.at_first and not is_final else verdict.message
    fields = _changed_fields(verdict)
    return _line(f"{_label(key)} ({', '.join(fields)})" if fields else _label(key), message)


def _label(key: tuple[str, str]) -> str:
    return "/".join(key).strip("/")


def _line(label: str, message: str) -> str:
    return encode.line(": ".join(filter(None, (label, message))))


def _is_wait_outcome_final(verdicts: Verdicts, final: Mapping[tuple[str, str], bool]) -> bool:
    if wait_exit_code(verdicts) == Exit.ROLL_FAILED or all(final.values()):
        return True
    # While one secret of the path is held, the others wait in vain for their former value.
    is_held = any(final[key] and EXIT_CODES[verdict.result] for key, verdict in verdicts.items())
    retiring = ("retiring", "retirement held")
    return is_held and all(final[key] or v.state in retiring for key, v in verdicts.items())


def with_untested_values_held(goal: WaitGoal, verdicts: Verdicts) -> Verdicts:
    """Return the final verdicts, in which an untested KV value is no success of `--until unused`.

    Only a success is taken back, since the message says that no swarm has the former value.
    """
    if not goal.until_unused or wait_exit_code(verdicts) != Exit.DONE:
        return verdicts
    changes = _changes(goal, verdicts)
    held = {}
    for key, verdict in verdicts.items():
        asked = (name for name in _changed_fields(verdict) if name in changes.replaced)
        untested = [name for name in asked if not is_tested(_outcomes({key: verdict}), [name])]
        if not untested:
            continue
        # A field that was not compared may still have its former value.
        former = "version" if changes.not_compared else f"value of {join_with_and(untested)}"
        why, steps = "", _WAYS_TO_TEST
        status = verdict.status
        if status and status.reason == Reason.PRECHECK_FAILED:
            why, steps = f" {status.message}.", (_TEST_IT_YOURSELF, *status.steps)
        elif status and status.unchecked:
            steps = (_TEST_IT_YOURSELF, "wait again once the server of `precheck` answers")
        held[key] = replace(
            verdict,
            result=WaitResult.HELD,
            message=f"No task has the former {former}. {UNTESTED}.{why}",
            to_do="; ".join(steps),
            steps=steps,
        )
    return {**verdicts, **held}


def with_values_assumed_tested(verdicts: Verdicts) -> Verdicts:
    """Return the verdicts for `--assume-tested`."""
    return {
        key: replace(verdict, outcome=verdict.outcome and replace(verdict.outcome, tested=True))
        for key, verdict in verdicts.items()
    }


def closing_lines(goal: WaitGoal, verdicts: Verdicts, waited: float = 0.0) -> Iterator[str]:
    """Yield the last lines of ``wait``: the outcome, its causes, and the next steps.

    Args:
        waited: Seconds since ``goal.age`` was taken.
    """
    if warning := warning_if_awaited_write_is_old(goal, waited):
        yield warning
    if wait_exit_code(verdicts) == Exit.DONE:
        yield _success_line(goal, verdicts, waited)
        if goal.until_unused:
            yield from _note_on_first_start_copies(verdicts)
        # That step is about another write, and would contradict the line above.
        yield from _advice_lines(verdicts, already_said=KEEP_FORMER_VALUE)
    else:
        outcome = "failed" if wait_exit_code(verdicts) == Exit.ROLL_FAILED else "is not confirmed"
        keep_former = all(verdict.keep_former for verdict in verdicts.values())
        warning = f" {_warning_to_keep_values(verdicts)}." if keep_former else ""
        yield f"{goal.awaited_text} {outcome}.{warning}"
        unfinished = {key: v for key, v in verdicts.items() if EXIT_CODES[v.result]}
        alike: dict[str, list[str]] = {}
        for key, verdict in unfinished.items():
            alike.setdefault(verdict.message, []).append(_label(key))
        yield from (f"  {_line(', '.join(labels), message)}" for message, labels in alike.items())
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


def _note_on_first_start_copies(verdicts: Verdicts) -> Iterator[str]:
    statuses = (verdict.status for verdict in verdicts.values() if verdict.status)
    if copies := sorted({copy for status in statuses for copy in status.first_start_copies}):
        yield encode.line(
            f"Note: the password of the database's first start stays in {join_with_and(copies)}."
            " Before you revoke that one, change whatever reads it there by `docker exec`, such as"
            " a backup."
        )


def _warning_to_keep_values(verdicts: Verdicts) -> str:
    """Name the fields if only some must be kept, since ``status`` frees the others."""
    outcomes = _outcomes(verdicts)
    changes = changes_of_write(outcomes)
    changed = sorted({*changes.replaced, *changes.moved})
    kept = [name for name in changed if doubt_about(name, outcomes)]
    has_all_answers = all(v.outcome or not EXIT_CODES[v.result] for v in verdicts.values())
    if has_all_answers and 0 < len(kept) < len(changed):
        return f"{KEEP_FORMER_VALUE} of {join_with_and(kept)}"
    return KEEP_FORMER_VALUE


def _advice_lines(verdicts: Verdicts, *, already_said: str = "") -> Iterator[str]:
    advice = (verdict.steps or (verdict.to_do,) for verdict in verdicts.values() if verdict.to_do)
    for first, *others in dict.fromkeys(advice):
        yield f"To do: {encode.line(first)}"
        yield from (f"  {encode.line(step)}" for step in others if step != already_said)


def _success_line(goal: WaitGoal, verdicts: Verdicts, waited: float) -> str:
    subject = goal.awaited_text
    if goal.current and not goal.is_request:
        subject += f", written {_describe_write_time(goal, waited)},"
    sentences = [f"{subject} has reached all tasks."]
    statuses = [verdict.status for verdict in verdicts.values() if verdict.status]
    if statuses and not any(s.services or s.running_version is not None for s in statuses):
        sentences.append("No service uses it, so no task has tried it.")
    changes = _changes(goal, verdicts)
    if goal.until_unused:
        sentences += sentences_on_fields(changes, _revocation_note(goal, verdicts, changes))
    elif goal.current and not goal.is_request:
        sentences += sentences_on_fields(changes)
        sentences.append("Before you revoke a former value, wait with `--until unused`.")
    return " ".join((*sentences, *_warnings_of_earlier_writes(verdicts)))


def _warnings_of_earlier_writes(verdicts: Verdicts) -> Iterator[str]:
    late = {name for (_, name), verdict in verdicts.items() if verdict.is_late}
    late.update(*(verdict.outcome.bystanders for verdict in verdicts.values() if verdict.outcome))
    if late:
        names = join_with_and(sorted(late))
        yield f"An earlier write to {names} is not confirmed: revoke nothing of that."


def _outcomes(verdicts: Verdicts) -> list[VersionOutcome]:
    return [verdict.outcome for verdict in verdicts.values() if verdict.outcome]


def _changes(goal: WaitGoal, verdicts: Verdicts) -> FieldChanges:
    return changes_of_write(_outcomes(verdicts), goal.fields)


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


def _rotations(goal: WaitGoal, verdicts: Verdicts) -> dict[tuple[str, str], VersionOutcome]:
    """Return the outcomes that free a value which the user asks about; none unless all are done."""
    asked = set(_changes(goal, verdicts).replaced)
    rotations = {}
    for key, verdict in verdicts.items():
        outcome = verdict.outcome
        if outcome is None or outcome.state != "done":
            continue
        if outcome.fields is None and not goal.fields:  # a credential that Vault has issued
            rotations[key] = outcome
        elif outcome.fields and (replaced := asked.intersection(outcome.fields.replaced)):
            values = (
                replace(v, fields=tuple(sorted(replaced & {*v.fields}))) for v in outcome.freed
            )
            rotations[key] = replace(
                outcome,
                fields=FieldChanges.of(replaced=replaced),
                freed=tuple(value for value in values if value.fields),
            )
    return rotations if wait_exit_code(verdicts) == Exit.DONE else {}


def _former_name(secret: str, outcome: VersionOutcome) -> str:
    """Return the last former value as ``v6``, or as ``db_v6`` if a request has replaced it."""
    number = outcome.former_version
    if outcome.fields or not outcome.created:
        return f"v{number}"
    names = (value.docker_secret for value in outcome.freed if value.version == number)
    return next(names, f"{secret}_v{number}")


def result_as_json(goal: WaitGoal, verdicts: Verdicts) -> dict[str, object]:
    """Return the document that ``wait --json`` prints."""
    rotations = _rotations(goal, verdicts) if goal.until_unused else {}
    return {
        "path": goal.path,
        "version": goal.wanted.version,
        "until": "unused" if goal.until_unused else "running",
        "written": goal.wanted.created or None,
        "recent": goal.is_recent,
        "exit_code": wait_exit_code(verdicts),
        "may_revoke": sorted(
            {_former_name(name, o) for (_, name), o in rotations.items() if o.former_version}
        ),
        "tested": not wait_exit_code(verdicts) and is_tested(_outcomes(verdicts), goal.fields),
        "fields": asdict(_changes(goal, verdicts)),
        "results": [
            {"instance": instance or None, "secret": secret or None}
            | {"result": verdict.result, "message": verdict.message, "to_do": verdict.to_do}
            for (instance, secret), verdict in verdicts.items()
        ],
        "freed": [
            {"instance": instance, "secret": secret, **asdict(value)}
            for (instance, secret), outcome in rotations.items()
            for value in outcome.freed
        ],
    }


def _describe_write_time(goal: WaitGoal, waited: float) -> str:
    at = timestamp(parse_seconds(goal.wanted.created))
    return (
        f"at {at}"
        if goal.age is None
        else f"{rounded_duration_text(max(goal.age + waited, 0))} ago ({at})"
    )


def _revocation_note(goal: WaitGoal, verdicts: Verdicts, changes: FieldChanges) -> str:
    """Return the sentences that say which former values may be revoked."""
    rotations = _rotations(goal, verdicts)
    untried = _untried_former_note(goal, verdicts)
    if not rotations:
        return untried or "No former value is known to have worked, so nothing may be revoked."
    credentials = _former_credential_names(rotations)
    versions = _former_versions(goal, rotations.values())
    tested = is_tested(_outcomes(verdicts), goal.fields)
    if not versions:
        return _former_credentials_note(credentials, tested=tested)

    text = join_with_and([*(_phrase(version, changes) for version in versions), *credentials])
    if not tested:  # the write has also requested a credential
        note = f"{UNTESTED}: test it before you revoke {text}."
    elif changes.not_compared:
        note = f"You may revoke {text}."
    elif [version.fields for version in versions] == [changes.replaced] and not credentials:
        subject = "Their values" if changes.replaced[1:] else "Its value"
        note = f"{subject} of {versions[0].name} may be revoked."
    else:
        note = f"Nothing needs the former values, so {text} may be revoked."
    return f"{note} {untried}".rstrip()


def _former_credentials_note(credentials: Sequence[str], *, tested: bool) -> str:
    subject = "former credentials" if credentials[1:] else "former credential"
    subject += f", {join_with_and(credentials)}" if credentials else ""
    if tested:
        verb = "are" if credentials[1:] else "is"
        return f"The {subject}{',' if credentials else ''} {verb} no longer needed."
    return f"No task has the {subject}. {UNTESTED}: test it now."


def _former_versions(goal: WaitGoal, outcomes: Iterable[VersionOutcome]) -> list[FreedValue]:
    """Return the freed values, joined by version: several secrets may have had the same."""
    by_version: dict[int | str, list[FreedValue]] = {}
    for outcome in outcomes:
        if outcome.fields:
            name = f"the last version that worked before v{goal.wanted.version}"
            unnamed = FreedValue(name, "", outcome.former_version, outcome.fields.replaced)
            for value in outcome.freed or [unnamed]:
                by_version.setdefault(value.version or value.name, []).append(value)
    return list(map(_as_one_value, by_version.values()))


def _as_one_value(values: Sequence[FreedValue]) -> FreedValue:
    name, number = values[0].name, values[0].version
    if number:
        renamed = sorted({v.docker_secret for v in values if v.name != f"v{number}"} - {""})
        # "Was", since an alias with the new value may have taken that name.
        was = f" (was {join_with_and(renamed)} in Docker)" if renamed else ""
        name = f"version {number}{was}"
    return FreedValue(name, "", number, tuple(sorted({f for v in values for f in v.fields})))


def _phrase(value: FreedValue, changes: FieldChanges) -> str:
    """Return the words for those values of a former version that may be revoked."""
    if set(value.fields).intersection(changes.not_compared):
        return f"only what you have replaced of {value.name}"
    if value.fields != changes.replaced:
        return f"{join_with_and(value.fields)} of {value.name}"
    if not (value.version or changes.unchanged):
        return value.name
    return f"the {'values' if changes.replaced[1:] else 'value'} of {value.name}"


def _former_credential_names(rotations: Mapping[tuple[str, str], VersionOutcome]) -> list[str]:
    names = []
    for (instance, secret), outcome in rotations.items():
        # Each instance counts its own credentials.
        where = f" in {instance}" if sum(other == secret for _, other in rotations) > 1 else ""
        names += [value.name + where for value in outcome.freed if not outcome.fields]
    return names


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
