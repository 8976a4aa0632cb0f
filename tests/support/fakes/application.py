"""An application that logs in with its secrets, and the engine's probes of it, in real seconds."""

from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum
from math import inf

from tests.support.fakes.store import Json

_NANO = 1_000_000_000

EXIT = "task: non-zero exit (3)"
UNHEALTHY = "task: non-zero exit (143): dockerexec: unhealthy container"


class WithoutLogin(StrEnum):
    """The behaviour of a process that cannot log in."""

    CRASHES = "crashes"
    UNHEALTHY = "unhealthy"  # its probes hang until their timeout
    EXITS_0 = "exits-0"  # the same, and it exits with 0 when it is stopped
    ONE_PROBE = "one-probe"  # as EXITS_0, after a first good probe


@dataclass(frozen=True, kw_only=True)
class Application:
    """The program of a service.

    Attributes:
        logs_in: Whether a new login with some values succeeds now.
        start: Seconds until its first login.
        connections: Seconds for which it works on after its last possible login.
    """

    logs_in: Callable[[set[str]], bool]
    without_login: WithoutLogin = WithoutLogin.CRASHES
    start: float = 2.0
    connections: float = 0.0


class Container:
    """One run of an application.

    Attributes:
        works: Whether it serves requests, whatever its probes have shown.
        has_completed: Whether it has exited with 0, whatever its task reports.
    """

    def __init__(self, application: Application, values: set[str], check: Json | None) -> None:
        self.works = False
        self.has_completed = False
        self._application = application
        self._values = values
        self._check = check
        self._age = 0
        self._logged_in_at = -inf
        self._is_healthy = check is None
        self._probe_at = check["Interval"] / _NANO if check else inf
        self._probe_hangs = False
        self._failed_probes = 0

    def tick(self) -> tuple[str, str]:
        """Let a second pass; return the task's state and error."""
        if self.has_completed:
            return "complete", ""
        application = self._application
        self._age += 1
        has_started = self._age >= application.start
        if has_started and application.logs_in(self._values):
            self._logged_in_at = self._age
        self.works = self._age - self._logged_in_at < application.connections + 1
        if has_started and not self.works and application.without_login == WithoutLogin.CRASHES:
            return "failed", EXIT
        if self._age >= self._probe_at:
            self._probe(has_started)
        if self._check and self._failed_probes >= self._check["Retries"]:
            if application.without_login in (WithoutLogin.EXITS_0, WithoutLogin.ONE_PROBE):
                self.works = False
                self.has_completed = True
                return "complete", ""
            return "failed", UNHEALTHY
        return ("running" if self._is_healthy else "starting"), ""

    def _probe(self, has_started: bool) -> None:
        check = self._check
        passes_once = self._application.without_login == WithoutLogin.ONE_PROBE
        self._probe_at = self._age + check["Interval"] / _NANO
        if self._probe_hangs or not has_started:
            self._probe_hangs = False
            if self._is_healthy or self._age > check.get("StartPeriod", 0) / _NANO:
                self._failed_probes += 1
        elif self.works or (passes_once and not self._is_healthy):
            self._is_healthy = True
            self._failed_probes = 0
        else:
            self._probe_hangs = True
            self._probe_at = self._age + check["Timeout"] / _NANO
