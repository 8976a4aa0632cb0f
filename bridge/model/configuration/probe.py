"""Probes and prechecks: how a new version is verified, beyond that its tasks stay up."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum
from fnmatch import fnmatchcase


@dataclass(frozen=True, kw_only=True, slots=True)
class Probe:
    """What is asked of a service, from where the bridge runs. One of ``http`` and ``command``.

    Attributes:
        services: Pattern of the names of the services that it is for.
        http: URL that is requested; empty where a command is run.
        expect: The status that it has to answer.
        ca_file: PEM file of a private CA; empty for the system's.
        command: Program and arguments; it has to exit with 0.
        interval: Seconds from one try to the next.
        timeout: Seconds for which one try may last.
        retries: Failures in a row after which the verification has failed.
    """

    services: str
    http: str = ""
    expect: int = 200
    ca_file: str = ""
    command: tuple[str, ...] = ()
    interval: float = 5.0
    timeout: float = 10.0
    retries: int = 3

    def of(self, service: str) -> tuple[str, tuple[str, ...]]:
        """Return URL and command for a service: ``{service}`` in them is its name."""
        command = tuple(part.replace(PLACE, service) for part in self.command)
        return self.http.replace(PLACE, service), command


PLACE = "{service}"


def probe_for(service: str, probes: Iterable[Probe]) -> Probe | None:
    """Return the first probe that is for a service."""
    return next((probe for probe in probes if fnmatchcase(service, probe.services)), None)


@dataclass(frozen=True, slots=True)
class Verification:
    """One service as it is to be verified.

    Attributes:
        service: Its name.
        subject: Ids of the Docker secrets on trial, and of the tasks that hold them.
    """

    service: str
    subject: frozenset[str]
    probe: Probe


@dataclass(frozen=True, slots=True)
class Verified:
    """What is known of a verification; it never holds what a service or a command has printed.

    Attributes:
        passed: None while that is open.
        message: How the latest try ended; empty where it passed.
    """

    passed: bool | None
    message: str = ""


OPEN = Verified(None)
"""Nothing is known yet."""


class Engine(StrEnum):
    """The databases that the bridge can log in to, and the extra that each needs."""

    POSTGRESQL = "postgresql"
    MYSQL = "mysql"


class Tls(StrEnum):
    """How a login is encrypted, in libpq's words."""

    DISABLE = "disable"
    PREFER = "prefer"
    REQUIRE = "require"
    VERIFY_FULL = "verify-full"


@dataclass(frozen=True, kw_only=True, slots=True)
class Precheck:
    """The database that a new credential has to log in to.

    Attributes:
        database: Its name; empty for the engine's default.
        ca_file: PEM file of a private CA; empty for the system's.
    """

    engine: Engine
    host: str
    port: int
    database: str = ""
    tls: Tls = Tls.PREFER
    ca_file: str = ""

    def __str__(self) -> str:
        """Name the database as people write it."""
        return f"{self.engine}://{self.host}:{self.port}/{self.database}"
