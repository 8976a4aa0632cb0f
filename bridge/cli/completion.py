"""Shell completion: the shell's script, and the names of secrets."""

import click
from click.shell_completion import BashComplete, CompletionItem, FishComplete, ZshComplete

from bridge.cli.shared import DEFAULT_CONFIG, Options, command, print_json
from bridge.errors import ConfigError
lazy from bridge.config.yaml_file import read_with_includes

SHELLS = {"bash": BashComplete, "zsh": ZshComplete, "fish": FishComplete}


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
    """Offer the names of the secrets in the configuration, which need not be valid."""
    options = context.obj
    file = (options.config if isinstance(options, Options) else "") or DEFAULT_CONFIG
    try:
        secrets = read_with_includes(file).data.get("secrets")
    except ConfigError:
        return []  # the shell would offer the error's words as names
    names = sorted(secrets) if isinstance(secrets, dict) else []
    return [CompletionItem(name) for name in names if name.startswith(prefix)]
