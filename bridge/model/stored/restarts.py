"""The label with a service's restarts of which Swarm's task history keeps no trace."""

from __future__ import annotations

import json
from collections.abc import Mapping

from bridge.errors import PARSE_ERRORS

Restarts = Mapping[str, tuple[float, ...]]
"""The creation times of the latest two tasks that replaced a forgotten one, by slot or node."""


def write_restarts(restarts: Restarts) -> str:
    """Return the label's value."""
    return json.dumps(restarts, sort_keys=True)


def read_restarts(text: str) -> Restarts:
    """Parse the label's value; a damaged one holds no restarts."""
    try:
        return {slot: tuple(map(float, times)) for slot, times in json.loads(text).items()}
    except PARSE_ERRORS:
        return {}
