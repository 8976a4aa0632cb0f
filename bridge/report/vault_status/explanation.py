"""Combines the summary and the message of a status document into one text.

``wait`` imports this module, so it must not import the code that derives a status.
"""

from bridge.model.reasons import State

ASK_OPERATORS = "ask the swarm's operators to"
KEEP_FORMER_VALUE = "Do not revoke the former value"
TEST_NEW_VALUE = "test the new value before you revoke the former one"
UNTESTED = "The new one is untested"


def summary_with_message(summary: str, message: str, state: str) -> str:
    """Append the bridge's message, a cause or a rollout's progress, to a secret's summary line."""
    if not message:
        return summary
    return f"{summary} ({message})" if state == State.ROLLING else f"{summary}. Cause: {message}"
