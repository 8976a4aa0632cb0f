"""Says which tries a precheck makes, and what their results mean. Each verdict has a control.

A pass counts only if the server refuses a spoilt copy: with `trust`, a typo passes too. A failure
blames the value only if the value in use passes: with a misspelt user, every value fails.

Each refused login is followed by one that is expected to pass, which resets the server's count of
failures. MySQL's `FAILED_LOGIN_ATTEMPTS` would otherwise lock the user that tasks log in with.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace

from bridge.model.configuration.probe import Engine, Precheck, PrecheckFailure
from bridge.model.content.values import is_user_or_host

Values = Mapping[str, str]


def try_with_controls(
    precheck: Precheck,
    new: Values,
    in_use: Values | None,
    attempt: Callable[[Precheck, Values], PrecheckFailure | None],
) -> PrecheckFailure | None:
    """Return why a value has not passed; None if it has.

    Args:
        in_use: The fields that services have worked with; None if those are unknown.
        attempt: Asks the server once.
    """
    failure = attempt(precheck, new)
    if failure is None:
        return _failure_of_spoilt_copies(precheck, new, in_use, attempt)
    if not (failure.is_refusal or failure.is_answer):
        return failure

    is_login = precheck.engine != Engine.HTTP
    if in_use is None or all(in_use.get(name) == new.get(name) for name in precheck.fields):
        return replace(failure, may_lock=is_login)
    control = attempt(precheck, in_use)
    if control is None:
        is_other_user = in_use.get(precheck.user_field) != new.get(precheck.user_field)
        return PrecheckFailure(failure.message, is_refusal=True, may_lock=is_other_user)
    if not (control.is_refusal or control.is_answer):
        return replace(failure, may_lock=is_login)
    message = f"both it and the value in use fail, so the precheck may be wrong: {failure.message}"
    return PrecheckFailure(message, is_refusal=False, is_answer=True, may_lock=is_login)


def _failure_of_spoilt_copies(
    precheck: Precheck,
    new: Values,
    in_use: Values | None,
    attempt: Callable[[Precheck, Values], PrecheckFailure | None],
) -> PrecheckFailure | None:
    for name in _fields_to_spoil(precheck, new, in_use):
        control = attempt(precheck, {**new, name: spoilt(new[name])})
        if control is None:
            message = f"{precheck} accepts a wrong {name} too, so it tests nothing"
            return PrecheckFailure(message, is_refusal=False, is_blind=True)
        if not (control.is_refusal or control.is_answer):
            return control
        if precheck.engine != Engine.HTTP and (again := attempt(precheck, new)):
            return replace(again, may_lock=again.is_refusal)
    return None


def _fields_to_spoil(precheck: Precheck, new: Values, in_use: Values | None) -> Iterator[str]:
    """Yield the secret fields that have changed; all of them if only a user has."""
    names = sorted(precheck.fields - {precheck.user_field})
    secret = [name for name in names if not is_user_or_host(name, new[name])] or names
    changed = [name for name in secret if in_use is None or in_use.get(name) != new[name]]
    yield from changed or secret


def spoilt(value: str) -> str:
    """Return a value of the same form, with two other characters.

    A prefix such as `sk_live_` may select the kind of key, and the last character of base64 may
    carry no bit. So it changes one in the middle, and one near the end.
    """
    characters = list(value)
    for position in {len(value) // 2, max(len(value) - 3, 0)}:
        characters[position] = "1" if characters[position] == "0" else "0"
    return "".join(characters)
