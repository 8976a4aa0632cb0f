"""Recognises a database server in a Compose file. It is a guess, and so only causes a warning."""

from __future__ import annotations

import re
from collections.abc import Mapping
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


def looks_like_redis(service: Mapping[str, Any]) -> bool:
    """Return whether a service has the image of Redis or a fork, or starts such a server."""
    start = " ".join(str(service.get(key)) for key in ("entrypoint", "command", "environment"))
    return bool(_REDIS_IMAGE.search(str(service.get("image"))) or _REDIS_COMMAND.search(start))


def looks_like_database(service: Mapping[str, Any]) -> bool:
    """Return whether a service has a database's image, or a volume where one keeps its data."""
    if _IMAGE.search(str(service.get("image"))):
        return True
    volumes = service.get("volumes")
    if not isinstance(volumes, list):
        return False
    mounts = (volume.get("target") if isinstance(volume, dict) else volume for volume in volumes)
    return any(_DATA_FOLDER.search(str(mount)) for mount in mounts)
