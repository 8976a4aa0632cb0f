"""The label that records a service's restarts, which a short task history would lose."""

from __future__ import annotations

import json
from collections.abc import Mapping

from bridge.errors import PARSE_ERRORS

Restarts = Mapping[str, tuple[float, ...]]
"""By slot or node: when the latest two tasks were created whose predecessors Swarm has dropped."""


def write_restarts(restarts: Restarts) -> str:
    """Return the label's value."""
    return json.dumps(restarts, sort_keys=True)


def read_restarts(text: str) -> Restarts:
    """Parse the label's value; a damaged one holds no restarts."""
    try:
        return {slot: tuple(map(float, times)) for slot, times in json.loads(text).items()}
    except PARSE_ERRORS:
        return {}
