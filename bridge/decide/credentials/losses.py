"""Count the credentials that somebody else invalidated, and pace their replacements.

Each replacement restarts services, so repeated losses lengthen the pause between two of them. The
pause stays short, because those services have no working credential meanwhile (I17).

Somebody may be revoking credentials on purpose, but a hard limit would leave a service locked out.
From the third loss within an hour, the pause is 30, 60, 120 and then always 180 s.

After the replacement, ``LeaseUnstable`` stays as a notice. Otherwise losses that cause no wait
would never be reported.

A request or the replacement of another credential of the service ends the wait. A request also ends
the backoff after Vault has refused to issue a credential.
"""

from __future__ import annotations

from collections.abc import Sequence

from bridge.decide.context import Context
from bridge.decide.credentials.issue import VANISHED_WITHIN, is_new_revocation, recently_vanished
from bridge.decide.credentials.stage import Generation, why_vanished
from bridge.model.advice.step import (
    Command,
    Step,
)
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.backoff import backoff_delay
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import moment, timestamp

MOST_VANISHED = 2
"""Losses within ``VANISHED_WITHIN`` that are replaced without any pause."""

FIRST_PAUSE = 30.0
LONGEST_PAUSE = 180.0
"""Seconds between two replacements after that; the pause doubles with each further loss."""


def pause_after_loss(lost: Generation, newest: SecretVersion, context: Context) -> Hold | None:
    """Return the hold that delays the replacement of a lost generation; None if it is due."""
    earlier = recently_vanished(newest, context)
    if len(earlier) < MOST_VANISHED or not is_new_revocation(lost, newest, context):
        return None
    losses = len(earlier) + 1
    replaced_at = context.memory.since(newest.id, moment(earlier[-1]), context.now)
    until = replaced_at + backoff_delay(losses - MOST_VANISHED, FIRST_PAUSE, LONGEST_PAUSE)
    if until <= context.now:
        return None
    message = (
        f"{why_vanished(lost)}; {_describe(losses)} The next credential is issued at"
        f" {timestamp(until)}"
    )
    reason = Reason.LEASE_UNSTABLE
    steps = (*USUAL_STEPS[reason], Step("request the next one at once", Command("rotate")))
    return Hold(secret=newest.secret, reason=reason, message=message, until=until, steps=steps)


def repeated_losses(generations: Sequence[Generation], context: Context) -> Hold | None:
    """Return the notice of repeated losses, which stays after they were replaced.

    Losses that come minutes apart are replaced at once, so no hold would ever report them.
    """
    newest = generations[0].mirror
    losses = len(recently_vanished(newest, context))
    if losses <= MOST_VANISHED:
        return None
    return Hold(secret=newest.secret, reason=Reason.LEASE_UNSTABLE, message=_describe(losses))


def losses_forgotten_at(generations: Sequence[Generation], context: Context) -> tuple[float, ...]:
    """Return the times at which losses stop counting, if there are enough to have an effect."""
    newest = generations[0].mirror
    losses = recently_vanished(newest, context)
    if len(losses) < MOST_VANISHED:
        return ()
    times = (context.memory.since(newest.id, moment(at), context.now) for at in losses)
    return tuple(lost_at + VANISHED_WITHIN for lost_at in times)


def _describe(losses: int) -> str:
    return f"{losses} credentials were lost within an hour: is somebody revoking them?"
