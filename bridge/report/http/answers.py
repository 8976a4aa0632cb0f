"""Requests to a running bridge over HTTP, and its answers, as values.

A page is a pure function of what the bridge knows, so a request changes nothing and never waits.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from bridge import encode
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.settings import Settings
from bridge.model.cycle.plan import CycleReport
from bridge.model.reporting.vitals import Vitals


@dataclass(frozen=True, kw_only=True, slots=True)
class Known:
    """What a running bridge knows at the time of a request.

    Attributes:
        now: Seconds since the epoch.
        vitals: Its latest signs of life.
        age: Seconds since the last one.
        report: Its latest cycle; None before the first one has ended.
        seen: Its latest cycle as the leader; None if there was none, or if another bridge leads
            now.
        query: The part of the address after the ``?``, unchanged.
        refused: What is wrong with the latest configuration, which was therefore not applied.
        accept: The request's header ``Accept``.
    """

    now: float
    desired: Desired
    settings: Settings
    vitals: Vitals
    age: float
    report: CycleReport | None
    seen: CycleReport | None
    refused: tuple[str, ...] = ()
    query: str = ""
    accept: str = ""


@dataclass(frozen=True, slots=True)
class Answer:
    """An HTTP answer.

    Attributes:
        status: HTTP's status.
        content_type: With the charset, for text.
        headers: More headers; names in lower case.
    """

    status: int
    content_type: str
    body: bytes
    headers: tuple[tuple[str, str], ...] = ()

    @classmethod
    def of_json(cls, what: dict[str, Any], status: int = 200) -> Answer:
        """Return an answer for programs, as commands print it with ``--json``."""
        text = encode.json_text(what, 2)
        return cls(status, "application/json", f"{text}\n".encode())

    @classmethod
    def of_text(cls, text: str, status: int = 200) -> Answer:
        """Return an answer of one line."""
        return cls(status, "text/plain; charset=utf-8", f"{text}\n".encode())


Page = Callable[[Known], Answer]
"""Returns the answer for one path. The server's thread calls it, one request at a time."""
