"""The command ``policy``, which prints least-privilege policies."""

import os
import time
from contextlib import closing

import click

from bridge.cli.output import say
from bridge.cli.shared import Options, command, print_json
from bridge.errors import BridgeError
lazy from bridge.config import Configuration
lazy from bridge.model.swarm.view import SwarmView
lazy from bridge.model.vault.policy_rule import Rule
lazy from bridge.observe.swarm.read import read_swarm_view
lazy from bridge.report.policy import rules as written
lazy from bridge.report.policy.kept import still_needed_rules
lazy from bridge.report.policy.rules import existing_lease_rules
lazy from bridge.report.policy.script import setup_script
lazy from bridge.servers.swarm import Swarm

_WITHOUT_SWARM = (
    "The swarm cannot be read from here. If it still has a credential of a removed entry, print the"
    " policy on a manager: this one may lack the rights to renew and revoke that credential."
)


@command
@click.option("--custody", is_flag=True, help="Print the policy of custody tokens instead.")
@click.option("--pipeline", is_flag=True, help="Print the policy of a `kv.lease` pipeline.")
@click.option("--reader", is_flag=True, help="Print the policy for `wait` and status readers.")
@click.option("--requester", is_flag=True, help="Print the policy for writing `vault.requests`.")
@click.option(
    "--commands",
    "only",
    is_flag=True,
    help="Print a script that writes policies and roles.",
)
@click.option(
    "--part",
    type=click.IntRange(min=1),
    metavar="N",
    help="Print one part of a policy that exceeds Vault's limit of 1 MiB.",
)
@click.pass_obj
def policy(
    options: Options,
    *,
    custody: bool,
    pipeline: bool,
    only: bool,
    part: int | None = None,
    reader: bool = False,
    requester: bool = False,
) -> None:
    """Print the minimal Vault policy for this configuration.

    `vault policy write` accepts it as it is. Lines that are marked optional may be left out. Leased
    credentials need a second policy, for the tokens that hold their leases. A pipeline that writes
    such credentials into KV needs its own policy.

    It reads the swarm, to keep the rights that the credentials of removed entries still need.

    `--commands` prints a shell script with the policies, the token role and the role that the
    bridge logs in as. It changes nothing itself: save the script, review it, and run it with `sh`
    as an administrator of Vault. They are all called `swarm-bridge`, or `swarm-bridge-INSTANCE` if
    `instance` is set. `vault.policy` overrides that name. The script also writes the policy of
    `--reader`. If your token may not, it prints that command for you to pass on, and succeeds.
    """
    configuration = options.load()
    desired, vault = configuration.desired, configuration.settings.vault
    is_for_others = any((custody, pipeline, reader, requester))
    prints_own = any((only, options.as_json, not is_for_others))
    kept = _rules_for_credentials_without_entry(configuration, warns=only) if prints_own else []
    bridge_parts, reader_parts = (
        written.bridge_token_policies(desired, vault, kept),
        written.reader_policies(desired, vault),
    )
    custody_parts = {written.custody_policy_name(vault): written.custody_hcl(desired, vault)}
    pipeline_parts = {written.pipeline_policy_name(vault): written.pipeline_hcl(desired, vault)}
    requester_parts = written.requester_policies(desired, vault)
    if options.as_json:
        all_parts = bridge_parts | custody_parts | pipeline_parts | reader_parts | requester_parts
        policies = {name: hcl for name, hcl in all_parts.items() if hcl}
        print_json(
            {"policies": policies, "commands": list(written.setup_commands(desired, vault, kept))}
        )
    elif only and (reader or requester or part):
        raise click.UsageError(
            "--commands chooses the policies itself: omit --reader, --requester and --part"
        )
    elif only:
        click.echo(setup_script(desired, vault, kept), nl=False)
    elif custody:
        _print_policy(custody_parts, part, "custody tokens")
    elif pipeline:
        _print_policy(pipeline_parts, part, "pipeline with custody tokens that writes leases")
    elif reader:
        _print_policy(reader_parts, part, "`vault.status`")
    elif requester:
        _print_policy(requester_parts, part, "`vault.requests`")
    else:
        _print_policy(bridge_parts, part)


def _rules_for_credentials_without_entry(
    configuration: Configuration, *, warns: bool
) -> list[Rule]:
    """Return the rules for credentials in the swarm that no entry covers, and say so on stderr.

    Args:
        warns: Whether to warn if the swarm cannot be read.
    """
    desired, settings = configuration.desired, configuration.settings
    view = _read_swarm(configuration)
    if view is None:
        if warns:
            say(_WITHOUT_SWARM, err=True)
        return list(existing_lease_rules(settings.vault)) if settings.vault.custody else []
    by_name = still_needed_rules(desired, settings.vault, view)
    if by_name:
        names = ", ".join(sorted(by_name))
        say(f"The policy keeps the rights for {names}, which the swarm still has.", err=True)
    return [rule for name in sorted(by_name) for rule in by_name[name]]


def _read_swarm(configuration: Configuration) -> SwarmView | None:
    docker = configuration.settings.docker
    socket = docker.host.removeprefix("unix://")
    if socket != docker.host and not os.access(socket, os.W_OK):
        return None  # as on the machine of Vault's administrator, which is spared the imports

    try:
        with closing(Swarm(docker)) as swarm:
            return read_swarm_view(swarm, configuration.desired.instance, time.time())
    except BridgeError:
        return None


def _print_policy(hcl_by_name: dict[str, str], number: int | None, needs: str = "") -> None:
    """Print the requested part of a policy, or else all parts, so none passes for the whole."""
    parts = list(hcl_by_name.values())
    if not any(parts):
        raise click.UsageError(f"this configuration has no {needs}: it needs no such policy")
    if number and number > len(parts):
        raise click.UsageError(f"--part {number}: the last part of this policy is {len(parts)}")
    click.echo(parts[number - 1] if number else "\n".join(parts), nl=False)
    if not number and len(parts) > 1:
        say(
            f"This exceeds Vault's limit of 1 MiB, so it is {len(parts)} policies:"
            f" {', '.join(hcl_by_name)}. `--part N` prints one of them, and the script of"
            " `vault-bridge policy --commands` writes all of the bridge's and the reader's.",
            err=True,
        )
