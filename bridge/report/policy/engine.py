"""The bridge's calls of the engine's API, as a table and as JSON."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from bridge.model.swarm.engine_rights import RIGHTS


def engine_calls_table() -> Iterator[str]:
    """Yield the lines of a Markdown table of the Docker API calls that the bridge may make."""
    yield "| call | query | needed to |"
    yield "| --- | --- | --- |"
    for right in RIGHTS:
        query = f"`{right.query}`" if right.query else "-"
        off = "*Optional, not through the guard:* " if right.optional else ""
        yield f"| `{right}` | {query} | {off}{right.why} |"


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
