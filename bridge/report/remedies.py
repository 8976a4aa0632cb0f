"""Gives the usual next steps for a reason, for callers that do not have the secret's condition."""

from __future__ import annotations

from collections.abc import Iterable

from bridge.model.advice.step import Setting
from bridge.model.cycle.conditions import Condition
from bridge.model.reasons import Reason, State
from bridge.report.next_step import next_step


def remedy(
    reason: Reason, secret: str, service: str = "", *, kind: str, configured: Iterable[Setting] = ()
) -> str:
    """Return what an operator should do about a reason; empty if there is nothing to do.

    The commands in the text have the secret's name filled in.

    Args:
        service: Name of the affected service; empty if there is none, or several.
        kind: Source type, see ``DesiredSecret.kind``; empty if it does not matter.
        configured: The configuration keys that are already set for the secret, so that the advice
            does not suggest adding them.
    """
    condition = Condition(
        name=secret,
        state=State.HELD,
        reason=reason,
        message="",
        vault_version=None,
        running_version=None,
        kind=kind,
        configured=frozenset(configured),
    )
    return next_step(condition, service=service)
