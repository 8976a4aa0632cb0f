"""Combines the summary and the message of a status document into one text.

``wait`` imports this module, so it must not import the code that derives a status.
"""

from __future__ import annotations

import re

from bridge.model.reasons import State

ASK_OPERATORS = "ask the swarm's operators to"
KEEP_FORMER_VALUE = "Do not revoke the former value"
UNTESTED = (
    "The new one is untested, since the bridge reports no health check, `verify`, `precheck` or"
    " finished run"
)

_HELD_BACK = re.compile(
    r"[^:]+: \S+ is held back, since it (?P<outcome>failed on \S+): (?P<cause>.+)", re.DOTALL
)


def summary_with_message(summary: str, message: str, state: str) -> str:
    """Append the bridge's message, a cause or a rollout's progress, to a secret's summary line."""
    if not message:
        return summary
    if state == State.ROLLING:
        return f"{summary} ({message})"
    outcome, _, cause = message.partition(": ")
    if cause and summary.startswith((f"{outcome};", f"{outcome} and ")):
        message = cause  # the summary has said which version failed where
    elif (held := _HELD_BACK.fullmatch(message)) and held["outcome"] in summary:
        message = held["cause"]  # the service that is held back is healthy
    return f"{summary}. Cause: {message}"
