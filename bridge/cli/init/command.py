"""The command ``init``, which writes a first configuration and the Vault rights that it needs."""

from functools import partial
from typing import Any

import click

from bridge.cli.shared import Options, command
from bridge.model.configuration.auth import METHODS
lazy from bridge.cli.init.questions import InitOptions
lazy from bridge.cli.init.steps import initialize
lazy from bridge.setup.first_config import InitialSecret


def _initial_secret(text: str) -> InitialSecret:
    return InitialSecret.read(text)  # naming it in the option would import it for every command


_option_with_empty_default = partial(click.option, default="")


@command
@_option_with_empty_default(
    "--address", metavar="URL", help="Address of Vault; or $VAULT_ADDR or $BAO_ADDR."
)
@_option_with_empty_default(
    "--namespace", metavar="NAME", help="Vault namespace; or $VAULT_NAMESPACE or $BAO_NAMESPACE."
)
@_option_with_empty_default(
    "--ca",
    metavar="FILE",
    type=click.Path(),
    help="Private CA that signed Vault's certificate; or $VAULT_CACERT or $BAO_CACERT.",
)
@_option_with_empty_default(
    "--auth", type=click.Choice(tuple(METHODS)), default=None, help="Auth method. Default: approle."
)
@_option_with_empty_default(
    "--auth-mount", metavar="PATH", help="Mount of the auth method. Default: its name."
)
@_option_with_empty_default(
    "--secret-id-ttl",
    metavar="DURATION",
    default="0s",
    help="Lifetime of the AppRole's secret ids, as in 32d. Default: 0s, no expiry.",
)
@_option_with_empty_default(
    "--role", metavar="NAME", help="Role for jwt or cert. Default: swarm-bridge[-INSTANCE]."
)
@_option_with_empty_default(
    "--run-as",
    type=click.Choice(("stack", "machine")),
    default=None,
    help="Run as a stack behind the guard (the default), or directly on the machine, as with"
    " systemd.",
)
@_option_with_empty_default(
    "--instance",
    metavar="NAME",
    help="Name that distinguishes bridges on one swarm. Default: default.",
)
@_option_with_empty_default(
    "--docker-host",
    metavar="URL",
    envvar="DOCKER_HOST",
    help="Docker engine that this command connects to. Default: $DOCKER_HOST, or Docker's context.",
)
@_option_with_empty_default(
    "--mount", metavar="PATH", help="KV v2 mount for the secrets and the status. Default: secret."
)
@click.option(
    "--secret",
    "secrets",
    multiple=True,
    metavar="NAME=PATH[:FIELD][@SERVICE,...]",
    type=_initial_secret,
    help="A secret from KV; without FIELD, all fields as JSON. May be repeated.",
)
@_option_with_empty_default(
    "--database-mount", metavar="PATH", help="Mount of the database engine. Default: database."
)
@click.option(
    "--database",
    "databases",
    multiple=True,
    metavar="NAME=ROLE[@SERVICE,...]",
    type=_initial_secret,
    help="A credential of a dynamic role of the database engine. May be repeated.",
)
@_option_with_empty_default(
    "--docker-prefix",
    metavar="PREFIX",
    help="Prefix of the names of the bridge's own Docker secrets. Default: vault_.",
)
@click.option(
    "--write-stack",
    "--guard",
    is_flag=True,
    help="With --existing, add a missing launcher, and let --force overwrite the stack file.",
)
@_option_with_empty_default(
    "--stack-name", metavar="NAME", help="Stack name for the launcher. Default: bridge[-INSTANCE]."
)
@_option_with_empty_default(
    "--image",
    metavar="IMAGE",
    envvar="BRIDGE_IMAGE",
    help="Image for the launcher; or $BRIDGE_IMAGE. Default: the image that `init` runs in.",
)
@click.option(
    "--publish",
    metavar="[PORT]",
    type=click.IntRange(1, 65535),
    is_flag=False,
    flag_value=9180,
    help="Publish the status page and metrics on each manager, with a token. It needs HAProxy's"
    " image. Default port: 9180.",
)
@click.option(
    "--network",
    "networks",
    multiple=True,
    metavar="NAME",
    help="Existing overlay network on which the bridge reaches Vault or a database. --apply then"
    " uses $VAULT_ADDR or $BAO_ADDR, if set. May be repeated.",
)
@click.option("--force", is_flag=True, help="Overwrite existing files, policies and roles.")
@click.option(
    "--apply", is_flag=True, help="Write the policies and roles to Vault, after showing them."
)
@_option_with_empty_default(
    "--admin-token-file",
    metavar="FILE",
    type=click.Path(),
    help="File with an administrator's token, for --apply. Default: the token of `vault`.",
)
@_option_with_empty_default(
    "--admin-token-env",
    metavar="NAME",
    help="Environment variable with that token.",
)
@click.option(
    "--docker-secrets",
    "to_docker_secrets",
    is_flag=True,
    help="Store role id, secret id and CA as Docker secrets. Otherwise the ids go into files"
    " of mode 0600.",
)
@click.option(
    "--existing",
    is_flag=True,
    help="Read the existing configuration, and write only the missing files.",
)
@click.option("--yes", is_flag=True, help="Do not ask before using or writing to Vault.")
@click.pass_obj
def init(options: Options, /, **given: Any) -> None:
    """Write a first configuration and its stack, and print what Vault must grant for it.

    It takes its answers from the options, and on a terminal asks for the rest. It validates the
    configuration, and writes it with comments, beside the stack and its launcher. It prints the
    policies, and the commands that write them to Vault. It writes nothing to Vault or the swarm
    without `--apply`, which needs an administrator's token. It never prints the secret id.

    `--apply` finds the token as `vault` does, in $VAULT_TOKEN or ~/.vault-token, and sends it only
    to $VAULT_ADDR. For another address, name a token with `--admin-token-env` or
    `--admin-token-file`. With `--network`, it asks before it sends that token to $VAULT_ADDR.

    With `--existing` it takes the answers from the existing configuration, and does not change that
    file. It also leaves an existing stack file, unless `--write-stack --force` is given. It prints
    no commands for a login that exists.
    """
    initialize(options, InitOptions(**given))
