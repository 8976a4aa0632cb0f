"""Reads the services and tasks of one secret, for ``status NAME`` and an opened row of the page."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from bridge.decide.versions.aliases import services_restarted_by_deploy
from bridge.model.cycle.conditions import Condition
from bridge.model.reasons import Reason
from bridge.model.stored.history import (
    RolloutAttempt,
    VersionHistory,
)
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import (
    parse_seconds,
    rounded_duration_text,
)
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


@dataclass(frozen=True, slots=True)
class TaskCount:
    """The number of a service's live tasks that have one particular version of a secret.

    Attributes:
        version: None for tasks without a version of the secret.
        running: How many of them run.
        others: How many are starting or stopping.
    """

    version: VersionName | None
    running: int
    others: int


def task_counts(
    service_name: str, versions: Sequence[SecretVersion], swarm: SwarmView
) -> tuple[TaskCount, ...]:
    """Count a service's live tasks by the version of the secret that they have, newest first."""
    names = {version.id: version.name for version in versions}
    service = swarm.service_by_name.get(service_name)
    tasks = swarm.tasks_by_service.get(service.id, ()) if service else ()
    running: Counter[VersionName | None] = Counter()
    others: Counter[VersionName | None] = Counter()
    for task in tasks:
        if task.live and not task.is_stranded_on_lost_node:
            task_versions = (names[id_] for id_ in task.secret_ids if id_ in names)
            (running if task.running else others)[next(task_versions, None)] += 1
    return tuple(
        TaskCount(version, running[version], others[version])
        for version in dict.fromkeys((*names.values(), None))
        if running[version] or others[version]
    )


def services_with_version(version: SecretVersion, swarm: SwarmView) -> list[str]:
    """Return the sorted names of the services whose spec has a version."""
    return sorted(service.name for service in swarm.services_by_secret.get(version.id, ()))


def swarm_message_lines(condition: Condition, swarm: SwarmView) -> list[str]:
    """Return Swarm's update message and last task error of each service that is not up to date."""
    lines = []
    for reported in condition.services:
        service = swarm.service_by_name.get(reported.name)
        if service is None or reported.reason == Reason.UP_TO_DATE:
            continue
        if service.update_message:
            lines.append(f"{service.name}: {service.update_message}")
        failed = [task for task in swarm.tasks_by_service.get(service.id, ()) if task.error]
        if failed:
            latest = max(failed, key=lambda task: task.state_at)
            lines.append(f"{service.name}, task {latest.id[:12]}: {latest.error}")
    return lines


def services_using_version(version: SecretVersion, swarm: SwarmView) -> list[str]:
    """Return the names of the services that use a version.

    A service that is on another version, but has kept one of this version's files, is marked
    "(kept)".
    """
    names = services_with_version(version, swarm)
    ids = {file.id for file in version.files.values()}
    kept = {s.name for s in swarm.services if any(ref.docker_id in ids for ref in s.references)}
    return [*names, *(f"{name} (kept)" for name in sorted(kept.difference(names)))]


def rollout_history_lines(versions: Sequence[SecretVersion], swarm: SwarmView) -> list[str]:
    """Return a line for each recorded rollout of a version to a service, the newest first."""
    rolls = (
        (
            attempt.failed or attempt.started,
            f"{m.name.short} on {service.name}: {_rollout_result_text(attempt)}",
        )
        for m in versions
        for service_id, attempt in VersionHistory(m).attempts.items()
        if (service := swarm.service_by_id.get(service_id))
    )
    return [line for _, line in sorted(rolls, reverse=True)]


def _rollout_result_text(attempt: RolloutAttempt) -> str:
    if attempt.failed:
        return f"failed {attempt.failed}"
    if attempt.skipped:
        return f"skipped {attempt.done}, since its files are unchanged"
    took = rounded_duration_text(parse_seconds(attempt.done) - parse_seconds(attempt.started))
    return f"begun {attempt.started}, " + (f"took {took}" if attempt.done else "not finished")
