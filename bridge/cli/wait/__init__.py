"""The command ``wait``, which follows a rotation through the status in Vault."""

import os
import re
import sys
from collections.abc import Callable
from dataclasses import replace
from functools import partial

import click

from bridge.cli.output import say
from bridge.cli.shared import Duration, Options, command, is_timeout_option_omitted, print_json
lazy from bridge.cli.wait.environment import open_vault_with_user_token
lazy from bridge.cli.wait.follow import (
    closing_lines,
    poll_until_final,
    result_as_json,
    wait_exit_code,
    warning_if_awaited_write_is_old,
    with_untested_values_held,
    with_values_assumed_tested,
)
lazy from bridge.cli.wait.reader import RotationStatusReader, with_answering_swarms
lazy from bridge.cli.wait.token import UserTokenRenewer
lazy from bridge.runtime.clock import boot_clock


def _parse_path(text: str) -> str:
    parts = text.strip().strip("/").split("/")
    if not parts[1:] or {"", ".", ".."} & set(parts) or not text.strip().isprintable():
        raise click.BadParameter("a mount and a path below it are needed, as for `vault kv get`")
    return "/".join(parts)


def status_option(default: str) -> Callable[[Callable[..., None]], Callable[..., None]]:
    """Return the option ``--status``, given the words for where the status is without it."""
    return click.option(
        "--status",
        "prefixes",
        metavar="MOUNT/PREFIX",
        multiple=True,
        callback=lambda _c, _o, texts: tuple(dict.fromkeys(map(_parse_path, texts))),
        help=f"The bridges' `vault.status`; may be repeated. By default `bridge-status` {default}.",
    )


def _parse_version(
    _context: click.Context, _option: click.Parameter, text: str | None
) -> int | None:
    if text is not None and not re.fullmatch(r"[vV]?[1-9]\d{0,18}", text.strip(), re.ASCII):
        raise click.BadParameter("a version's number is needed, as in 7 or v7")
    return None if text is None else int(text.strip().lstrip("vV"))


@command
@click.argument("path", metavar="MOUNT/PATH", callback=lambda _c, _o, text: _parse_path(text))
@click.option(
    "--version",
    metavar="N",
    callback=_parse_version,
    help="The version to wait for; by default the one that is current at the start.",
)
@click.option(
    "--until",
    type=click.Choice(("running", "unused")),
    default="running",
    show_default=True,
    help="`running`: all tasks have the version. `unused`: and none needs the former value.",
)
@click.option(
    "--field",
    "fields",
    metavar="NAME",
    multiple=True,
    help="With `--until unused`, ask only whether this field was replaced; may be repeated.",
)
@click.option(
    "--assume-tested",
    is_flag=True,
    help="With `--until unused`, answer as for a tested value: you have tested it yourself.",
)
@click.option(
    "--timeout",
    cls=Duration,
    default="30m",
    help="Give up after this time. The default starts anew while services roll or bake.",
)
@status_option("in the path's mount, in `secret`, and where the token finds a bridge for the path")
@click.option(
    "--instance",
    "instances",
    metavar="NAME",
    multiple=True,
    help="Wait for exactly these instances, each of which must mirror the path; may be repeated."
    " By default all that have a status.",
)
@click.pass_obj
def wait(
    options: Options,
    *,
    path: str,
    version: int | None,
    until: str,
    fields: tuple[str, ...],
    assume_tested: bool,
    timeout: float,
    prefixes: tuple[str, ...],
    instances: tuple[str, ...],
) -> None:
    """Wait until all swarms run a version of a path; needs only Vault.

    It reads what bridges with `vault.status` write. Address and token are found as the `vault`
    command finds them, and a short token is renewed if Vault allows it. For a database credential,
    name the path of its `lease.rotate_on`.

    With `--until unused` it names the fields whose former values may be revoked. The write must
    have replaced a value, and added no field, which may be a misspelling. A KV value must also be
    tested: it has passed a `precheck`, or is a renewed certificate that fits its key. Before you
    revoke a value, pass the number that your write printed as `--version`.

    Exit 0: all tasks have the version.

    Exit 3: the version is held, untested or not rolled out in time, or a later write has replaced
    it. Or the write has replaced no value, nothing mirrors the path, or a former database user
    still has access.

    Exit 4: Vault or a bridge is unavailable, the status cannot be read, or the token has expired.

    Exit 5: a service failed on the version.
    """
    if (fields or assume_tested) and until != "unused":
        option = "--field" if fields else "--assume-tested"
        raise click.UsageError(f"{option} asks about former values: add --until unused")
    note = partial(say, err=True)
    with open_vault_with_user_token(os.environ) as vault:
        token = UserTokenRenewer(vault, note)
        reader = RotationStatusReader(vault, path, prefixes, instances, note)
        goal = replace(reader.goal(version, until_unused=until == "unused"), fields=fields)
        started = boot_clock()
        where = " and ".join(reader.prefixes)
        for warning in filter(
            None, (warning_if_awaited_write_is_old(goal), token.warning(timeout))
        ):
            note(warning)
        awaited = f"the credential requested at {path}" if goal.is_request else goal.awaited_text
        note(f"Waiting for {awaited}. The bridge reports at {where}.")
        verdicts = poll_until_final(
            lambda: token.poll(lambda: reader.poll(goal)),
            timeout,
            note,
            outlasts_rollouts=is_timeout_option_omitted(),
        )
    if assume_tested:
        verdicts = with_values_assumed_tested(verdicts)
    verdicts = with_untested_values_held(goal, verdicts)
    if options.as_json:
        print_json(result_as_json(goal, verdicts))
    else:
        lines = list(closing_lines(goal, verdicts, boot_clock() - started))
        for line in with_answering_swarms(lines, verdicts):
            say(line)
    sys.exit(wait_exit_code(verdicts))
