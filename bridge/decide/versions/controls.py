"""Says which tries a precheck makes, and what their results mean. Each verdict has a control.

A pass counts only if the server refuses a spoilt copy: with `trust`, a typo passes too. A failure
blames the value only if another one passes: with a misspelt user, every value fails. If there is no
other value, an earlier pass stands in for it.

Each refused login is followed by one that is expected to pass, which resets the server's count of
failures. MySQL's `FAILED_LOGIN_ATTEMPTS` would otherwise lock the user that tasks log in with.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace

from bridge.model.configuration.probe import Precheck, PrecheckFailure, Probe, VerificationResult
from bridge.model.content.values import is_user_or_host
from bridge.model.logins import Values, can_lock_account, spoilt_copy
from bridge.model.versions.tried import Tried, TryResult

Attempt = Callable[[Precheck, Values], PrecheckFailure | None]
"""Asks the server once."""


def try_with_controls(
    precheck: Precheck,
    new: Values,
    in_use: Values | None,
    attempt: Attempt,
    *,
    has_worked: bool = False,
) -> PrecheckFailure | None:
    """Return why a new value has not passed; None if it has.

    Args:
        in_use: The fields that services have worked with; None if those are unknown.
        has_worked: Whether some version has passed this precheck.
    """
    failure = attempt(precheck, new)
    if failure is None:
        return _failure_of_spoilt_copies(precheck, new, in_use, attempt)
    if failure.is_unsent or not failure.says_no:
        return failure

    control: PrecheckFailure | None = _NO_CONTROL
    if in_use is not None:
        control = attempt(precheck, in_use) if differs(precheck, new, in_use) else failure
    if control is None or (failure.is_refusal and has_worked and not control.says_no):
        return PrecheckFailure(failure.message, is_refusal=True)
    doubt = "both it and the value in use fail" if control.says_no else "no other value has passed"
    message = f"{doubt}, so the precheck may be wrong: {failure.message}"
    return PrecheckFailure(message, is_refusal=False, is_answer=True)


_NO_CONTROL = PrecheckFailure("", is_refusal=False)


def try_value_in_use(
    precheck: Precheck,
    values: Values,
    other: Values | None,
    attempt: Attempt,
    *,
    has_passed: bool,
    was_accepted: bool,
    confirm: Attempt | None,
) -> Tried:
    """Return the result of a mirrored value that services have, or are about to get.

    Args:
        other: Another version that is expected to pass, if any.
        has_passed: Whether the server has accepted this value, and refused a spoilt copy.
        was_accepted: Whether it has accepted the value, perhaps without that control.
        confirm: Repeats a try after a pause, since a server may be reloading; None if a second
            refusal could lock the account.
    """
    failure = attempt(precheck, values)
    if failure and failure.says_no and confirm:
        failure = confirm(precheck, values)
    if failure is None and not has_passed:
        failure = _failure_of_spoilt_copies(precheck, values, None, attempt)
    if failure is None or failure.is_unsent or not failure.says_no:
        return result_of(failure)  # tasks may present what the bridge cannot send
    is_comparable = other is not None and differs(precheck, values, other)
    has_control = other is not None and is_comparable and attempt(precheck, other) is None
    result = TryResult.REFUSED if was_accepted or has_control else TryResult.FAILED
    return Tried(result=result, message=failure.message, has_control=has_control)


def try_issued_credential(
    precheck: Precheck, login: Values, attempt: Attempt, confirm: Attempt, *, has_passed: bool
) -> Tried:
    """Return whether the database has lost a user that Vault has created.

    A refusal restarts services. So it must be clear and confirmed, and come from a server that is
    known to have had the user: a changed `precheck` may name another.
    """
    failure = attempt(precheck, login)
    if failure and failure.is_refusal and has_passed:
        failure = confirm(precheck, login)
        if failure and failure.is_refusal and not failure.is_unsent:
            return Tried(result=TryResult.REFUSED, message=failure.message)
    return Tried(result=TryResult.NO_ANSWER) if failure else result_of(None)


def try_former_value(precheck: Precheck, former: Values, in_use: Values, attempt: Attempt) -> Tried:
    """Return whether a former value is dead. It is tried only after the value in use has passed."""
    if not differs(precheck, former, in_use):
        return Tried(result=TryResult.NO_ANSWER, message="the value in use makes the same login")
    if control := attempt(precheck, in_use):
        message = f"the value in use does not pass: {control.message}"
        return Tried(result=TryResult.NO_ANSWER, message=message)
    failure = attempt(precheck, former)
    # Of two keys, one may be revoked, and the other still work.
    changed = list(_changed_secret_fields(precheck, former, in_use))
    for name in changed if changed[1:] else ():
        if failure and failure.says_no:
            failure = attempt(precheck, {**in_use, name: former.get(name, "")})
    if failure is None:
        return Tried(result=TryResult.STILL_WORKS, message=str(precheck))
    if failure.is_unsent or not failure.says_no:
        return Tried(result=TryResult.NO_ANSWER, message=failure.message)
    # This is final, so the server must not have failed between the two tries.
    if control := attempt(precheck, in_use):
        return Tried(result=TryResult.NO_ANSWER, message=control.message)
    return Tried(result=TryResult.DEAD, message=str(precheck), has_control=True)


def result_of(failure: PrecheckFailure | None) -> Tried:
    """Return the result that is stored for a value which nothing blames."""
    if failure is None:
        return Tried(result=TryResult.PASSED, has_passed=True)
    result = TryResult.FAILED if failure.says_no else TryResult.NO_ANSWER
    return Tried(
        result=TryResult.BLIND if failure.is_blind else result,
        message=failure.message,
        may_lock=failure.may_lock,
    )


def result_after(before: Tried | None, found: Tried, now: float, *, is_dated: bool) -> Tried:
    """Return the result to store after a try. Only a pass takes a refusal back.

    Args:
        is_dated: Whether the time of each try is stored.
    """
    if before is None:
        return replace(found, at=now)
    if found.result == TryResult.NO_ANSWER and (
        before.fails or before.result == TryResult.STILL_WORKS
    ):
        return replace(before, may_lock=before.may_lock or found.may_lock)
    if before.result == TryResult.DEAD and found.fails:
        return replace(before, may_lock=found.may_lock)
    if before.is_refused and found.result in (TryResult.REFUSED, TryResult.FAILED):
        has_control = before.has_control or found.has_control
        found = replace(found, result=TryResult.REFUSED, has_control=has_control)
    found = replace(found, has_passed=before.has_passed or found.has_passed)
    if found.result != before.result or is_dated:
        return replace(found, at=now)
    # A message may name a process or a port, and would then cause a write for each try.
    message = before.message if found.may_lock == before.may_lock else found.message
    return replace(found, at=before.at, message=message)


def verification_after(
    before: VerificationResult, failure: str, failures: int, probe: Probe
) -> VerificationResult:
    """Return a service's result after an attempt of its probe, and ``failures`` in a row."""
    if not failure:
        return VerificationResult(True)
    if failures >= probe.retries:
        return VerificationResult(False, f"{failure}, {probe.retries} times in a row")
    return VerificationResult(None, failure) if before.passed is None else before


def differs(precheck: Precheck, values: Mapping[str, object], other: Mapping[str, object]) -> bool:
    """Return whether a precheck would send something else for the other values."""
    return any(values.get(name) != other.get(name) for name in precheck.fields)


def _failure_of_spoilt_copies(
    precheck: Precheck, new: Values, in_use: Values | None, attempt: Attempt
) -> PrecheckFailure | None:
    for name in _changed_secret_fields(precheck, new, in_use):
        control = attempt(precheck, spoilt_copy(precheck, new, name))
        if control is None:
            message = f"{precheck} accepts a wrong {name} too, so it tests nothing"
            return PrecheckFailure(message, is_refusal=False, is_blind=True)
        if not control.says_no:
            return control
        if can_lock_account(precheck) and (again := attempt(precheck, new)):
            return again
    return None


def _changed_secret_fields(precheck: Precheck, new: Values, in_use: Values | None) -> Iterator[str]:
    """Yield the secret fields that have changed; all of them if only a user has."""
    names = sorted(precheck.fields - {precheck.user_field})
    secret = [name for name in names if not is_user_or_host(name, new.get(name, ""))] or names
    changed = [name for name in secret if in_use is None or in_use.get(name) != new.get(name)]
    yield from changed or secret
