"""Prints one secret in full: its versions, services, aliases, rollouts and stored notes."""

from collections.abc import Iterable, Sequence
from itertools import chain
from typing import Any

from rich.console import Console
from rich.table import Column, Table
from rich.text import Text

from bridge.decide.status.details import (
    alias_summaries,
    rollout_history_lines,
    services_using_version,
    services_with_version,
    swarm_message_lines,
)
from bridge.decide.status.standing import SET_ASIDE_IN_PART, setback_of, standing_of
from bridge.decide.status.stored_notes import stored_notes_of
from bridge.model.configuration.desired import AskedBy
from bridge.model.cycle.conditions import Condition, Hold
from bridge.model.stored.history import (
    without_quarantines_from_adoption,
)
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.text.names import abbreviated_list
from bridge.model.vault.view import NOT_QUERIED
from bridge.report.next_step import unconfirmed_users_lines
from bridge.report.revocation import revocation_lines
from bridge.report.status.messages import detail_lines
from bridge.report.status.table import (
    age_text,
    lease_lines,
    reason_text,
    state_cell,
    task_count_text,
    unchecked_credential_lines,
)
from bridge.report.terminal.rows import (
    STYLE_BY_STATE,
    new_table,
    print_table,
    print_wrapped,
)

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
        *revocation_lines([condition]),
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
        "Rolls": rollout_history_lines(versions, swarm),
        "Marks": list(map(str, stored_notes_of(condition.name, versions, swarm))),
        "Credentials": lease_lines(condition, now, limits=True),
        "Reported by Swarm": swarm_message_lines(condition, swarm),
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
            ", ".join(services_using_version(version, swarm)) or "-",
        )
    return table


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
                "services": services_with_version(version, swarm),
            }
            for version in versions
        ],
        "marks": [str(mark) for mark in stored_notes_of(condition.name, versions, swarm)],
        "next_deploy_restarts": sorted({name for alias in aliases for name in alias.restarts}),
    }
