"""The observed state of Vault and the swarm, each with the time of its read."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from bridge.model.configuration.probe import Verification, VerificationResult
from bridge.model.stored.leased import GenerationView
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.view import VaultView


@dataclass(frozen=True, slots=True)
class World:
    """Everything that one cycle knows about the servers.

    Its views of Vault and of the swarm may differ in age, since each is read at its own pace.

    Attributes:
        verified: The results of the verifications that earlier cycles requested.
        refused_logins: Why the database refuses a credential that it once accepted, by the id of
            the generation's Docker secret.
    """

    vault: VaultView
    swarm: SwarmView
    verified: Mapping[Verification, VerificationResult] = field(default_factory=dict)
    refused_logins: Mapping[str, str] = field(default_factory=dict, kw_only=True)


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
