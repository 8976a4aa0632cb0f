"""What may hold up a change that a service wants, each rule for itself.

The order of the rules is that of their weight: the first one that holds is reported.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from math import inf

from bridge.decide.context import Context
from bridge.decide.services.bindings import Binding
from bridge.decide.services.blocked_rolls import LatestBlock, blocked
from bridge.decide.services.progress import overdue_at
from bridge.decide.services.state import ServiceState
from bridge.model.configuration.window import opening_of
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.memory import Memory
from bridge.model.reasons import Reason
from bridge.model.stored.marks import FAILURES, By
from bridge.model.stored.requests import Pause, pause_of
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import MOVING, Kind, Service, UpdateState
from bridge.model.text.times import moment, timestamp

FIRST_DAMPING = 10.0
"""Seconds before a service is moved to the same version for the third time; then twice as long."""

UNSEEN = 1.0
"""Seconds for which a look may show a service as it was before an update."""

LONGEST_DAMPING = 600.0
FORGOTTEN_AFTER = 3600.0


@dataclass(frozen=True, slots=True)
class JustFound:
    """What this very cycle has found, and the swarm does not know yet.

    Attributes:
        wished: Names of the secrets for which a wish is carried out in this cycle.
        failing: Ids of the versions whose roll was found to have failed, before a mark tells so,
            each with the name of the service.
        alive: Ids of the services that there are.
        state_lost: Whether the state config is gone, and with it what is paused.
    """

    wished: frozenset[str]
    failing: Mapping[str, str]
    alive: frozenset[str]
    state_lost: bool


def hold_of(
    state: ServiceState,
    want: Binding,
    found: JustFound,
    known: Context,
    *,
    ours: bool,
    latest: LatestBlock | None,
) -> Hold | None:
    """Return what holds up a change of a service, the weightiest first; None where nothing does.

    Args:
        ours: Whether the service's latest update is one of ours.
        latest: The latest note on a blocked roll of the service.
    """
    service = state.service
    return (
        paused(service, want, found, known)
        or (reruns(service, want) if state.reruns else None)
        or unproven(service, want)
        or (None if ours else busy(service, want, known))
        or failed_elsewhere(service, want, found, known)
        or outside_windows(service, want, known)
        or blocked(state, want, latest, known)
        or moved_away(service, want, known)
    )


def paused(service: Service, want: Binding, found: JustFound, known: Context) -> Hold | None:
    """Hold what an operator has paused or wishes.

    1. The state config is gone: what moves forward waits, since nobody knows what was paused.
    2. A Docker secret of this name is not understood: it may be the newest version.
    3. A wish is carried out in this cycle: its marks are to be seen first.
    4. A pause of this secret, or of all. It leaves no service on a version that it fails on, and
       holds no rollback that an operator asked for since.
    """
    pause = pause_of(known.swarm.pauses, want.name)
    goes_back = _must_go_back(service, want, pause)
    if found.state_lost and not goes_back:
        message = "the state config is gone, and with it what was paused: `vault-bridge resume`"
        return _hold(service, want, Reason.STATE_LOST, f"{message} creates it again")
    if want.target.unread and want.target.hold:
        return replace(want.target.hold, service=service.name)
    if want.name in found.wished:
        message = "an operator's command is carried out first"
        return replace(_hold(service, want, Reason.WISHED, message), waits=True)
    return _hold(service, want, Reason.PAUSED, pause.text) if pause and not goes_back else None


def _must_go_back(service: Service, want: Binding, pause: Pause | None) -> bool:
    """Return whether a service leaves its version all the same: it is down, or he wants that."""
    if not (want.back and want.held):
        return False
    mark = want.held.aside_for(service.id)
    if mark is None or mark.by in FAILURES:
        return True
    asked = want.held.asked
    since = moment(asked.at if asked else mark.at)
    return pause is not None and mark.by == By.OPERATOR and since >= moment(pause.at, inf)


def reruns(service: Service, want: Binding) -> Hold | None:
    """Hold what an update would run again."""
    if not service.reruns:
        return None
    what = "a job" if not service.runs_once else "a service whose tasks are not restarted"
    if service.completed:
        what = "a service whose tasks have exited with 0"
    message = f"{service.name} is {what}, and an update would run it again"
    if service.kind == Kind.REPLICATED:
        message += "; it is updated once it is scaled to 0"
    return _hold(service, want, Reason.WOULD_RERUN, message)


def unproven(service: Service, want: Binding) -> Hold | None:
    """Hold what would point a service at a generation that is not known to be alive and kept.

    What goes back goes back all the same: what it leaves has failed.
    """
    hold = want.target.unproven.get(want.mirror.id) if want.mirror else None
    if hold is None or want.back:
        return None
    return replace(hold, service=service.name)


def busy(service: Service, want: Binding, known: Context) -> Hold | None:
    """Hold a service that is in somebody else's update.

    1. ``updating``, ``rollback_started``: it is under way, and passes by itself. It is not counted
       on for longer than a roll of ours.
    2. ``paused``, ``rollback_paused``: it has failed, and the engine does nothing more. Whatever
       failed, the next version is what may help, and any write ends the pause.
    """
    if service.update not in MOVING:
        return None
    overdue = overdue_at(service, known.memory, known.rollout, known.now)
    waits = known.now < overdue
    what = "is in an update that is not ours"
    if service.update == UpdateState.ROLLBACK_STARTED and service.previous is None:
        what = "is rolled back by Swarm, which is let finish"
    message = f"{service.name} {what} ({service.update}: {service.update_message})"
    hold = _hold(service, want, Reason.SERVICE_BUSY, message)
    return replace(hold, until=overdue if waits else None, waits=waits)


def failed_elsewhere(
    service: Service, want: Binding, found: JustFound, known: Context
) -> Hold | None:
    """Hold services that have not begun with a version that failed for another one.

    The failure of a service that is gone counts no more. A suspect holds them until it was tried
    alone, but not where a credential ends meanwhile.
    """
    mirror = want.mirror
    if mirror is None or mirror.good or want.back:
        return None
    others = found.alive - {service.id}
    marks = ((place, mark) for place, mark in mirror.asides.items() if place in others)
    failed = next(((place, mark.why) for place, mark in marks if mark.by == By.FAILURE), None)
    if failed is None and mirror.id not in found.failing:
        return None if want.alone or want.urgent else _suspected(service, want, mirror, known)
    place, why = failed or ("", "")
    other = known.swarm.service_by_id.get(place)
    name = other.name if other else found.failing.get(mirror.id, "another service")
    message = f"{mirror.docker_name} failed for {name}" + (f" ({why})" if why else "")
    return _hold(service, want, Reason.FAILED_ELSEWHERE, message)


def _suspected(
    service: Service, want: Binding, mirror: SecretVersion, known: Context
) -> Hold | None:
    """Return the hold for a version that is yet to be tried alone on another service.

    Not if that service does not get the secret any more, or fails by itself: nobody would try it.
    """
    by_id, own = known.swarm.service_by_id, {m.id for m in want.target.own}
    mapped = {mapping.service for mapping in want.target.secret.services}
    suspects = (place for place, mark in mirror.asides.items() if mark.by == By.SUSPECT)
    suspects = (place for place in suspects if not _fails_by_itself(place, want))
    others = (by_id[place] for place in suspects if place in by_id and place != service.id)
    other = next((s.name for s in others if s.name in mapped or own & s.secret_ids), None)
    if other is None:
        return None
    message = f"{mirror.docker_name} is first tried alone on {other}, which failed on it"
    return replace(_hold(service, want, Reason.TRIED_ALONE, message), waits=True)


def _fails_by_itself(service_id: str, want: Binding) -> bool:
    """Return whether a service was itself to blame, and has yet to recover on a good version."""
    mirrors = want.target.mirrors
    marks = ((mirror, mirror.asides.get(service_id)) for mirror in mirrors)
    acquitted = [mirror for mirror, mark in marks if mark and mark.by == By.SERVICE]
    back = (mirror for mirror in mirrors if mirror.good and mirror.open_record(service_id))
    return any(good.order < newer.order for good in back for newer in acquitted)


def outside_windows(service: Service, want: Binding, known: Context) -> Hold | None:
    """Hold what would begin outside of the times at which rolls may begin."""
    opening = opening_of(known.rollout.windows, known.now)
    if opening is None or want.back or want.urgent or has_lost_it(service, want):
        return None
    message = f"rolls may begin at {timestamp(opening)} again (rollout.windows)"
    return replace(_hold(service, want, Reason.WINDOW_CLOSED, message), until=opening)


def has_lost_it(service: Service, want: Binding) -> bool:
    """Return whether a service was given a secret and does not have it any more.

    A stack deploy takes away each reference that the stack's file does not have, as that of a
    service which asks by label. Its tasks run without the file until it is back. But where an
    operator rolled the service back to before its first version, it is to be without.
    """
    had = (m for m in want.target.own if m.rolled(service.id) and not m.aside_for(service.id))
    return not want.references and any(had)


def moved_away(service: Service, want: Binding, known: Context) -> Hold | None:
    """Hold a service that somebody moved away from its version.

    1. With ``on_drift: hold``: until a newer version comes, or ``retry``. Not what goes back, nor
       what must leave a credential that ends, nor what has lost its file.
    2. Otherwise it is moved again, after a longer time each time; that which lacks its file after
       the first of them.
    3. It was Swarm that moved it, since the service fails on that version.
    4. Our latest update is so fresh that the engine may not show it yet.
    """
    if want.swap is None:
        return None
    left = want.mirror if want.mirror != want.held else None
    lost = has_lost_it(service, want)
    must = want.back or want.urgent or lost
    if known.rollout.holds_drift and left and left.rolled(service.id) and not must:  # 1
        message = (
            f"somebody moved {service.name} away from {left.docker_name} (rollout.on_drift):"
            f" `vault-bridge retry {want.name}` moves it back"
        )
        return _hold(service, want, Reason.DRIFTED, message)
    longest = FIRST_DAMPING if lost else LONGEST_DAMPING
    until = damped(service, want.swap.to_id, known.memory, known.now, longest)
    if until <= known.now:
        return None
    seen = known.rolled_at.get(service.id, 0.0) + UNSEEN
    if known.now < seen:  # 4
        message = f"the latest update of {service.name} is to be seen first"
        return replace(_hold(service, want, Reason.LOOKING_AGAIN, message), waits=True, until=seen)
    reason = Reason.DRIFTED
    message = f"somebody moves {service.name} away from {want.swap.to_name} again and again"
    if service.update == UpdateState.ROLLBACK_COMPLETED and service.previous is None:  # 3
        reason = Reason.SERVICE_UNHEALTHY
        message = f"it fails on {want.swap.to_name}: Swarm rolls that back each time"
    return replace(_hold(service, want, reason, message), until=until)


def settling(wants: Iterable[Binding], known: Context) -> float:
    """Return until when a service waits for changes that come together; now where it need not.

    It does not wait on a credential that ends.
    """
    rollout, now, wants = known.rollout, known.now, tuple(wants)
    if not rollout.settle or any(want.urgent for want in wants):
        return now
    seen = [_seen(want, known.memory, now) for want in wants]
    return max(now, min(max(seen) + rollout.settle, min(seen) + rollout.settle_max))


def _seen(want: Binding, memory: Memory, now: float) -> float:
    """Return when a change was seen; a process that has just begun goes by its Docker secret."""
    known = memory.seen.get(want.name)
    if known is None:
        return min(now, want.mirror.created) if want.mirror else now
    identity, at = known
    return at if want.mirror and identity == want.mirror.identity else 0.0


def damped(
    service: Service, to_id: str, memory: Memory, now: float, longest: float = LONGEST_DAMPING
) -> float:
    """Return when a service may be moved again to where somebody moves it away from.

    Args:
        longest: Most seconds that it waits after the latest time.
    """
    rolls = memory.rolls.get((service.id, to_id), ())
    recent = [at for at in rolls if at > now - FORGOTTEN_AFTER]
    if len(recent) <= 1:
        return now
    return recent[-1] + min(FIRST_DAMPING * 2.0 ** (len(recent) - 2), longest)


def _hold(service: Service, want: Binding, reason: Reason, message: str) -> Hold:
    return Hold(secret=want.name, reason=reason, message=message, service=service.name)
