"""Generates the reference pages from the code: ``make docs``."""

import json
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import click

from bridge.cli import cli
from bridge.cli.help import EXAMPLES
from bridge.cli.shared import COMMON_OPTIONS
from bridge.config import json_schema
from bridge.errors import Exit
from bridge.model.reporting.events import COMMON_FIELDS, EVENTS, FIELDS, Event
from bridge.report.metrics.definitions import METRICS, Metric
from bridge.setup.first_config import documented_stack_text
from docs.man_page import all_commands, man_page
from docs.pictures import pictures
from tests.support.log_schema import log_schema

ROOT = Path(__file__).parents[1]
_GENERATED = "<!-- Made from the code by `make docs`; change it there. -->"

Json = dict[str, Any]


def pages() -> dict[Path, str]:
    """Return each generated file with its text."""
    schema = json_schema()
    return {
        ROOT / "config/schema.json": json.dumps(schema, indent=2, ensure_ascii=False) + "\n",
        ROOT / "config/log-line.schema.json": json.dumps(log_schema(), indent=2) + "\n",
        ROOT / "docs/reference/log.md": "\n".join(_log()) + "\n",
        ROOT / "docs/reference/configuration.md": "\n".join(_configuration(schema)) + "\n",
        ROOT / "compose/bridge.yml": documented_stack_text(),
        ROOT / "docs/reference/metrics.md": "\n".join(_metrics()) + "\n",
        ROOT / "docs/reference/commands.md": "\n".join(_commands()) + "\n",
        ROOT / "docs/man/vault-bridge.1": man_page(cli, all_commands(), _MEANINGS),
        **{ROOT / f"docs/pictures/{name}.svg": drawn for name, drawn in pictures()},
    }


# --- the configuration ----------------------------------------------------------------------------


def _configuration(schema: Json) -> Iterator[str]:
    yield _GENERATED
    yield "# The configuration file"
    yield ""
    yield (
        "One YAML file: the one that `-c` names, else `$BRIDGE_CONFIG`, else"
        " `/etc/vault-bridge/bridge.yaml`. Unknown keys, keys given twice and wrong types are"
        " refused. All errors are reported at once, each with its line and without its value."
        " Files that `*_file` keys name are read again when they are needed. Relative paths start"
        " at the configuration file's folder."
    )
    yield ""
    yield (
        "Durations need a unit: `500ms`, `10s`, `1m30s`, `24h`, `90d`. Slashes at the ends of"
        " mounts, paths and namespaces do not matter. For editors, there is"
        " [a JSON Schema](commands.md#vault-bridge-config-schema)."
    )
    yield from _section(schema, schema, (), {})


def _section(
    schema: Json, model: Json, keys: tuple[str, ...], shown: dict[str, Json], told: str = ""
) -> Iterator[str]:
    """Yield a model's table, then the sections of its nested models.

    Args:
        shown: The models that have a table already, by heading.
        told: What the parent's table says of this section, and need not be repeated.
    """
    yield ""
    yield f"## `{_dotted(keys)}`" if keys else "## The top"
    yield ""
    for heading, earlier in shown.items():
        if earlier == model:
            yield f"It has the keys of {_link(heading)}."
            return
    shown[_dotted(keys)] = model
    if model["description"] != told:
        yield " ".join(model["description"].split())
        yield ""
    yield "| key | what it takes | default | meaning |"
    yield "| --- | --- | --- | --- |"
    below: list[tuple[tuple[str, ...], Json, str]] = []
    for key, field in model["properties"].items():
        if key == "method" and "const" in field:
            continue  # the heading names it
        child_keys = (*keys, key)
        takes, models = _describe_type(schema, field, child_keys)
        default = f"`{_text(field['default'])}`" if "default" in field else "-"
        if key in model.get("required", ()):
            default = "required"
        meaning = field.get("description") or (models[0][1]["description"] if models else "")
        yield f"| `{key}` | {takes} | {default} | {' '.join(meaning.split())} |"
        below += [(at, child, meaning) for at, child in models]
    for child_keys, child, meaning in below:
        yield from _section(schema, child, child_keys, shown, meaning)


def _link(heading: str) -> str:
    anchor = re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
    return f"[`{heading}`](#{anchor})"


def _describe_type(
    schema: Json, field: Json, keys: tuple[str, ...]
) -> tuple[str, list[tuple[tuple[str, ...], Json]]]:
    """Return a description of a field's type, and its nested models with their keys."""
    if "$ref" in field:
        model: Json = schema["$defs"][field["$ref"].rsplit("/", 1)[1]]
        method = model["properties"].get("method", {}).get("const")
        at = (*keys[:-1], f"{keys[-1]} (method: {method})") if method else keys
        return "a section", [(at, model)]
    options = field.get("anyOf") or field.get("oneOf")
    if options:
        taken = [_describe_type(schema, o, keys) for o in options if o.get("type") != "null"]
        descriptions = list(dict.fromkeys(descriptions for descriptions, _ in taken))
        sections: list[tuple[tuple[str, ...], Json]] = []
        for at, model in (item for _, models in taken for item in models):
            if all(model != listed for _, listed in sections):
                sections.append((at, model))
        return " or ".join(descriptions), sections
    if "enum" in field or "const" in field:
        return ", ".join(f"`{value}`" for value in field.get("enum") or [field["const"]]), []
    if field.get("type") == "array":
        item, models = _describe_type(schema, field["items"], (*keys[:-1], f"{keys[-1]}[]"))
        plural = item.replace("a list", "lists", 1)
        if plural == item and item.startswith("a "):
            plural = " or ".join(f"{each.removeprefix('a ')}s" for each in item.split(" or a "))
        return f"a list of {plural}", models
    if isinstance(field.get("additionalProperties"), dict):
        item, models = _describe_type(schema, field["additionalProperties"], (*keys, "*"))
        return f"{item} for each name", models
    return _scalar(field), []


def _scalar(field: Json) -> str:
    pattern = field.get("pattern", "")
    if "ms|s|m|h|d" in pattern:
        return "a duration"
    if pattern.startswith("^0o"):
        return "an octal mode"
    kinds = {"string": "a text", "integer": "a whole number", "number": "a number"}
    kinds["boolean"] = "`true` or `false`"
    return {**kinds, "object": "mapping"}[field["type"]]


def _text(default: object) -> str:
    if isinstance(default, bool):
        return str(default).lower()
    return f"{default:g}" if isinstance(default, float) else f"{default}"


def _dotted(keys: tuple[str, ...]) -> str:
    return ".".join(keys).replace("*", "NAME")


# --- the metrics ----------------------------------------------------------------------------------


def _metrics() -> Iterator[str]:
    yield _GENERATED
    yield "# Metrics"
    yield ""
    yield (
        "`/metrics` exposes these where `http.listen` is set: [how to monitor the bridge]"
        "(../how-to/monitor.md). Times are Unix times, so `time() - …` is an age, and `… - time()`"
        " the time that is left. Counters start at 0 with the process. No label and no metric"
        " contains the value of a secret, a lease id or an accessor."
    )
    yield ""
    yield (
        "Labels have few values: names from the configuration, states and reasons, and the numbers"
        " of versions whose credential is valid. What you remove from the configuration"
        " disappears from the metrics, even while the swarm keeps its versions;"
        " `vault_bridge_unmapped_secrets` counts those."
    )
    yield from _metric_table("Each bridge", [m for m in METRICS if not m.leader])
    yield ""
    yield (
        "And `process_cpu_seconds_total`, `process_open_fds`, `process_max_fds`,"
        " `process_resident_memory_bytes`, `process_virtual_memory_bytes` and"
        " `process_start_time_seconds`, as in every Prometheus client library."
    )
    yield from _metric_table("The bridge that leads", [m for m in METRICS if m.leader])


def _metric_table(title: str, metrics: Sequence[Metric]) -> Iterator[str]:
    yield ""
    yield f"## {title}"
    yield ""
    yield "| metric | type | labels | meaning |"
    yield "| --- | --- | --- | --- |"
    for metric in metrics:
        labels = ", ".join(f"`{label}`" for label in metric.labels) or "-"
        yield f"| `{metric.full_name}` | {metric.kind} | {labels} | {metric.text} |"


# --- the log --------------------------------------------------------------------------------------

_MILESTONES = (
    Event.MIRRORED,
    Event.MINTED,
    Event.ROLLING,
    Event.GOOD,
    Event.ALIAS_SWITCHED,
    Event.UNUSED,
    Event.CREDENTIAL_ENDED,
    Event.REQUEST_DONE,
    Event.AUDIT,
    Event.GUARD_ALLOWED,
)
"""The events that follow a rotation, or that other pages name."""

_ALARMS = (
    Event.ROLLING_BACK,
    Event.SET_ASIDE,
    Event.HELD,
    Event.REFUSED,
    Event.FAILED,
    Event.OVERDUE,
    Event.STALE_DEPLOY,
    Event.RELEASE_ROLLED_BACK,
    Event.CONFIGURATION_REJECTED,
    Event.SWARM_UNREACHABLE,
    Event.CYCLE_FAILED,
    Event.VAULT_THROTTLED,
    Event.REQUEST_REFUSED,
    Event.STATUS_WRITE_FAILED,
    Event.NOTIFICATION_FAILED,
    Event.AUDIT_UNWRITABLE,
    Event.AUDIT_GAP,
    Event.GUARD_REFUSED,
)


def _log() -> Iterator[str]:
    yield _GENERATED
    yield "# The log"
    yield ""
    yield (
        "One line for each fact, on stderr: JSON, or text on a terminal."
        " `--log-format json|text` or `$BRIDGE_LOG_FORMAT` chooses, and `--log-level"
        " debug|info|warning|error` or `$BRIDGE_LOG_LEVEL` omits lines below a level."
        " No line contains a value, a lease id or an accessor."
    )
    yield ""
    yield (
        "On a terminal, `run`, `sync` and `--wait` show one line for each service that is rolled,"
        " in place of the log, and log only what these lines do not show. With `--log-format` or"
        " `--log-level` they write the log there too."
    )
    yield ""
    yield "## Follow a rotation"
    yield ""
    yield (
        "`rotation` names one version of one secret on its way from Vault to every service, such as"
        " `shop_db@7-k3qz`: the secret, the version, and a suffix that differs for another source,"
        " another instance, or a path that was deleted and written again. The log, the status page,"
        " the metrics and the evidence use the same name. What happens to a former credential"
        " belongs to the rotation that brought it."
    )
    yield ""
    yield "```sh"
    yield "docker service logs --raw bridge_bridge 2>&1 | grep shop_db@7"
    yield "```"
    yield ""
    yield "## Fields"
    yield ""
    yield "| field | type | meaning |"
    yield "| --- | --- | --- |"
    for name, (kind, meaning) in FIELDS.items():
        always = " On every line." if name in COMMON_FIELDS else ""
        yield f"| `{name}` | {kind} | {meaning}.{always} |"
    yield ""
    yield "## Events"
    yield ""
    yield (
        "These events follow a rotation, or are worth an alert."
        " [The JSON Schema of a line](../../config/log-line.schema.json) describes all events,"
        " with the fields that each always has."
    )
    yield ""
    yield "| event | level | what happened |"
    yield "| --- | --- | --- |"
    for event in (*_MILESTONES, *_ALARMS):
        yield f"| `{event}` | {EVENTS[event].level} | {EVENTS[event].meaning} |"


# --- the commands ---------------------------------------------------------------------------------


def _commands() -> Iterator[str]:
    yield _GENERATED
    yield "# Commands"
    yield ""
    yield (
        "`vault-bridge`, or `python -m bridge`. Every command takes these options, before or after"
        " its name; where one is given twice, the last one counts. `vault-bridge --version` prints"
        " the version, the revision if the build knew it, and the versions of Docker and Vault that"
        " it works with. Each command's `--help` has further examples. In a clone, so has"
        " `man -l docs/man/vault-bridge.1`."
    )
    yield ""
    yield from _option_table(_option_rows(COMMON_OPTIONS))
    yield ""
    yield (
        'With `--json`, operators\' commands print `{"asked": …, "done": …}`; `done` is true where'
        " `--wait` has seen the command carried out, and nothing failed or is held."
    )
    yield ""
    yield (
        "If no bridge has carried out an operator's command yet, a later one for the same secret"
        " replaces it where the two contradict each other, and reports that."
    )
    yield ""
    shown: dict[str, dict[str, str]] = {}
    commands = all_commands()
    # `database leave` takes the options of `database setup`, so it comes second.
    for name in sorted(commands, key=lambda name: name.replace(" leave", " setup leave")):
        command = commands[name]
        yield f"## `vault-bridge {name}`"
        yield ""
        # Click keeps the first help option that it makes, so it needs the group's names for it.
        arguments = command.collect_usage_pieces(click.Context(command, **cli.context_settings))
        yield f"Usage: `vault-bridge {name} {' '.join(arguments)}`"
        yield ""
        yield from (line.strip() for line in (command.help or "").strip().splitlines())
        yield ""
        purpose, example = next(iter(EXAMPLES[name].items()))
        yield from ("```console", f"# {purpose}", f"$ {example}", "```", "")
        rows = _option_rows([option for option in command.params if option not in COMMON_OPTIONS])
        yield from _own_options(rows, shown)
        shown[name] = rows
    yield "## Exit codes"
    yield ""
    yield "If several apply, the highest is used."
    yield ""
    yield "| code | meaning |"
    yield "| --- | --- |"
    for code in Exit:
        yield f"| {code.value} | {_MEANINGS[code]} |"


_MEANINGS = {
    Exit.DONE: "done",
    Exit.UNEXPECTED: "an unexpected error; the log has a traceback without values. Of `health`:"
    " the bridge is stuck or gone",
    Exit.USAGE: "the command line or the configuration is wrong",
    Exit.HELD: "something is held or was refused; `status` has the reason",
    Exit.UNREACHABLE: "Vault or the swarm is not reachable, or Vault refuses the bridge's login",
    Exit.ROLL_FAILED: "a roll failed",
    Exit.CHANGES: "`plan --exit-code` only: there are changes",
}


def _own_options(rows: dict[str, str], shown: dict[str, dict[str, str]]) -> Iterator[str]:
    """Yield a command's options, with a link for those that it shares with an earlier command."""
    shared: list[str] = []
    link = ""
    for name, earlier in shown.items():
        same = [flag for flag, row in rows.items() if earlier.get(flag) == row]
        # A single option is quicker to read than to look up.
        if len(same) > max(1, len(shared)):
            shared = same
            link = _link(f"vault-bridge {name}")
    if own := {flag: row for flag, row in rows.items() if flag not in shared}:
        yield from _option_table(own)
        yield ""
    if shared:
        yield f"It takes {', '.join(shared[:-1])} and {shared[-1]} as {link} does."
        yield ""


def _option_table(rows: dict[str, str]) -> list[str]:
    return ["| option | meaning |", "| --- | --- |", *rows.values()]


def _option_rows(parameters: Sequence[click.Parameter]) -> dict[str, str]:
    rows = {}
    for option in parameters:
        if not isinstance(option, click.Option):
            continue
        names = ", ".join(f"`{name}`" for name in option.opts)
        value = "" if option.is_flag else f" {_option_value(option)}"
        default = f" Default: `{option.default}`." if option.show_default else ""
        rows[names] = f"| {names}{value} | {option.help}{default} |"
    return rows


def _option_value(option: click.Option) -> str:
    """Return an option's placeholder, or its choices, for a table's cell."""
    metavar = option.make_metavar(click.Context(cli))
    if "|" not in metavar:
        return f"`{metavar}`"
    # Within backticks, GitHub needs a bar escaped, and MkDocs would show the backslash.
    equals = "=" if metavar.startswith("[=") else ""
    return r"\|".join(f"`{equals}{choice}`" for choice in metavar.strip("[=]").split("|"))


if __name__ == "__main__":
    for file, text in pages().items():
        file.write_text(text)
