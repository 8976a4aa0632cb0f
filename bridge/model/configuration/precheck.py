"""Prechecks: whether a new credential can log in to its database, before any service has it."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum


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
