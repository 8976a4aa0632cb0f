"""One connection to Vault, and the meaning of its answers. Only this module imports hvac.

It uses nothing from the environment: no ``$VAULT_TOKEN``, no ``~/.vault-token``, no proxy, no
``~/.netrc``. It follows no redirect, since that would send the token along.
"""

from __future__ import annotations

import re
import threading
from collections.abc import Callable
from typing import Any, cast

import hvac
import requests
from hvac.adapters import JSONAdapter

from bridge.cancellation import Cancellation
from bridge.errors import Cancelled, VaultUnreachable
from bridge.model.settings import CertLogin, VaultSettings
from bridge.tally import VAULT, Ending

TIMEOUT = (3.0, 10.0)
"""Seconds to connect and to wait for an answer."""

LONGEST_IDLE = 60.0
"""Seconds without a request after which a connection is not used again.

A firewall or balancer forgets an idle connection after some minutes, often without a word. The next
request on it would get no answer, as the first one of a rotation after a quiet week.
"""

MOST_PATIENCE = 60.0
"""Most seconds that ``Retry-After`` may ask for."""

Json = dict[str, Any]

_QUOTED = re.compile(r"""( near | string |\btype [\w ]+: )(?:["'].*["']|["'].*)""")
"""The part of a statement that a database quotes if it does not understand it, often to its end."""


def without_statement(text: str) -> str:
    """Return a database's answer without the quoted statement, which contains the password."""
    return _QUOTED.sub(r"\1...", text)


class Answer(Exception):
    """An answer that is not a success, with its status and headers, which hvac drops.

    Attributes:
        errors: Vault's own messages.
        body: None if the answer is not Vault's: no JSON object.
        retry_after: Seconds that the server asks to wait; 0 if it does not.
        location: Target of a redirect.
    """

    def __init__(self, answer: requests.Response, body: Any) -> None:
        super().__init__(str(answer.status_code))
        self.status = answer.status_code
        self.body: Json | None = body if isinstance(body, dict) else None
        self.errors = tuple(str(error) for error in (self.body or {}).get("errors") or ())
        self.retry_after = _seconds(answer.headers.get("Retry-After", ""))
        self.location = answer.headers.get("Location", "") if answer.is_redirect else ""

    @property
    def text(self) -> str:
        """Vault's own messages, on one line, without any part of a statement."""
        words = "; ".join(without_statement(" ".join(error.split())) for error in self.errors)
        return f"{self.status} {words}".strip()

    @property
    def forbidden(self) -> bool:
        """Whether Vault denied the request, because of a dead token or of a missing policy."""
        return bool(self.status == requests.codes.forbidden)

    @property
    def passes(self) -> bool:
        """Whether it may change in a moment, and says nothing about the request itself."""
        if any(_UPGRADING in error for error in self.errors):
            return True
        return self.status in _PASSING or self.status >= requests.codes.server_error


_PASSING = frozenset(
    (
        requests.codes.moved_permanently,
        requests.codes.found,
        requests.codes.temporary_redirect,
        requests.codes.permanent_redirect,
        requests.codes.request_timeout,
        requests.codes.precondition_failed,  # a standby that has not caught up
        requests.codes.too_many,
        472,  # a standby for disaster recovery
        473,  # a performance standby
    )
)

_UPGRADING = "unavailable for a brief period"
"""Part of a 400 from a KV engine on a node that has just become active."""

_EVERYWHERE = _PASSING | {requests.codes.unavailable}
"""Status codes that concern the whole of Vault: overloaded, a standby, sealed."""


def _object_of(answer: requests.Response) -> Json:
    """Return the JSON object of an answer. Raises ``ValueError`` if it has none."""
    found = answer.json()
    if not isinstance(found, dict):
        raise ValueError("no object")  # noqa: TRY004 - as what is no JSON at all
    return found


def _seconds(text: str) -> float:
    return min(float(text), MOST_PATIENCE) if text.isdigit() else 0.0


class RateLimit:
    """Spaces the requests of all connections to one Vault, to stay below ``max_rps``.

    Attributes:
        clock: Monotonic seconds.
    """

    def __init__(self, max_rps: float, clock: Callable[[], float]) -> None:
        self._gap = 1.0 / max_rps
        self.clock = clock
        self._next_slot = 0.0
        self._lock = threading.Lock()

    def turn(self) -> float:
        """Reserve the next slot; return the seconds until then."""
        with self._lock:
            now = self.clock()
            slot = max(now, self._next_slot)
            self._next_slot = slot + self._gap
        return slot - now


class Http:
    """Sends requests to one Vault, below ``max_rps``.

    Every method raises ``VaultUnreachable`` if no usable answer comes, ``Answer`` for one that is
    not a success, and ``Cancelled`` if no time is left. Only one thread at a time may use it.

    Args:
        limit: Spaces its requests, and those of other connections to the same Vault.

    Attributes:
        cancellation: Ends its waits.
    """

    def __init__(self, settings: VaultSettings, limit: RateLimit) -> None:
        self._settings = settings
        self._limit = limit
        self._client: hvac.Client | None = None
        self._used = 0.0
        self.cancellation = Cancellation()

    def close(self) -> None:
        """Close the connections; the next request opens new ones."""
        if self._client is not None:
            self._client.adapter.close()
            self._client = None

    def get(self, place: str, token: str, *, write: bool = False) -> Any:
        """Send a GET request.

        Args:
            write: Whether Vault creates something for it, such as credentials.
        """
        return self._send("get", place, token, write=write)

    def get_bytes(self, place: str, token: str) -> bytes:
        """Send a GET request, and return the unparsed answer, which may be long."""
        return cast("bytes", self._send("get", place, token, parse=False))

    def post(self, place: str, token: str, body: Json, *, write: bool = False) -> Any:
        """Send a POST request.

        Args:
            write: Whether it changes something that others see, so that its answer is waited for.
        """
        return self._send("post", place, token, write=write, json=body)

    def patch(self, place: str, token: str, body: Json) -> Any:
        """Send a JSON merge patch, in which null removes a key."""
        return self._send("patch", place, token, write=True, json=body)

    def delete(self, place: str, token: str) -> Any:
        """Send a DELETE request."""
        return self._send("delete", place, token, write=True)

    def health(self) -> Json:
        """Return ``sys/health``, which needs no token; every state is a valid answer."""
        place = f"{self._settings.address}/v1/sys/health"
        session = self._connection().session
        try:
            answer = self._in_time(
                lambda: session.get(place, timeout=TIMEOUT, allow_redirects=False)
            )
            return _object_of(answer)
        except (requests.exceptions.RequestException, OSError, ValueError) as error:
            raise self._unreachable(error) from None

    def _send(
        self, method: str, place: str, token: str, *, write: bool = False, **more: Any
    ) -> Any:
        client = self._connection()
        client.token = token
        send = client.adapter.request
        try:
            return self._in_time(lambda: send(method, f"/v1/{place}", **more), write=write)
        except Answer as answer:
            if answer.passes:
                self.close()  # behind the same address another node may answer a new connection
                raise self._not_ready(answer) from None
            raise
        except (requests.exceptions.RequestException, OSError) as error:
            self.close()
            raise self._unreachable(error) from None

    def _in_time(self, send: Callable[[], Any], *, write: bool = False) -> Any:
        """Send a request when it is our turn below ``max_rps``, and wait while there is time."""
        pause = self._limit.turn()
        if pause > 0:
            self.cancellation.sleep(pause)
        ending = Ending.NO_ANSWER
        try:
            answer = self.cancellation.run(send, write=write)
            ending = Ending.DONE
        except Cancelled:
            ending = Ending.GIVEN_UP
            self.close()  # the request still has its connection
            raise
        except Answer as refused:
            ending = Ending.UNAVAILABLE if refused.passes else Ending.REFUSED
            raise
        finally:
            VAULT.add(ending)
        return answer

    def _connection(self) -> hvac.Client:
        now = self._limit.clock()
        if now >= self._used + LONGEST_IDLE:
            self.close()
        self._used = now
        if self._client is None:
            auth = self._settings.auth
            session = requests.Session()
            session.trust_env = False
            session.verify = self._settings.ca_file or True
            if isinstance(auth, CertLogin):
                session.cert = (auth.cert_file, auth.key_file)
            self._client = hvac.Client(
                url=self._settings.address,
                token="",  # not None: hvac would look into the environment
                namespace=self._settings.namespace or None,
                session=session,
                timeout=cast("Any", TIMEOUT),
                allow_redirects=False,
                adapter=_Adapter,
            )
        return self._client

    def _unreachable(self, error: Exception) -> VaultUnreachable:
        text = str(error)
        words, hint = next(
            ((words, hint) for sign, words, hint in _WORDS if sign in text),
            (type(error).__name__, _OTHERWISE),
        )
        return VaultUnreachable(
            f"no usable answer from Vault at {self._settings.address} ({words})",
            hint=hint,
            everywhere=True,
            hung=isinstance(error, requests.exceptions.Timeout),
        )

    def _not_ready(self, answer: Answer) -> VaultUnreachable:
        message = f"Vault at {self._settings.address} is not ready ({answer.text})"
        hint = ""
        if answer.location:
            message = f"Vault at {self._settings.address} redirects to {_host(answer.location)}"
            hint = "the bridge's token is not sent there; give an address that answers by itself"
        return VaultUnreachable(
            message,
            hint=hint,
            everywhere=answer.status in _EVERYWHERE,
            retry_after=answer.retry_after,
            status=answer.status,
        )


_WORDS = (
    ("Connection refused", "connection refused", "is Vault running there? See `vault.address`"),
    ("Name or service not known", "its name is not known", "correct `vault.address`"),
    ("timed out", "no answer in time", "does a firewall drop it? See `vault.address`"),
    (
        "CERTIFICATE_VERIFY_FAILED",
        "its certificate is not trusted",
        "name the file of its CA as `vault.ca_file`",
    ),
    (
        "WRONG_VERSION_NUMBER",
        "it does not speak TLS",
        "write `http://` in `vault.address`, or give it TLS",
    ),
    (
        "Could not find a suitable TLS CA",
        "the file of its CA cannot be read",
        "correct `vault.ca_file`, or put the file there",
    ),
    (
        "Could not find the TLS",
        "the client certificate or its key cannot be read",
        "correct `vault.auth.cert_file` and `key_file`, or put the files there",
    ),
)
_OTHERWISE = "see `vault.address`, and `vault.ca_file` for a private CA"


def _host(location: str) -> str:
    """Return the host of a redirect, without path and query, which may contain anything."""
    return "/".join(location.split("/")[:3]) if "//" in location else "another path"


class _Adapter(JSONAdapter):
    """Sends what hvac's own adapter would send, and works out once what all requests have alike.

    That halves the cost of a read, and a bridge at rest does little else.
    """

    _alike: requests.PreparedRequest | None = None

    def request(
        self,
        method: str,
        url: str,
        *_: Any,
        json: Json | None = None,
        parse: bool = True,
        **__: Any,
    ) -> Any:
        """Send a request, and return its answer if it is a success."""
        answer = self.session.send(
            self._prepared(method, url, json), timeout=TIMEOUT, allow_redirects=False
        )
        if answer.ok and not answer.is_redirect and not parse:
            return answer.content
        body: Any = None
        try:
            body = answer.json() if answer.content else None
        except ValueError:
            if answer.ok and not answer.is_redirect:
                raise VaultUnreachable("Vault's answer is not JSON") from None
        if not answer.ok or answer.is_redirect:
            raise Answer(answer, body)
        return body

    def _prepared(self, method: str, url: str, body: Json | None) -> requests.PreparedRequest:
        if self._alike is None:
            headers = {"X-Vault-Request": "true"}
            headers |= {"X-Vault-Namespace": self.namespace} if self.namespace else {}
            first = requests.Request("GET", self.base_uri, headers)
            self._alike = self.session.prepare_request(first)
        request = self._alike.copy()
        request.method = method.upper()
        request.url = f"{request.url}{url.removeprefix('/')}"
        if self.token:
            request.headers["X-Vault-Token"] = self.token
        if request.method == "PATCH":
            request.headers["Content-Type"] = "application/merge-patch+json"
        if body is not None:
            request.prepare_body(None, None, body)
        if self.session.cookies:
            request.prepare_cookies(self.session.cookies)
        return request
