"""Count the credentials that somebody else invalidated, and delay their replacements.

Each replacement restarts services, so repeated losses lengthen the pause between two of them. The
pause stays short, because those services have no working credential meanwhile (I17).

Somebody may be revoking credentials on purpose, but a hard limit would leave a service locked out.
From the third loss within an hour, the pause is 30, 60, 120 and then always 180 s.

After the replacement, ``LeaseUnstable`` stays as a notice. Otherwise losses that cause no pause
would never be reported.

The pause ends early if somebody requests a rotation, or if another lost credential of the service
is replaced. A request also ends the backoff after Vault has refused to issue a credential.
"""

from __future__ import annotations

from collections.abc import Sequence

from bridge.decide.context import Context
from bridge.decide.credentials.issue import (
    LOSS_COUNT_WINDOW,
    is_credential_loss_unrecorded,
    recent_credential_loss_times,
)
from bridge.decide.credentials.stage import Generation, why_credential_was_lost
from bridge.decide.decision import EMPTY_DECISION, Decision
from bridge.model.advice.step import (
    Command,
    Step,
)
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.backoff import backoff_delay
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_seconds, timestamp

MAX_LOSSES_WITHOUT_PAUSE = 2
"""The most lost credentials within ``LOSS_COUNT_WINDOW`` that are replaced without a pause."""

FIRST_REPLACEMENT_PAUSE = 30.0
MAX_REPLACEMENT_PAUSE = 180.0
"""The first and the longest pause between two replacements, in seconds; each loss doubles it."""


def hold_after_repeated_credential_loss(
    lost: Generation, newest: SecretVersion, context: Context
) -> Hold | None:
    """Return a hold that delays the next credential if several were lost recently; else None."""
    earlier = recent_credential_loss_times(newest, context)
    if len(earlier) < MAX_LOSSES_WITHOUT_PAUSE or not is_credential_loss_unrecorded(
        lost, newest, context
    ):
        return None
    losses = len(earlier) + 1
    replaced_at = context.memory.event_time(newest.id, parse_seconds(earlier[-1]), context.now)
    until = replaced_at + backoff_delay(
        losses - MAX_LOSSES_WITHOUT_PAUSE, FIRST_REPLACEMENT_PAUSE, MAX_REPLACEMENT_PAUSE
    )
    if until <= context.now:
        return None
    message = (
        f"{why_credential_was_lost(lost)}; {_lost_credentials_message(losses)} The "
        "next credential is issued at"
        f" {timestamp(until)}"
    )
    reason = Reason.LEASE_UNSTABLE
    steps = (*USUAL_STEPS[reason], Step("request the next one at once", Command("rotate")))
    return Hold(secret=newest.secret, reason=reason, message=message, until=until, steps=steps)


def report_repeated_credential_loss(
    generations: Sequence[Generation], context: Context
) -> Decision:
    """Return a notice for three or more recent losses, and the times when they stop counting.

    Without the notice, losses that come minutes apart would never be reported: each of those
    credentials is replaced at once, without a hold.
    """
    newest = generations[0].stored
    losses = recent_credential_loss_times(newest, context)
    if len(losses) < MAX_LOSSES_WITHOUT_PAUSE:
        return EMPTY_DECISION  # too few to delay the next replacement
    times = (context.memory.event_time(newest.id, parse_seconds(at), context.now) for at in losses)
    wake = tuple(lost_at + LOSS_COUNT_WINDOW for lost_at in times)
    if len(losses) == MAX_LOSSES_WITHOUT_PAUSE:
        return Decision(wake=wake)
    message = _lost_credentials_message(len(losses))
    notice = Hold(secret=newest.secret, reason=Reason.LEASE_UNSTABLE, message=message)
    return Decision(notices=(notice,), wake=wake)


def _lost_credentials_message(losses: int) -> str:
    return f"{losses} credentials were lost within an hour: is somebody revoking them?"
