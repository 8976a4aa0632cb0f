"""Lists what programs can rely on, a line for each item.

Run as a script with a release on ``PYTHONPATH``, it prints that release's ``surface.txt``.
"""

import dataclasses
import enum
import importlib
import inspect
from unittest.mock import Mock

import click
from bridge.model.events import Event
from bridge.report.log_schema import log_schema

from bridge.cli import all_commands, cli
from bridge.config.editor_schema import json_schema
from bridge.errors import Exit
from bridge.model.reasons import Reason, State
from bridge.publish.routes import pages
from bridge.report import metric_list

_PACKAGES = """
    apply check config keys.durations loop loop.watch operate report.metrics report.policy
    report.status servers.swarm servers.vault servers.vault.http servers.vault.leases
"""
_NAMES = """
    __version__ LEAST_ENGINE_API SUPPORTED cli.main loop.Loop report.status.status_json
    report.policy.policy_hcl sources.kinds.KINDS sources.kind.Kind sources.kind.Prepared
    sources.kind.NewCredential model.source.Source keys.base.Model model.actions.MintGeneration
    model.desired.Desired model.findings.Finding model.identity.Identity model.leased.Leased
    model.rule.Rule model.vault_view.Document model.vault_view.KvDocument model.vault_view.KvVersion
    sources.folder.Apart sources.folder.Folder sources.folder.Unit sources.mistakes.Mistakes
"""


def surface():
    """Return what to check the records against. Those up to 70793cf3 have Python names too."""
    return {*recorded_surface(), *_python()}


def recorded_surface():
    """Return what a new release records here. Its Python names go to ``importable.txt``."""
    metrics = [m for m in vars(metric_list).values() if isinstance(m, metric_list.Metric)]
    schema, log = json_schema(), log_schema()
    return {
        *_commands(),
        *(f"key {key}" for key in _keys(schema, schema["$defs"], "")),
        *(f"exit {code.name} {code.value}" for code in Exit),
        *(f"route {path}" for path in pages(Mock())),
        *(f"metric {m.full} {part}" for m in metrics for part in (m.kind, *m.labels)),
        *(f"event {event}" for event in Event),
        *(f"log field {field}" for field in log["properties"]),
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


def _python():
    names = _NAMES.split()
    for package in _PACKAGES.split():
        names += (f"{package}.{name}" for name in _exported_by(package))
    for name in names:
        module, _, last = f"bridge.{name}".rpartition(".")
        found = getattr(importlib.import_module(module), last)
        yield from _signature(name, found)
        if inspect.isclass(found):
            ours = (base for base in found.__mro__ if base.__module__.startswith("bridge."))
            for member in {m for base in ours for m in vars(base) if not m.startswith("_")}:
                yield from _signature(f"{name}.{member}", getattr(found, member))


def _exported_by(package):
    try:
        return importlib.import_module(f"bridge.{package}").__all__
    except (ModuleNotFoundError, AttributeError):
        return ()  # an older release; in today's code its recorded lines are then missed


def _signature(name, found):
    yield f"python {name}"
    if not callable(found):
        return  # a constant, which may be an instance of a dataclass
    is_ours = inspect.isclass(found) and inspect.isfunction(found.__init__)
    if not (is_ours or inspect.isroutine(found) or dataclasses.is_dataclass(found)):
        return
    parameters = inspect.signature(found).parameters.values()
    if isinstance(found, enum.EnumType):
        # The releases were recorded on Python 3.11. Later ones describe any enum as `(*values)`.
        _, *of_metaclass = inspect.signature(type(found).__call__).parameters.values()
        parameters = [p for p in of_metaclass if p.kind != p.VAR_POSITIONAL]
    required = [p.name for p in parameters if p.default is p.empty]
    yield f"python {name} requires({', '.join(required)})"
    for place, p in enumerate(parameters):
        if p.default is not p.empty:
            yield f"python {name}({p.name}=)" + ("" if p.kind == p.KEYWORD_ONLY else f" at {place}")


if __name__ == "__main__":
    print("\n".join(sorted(recorded_surface())))
