"""The bridge's calls of the engine's API, as JSON."""

from __future__ import annotations

from typing import Any

from bridge.model.swarm.engine_rights import RIGHTS


def permitted_engine_calls_json() -> list[dict[str, Any]]:
    """Return the Docker API calls that the bridge may make, as JSON.

    Each call's ``pattern`` is a regular expression for the whole URL path, including its query.
    """
    return [
        {
            "method": right.method,
            "path": right.path,
            "pattern": right.pattern,
            "optional": right.optional,
            "why": right.why,
        }
        for right in RIGHTS
    ]
