"""The manual page ``vault-bridge(1)``: all commands on one page, which ``/`` searches."""

import re
from collections.abc import Iterable, Iterator, Mapping
from inspect import cleandoc

import click

from bridge import SUPPORTED, __version__
from bridge.cli import cli
from bridge.cli.help import EXAMPLES
from bridge.cli.shared import COMMON_OPTIONS
from bridge.errors import Exit

_ENVIRONMENT = {
    "BRIDGE_CONFIG": "The configuration file.",
    "BRIDGE_LOG_LEVEL, BRIDGE_LOG_FORMAT": "As the options of these names.",
    "VAULT_ADDR, VAULT_NAMESPACE, VAULT_CACERT, DOCKER_HOST": (
        "What the configuration does not say."
    ),
    "NO_COLOR": "If set, nothing is coloured.",
}


def man_page(
    group: click.Group, commands: Mapping[str, click.Command], codes: Mapping[Exit, str]
) -> str:
    """Return the page's troff source.

    Args:
        commands: All commands, by their full names.
        codes: The meaning of each exit code.
    """
    return "\n".join(_page(group, commands, codes)) + "\n"


def _page(
    group: click.Group, commands: Mapping[str, click.Command], codes: Mapping[Exit, str]
) -> Iterator[str]:
    context = click.Context(group, info_name="vault-bridge", **group.context_settings)
    summary, _, more = cleandoc(group.help or "").partition("\n\n")
    yield '.\\" Made from the code by `make docs`; change it there.'
    yield f'.TH VAULT\\-BRIDGE 1 "" "vault\\-swarm\\-bridge {__version__}" "User Commands"'
    yield ".SH NAME"
    yield f"vault\\-bridge \\- {_text(summary[:1].lower() + summary[1:].rstrip('.'))}"
    yield ".SH SYNOPSIS"
    yield ".B vault\\-bridge"
    yield "[\\fIOPTIONS\\fR] \\fICOMMAND\\fR [\\fIARGUMENTS\\fR]"
    yield ".SH DESCRIPTION"
    yield from _paragraphs(more)
    yield ".SH OPTIONS"
    yield from _options(COMMON_OPTIONS, context)
    yield ".SH COMMANDS"
    for name, command in commands.items():
        own = click.Context(command, info_name=name, parent=context)
        usage = " ".join(command.collect_usage_pieces(own)).removeprefix("[OPTIONS]").strip()
        yield f".SS {_text(f'vault-bridge {name} {usage}'.strip())}"
        yield from _paragraphs(cleandoc(command.help or ""))
        yield from _options((p for p in command.params if p not in COMMON_OPTIONS), own)
        yield from _examples(EXAMPLES[name])
    yield ".SH EXIT STATUS"
    yield from _terms({str(code.value): meaning for code, meaning in codes.items()})
    yield ".SH ENVIRONMENT"
    yield from _terms(_ENVIRONMENT)
    yield ".SH FILES"
    yield from _terms({"/etc/vault-bridge/bridge.yaml": "The configuration, if none is named."})
    yield ".SH SUPPORTED SERVERS"
    yield from (".nf", *map(_text, SUPPORTED.splitlines()), ".fi")
    yield ".SH SEE ALSO"
    yield "\\fBdocker\\-service\\-update\\fR(1), \\fBvault\\fR(1)"


def _options(parameters: Iterable[click.Parameter], context: click.Context) -> Iterator[str]:
    records = (option.get_help_record(context) for option in parameters)
    yield from _terms({record[0]: record[1] for record in records if record})


def _examples(examples: Mapping[str, str]) -> Iterator[str]:
    for purpose, line in examples.items():
        yield from (".PP", f"{_text(purpose)}:", ".PP", ".RS 4", ".nf", _text(line), ".fi", ".RE")


def _terms(terms: Mapping[str, str]) -> Iterator[str]:
    for term, meaning in terms.items():
        yield from (".TP", f"\\fB{_text(term)}\\fR", _text(meaning))


def _paragraphs(text: str) -> Iterator[str]:
    for paragraph in filter(None, text.split("\n\n")):
        yield from (".PP", _text(" ".join(paragraph.split())))


def _text(text: str) -> str:
    """Escape a line for troff, and set backquoted text in bold."""
    text = text.replace("\\", "\\e").replace("-", "\\-").replace("'", "\\(aq")
    text = re.sub(r"`([^`]+)`", r"\\fB\1\\fR", text)
    return f"\\&{text}" if text.startswith(".") else text


def all_commands() -> dict[str, click.Command]:
    """Return every command by its full name, such as ``config show``, sorted."""
    commands: dict[str, click.Command] = {}
    for name, top_level in sorted(cli.commands.items()):
        subcommands = top_level.commands if isinstance(top_level, click.Group) else {"": top_level}
        commands |= {
            f"{name} {part}".strip(): subcommand for part, subcommand in sorted(subcommands.items())
        }
    return commands
