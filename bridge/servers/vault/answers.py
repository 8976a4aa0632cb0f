"""Distinguishes Vault's refusal of a request from an outage, and from another server's answer.

The status alone is not enough: Vault answers 500 for a role that is not allowed, 400 for a renewal
while the database is down, and a load balancer answers 403 or 404 for reasons of its own.
"""

import re
from http import HTTPStatus
from typing import Any
from urllib.parse import unquote

import requests

from bridge.errors import DatabaseUnreachable, NotVault, VaultUnreachable
from bridge.model.text.masking import mask_database_text, mask_statement

MAX_RETRY_AFTER = 60.0
"""Upper limit in seconds for ``Retry-After``."""

REFUSED_TOKEN_HINT = (
    "Vault may see another address than `token_bound_cidrs` allows, as behind a load balancer"  # noqa: S105 - a message
    " (set `x_forwarded_for_authorized_addrs` on its listener), the token may belong to another"
    " namespace or have used up its `num_uses`, or no policy of it grants auth/token/lookup-self"
)
"""The likely causes if Vault denies a fresh token even its own lookup."""

Json = dict[str, Any]

_SENSITIVE_KEYS = ("lease_id", "accessor", "role_id", "secret_id", "jwt", "token")
_MIN_UNQUOTED_LENGTH = 12
"""A shorter value is masked only inside quotes, since it may also be a word of Vault's message."""

_ISSUING_PATH = re.compile(r"/(creds|sts|rotate-role)/")
"""Paths for which Vault sends a new password to another server, whose errors it passes on."""

_ROLE_ERROR = re.compile(r"unknown role|no static role|namespace not found|no handler for route")
"""Vault's own refusals on these paths, besides ``_PERMANENT_ERROR``; they quote only names."""


def _mask_quoted_passwords(message: str, api_path: str) -> str:
    """Return one of Vault's messages without a password that another server has quoted (I6)."""
    message = mask_database_text(message)
    if _ISSUING_PATH.search(api_path) and not (
        _ROLE_ERROR.search(message) or _PERMANENT_ERROR.search(message)
    ):
        return mask_statement(message)  # the wording of most plugins is not known
    return message


class HttpError(Exception):
    """An error answer. Callers of ``Http`` see it only for Vault's own refusals.

    Args:
        sent: Body of the request; Vault may quote its credentials, lease id or accessor.
        prefix: The path of Vault's address, which may contain ``/v1/`` too.

    Attributes:
        api_path: The API path.
        errors: Vault's own messages, not masked.
        forbidden: Whether it was denied, because of a dead token or of a missing policy.
        is_empty_path: Whether Vault serves the path, and has nothing there.
        text: Status and messages on one line, safe to print.
        database_is_away: Whether the messages indicate a temporary database outage.
        body: The parsed body; None if the answer does not come from Vault.
        retry_after: Seconds that the server asks to wait; 0 if it does not.
        location: Target of a redirect.
        login_hint: After a 403: how to get a token with a further policy, if the bridge cannot.
        token_refused: After a 403: whether the token was denied everything, even its own lookup.
    """

    def __init__(
        self, answer: requests.Response, body: Any, sent: Json | None = None, *, prefix: str = ""
    ) -> None:
        super().__init__(str(answer.status_code))
        self.status = answer.status_code
        self.prefix = prefix
        self.api_path = unquote(answer.url).partition(f"{unquote(prefix)}/v1/")[2]
        self.forbidden = self.status == HTTPStatus.FORBIDDEN
        self.not_found = self.status == HTTPStatus.NOT_FOUND
        if self.not_found and answer.request.method == "PATCH" and not answer.content:
            body = {"errors": []}  # KV's answer for a missing path
        self.body: Json | None = body if _is_vault_body(body) else None
        self.errors: tuple[str, ...] = tuple((self.body or {}).get("errors") or ())
        lines = [_mask_sent_values(" ".join(error.split()), sent or {}) for error in self.errors]
        message = "; ".join(_mask_quoted_passwords(line, self.api_path) for line in lines)
        # Judge the unmasked lines: masking may remove the phrases that indicate an outage.
        self.database_is_away = _is_database_outage("; ".join(lines))
        self.text = f"{self.status} {message}".strip()
        self.is_empty_path = self.not_found and self.body is not None and not self.errors
        wait = answer.headers.get("Retry-After", "")
        self.retry_after = min(float(wait), MAX_RETRY_AFTER) if wait.isdecimal() else 0.0
        self.location = answer.headers.get("Location", "") if answer.is_redirect else ""
        self.login_hint = ""
        self.token_refused = False
        self.wants_tls = b"an HTTP request to an HTTPS server" in answer.content

    @property
    def is_transient(self) -> bool:
        """Whether the error is transient, and so says nothing about the request itself."""
        if _PERMANENT_ERROR.search(self.text):
            return False
        server_error = self.status >= HTTPStatus.INTERNAL_SERVER_ERROR
        return (
            server_error
            or self.status in _SERVER_WIDE_STATUSES
            or bool(_NOT_READY.search(self.text))
        )

    @property
    def rate_limited(self) -> bool:
        """Whether a rate limit refused the request; a quota of leases is none."""
        return self.status == HTTPStatus.TOO_MANY_REQUESTS and self.is_transient

    def with_login_hint(self, hint: str) -> str:
        """Return the advice to grant a right, followed by what the token needs to get it."""
        if self.token_refused:
            hint = (
                f"it may not even look itself up: {REFUSED_TOKEN_HINT}; in that last case, {hint}"
            )
        return "; ".join(filter(None, (hint, self.login_hint)))

    @property
    def is_standby_behind(self) -> bool:
        """Whether a standby has not reached ``X-Vault-Index`` yet; OpenBao says so with a 429."""
        silent = self.status == HTTPStatus.TOO_MANY_REQUESTS and not self.errors
        return self.body is not None and (silent or self.status == HTTPStatus.PRECONDITION_FAILED)


def data_of(answer: Any, key: str = "data") -> Json:
    """Return the ``data`` of an answer, or another part.

    Raises:
        VaultUnreachable: The part is missing: the answer comes from a proxy, or is incomplete.
    """
    data = answer.get(key) if isinstance(answer, dict) else None
    if not isinstance(data, dict):
        raise VaultUnreachable("Vault's answer is not understood")
    return data


def data_or_empty(answer: Any) -> Json:
    """Return the ``data`` of an answer that need not have any."""
    return data_of(answer) if answer and answer.get("data") else {}


def _mask_sent_values(message: str, sent: Json) -> str:
    for key, value in sent.items():
        if key in _SENSITIVE_KEYS and value:
            message = message.replace(
                f'"{value}"' if len(value) < _MIN_UNQUOTED_LENGTH else value, "..."
            )
    return message


def _is_vault_body(body: Any) -> bool:
    """Return whether a body is Vault's: an error list, or the envelope of a deleted version."""
    if not isinstance(body, dict):
        return False
    if "errors" not in body:
        return "data" in body and ("request_id" in body or "warnings" in body)
    errors = body["errors"] or []
    all_strings = isinstance(errors, list) and all(isinstance(error, str) for error in errors)
    return all_strings and body.keys() <= {"errors", "data", "warnings"}


def outage_from_error(error: HttpError, address: str, *, database: bool) -> VaultUnreachable | None:
    """Return the outage that an error answer indicates; None if Vault refused the request.

    Args:
        database: Whether Vault runs a statement in a database for this request.
    """
    error_type, problem, hint = VaultUnreachable, f"is not ready ({error.text})", ""
    setting = None
    if error.location:
        # Name only the host: the path and the query may contain anything.
        match = re.match(r"(\w*:?//)(?:[^/?#]*@)?([^/?#]*)", error.location)
        host = "".join(match.groups()) if match else "another path"
        problem = f"redirects to {host}"
        hint = "the bridge's token is not sent there; give an address that answers by itself"
    elif error.wants_tls:
        problem, hint, setting = "requires TLS", "write `https://` in `vault.address`", "address"
    elif error.body is None:
        error_type = VaultUnreachable if error.is_transient else NotVault
        problem = f"is not reached (a {error.status} that is not Vault's)"
        if error.not_found and error.prefix:
            hint = f"correct the path prefix {error.prefix}, or let the proxy strip that prefix"
        else:
            hint = "check the proxy or load balancer in between, and `vault.address`"
            setting = "address"
    elif database and _ENGINE_ERROR.match(error.text) and not _NOT_READY.search(error.text):
        if not error.database_is_away:
            return None
        error_type, problem = DatabaseUnreachable, f"cannot use the database now ({error.text})"
    elif not error.is_transient:
        return None
    return error_type(
        f"Vault at {address} {problem}",
        hint=hint,
        everywhere=error.status in _SERVER_WIDE_STATUSES or error.wants_tls,
        retry_after=error.retry_after,
        status=error.status,
        setting=setting,
    )


def _is_database_outage(text: str) -> bool:
    if _TRANSIENT_SQL_STATE.search(text):
        return True
    # A refused password also begins with "failed to connect", and a role may be called "timeout".
    return not _SQL_STATE.search(text) and bool(_NO_CONNECTION.search(re.sub(r'"[^"]*"', "", text)))


_SERVER_WIDE_STATUSES = frozenset((301, 302, 303, 307, 308, 408, 412, 429, 472, 473, 474, 503))
"""Statuses that concern all of Vault: a standby (3xx, 412, 47x), overloaded, sealed."""

_NOT_READY = re.compile(
    r"unavailable for a brief period|Vault is sealed|standby mode|node not active|not the leader"
    r"|leadership lost|readonly storage|context canceled|internal error|failed to get the response"
    r"|failed to (read|persist) (lease entry|connection configuration)"
)
"""Transient errors of Vault itself, its storage, or `vault proxy`; some come as a 400."""

_PERMANENT_ERROR = re.compile(
    r"is not an allowed role|failed to find entry for connection|does not exist during renewal"
    r"|not renewing|token in different namespace|lease count quota exceeded"
    r"|no default issuer currently configured|unable to find PKI issuer"
    r"|while attempting to use issuer|not authorized to sign for this name"
    r"|JSON [a-z ]+ exceeds allowed|value being too large"
)
"""Refusals that come as a 500 or 429, but last until an operator acts."""

_ENGINE_ERROR = re.compile(r"400 |500 \d+ errors? occurred")
_SQL_STATE = re.compile(r"SQLSTATE \w{5}|Error \d{4}\b")
_TRANSIENT_SQL_STATE = re.compile(
    r"(SQLSTATE |Error \d+ \()(08|40|53|57|58|55P03|25006)|tuple concurrently"
    r"|Error (1040|1053|1203|1205|1213|1290)\b"
)
"""Transient SQL errors.

They are: connection, deadlock, resources, shutdown, lock timeout, read-only during a failover.
"""

_NO_CONNECTION = re.compile(
    r"dial (tcp|unix)|failed to connect|connection (refused|reset)|(bad|invalid) connection"
    r"|conn closed|broken pipe|\bEOF\b|(: |i/o |selection )timeout[:,; ]|i/o timeout|timed out"
    r"|deadline exceeded|starting up|shut(ting)? ?down\b|no such host|code = Unavailable"
)
