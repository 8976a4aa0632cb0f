"""The steps of ``status``: plan with the cheapest source that suffices, and print the result."""

import sys
import time
from contextlib import closing
from dataclasses import asdict, dataclass, replace
from functools import partial

import click
from rich.console import Console

from bridge.cli.output import say
from bridge.cli.plan import read_sources_from_vault
from bridge.cli.shared import Options, console, open_loop, print_json
from bridge.config import Configuration
from bridge.decide.commands.pending_work import why_request_waits
from bridge.decide.cycle import decide
from bridge.decide.inputs.inferred import (
    infer_vault_view,
    resolve_without_vault,
    with_mirrored_tree_secrets,
)
from bridge.decide.status.unchecked import with_prechecks_skipped_by_leader
from bridge.errors import ELECTION_ERRORS, Exit
from bridge.leader.lease import read_lease_holder
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.conditions import Condition
from bridge.model.cycle.leadership import LeaderLeaseHolder
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.snapshot import Snapshot
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.swarm.view import SwarmView
from bridge.model.text.suggestions import closest_name
from bridge.model.vault.view import ALL_SECRETS
from bridge.observe.swarm.read import read_swarm_view
from bridge.operate.daemon_client import VAULT_TIME_BUDGET, plan_from_local_snapshot
from bridge.report.instance_holds import instance_holds_json
from bridge.report.status.aliases import with_aliases
from bridge.report.status.exits import exit_code
from bridge.report.status.one_secret import print_secret_details, secret_details_json
from bridge.report.status.origin import (
    has_leases,
    leader_json,
    own_credential_expiry_json,
    print_credential_expiry,
    print_leader,
    print_snapshot_age,
    print_vault_unreachable,
    vault_data_origin_json,
)
from bridge.report.status.pending import plan_as_shown_by_status
from bridge.report.status.requests import request_lines
from bridge.report.status.table import print_status, status_json
from bridge.report.terminal.rows import first_lines_that_fit, print_wrapped
from bridge.report.vault_status.requests import RequestsStatus, requests_status
from bridge.servers.swarm import Swarm

REFRESH = 2.0
"""Seconds between two tables of `status --watch`."""


_CLEAR = "\x1b[2;1H\x1b[J\x1b[H\x1b[2K"
"""Erases from the second line on, then the first line, where the cursor stays.

Terminals such as tmux would copy a screen that is erased at once to the scroll-back.
"""


def print_status_once(
    options: Options, name: str, *, ask_vault: bool, wide: bool, whole: bool
) -> Exit:
    """Print the status of one secret, or of all, and return its exit code."""
    observation = _read_swarm_and_status(options.load(), ask_vault=ask_vault)
    name = observation.secret_called(name)
    if options.as_json:
        _print_json(observation, name)
    else:
        _print_text(observation, name, console(), wide=wide, whole=whole)
    plan = observation.shown.plan
    if name:
        conditions = observation.conditions_of(name)
        names = {"", *(condition.name for condition in conditions)}
        holds = tuple(hold for hold in plan.holds if hold.secret in names)
        plan = replace(plan, holds=holds, conditions=conditions)
    return exit_code(plan)


def watch_status(options: Options, name: str, *, wide: bool, whole: bool) -> None:
    """Print the status repeatedly. A terminal gets as much as fits, redrawn in place.

    The terminal needs no restoring, however the command exits.
    """
    has_printed = False
    while True:
        try:
            observation, out = _read_swarm_and_status(options.load(), only_swarm=True), console()
        except ELECTION_ERRORS as error:
            if not has_printed:
                raise
            say(f"Error: {error}", err=True)  # the next table replaces it
            time.sleep(REFRESH)
            continue
        name = observation.secret_called(name)
        if out.is_dumb_terminal or not sys.stdout.isatty():
            _print_text(observation, name, out, wide=wide, whole=whole)
        else:
            width, height = out.size
            with out.capture() as captured:
                _print_text(observation, name, out, wide=wide, whole=whole)
            # Scroll the earlier content up once, so that it stays in the scroll-back.
            scroll = "" if has_printed else "\n" * (height - 1)
            # the cursor has the last row
            top = first_lines_that_fit(captured.get(), width, height - 1)
            click.echo(f"{scroll}{_CLEAR}{top}", nl=False)
        has_printed = True
        time.sleep(REFRESH)


@dataclass(frozen=True, kw_only=True, slots=True)
class _SwarmReadWithStatus:
    """One read of the swarm, with the status derived from it."""

    desired: Desired
    view: SwarmView
    holder: LeaderLeaseHolder | None
    shown: _StatusResult
    now: float
    requests: RequestsStatus | None

    def secret_called(self, name: str) -> str:
        """Return the name of the secret that has a file or alias of this name; else ``name``."""
        return name and resolve_without_vault(self.desired, self.view).secret_called(name)

    def conditions_of(self, name: str) -> tuple[Condition, ...]:
        """Return the condition of one secret, those of its fields, or without a name all.

        Raises ``click.UsageError`` if there is none.
        """
        conditions = self.shown.plan.conditions
        own = tuple(c for c in conditions if not name or name in (c.name, c.delivery.field_of))
        if own or not name:
            return own
        suggestion = closest_name(name, [condition.name for condition in conditions])
        hint = (
            f"did you mean {suggestion}?" if suggestion else "`vault-bridge status` lists them all"
        )
        raise click.UsageError(f"there is no secret {name}: {hint}")


def _read_swarm_and_status(
    configuration: Configuration, *, ask_vault: bool = False, only_swarm: bool = False
) -> _SwarmReadWithStatus:

    desired, now = configuration.desired, time.time()
    with closing(Swarm(configuration.settings.docker)) as swarm:
        holder = read_lease_holder(swarm, desired.instance)
        leading = (
            holder if holder and holder.leads(now) and holder.has_configuration(desired) else None
        )
        slow = (
            len(desired.sources) > VAULT_TIME_BUDGET * configuration.settings.vault.max_rps
            or only_swarm
        )
        view = read_swarm_view(swarm, desired.instance, now, rollout=desired.rollout)
        inferred = _plan_without_vault(view, desired, leading, now) if leading or slow else None
    result = _plan_for_status(configuration, inferred, ask_vault=ask_vault, slow=slow)
    leader = holder.host if holder and holder.leads(now) else ""
    if leader and not ask_vault and _should_show_leader_status_instead(holder, result.unreachable):
        plan = inferred or _plan_without_vault(view, desired, holder, now)
        result = _StatusResult(plan, unreachable=result.unreachable)
    vault_problems = leading.vault_errors if leading else {}
    obstacles = {
        name: why_request_waits(
            name,
            request,
            view.versions_of(desired.instance, name),
            view,
            vault_problems,
            result.plan,
        )
        for name, request in view.operator_requests.items()
    }
    plan = plan_as_shown_by_status(result.plan, view.operator_requests, leader, obstacles)
    plan = with_prechecks_skipped_by_leader(plan, holder, desired, view, now)
    result = replace(result, plan=plan)
    requests = requests_status(view, configured=configuration.settings.vault.requests is not None)
    return _SwarmReadWithStatus(
        desired=desired, view=view, holder=holder, shown=result, now=now, requests=requests
    )


def _should_show_leader_status_instead(leader: LeaderLeaseHolder | None, vault_error: str) -> bool:
    """Return whether the leader's view replaces that of a command that Vault did not serve."""
    if "Vault is sealed" in vault_error:
        # That is Vault's own answer, and the leader may not have had it yet.
        return leader is not None and ALL_SECRETS in leader.vault_errors
    return bool(vault_error)  # only this command may be cut off


def _print_json(observation: _SwarmReadWithStatus, name: str) -> None:

    result = observation.shown
    bridge = {
        "leader": leader_json(observation.holder),
        "credential": own_credential_expiry_json(result.credential_expiry),
    }
    vault = {
        "vault_asked": result.queried_vault,
        "vault": vault_data_origin_json(result.snapshot, was_vault_read=result.queried_vault),
    }
    if result.unreachable:
        vault["vault_error"] = result.unreachable
    conditions = observation.conditions_of(name)
    secrets = with_aliases(status_json(conditions), observation.view, observation.desired.instance)
    for shown, condition in zip(secrets["secrets"], conditions if name else (), strict=False):
        shown.update(secret_details_json(condition, observation.view, observation.desired.instance))
    requests = {"requests": asdict(observation.requests) if observation.requests else None}
    print_json(secrets | instance_holds_json(result.plan.holds) | bridge | vault | requests)


def _print_text(
    observation: _SwarmReadWithStatus, name: str, out: Console, *, wide: bool, whole: bool
) -> None:

    result, now = observation.shown, observation.now
    conditions = observation.conditions_of(name)
    if [condition.name for condition in conditions] == [name]:
        desired = with_mirrored_tree_secrets(observation.desired, observation.view)
        sources = {secret.name: str(secret.source) for secret in desired.secrets}
        source, instance = sources.get(name, ""), observation.desired.instance
        print_secret_details(
            conditions[0],
            observation.view,
            instance,
            out,
            now,
            holds=result.plan.holds,
            source=source,
        )
    else:
        print_status(conditions, out, now, holds=result.plan.holds, wide=wide, whole=whole)
    for line in request_lines(observation.requests, name, now):
        print_wrapped(line, out)
    queried = result.queried_vault or result.snapshot is not None
    print_leader(
        observation.holder, out, now, leased=has_leases(conditions), was_vault_read=queried
    )
    if result.unreachable and not result.queried_vault:
        print_vault_unreachable(result.unreachable, out)
    print_snapshot_age(result.snapshot, out, now, command="status")
    print_credential_expiry(result.credential_expiry, out, now)


@dataclass(frozen=True, slots=True)
class _StatusResult:
    """The plan that ``status`` shows, and the origin of its Vault data.

    Attributes:
        snapshot: The local bridge's snapshot of Vault, if that was used.
        queried_vault: Whether Vault was queried.
        credential_expiry: When the bridge's own Vault credential expires, if Vault was queried and
            reports it.
        unreachable: The error if this command could not reach Vault; else empty.
    """

    plan: Plan
    snapshot: Snapshot | None = None
    queried_vault: bool = False
    credential_expiry: float | None = None
    unreachable: str = ""


def _plan_for_status(
    configuration: Configuration, inferred: Plan | None, *, ask_vault: bool, slow: bool
) -> _StatusResult:
    """Use the swarm alone if that is enough, else also the local bridge or Vault.

    Args:
        inferred: The plan from the swarm alone; None if no bridge leads and Vault is quick to
            query.
        ask_vault: Query Vault in any case.
        slow: Whether querying Vault takes too long to do without ``ask_vault``.
    """
    if ask_vault:
        return _plan_with_vault(configuration, None)
    # Only Vault knows how long leases last.
    leases = any(secret.leased or secret.content.lease for secret in configuration.desired.secrets)
    if inferred and any(hold.reason == Reason.LEASE_ENDING for hold in inferred.holds):
        leases = True  # of an entry that was removed
    # With `auto`, the swarm may learn of a write to Vault only half a minute later.
    lags = configuration.settings.poll_interval is None and not slow
    if inferred and not (leases or lags):
        return _StatusResult(inferred)
    if local_plan := plan_from_local_snapshot(
        configuration, partial(read_sources_from_vault, configuration), fresh=lags
    ):
        return _StatusResult(*local_plan[1:])
    if inferred and (slow or not leases):
        return _StatusResult(inferred)
    return _plan_with_vault(configuration, inferred)


def _plan_without_vault(
    view: SwarmView, desired: Desired, leading: LeaderLeaseHolder | None, now: float
) -> Plan:
    """Plan with the swarm alone. The swarm does not show expiry times, so leases are left out.

    Args:
        leading: The bridge that leads with this configuration, if any. The Vault problems that it
            reports are included.
    """
    vault = infer_vault_view(desired, view, now, leading.vault_errors if leading else None)
    planned = decide(desired, World(vault, view), Memory(), now)
    conditions = tuple(replace(condition, leases=()) for condition in planned.conditions)
    return replace(planned, conditions=conditions)


def _plan_with_vault(configuration: Configuration, fallback: Plan | None) -> _StatusResult:
    """Plan with both servers; also return when the bridge's own Vault credential expires.

    Args:
        fallback: The plan to show if Vault refuses this command's login. The leading bridge has its
            own login, which may still work.
    """
    with open_loop(configuration) as loop:
        world, planned = loop.plan()
        credential_expiry = loop.credential_expiry()
    if fallback is not None and world.vault.login_refused:
        return _StatusResult(fallback, credential_expiry=credential_expiry)
    return _StatusResult(
        planned,
        queried_vault=True,
        credential_expiry=credential_expiry,
        unreachable=world.vault.unreachable_message,
    )
