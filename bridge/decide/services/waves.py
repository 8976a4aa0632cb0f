"""Which services wait until a version has proved itself in the waves before theirs?

A version that has yet to prove itself goes to the canaries first, then wave by wave. It is good in
a wave once each of its services has converged and baked on it, and is well.

1. Jobs are never rolled, and what is not in the swarm cannot be: neither is an obstacle, as little
   as a canary that does not have the secret at all.
2. The bridge's own service comes last, whatever wave names it, see ``own``.
3. A service without any task has nothing to prove: it is rolled, and the next wave follows.
4. Where the wave before cannot go on by itself (its services are busy, blocked, ill or set aside
   there), the others are held with that reason, until it can or an operator lets them go on.
5. A credential that is about to end does not wait (``ForcedByExpiry``).

A service with two secrets of different orders gets each when its turn comes, with two updates.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from bridge.decide.context import Context
from bridge.decide.services.bindings import Binding
from bridge.decide.services.own import is_own
from bridge.decide.services.state import ServiceState
from bridge.model.configuration.desired import Desired, DesiredSecret, Waves, wave_of
from bridge.model.cycle.actions import rolled_service
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason, State
from bridge.model.stored.secret_version import SecretVersion


def waves_for(secret: DesiredSecret, desired: Desired) -> Waves:
    """Return the waves in which a secret's services get a version."""
    return desired.rollout.waves if secret.waves is None else secret.waves


def hold_later_waves(states: Sequence[ServiceState], known: Context) -> list[ServiceState]:
    """Return the states; what has to wait for the waves before its own is held."""
    fronts = _fronts(states, known)
    return [_held(state, fronts, known) for state in states] if fronts else list(states)


@dataclass(frozen=True, slots=True)
class _Front:
    """How far a version has come.

    Attributes:
        wave: The first wave in which it is not good yet.
        waits: Whether that goes on by itself.
        why: What is missing there.
    """

    wave: int
    waits: bool
    why: str


def _fronts(states: Sequence[ServiceState], known: Context) -> Mapping[str, _Front]:
    """Return how far each version has come that a service is about to get, by its mirror's id."""
    begun: dict[str, tuple[Binding, SecretVersion]] = {}
    for state in states:
        for want in state.ready:
            mirror = _new_to(state, want)
            if mirror and waves_for(want.target.secret, known.desired):
                begun.setdefault(mirror.id, (want, mirror))
    if not begun:
        return {}
    concerned: dict[str, list[ServiceState]] = {want.name: [] for want, _ in begun.values()}
    for state in states:
        for name in state.wants:
            if name in concerned:
                concerned[name].append(state)
    refused = {rolled_service(k) for k, b in known.memory.backoffs.items() if not b.passes}
    found = (
        (mirror, _front_of(want, mirror, concerned[want.name], refused, known))
        for want, mirror in begun.values()
    )
    return {mirror.id: front for mirror, front in found if front}


def _new_to(state: ServiceState, want: Binding) -> SecretVersion | None:
    """Return the version that a service is about to get; None where it is good, or was there."""
    mirror = want.mirror
    if mirror is None or mirror.good or want.back or mirror == want.held:
        return None
    return None if mirror.rolled(state.service.id) else mirror


def _front_of(
    want: Binding,
    mirror: SecretVersion,
    states: Iterable[ServiceState],
    refused: Collection[str | None],
    known: Context,
) -> _Front | None:
    """Return the first wave in which a version is not good yet; None where none is left.

    Args:
        refused: Ids of the services that the engine does not let us roll.
    """
    waves = waves_for(want.target.secret, known.desired)
    lacking = [
        (_wave_of(state, waves, known), state)
        for state in states
        if not _is_no_obstacle(state, known) and not _is_good_on(state, mirror, known.now)
    ]
    if not lacking:
        return None
    first = min(wave for wave, _ in lacking)
    there = [state for wave, state in lacking if wave == first]
    stuck = [s for s in there if not _goes_on(s, want.name, refused)]
    shown = (stuck or there)[0]
    more = f" and {len(there) - 1} more" if len(there) > 1 else ""
    why = f"{mirror.docker_name} has yet to be good for {shown.service.name}{more}"
    if stuck:
        condition = shown.conditions[want.name]
        trouble = f"{condition.reason}: {condition.message}".removesuffix(": ")
        why += f" ({trouble}); `vault-bridge approve {want.name} --all-waves` lets the others go on"
    return _Front(first, not stuck, why)


def _wave_of(state: ServiceState, waves: Waves, known: Context) -> int:
    service = state.service
    return len(waves) + 1 if is_own(service, known) else wave_of(service.name, waves)


def _is_no_obstacle(state: ServiceState, known: Context) -> bool:
    return state.reruns or is_own(state.service, known)


def _is_good_on(state: ServiceState, mirror: SecretVersion, now: float) -> bool:
    """Return whether a version has proved itself on a service, which is well since then."""
    service = state.service
    if service.torn or mirror.open_record(service.id) or mirror.aside_for(service.id):
        return False
    baked = state.baked_at is not None and state.baked_at <= now
    if mirror.id in service.secret_ids:
        return baked or (mirror.rolled(service.id) and not state.unhealthy)
    return mirror.rolled(service.id)


def _goes_on(state: ServiceState, name: str, refused: Collection[str | None]) -> bool:
    """Return whether a service is on its way, or has its turn before long."""
    if state.service.id in refused:
        return False
    if state.conditions[name].state == State.ROLLING:
        return True
    return any(want.name == name for want in state.ready)


def _held(state: ServiceState, fronts: Mapping[str, _Front], known: Context) -> ServiceState:
    ready: list[Binding] = []
    holds: list[Hold] = []
    for want in state.ready:
        mirror = _new_to(state, want)
        front = fronts.get(mirror.id) if mirror else None
        if mirror is None or front is None or _has_its_turn(state, want, mirror, front, known):
            ready.append(want)
        elif want.urgent:
            ready.append(want)
            state = state.forced(want, front.why)
        else:
            hold = Hold(
                secret=want.name,
                reason=Reason.WAITING_FOR_WAVE,
                message=front.why,
                service=state.service.name,
                waits=front.waits,
            )
            holds.append(hold)
    return replace(state.held(*holds), ready=tuple(ready)) if holds else state


def _has_its_turn(
    state: ServiceState, want: Binding, mirror: SecretVersion, front: _Front, known: Context
) -> bool:
    approval = known.swarm.approvals.get(want.name)
    if approval and approval.all_waves and approval.covers(mirror.identity):
        return True
    return _wave_of(state, waves_for(want.target.secret, known.desired), known) <= front.wave
