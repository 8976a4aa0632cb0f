"""Warns where ``status`` calls a value unused only because a service seems to be a worker."""

from collections.abc import Iterable, Iterator

from bridge.model.configuration.desired import Desired
from bridge.model.cycle.conditions import Condition
from bridge.model.swarm.view import SwarmView
from bridge.report.vault_status.obstacles import notes_on_guessed_workers


def guessed_worker_warnings(
    conditions: Iterable[Condition], desired: Desired, swarm: SwarmView
) -> Iterator[str]:
    """Yield a warning for each service that the bridge only guesses to be a worker.

    The tasks of such a service exit with 0. If it is no worker, those exits may be failures, and
    the former value may still be needed. So the warning is given only for secrets with unused
    versions, which somebody might revoke. ``wait`` gives the same warning.
    """
    if not desired.rollout.guesses_workers:
        return
    for name in (c.name for c in conditions if c.freed):
        for version in swarm.versions_of(desired.instance, name):
            for guess in notes_on_guessed_workers(version, swarm):
                yield f"{name}: {guess.text}. Read its log before you revoke anything."
