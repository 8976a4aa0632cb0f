"""For which services do ``retry`` and ``resume`` let a version be used again?"""

from __future__ import annotations

from bridge.model.stored.marks import FAILURES, By
from bridge.model.stored.requests import Do
from bridge.model.stored.secret_version import SecretVersion

_LIFTS = {Do.RETRY: FAILURES, Do.RESUME: frozenset({By.OPERATOR})}


def by_operator(mirror: SecretVersion) -> frozenset[str]:
    """Return the ids of the services for which an operator has set a version aside."""
    return frozenset(mirror.quarantines(By.OPERATOR))


def lifted(mirror: SecretVersion, do: Do) -> frozenset[str]:
    """Return the places of the marks that a command drops; the empty one is for all services.

    1. ``retry`` drops marks of failures, ``resume`` those of operators; other commands none.
    2. Of a version that failed and was then rolled back for all services, each drops both: it would
       otherwise take both commands until the version is tried again.
    """
    if do not in _LIFTS:
        return frozenset()
    if mirror.rolled_back and (do == Do.RESUME or mirror.has_failed):
        return mirror.quarantined_for  # 2
    return frozenset(mirror.quarantines(*_LIFTS[do]))  # 1
