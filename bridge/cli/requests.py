"""The operators' commands. Each stores a request in the swarm, and needs only Docker."""

import os
import sys
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from functools import partial, update_wrapper
from typing import Any

import click

from bridge import encode
from bridge.cli.completion import complete_configured_names
from bridge.cli.output import say, say_nothing
from bridge.cli.shared import (
    Duration,
    OptionalValue,
    Options,
    command,
    is_timeout_option_omitted,
    parse_version_or_name,
    print_json,
)
from bridge.errors import ConfigError, Exit
from bridge.model.wait_until import WaitUntil
lazy from bridge.config import Configuration, load_instance_and_docker_settings
lazy from bridge.decide.commands.pending_work import (
    has_credentials_of_one_user,
    still_valid_former_generations,
)
lazy from bridge.decide.commands.requested_version import ExpectedVersion
lazy from bridge.decide.status.answer import current_outcome
lazy from bridge.model.configuration.desired import Desired
lazy from bridge.model.configuration.settings import DockerSettings
lazy from bridge.model.cycle.plan import Plan
lazy from bridge.model.stored.leased import UnconfirmedUser
lazy from bridge.operate.follow import (
    read_users_whose_sessions_would_stay,
    wait_for_request,
)
lazy from bridge.operate.fresh_read import (
    ask_leader_to_read_vault,
    read_vault_via_leader_or_directly,
)
lazy from bridge.operate.requests import Operator
lazy from bridge.report.next_step import unconfirmed_users_lines
lazy from bridge.report.status.exits import exit_code, plan_for_exit_code
lazy from bridge.report.status.messages import message_and_step_lines
lazy from bridge.report.vault_status.explanation import UNTESTED
lazy from bridge.runtime.clock import Clock
lazy from bridge.runtime.processes import this_account
lazy from bridge.servers.swarm import Swarm

_REASON = click.Option(
    ["--reason"], default="", help="Your reason, in up to 1,000 characters; it is stored and shown."
)
_WAIT = click.Option(["--wait"], is_flag=True, help="Wait until it is carried out.")
_WAIT_UNTIL = OptionalValue(
    ["--wait"],
    alone=WaitUntil.ROLLED.value,
    type=click.Choice([until.value for until in WaitUntil]),
    metavar="[=rolled|ended]",
    help="Wait until services are rolled; `=ended`: until the former credential is invalid too.",
)
_TIMEOUT = Duration(
    ["--timeout"],
    default="10m",
    help="Timeout for --wait. The default starts anew while services roll or bake.",
)


def _as_request_command(
    wait: click.Option | None = _WAIT,
    *,
    is_rollback: bool = False,
    afresh: bool = False,
    urgent: bool = False,
    issues: bool = False,
) -> Callable[[Callable[..., str]], click.Command]:
    """Turn a function that stores a request for the secret ``name`` into a command.

    The function gets the operator and, as keywords, the command's arguments and ``reason``. It
    returns a summary of the request, which the command prints before it waits.

    Args:
        wait: The command's ``--wait`` option; None if there is nothing to wait for.
        is_rollback: Whether it is a rollback, whose outcome ignores the problems of newer versions.
        afresh: Whether ``--wait`` also waits for a leased credential's next generation, if the
            request makes one due.
        urgent: Whether it accepts an invalid configuration as long as the instance and the swarm
            are clear: an incident must not wait for a correction.
        issues: Whether it asks for a new credential, so that the result says if that was tested.
    """
    options = (_REASON, wait, _TIMEOUT) if wait else (_REASON,)

    def decorate(make_request: Callable[..., str]) -> click.Command:
        return command(
            _command_callback(
                make_request, is_rollback=is_rollback, afresh=afresh, urgent=urgent, issues=issues
            ),
            *options,
        )

    return decorate


def _command_callback(
    make_request: Callable[..., str], *, is_rollback: bool, afresh: bool, urgent: bool, issues: bool
) -> Callable[..., None]:
    """Return a callback that stores the request, reports it, and follows it with ``--wait``.

    With ``--wait`` the exit code reflects the outcome, such as a failed rollout or a hold.
    """

    def run(
        options: Options, /, *, wait: str | bool | None = None, timeout: float = 0, **arguments: Any
    ) -> None:
        configuration, desired, docker = _load_configuration_for_request(options, urgent=urgent)
        with closing(Swarm(docker)) as swarm:
            read_vault = partial(ask_leader_to_read_vault, swarm, desired.instance, Clock())
            if is_rollback and configuration and arguments["to"] is None:
                read_vault = partial(
                    read_vault_via_leader_or_directly, swarm, configuration, Clock()
                )
            operator = Operator(swarm, desired, by=this_account(), read_vault=read_vault)
            if make_request.__name__ != "forget":  # that is for names which have left the file
                arguments |= _names_of_secrets(operator, arguments)
            name = arguments["name"]
            # Read first: once the user is dropped, its generation may be gone too.
            at_risk = _leaked_users_with_lasting_sessions(swarm, desired, **arguments)
            summary = make_request(operator, **arguments)
            if not options.as_json:
                _print_request(summary, operator, wait, arguments)
            code = _warn_of_users(name, at_risk)
            result = _Result(Exit.HELD if wait else code)
            try:
                if wait and configuration is None:
                    say("Cannot wait for the result: that needs a valid configuration.", err=True)
                    result.code = Exit.USAGE
                elif wait and configuration:
                    until = WaitUntil(wait) if isinstance(wait, str) else WaitUntil.ROLLED
                    follow = partial(
                        _wait_for_result, options, configuration, swarm, until=until, afresh=afresh
                    )
                    outcome = _wait_for_all_requests(
                        options,
                        operator,
                        dict.fromkeys((name, *arguments.get("more", ()))),
                        follow,
                        timeout,
                        is_rollback=is_rollback,
                        until=until,
                    )
                    if until != WaitUntil.ENDED:  # nothing has shown what the revocation does
                        outcome.code = max(outcome.code, code)
                    result = outcome
            finally:
                _print_result(options, summary, wait, result, issues=issues)
        sys.exit(result.code)

    return update_wrapper(click.pass_obj(run), make_request)


def _names_of_secrets(operator: Operator, arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments that name secrets, with a secret's name for that of a file or alias."""
    names: dict[str, Any] = {"name": operator.secret_called(arguments["name"])}
    if "more" in arguments:
        names["more"] = tuple(map(operator.secret_called, arguments["more"]))
    return names


def _leaked_users_with_lasting_sessions(
    swarm: Swarm,
    desired: Desired,
    *,
    name: str,
    now: bool = False,
    revoke_first: bool = False,
    **_: object,
) -> list[UnconfirmedUser]:
    return read_users_whose_sessions_would_stay(swarm, desired, name) if now or revoke_first else []


def _print_request(
    summary: str, operator: Operator, wait: object, arguments: dict[str, Any]
) -> None:
    """Print a request. Without ``--wait``, add that the exit code says nothing about the result."""
    say(summary)
    if wait or not operator.has_requested:
        return
    status = f"vault-bridge status {arguments['name']}".strip()
    if arguments.get("now") or arguments.get("revoke_first"):
        say(
            f"The request is only recorded, and nothing is revoked yet: see `{status}`."
            " With `--wait=ended` this command waits for the revocation."
        )
    else:
        say(
            f"The request is only recorded: `{status}` shows whether the bridge has carried it out."
        )


@dataclass(slots=True)
class _Result:
    """How a command's request has ended.

    Attributes:
        is_in_doubt: Whether a former user may have outlived its lease.
        is_tested: Whether anything has tested the version that the services have now.
    """

    code: Exit
    is_in_doubt: bool = False
    is_tested: bool = False


def _print_result(
    options: Options, summary: str, wait: object, result: _Result, *, issues: bool
) -> None:
    done = bool(wait) and result.code == Exit.DONE
    if options.as_json:
        tested = {"tested": done and result.is_tested} if issues else {}
        print_json({"asked": summary, "done": done} | tested)
    elif done:
        say(_success_message(wait, result, issues=issues))


def _success_message(wait: object, result: _Result, *, issues: bool) -> str:
    if wait != WaitUntil.ENDED:
        former = ""
    elif result.is_in_doubt:
        former = "Vault has revoked the former lease, but its user may still log in."
    else:
        former = "The former credential is no longer valid."
    if issues and not result.is_tested:
        former = former or "No running task has the former credential."
        return f"{former} {UNTESTED}: test it now."
    return f"Done. {former}".rstrip()


def _warn_of_users(name: str, users: Sequence[UnconfirmedUser]) -> Exit:
    """Print what a revocation leaves of these users, and return the exit code."""
    for line in unconfirmed_users_lines(name, users):
        say(encode.line(line), err=True)
    return Exit.HELD if any(user.has_access for user in users) else Exit.DONE


def _wait_for_all_requests(
    options: Options,
    operator: Operator,
    names: Iterable[str],
    follow: Callable[..., Plan],
    timeout: float,
    *,
    is_rollback: bool,
    until: WaitUntil,
) -> _Result:
    """Follow each secret's request within one timeout; the result has the worst exit code."""
    began = time.monotonic()
    codes = []
    is_in_doubt = is_tested = False
    for name in _secrets_to_follow(operator, names, is_rollback=is_rollback):
        spent = 0 if is_timeout_option_omitted() else int(time.monotonic() - began)
        remaining = max(timeout - spent, 0)
        for warning in operator.add_latest_vault_writes_to_wait_for(name):
            say(warning, err=True)
        expected = [each for each in operator.expected if name in ("", each.secret)]
        plan = follow(name, remaining, expected=expected)
        codes.append(_report_outcome(options, plan, name, expected, is_rollback=is_rollback))
        conditions = [condition for condition in plan.conditions if condition.name == name]
        is_tested = any(
            outcome.tested for outcome in filter(None, map(current_outcome, conditions))
        )
        if until == WaitUntil.ENDED:
            codes.append(_warn_of_unrevoked_credentials(plan, name))
            users = [user for condition in conditions for user in condition.unconfirmed_users]
            codes.append(_warn_of_users(name, users))
            is_in_doubt |= bool(users)
    return _Result(max(codes), is_in_doubt, is_tested)


def _secrets_to_follow(operator: Operator, names: Iterable[str], *, is_rollback: bool) -> list[str]:
    chosen = [each.secret for each in operator.expected]
    secrets: list[str] = []
    for name in names:
        # Of the fields of `files: all`, those count that the request leads to some version.
        fields = operator.fields_of(name)
        secrets += [field for field in fields if field in chosen] or fields or [name]
    # The other half of a pair is rolled back too.
    return list(dict.fromkeys((*secrets, *chosen) if is_rollback else secrets))


def _warn_of_unrevoked_credentials(plan: Plan, name: str) -> Exit:
    """Warn if the credential that was to be replaced is still valid, and return the exit code."""
    if has_credentials_of_one_user(name, plan):
        return Exit.HELD  # that hold was printed with its own steps
    kept = [
        f"v{number}"
        for c in plan.conditions
        if c.name == name
        for number in still_valid_former_generations(c)
    ]
    if not kept:
        return Exit.DONE
    say(
        f"{name} {', '.join(kept)} is not revoked, since no confirmed credential has replaced it."
        " If it has leaked and must stop working even at the cost of an outage:"
        f" `vault-bridge rotate {name} --revoke-first`",
        err=True,
    )
    return Exit.HELD


def _load_configuration_for_request(
    options: Options, *, urgent: bool
) -> tuple[Configuration | None, Desired, DockerSettings]:
    """Return the configuration, and the parts of it that a request needs.

    If an urgent command proceeds despite errors, the configuration is None.

    Raises:
        ConfigError: The file has errors, and the command is not urgent or they affect those parts.
    """
    try:
        configuration = options.load()
    except ConfigError as error:
        if not urgent:
            raise
        instance, docker = load_instance_and_docker_settings(options.config, os.environ, error)
        say(f"{error}\nThis command does not need the rest of the file.", err=True)
        return None, Desired(instance=instance, secrets=()), docker
    return configuration, configuration.desired, configuration.settings.docker


def _wait_for_result(
    options: Options,
    configuration: Configuration,
    swarm: Swarm,
    name: str,
    timeout: float,
    until: WaitUntil,
    *,
    afresh: bool,
    expected: Sequence[ExpectedVersion],
) -> Plan:
    """Wait until a request is carried out, and return the plan that follows.

    Progress is shown live on a terminal, and otherwise as lines. ``--json`` suppresses it, since a
    program expects a single document.
    """
    screen = options.screen(only=name)
    screen.configure(configuration)
    print_progress = (
        say_nothing if options.as_json else screen.set_waiting_message if screen.live else say
    )
    with closing(screen):
        return wait_for_request(
            swarm,
            configuration.desired,
            name,
            timeout,
            until=until,
            afresh=afresh,
            show_progress=print_progress,
            show=screen.publish,
            outlasts_rollouts=is_timeout_option_omitted(),
            expected=expected,
        )


def _report_outcome(
    options: Options,
    plan: Plan,
    name: str,
    expected: Sequence[ExpectedVersion],
    *,
    is_rollback: bool,
) -> Exit:
    """Print the failures and holds after a request, and return the exit code."""
    result = plan_for_exit_code(plan, name, is_rollback=is_rollback)
    code = exit_code(result)
    lines = [line for each in expected for line in each.mismatch_messages(plan)]
    if code != Exit.DONE:
        lines = list(message_and_step_lines(*result.conditions, holds=result.holds))
    elif lines:
        code = Exit.HELD
    if not options.as_json:
        for line in lines:
            say(encode.line(line), err=True)
    return code


@_as_request_command(wait=None, urgent=True)
@click.argument("name", default="", shell_complete=complete_configured_names)
def pause(operator: Operator, *, name: str, reason: str) -> str:
    """Pause the rollouts of one secret, or of all.

    Versions are still mirrored, and leases are still renewed. Failed rollouts are still rolled
    back, and `rollback` still works. Needs only the swarm.
    """
    return operator.pause(name, reason)


@_as_request_command(afresh=True, urgent=True)
@click.argument("name", default="", shell_complete=complete_configured_names)
def resume(operator: Operator, *, name: str, reason: str) -> str:
    """Lift the pause of one secret, or of all; if nothing is paused, undo the `rollback`.

    If a secret is both paused and rolled back, a second `resume` undoes the rollback.
    """
    return operator.resume(name, reason)


@_as_request_command(is_rollback=True, urgent=True)
@click.argument("name", shell_complete=complete_configured_names)
@click.option(
    "--to",
    metavar="N",
    callback=parse_version_or_name,
    help="Rollback target: a version, or a Docker secret's name. Default: the last version with"
    " other content that has worked, and on which no service has failed.",
)
def rollback(operator: Operator, *, name: str, to: int | str | None, reason: str) -> str:
    """Roll services back to version N, and keep them there.

    They stay there until each write that was rolled back is corrected, or until `resume`. Writes
    of the secret's other fields wait until then. A write just before the command counts as the
    newest version, and is set aside. Without `--to`, each further `rollback` goes back one value
    more. It warns of a version that was declared unused. It needs `--to` for such a version if
    Vault cannot be read, and always for a destroyed one. Needs only the swarm.

    A certificate and its key go back together, as do fields of `files: all` that one precheck
    reads. An expired certificate is refused.
    """
    return operator.rollback(name, to, reason)


@_as_request_command(afresh=True, urgent=True)
@click.argument("name", shell_complete=complete_configured_names)
@click.argument("more", nargs=-1, metavar="[NAME]...", shell_complete=complete_configured_names)
def retry(operator: Operator, *, name: str, reason: str, more: tuple[str, ...] = ()) -> str:
    """Retry a failed or blocked rollout, or a failed precheck, now.

    With several names, a service gets their versions in one update.
    """
    return operator.retry(name, reason, more=more)


@_as_request_command(wait=_WAIT_UNTIL, issues=True)
@click.argument("name", shell_complete=complete_configured_names)
@click.option("--now", is_flag=True, help="Revoke the former credential as soon as it is unused.")
@click.option("--revoke-first", is_flag=True, help="Revoke it while in use; causes an outage.")
def rotate(operator: Operator, *, name: str, now: bool, revoke_first: bool, reason: str) -> str:
    """Request a new leased credential or certificate, and roll its services to it.

    The former credential expires `lease.grace` after its last task has exited. Needs only the
    swarm.

    Exit 3 also means that the role's revocation leaves the former user (with `--wait=ended`), or
    its open sessions (with `--now` or `--revoke-first`). The command prints how to end them.
    """
    return operator.rotate(name, reason, at_once=now, first=revoke_first)


@_as_request_command()
@click.argument("name", shell_complete=complete_configured_names)
def resync(operator: Operator, *, name: str, reason: str) -> str:
    """Recreate the current version with the present `format`, `template` and so on, and roll it.

    A version that was created with the same settings stays as it is. Needs only the swarm.
    """
    return operator.resync(name, reason)


@_as_request_command()
@click.argument("name", default="", shell_complete=complete_configured_names)
@click.option(
    "--all-waves",
    is_flag=True,
    help="Do not wait for earlier waves.",
)
@click.option(
    "--outside-windows",
    is_flag=True,
    help="Let this one version pass closed `rollout.windows`; needs NAME.",
)
def approve(
    operator: Operator, *, name: str, all_waves: bool, reason: str, outside_windows: bool = False
) -> str:
    """Let the newest version pass a hold that waits for a person.

    That is the version which Vault has now, and never a later one.

    With NAME and neither option, it accepts a value that is held as `ContentDamaged`, or whose
    `precheck` gives no verdict. Once the version waits for no other approval, it restarts the
    services held as `RestartUnsafe`, except those that would lose data.

    It also allows a rollout to more services than `limits.max_services`. Without NAME, it does
    only that, for every version that waits for it.
    """
    return operator.approve(name, reason, all_waves=all_waves, outside_windows=outside_windows)


@_as_request_command(wait=None)
@click.argument("name")
def forget(operator: Operator, *, name: str, reason: str) -> str:
    """Remove the versions of a secret that is no longer in the configuration.

    Each is removed as soon as nothing refers to it. An adopted Docker secret whose value Vault
    lacks stays, and the command names it.
    """
    return operator.forget(name, reason)
