"""Which rolls repair a change by hand, and what does ``docker service rollback`` say after one?

Swarm's rollback restores the PreviousSpec, which is what the last write replaced. After a rotation
that has the former version. After a stack deploy it has the newest one, and once the bridge has
repaired what the deploy did, it is the deploy's: with an old version, or without the reference.
"""

from __future__ import annotations

from bridge.decide.services.bindings import Binding
from bridge.decide.services.gates import has_lost_it
from bridge.decide.services.state import ServiceState
from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.stored.marks import By, aside_label
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service


def is_repair(service: Service, want: Binding, mirror: SecretVersion) -> bool:
    """Return whether a roll to a version only repairs what somebody changed by hand.

    Not so what goes back, what changes files alone, and what follows an operator's command.
    """
    if want.back or want.held == mirror or mirror.asked_of(service.id):
        return False
    record = mirror.open_record(service.id)
    goes_on = record is not None and record.repairs
    was_there = mirror.rolled(service.id) and not mirror.untried(service.id)
    return goes_on or was_there or has_lost_it(service, want)


def speaks_against(service: Service, want: Binding, left: SecretVersion) -> bool:
    """Return whether ``docker service rollback`` is an operator's word against the version left.

    1. The credential of the older version is over: the service would stay broken.
    2. The roll to it repaired a change by hand: that change is what the service has again.
    3. The service is on a newer version now: a stack deploy was undone, or another rollback.
    4. Otherwise it is.
    """
    held, record = want.held, left.records.get(service.id)
    if held and held.id in want.target.ended:  # 1
        return False
    if record and record.repairs:  # 2
        return False
    forward = held is not None and held in want.target.mirrors and left.order < held.order
    return not forward  # 3, 4


def taken_back(state: ServiceState, want: Binding) -> ServiceState:
    """Return the state of a service that a second ``docker service rollback`` moved forward again.

    What the first one said of its version is over then.
    """
    service, held = state.service, want.held
    mark = held.asides.get(service.id) if held else None
    if held is None or mark is None or mark.by != By.OPERATOR:
        return state
    if service.previous is None or held.id in service.previous:
        return state
    why = f"an operator rolled {service.name} forward to it again"
    drop = frozenset({aside_label(service.id)})
    note = Annotate.on(held, reason=Reason.SUPERSEDED, why=why, drop=drop)
    return state.noted(note).moved_back({want.name})
