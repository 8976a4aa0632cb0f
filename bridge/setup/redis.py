"""Recognises a Redis server by its settings. It is a guess, and so only causes a warning."""

import re
from collections.abc import Iterable, Mapping
from typing import Any

_IMAGE = re.compile(
    r"(?:^|[/_-])(?:redis|valkey|keydb|dragonfly)(?:-stack)?(?:-server|-cluster)?(?:[:@}]|$)"
)
_COMMAND = re.compile(r"\brequirepass\b|\b(?:redis|valkey|keydb)-server\s+[-/]")
_VARIABLE = re.compile(r"(?:REDIS|VALKEY|KEYDB)_PASSWORD(?:_FILE)?")
_ADDRESS_VARIABLE = re.compile(
    r"(?:POSTGRES|POSTGRESQL|MYSQL|MARIADB|MONGO|MONGODB|REDIS|VALKEY|KEYDB)_(?:HOST|URL|URI)"
)

_PAGE = "docs/how-to/other-backends.md#redis-or-valkey"
REDIS_GIST = f"it seems to be a Redis server, which may accept only one password at a time: {_PAGE}"


def redis_warning(secrets: Iterable[str]) -> str:
    """Return the warning for a Redis server that takes these secrets."""
    return (
        f"it seems to be a Redis server, and takes {', '.join(secrets)}. With `--requirepass` it"
        " accepts one password at a time, so a client that is rolled before it fails, and the new"
        " value is set aside. If that is this password, let Redis accept both during a rotation, or"
        f" give the clients ACL users: {_PAGE}"
    )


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
    if _IMAGE.search(str(service.get("image"))) or _COMMAND.search(start):
        return True
    environment = service.get("environment")
    if not isinstance(environment, list | dict):
        return False
    names = [str(entry).partition("=")[0] for entry in environment]
    # Clients use the same variables, and add an address. That alone rules out no server, since a
    # stack may give all its services one set of variables.
    if any(map(_ADDRESS_VARIABLE.fullmatch, names)) and not service.get("volumes"):
        return False
    return any(map(_VARIABLE.fullmatch, names))
