"""The label that records a service's restarts, which a short task history would lose."""

from __future__ import annotations

import json
from collections.abc import Mapping

from bridge.errors import PARSE_ERRORS

Restarts = Mapping[str, tuple[float, ...]]
"""By slot or node: when the latest two tasks were created whose predecessors Swarm has dropped."""


def write_restarts(restarts: Restarts) -> str:
    """Serialise the times of a service's restarts for the label ``restarts.<service id>``."""
    return json.dumps(restarts, sort_keys=True)


def read_restarts(text: str) -> Restarts:
    """Parse the label ``restarts.<service id>``; return no restarts if it is damaged."""
    try:
        return {slot: tuple(map(float, times)) for slot, times in json.loads(text).items()}
    except PARSE_ERRORS:
        return {}
