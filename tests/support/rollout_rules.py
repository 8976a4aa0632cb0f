"""Rollout rules under which a scene is easy to follow."""

from bridge.model.configuration.desired import Rollout


def serial_rollout(**rules):
    """Return rules that update one service at a time, also if its files stay the same."""
    serial = {
        "max_in_flight": 1,
        "part_in_flight": 0.0,
        "starts_with_one": False,
        "skips_unchanged": False,
    }
    return Rollout(**serial | rules)
