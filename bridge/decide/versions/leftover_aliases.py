"""Find the aliases that are the last use of a value, and advise the operator to remove them.

The bridge never removes an alias for good: it cannot see which stack files name it.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from bridge.model.advice.step import Shell, Step
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView


def leftover_aliases(versions: Iterable[SecretVersion], swarm: SwarmView) -> list[str]:
    """Return the names of the aliases that hold ``versions``, if only aliases still use them.

    The list is empty while a service's spec or a task has any of the versions.
    """
    names: set[str] = set()
    for version in versions:
        if version.id in swarm.services_by_secret or version.id in swarm.tasks_by_secret:
            return []
        aliases = swarm.aliases_of(version.instance, version.secret)
        names.update(alias.name for alias in aliases if alias.version_id == version.id)
    return sorted(names)


def alias_removal_step(names: Sequence[str]) -> Step:
    """Return the advice to remove the named aliases with `docker secret rm`."""
    remove = Shell(("docker", "secret", "rm", *names))
    return Step("remove the alias", remove, when="no stack file names it")
