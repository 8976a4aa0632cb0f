"""Prints one secret in full: its versions, services, aliases, rollouts and stored notes.

The notes are its pauses, approvals and quarantines. The status page shows them too, as "Marks".
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain
from typing import Any

from rich.console import Console
from rich.table import Column, Table
from rich.text import Text

from bridge.model.configuration.desired import AskedBy
from bridge.model.cycle.conditions import Condition, Hold
from bridge.model.reasons import Reason
from bridge.model.stored.history import (
    RolloutAttempt,
    VersionHistory,
    without_quarantines_from_adoption,
)
from bridge.model.stored.requests import RequestCommand, pause_of
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.text.times import (
    parse_seconds,
    parse_seconds_or_none,
    rounded_duration_text,
    timestamp,
)
from bridge.model.vault.view import NOT_QUERIED
from bridge.report.next_step import unconfirmed_users_lines
from bridge.report.status.aliases import alias_summaries
from bridge.report.status.messages import detail_lines
from bridge.report.status.table import (
    age_text,
    do_not_revoke_warnings,
    lease_lines,
    reason_text,
    state_cell,
    task_count_text,
    unchecked_credential_lines,
)
from bridge.report.terminal.rows import (
    STYLE_BY_STATE,
    abbreviated_list,
    new_table,
    print_table,
    print_wrapped,
)
from bridge.report.version_outcome import SET_ASIDE_IN_PART, setback_of, standing_of

_MAPPING_ORIGINS = {
    AskedBy.FILE: "the configuration",
    AskedBy.LABEL: "its label",
    AskedBy.REFERENCE: "its spec",
}
"""The texts of the column NAMED IN, which shows where a service is mapped to the secret."""

_PLAIN_VERSION_STATES = {
    "set aside": "withdrawn",
    "ended": "revoked or expired",
    "dead": "no longer valid",
    "on trial": "not confirmed yet",
}
"""Plainer words that the table shows for some values of the JSON key ``standing``."""


def print_secret_details(
    condition: Condition,
    swarm: SwarmView,
    instance: str,
    console: Console,
    now: float,
    *,
    holds: Iterable[Hold] = (),
    source: str = "",
) -> None:
    """Print everything that is known about one secret.

    Args:
        holds: The plan's holds, which are shown even if the secret has a worse state.
        source: Its path or role in Vault; empty if it is not in the configuration.
    """
    versions = swarm.versions_of(instance, condition.name)
    heading = Text.assemble(
        (condition.shown_name, "bold"),
        "  ",
        (condition.state, STYLE_BY_STATE[condition.state]),
        f": {reason_text(condition)}",
        f"  from {source}" if source else "",
    )
    if source and condition.vault_version is not None:
        heading.append(f", version {condition.vault_version} in Vault")
    console.print(heading, soft_wrap=not console.is_terminal)
    details = list(detail_lines(condition, holds))
    for line in (
        *details,
        *unconfirmed_users_lines(condition.name, condition.unconfirmed_users),
        *unchecked_credential_lines([condition]),
        *do_not_revoke_warnings([condition]),
    ):
        print_wrapped(line, console)
    print_wrapped("", console)
    spare = "MIRRORED", "USED BY", "MADE IN VAULT"
    print_table(_version_table(versions, condition, swarm, now), console, spare=spare)
    print_wrapped("", console)
    print_table(_service_table(condition, now), console, spare=("NAMED IN", "CHANGED", "REASON"))
    parts = {
        "Also found": _outranked_finding_lines(condition, "\n".join(details)),
        "Aliases": list(map(str, alias_summaries(condition.name, swarm, instance))),
        "Rolls": _rollout_history_lines(versions, swarm),
        "Marks": list(map(str, stored_notes_of(condition.name, versions, swarm))),
        "Credentials": lease_lines(condition, now, limits=True),
        "Reported by Swarm": _swarm_message_lines(condition, swarm),
    }
    for title, lines in parts.items():
        if lines:
            print_wrapped("", console)
            print_wrapped(title, console, style="bold")
        for line in lines:
            print_wrapped(f"  {line}", console)


def _outranked_finding_lines(condition: Condition, printed: str) -> list[str]:
    """Return the lines that ``status NAME`` prints under the heading "Also found".

    The condition of a secret or service shows only its most important finding. These lines show the
    other findings, except those whose message is already in ``printed``.
    """
    findings = chain(condition.outranked, *(service.outranked for service in condition.services))
    new = (f for f in findings if f.message not in printed and f.message != NOT_QUERIED.message)
    lines = []
    for (message, reason), alike in group_by_key(((f.message, f.reason), f) for f in new).items():
        names = dict.fromkeys(finding.service or condition.name for finding in alike)
        lines.append(f"{abbreviated_list(list(names))}: {message} ({reason})")
    return lines


def _swarm_message_lines(condition: Condition, swarm: SwarmView) -> list[str]:
    """Return Swarm's update message and last task error of each service that is not up to date."""
    lines = []
    for reported in condition.services:
        service = swarm.service_by_name.get(reported.name)
        if service is None or reported.reason == Reason.UP_TO_DATE:
            continue
        if service.update_message:
            lines.append(f"{service.name}: {service.update_message}")
        failed = [task for task in swarm.tasks_by_service.get(service.id, ()) if task.error]
        if failed:
            latest = max(failed, key=lambda task: task.state_at)
            lines.append(f"{service.name}, task {latest.id[:12]}: {latest.error}")
    return lines


def _version_table(
    versions: Sequence[SecretVersion], condition: Condition, swarm: SwarmView, now: float
) -> Table:
    titles = "VERSION", "DOCKER SECRET", "MADE IN VAULT", "MIRRORED", "STANDING"
    table = new_table(
        *(Column(t, no_wrap=True) for t in titles), Column("USED BY", overflow="fold")
    )
    for version in without_quarantines_from_adoption(versions):
        identity = version.identity
        removed = " ".join(filter(None, (version.name.docker_name, "(removed)")))
        table.add_row(
            "-" if identity.is_hand_made else f"v{identity.version}",
            ", ".join(file.name for file in version.available_files.values()) or removed,
            "-"
            if identity.is_hand_made
            else identity.created.partition(".")[0].removesuffix("Z") + "Z",
            f"{age_text(version.created, now)} ago",
            _standing_in_plain_words(version, condition, swarm),
            ", ".join(_services_using_version(version, swarm)) or "-",
        )
    return table


def _services_using_version(version: SecretVersion, swarm: SwarmView) -> list[str]:
    """Return the names of the services that use a version.

    A service that is on another version, but has kept one of this version's files, is marked
    "(kept)".
    """
    names = {service.name for service in swarm.services_by_secret.get(version.id, ())}
    ids = {file.id for file in version.files.values()}
    kept = {s.name for s in swarm.services if any(ref.docker_id in ids for ref in s.references)}
    return [*sorted(names), *(f"{name} (kept)" for name in sorted(kept - names))]


def _standing_in_plain_words(version: SecretVersion, condition: Condition, swarm: SwarmView) -> str:
    word = standing_of(version, condition)
    text = _PLAIN_VERSION_STATES.get(word, word)
    if word == SET_ASIDE_IN_PART and (setback := setback_of(version, swarm)):
        where = "by an operator" if setback.cause == "set aside" else "on a service"
        text = f"{setback.cause} {where}"
    dates = version.content_dates
    if dates.unchanged:
        # With `files`, the others may be new.
        text += f", file {dates.oldest} unchanged" if dates.oldest else ", unchanged"
    return text


def _service_table(condition: Condition, now: float) -> Table:
    titles = "SERVICE", "VERSION", "TASKS", "CHANGED", "STATE", "REASON", "NAMED IN"
    table = new_table(*(Column(title, no_wrap=True) for title in titles))
    for service in condition.services:
        changed = f"{age_text(service.changed, now)} ago" if service.changed is not None else "-"
        table.add_row(
            service.name,
            service.shown_version,
            task_count_text(service),
            changed,
            state_cell(service),
            service.reason,
            _MAPPING_ORIGINS[service.asked_by],
        )
    return table


def _rollout_history_lines(versions: Sequence[SecretVersion], swarm: SwarmView) -> list[str]:
    """Return a line for each recorded rollout of a version to a service, the newest first."""
    rolls = (
        (
            attempt.failed or attempt.started,
            f"{m.name.short} on {service.name}: {_rollout_result_text(attempt)}",
        )
        for m in versions
        for service_id, attempt in VersionHistory(m).attempts.items()
        if (service := swarm.service_by_id.get(service_id))
    )
    return [line for _, line in sorted(rolls, reverse=True)]


def _rollout_result_text(attempt: RolloutAttempt) -> str:
    if attempt.failed:
        return f"failed {attempt.failed}"
    if attempt.skipped:
        return f"skipped {attempt.done}, since its files are unchanged"
    took = rounded_duration_text(parse_seconds(attempt.done) - parse_seconds(attempt.started))
    return f"begun {attempt.started}, " + (f"took {took}" if attempt.done else "not finished")


def secret_details_json(condition: Condition, swarm: SwarmView, instance: str) -> dict[str, Any]:
    """Return the keys that ``status NAME --json`` adds for a single secret.

    They list its versions, the notes that operators or the bridge have stored about it, and the
    services that the next deploy restarts.
    """
    versions = swarm.versions_of(instance, condition.name)
    aliases = alias_summaries(condition.name, swarm, instance)
    return {
        "version_details": [
            {
                "version": version.identity.version,
                "docker_secret": version.docker_name,
                "created": version.identity.created,
                "content_created": version.content_dates.created,
                "unchanged": version.content_dates.unchanged,
                "standing": standing_of(version, condition),
                "good": version.confirmed or None,
                "services": sorted(
                    service.name for service in swarm.services_by_secret.get(version.id, ())
                ),
            }
            for version in versions
        ],
        "marks": [str(mark) for mark in stored_notes_of(condition.name, versions, swarm)],
        "next_deploy_restarts": sorted({name for alias in aliases for name in alias.restarts}),
    }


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
    if pause := pause_of(swarm.pauses, name):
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
