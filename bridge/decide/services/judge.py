"""Where does a service stand: is a roll of ours under way there, and is it healthy?

What is seen of its tasks, ``observed`` says; the next step of a roll, ``rolling``.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.services.bindings import Binding
from bridge.decide.services.blame import judge_rollback_paused, judge_rollbacks, report_set_aside
from bridge.decide.services.changed import changed_last
from bridge.decide.services.observed import Observed, observe
from bridge.decide.services.progress import Progress, is_coming_back, overdue_at
from bridge.decide.services.rolling import begin_trial, judge_roll, with_trial
from bridge.decide.services.state import ServiceState, notice_of, service_condition
from bridge.decide.versions.failing import fails_after_all
from bridge.model.cycle.conditions import Hold, ServiceCondition
from bridge.model.cycle.rollout import Phase
from bridge.model.reasons import Reason, State
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import MOVING, Service, UpdateState

JUST = 3.0
"""Seconds for which a sent update is taken to be under way, whatever the engine reports of it."""


def judge(service: Service, wants: Iterable[Binding], known: Context) -> ServiceState:
    """Return how one service is doing: how far is a roll of ours, is it healthy?"""
    wants = tuple(wants)
    open_rolls = tuple(want for want in wants if want.held and want.held.open_record(service.id))
    observed = None if service.torn else observe(service, wants, known)
    state = ServiceState(
        service=service,
        wants={want.name: want for want in wants},
        has_open_roll=bool(open_rolls),
        updating=_is_updating(service, known) or _just_sent(service, known),
        notices=tuple(notice for want in wants for notice in _notices(service, want)),
        conditions={want.name: _as_configured(service, want) for want in wants},
    )
    if observed is None:
        return _torn(replace(state, phase=Phase.UNKNOWN), open_rolls, known.now)
    state = replace(
        state,
        lacks_tasks=observed.lacks_tasks,
        not_starting=observed.not_starting,
        baked_at=observed.baked_at,
        verification=observed.verification,
        wake=observed.wake,
    )
    state = judge_rollbacks(state, observed.tasks, observed.watch.lost, known)
    return report_set_aside(_judge_tasks(state, open_rolls, observed, known))


def _judge_tasks(
    state: ServiceState, open_rolls: tuple[Binding, ...], observed: Observed, known: Context
) -> ServiceState:
    """Return the state with what its tasks tell: on trial, in a roll of ours, or neither."""
    service = state.service
    untried = tuple(w for w in state.wants.values() if w.held and w.held.never_run_by(service.id))
    if untried and service.desired_tasks and not service.runs_once:
        state = begin_trial(state, untried, known.now)
        return with_trial(state, (*untried, *open_rolls), known.now)
    if open_rolls:
        state = judge_roll(state, open_rolls, observed, known)
        return with_trial(state, open_rolls, known.now)
    if service.update in MOVING:
        busy = service.update == UpdateState.UPDATING
        state = replace(state, phase=Phase.BUSY if busy else Phase.ROLLING_BACK)
    elif untried:
        state = replace(state, phase=Phase.DEFERRED)
    return _judge_health(state, observed, known)


def _is_updating(service: Service, known: Context) -> bool:
    """Return whether the engine is at an update that should still end by itself."""
    if service.update not in MOVING:
        return False
    return known.now < overdue_at(service, known.memory, known.rollout, known.now)


def _as_configured(service: Service, want: Binding) -> ServiceCondition:
    """Return what follows from a want alone, before any task is looked at.

    1. There is no version, or the service has none.
    2. Its files are not as they are configured.
    3. Otherwise it is as it should be, as far as the Spec tells.
    """
    if want.mirror is None or (want.held is None and want.swap is None):  # 1
        hold = want.target.hold or want.hold
        reason = hold.reason if hold else Reason.NEW_VERSION
        message = "it has no version yet" if want.held is None else ""
        state = State.HELD if hold else State.ROLLING
        return service_condition(service, want, state, reason, message)
    if want.changes and not want.swap:  # 2
        message = _with_next_roll(want)
        return service_condition(service, want, State.SYNCED, Reason.FIELDS_CHANGED, message)
    return service_condition(service, want, State.SYNCED, Reason.UP_TO_DATE)  # 3


def _notices(service: Service, want: Binding) -> Iterator[Hold]:
    """Yield what may be good to know of the files that a service has of a secret."""
    if want.changes and not want.swap:
        yield notice_of(service, want, Reason.FIELDS_CHANGED, _with_next_roll(want))
    if want.shared and not want.hold:
        yield notice_of(service, want, Reason.FIELDS_SHARED, want.shared)
    if want.ends:
        yield notice_of(service, want, Reason.TEMPLATING_ENDS, want.ends)


def _with_next_roll(want: Binding) -> str:
    return f"{', '.join(want.changes)} with the next roll"


def _torn(state: ServiceState, open_rolls: tuple[Binding, ...], now: float) -> ServiceState:
    """Hold a service that changed while it was looked at; nothing is known of its tasks.

    So it keeps its place in flight.
    """
    service = state.service
    holds = (
        Hold(
            secret=want.name,
            reason=Reason.LOOKING_AGAIN,
            message=f"{service.name} changed while it was looked at",
            service=service.name,
            until=now,
            waits=True,
        )
        for want in state.wants.values()
    )
    return replace(state.held(*holds), in_flight=any(not want.back for want in open_rolls))


def _just_sent(service: Service, known: Context) -> bool:
    """Return whether an update of ours is so fresh that the engine may not report it yet.

    ``UpdateStatus`` is absent for some milliseconds after every write.
    """
    sent = known.rolled_at.get(service.id)
    return sent is not None and known.now - sent < JUST


def _judge_health(state: ServiceState, observed: Observed, known: Context) -> ServiceState:
    """Return the state of a service that nobody rolls now: has it all its tasks, and keeps them?"""
    service, progress, now = state.service, observed.progress, known.now
    if service.reruns or service.update in MOVING:
        return state
    state = replace(state, unhealthy=observed.lacks_tasks)
    if service.update == UpdateState.ROLLBACK_PAUSED:
        state = judge_rollback_paused(state, progress.story, now)
    elif is_coming_back(service, observed.tasks, progress, known.rollout, known.memory, now):
        return _coming_back(state, progress)
    if state.unhealthy or observed.refuted or observed.crashing:
        return _fails(state, observed.trouble, known)
    for want in state.wants.values():
        if want.held is None or want.held.good or service.id in want.held.records:
            continue
        if state.baked_at is not None and state.baked_at > now:
            # It came to this version without us, by a stack deploy for instance.
            reason, text = observed.awaits or (Reason.BAKING, progress.text)
            state = state.reported(want, State.ROLLING, reason, text)
    return state


def _fails(state: ServiceState, trouble: str, known: Context) -> ServiceState:
    """Return the state of a service that fails though nobody rolls it.

    1. What changed last there is the first to suspect, and so is a version that is not good yet.
    2. Of its other secrets only that is reported: they are as they should be.
    """
    service, reason = state.service, Reason.SERVICE_UNHEALTHY
    wants = [(want, want.held) for want in state.wants.values() if want.held]
    last = changed_last(service, [want for want, _ in wants])
    which = f"{', '.join(sorted(last))} changed last of its {len(wants)} secrets" if last else ""
    for want, held in wants:
        if want.name in last or not (last and held.good):  # 1
            text = f"{trouble}; {which}" if last else trouble
            text += _way_back(want, held, service, known)
            state = state.reported(want, State.DEGRADED, reason, text)
        else:  # 2
            state = state.reported(want, State.SYNCED, reason, f"it is unhealthy; {which}")
    return state


def _way_back(want: Binding, held: SecretVersion, service: Service, known: Context) -> str:
    """Return what helps a service that fails on a version which is not good yet, if it is at fault.

    The former one stays valid for that.
    """
    if held.good or not fails_after_all(service, held, known.swarm, known.now):
        return ""
    text = f"; {held.docker_name} is not good until the service recovers"
    older = (m for m in want.target.mirrors if m.order < held.order)
    if not any(not (m.asides or m.id in want.target.ended) for m in older):
        return text
    return (
        f"{text}: if it is the cause, `vault-bridge rollback {want.name}` leads all services back"
    )


def _coming_back(state: ServiceState, progress: Progress) -> ServiceState:
    """Return the state of a service whose missing tasks are being started."""
    held = [want for want in state.wants.values() if want.held]
    for want in held:
        state = state.reported(want, State.ROLLING, Reason.ROLLING, progress.text)
    return replace(state, updating=state.updating or bool(held))
