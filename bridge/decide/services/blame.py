"""Who is to blame for a roll that failed?

1. Only a version that was never good can fail. On a good one the service is to blame.
2. A service that was unhealthy before, or fails on the former version too, is itself to blame.
3. Of two versions that had yet to prove themselves each is a suspect, and gets one more try alone:
   they moved in one update, or one stays where Swarm's rollback leaves the service. So is a version
   that was to help a failing service, while the cure may be a waiting version of another secret.
4. A template that somebody else changed in the middle of the roll leaves nobody to blame.
5. Swarm's own rollback leaves no PreviousSpec. One that an operator ordered leaves it, so that
   tells them apart: an operator's rollback is an instruction, and blames nobody.
6. The engine stops or rolls back an update for a task that was lost with its node, which went down,
   was drained, removed or restarted: that says nothing, and the roll is started again.
7. The engine stops or rolls back an update for a task whose process could not be started: that says
   nothing either, and is noted as a blocked roll.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from bridge.decide.context import Context
from bridge.decide.services.bindings import Binding
from bridge.decide.services.blocked_rolls import note_swarm_back
from bridge.decide.services.hung import ended_with_its_node
from bridge.decide.services.repaired import speaks_against, taken_back
from bridge.decide.services.state import ServiceState
from bridge.decide.services.task_errors import last_error
from bridge.decide.services.unstarted import swarmed_back
from bridge.decide.services.way_on import way_on
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import FAILURES, By, Quarantine, RollRecord, aside_label
from bridge.model.stored.requests import pause_of
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service, Task, UpdateState
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import ROLL

ROLLED_BACK = frozenset(
    (UpdateState.ROLLBACK_STARTED, UpdateState.ROLLBACK_COMPLETED, UpdateState.ROLLBACK_PAUSED)
)

_REASONS = {
    By.FAILURE: Reason.ROLL_FAILED,
    By.SUSPECT: Reason.ROLL_FAILED,
    By.SERVICE: Reason.SERVICE_UNHEALTHY,
    By.OPERATOR: Reason.SET_ASIDE,
    By.RESTORE: Reason.SUPERSEDED,
}


@dataclass(frozen=True, slots=True)
class Blame:
    """Who is blamed, and with which words."""

    by: By
    why: str


def judge_failure(
    state: ServiceState, open_rolls: Iterable[Binding], failure: str, known: Context
) -> ServiceState:
    """Return what a failed roll means for the versions that it moved the service to."""
    service = state.service
    held = [(want, want.held) for want in open_rolls if want.held]
    records = [record for _, mirror in held if (record := mirror.open_record(service.id))]
    if any(record.frame and record.frame != service.frame for record in records):  # case 4
        return _changed_meanwhile(state, held, failure)
    for want, mirror in held:
        if mirror.is_proved_for(service.id):  # case 1
            text = failure + _first_tasks(mirror, service, want.name)
            state = state.reported(want, State.DEGRADED, Reason.SERVICE_UNHEALTHY, text)
            state = _acquit(state, want, mirror, failure, known.now)
            if _returns(want, mirror, service):
                state = state.noted(set_aside(mirror, state, Blame(By.SERVICE, failure), known.now))
    fresh = [(want, mirror) for want, mirror in held if not mirror.is_proved_for(service.id)]
    unhealthy = any(record.unhealthy for record in records)
    return _blame(state, fresh, failure, unhealthy=unhealthy, known=known)


def _first_tasks(mirror: SecretVersion, service: Service, name: str) -> str:
    """Return that no task of a service has run on a good version before, with what helps then."""
    record = mirror.open_record(service.id)
    if record is None or not record.untried:
        return ""
    return (
        f"; they are the first ones of {service.name} on {mirror.docker_name}, which works on"
        f" others: if it is the cause, `vault-bridge rollback {name}` leads all services back"
    )


def _returns(want: Binding, mirror: SecretVersion, service: Service) -> bool:
    """Return whether a service fails on what an operator chose, and was well before that."""
    before = want.target.before_rollback(service.id)
    return before is not None and mirror.order < before.order


def _changed_meanwhile(
    state: ServiceState, held: Iterable[tuple[Binding, SecretVersion]], failure: str
) -> ServiceState:
    """Return the state with a hold on each secret of a roll that somebody else wrote into."""
    name = state.service.name
    message = f"somebody else changed {name} during its roll ({failure})"
    reason = Reason.CHANGED_MEANWHILE
    for want, _ in held:
        state = state.held(Hold(secret=want.name, reason=reason, message=message, service=name))
    return state


def judge_rollbacks(
    state: ServiceState, tasks: tuple[Task, ...], lost: frozenset[str], known: Context
) -> ServiceState:
    """Return what follows from a rollback: of Swarm, or by an operator's hand (case 5).

    Args:
        lost: Ids of the service's tasks that were seen on nodes that were down.
    """
    service = state.service
    if service.update not in ROLLED_BACK:
        return state
    state, back = _gone_back(state, known)
    if not back:
        return state
    if ended_with_its_node(service, tasks, lost):  # case 6
        text = "Swarm rolled {} back for a task that was lost with its node"
        return state.noted(*(_let_off(m, state, Reason.NODE_LOST, text) for _, m in back))
    moved = frozenset(mirror.id for _, mirror in back)
    unstarted = swarmed_back(tasks, moved)
    if unstarted:  # case 7
        state = note_swarm_back(state, back, unstarted, known)
    else:
        state = _blame_rolled_back(state, back, last_error(tasks, moved), known)
    return state.moved_back(want.name for want, _ in back)


def _blame_rolled_back(
    state: ServiceState, back: list[tuple[Binding, SecretVersion]], error: str, known: Context
) -> ServiceState:
    """Return the state with marks on the versions that Swarm rolled back, so that it ends there.

    The Spec is the former one again, and PreviousSpec is gone: without a mark they would be rolled
    out once more.

    Args:
        error: The latest error of a task on them; empty where there is none.
    """
    service = state.service
    why = f"Swarm rolled the service back ({service.update_message})"
    why += f"; a task reported: {error}" if error else ""
    records = [mirror.open_record(service.id) for _, mirror in back]
    unhealthy = any(record and record.unhealthy for record in records)
    fresh = [(want, mirror) for want, mirror in back if not mirror.good]
    good = [mirror for _, mirror in back if mirror.good]
    if fresh:  # first: were it not written, the others would be the only ones that went back
        text = "Swarm rolled {} back for another version, and this one comes again"
        state = state.noted(*(_let_off(m, state, Reason.SUPERSEDED, text) for m in good))
    state = _blame(state, fresh, why, unhealthy=unhealthy, known=known)
    for mirror in () if fresh else good:  # case 1: it is so on other services
        state = state.noted(set_aside(mirror, state, Blame(By.SERVICE, why), known.now))
    return state


def _gone_back(
    state: ServiceState, known: Context
) -> tuple[ServiceState, list[tuple[Binding, SecretVersion]]]:
    """Return what Swarm rolled back by itself; what an operator rolled back is marked (case 5)."""
    service = state.service
    back: list[tuple[Binding, SecretVersion]] = []
    for want in state.wants.values():
        state = taken_back(state, want)
        for mirror in want.target.mirrors:
            record = _record_of_rollback(mirror, service)
            if record is None:
                continue
            if service.previous is not None and mirror.id in service.previous:
                state = _rolled_back_by_hand(state, want, mirror, known.now)
            elif service.previous is None and not record.done and _is_later(service, record):
                back.append((want, mirror))
    return state, back


def _record_of_rollback(mirror: SecretVersion, service: Service) -> RollRecord | None:
    """Return the record of a roll that may have gone back and has no mark yet, if there is one."""
    record = mirror.records.get(service.id)
    mark = mirror.aside_for(service.id)
    on_trial = mark and mark.by == By.SUSPECT and mark.tried
    if record is None or mirror.id in service.secret_ids or (mark and not on_trial):
        return None
    return None if mirror.block_for(service.id) else record


def _rolled_back_by_hand(
    state: ServiceState, want: Binding, mirror: SecretVersion, now: float
) -> ServiceState:
    """Follow an operator's rollback, if it is his word against the version that was left."""
    if not speaks_against(state.service, want, mirror):
        return state
    why = "an operator rolled the service back"
    state = state.noted(set_aside(mirror, state, Blame(By.OPERATOR, why), now))
    state = state.held(
        Hold(
            secret=want.name,
            reason=Reason.SET_ASIDE,
            message=f"{mirror.docker_name}: {why}",
            service=state.service.name,
        )
    )
    return state.moved_back({want.name})


def _let_off(mirror: SecretVersion, state: ServiceState, reason: Reason, why: str) -> Annotate:
    """Return the note that drops a roll which went back for no fault of its own; it comes again."""
    name, drop = state.service.name, frozenset({f"{ROLL}{state.service.id}"})
    return Annotate.on(mirror, reason=reason, why=why.format(name), drop=drop)


def _is_later(service: Service, record: RollRecord) -> bool:
    """Return whether the update that went back is another than that from before the record.

    The version index does not tell: the engine moves it itself while it rolls back. Nor does which
    of two times is later: the engine's clock may have been set back.
    """
    return service.update_started != record.started


def _blame(
    state: ServiceState,
    moved: list[tuple[Binding, SecretVersion]],
    failure: str,
    *,
    unhealthy: bool,
    known: Context,
) -> ServiceState:
    """Return the state with marks on what failed, each with its share of the blame."""
    why = f"{failure}; the service was unhealthy before" if unhealthy else failure
    for want, mirror in moved:
        by = By.SERVICE if unhealthy else _share_of(mirror, state, moved)  # cases 2, 3
        if _cure_may_wait(want, mirror, state, known):  # case 3
            by = By.SUSPECT
        everywhere = known.rollout.all_go_back and by == By.FAILURE
        state = state.reported(want, State.DEGRADED, _REASONS[by], why)
        known_mark = mirror.asides.get("" if everywhere else state.service.id)
        if known_mark is None or known_mark.by != by:  # else it waits for the next version
            mark = set_aside(mirror, state, Blame(by, why), known.now, everywhere=everywhere)
            state = state.noted(mark)
    return state


def _share_of(
    mirror: SecretVersion, state: ServiceState, moved: list[tuple[Binding, SecretVersion]]
) -> By:
    """Return whether a version is the only one that may have failed; one tried alone is."""
    service_id = state.service.id
    mark = mirror.asides.get(service_id)
    if mark and mark.tried:
        return By.FAILURE
    held = (want.held for want in state.wants.values() if want.held)
    others = {other.id for _, other in moved}
    others |= {other.id for other in held if _is_doubtful(other, service_id, mirror)}
    return By.SUSPECT if others - {mirror.id} else By.FAILURE


def _cure_may_wait(
    want: Binding, mirror: SecretVersion, state: ServiceState, known: Context
) -> bool:
    """Return whether a version replaced one that never baked, while another secret waits.

    That secret may be the cause although its version is good: a value can fail after ``bake``.
    A version that was tried alone gets no further try (I11).
    """
    service_id = state.service.id
    mark = mirror.asides.get(service_id)
    if mark and (mark.tried or mark.by != By.SUSPECT):
        return False
    unwell = any(m.open_record(service_id) for m in want.target.mirrors if m.order < mirror.order)
    waiting = (other for other in state.wants.values() if other.swap and other is not want)
    return unwell and any(not pause_of(known.swarm.pauses, other.name) for other in waiting)


def _is_doubtful(mirror: SecretVersion, service_id: str, failed: SecretVersion) -> bool:
    """Return whether a version that a service is on has yet to prove itself there, or failed.

    One that a service goes back to may have been good, and its credential may be over since. One
    that came by a stack deploy has no record, and has proved nothing until it is good. But if it
    is of the secret that ``failed``, the tasks that failed did not have it.
    """
    record = mirror.open_record(service_id)
    unproven = not (mirror.good or mirror.rolled(service_id))
    if record is None and mirror.secret == failed.secret:
        unproven = False
    return unproven or bool(record and record.back) or service_id in mirror.asides


def _acquit(
    state: ServiceState, want: Binding, good: SecretVersion, failure: str, now: float
) -> ServiceState:
    """Return the state with the blame taken off newer versions (case 2).

    The service failed on them as it fails on a good one.
    """
    service_id = state.service.id
    for mirror in want.target.mirrors:
        mark = mirror.asides.get(service_id)
        blamed = mark and (mark.by == By.FAILURE or mark.tried)  # a suspect has yet to be tried
        if good.order < mirror.order and mark and blamed:
            why = f"{mark.why}; the service fails on {good.docker_name} too: {failure}"
            state = state.noted(set_aside(mirror, state, Blame(By.SERVICE, why), now))
    return state


def judge_rollback_paused(state: ServiceState, failure: str, now: float) -> ServiceState:
    """Return what it means that Swarm's rollback failed too: the former version does no better."""
    for want in state.wants.values():
        if want.held and want.held.good:
            state = _acquit(state, want, want.held, failure, now)
    return state


def set_aside(
    mirror: SecretVersion,
    state: ServiceState,
    blame: Blame,
    now: float,
    *,
    everywhere: bool = False,
) -> Annotate:
    """Return the mark that a version is not to be used for a service, or for any."""
    service = state.service
    place = "" if everywhere else service.id
    return Annotate.on(
        mirror,
        reason=_REASONS[blame.by],
        why=f"set aside for {'all services' if everywhere else service.name}: {blame.why}",
        put={aside_label(place): Quarantine(blame.by, timestamp(now), blame.why).write()},
    )


def report_set_aside(state: ServiceState) -> ServiceState:
    """Report versions that are set aside for this service and newer than what it may have."""
    for want in state.wants.values():
        newest = want.target.mirrors[0] if want.target.mirrors else None
        mark = newest.aside_for(state.service.id) if newest else None
        if mark is None or newest is None:
            continue
        if want.held == newest and not want.swap:  # it is held for that where it should not be
            state = _failed_on_the_way_back(state, want)
            continue
        message = f"{newest.docker_name} is set aside: {mark.why}"
        if mark.by == By.OPERATOR:
            state = _held_by_operator(state, want, message)
        else:
            state = state.reported(want, State.DEGRADED, _REASONS[mark.by], message)
    return state


def _held_by_operator(state: ServiceState, want: Binding, message: str) -> ServiceState:
    """Return the state with the hold of an operator's rollback.

    Where the service has trouble on what he chose, that is reported first, with what helps. So is
    that it failed on it, and went on to another version.
    """
    service, found = state.service, state.conditions[want.name]
    reason = Reason.SET_ASIDE
    state = state.held(Hold(secret=want.name, reason=reason, message=message, service=service.name))
    if found.state != State.DEGRADED:
        return _failed_on_the_way_back(state, want)
    text = found.message
    if found.reason == Reason.SERVICE_UNHEALTHY:
        text += f"; {message}; {way_on(want.target, service.id)}"
    return state.reported(want, State.DEGRADED, found.reason, text)


def _failed_on_the_way_back(state: ServiceState, want: Binding) -> ServiceState:
    """Return the state with the report that a service failed on what an operator chose, if so.

    It has again what it had before the rollback, or else an older version. Only ``resume`` lets all
    services have what the operator set aside.
    """
    service_id = state.service.id
    chosen, held = want.target.chosen, want.held
    mark = chosen.aside_for(service_id) if chosen else None
    if chosen is None or held is None or chosen in (held, want.target.mirrors[0]) or mark is None:
        return state
    if mark.by not in FAILURES:
        return state
    text = (
        f"it could not be rolled back to {chosen.docker_name}: {mark.why};"
        f" it has {held.docker_name}"
    )
    if held == want.target.before_rollback(service_id):
        text += f" again, and `vault-bridge resume {want.name}` undoes the rollback"
    else:
        text += f"; {way_on(want.target, service_id)}"
    return state.reported(want, State.DEGRADED, Reason.ROLL_FAILED, text)
