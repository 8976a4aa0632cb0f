"""Recognises a database server by its settings. It is a guess, and so only causes a warning."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

_IMAGE = re.compile(
    r"(?:^|[/_-])"
    r"(?:postgres|postgresql|postgis|pgvector|timescaledb|mysql|mariadb|percona|mongo|mongodb)"
    r"(?:-server|-ha|-repmgr|-galera)?(?:[:@}]|$)"
)
_DATA_FOLDER = re.compile(r"(?:^|:)(?:/var/lib/(?:postgresql|mysql)|/data/db)(?:[/:]|$)")
_REDIS_IMAGE = re.compile(
    r"(?:^|[/_-])(?:redis|valkey|keydb|dragonfly)(?:-stack)?(?:-server|-cluster)?(?:[:@}]|$)"
)
_REDIS_COMMAND = re.compile(r"\brequirepass\b|\b(?:redis|valkey|keydb)-server\s+[-/]")

# The variables from which the official images, and Bitnami's, take a server's first password.
_VARIABLE = re.compile(
    r"(?:POSTGRES|POSTGRESQL|MYSQL|MARIADB|MONGO_INITDB|MONGODB)(?:_ROOT|_POSTGRES|_ADMIN)?"
    r"_PASSWORD(?:_HASH)?(?:_FILE)?"
)
_REDIS_VARIABLE = re.compile(r"(?:REDIS|VALKEY|KEYDB)_PASSWORD(?:_FILE)?")
_ADDRESS_VARIABLE = re.compile(
    r"(?:POSTGRES|POSTGRESQL|MYSQL|MARIADB|MONGO|MONGODB|REDIS|VALKEY|KEYDB)_(?:HOST|URL|URI)"
)


@dataclass(frozen=True, slots=True)
class GuessedServer:
    """A kind of server whose own password cannot be rotated by a restart.

    Attributes:
        gist: The warning in a few words.
    """

    noun: str
    gist: str
    consequence: str

    def warning(self, secrets: Iterable[str]) -> str:
        """Return the warning for such a server that takes these secrets."""
        taken = ", ".join(secrets)
        return f"it seems to be a {self.noun} server, and takes {taken}. {self.consequence}"


DATABASE = GuessedServer(
    "database",
    "it seems to be a database server, so a rotation would restart it and leave the password"
    " unchanged: docs/how-to/rotate-database-credentials.md#the-databases-own-service",
    "A database reads its password file only when it creates its data, so a rotation would restart"
    " it and leave the password unchanged. If that is such a file, give this service a secret of"
    " its own, and keep that out of the entries:"
    " docs/how-to/rotate-database-credentials.md#the-databases-own-service",
)
REDIS = GuessedServer(
    "Redis",
    "it seems to be a Redis server, which may accept only one password at a time:"
    " docs/how-to/other-backends.md#redis-or-valkey",
    "With `--requirepass` it accepts one password at a time, so a client that is rolled before it"
    " fails, and the new value is set aside. If that is this password, let Redis accept both during"
    " a rotation, or give the clients ACL users: docs/how-to/other-backends.md#redis-or-valkey",
)


def guess_server(service: Mapping[str, Any]) -> GuessedServer | None:
    """Return the kind of server that a service of a Compose file seems to be, if any."""
    if looks_like_database(service):
        return DATABASE
    return REDIS if looks_like_redis(service) else None


def settings_as_in_compose(
    spec: Mapping[str, Any], image: Mapping[str, Any] | None = None
) -> dict[str, Any]:
    """Return the settings that the guess needs, from a service's spec and its inspected image."""
    container = spec["TaskTemplate"].get("ContainerSpec") or {}
    of_image = (image or {}).get("Config") or {}
    mounts = [mount.get("Target") for mount in container.get("Mounts") or ()]
    return {
        "image": container.get("Image"),
        "command": " ".join((*(container.get("Command") or ()), *(container.get("Args") or ()))),
        "environment": [*(container.get("Env") or ()), *(of_image.get("Env") or ())],
        "volumes": [*mounts, *(of_image.get("Volumes") or ())],
    }


def looks_like_redis(service: Mapping[str, Any]) -> bool:
    """Return whether a service has the image, command or variables of Redis or a fork."""
    start = " ".join(str(service.get(key)) for key in ("entrypoint", "command", "environment"))
    if _REDIS_IMAGE.search(str(service.get("image"))) or _REDIS_COMMAND.search(start):
        return True
    return _has_servers_variable(service, _REDIS_VARIABLE)


def looks_like_database(service: Mapping[str, Any]) -> bool:
    """Return whether a service has a database's image or variables, or a volume for its data."""
    if _IMAGE.search(str(service.get("image"))) or _has_servers_variable(service, _VARIABLE):
        return True
    volumes = service.get("volumes")
    if not isinstance(volumes, list):
        return False
    mounts = (volume.get("target") if isinstance(volume, dict) else volume for volume in volumes)
    return any(_DATA_FOLDER.search(str(mount)) for mount in mounts)


def _has_servers_variable(service: Mapping[str, Any], variable: re.Pattern[str]) -> bool:
    environment = service.get("environment")
    if not isinstance(environment, list | dict):
        return False
    names = [str(entry).partition("=")[0] for entry in environment]
    # Clients use the same variables, and add an address. That alone rules out no server, since a
    # stack may give all its services one set of variables.
    if any(map(_ADDRESS_VARIABLE.fullmatch, names)) and not service.get("volumes"):
        return False
    return any(map(variable.fullmatch, names))
