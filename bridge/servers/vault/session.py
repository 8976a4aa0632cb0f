"""Sends requests with the bridge's token, retries reads, and replaces a dead or denied token."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

lazy import tenacity

from bridge.errors import VaultError, VaultRefused, VaultUnreachable
from bridge.model.reasons import Reason
from bridge.model.vault.folder import Folder
from bridge.model.versions.source import Source
from bridge.servers.vault.answers import HttpError, Json
from bridge.servers.vault.http import Http, HvacAdapter
from bridge.servers.vault.login import Login

READ_TRIES = 3

MAX_RETRY_WAIT = 2.0
"""Longest ``Retry-After`` in seconds to honour; beyond it the read waits for the next poll."""


class Session:
    """A connection with the bridge's login.

    Every method raises ``VaultUnreachable`` if Vault gives no usable answer, ``LoginRefused`` if it
    does not accept the bridge's credential, and ``HttpError`` for a refusal by Vault.

    Attributes:
        namespace: The namespace of its requests; empty for the root namespace.
        reads: hvac's API for requests that may be repeated; it retries after transient errors.
        reads_without_retry: hvac's API for reads without retries.
        writes: hvac's API for writes, which are sent once.
        paged_folders: The folders that have denied a list of all their names at once.
    """

    def __init__(self, http: Http, login: Login, namespace: str = "") -> None:
        self.http = http
        self.namespace = namespace
        self.login = login
        self.reads = HvacAdapter(partial(self._send, retry=True))
        self.reads_without_retry = HvacAdapter(self._send)
        self.writes = HvacAdapter(partial(self._send, write=True))
        self.paged_folders: set[str] = set()

    def read(self, api_path: str, *, with_retries: bool = True) -> Any:
        """Read any API path; if ``with_retries``, retry after transient errors."""
        return self._send("get", api_path, retry=with_retries)

    def read_bytes(self, api_path: str, *, with_retries: bool = True) -> bytes:
        """Read, and return the unparsed answer."""
        return bytes(self._send("get", api_path, retry=with_retries, parse=False))

    def write(self, api_path: str, body: Json) -> Any:
        """Post once. After a 403 nothing was done, so a dead token is replaced here too."""
        return self._send("post", api_path, body, write=True)

    def patch(self, api_path: str, body: Json) -> Any:
        """Send a JSON merge patch once; null removes a key."""
        return self._send("patch", api_path, body, write=True)

    def _send(
        self,
        method: str,
        api_path: str,
        body: Json | None = None,
        retry: bool = False,
        **options: Any,
    ) -> Any:
        send = partial(self.http.request, method, api_path, body, **options)
        call = partial(self._call_with_token, send, f"{method} {api_path}")
        if not retry:
            return call()
        return tenacity.Retrying(
            retry=tenacity.retry_if_exception(_may_pass_soon),
            stop=tenacity.stop_after_attempt(READ_TRIES),
            wait=_pause_before_next_read,
            sleep=self.http.cancellation.sleep,
            reraise=True,
        )(call)

    def _request(self, send: Callable[..., Any], request: str, token: str) -> Any:
        """Send a request; after a lasting 403, repeat it if a new login has other policies."""
        try:
            answer = send(token=token)
        except HttpError as error:
            if not error.forbidden:
                self.login.record_request_granted(token, request)
                raise
            if not self.run_cancellable(
                lambda: self.login.replace_token_if_denials_persist(token, request)
            ):
                error.login_hint = self.login.new_token_hint
                raise
            token = self.token()
            answer = send(token=token)
        self.login.record_request_granted(token, request)
        return answer

    def token(self) -> str:
        """Return the token of the login; log in if there is none."""
        return self.login.current_token or self.run_cancellable(self.login.token)

    def run_cancellable[T](self, call: Callable[[], T]) -> T:
        """Run a blocking call of the login so that it can be cancelled like a request."""
        return self.http.cancellation.run(call)

    def _call_with_token(
        self, send: Callable[..., Any], request: str, *, is_new_login: bool = False
    ) -> Any:
        """Send a request; if the token turns out to be dead, repeat it once after a new login."""
        token = self.token()
        try:
            return self._request(send, request, token)
        except HttpError as error:
            is_invalid = partial(self.login.is_token_invalid, token, request)
            seems_dead = error.forbidden and self.run_cancellable(is_invalid)
            if seems_dead and is_new_login:
                self.login.record_lookup_forbidden()
            if is_new_login or not seems_dead:
                error.token_refused = error.forbidden and self.login.was_every_request_denied
                raise
        self.login.forget(token)
        return self._call_with_token(send, request, is_new_login=True)


def _may_pass_soon(error: BaseException) -> bool:
    return (
        isinstance(error, VaultUnreachable)
        and not error.hung
        and error.retry_after <= MAX_RETRY_WAIT
    )


def _pause_before_next_read(state: tenacity.RetryCallState) -> float:
    """Return a random backoff, or Vault's ``Retry-After`` if that is longer."""
    error = state.outcome.exception() if state.outcome else None
    asked_for = error.retry_after if isinstance(error, VaultUnreachable) else 0.0
    return max(asked_for, tenacity.wait_random_exponential(multiplier=0.1)(state))


def missing_mount_error(error: HttpError, source: Source | Folder) -> VaultError | None:
    """Diagnose a 404 as a missing namespace or mount; None for a missing path or role."""
    if not error.not_found:
        return None
    if "namespace not found" in error.text:
        message = f"there is no namespace {source.namespace} in Vault"
        return VaultRefused(Reason.NAMESPACE_MISSING, message, hint="correct `vault.namespace`")
    if "no handler for route" in error.text:
        return VaultRefused(
            Reason.MOUNT_MISSING,
            f"nothing is mounted at {source.mount}/",
            hint="correct `mount`; `vault secrets list` shows what is mounted",
        )
    warnings = (error.body or {}).get("warnings")
    if "unsupported path" in error.text or "Invalid path for a versioned" in str(warnings):
        return VaultRefused(
            Reason.MOUNT_MISSING,
            f"{source.mount}/ is not the mount of an engine that serves {source}",
            hint="correct `mount`; `vault secrets list` shows each mount's type",
        )
    return None


def refusal_remedy(error: HttpError) -> str:
    """Return the hint for an engine's refusal; empty if none is known."""
    return next((hint for pattern, hint in _REMEDIES if re.search(pattern, error.text)), "")


_REMEDIES = (
    ("is not an allowed role", "add the role to `allowed_roles` of its connection in Vault"),
    ("failed to find entry for connection", "correct the role's `db_name`"),
    (r"SQLSTATE 28|\(28000\)", "the database refuses Vault's own login: correct the connection"),
    ("lease count quota", "raise that quota in Vault, or revoke unused leases"),
    ("while attempting to use issuer", "it is revoked or may not issue: use another issuer"),
    ("beyond the expiration of the CA", "use a new issuer, or lower `ttl`"),
)


@contextmanager
def translating_post_errors(ignore: str = "") -> Iterator[None]:
    """Raise the refusal of a POST as ``VaultRefused``, unless it matches the pattern ``ignore``."""
    try:
        yield
    except HttpError as error:
        if ignore and re.search(ignore, error.text):
            return
        if error.forbidden:
            message = f"the bridge's token may not use {error.api_path}"
            hint = f'grant `update` on "{error.api_path}": `vault-bridge policy` has the line'
            hint = error.with_login_hint(hint)
            raise VaultRefused(Reason.PERMISSION_DENIED, message, hint=hint) from None
        message = f"Vault answered {error.text} at {error.api_path}"
        raise VaultRefused(Reason.VAULT_REFUSED, message, hint=refusal_remedy(error)) from None


def error_for_response(
    error: HttpError,
    source: Source | Folder,
    api_path: str,
    capability: str,
    *,
    denied: str = "",
    absent: VaultRefused | None = None,
    requested: object = None,
) -> VaultError:
    """Return the error for an answer that is not a success, for paths of any engine.

    Args:
        api_path: The API path.
        capability: The capability that the bridge's token needs there.
        denied: The message for a 403; by default, that the token may not use the path.
        absent: The error for a 404; by default, that there is nothing at the path.
        requested: The requested object to name in the message, if not the whole source.
    """
    if error.forbidden:
        return VaultRefused(
            Reason.PERMISSION_DENIED,
            denied or f"the bridge's token may not use {api_path}",
            hint=error.with_login_hint(f'grant `{capability}` on "{api_path}"'),
        )
    if error.not_found:
        absent = absent or VaultRefused(
            Reason.PATH_MISSING, f"there is nothing at {api_path} in Vault"
        )
        return missing_mount_error(error, source) or absent
    message = f"Vault answered {error.text} for {requested or source}"
    return VaultRefused(Reason.VAULT_REFUSED, message, hint=refusal_remedy(error))
