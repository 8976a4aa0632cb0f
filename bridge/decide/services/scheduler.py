"""Whose turn is it? Never more than ``max_in_flight`` services are under way (I7)."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from bridge.decide.backoffs import backoff_of, trying_again
from bridge.decide.context import Context
from bridge.decide.services.bindings import Binding
from bridge.decide.services.blocked_rolls import tried_again
from bridge.decide.services.limits import hold_what_is_too_much
from bridge.decide.services.own import LastTurn, last_turn
from bridge.decide.services.repaired import is_repair
from bridge.decide.services.state import ServiceState
from bridge.decide.services.waves import hold_later_waves, waves_for
from bridge.model.configuration.desired import wave_of
from bridge.model.cycle.actions import Annotate, Chain, RollService, rolled_service
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import By, Quarantine, RollRecord, aside_label
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import PAUSED
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import ROLL

LONGEST_ELECTION = 20.0
"""Seconds for which a write whose answer was lost may yet be carried out (seen: 10 to 16)."""


def give_turns(
    states: Sequence[ServiceState], known: Context
) -> tuple[list[ServiceState], list[Chain]]:
    """Return the services with what became of each one's turn, and the rolls that begin now.

    1. A service that is under way keeps its place: a newer version goes to it at once.
    2. What goes back goes before what begins: it has failed, or is blocked, and its place is free.
       It keeps that place while its failure is being noted. If it lacks tasks, it waits for none:
       it would stay down for as long as somebody else's roll takes.
    3. An update whose answer was lost may yet come true (I13), so its service keeps its place.
    4. A way back may be blocked as well, and free its place for another; then the engine starts it
       after all, and more services are under way than should be. None of them gets anything newer
       until enough have converged or failed; what goes back does not wait for that.
    5. The bridge's own service comes last.
    6. Earlier waves come first, also where a credential that ends leaves no time to wait for them.
    7. A service that lacks tasks comes before healthy ones: the new version may be its cure.
    """
    limited = hold_later_waves(hold_what_is_too_much(states, known), known)
    last = last_turn(limited, known)
    order = sorted(range(len(states)), key=lambda place: _rank(limited[place], last, known))
    sent = _may_be_sent(known)
    placed = {s.service.id for s in limited if _has_place(s) or s.service.id in sent}  # 1, 2, 3
    most = known.rollout.most_in_flight(sum(_is_concerned(state) for state in limited))
    free = most - len(placed)
    chains: list[Chain] = []
    for place in order:
        state = limited[place]
        if not state.ready:
            continue
        message = last.why_not_now(state) or _why_not_now(state, free, placed, most)
        if message:
            limited[place] = _wait_for_turn(state, message)
            continue
        limited[place], chain = _roll(state, known)
        chains += [chain] if chain else []
        free -= bool(chain) and state.service.id not in placed
    return limited, chains


def _rank(state: ServiceState, last: LastTurn, known: Context) -> tuple[bool, int, int, bool]:
    """Return the place of a service's turn, by cases 2 and 5 to 7 of ``give_turns``."""
    orders = (waves_for(want.target.secret, known.desired) for want in state.ready)
    wave = min((wave_of(state.service.name, waves) for waves in orders), default=0)
    return not _goes_back(state), last.rank(state), wave, not state.lacks_tasks


def _has_place(state: ServiceState) -> bool:
    failing = any(note.reason != Reason.CONVERGED for note in state.notes)
    return state.in_flight or (state.has_open_roll and failing)


def _is_concerned(state: ServiceState) -> bool:
    """Return whether a service has a secret of which a version is being rolled out."""
    service_id = state.service.id
    return any(
        want.swap or (want.mirror and not (want.mirror.good or want.mirror.untried(service_id)))
        for want in state.wants.values()
    )


def _goes_back(state: ServiceState) -> bool:
    return any(want.back for want in state.ready)


def _why_not_now(state: ServiceState, free: int, placed: Collection[str], most: int) -> str:
    """Return why a service has to wait for its turn; empty where it has it.

    1. It has a place: a newer version goes to it at once, since the engine replaces an update that
       it is at by the next one. But not while too many are under way (see ``give_turns``).
    2. It has none: it waits until one is free, unless it lacks tasks and goes back.

    Args:
        free: How many places are free; less than none where too many services are under way.
        placed: Ids of the services that have a place.
        most: How many places there are.
    """
    message = f"it is not its turn: max_in_flight is {most}"
    if state.service.id in placed:  # 1
        crowded = free < 0 and not _goes_back(state)
        return f"{message}, and {len(placed)} services are under way" if crowded else ""
    goes_at_once = state.lacks_tasks and _goes_back(state)
    return message if free <= 0 and not goes_at_once else ""  # 2


def _wait_for_turn(state: ServiceState, message: str) -> ServiceState:
    service = state.service.name
    reason = Reason.WAITING_FOR_TURN
    return state.held(
        *(
            Hold(secret=want.name, reason=reason, message=message, service=service, waits=True)
            for want in state.ready
        )
    )


def _may_be_sent(known: Context) -> frozenset[str]:
    """Return the ids of the services of which an update may yet come true (I13).

    The answer to it was lost.
    """
    unknown = ((key, b.until) for key, b in known.memory.backoffs.items() if b.unknown)
    lost = (key for key, until in unknown if known.now < until + LONGEST_ELECTION)
    return frozenset(service for key in lost if (service := rolled_service(key)))


def _roll(state: ServiceState, known: Context) -> tuple[ServiceState, Chain]:
    """Return the chain that rolls a service: its records first, then one update for all.

    The chain is empty while an earlier try is backed off.
    """
    service = state.service
    swaps = tuple(want.swap for want in state.ready if want.swap)
    reason, why = _why(state)
    action = RollService(
        service_id=service.id,
        service_name=service.name,
        template=service.template,
        swaps=swaps,
        reason=reason,
        why=why,
    )
    backoff = backoff_of(action, known)
    if backoff:
        return state.held(trying_again(state.ready[0].name, service.name, backoff)), ()
    again = tried_again(state, known.now)
    records = [
        note
        for want in state.ready
        if want.mirror and (note := _record(want, want.mirror, state, again, known.now))
    ]
    for want in state.ready:
        to = want.swap.to_name if want.swap else ""
        verb = "is being rolled back" if want.back else "is being rolled"
        state = state.reported(want, State.ROLLING, reason, f"{verb} to {to}")
    return state, (*records, action)


def _why(state: ServiceState) -> tuple[Reason, str]:
    """Return why a service is rolled, and whether somebody else's pause ends with it."""
    reason, why = _reason(state)
    service = state.service
    if service.update in PAUSED and not state.has_open_roll:
        why += f"; that ends the pause of an update that is not ours ({service.update_message})"
    return reason, why


def _reason(state: ServiceState) -> tuple[Reason, str]:
    """Return why a service is rolled: one update moves all its secrets, and the first case counts.

    1. A secret goes back: its version is set aside, or none of the tasks could be started on it.
    2. A suspect is tried alone: of an update that moved several the engine reports one failure.
    3. None moves to another version, and only file fields change.
    4. Otherwise some move forward.
    """
    back = next((want.back for want in state.ready if want.back), "")
    if back:  # 1
        return Reason.GOING_BACK, f"what it was rolled to {_what_failed(state)}: {back}"
    if state.ready[0].alone:  # 2
        return Reason.TRIED_ALONE, "it failed together with another version, and is tried alone"
    moved = [want for want in state.ready if want.mirror != want.held]
    if not moved:  # 3
        return Reason.FIELDS_CHANGED, "file fields were changed in the configuration"
    return _reason_forward(moved, state.service.id)  # 4


def _what_failed(state: ServiceState) -> str:
    service_id = state.service.id
    blocked = any(want.held and want.held.block_for(service_id) for want in state.ready)
    return "cannot be started" if blocked else "is set aside"


def _reason_forward(moved: Sequence[Binding], service_id: str) -> tuple[Reason, str]:
    """Return why a service moves forward.

    1. An operator gave a command that leads there.
    2. It was on one of the versions before: a stack deploy, for instance, puts the references of
       its file into the Spec, whatever was there.
    3. All are copies of the versions that it is on, recreated since a Docker secret never changes.
    4. Otherwise one is newer.
    """
    before = any(want.mirror and want.mirror.rolled(service_id) for want in moved)
    commands = (want.mirror.asked_of(service_id) for want in moved if want.mirror)
    asked = next((command for command in commands if command), None)
    if before and asked:  # 1
        return Reason.WISHED, f"an operator asked for it by `{asked.do}`"
    if before:  # 2
        return Reason.DRIFTED, "it was moved away from the newest version"
    if all(w.mirror and w.held and w.mirror.identity == w.held.identity for w in moved):  # 3
        return Reason.CONTENT_CHANGED, "its version was recreated as the configuration is now"
    return Reason.NEW_VERSION, "a newer version is mirrored"  # 4


def _record(
    want: Binding, mirror: SecretVersion, state: ServiceState, again: Mapping[str, str], now: float
) -> Annotate | None:
    """Return the note of where the service was, so that it can go back there (I10).

    What goes back needs no way back. None where that is noted already.

    Args:
        again: The label that a blocked roll is tried again.
    """
    service = state.service
    known = mirror.open_record(service.id)
    record = _record_of(want, mirror, state, now)
    put = {f"{ROLL}{service.id}": record.write()}
    put |= {} if want.back else again
    if want.alone:
        why = "it failed together with another version, and has its turn alone"
        put[aside_label(service.id)] = Quarantine(By.SUSPECT, timestamp(now), why, True).write()
    elif known and replace(known, at=record.at) == record:
        return None
    return Annotate.on(
        mirror,
        reason=Reason.NEW_VERSION,
        why=f"{service.name} is about to be rolled to it",
        put=put,
    )


def _record_of(want: Binding, mirror: SecretVersion, state: ServiceState, now: float) -> RollRecord:
    """Return the record of a roll that is about to begin.

    1. What moves forward may go back to what the service stood on last, before a version that never
       became good.
    2. What goes back needs no way back. Where it leaves the first version that the service was
       given, and none was good, the service had no reference before, as the record left says.
    """
    service = state.service
    left = want.held.unproven_record(service.id) if want.held else None
    before, unhealthy = tuple(ref.write() for ref in want.references), state.unhealthy
    if want.back:
        before = ()
    elif left:
        unhealthy = left.unhealthy
        before = before if left.back else tuple(dict(reference) for reference in left.before)
    back = bool(want.back) and not (left and not left.before and not left.back)
    return RollRecord(
        before=before,
        index=service.index,
        at=timestamp(now),
        done="",
        frame=service.frame,
        unhealthy=unhealthy,
        started=service.update_started,
        back=back,
        baked=mirror.has_baked(service.id),
        repairs=is_repair(service, want, mirror),
    )
