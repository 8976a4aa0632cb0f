"""The knowledge from which a bridge renews leases while the swarm is away."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from bridge.model.stored.leased import GenerationView
from bridge.model.swarm.view import SwarmView


@dataclass(frozen=True, kw_only=True, slots=True)
class LastRead:
    """The latest read of the swarm, by a leader or a standby.

    Attributes:
        swarm: The read, with the generations that this bridge has stored since.
        retired: Ids of the generations whose retirement was decided on this read, and which it
            therefore does not show as retiring yet.
        generations: The leader's lookups at that time, by the id of the Docker secret.
    """

    swarm: SwarmView
    retired: frozenset[str] = frozenset()
    generations: Mapping[str, GenerationView] = field(default_factory=dict)
