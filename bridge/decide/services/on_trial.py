"""What may follow while a version has yet to show that a service works on it?

Swarm's own rollback returns to the Spec from before the latest update, whatever that is. Where that
has a version on which the service fails, the service stays down on it, and what came last seems to
be at fault.
"""

from __future__ import annotations

from collections.abc import Iterable

from bridge.decide.services.bindings import Binding
from bridge.decide.services.gates import has_lost_it
from bridge.decide.services.state import ServiceState
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason


def one_at_a_time(state: ServiceState, passed: list[Binding]) -> tuple[ServiceState, list[Binding]]:
    """Return what may be sent now of what no gate holds; the rest waits for that.

    1. What goes back goes before anything else.
    2. What replaces a version that the service fails on, or goes back to, goes alone: it may be the
       only way on.
    3. At once goes what is newer than a version on trial, what must leave a credential that ends,
       what leaves one that may have leaked (``rotate --now``), and a file that the service has
       lost: its tasks fail without it. That replaces an update that nothing is known of yet, so all
       others come along.
    4. Otherwise all wait while a version is on trial.
    """
    back = [want for want in passed if want.back]
    if back:  # 1
        return _first(state, back, passed, f"waits until {state.service.name} has gone back")
    if not state.has_open_roll:
        return state, passed
    helping = [want for want in passed if _may_help(state, want)]
    if helping:  # 2
        return _first(state, helping, passed, f"waits until {_names(helping)} is replaced")
    return _while_on_trial(state, passed)


def _while_on_trial(
    state: ServiceState, passed: list[Binding]
) -> tuple[ServiceState, list[Binding]]:
    """Return what may be sent, by the cases 3 and 4 of ``one_at_a_time``."""
    trial = [want for want in state.wants.values() if want.name in state.on_trial]
    if not trial or any(_replaces(state, want) for want in passed):  # 3
        return state, passed
    message = f"{_names(trial)} has yet to show that {state.service.name} works on it"
    urgent = [want for want in passed if want.urgent]
    for want in urgent:
        state = state.forced(want, message)
    return (state, passed) if urgent else _first(state, [], passed, message)  # 4


def waiting(want: Binding, state: ServiceState, reason: Reason, message: str) -> Hold:
    """Return the hold of a change that goes on by itself."""
    service = state.service.name
    return Hold(secret=want.name, reason=reason, message=message, service=service, waits=True)


def _first(
    state: ServiceState, chosen: list[Binding], passed: Iterable[Binding], message: str
) -> tuple[ServiceState, list[Binding]]:
    names = {want.name for want in chosen}
    others = (want for want in passed if want.name not in names)
    holds = (waiting(want, state, Reason.WAITING_FOR_TURN, message) for want in others)
    return state.held(*holds), chosen


def _may_help(state: ServiceState, want: Binding) -> bool:
    """Return whether it replaces what the service goes back to, or was found to fail on.

    A suspect cannot help a service that stays down: it is only tried on a healthy one.
    """
    if want.alone and not state.moving:
        return False
    record = want.held.open_record(state.service.id) if want.held else None
    return record is not None and (record.back or not state.moving)


def _replaces(state: ServiceState, want: Binding) -> bool:
    """Return whether it replaces a version on trial, or must not wait for one."""
    leased = want.held.leased if want.held else None
    leaked = leased is not None and bool(leased.at_once)
    return want.name in state.on_trial or leaked or has_lost_it(state.service, want)


def _names(wants: Iterable[Binding]) -> str:
    return ", ".join(want.held.docker_name for want in wants if want.held)
