"""Recognises a request that a control group holds, and spaces its repetitions.

Vault answers such a request with 200 and a wrapping token, and carries it out only if the token is
unwrapped after an approval. The bridge cannot wait for people, so that answer is a refusal. Each
repetition opens another request for approval.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, field

import requests

from bridge.model.backoff import backoff_delay
from bridge.servers.vault.answers import HttpError

FIRST_PAUSE = 120.0
LONGEST_PAUSE = 900.0
"""Seconds before a held request is sent again; the pause doubles each time."""

_WRAP_INFO = re.compile(rb'"wrap_info":\s*\{')


class HeldByControlGroup(HttpError):
    """A wrapping token in place of the answer to a request, which was not carried out."""

    def __init__(self, answer: requests.Response, *, prefix: str = "") -> None:
        super().__init__(answer, {"errors": []}, prefix=prefix)
        self.text = (
            "200 with a wrapping token: a control group holds the request, and the bridge cannot"
            " use an approval. Remove `control_group` from this token's policy"
        )


def is_held_by_control_group(answer: requests.Response, requested_ttl: int = 0) -> bool:
    """Return whether a successful answer is wrapped other than requested.

    Args:
        requested_ttl: The request's own ``X-Vault-Wrap-TTL`` in seconds; 0 without one.
    """
    if not _WRAP_INFO.search(answer.content):
        return False  # spares a long list its parsing
    try:
        wrap_info = answer.json()["wrap_info"]  # the match may be a field of a secret
    except (ValueError, KeyError, TypeError):
        return False
    if not isinstance(wrap_info, dict):
        return False
    return not requested_ttl or wrap_info.get("ttl") != requested_ttl


@dataclass(frozen=True, slots=True)
class _HeldRequest:
    answer: requests.Response = field(repr=False)
    count: int
    until: float


class RequestsHeldByControlGroup:
    """The requests that a control group has held, by method and API path, across connections.

    Args:
        clock: Monotonic seconds.
    """

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._holds: dict[str, _HeldRequest] = {}

    def answer_if_too_early_to_resend(self, request: str) -> requests.Response | None:
        """Return the wrapped answer to a request if it is too early to send that again."""
        hold = self._holds.get(request)
        return hold.answer if hold and self._clock() < hold.until else None

    def record(self, request: str, answer: requests.Response) -> None:
        """Record that a request was held."""
        previous = self._holds.get(request)
        count = previous.count + 1 if previous else 1
        pause = backoff_delay(count, FIRST_PAUSE, LONGEST_PAUSE)
        self._holds[request] = _HeldRequest(answer, count, self._clock() + pause)

    def forget(self, request: str) -> None:
        """Record that a request was carried out."""
        self._holds.pop(request, None)
