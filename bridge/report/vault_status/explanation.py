"""Combines the summary and the message of a status document into one text.

``wait`` imports this module, so it must not import the code that derives a status.
"""

from __future__ import annotations

import re

from bridge.model.reasons import State
from bridge.model.text.engine_phrases import translate_engine_phrases

ASK_OPERATORS = "ask the swarm's operators to"
KEEP_FORMER_VALUE = "Do not revoke the former value"

_OLDER_FAILURE = re.compile(
    r"(?P<outcome>v\d+ failed on \S+): (?P<cause>.+)\. (?:It|The service) is back on \S+\.",
    re.DOTALL,
)
_HELD_BACK = re.compile(
    r"[^:]+: \S+ is held back, since it (?P<outcome>failed on \S+): (?P<cause>.+)", re.DOTALL
)


def summary_with_message(summary: str, message: str, state: str) -> str:
    """Append the bridge's message, a cause or a rollout's progress, to a secret's summary line."""
    if not message:
        return summary
    message = translate_engine_phrases(message)  # an older bridge may have written it
    if state == State.ROLLING:
        return f"{summary} ({message})"
    outcome, _, cause = message.partition(": ")
    if cause and summary.startswith((f"{outcome};", f"{outcome} and ")):
        message = cause  # the summary has said which version failed where
    elif (held := _HELD_BACK.fullmatch(message)) and held["outcome"] in summary:
        message = held["cause"]  # the service that is held back is healthy
    return f"{summary}. Cause: {message}"


def summary_with_parsed_cause(summary: str, message: str, state: str) -> str:
    """Return a summary followed by its cause, for a document that an older bridge has written.

    Such a document has no field ``error``, so the cause of a failure is parsed from ``message``.
    """
    failed = _OLDER_FAILURE.fullmatch(translate_engine_phrases(message))
    repeats_summary = failed and summary.startswith(failed["outcome"])
    return summary_with_message(
        summary, failed["cause"] if failed and repeats_summary else message, state
    )
