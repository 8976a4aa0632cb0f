"""Shows the answers to requests in Vault below the table of ``status``."""

from __future__ import annotations

from collections.abc import Iterator

from bridge.model.stored.vault_requests import RequestResult
from bridge.model.text.times import largest_unit, moment
from bridge.report.vault_status.requests import RequestsStatus, answer_line

RECENT = 86400.0
"""Seconds for which the table shows an answer."""

MOST_SHOWN = 3
"""Answers that are shown whatever their result; earlier ones only if they are not ``done``."""


def request_lines(status: RequestsStatus | None, name: str, now: float) -> Iterator[str]:
    """Yield why requests are not read, and the latest answers; with a name, those about it."""
    if status is None or status.state == "Off":
        return
    if status.message:
        yield f"Requests in Vault are not read: {status.message}"
    recent = [answer for answer in status.answers if now - moment(answer.at) < RECENT]
    if name:
        recent = [answer for answer in recent if {"", name} & _secrets_in(answer.request)]
    undone = [answer for answer in recent[MOST_SHOWN:] if answer.result != RequestResult.DONE]
    for answer in reversed(recent[:MOST_SHOWN] + undone):
        yield f"In Vault, {largest_unit(now - moment(answer.at))} ago: {answer_line(answer)}"


def _secrets_in(request: str) -> set[str]:
    return set(request.partition(" ")[2].split(","))
