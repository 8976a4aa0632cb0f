"""Asks the server of a ``precheck`` once whether it accepts the fields of a KV value."""

from collections.abc import Mapping
from http import HTTPStatus

from bridge.errors import ContentRefused
from bridge.model.configuration.probe import Engine, Precheck, PrecheckFailure
from bridge.model.logins import is_url, login_of
from bridge.servers.database_login import TIMEOUT, LoginResult, try_login
from bridge.servers.probe_attempt import request_status
lazy from bridge.model.content.template import render_template

_BUSY = (HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS)


def try_value(precheck: Precheck, fields: Mapping[str, str]) -> PrecheckFailure | None:
    """Return why the server has not accepted a value; None if it has."""
    needed = {precheck.password_field} if is_url(precheck, fields) else precheck.fields
    if missing := sorted(name for name in needed if not fields.get(name)):
        return _unsent(precheck, f"it needs a value in {', '.join(missing)}")
    if precheck.engine == Engine.HTTP:
        return _try_request(precheck, fields)
    return _try_login(precheck, fields)


def _try_login(precheck: Precheck, fields: Mapping[str, str]) -> PrecheckFailure | None:
    login, name = login_of(precheck, fields), precheck.password_field
    if not login.password:
        flaw = _invisible_flaw({f"the URL in {name}": fields[name]})
        advice = "has no password, or one with a character such as `/` that is not percent-encoded"
        return _unsent(precheck, flaw or f"the URL in {name} {advice}")
    if not login.user and precheck.engine != Engine.REDIS:
        return _unsent(precheck, f"the URL in {name} has no user")
    if any(c == "\0" or "\ud800" <= c <= "\udfff" for c in login.user + login.password):
        return _unsent(precheck, "the login has a NUL character, or is no valid Unicode")

    error = try_login(precheck, login)
    if error is None:
        return None
    if error.result == LoginResult.UNASKED:
        return _unasked(precheck, error.text)
    # MySQL's denial counts as a refusal, since a repeated try could lock the account.
    is_refusal = error.result != LoginResult.ANSWERED
    message = f"{precheck} {'refuses it' if is_refusal else 'answers'}: {error.text}"
    if flaw := _invisible_flaw({"the password": login.password, "the user": login.user}):
        message += f" ({flaw})"
    elif not login.user and "username" in fields:
        message += " (it was tried as the default user: `user_field: username` names another)"
    return PrecheckFailure(message, is_refusal=is_refusal, is_answer=not is_refusal)


def _try_request(precheck: Precheck, fields: Mapping[str, str]) -> PrecheckFailure | None:
    try:
        texts = {name: render_template(template, fields) for name, template in precheck.headers}
    except ContentRefused as error:
        return _unsent(precheck, f"a header fails: {error.message}")
    if flaw := _invisible_flaw({f"the header {name}": text for name, text in texts.items()}):
        return _unsent(precheck, flaw)

    headers = {name: text.encode() for name, text in texts.items()}
    status = request_status(
        precheck.url, ca_file=precheck.ca_file, timeout=TIMEOUT, headers=headers
    )
    if isinstance(status, str):
        return _unasked(precheck, status)
    if status >= HTTPStatus.INTERNAL_SERVER_ERROR or status in _BUSY:
        return _unasked(precheck, f"it answered with status {status}")
    if HTTPStatus.OK <= status < HTTPStatus.MULTIPLE_CHOICES:
        return None
    is_refusal = status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN)
    message = f"{precheck} {'refuses' if is_refusal else 'answers'} it with status {status}"
    if flaw := _invisible_flaw({name: fields[name] for name in precheck.header_fields}):
        message += f" ({flaw})"
    return PrecheckFailure(message, is_refusal=is_refusal, is_answer=not is_refusal)


def _invisible_flaw(texts: Mapping[str, str]) -> str | None:
    """Name what an editor or a copy may have added to one of these texts, by its description."""
    for description, text in texts.items():
        if "\n" in text or "\r" in text:
            return f"{description} has a line break"
        if text != text.strip():
            return f"{description} begins or ends with white space"
        if not text.isprintable():
            return f"{description} has an invisible character"
    return None


def _unsent(precheck: Precheck, cause: str) -> PrecheckFailure:
    message = f"it cannot be sent to {precheck}: {cause}"
    return PrecheckFailure(message, is_refusal=True, is_unsent=True)


def _unasked(precheck: Precheck, cause: str) -> PrecheckFailure:
    return PrecheckFailure(f"it could not be tried at {precheck}: {cause}", is_refusal=False)
