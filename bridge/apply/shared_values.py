"""Keeps the label ``shared`` up to date, and reads the versions that its comparison needs.

A process has the digests of what it has mirrored. It reads each other version once, and only when
a comparison is due: a label is missing or pending, or the versions in use have changed. So a
restart or an idle `sync` reads no value.

While Vault is away, a result stays pending. A single version that cannot be read holds up no
rollout (I8): the label then says that the comparison is incomplete, and the former values are kept.
"""

from collections.abc import Callable
from math import inf

from bridge.apply.value_comparison import ValueComparison
from bridge.apply.version_reader import version_reader
from bridge.errors import Cancelled, SwarmError, VaultError, VaultRefused
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.actions import CreateSecret
from bridge.model.cycle.world import World
from bridge.model.vault.view import NOT_READ_YET
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.labels import SHARED
from bridge.model.versions.source import Identity
from bridge.servers.label_writes import write_labels
from bridge.servers.swarm.writable import WritableSwarm
from bridge.servers.vault import Vault
from bridge.sources.kv.digests import ValueDigests

_SECONDS_PER_CYCLE = 0.5
"""The time for reads, and again that for writes. Rollouts go on in between."""

_RETRY_DELAY = 5.0
_UNREADABLE_RETRY_DELAY = 300.0


class SharedValueLabeller:
    """No plan lists its writes, since they change no service.

    Attributes:
        needs_cycle: Whether it has changed a label, or has run out of time, in the latest cycle.
    """

    def __init__(
        self, vault: Vault, swarm: WritableSwarm, digests: ValueDigests, clock: Callable[[], float]
    ) -> None:
        self._vault = vault
        self._swarm = swarm
        self._digests = digests
        self._clock = clock
        self._comparison: ValueComparison | None = None
        self._due_at = inf
        self._unreadable_until: dict[Identity, float] = {}
        self.needs_cycle = False

    def update(self, desired: Desired, world: World, stopping: Callable[[], bool]) -> None:
        """Do one cycle's share of the reads and writes that are due."""
        comparison = self._comparison_for(desired, world)
        self.needs_cycle = False
        if self._clock() < self._due_at:
            return
        self._due_at = inf
        try:
            is_final = self._read_missing(comparison, stopping)
            self._write_labels(comparison, stopping, is_final=is_final)
        except Cancelled:
            self._due_in(0.0)

    def labels_for(self, action: CreateSecret) -> dict[str, str]:
        """Return the label of a new version. It reads nothing, so that no rotation is delayed."""
        shared = self._comparison.result_for_new_version(action) if self._comparison else None
        return {SHARED: shared.write()} if shared else {}

    def _comparison_for(self, desired: Desired, world: World) -> ValueComparison:
        before = self._comparison
        if before and (before.desired, before.swarm) == (desired, world.swarm):
            before.vault = world.vault
            return before  # an idle cycle must not visit each secret
        self._comparison = after = ValueComparison(desired, world, self._digests)
        is_due = before.state != after.state if before else after.has_outdated_label()
        if is_due:
            self._due_in(0.0)
            mirrored = {version.identity for version in world.swarm.versions}
            self._digests.forget_old(mirrored, {secret.source for secret in desired.secrets})
        return after

    def _due_in(self, seconds: float) -> None:
        self._due_at = min(self._due_at, self._clock() + seconds)

    def _read_missing(self, comparison: ValueComparison, stopping: Callable[[], bool]) -> bool:
        """Read the versions without digests; return whether each is known now, or unreadable."""
        now, vault = self._clock(), comparison.vault
        if vault.unreachable_message or vault.login_refused or NOT_READ_YET in vault.paths.values():
            self._due_in(0.0)  # a poll will wake the loop
            return False
        self._unreadable_until = {i: at for i, at in self._unreadable_until.items() if at > now}
        for identity in comparison.versions_to_read():
            source, document = identity.source, vault.result_for(identity.source)
            is_gone = isinstance(document, KvDocument) and (
                identity not in source.versions(document, vault.as_of)
            )
            if is_gone or identity in self._unreadable_until:
                continue
            if stopping() or self._clock() >= now + _SECONDS_PER_CYCLE:
                self._continue_in_next_cycle()
                return False
            if not self._read(identity):
                self._due_in(_RETRY_DELAY)
                return False
        self._due_at = min(self._unreadable_until.values(), default=inf)
        return True

    def _read(self, identity: Identity) -> bool:
        """Read one version; return False if Vault as a whole is away."""
        try:
            version_reader(self._vault, self._digests)(identity)
        except VaultError as error:
            if not (isinstance(error, VaultRefused) or self._vault.is_up()):
                return False
        if self._digests.known(identity) is None:
            self._unreadable_until[identity] = self._clock() + _UNREADABLE_RETRY_DELAY
        return True

    def _write_labels(
        self, comparison: ValueComparison, stopping: Callable[[], bool], *, is_final: bool
    ) -> None:
        changes = list(comparison.changed_results(is_final=is_final))
        deadline = self._clock() + _SECONDS_PER_CYCLE
        for version, shared in changes:
            if stopping() or self._clock() >= deadline:
                self._continue_in_next_cycle()
                return
            try:
                write_labels(self._swarm, version.id, {SHARED: shared.write()})
            except SwarmError:  # the plan reports a server's faults
                self._due_in(_RETRY_DELAY)
            else:
                self.needs_cycle = True

    def _continue_in_next_cycle(self) -> None:
        self._due_in(0.0)
        self.needs_cycle = True
