"""`adopt --locate`: lists a task's file with each hand-made value in use."""

from __future__ import annotations

import time
from collections.abc import Collection
from contextlib import closing
from dataclasses import asdict

import click

from bridge.cli.output import say
from bridge.cli.shared import print_json
from bridge.config import Configuration
from bridge.model.swarm.nodes import Node
from bridge.observe.swarm.read import read_swarm_view
from bridge.operate.locate import ValueInUse, values_in_use
from bridge.runtime.processes import this_host
from bridge.servers.swarm import Swarm


def read_values_in_use(configuration: Configuration, required: Collection[str]) -> list[ValueInUse]:
    """Return the values of all entries. Raises ``click.UsageError`` without a required entry."""
    desired = configuration.desired
    if unknown := set(required) - {secret.name for secret in desired.secrets}:
        raise click.UsageError(f"there is no entry {', '.join(sorted(unknown))} below `secrets`")
    with closing(Swarm(configuration.settings.docker)) as swarm:
        view = read_swarm_view(swarm, desired.instance, time.time())
        node_names = {node.id: node.name for node in map(Node.read, swarm.nodes())}
    namespace = configuration.settings.vault.namespace
    return list(values_in_use(desired, view, node_names, this_host(), namespace))


def print_locations(configuration: Configuration, names: Collection[str], *, as_json: bool) -> None:
    """Print a row for each value that can be copied, and name the others on stderr."""
    rows = []
    for value in read_values_in_use(configuration, names):
        if names and value.secret.name not in names:
            continue
        source = value.secret.source
        if value.why_not_copied or not value.files:
            why = value.why_not_copied or "no running task has it"
            say(f"{value.docker.name}: write its value to {source} yourself: {why}", err=True)
            continue
        entry = {
            "name": value.name,
            "mount": source.mount,
            "path": source.vault_path,
            "field": value.content.field,
            "encoding": value.content.decode or "text",
        }
        rows.append(entry | asdict(value.files[0]) | {"id": value.docker.id})
    if as_json:
        print_json({"files": rows})
        return
    for row in rows:
        line = list(map(str, row.values()))
        if all(cell.isprintable() for cell in line):
            click.echo("\t".join(line))
        else:  # whoever names a target must not add rows
            say(f"{row['name']}: copy it yourself: a name has a control character", err=True)
