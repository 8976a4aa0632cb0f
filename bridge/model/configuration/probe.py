"""Probes, which check a service on a new version, and prechecks, which try a new value."""

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from enum import StrEnum
from fnmatch import fnmatchcase
from functools import lru_cache


@dataclass(frozen=True, kw_only=True, slots=True)
class Probe:
    """A check of a service, run from the bridge's host. Either ``http`` or ``command`` is set.

    Attributes:
        services: Pattern of the service names that it applies to.
        http: The URL to request; empty for a command.
        expect: The expected HTTP status.
        ca_file: PEM file of a private CA; empty for the system's.
        command: The program and its arguments. It must exit with 0.
        interval: Seconds between attempts.
        timeout: Seconds allowed for one attempt.
        retries: The number of consecutive failures that fails the verification.
    """

    services: str
    http: str = ""
    expect: int = 200
    ca_file: str = ""
    command: tuple[str, ...] = ()
    interval: float = 5.0
    timeout: float = 10.0
    retries: int = 3

    def for_service(self, service: str) -> tuple[str, tuple[str, ...]]:
        """Return the URL and command, with ``{service}`` replaced by the service's name."""
        command = tuple(part.replace(SERVICE_PLACEHOLDER, service) for part in self.command)
        return self.http.replace(SERVICE_PLACEHOLDER, service), command


SERVICE_PLACEHOLDER = "{service}"


def probe_for(service: str, probes: Iterable[Probe]) -> Probe | None:
    """Return the first probe that matches a service."""
    return next((probe for probe in probes if fnmatchcase(service, probe.services)), None)


@dataclass(frozen=True, slots=True)
class Verification:
    """A request to probe one service.

    Attributes:
        service: The service's name.
        subject: What is verified: the ids of the Docker secrets, and of the tasks that hold them.
    """

    service: str
    subject: frozenset[str]
    probe: Probe


@dataclass(frozen=True, slots=True)
class VerificationResult:
    """The result of a verification. It never contains output of a service or a command.

    Attributes:
        passed: None while the verification is pending.
        message: The outcome of the latest attempt; empty if it passed.
    """

    passed: bool | None
    message: str = ""


VERIFICATION_PENDING = VerificationResult(None)
"""The result of a verification that is still pending."""


class Engine(StrEnum):
    """A type of server that ``precheck`` can log in to.

    For a database, the value is also the name of the pip extra that installs its driver.
    """

    POSTGRESQL = "postgresql"
    MYSQL = "mysql"
    REDIS = "redis"
    HTTP = "http"


class Tls(StrEnum):
    """The TLS mode of a database login, named as libpq's ``sslmode``."""

    DISABLE = "disable"
    PREFER = "prefer"
    REQUIRE = "require"
    VERIFY_CA = "verify-ca"
    VERIFY_FULL = "verify-full"


@dataclass(frozen=True, kw_only=True, slots=True)
class Precheck:
    """The server that must accept a new value before any service gets it.

    Attributes:
        database: The database name; empty for the server's default.
        ca_file: PEM file of a private CA; empty for the system's.
        every: Seconds between the tries of a value in use; ``math.inf`` for never.
        user: The user to log in as, unless a field has it.
        user_field, password_field: The fields of a login; empty where none is used.
        url: What an HTTP check requests.
        headers: The name and template of each of its headers.
        header_fields: The fields that those templates read.
    """

    engine: Engine
    host: str
    port: int
    database: str = ""
    tls: Tls = Tls.PREFER
    ca_file: str = ""
    every: float = 60.0
    user: str = ""
    user_field: str = "username"
    password_field: str = "password"  # noqa: S105 - a field's name
    url: str = ""
    headers: tuple[tuple[str, str], ...] = ()
    header_fields: tuple[str, ...] = ()

    @property
    def fields(self) -> frozenset[str]:
        """The fields that it tests."""
        return frozenset(filter(None, (self.user_field, self.password_field, *self.header_fields)))

    @property
    def key(self) -> str:
        """The key of its stored results. With other settings, those no longer count."""
        return digest_of_prechecks((self,))

    def __str__(self) -> str:
        """Return the server's URL. That of an API ends before its query, which may be private."""
        if self.engine == Engine.HTTP:
            return self.url.partition("?")[0]
        return f"{self.engine}://{self.host}:{self.port}/{self.database}"


@dataclass(frozen=True, slots=True)
class PrecheckFailure:
    """Why a value has not passed. The message never has the value, or an answer's body (I6).

    Attributes:
        is_refusal: Whether the value is at fault.
        is_unsent: For a refusal: whether the value cannot be sent, so that no login was made.
        is_answer: For another failure: whether the server has answered, and was not busy.
        is_blind: Whether the server accepts the value, but a wrong one too.
        may_lock: Whether a further try could be the account's second refused login in a row.
    """

    message: str
    is_refusal: bool
    is_unsent: bool = field(default=False, kw_only=True)
    is_answer: bool = field(default=False, kw_only=True)
    is_blind: bool = field(default=False, kw_only=True)
    may_lock: bool = field(default=False, kw_only=True)

    @property
    def says_no(self) -> bool:
        """Whether the try has had an answer, so that a control can show who is at fault."""
        return self.is_refusal or self.is_answer


@lru_cache(maxsize=1024)
def digest_of_prechecks(prechecks: tuple[Precheck, ...]) -> str:
    """Return a fingerprint that changes with the settings of a secret's prechecks.

    It is stored with a verdict, on which ``every`` has no effect. A new field of ``Precheck`` must
    not change the fingerprint of a configuration that does not use it.
    """
    settings = tuple(replace(precheck, every=60.0) for precheck in prechecks)
    return hashlib.sha256(repr(settings).encode()).hexdigest()[:16]
