"""Asks the server of a ``precheck`` once whether it accepts the fields of a KV value."""

from collections.abc import Mapping
from http import HTTPStatus

from bridge.errors import ContentRefused, VaultRefused
from bridge.model.configuration.probe import Engine, Precheck, PrecheckFailure
from bridge.servers.database_login import TIMEOUT, log_in
from bridge.servers.probe_attempt import request_status
lazy from bridge.model.content.template import render_template

_BUSY = (HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS)


def try_value(precheck: Precheck, fields: Mapping[str, str]) -> PrecheckFailure | None:
    """Return why the server has not accepted a value; None if it has."""
    if missing := sorted(name for name in precheck.fields if not fields.get(name)):
        message = f"the precheck at {precheck} needs a value in {', '.join(missing)}"
        return PrecheckFailure(message, is_refusal=True, is_unsent=True)
    if precheck.engine == Engine.HTTP:
        return _try_request(precheck, fields)
    try:
        # MySQL answers a wrong password like a wrong host. As a refusal, it locks no account.
        refusal = log_in(precheck, fields, worked_before=True)
    except VaultRefused as error:
        return PrecheckFailure(error.message, is_refusal=False)
    return PrecheckFailure(refusal, is_refusal=True) if refusal else None


def _try_request(precheck: Precheck, fields: Mapping[str, str]) -> PrecheckFailure | None:
    try:
        texts = {name: render_template(template, fields) for name, template in precheck.headers}
    except ContentRefused as error:
        message = f"a header for {precheck}: {error.message}"
        return PrecheckFailure(message, is_refusal=True, is_unsent=True)
    if not all(text.isprintable() and text == text.strip() for text in texts.values()):
        message = f"it cannot be sent to {precheck}, since it has a line break or outer spaces"
        return PrecheckFailure(message, is_refusal=True, is_unsent=True)
    headers = {name: text.encode() for name, text in texts.items()}
    status = request_status(
        precheck.url, ca_file=precheck.ca_file, timeout=TIMEOUT, headers=headers
    )
    if status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
        return PrecheckFailure(f"{precheck} refuses it with status {status}", is_refusal=True)
    if isinstance(status, int) and HTTPStatus.OK <= status < HTTPStatus.MULTIPLE_CHOICES:
        return None
    if (
        isinstance(status, int)
        and status < HTTPStatus.INTERNAL_SERVER_ERROR
        and status not in _BUSY
    ):
        message = f"{precheck} answers it with status {status}"
        return PrecheckFailure(message, is_refusal=False, is_answer=True)
    cause = status if isinstance(status, str) else f"it answered with status {status}"
    return PrecheckFailure(f"it could not be tried at {precheck}: {cause}", is_refusal=False)
