"""Requests to the engine at its own API version.

If the API version is older than the engine's, the engine silently deletes the fields of a service
that this version does not have. If it is newer, the engine refuses requests. The engine may be
upgraded or replaced while the bridge runs. So the version is negotiated when a connection is
opened, when the event stream is opened, and after an answer that shows another version. It is also
negotiated before an update of a service, unless the read just before has confirmed it.

No proxy and no ``~/.netrc`` is used, since bodies contain the data of Docker secrets.
"""

import json
import re
import zlib
from collections.abc import Iterator, Mapping
from math import inf
from typing import Any
from urllib.parse import urlencode, urlsplit

import requests
from requests.adapters import HTTPAdapter

from bridge import LEAST_ENGINE_API, __version__
from bridge.errors import (
    AnswerLost,
    NameTaken,
    NotFound,
    NotGranted,
    OutOfSequence,
    SwarmError,
    SwarmRefused,
    SwarmUnreachable,
)
from bridge.model.configuration.settings import DockerSettings, SshAddress
from bridge.model.swarm.engine_rights import (
    GUARD_ENGINE_HINT,
    GUARD_REFUSAL_PREFIX,
    GUARD_VERSION_KEY,
    GUARD_WITHOUT_ENGINE,
    SECRETS,
    VERSION,
    PermittedEngineCall,
)
from bridge.model.text.json_lists import CHUNK_SIZE, parse_items
from bridge.model.text.masking import mask_engine_text
from bridge.runtime.clock import boot_clock
from bridge.runtime.counters import ENGINE, RequestOutcome
from bridge.servers.prepared_session import PreparedSession
from bridge.servers.socket_adapter import SocketAdapter
from bridge.servers.swarm.ssh import SshClientSocket, SshFailed
from bridge.servers.tls import TlsAdapter, cause_chain, client_context, tls_failure_reason, tls_hint

TIMEOUT = 30.0
"""Request timeout in seconds. A manager without a leader answers only after 20 s."""

EVENT_STREAM_IDLE_TIMEOUT = 120.0
"""Seconds without an event after which the stream is opened again.

A peer that disappears does not close the stream. A healthy stream is not silent for this long while
a bridge leads, since its heartbeats are events.
"""

Json = dict[str, Any]

API_VERSION_TRUSTED_SECONDS = 0.5
"""Seconds for which the API version in an answer is trusted without negotiating again.

An engine cannot be replaced that quickly. Negotiating is costly: `GET /version` starts runc.
"""

_LEADERLESS = (
    "does not have a leader",
    "context deadline exceeded",
    "lost leader status",
    "code = Unavailable",
    "no elected cluster leader",
    "connection error",
)

_NOT_A_MANAGER = (
    ("needs to be unlocked", "is locked", "run `docker swarm unlock` there"),
    (
        "certificates have expired",
        "has expired swarm certificates",
        "set `docker.host` to another manager",
    ),
    (
        "Manager is being prepared",
        "is not connected to its swarm yet",
        "if that lasts, see the engine's log",
    ),
    (
        "not a swarm manager",
        "is not a swarm manager",
        "set `docker.host` to a manager, or run this on one; `docker swarm init` starts a swarm",
    ),
)
"""Errors of an engine that serves no swarm requests: its phrase, our diagnosis, and the hint."""

_VERSION_MISMATCH = re.compile(r"client version \S+ is too (old|new)")

_TRANSPORT_ERRORS = (OSError, ValueError)  # which include those of `requests`

_SOCKET_URL = "http://localhost"


class Connection:
    """A connection to one engine, opened by the first request and again after errors."""

    def __init__(self, settings: DockerSettings) -> None:
        self._settings = settings
        self._session: requests.Session | None = None
        self._base = ""
        self._version = ""
        """The engine's API version; empty if it must be negotiated."""
        self._version_confirmed_at = -inf
        """When an answer last confirmed that version, on the boot clock."""
        self._is_guarded = False

    def close(self) -> None:
        """Close the connection; the next request opens another."""
        self._version, self._version_confirmed_at = "", -inf
        if self._session is not None:
            self._session.close()
            self._session = None

    def request(
        self,
        right: PermittedEngineCall,
        parts: Mapping[str, str],
        params: Json | None,
        body: Json | None,
        *,
        verify_version: bool = False,
    ) -> Any:
        """Send a request and return the answer's JSON; None if the answer is empty.

        The list of Docker secrets is returned as an iterator, which parses one item at a time.

        Args:
            parts: Values for the placeholders in the path.
            verify_version: Check the API version first, since an older one would drop fields.

        Raises:
            SwarmUnreachable: There is no usable engine; the request was not sent.
            NotGranted: The bridge does not have this right; nothing was changed.
            AnswerLost: No answer came, or it does not show whether the request was carried out.
            SwarmError: The engine refused the request.
        """
        path = right.path_with(parts)
        verify_version = (
            verify_version
            and boot_clock() > self._version_confirmed_at + API_VERSION_TRUSTED_SECONDS
        )
        answer = self._send(right, path, params, body, verify_version=verify_version)
        if _VERSION_MISMATCH.search(_error_message(answer)):  # refused, so it is safe to repeat
            answer = self._send(right, path, params, body, verify_version=True)
        if message := _error_message(answer):
            self._raise_if_denied(right, answer)
            if "Api-Version" not in answer.headers and "json" not in answer.headers.get(
                "Content-Type", ""
            ):
                # A proxy's own 404 does not mean that an object is gone.
                detail = f"{answer.status_code}: {message[:200]}"
                raise AnswerLost(
                    f"a proxy at {self._settings.host} answered for the engine ({detail})"
                )
            raise self._engine_error(answer.status_code, message)
        self._require_guard_of_this_release(answer)
        try:
            if right is SECRETS:
                # It is received now, since only a request can be cancelled. Until it is parsed, the
                # plain text of 10,000 would take 11 MB.
                chunks = answer.iter_content(CHUNK_SIZE)
                return self._items_in([zlib.compress(chunk, level=1) for chunk in chunks])
            return answer.json() if answer.content else None
        except _TRANSPORT_ERRORS as error:
            self.close()
            raise self._transport_error(error, AnswerLost) from None

    def _items_in(self, compressed: list[bytes]) -> Iterator[Json]:
        try:
            yield from parse_items(map(zlib.decompress, compressed))
        except ValueError as error:
            raise self._transport_error(error) from None

    def events(self, right: PermittedEngineCall, params: Json) -> Iterator[Json]:
        """Yield the objects of a stream. The first one is empty and signals that it is open.

        Raises:
            NotGranted: The bridge does not have this right.
            SwarmUnreachable: The stream broke off, or could not be opened.
        """
        session = self._session_with_known_api_version(verify_version=True)
        try:
            answer = session.get(
                self._url(right.path_with({}), params),
                stream=True,
                timeout=(TIMEOUT, EVENT_STREAM_IDLE_TIMEOUT),
            )
            with answer:
                self._raise_if_denied(right, answer)
                self._raise_if_guard_cannot_reach_engine(answer)
                if message := _error_message(answer):
                    raise requests.exceptions.HTTPError(message)
                yield {}
                # Behind a proxy that does not chunk, a read waits until it has its full size.
                chunked = "chunked" in answer.headers.get("Transfer-Encoding", "").lower()
                for line in answer.iter_lines(512 if chunked else 1):
                    if line:
                        yield json.loads(line)
        except _TRANSPORT_ERRORS as error:
            raise self._transport_error(error) from None

    def _send(
        self,
        right: PermittedEngineCall,
        path: str,
        params: Json | None,
        body: Json | None,
        *,
        verify_version: bool,
    ) -> requests.Response:
        session = self._session_with_known_api_version(verify_version=verify_version)
        try:
            answer = _send_and_count(
                session, right.method, self._url(path, params), stream=right is SECRETS, json=body
            )
        except _TRANSPORT_ERRORS as error:
            self.close()
            raise self._transport_error(error, AnswerLost) from None
        reported_version = answer.headers.get("Api-Version", "")
        if reported_version == self._version:
            self._version_confirmed_at = boot_clock()
        elif reported_version:
            self._version, self._version_confirmed_at = "", -inf
        return answer

    def _url(self, path: str, params: Json | None) -> str:
        query = f"?{urlencode(params)}" if params else ""
        return f"{self._base}/v{self._version}{path}{query}"

    # --- API version -----------------------------------------------------------------------------

    def _session_with_known_api_version(self, *, verify_version: bool) -> requests.Session:
        """Return a session with a known API version."""
        try:
            if self._session is None:
                self._session, self._base = _new_session_and_base_url(self._settings)
            session = self._session
            if verify_version or not self._version:
                self._version = ""
                answer = _send_and_count(session, "GET", f"{self._base}{VERSION.path}")
                self._raise_if_denied(VERSION, answer)
                self._raise_if_guard_cannot_reach_engine(answer)
                answer.raise_for_status()
                self._version = self._require_supported_api_version(answer.json())
                self._is_guarded = GUARD_VERSION_KEY in answer.json()
                self._version_confirmed_at = boot_clock()
        except _TRANSPORT_ERRORS as error:
            self.close()
            raise self._transport_error(error) from None
        return session

    def _require_supported_api_version(self, engine: Any) -> str:
        version = str(engine.get("ApiVersion")) if isinstance(engine, dict) else ""
        if not re.fullmatch(r"\d+\.\d+", version):
            raise SwarmUnreachable(
                f"what answers at {self._settings.host} is not a Docker engine",
                hint=_HOST_HINT,
            )
        if _version_tuple(version) < _version_tuple(LEAST_ENGINE_API):
            raise SwarmUnreachable(
                f"the engine at {self._settings.host} ({engine.get('Version')}) has API version"
                f" {version}, and the bridge needs {LEAST_ENGINE_API} or newer",
                hint="update this manager to Docker 20.10 or newer, or name another manager in"
                " `docker.host`",
            )
        return version

    def _require_guard_of_this_release(self, answer: requests.Response) -> None:
        """Another release hides other facts, so that a value in use could seem unused.

        Each answer is checked, since a rollback replaces the guard between two requests.
        """
        if self._is_guarded and answer.headers.get(GUARD_VERSION_KEY) != __version__:
            self.close()
            raise AnswerLost(
                f"the guard at {self._settings.host} is not of this release, {__version__}",
                hint="run guard and bridge from one image or package: see docs/how-to/upgrade.md",
            )

    # --- errors ----------------------------------------------------------------------------------

    def _raise_if_denied(self, right: PermittedEngineCall, answer: requests.Response) -> None:
        """Raise ``NotGranted`` if an answer shows that the bridge may not send this request."""
        if answer.status_code in _DENIED:
            detail = f"{answer.status_code}: {_error_message(answer)}"
            hint = "allow that call, or use the guard instead: see docs/explanation/guard.md"
            if GUARD_REFUSAL_PREFIX in detail:
                hint = "the guard needs the bridge's configuration: see docs/explanation/guard.md"
            message = f"{right} is not granted at {self._settings.host} ({detail})"
            raise NotGranted(message, hint=hint)

    def _raise_if_guard_cannot_reach_engine(self, answer: requests.Response) -> None:
        """Raise ``SwarmUnreachable`` with the guard's own words; ``docker.host`` is right then."""
        message = _error_message(answer)
        if message.startswith(GUARD_WITHOUT_ENGINE):
            raise SwarmUnreachable(message, hint=GUARD_ENGINE_HINT)

    def _engine_error(self, status: int, text: str) -> SwarmError:
        if text.startswith(GUARD_WITHOUT_ENGINE):
            return AnswerLost(text, hint=GUARD_ENGINE_HINT)
        if _VERSION_MISMATCH.search(text):
            return SwarmUnreachable(
                f"the engine at {self._settings.host} refuses the API version that it names as"
                f" its own ({text})"
            )
        if status == requests.codes.not_found:
            return NotFound(text)
        if status == requests.codes.conflict:
            return NameTaken(text)
        if "update out of sequence" in text:
            return OutOfSequence("it was written by somebody else in the meantime")
        for marker, cause, hint in _NOT_A_MANAGER:
            if marker in text:
                return SwarmUnreachable(f"{self._settings.host} {cause}", hint=hint)
        if any(marker in text for marker in _LEADERLESS):
            return AnswerLost(f"the swarm has no leader just now ({text})")
        refused = status == requests.codes.not_implemented or "message is too large" in text
        if status >= requests.codes.server_error and not refused:
            return AnswerLost(f"the engine failed ({status}: {text})")
        return SwarmRefused(text)

    def _transport_error(
        self, error: Exception, error_type: type[SwarmError] = SwarmUnreachable
    ) -> SwarmError:
        ssh_error = next(
            (wrapped for wrapped in cause_chain(error) if isinstance(wrapped, SshFailed)), None
        )
        text = str(error).split("\n", 1)[0]
        fallback = f"{type(error).__name__}: {text}"
        cause, hint = next(
            ((cause, hint) for marker, cause, hint in _DIAGNOSES if marker in text),
            (fallback, _HOST_HINT),
        )
        if reason := tls_failure_reason(error):
            cause, hint = f"TLS: {reason}", tls_hint(reason, "docker")
        return error_type(
            f"no usable answer from the Docker engine at {self._settings.host}"
            f" ({ssh_error or cause})",
            hint=ssh_error.hint if ssh_error else hint,
        )


_DENIED = (requests.codes.unauthorized, requests.codes.forbidden)

_HOST_HINT = "correct `docker.host` (without that key, $DOCKER_HOST or the Docker context applies)"

_DIAGNOSES = (
    (
        "FileNotFoundError",
        "there is no such socket",
        f"is the engine running? Start it, or {_HOST_HINT}",
    ),
    (
        "Permission denied",
        "the bridge's user may not use the socket",
        "run as root or in the socket's group (`docker`), or behind the guard",
    ),
    (
        "Connection refused",
        "connection refused",
        f"is the engine running? Start it, or {_HOST_HINT}",
    ),
    ("Name or service not known", "its name is not known", _HOST_HINT),
    ("timed out", "no answer in time", f"is a firewall blocking it? Otherwise {_HOST_HINT}"),
)


def _send_and_count(
    session: requests.Session, method: str, url: str, **options: Any
) -> requests.Response:
    """Send a request, and count its outcome for the metrics."""
    try:
        answer = session.request(method, url, timeout=TIMEOUT, **options)
    except _TRANSPORT_ERRORS:
        ENGINE.add(RequestOutcome.NO_ANSWER)
        raise
    if answer.status_code >= requests.codes.server_error:
        ENGINE.add(RequestOutcome.UNAVAILABLE)
    else:
        ENGINE.add(RequestOutcome.REFUSED if _error_message(answer) else RequestOutcome.DONE)
    return answer


def _new_session_and_base_url(settings: DockerSettings) -> tuple[requests.Session, str]:
    """Return a session for the engine and its base URL; nothing is sent."""
    if settings.host.startswith("tcp://"):
        files = settings.ca_file, settings.cert_file, settings.key_file
        scheme, port = ("https", 2376) if any(files) else ("http", 2375)
        url = urlsplit(settings.host)
        host = re.sub(r":\d*$", "", url.netloc) or "127.0.0.1"
        base = f"{scheme}://{host}:{url.port or port}{url.path}"
        adapter: HTTPAdapter = TlsAdapter(client_context(*files)) if any(files) else HTTPAdapter()
    elif settings.host.startswith("ssh://"):
        base, address = _SOCKET_URL, SshAddress.read(settings.host)
        adapter = SocketAdapter(lambda _timeout: SshClientSocket.connect_to(address))
    else:
        base = _SOCKET_URL  # Docker's clients add a missing slash too
        adapter = SocketAdapter.for_file(f"/{settings.host.removeprefix('unix://').lstrip('/')}")
    session = PreparedSession(base, [("User-Agent", f"vault-swarm-bridge/{__version__}")])
    session.mount(base, adapter)
    return session, base


def _error_message(answer: requests.Response) -> str:
    """Return the masked (I6) message of an error answer; empty for a success."""
    if answer.ok and not answer.is_redirect:
        return ""
    try:
        message = answer.json().get("message")
    except ValueError, AttributeError:
        message = None
    text = str(message or answer.text.strip() or f"{answer.status_code} {answer.reason}")
    return mask_engine_text(text)


def _version_tuple(version: str) -> tuple[int, ...]:
    return tuple(map(int, version.split(".")))
