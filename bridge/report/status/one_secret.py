"""Prints one secret in full: versions, services, rolls, and the marks with who and why."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from rich.console import Console
from rich.table import Table
from rich.text import Text

from bridge.model.cycle.conditions import Condition, Hold
from bridge.model.stored.marks import FAILURES
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import largest_unit, moment
from bridge.report.status.marks import marks_of
from bridge.report.status.table import age, lease_words, tasks_of, words_of
from bridge.report.terminal.colours import OF_STATE
from bridge.report.terminal.rows import print_table, print_words


def _head(condition: Condition, source: str) -> Text:
    vault = condition.vault_version
    told = "" if vault is None else f", version {vault} in Vault"
    return Text.assemble(
        (condition.name, "bold"),
        "  ",
        (condition.state, OF_STATE[condition.state]),
        f": {condition.reason}",
        f"  from {source}{told}" if source else "",
    )


def print_one(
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
        holds: What is held, to show it even if the secret has a worse state.
        source: Its place in Vault; empty if it is not in the configuration.
    """
    mirrors = swarm.mirrors_of(instance, condition.name)
    console.print(_head(condition, source), soft_wrap=not console.is_terminal)
    for line in words_of(condition, holds=holds):
        print_words(line, console)
    print_words("", console)
    print_table(_versions(mirrors, swarm, now), console, spare=("MIRRORED", "USED BY"))
    print_words("", console)
    print_table(_services(condition, now), console)
    parts = {
        "Rolls": list(_rolls(mirrors, swarm)),
        "Marks": list(map(str, marks_of(condition.name, mirrors, swarm))),
        "Credentials": lease_words(condition, now),
    }
    for title, lines in parts.items():
        if lines:
            print_words("", console)
            print_words(title, console, style="bold")
        for line in lines:
            print_words(f"  {line}", console)


def _grid(*titles: str) -> Table:
    table = Table(box=None, pad_edge=False, header_style="bold")
    for title in titles:
        table.add_column(title, no_wrap=title != "USED BY", overflow="fold")
    return table


def _versions(mirrors: Sequence[SecretVersion], swarm: SwarmView, now: float) -> Table:
    table = _grid("VERSION", "DOCKER SECRET", "MADE IN VAULT", "MIRRORED", "STANDING", "USED BY")
    for mirror in mirrors:
        users = swarm.services_by_secret.get(mirror.id, ())
        table.add_row(
            f"v{mirror.identity.version}",
            mirror.docker_name,
            mirror.identity.created.partition(".")[0].removesuffix("Z") + "Z",
            f"{age(mirror.created, now)} ago",
            standing(mirror),
            ", ".join(sorted(service.name for service in users)) or "-",
        )
    return table


def standing(mirror: SecretVersion) -> str:
    """Return the state of a version, in one or two words."""
    if mirror.leased and mirror.leased.ended:
        return "ended"
    if mirror.leased and mirror.leased.retiring:
        return "retiring"
    if mirror.asides:
        return "set aside" if "" in mirror.asides else "set aside in part"
    if mirror.unused:
        return "failed" if mirror.has_failed else "unused"
    if mirror.has_failed:
        return "failed before"
    if mirror.good:
        return "good"
    return "untried" if any(map(mirror.untried, mirror.records)) else "on trial"


def _services(condition: Condition, now: float) -> Table:
    table = _grid("SERVICE", "VERSION", "TASKS", "CHANGED", "STATE", "REASON", "ASKED BY")
    for service in condition.services:
        version = "-" if service.version is None else f"v{service.version}"
        changed = f"{age(service.changed, now)} ago" if service.changed is not None else "-"
        table.add_row(
            service.name,
            version,
            tasks_of(service),
            changed,
            Text(service.state, style=OF_STATE[service.state]),
            service.reason,
            service.asked_by,
        )
    return table


def _rolls(mirrors: Sequence[SecretVersion], swarm: SwarmView) -> Iterator[str]:
    """Yield the recorded rolls, the newest first."""
    found = [roll for mirror in mirrors for roll in _rolls_to(mirror, swarm)]
    yield from (words for _, words in sorted(found, reverse=True))


def _rolls_to(mirror: SecretVersion, swarm: SwarmView) -> Iterator[tuple[str, str]]:
    """Yield a time and a line for each roll to a version.

    Of a roll that failed only the mark stays: its record is dropped when the service has gone back.
    """
    version, services = f"v{mirror.identity.version}", swarm.service_by_id
    failed = {place: mark.at for place, mark in mirror.asides.items() if mark.by in FAILURES}
    for place, at in failed.items():
        if place in services:
            yield at, f"{version} on {services[place].name}: failed {at}"
    for place, record in mirror.records.items():
        if place in services and place not in failed:
            ended = "not finished"
            if record.done:
                ended = f"took {largest_unit(moment(record.done) - moment(record.at))}"
            yield record.at, f"{version} on {services[place].name}: begun {record.at}, {ended}"


def one_json(condition: Condition, swarm: SwarmView, instance: str) -> dict[str, Any]:
    """Return what ``status NAME --json`` has in addition: each version, and the marks."""
    return {
        "version_details": [
            {
                "version": mirror.identity.version,
                "docker_secret": mirror.docker_name,
                "created": mirror.identity.created,
                "standing": standing(mirror),
                "good": mirror.good or None,
                "services": sorted(
                    service.name for service in swarm.services_by_secret.get(mirror.id, ())
                ),
            }
            for mirror in swarm.mirrors_of(instance, condition.name)
        ],
        "marks": [
            str(mark)
            for mark in marks_of(condition.name, swarm.mirrors_of(instance, condition.name), swarm)
        ],
    }
