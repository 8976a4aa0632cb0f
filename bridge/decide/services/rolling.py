"""What is the next step of a roll of ours: does it go on, has it failed, does it bake, is it done?

A roll is observed, not awaited: each cycle sees specs, tasks and roll records, and finds the next
step. The record of a roll is written on the Docker secret rolled to before the service is touched;
it is *open* until the service has converged and baked. Whether an open record's update was ever
sent is seen from the Spec and from the service's version index.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.services.bindings import Binding
from bridge.decide.services.blame import judge_failure
from bridge.decide.services.blocked_rolls import block
from bridge.decide.services.hung import is_excused, wake_of
from bridge.decide.services.observed import Observed
from bridge.decide.services.own import refused_login
from bridge.decide.services.progress import end_looked_for_at, failure_of, timeout_at
from bridge.decide.services.state import ServiceState
from bridge.decide.services.unstarted import hindrance_of
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.rollout import Phase
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import Blocked, By, aside_label
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import UNFINISHED, Service
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import BLOCKED, ROLL


def judge_roll(
    state: ServiceState, open_rolls: tuple[Binding, ...], observed: Observed, known: Context
) -> ServiceState:
    """Return the state with the next step of the roll that is under way.

    1. It only goes back, or should: see ``_leaving``. That says nothing of versions of its other
       secrets, which are judged as ever: the way back may be paused, or there may be none.
    2. Its tasks exit by design, see ``_is_job``. A rollback would run them once more.
    3. Its tasks do not start: the roll is blocked, which says nothing of the version. Not so where
       the engine waits for, or stopped for, a task that ended with its node.
    4. It has failed. Not so where the updater hangs: it would wait for ever for that one task, and
       has not tried the others. Nor where the tasks of a good version have recovered since.
    5. It has converged, and bakes or is done: without a health check the engine calls a task
       running as soon as its process is started.
    6. It is under way, or hangs on a node that is down.
    """
    stays = _staying(open_rolls)
    rolled = tuple(want for want in stays if not want.back)
    if not rolled:  # 1
        return _leaving(replace(state, phase=Phase.FAILED), stays, observed, known)
    service, tasks = state.service, observed.tasks
    progress, watch = observed.progress, observed.watch
    held = [want.held for want in rolled if want.held]
    latest = max((mirror.records[service.id] for mirror in held), key=lambda r: r.index)
    hung = wake_of(service, tasks, progress, watch, latest)
    state = replace(state, wake_updater=hung)
    excused = is_excused(service, tasks, watch.lost)
    if _is_job(service, held, observed):  # 2
        return _baking(replace(state, baked_at=known.now), stays, observed, known.now)
    failure = _failure(state, held, observed, known)
    hindrance = hindrance_of(service, progress, watch, _noted_block(held, service), failure)
    if hindrance and not hung and not excused:  # 3
        return block(replace(state, phase=Phase.BLOCKED), rolled, hindrance, known)
    if failure and not hung:  # 4
        return judge_failure(
            replace(state, phase=Phase.FAILED, baked_at=None), rolled, failure, known
        )
    if state.baked_at is not None:  # 5
        return _baking(state, stays, observed, known.now)
    return _under_way(state, rolled, observed, known)  # 6


def _is_job(service: Service, held: Sequence[SecretVersion], observed: Observed) -> bool:
    """Return whether a rollout is done although no task stays up.

    A server may exit with 0 on a bad version too, so that alone is not enough.

    1. Its tasks are never restarted: it was updated without replicas, and its runs are not judged.
    2. It was scaled up, and its tasks have exited with 0.
    3. They failed before, and have exited with 0 now.
    4. They have exited with 0 on a good version, as they did on another one.
    """
    if service.runs_once:  # 1
        return True
    if not observed.progress.starts.finished:
        return False
    failed_before = all(mirror.records[service.id].unhealthy for mirror in held)  # 3
    runs = {task.secret_ids for task in observed.tasks if task.state == "complete"}
    always = len(runs) > 1 and all(mirror.good for mirror in held)  # 4
    return _scaled_up(service, held) or (service.completed and (failed_before or always))


def _staying(open_rolls: Iterable[Binding]) -> tuple[Binding, ...]:
    """Return the wants without those that can go back to another version."""
    return tuple(want for want in open_rolls if not (want.back and want.swap))


def _leaving(
    state: ServiceState, stays: tuple[Binding, ...], observed: Observed, known: Context
) -> ServiceState:
    """Return the state of a service on versions that are set aside.

    Where there is no way back and its tasks work after all, its roll is done. Where they do not, it
    is down for its other secrets too.

    Args:
        stays: What has no way back.
    """
    held = [want.held for want in stays if want.held]
    if not held:
        return replace(state, baked_at=None)  # nothing is waited for, should that be paused
    if state.baked_at is not None and not _failure(state, held, observed, known):
        return _baking(state, stays, observed, known.now)
    if len(observed.progress.good) >= observed.progress.desired:
        return state
    message = f"its tasks fail on {held[0].docker_name}"
    names = {want.name for want in stays}
    for want in state.wants.values():
        if want.name not in names and want.held:
            state = state.reported(want, State.DEGRADED, Reason.SERVICE_UNHEALTHY, message)
    return state


def _failure(
    state: ServiceState, held: Sequence[SecretVersion], observed: Observed, known: Context
) -> str:
    """Return why the roll that is under way has failed; empty while it may still succeed.

    What tasks of a good version did counts no more once all have baked: only it can recover.

    Args:
        held: The versions that it moved the service to.
    """
    service, watch, found = state.service, observed.watch, ""
    proved = all(mirror.is_proved_for(service.id) for mirror in held)
    if not (proved and _has_baked(state, known.now)):
        excused = is_excused(service, observed.tasks, watch.lost)
        found = failure_of(
            service,
            observed.progress,
            watch,
            known.rollout,
            excused=excused,
            scaled_up=_scaled_up(service, held),
        )
    refused = refused_login(service, [mirror.id for mirror in held], known)
    return found or refused or observed.refuted


def _scaled_up(service: Service, held: Iterable[SecretVersion]) -> bool:
    """Return whether the tasks of a service are its first ones on a version."""
    records = (mirror.open_record(service.id) for mirror in held)
    return any(record and record.untried for record in records)


def with_trial(state: ServiceState, open_rolls: tuple[Binding, ...], now: float) -> ServiceState:
    """Return the state with the names of the secrets whose version has yet to prove itself there.

    The service is under way, bakes, or what was just found of it has yet to be written down.
    """
    found = any(note.reason != Reason.CONVERGED for note in state.notes)
    bakes = state.baked_at is not None and now < state.baked_at
    undecided = open_rolls if state.in_flight or bakes or found else ()
    return replace(state, on_trial=frozenset(want.name for want in undecided))


def _noted_block(held: Iterable[SecretVersion], service: Service) -> Blocked | None:
    """Return what was noted before on a blocked roll of a service to the versions that it is on."""
    return next((found for mirror in held if (found := mirror.block_for(service.id))), None)


def _under_way(
    state: ServiceState, open_rolls: tuple[Binding, ...], observed: Observed, known: Context
) -> ServiceState:
    """Return the state of a service whose tasks are being replaced, or whose updater hangs."""
    hung, progress = state.wake_updater, observed.progress
    reason, message = (Reason.NODE_LOST, hung.why) if hung else (Reason.ROLLING, progress.story)
    for want in open_rolls:
        state = state.reported(want, State.ROLLING, reason, message)
    service, watch, now = state.service, observed.watch, known.now
    state = state.waking(timeout_at(service, watch, known.rollout, now))
    if progress.only_ending and service.update not in UNFINISHED:
        state = state.waking(end_looked_for_at(service, watch, now))
    back = all(change.record.back for change in state.status.changes)
    return replace(state, phase=Phase.ROLLING_BACK if back else Phase.PROGRESSING, in_flight=True)


def _has_baked(state: ServiceState, now: float) -> bool:
    return state.baked_at is not None and state.baked_at <= now


def _baking(
    state: ServiceState, open_rolls: tuple[Binding, ...], observed: Observed, now: float
) -> ServiceState:
    """Return the state of a service that has converged: it bakes, or its roll is done."""
    settled = observed.settled_at
    done = _has_baked(state, now)
    for want in open_rolls:
        if done:
            message = "every task is on it and has baked"
            state = state.noted(_done(want, state.service, now))
            state = state.reported(want, State.ROLLING, Reason.CONVERGED, message)
        else:
            reason, text = observed.awaits or (Reason.BAKING, observed.progress.text)
            state = state.reported(want, State.ROLLING, reason, text)
    return replace(state.waking(settled), phase=Phase.BAKING, in_flight=now < settled)


def begin_trial(state: ServiceState, untried: Iterable[Binding], now: float) -> ServiceState:
    """Return the state of a service that has tasks again, on versions that none has run there.

    Their rolls go on, as if they had just begun: they may still fail, and go back then.
    """
    service = state.service
    for want in untried:
        record = want.held.never_run_by(service.id) if want.held else None
        if want.held is None or record is None:
            continue
        begun = replace(
            record,
            index=service.index,
            at=timestamp(now),
            done="",
            frame=service.frame,
            unhealthy=False,
            started=service.update_started,
        )
        why = f"{service.name} has tasks again, which are the first ones on it"
        put = {f"{ROLL}{service.id}": begun.write()}
        note = Annotate.on(want.held, reason=Reason.NEW_VERSION, why=why, put=put)
        state = state.noted(note).reported(want, State.ROLLING, Reason.ROLLING, why)
    return replace(state, phase=Phase.PROGRESSING, in_flight=True, has_open_roll=True)


def _done(want: Binding, service: Service, now: float) -> Annotate:
    """Return the note that closes the record of a roll."""
    if want.held is None:
        raise AssertionError("a roll under way holds a mirror")
    mirror = want.held
    record = mirror.records[service.id]
    done = replace(record, before=(), done=timestamp(now), untried=False)
    why = f"{service.name} has converged and baked"
    if service.runs_once or not service.desired_tasks:
        done = replace(record, done=timestamp(now), untried=True)
        why = f"{service.name} has no task, and its next ones will show whether they work on it"
    mark = mirror.asides.get(service.id)
    over = {aside_label(service.id)} if mark and mark.by != By.OPERATOR else set[str]()
    over |= {f"{BLOCKED}{service.id}"} if service.id in mirror.blocks else set()
    return Annotate.on(
        mirror,
        reason=Reason.CONVERGED,
        why=why,
        put={f"{ROLL}{service.id}": done.write()},
        drop=frozenset(over),  # what has stayed up has not failed
    )
