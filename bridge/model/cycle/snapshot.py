"""The snapshot of Vault that a running bridge sends to a local command.

A snapshot has versions, times and errors, but never a secret value, lease id or accessor.
``operate/snapshot_json.py`` lists the fields that are sent.
"""

from dataclasses import dataclass, field

from bridge.model.cycle.memory import Memory
from bridge.model.vault.view import VaultView


@dataclass(frozen=True, slots=True)
class Snapshot:
    """Vault's state as a running bridge has cached it, handed to a command on the same host.

    Attributes:
        extra_reads: The number of paths that the bridge does not watch, which the command read from
            Vault itself.
        memory: What the bridge knows from earlier cycles, such as which actions have failed.
    """

    view: VaultView
    extra_reads: int = 0
    memory: Memory = field(default_factory=Memory)

    @property
    def oldest(self) -> float:
        """The time of the oldest read in the snapshot, seconds since the epoch."""
        leases = (generation.as_of for generation in self.view.generations.values())
        return min((*self.view.query_times.values(), *leases), default=self.view.as_of)
