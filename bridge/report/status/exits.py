"""Computes a command's exit code from a plan."""

from collections.abc import Iterable
from dataclasses import replace

from bridge.errors import Exit
from bridge.model.cycle.conditions import Condition, Hold
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import UNREACHABLE, Reason, State
lazy from bridge.model.cycle.changes import Forecast


def exit_code(plan: Plan | Forecast) -> Exit:
    """Return a command's exit code for a plan: the highest code of any hold or failure in it."""
    if not isinstance(plan, Plan):
        failures = (service.reason for _, service in plan.failed)
        return _highest_exit_code(_without_holds_for_hand_made_secrets(plan.holds), failures)
    reasons = []
    for condition in plan.conditions:
        if condition.has_lost_credential:
            reasons.append(Reason.CREDENTIAL_ENDED)  # logins fail until the replacement has arrived
        if condition.state == State.DEGRADED:
            reasons.append(condition.reason)  # its service may have been removed
        reasons += (service.failure.reason for service in condition.services if service.failure)
    return _highest_exit_code((hold for hold in plan.holds if not hold.waits), reasons)


def sync_exit_code(plan: Plan) -> Exit:
    """Return the exit code of ``sync``, which ignores hand-made secrets that are still in use.

    Pipelines run ``sync`` before the deploy that may replace those secrets, so it only warns.
    """
    return exit_code(replace(plan, holds=_without_holds_for_hand_made_secrets(plan.holds)))


def _without_holds_for_hand_made_secrets(holds: Iterable[Hold]) -> tuple[Hold, ...]:
    # Pipelines run `plan` and `sync` first, and a failure would block the deploy that fixes this.
    return tuple(hold for hold in holds if hold.reason != Reason.HAND_MADE_IN_USE)


def _highest_exit_code(holds: Iterable[Hold], failures: Iterable[Reason]) -> Exit:
    codes = [Exit.DONE]
    codes += [Exit.UNREACHABLE if hold.reason in UNREACHABLE else Exit.HELD for hold in holds]
    codes += [
        Exit.ROLL_FAILED if reason == Reason.ROLL_FAILED else Exit.HELD for reason in failures
    ]
    return max(codes)


def plan_for_exit_code(plan: Plan, name: str, *, is_rollback: bool) -> Plan:
    """Return the part of a plan that determines the result of a command run with ``--wait``.

    Args:
        name: Name of the secret; empty for all. Holds on all secrets always count.
        is_rollback: Whether the command was ``rollback``. If so, only the services whose rollback
            has failed or is held are kept.
    """
    conditions = tuple(c for c in plan.conditions if name in ("", c.name))
    names = {"", *(condition.name for condition in conditions)}
    # The command does not query the servers, so their outages do not count. Neither does a
    # quarantine, which an operator requested: a rollback continues after `resume` lifts a pause.
    ignored = UNREACHABLE | {Reason.SET_ASIDE}
    holds = tuple(h for h in plan.holds if h.secret in names and h.reason not in ignored)
    if is_rollback:
        # Only services that did not roll back count; problems of newer versions do not matter.
        holds = tuple(h for h in holds if h.service and h.reason != Reason.HAND_MADE_IN_USE)
        conditions = tuple(map(_without_rolled_back_services, conditions))
    return replace(plan, conditions=conditions, holds=holds)


def _without_rolled_back_services(condition: Condition) -> Condition:
    """Return the condition with only the services whose rollback has failed or is held."""
    services = (s for s in condition.services if s.state in (State.HELD, State.DEGRADED))
    expected = (Reason.SET_ASIDE, Reason.HAND_MADE_IN_USE)
    remaining = tuple(service for service in services if service.reason not in expected)
    return replace(condition, services=remaining, message="")
