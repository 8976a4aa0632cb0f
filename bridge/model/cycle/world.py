"""The world: what was last seen of Vault and of the swarm, each with the time of the look."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from bridge.model.configuration.probe import Verification, Verified
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.view import VaultView


@dataclass(frozen=True, slots=True)
class World:
    """Everything that one cycle knows about the servers.

    The two looks need not be of the same time: each server is looked at at its own pace.

    Attributes:
        verified: What came of the verifications that earlier cycles wanted.
    """

    vault: VaultView
    swarm: SwarmView
    verified: Mapping[Verification, Verified] = field(default_factory=dict)
