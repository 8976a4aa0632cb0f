"""The command ``policy``, which prints least-privilege policies."""

from __future__ import annotations

import click

from bridge.cli.output import say
from bridge.cli.shared import Options, command, print_json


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
@click.option("--engine", is_flag=True, help="Print the HAProxy rules of the engine proxy.")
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
    engine: bool,
    part: int | None = None,
    reader: bool = False,
    requester: bool = False,
) -> None:
    """Print the minimal Vault policy for this configuration.

    `vault policy write` accepts it as it is. Lines that are marked optional may be left out. Leased
    credentials need a second policy, for the tokens that hold their leases. A pipeline that writes
    such credentials into KV needs its own policy.

    `--commands` prints a shell script with the policies, the token role and the role that the
    bridge logs in as. It changes nothing itself: save the script, review it, and run it with `sh`
    as an administrator of Vault. They are all called `swarm-bridge`, or `swarm-bridge-INSTANCE` if
    `instance` is set. `vault.policy` overrides that name.

    `--engine` prints HAProxy rules that allow only the bridge's calls to the engine. They are the
    same for every configuration, so none is read.
    """
    from bridge.report.policy import engine as engine_policy
    from bridge.report.policy import rules as written
    from bridge.report.policy.script import script

    if engine:
        if options.as_json:
            print_json({"engine": engine_policy.rights_json()})
        else:
            click.echo(engine_policy.haproxy(), nl=False)
        return
    configuration = options.load()
    desired, vault = configuration.desired, configuration.settings.vault
    bridge_parts, reader_parts = (
        written.policy_parts(desired, vault),
        written.reader_parts(desired, vault),
    )
    custody_parts = {written.custody_name(vault): written.custody_hcl(desired, vault)}
    pipeline_parts = {written.pipeline_name(vault): written.pipeline_hcl(desired, vault)}
    requester_parts = written.requester_parts(desired, vault)
    if options.as_json:
        all_parts = bridge_parts | custody_parts | pipeline_parts | reader_parts | requester_parts
        policies = {name: hcl for name, hcl in all_parts.items() if hcl}
        print_json({"policies": policies, "commands": list(written.commands(desired, vault))})
    elif only and (reader or requester or part):
        raise click.UsageError(
            "--commands sets up the bridge itself: omit --reader, --requester and --part"
        )
    elif only:
        click.echo(script(desired, vault), nl=False)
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
            " `vault-bridge policy --commands` writes all of the bridge's own.",
            err=True,
        )
