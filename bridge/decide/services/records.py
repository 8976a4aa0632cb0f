"""What is written once a version has proved itself, and which records of rolls are over?"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from bridge.decide.context import Context
from bridge.decide.services.state import ServiceState
from bridge.decide.versions.failing import fails_after_all
from bridge.decide.versions.target import Target
from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import ASKED, BLOCKED, GOOD, ROLL


def good_mark(target: Target, states: Sequence[ServiceState], known: Context) -> list[Annotate]:
    """Return the mark that the newest version is good: every service has converged and baked.

    Services that are never rolled (jobs) do not count. A version that no task has run is not good
    for want of a witness: no service has it, or those that do are scaled to 0. Nor is one while a
    service fails on it that had baked: its way back would end.
    """
    newest = target.mirrors[0] if target.mirrors else None
    if newest is None or newest.good or newest.asides or newest.id in target.ended:
        return []
    if known.swarm.blind:
        return []  # what is not understood might be on another one
    name = target.secret.name
    witnesses = [s for s in states if name in s.wants and not s.reruns]
    if not all(_is_done(s, name, newest, known) for s in witnesses):
        return []
    if not any(_has_run(s, newest) for s in witnesses):
        return []
    return [
        Annotate.on(
            newest,
            reason=Reason.CONVERGED,
            why="it is good: every service has converged and baked on it",
            put={GOOD: timestamp(known.now)},
        )
    ]


def _is_done(state: ServiceState, name: str, newest: SecretVersion, known: Context) -> bool:
    """Return whether a service has converged and baked on a version, as far as it has tasks.

    Not if it has failed on it since.
    """
    references = state.wants[name].references
    if not references or any(ref.secret_id != newest.id for ref in references):
        return False
    service_id = state.service.id
    baked = state.baked_at is not None and state.baked_at <= known.now
    if newest.open_record(service_id) or not (newest.rolled(service_id) or baked):
        return False
    return not fails_after_all(state.service, newest, known.swarm, known.now)


def _has_run(state: ServiceState, newest: SecretVersion) -> bool:
    """Return whether a service that is done with a version has had tasks on it."""
    service = state.service
    ran = newest.rolled(service.id) or service.desired_tasks > 0
    return ran and not newest.untried(service.id)


def commands_over(target: Target, states: Sequence[ServiceState], known: Context) -> list[Annotate]:
    """Return the notes that drop operators' commands which no service has to follow any more.

    So it is where each is on the newest version that it may have, and none is being rolled. Until
    then the evidence names the operator as the one who asked for its roll.
    """
    name, asked = target.secret.name, [mirror for mirror in target.own if mirror.asked]
    if not asked or known.swarm.blind:
        return []
    rolled = [state for state in states if name in state.wants and not state.reruns]
    if not all(_rests(state, target) for state in rolled):
        return []
    why = "what an operator asked for is done"
    return [
        Annotate.on(mirror, reason=Reason.SUPERSEDED, why=why, drop=frozenset({ASKED}))
        for mirror in asked
    ]


def _rests(state: ServiceState, target: Target) -> bool:
    service, references = state.service, state.wants[target.secret.name].references
    wanted = target.for_service(service.id)
    on = wanted is None or all(reference.secret_id == wanted.id for reference in references)
    return on and not any(mirror.open_record(service.id) for mirror in target.own)


def records_over(target: Target, states: Sequence[ServiceState], known: Context) -> list[Annotate]:
    """Return the notes that drop open records which nothing will close: the service moved on."""
    if known.swarm.blind:
        return []
    if not any(mirror.records for mirror in target.own):
        return []
    services = _services(target, states)

    def over(mirror: SecretVersion) -> list[str]:
        open_rolls = [place for place in mirror.records if mirror.open_record(place)]
        return [p for p in open_rolls if _record_is_over(target, mirror.id, services.get(p), p)]

    return _dropped(target, over, ROLL, "rolls to it that will not go on are forgotten")


def blocks_over(target: Target, states: Sequence[ServiceState]) -> list[Annotate]:
    """Return the notes that drop marks of blocked rolls which are over."""
    if not any(mirror.blocks for mirror in target.own):
        return []
    services = _services(target, states)

    def over(mirror: SecretVersion) -> list[str]:
        return [p for p in mirror.blocks if _block_is_over(mirror, target, services.get(p), p)]

    return _dropped(target, over, BLOCKED, "blocked rolls to it that are over are forgotten")


def _services(target: Target, states: Sequence[ServiceState]) -> dict[str, Service]:
    """Return the services that have to do with a secret, by their ids."""
    return {s.service.id: s.service for s in states if target.secret.name in s.wants}


def _dropped(
    target: Target, over: Callable[[SecretVersion], list[str]], prefix: str, why: str
) -> list[Annotate]:
    """Return one note for each mirror that has labels of services which are over."""
    found = ((mirror, over(mirror)) for mirror in target.own)
    return [
        Annotate.on(
            mirror,
            reason=Reason.SUPERSEDED,
            why=why,
            drop=frozenset(f"{prefix}{place}" for place in places),
        )
        for mirror, places in found
        if places
    ]


def _record_is_over(
    target: Target, mirror_id: str, service: Service | None, service_id: str
) -> bool:
    """Return whether nothing will close an open record.

    Not while Swarm may yet roll the service back to a version that has not proved itself: it would
    be on that without anybody who judges it.
    """
    if service is None:
        return True
    if service.torn or mirror_id in service.secret_ids:
        return False
    on_trial = any(m.open_record(service_id) for m in target.own if m.id in service.secret_ids)
    if on_trial and service.previous and mirror_id in service.previous:
        return False
    wanted = target.suspect_for(service_id) or target.for_service(service_id)
    return wanted is None or wanted.id != mirror_id


def _block_is_over(
    mirror: SecretVersion, target: Target, service: Service | None, service_id: str
) -> bool:
    if service is None or mirror in target.others:
        return True
    if service.torn:
        return False
    newer = [m for m in target.mirrors if mirror.order < m.order]
    held = [m for m in (mirror, *newer) if m.id in service.secret_ids]
    return any(service_id in m.blocks for m in newer) or any(
        not m.open_record(service_id) for m in held
    )
