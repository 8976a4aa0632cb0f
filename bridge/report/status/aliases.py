"""Lists the aliases of a secret with the version that each holds, for `status` and the page."""

from dataclasses import dataclass
from typing import Any

from bridge.decide.versions.aliases import services_restarted_by_deploy
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.version_name import VersionName


@dataclass(frozen=True, kw_only=True, slots=True)
class AliasSummary:
    """An alias in the swarm, with the version that it holds and the services that use it.

    Attributes:
        file: Which of the secret's ``files`` it holds; None without ``files``.
        version: The version that the alias holds; None if it holds a hand-made value that equals no
            version.
        services: Names of the services whose spec names it, sorted.
        restarts: Names of the services that the next deploy restarts, by moving them from a
            versioned Docker secret back to the alias; sorted.
    """

    name: str
    file: str | None
    version: VersionName | None
    services: tuple[str, ...]
    restarts: tuple[str, ...]

    @property
    def version_text(self) -> str:
        """The version that the alias holds, as text."""
        if self.version is None:
            return "no known version"
        if self.version.docker_name == self.name:  # an adopted alias is its own version
            return self.version.note or "a hand-made value"
        return str(self.version)

    def __str__(self) -> str:
        users = f", in the spec of {', '.join(self.services)}" if self.services else ""
        text = f"{self.name} holds {self.version_text}{users}"
        if services := ", ".join(self.restarts):
            text += f"; the next deploy that names it restarts {services}"
            text += " regardless of `rollout.windows`"
        return text


def alias_summaries(name: str, swarm: SwarmView, instance: str) -> tuple[AliasSummary, ...]:
    """Return a secret's aliases sorted by name, including those that are no longer configured."""
    summaries = []
    for alias in sorted(swarm.aliases_of(instance, name), key=lambda alias: alias.name):
        version = swarm.version_by_id.get(alias.version_id or "")
        services = swarm.services_by_alias.get(alias.id, ())
        summaries.append(
            AliasSummary(
                name=alias.name,
                file=alias.file or None,
                version=version.name if version else None,
                services=tuple(sorted(service.name for service in services)),
                restarts=tuple(each.name for each in services_restarted_by_deploy(alias, swarm)),
            )
        )
    return tuple(summaries)


def with_aliases(status: dict[str, Any], swarm: SwarmView, instance: str) -> dict[str, Any]:
    """Add each secret's aliases to the output of ``status --json``, under the key ``aliases``."""
    secrets = []
    for secret in status["secrets"]:
        aliases = [
            {
                "name": alias.name,
                "file": alias.file,
                "version": alias.version.number if alias.version else None,
                "services": list(alias.services),
            }
            for alias in alias_summaries(secret["name"], swarm, instance)
        ]
        secrets.append(secret | {"aliases": aliases})
    return status | {"secrets": secrets}
