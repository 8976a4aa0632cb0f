"""Lists the pauses, requests, approvals and quarantines that the swarm stores about a secret.

``status NAME`` and the page show them as "Marks".
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from bridge.model.stored.history import (
    VersionHistory,
    without_quarantines_from_adoption,
)
from bridge.model.stored.requests import RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import (
    parse_seconds_or_none,
    timestamp,
)


@dataclass(frozen=True, slots=True)
class StoredNote:
    """A fact that the swarm stores about a secret, such as a pause, approval or quarantine.

    Attributes:
        at: When it was stored, seconds since the epoch; None if unknown.
    """

    what: str
    at: float | None
    why: str

    def __str__(self) -> str:
        when = f" ({timestamp(self.at)})" if self.at is not None else ""
        return f"{self.what}{when}" + (f": {self.why}" if self.why else "")


def stored_notes_of(
    name: str, versions: Iterable[SecretVersion], swarm: SwarmView
) -> tuple[StoredNote, ...]:
    """Return a secret's pauses, requests, approvals, refusals and quarantines, for display.

    The notes about the whole secret come first, and then those about each version.
    """
    return (*_notes_on_whole_secret(name, swarm), *_notes_on_versions(versions, swarm))


def _notes_on_whole_secret(name: str, swarm: SwarmView) -> Iterator[StoredNote]:
    if pause := swarm.pause_of(name):
        scope = "all secrets" if "" in swarm.pauses else "this secret"
        yield StoredNote(
            f"{_operator(pause.by)}: pause of {scope}",
            parse_seconds_or_none(pause.at),
            pause.why,
        )
    if verdict := swarm.verdicts.get(name):
        text = f"v{verdict.identity.version} is refused ({verdict.reason})"
        yield StoredNote(text, None, verdict.message)
    if request := swarm.operator_requests.get(name):
        for command in (request, *request.then):
            yield StoredNote(
                f"{_operator(command.by)}: {command.text}",
                parse_seconds_or_none(command.at),
                command.why,
            )
        if request.refused:
            yield StoredNote(f"Refused: {request.do}", None, request.refused)
    if approval := swarm.approvals.get(name):
        text = f"{_operator(approval.by)}: approve v{approval.version}"
        if approval.outside_windows:
            text += " outside windows"
        yield StoredNote(text, parse_seconds_or_none(approval.at), approval.why)
    if fields := swarm.fields.get(name):
        yield StoredNote(
            f"{_operator(fields.by)}: apply file fields",
            parse_seconds_or_none(fields.at),
            fields.refused,
        )
    if refusal := swarm.refusals.get(name):
        text = f"Refused by a server: {refusal.reason}"
        yield StoredNote(text, parse_seconds_or_none(refusal.at), refusal.message)


def _notes_on_versions(versions: Iterable[SecretVersion], swarm: SwarmView) -> Iterator[StoredNote]:
    for version in without_quarantines_from_adoption(tuple(versions)):
        label = str(version.name)
        if (request := version.operator_request) and not version.is_quarantined_for_all:
            text = f"{_operator(request.by)}: `{request.do}` chose {label} for the services"
            if request.do in (RequestCommand.ROTATE, RequestCommand.RESYNC):
                text = f"{_operator(request.by)}: `{request.do}` created {label}"
            yield StoredNote(text, parse_seconds_or_none(request.at), request.why)
        if version.deletion:
            yield StoredNote(f"{label} is {version.deletion} in Vault", None, "")
        for mark in VersionHistory(version).quarantines_and_blocks():
            service = swarm.service_by_id.get(mark.service_id)
            name = service.name if service else mark.service_id
            if mark.service_id in swarm.removed_service_ids(version):
                name = "a removed service"
            subject = f"{label} on {name}" if name else label
            yield StoredNote(f"{subject} {mark.what}", parse_seconds_or_none(mark.at), mark.why)


def _operator(name: str) -> str:
    return f"Operator {name}" if name else "Operator"
