"""The input and the output of the handlers of the bridge's HTTP server.

A handler is a pure function of the bridge's state, so a request changes nothing and never waits.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from bridge import encode
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.settings import Settings
from bridge.model.cycle.plan import CycleReport
from bridge.model.reporting.vitals import HeartbeatRecord


@dataclass(frozen=True, kw_only=True, slots=True)
class BridgeState:
    """The state of a running bridge at the time of an HTTP request, with that request's options.

    Attributes:
        now: Seconds since the epoch.
        vitals: The latest heartbeat of the bridge's main loop.
        age: Seconds since that heartbeat.
        report: The report of the latest cycle; None until the first cycle has finished.
        last_report: The report of the latest cycle in which this bridge led; None if there was
            none, or if another bridge leads.
        refused: The errors in a changed configuration that the bridge has refused to apply.
        query: The request's query string, undecoded and without the ``?``.
        accept: The request's ``Accept`` header.
    """

    now: float
    desired: Desired
    settings: Settings
    vitals: HeartbeatRecord
    age: float
    report: CycleReport | None
    last_report: CycleReport | None
    refused: tuple[str, ...] = ()
    query: str = ""
    accept: str = ""

    @property
    def cycle_error(self) -> str:
        """The error message of the latest cycle; empty if that cycle succeeded.

        While the swarm is unreachable, a cycle may hang and never deliver its error. The message is
        then taken from the bridge's heartbeat.
        """
        if self.vitals.outage:
            return self.vitals.trouble
        return self.report.error if self.report else ""

    @property
    def role(self) -> str:
        """Whether the bridge "starts", "waits" for the swarm, "leads" or "stands by"."""
        if self.report is None:
            return "starts"
        if self.cycle_error:
            return "waits"
        return "leads" if self.report.leads else "stands by"


@dataclass(frozen=True, slots=True)
class HttpResponse:
    """An HTTP answer.

    Attributes:
        status: The HTTP status code.
        content_type: Includes the charset for text.
        headers: Additional headers, with names in lower case.
    """

    status: int
    content_type: str
    body: bytes
    headers: tuple[tuple[str, str], ...] = ()

    @classmethod
    def of_json(cls, what: dict[str, Any], status: int = 200) -> HttpResponse:
        """Return a JSON response, formatted as commands print it with ``--json``."""
        text = encode.json_text(what, 2)
        return cls(status, "application/json", f"{text}\n".encode())

    @classmethod
    def of_text(cls, text: str, status: int = 200) -> HttpResponse:
        """Return a plain-text response of one line."""
        return cls(status, "text/plain; charset=utf-8", f"{text}\n".encode())


RouteHandler = Callable[[BridgeState], HttpResponse]
"""Returns the answer for one path. The server's thread calls it, one request at a time."""
