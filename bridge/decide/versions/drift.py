"""Which services did somebody move away from the version that they had converged on?"""

from __future__ import annotations

from collections.abc import Sequence

from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView


def left_by_hand(
    mirrors: Sequence[SecretVersion], swarm: SwarmView
) -> tuple[tuple[SecretVersion, list[str]], ...]:
    """Return the versions that services should have, each with the ids of these services.

    Args:
        mirrors: Versions of one secret, newest first.
    """
    found: dict[str, list[str]] = {}
    for place in sorted({place for mirror in mirrors for place in mirror.about}):
        newest = next((m for m in mirrors if not m.is_quarantined_for(place)), None)
        service = swarm.service_by_id.get(place)
        if newest and service and newest.rolled(place) and newest.id not in service.secret_ids:
            found.setdefault(newest.id, []).append(place)
    return tuple((mirror, found[mirror.id]) for mirror in mirrors if mirror.id in found)
