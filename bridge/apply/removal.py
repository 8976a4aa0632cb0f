"""Removes Docker secrets, after a fresh read of the swarm shows that nothing needs them (I1).

A read before each of 1,000 removals would mean 1,000 full reads, during which nothing else happens.
A single read for all of them would go stale, so each read serves a small batch. These changes may
happen between a read and a removal:

1. A Spec refers to the secret. Then the engine refuses to remove it: it checks all Specs in the
   same transaction.
2. A task refers to it. The task got it from a Spec written after the read, as in 1.
3. A ``PreviousSpec`` refers to it. That was a Spec before, so somebody updated a service twice
   after the read: once to use a version that nothing used, and once to leave it.
4. A rollout record refers to it. Only the leader, which is this bridge, writes those, and any other
   action closes the batch.

Only 3 can do harm. It could also happen with a read for each removal, since a read consists of
several requests and takes as long as a batch. So a read is valid for ``READ_VALID_SECONDS`` seconds
or ``MAX_REMOVALS_PER_READ`` removals, whichever comes first. The loop may supply one that has
served other writes for up to a second before (``SwarmWatcher.recent_or_new_full_read``).
"""

from collections.abc import Callable
from dataclasses import dataclass

from bridge.decide.versions.prune import protected_rollback_target_ids
from bridge.model.cycle.actions import RemoveSecret
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.stored.docker_secret import StoredFile
from bridge.model.swarm.view import SwarmView
from bridge.runtime.clock import boot_clock
from bridge.servers.swarm.writable import WritableSwarm

MAX_REMOVALS_PER_READ = 25
"""Most removals after one read of the swarm."""

READ_VALID_SECONDS = 1.0
"""Seconds for which a read is valid, counted from its start."""


@dataclass(slots=True)
class _SwarmReadForRemovals:
    """One read of the swarm, which is reused for a limited time and number of removals."""

    view: SwarmView
    valid_until: float
    removals_left: int = MAX_REMOVALS_PER_READ


class SecretRemover:
    """Removes Docker secrets that nothing needs.

    Args:
        read_swarm: Reads the whole swarm.
        clock: Monotonic seconds.
    """

    def __init__(
        self,
        swarm: WritableSwarm,
        *,
        instance: str,
        read_swarm: Callable[[], SwarmView],
        clock: Callable[[], float] = boot_clock,
    ) -> None:
        self._swarm = swarm
        self._instance = instance
        self._read_swarm = read_swarm
        self._clock = clock
        self._batch: _SwarmReadForRemovals | None = None

    def discard_cached_swarm_read(self) -> None:
        """Make the next removal read the swarm again, since another action may have changed it."""
        self._batch = None

    def remove(self, action: RemoveSecret) -> Outcome:
        """Remove a Docker secret, unless something needs it."""
        batch = self._batch
        if batch is None or not batch.removals_left or self._clock() >= batch.valid_until:
            until = self._clock() + READ_VALID_SECONDS
            view = self._read_swarm()
            batch = self._batch = _SwarmReadForRemovals(view, until)
        batch.removals_left -= 1
        if any(
            stray.id == action.secret_id
            for stray in batch.view.removable_files_without_a_version(self._instance)
        ):
            self._swarm.remove_secret(action.secret_id)
            return Outcome(action, Result.DONE)
        if action.one_file:
            return self._remove_file(action, batch.view)
        version = batch.view.version_by_id.get(action.secret_id)
        if version is None or version.instance != self._instance:
            return Outcome(action, Result.MOVED, "it is gone, or no longer ours")
        if action.secret_id in batch.view.needed_secret_ids:
            return Outcome(action, Result.MOVED, "something refers to it again")
        versions = batch.view.versions_of(version.instance, version.secret)
        if action.prunes and version.id in protected_rollback_target_ids(versions, action.prunes):
            return Outcome(action, Result.MOVED, "all that is newer is set aside now")
        for file in version.files.values():  # parts last: a crash leaves strays, not half a version
            self._swarm.remove_secret(file.id)
        return Outcome(action, Result.DONE)

    def _remove_file(self, action: RemoveSecret, view: SwarmView) -> Outcome:
        versions = view.versions_of(self._instance, action.secret)
        file = StoredFile(action.secret_id, action.docker_name)
        version = next(
            (candidate for candidate in versions if file in candidate.files.values()), None
        )
        if version is None:
            return Outcome(action, Result.MOVED, "it is gone, or no longer ours")
        if not (version.unused and view.may_remove_file(file.id)):
            return Outcome(action, Result.MOVED, "something refers to it again")
        self._swarm.remove_secret(file.id)
        return Outcome(action, Result.DONE)
