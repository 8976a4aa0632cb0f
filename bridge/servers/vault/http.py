"""One connection to Vault. Only this module imports hvac.

It uses nothing from the environment, and follows no redirect, which would send the token along.

The cache of `vault proxy` and `vault agent` answers a repeated request with the same token or
credential, and renews on its own whatever it has seen issued or renewed. So each request carries a
nonce, an answer from a cache is refused, a new token is evicted from the cache, and the answer to a
renewal is wrapped.

All requests share ``vault.max_rps``. Each takes the next of evenly spaced slots. Polls and writes
of the status wait for theirs. A cycle's own requests, and the read that confirms a version before
an update, go up to 0.25 s before their slots. So they pass whatever waits, and later polls make up
for them. A sliding window keeps every second within ``max_rps``.
"""

import os
import re
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from http import HTTPStatus
from typing import Any
from urllib.parse import urlencode, urlsplit

import requests
from hvac.adapters import JSONAdapter, RawAdapter
from hvac.api import auth_methods, secrets_engines, system_backend
from hvac.utils import remove_nones

from bridge.errors import Cancelled, NotVault, VaultUnreachable
from bridge.model.backoff import backoff_delay
from bridge.model.configuration.settings import VaultSettings
from bridge.model.vault.throttle import PAUSE, Throttle
from bridge.runtime.cancellation import Cancellation
from bridge.runtime.counters import VAULT, RequestOutcome
from bridge.servers.vault.answers import (
    HttpError,
    Json,
    outage_from_error,
)
from bridge.servers.vault.transport import base_url, connection_error, open_session

TIMEOUT = (3.0, 10.0)
"""Timeouts in seconds: for connecting, and for the answer to a read."""

LONGEST_IDLE = 60.0
"""Idle seconds after which a connection is replaced.

A firewall or load balancer drops an idle connection after some minutes, often silently. The next
request on it would get no answer, such as the first one of a rotation after a quiet week.
"""

INDEX_HEADER_SECONDS = 30.0
"""Seconds for which a write's ``X-Vault-Index`` is sent; a restored cluster may never reach it."""

STANDBY_RETRY_PAUSES = (0.05, 0.1, 0.2, 0.4, 0.8, 1.6)
"""Pauses in seconds while a standby catches up."""

QUOTA_TIMEOUT = 65.0
"""Seconds for which a command waits while a quota refuses a mount; it outlasts one of a minute."""

URGENT_HEAD_START_SECONDS = 0.25
"""Seconds by which an urgent request may go before its slot, and so delay the others."""

PROXY_REPLACES_TOKENS_HINT = (
    "the proxy or agent replaces every token with its own; set"
    ' `use_auto_auth_token = true` there instead of "force"'
)

_PROXY_RETRIES = (
    "the proxy or agent may be retrying an error of Vault; to see it, set"
    " `retry { num_retries = -1 }` in its `vault` block"
)

_WRAP_TTL = 5
"""Seconds for which the answer to a renewal is wrapped behind a proxy."""

_TOKEN_CREATION_PATH = re.compile(r"auth/(token/create/.+|.+/login)")
_RENEWALS = ("sys/leases/renew", "auth/token/renew-self", "auth/token/renew-accessor")
_DATABASE_PATH = re.compile(r"sys/leases/renew|.+/(creds|sts|rotate-role)/[^/]+")


class RateLimit:
    """Spaces the requests of all connections to one Vault, and holds their shared state.

    Each request takes the next of evenly spaced slots. An urgent one does not wait for its slot, so
    it passes the polls that wait for theirs. Even so, no second has more than ``max_rps`` requests.

    Args:
        retries: Whether a request that meets a 429 is repeated, and later ones are slowed down.
            A command needs that. A running bridge slows its polls instead, and no renewal.

    Attributes:
        clock: Monotonic seconds.
        limited: API paths of the latest requests that met a rate limit.
        held: The requests that a control group has held, by method and API path.
        index: ``X-Vault-Index`` of the latest write, and until when it is sent.
        proxied: Whether `vault proxy` or `vault agent` has answered.
        prefix_works: Whether Vault has understood a request below the address's path prefix.
    """

    def __init__(
        self, max_rps: float, clock: Callable[[], float], *, retries: bool = False
    ) -> None:
        self.retries = retries
        self._throttle = Throttle()
        self._refused_since: dict[str, float] = {}
        self._gap = 1.0 / max_rps
        self.clock = clock
        self.limited: deque[str] = deque(maxlen=16)
        self.held: dict[str, _HeldRequest] = {}
        self.index = ("", 0.0)
        self.proxied = False
        self.prefix_works = False
        self._next_slot = 0.0
        self._most_in_window = max(1, int(max_rps))
        self._window = self._most_in_window / max_rps
        self._sent_in_window: deque[float] = deque()
        self._lock = threading.Lock()

    def reserve_slot(self, *, urgent: bool = False) -> float:
        """Reserve the next request slot and return the seconds to wait for it."""
        with self._lock:
            now = self.clock()
            slot = max(now, self._next_slot)
            self._throttle.record_poll(slot)
            quota_gap = self._throttle.min_poll_gap(slot)
            self._next_slot = slot + max(self._gap, quota_gap)
        if urgent and quota_gap <= self._gap and not self._refused_since:
            return max(0.0, slot - now - URGENT_HEAD_START_SECONDS)
        return slot - now

    def reserve_window_slot(self) -> float:
        """Count a request whose turn has come; return the seconds until ``max_rps`` allows it."""
        with self._lock:
            now = send_at = self.clock()
            sent = self._sent_in_window
            while sent and sent[0] + self._window <= now:
                sent.popleft()
            if len(sent) == self._most_in_window:
                send_at = sent.popleft() + self._window
            sent.append(send_at)
        return send_at - now

    def slow_down(self, api_path: str, retry_after: float) -> bool:
        """Delay the next slots after a 429; return whether to repeat the request."""
        if not self.retries:
            return False
        with self._lock:
            now = self.clock()
            # By mount, so that a quota which never yields is not waited out once for each path.
            since = self._refused_since.setdefault(_mount_of(api_path), now)
            resume_at = now + max(PAUSE, retry_after)
            if resume_at > since + QUOTA_TIMEOUT:
                return False
            self._throttle.record_rate_limit([api_path], now)
            self._next_slot = max(self._next_slot, resume_at)
        return True

    def record_not_rate_limited(self, api_path: str) -> None:
        """Record that a request has met no rate limit."""
        self._refused_since.pop(_mount_of(api_path), None)


def _mount_of(api_path: str) -> str:
    return api_path.partition("/")[0]


class HvacAdapter(JSONAdapter):
    """hvac's API, without ``hvac.Client``, which takes a token and CAs from the environment.

    Args:
        send: Takes method, API path and body; returns the parsed answer.
    """

    put = JSONAdapter.post  # Vault treats them alike, and a gateway may allow only one

    def __init__(self, send: Callable[[str, str, Json | None], Any]) -> None:
        super().__init__()
        self._send = send
        self.approle = auth_methods.AppRole(self)
        self.tokens = auth_methods.Token(self)
        self.kv = secrets_engines.KvV2(self)
        self.transit = secrets_engines.Transit(self)
        self.leases = system_backend.Lease(self)
        self.wrapping = system_backend.Wrapping(self)
        self.capabilities = system_backend.Capabilities(self)

    def request(self, method: str, url: str, *_: Any, **options: Any) -> Any:
        """Pass a request of hvac's to ``send``."""
        if method == "list":  # gateways refuse this method
            method, url = "get", f"{url}?list=true"
        elif options.get("params"):
            url += f"?{urlencode(options['params'])}"
        body = options.get("json")  # a policy's `allowed_parameters` refuses even a null
        return self._send(method, url.removeprefix("/v1/"), body and dict(remove_nones(body)))


class Http:
    """Sends requests to one Vault, below ``max_rps``.

    Every method raises ``VaultUnreachable`` if no usable answer comes, ``HttpError`` for Vault's
    own refusal, and ``Cancelled`` if no time is left. A connection is not thread-safe.

    Args:
        limit: The rate limit that all connections to this Vault share.

    Attributes:
        cancellation: Interrupts pauses and waiting for an answer.
        is_urgent: Whether its requests go before those of other connections.
    """

    def __init__(self, settings: VaultSettings, limit: RateLimit) -> None:
        self._settings = settings
        self._limit = limit
        self._prefix = urlsplit(base_url(settings)).path
        self._client: RawAdapter | None = None
        self._last_used = 0.0
        self.cancellation = Cancellation()
        self.is_urgent = False

    def close(self) -> None:
        """Close the connections; the next request opens new ones."""
        if self._client is not None:
            self._client.close()
            self._client = None

    def api(self, token: str = "") -> HvacAdapter:
        """Return hvac's API for a token."""
        return HvacAdapter(partial(self.request, token=token))

    def get(self, api_path: str, token: str, *, write: bool = False) -> Any:
        """Send a GET request."""
        return self.request("get", api_path, token=token, write=write)

    def post(self, api_path: str, token: str, body: Json, *, write: bool = False) -> Any:
        """Send a POST request."""
        return self.request("post", api_path, body, token=token, write=write)

    def health(self) -> Json:
        """Return ``sys/health``, which needs no token; every state is a valid answer."""
        answer = self._send_within_rate_limit("get", "v1/sys/health", {})
        VAULT.add(RequestOutcome.DONE)
        body = _json_or_none(answer)
        if isinstance(body, dict) and ("sealed" in body or "initialized" in body):
            self._limit.prefix_works = True
            return body
        refused = HttpError(answer, body, prefix=self._prefix)
        if self._may_mean_wrong_address_prefix(refused):
            raise VaultUnreachable(
                f"Vault at {self._settings.address} does not know the path {self._prefix}/v1/",
                hint="let the reverse proxy strip that prefix, or leave it out of the address",
                everywhere=True,
            )
        error = outage_from_error(refused, self._settings.address, database=False)
        raise error or VaultUnreachable(f"Vault answered {answer.status_code} for sys/health")

    def _may_mean_wrong_address_prefix(self, refused: HttpError) -> bool:
        """Return whether a 404 is ambiguous: outside ``/v1/`` OpenBao answers as for no secret."""
        is_bare = refused.not_found and refused.body == {"errors": []}
        return is_bare and bool(self._prefix) and not self._limit.prefix_works

    @property
    def proxied(self) -> bool:
        """Whether `vault proxy` or `vault agent` has answered."""
        return self._limit.proxied

    def does_proxy_replace_tokens(self) -> bool:
        """Return whether a proxy sends its auto-auth token in place of any other."""
        if not self.proxied:
            return False
        try:
            self.api("vault-bridge-probe").tokens.lookup_self()
        except HttpError:
            return False
        return True

    def request(
        self,
        method: str,
        api_path: str,
        json: Json | None = None,
        *,
        token: str,
        write: bool = False,
        parse: bool = True,
    ) -> Any:
        """Send a request. A ``write`` has the longer timeout, and is waited for after a stop."""
        request = f"{method} {api_path}"
        held = self._limit.held.get(request)
        if held and self._limit.clock() < held.until:
            raise HeldByControlGroup(held.answer, prefix=self._prefix)
        headers = self._headers(api_path, token)
        if method == "patch":
            headers["Content-Type"] = "application/merge-patch+json"
        pauses = iter(STANDBY_RETRY_PAUSES if "X-Vault-Index" in headers else ())
        while True:
            answer = self._send_within_rate_limit(
                method, f"v1/{api_path}", headers, json, write=write
            )
            if answer.status_code != HTTPStatus.TOO_MANY_REQUESTS:
                self._limit.record_not_rate_limited(api_path)
            if answer.status_code < HTTPStatus.MULTIPLE_CHOICES:
                self._limit.prefix_works = True
                self._raise_if_held_by_control_group(request, answer, headers)
                VAULT.add(RequestOutcome.DONE)
                return self._parse_success(answer, api_path, write=write, parse=parse)
            refused = HttpError(answer, _json_or_none(answer), json, prefix=self._prefix)
            VAULT.add(
                RequestOutcome.UNAVAILABLE if refused.is_transient else RequestOutcome.REFUSED
            )
            if self._may_mean_wrong_address_prefix(refused):
                with suppress(NotVault):  # a gateway may block this path alone
                    self.health()  # it raises if the prefix is wrong
            # In both cases nothing was done, so a write may be repeated too.
            if refused.is_standby_behind and (pause := next(pauses, 0.0)):
                self.cancellation.sleep(pause)
            elif not (
                refused.rate_limited and self._limit.slow_down(api_path, refused.retry_after)
            ):
                raise self._translate_error_and_close_on_outage(refused, api_path, write=write)

    def _raise_if_held_by_control_group(
        self, request: str, answer: requests.Response, headers: dict[str, str]
    ) -> None:
        previous = self._limit.held.pop(request, None)
        if _is_held_by_control_group(answer, _WRAP_TTL if "X-Vault-Wrap-TTL" in headers else 0):
            VAULT.add(RequestOutcome.REFUSED)
            count = previous.count + 1 if previous else 1
            until = self._limit.clock() + backoff_delay(count, FIRST_PAUSE, LONGEST_PAUSE)
            self._limit.held[request] = _HeldRequest(answer, count, until)
            raise HeldByControlGroup(answer, prefix=self._prefix)

    def _headers(self, api_path: str, token: str) -> dict[str, str]:
        headers = {"X-Vault-Token": token} if token else {}
        if self._settings.namespace:
            headers["X-Vault-Namespace"] = self._settings.namespace
        index, until = self._limit.index
        if index and self._limit.clock() < until:
            headers["X-Vault-Index"] = index
        if self._limit.proxied and api_path in _RENEWALS:
            # A proxy that sees a renewal keeps renewing, and would undo the shortening of a lease.
            headers["X-Vault-Wrap-TTL"] = f"{_WRAP_TTL}s"
        return headers

    def _parse_success(
        self, answer: requests.Response, api_path: str, *, write: bool, parse: bool
    ) -> Any:
        cache = answer.headers.get("X-Cache", "")
        if cache.upper().startswith("HIT"):
            raise VaultUnreachable(
                f"a cache at {self._settings.address} answered in Vault's place",
                hint="it would hide rotations: turn off `cache_static_secrets`, or bypass it",
            )
        if cache == "MISS":
            self._limit.proxied = True
        if not parse:
            return answer.content
        body = _json_or_none(answer)
        if answer.status_code == HTTPStatus.OK and not isinstance(body, dict):
            raise NotVault("Vault's answer is not understood", hint="is a proxy in between?")
        new_token = _TOKEN_CREATION_PATH.fullmatch(api_path)
        if (write or new_token) and (index := answer.headers.get("X-Vault-Index")):
            self._limit.index = index, self._limit.clock() + INDEX_HEADER_SECONDS
        if new_token and cache == "MISS":
            self._evict_from_proxy_cache(body)  # the cache then ignores this token and its leases
        return body

    def _evict_from_proxy_cache(self, created: Any) -> None:
        with suppress(VaultUnreachable, KeyError, TypeError):
            entry = {"type": "token_accessor", "value": created["auth"]["accessor"]}
            for program in ("proxy", "agent"):
                if self._send_within_rate_limit("post", f"{program}/v1/cache-clear", {}, entry).ok:
                    return

    def _translate_error_and_close_on_outage(
        self, refused: HttpError, api_path: str, *, write: bool
    ) -> Exception:
        database = write and bool(_DATABASE_PATH.fullmatch(api_path))
        error = outage_from_error(refused, self._settings.address, database=database)
        if error is None:
            return refused
        if refused.status == HTTPStatus.TOO_MANY_REQUESTS:
            self._limit.limited.append(api_path)
        self.close()  # behind the same address another node may answer a new connection
        return error

    def _send_within_rate_limit(
        self,
        method: str,
        path: str,
        headers: dict[str, str],
        json: Json | None = None,
        *,
        write: bool = False,
    ) -> requests.Response:
        """Wait for a slot below ``max_rps``, then send a request; both can be cancelled."""
        if pause := self._limit.reserve_slot(urgent=self.is_urgent):
            self.cancellation.sleep(pause)
        if pause := self._limit.reserve_window_slot():
            self.cancellation.sleep(pause)
        timeout = (TIMEOUT[0], self._settings.write_timeout) if write else TIMEOUT
        headers["X-Vault-Bridge-Nonce"] = os.urandom(12).hex()  # defeats a proxy's cache
        try:
            adapter = self._connection()
            send = partial(adapter.request, method, path, headers, json=json, timeout=timeout)
            return self.cancellation.run(send, write=write)
        except Cancelled:
            VAULT.add(RequestOutcome.GIVEN_UP)
            self.close()  # the abandoned request still uses this connection
            raise
        except OSError as error:  # includes the errors of `requests`
            VAULT.add(RequestOutcome.NO_ANSWER)
            self.close()
            failure = connection_error(error, self._settings, write=write)
            if self.proxied and isinstance(error, requests.exceptions.ReadTimeout):
                failure.hint = f"{_PROXY_RETRIES}. Otherwise: {failure.hint}"
            raise failure from None

    def _connection(self) -> RawAdapter:
        now = self._limit.clock()
        if now >= self._last_used + LONGEST_IDLE:
            self.close()
        self._last_used = now
        if self._client is None:
            # hvac's exceptions lose the status and the headers, and quote the answer.
            url, session = base_url(self._settings), open_session(self._settings)
            self._client = RawAdapter(url, session=session, ignore_exceptions=True)
        return self._client


def _json_or_none(answer: requests.Response) -> Any:
    try:
        return answer.json() if answer.content else None
    except ValueError:
        return None


# --- requests that a control group holds ----------------------------------------------------------


FIRST_PAUSE = 120.0
LONGEST_PAUSE = 900.0
"""Seconds before a held request is sent again; the pause doubles each time."""

_WRAP_INFO = re.compile(rb'"wrap_info":\s*\{')


class HeldByControlGroup(HttpError):
    """A wrapping token in place of the answer to a request, which was not carried out.

    Vault answers such a request with 200 and a wrapping token, and carries it out only if the token
    is unwrapped after an approval. The bridge cannot wait for people, so that answer is a refusal.
    Each repetition opens another request for approval.
    """

    def __init__(self, answer: requests.Response, *, prefix: str = "") -> None:
        super().__init__(answer, {"errors": []}, prefix=prefix)
        self.text = (
            "200 with a wrapping token: a control group holds the request, and the bridge cannot"
            " use an approval. Remove `control_group` from this token's policy"
        )


def _is_held_by_control_group(answer: requests.Response, requested_ttl: int) -> bool:
    """Return whether a successful answer is wrapped other than requested.

    Args:
        requested_ttl: The request's own ``X-Vault-Wrap-TTL`` in seconds; 0 without one.
    """
    if not _WRAP_INFO.search(answer.content):
        return False  # spares a long list its parsing
    body = _json_or_none(answer)  # the match may be a field of a secret
    wrap_info = body.get("wrap_info") if isinstance(body, dict) else None
    if not isinstance(wrap_info, dict):
        return False
    return not requested_ttl or wrap_info.get("ttl") != requested_ttl


@dataclass(frozen=True, slots=True)
class _HeldRequest:
    answer: requests.Response = field(repr=False)
    count: int
    until: float
