"""Builds the status document ``requests``, which answers the requests written to Vault."""

from dataclasses import dataclass

from bridge.model.stored.vault_requests import OLD_ANSWER_SECONDS, RequestAnswer
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds

REQUESTS = "requests"


@dataclass(frozen=True, kw_only=True, slots=True)
class RequestsStatus:
    """The document in Vault that holds the bridge's answers to operators' requests.

    It also says whether the bridge reads the path in ``vault.requests`` at all.

    Attributes:
        state: ``Reading``, ``Starting``, ``Unreadable`` or ``Off``.
        message: Why the state is not ``Reading``.
        summary: The latest answer, in one line. Vault keeps a limited number of versions, so it may
            drop a request before the bridge has read it. Recent answers that report such a loss are
            put in front.
        answers: Newest first.
    """

    path: str
    state: str
    message: str
    summary: str
    answers: tuple[RequestAnswer, ...]


def requests_status(swarm: SwarmView, *, configured: bool) -> RequestsStatus | None:
    """Return the status document about operators' requests in Vault.

    The result is None if ``vault.requests`` has never been in use.
    """
    log = swarm.vault_requests
    if not configured and log.read_from is None:
        return None
    state, message = "Reading", ""
    if not (configured or log.path):
        state = "Off"
        message = "`vault.requests` is not set: nothing that is written now is carried out"
    elif not swarm.has_state:
        state = "Starting"
        message = (
            "the swarm has no state config: the first secret creates it, and if it was lost, an"
            " operator's `vault-bridge resume`"
        )
    elif log.problem:
        state, message = "Unreadable", log.problem
    elif not log.after:
        state, message = "Starting", "the bridge has yet to read the path for the first time"
    latest = log.answers[-1:]
    since = parse_seconds(latest[0].at) - OLD_ANSWER_SECONDS if latest else 0.0
    lost = [
        a for a in log.answers[:-1] if a.is_for_dropped_versions and parse_seconds(a.at) > since
    ]
    return RequestsStatus(
        path=log.path,
        state=state,
        message=message,
        summary=" ".join(map(answer_line, (*lost, *latest))),
        answers=log.answers[::-1],
    )


def answer_line(answer: RequestAnswer) -> str:
    """Return one line that names an operator's request and gives the bridge's answer to it."""
    details = ", by ".join(filter(None, (answer.request, answer.by)))
    subject = f"Request {answer.version}" + (f" ({details})" if details else "")
    return f"{subject} is {answer.result}: {answer.message}"
