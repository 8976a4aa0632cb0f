"""Shows below the table of ``status`` how the bridge answered the requests written to Vault."""

from collections.abc import Iterator

from bridge.model.stored.vault_requests import RequestResult
from bridge.model.text.times import parse_seconds, rounded_duration_text
from bridge.report.vault_status.requests import RequestsStatus, answer_line

ANSWER_SHOWN_SECONDS = 86400.0
"""Seconds for which the table shows an answer."""

MAX_ANSWERS_SHOWN = 3
"""This many of the latest answers are shown. Older ones are shown only if they are not ``done``."""


def request_lines(status: RequestsStatus | None, name: str, now: float) -> Iterator[str]:
    """Yield the lines of ``status`` about requests that operators have written to Vault.

    One line warns if the bridge does not read those requests. Each recent answer of the bridge gets
    a line. With a ``name``, only answers that concern that secret or all secrets are shown.
    """
    if status is None or status.state == "Off":
        return
    if status.message:
        yield f"Requests in Vault are not read: {status.message}"
    recent = [
        answer for answer in status.answers if now - parse_seconds(answer.at) < ANSWER_SHOWN_SECONDS
    ]
    if name:
        # A request is a command, and then the names of its secrets, if it has any.
        recent = [a for a in recent if {"", name} & set(a.request.partition(" ")[2].split(","))]
    undone = [
        answer for answer in recent[MAX_ANSWERS_SHOWN:] if answer.result != RequestResult.DONE
    ]
    for answer in reversed(recent[:MAX_ANSWERS_SHOWN] + undone):
        yield (
            f"In Vault, {rounded_duration_text(now - parse_seconds(answer.at))} ago: "
            f"{answer_line(answer)}"
        )
