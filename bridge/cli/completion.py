"""Shell completion: the shell's script, and the names of secrets.

A user who presses Tab expects a quick answer or none, so nothing here prints an error or blocks for
long.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, suppress

import click
from click.shell_completion import BashComplete, CompletionItem, FishComplete, ZshComplete

from bridge.cli.shared import DEFAULT_CONFIG, Options, command, print_json

SHELLS = {"bash": BashComplete, "zsh": ZshComplete, "fish": FishComplete}
COMPLETION_TIMEOUT = 2.0
"""Timeout in seconds for collecting names."""


_ZSH_PREAMBLE = "(( $+functions[compdef] )) || { autoload -Uz compinit && compinit -i }"
"""Loads zsh's completion, unless ``~/.zshrc`` has done so already."""


@command
@click.argument("shell", type=click.Choice(tuple(SHELLS)))
@click.pass_obj
def completion(options: Options, *, shell: str) -> None:
    """Print the script that lets a shell complete commands, options and names of secrets.

    It also completes names of files. Names of secrets come from the configuration that `-c` or
    `$BRIDGE_CONFIG` names.
    """
    completer = SHELLS[shell](click.Group(), {}, "vault-bridge", "_VAULT_BRIDGE_COMPLETE")
    script = completer.source_template % completer.source_vars()
    if shell == "zsh":
        script = f"{_ZSH_PREAMBLE}\n{script}"
    if shell == "fish":  # click's own script cuts descriptions at their first comma
        script = script.replace('string split ","', 'string split --max 1 ","')
    if options.as_json:
        print_json({"shell": shell, "script": script})
    else:
        click.echo(script)


def complete_configured_names(
    context: click.Context, _: click.Parameter, prefix: str
) -> list[CompletionItem]:
    """Offer the names of the secrets in the configuration."""
    return _completions_within_timeout(context, prefix, _configured_secret_names)


def complete_unmapped_names(
    context: click.Context, _: click.Parameter, prefix: str
) -> list[CompletionItem]:
    """Offer the names of mirrored secrets that are missing from the configuration."""
    return _completions_within_timeout(context, prefix, _mirrored_names_without_entry)


def _completions_within_timeout(
    context: click.Context, prefix: str, names_for_config: Callable[[str], Iterable[str]]
) -> list[CompletionItem]:
    import bridge.config.yaml_file  # noqa: F401 - on a busy machine, this alone exceeds the timeout

    options = context.obj
    file = (options.config if isinstance(options, Options) else "") or DEFAULT_CONFIG
    candidates: list[str] = []

    def read_names() -> None:
        with suppress(Exception):
            candidates.extend(names_for_config(file))

    thread = threading.Thread(target=read_names, daemon=True)
    thread.start()
    thread.join(COMPLETION_TIMEOUT)
    return [CompletionItem(name) for name in sorted(set(candidates)) if name.startswith(prefix)]


def _configured_secret_names(file: str) -> Iterator[str]:
    """Yield the configured names. Validation is skipped, as it takes longer than reading.

    The names of a tree's secrets are in no file, so they are read from the swarm.
    """
    from bridge.config.yaml_file import read_with_includes

    data = read_with_includes(file).data
    yield from data.get("secrets") or ()
    if data.get("trees"):
        yield from _mirrored_names_without_entry(file)


def _mirrored_names_without_entry(file: str) -> set[str]:
    from bridge.config import load
    from bridge.model.versions.labels import origin_of
    from bridge.servers.swarm import Swarm

    # `Options.load` would print warnings, which the shell would offer as names.
    configuration = load(file, os.environ)
    with closing(Swarm(configuration.settings.docker)) as swarm:
        labels = [secret["Spec"].get("Labels") or {} for secret in swarm.secrets()]
    origins = filter(None, map(origin_of, labels))
    desired = configuration.desired
    mirrored = {origin.secret for origin in origins if origin.instance == desired.instance}
    return mirrored - {secret.name for secret in desired.secrets}
