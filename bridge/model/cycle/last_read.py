"""The last read of the swarm, from which a bridge renews leases while the swarm is unreachable."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from bridge.model.stored.leased import GenerationView
from bridge.model.swarm.view import SwarmView


@dataclass(frozen=True, kw_only=True, slots=True)
class LastRead:
    """The latest read of the swarm, from which leases are renewed while the swarm is down.

    Both the leader and a standby keep it.

    Attributes:
        swarm: The read, with the generations that this bridge has stored since.
        retired: Ids of the generations that the plan for this read retires. ``swarm`` does not
            show them as retiring yet.
        generations: The leader's lookups of leases in Vault at that time, by Docker secret id.
    """

    swarm: SwarmView
    retired: frozenset[str] = frozenset()
    generations: Mapping[str, GenerationView] = field(default_factory=dict)
