"""Lists the commands, keys, exit codes, routes, metrics, events and reasons, a line for each item.

Run as a script with a release on ``PYTHONPATH``, it prints that release's ``surface.txt``.
"""

from unittest.mock import Mock

import click

from bridge.cli import cli
from bridge.config.editor_schema import json_schema
from bridge.errors import Exit
from bridge.model.reasons import Reason, State
from bridge.model.reporting.events import FIELDS, Event
from bridge.publish.routes import route_handlers
from bridge.report.metrics import definitions
from docs.man_page import all_commands


def surface():
    metrics = definitions.METRICS
    schema = json_schema()
    return {
        *_commands(),
        *(f"key {key}" for key in _keys(schema, schema["$defs"], "")),
        *(f"exit {code.name} {code.value}" for code in Exit),
        *(f"route {path}" for path in route_handlers(Mock())),
        *(f"metric {m.full_name} {part}" for m in metrics for part in (m.kind, *m.labels)),
        *(f"event {event}" for event in Event),
        *(f"log field {field}" for field in FIELDS),
        *(f"reason {reason}" for reason in Reason),
        *(f"state {state}" for state in State),
    }


def _commands():
    for name, command in {"vault-bridge": cli, **all_commands()}.items():
        for parameter in command.params:
            for flag in (*parameter.opts, *parameter.secondary_opts):
                yield f"command {name} {flag}"
            if parameter in cli.params and command is not cli:
                continue
            if isinstance(parameter.type, click.Choice):
                for choice in parameter.type.choices:
                    yield f"command {name} {parameter.opts[-1]}={choice}"


def _keys(node, known, path):
    if not isinstance(node, dict):
        return
    if "$ref" in node:
        yield from _keys(known[node["$ref"].rpartition("/")[2]], known, path)
    for value in node.get("enum", [node["const"]] if "const" in node else ()):
        yield f"{path}={value}"
    for option in (*node.get("anyOf", ()), *node.get("oneOf", ())):
        yield from _keys(option, known, path)
    for key, child in node.get("properties", {}).items():
        yield f"{path}.{key}"
        yield from _keys(child, known, f"{path}.{key}")
    yield from _keys(node.get("items"), known, f"{path}[]")
    yield from _keys(node.get("additionalProperties"), known, f"{path}.*")


if __name__ == "__main__":
    print("\n".join(sorted(surface())))
