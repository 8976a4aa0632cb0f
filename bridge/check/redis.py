"""Recognises a Redis server by its settings. It is a guess, and so only causes a warning."""

import re
from collections.abc import Iterable, Mapping
from typing import Any

from bridge.setup.redis import starts_redis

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


def looks_like_redis(spec: Mapping[str, Any], image: Mapping[str, Any] | None) -> bool:
    """Return whether a service has the image, command or variables of Redis or a fork.

    Args:
        image: Its image as the engine inspects it; None if that is not known.
    """
    container = spec["TaskTemplate"].get("ContainerSpec") or {}
    of_image = (image or {}).get("Config") or {}
    variables = [*(container.get("Env") or ()), *(of_image.get("Env") or ())]
    start = [*(container.get("Command") or ()), *(container.get("Args") or ()), *variables]
    if starts_redis(container.get("Image", ""), start):
        return True
    names = [variable.partition("=")[0] for variable in variables]
    # Clients use the same variables, and add an address. That alone rules out no server, since a
    # stack may give all its services one set of variables.
    has_volume = container.get("Mounts") or of_image.get("Volumes")
    if any(map(_ADDRESS_VARIABLE.fullmatch, names)) and not has_volume:
        return False
    return any(map(_VARIABLE.fullmatch, names))
