"""Names a rotation's obstacles and the steps that remove them, for a reader without Docker."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from bridge import encode
from bridge.decide.rollout.jobs import advice_for_held, left_at_zero
from bridge.decide.versions.use import (
    RECOVERED,
    crash_loop_tasks,
    recent_failures,
    unexplained_tasks,
    untried_by,
)
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.cycle.conditions import Condition
from bridge.model.reasons import Reason, State
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import LATELY, Service, Task
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp
from bridge.report.terminal.rows import few


@dataclass(frozen=True, slots=True)
class Obstacle:
    """One thing that a rotation waits for.

    Attributes:
        step: The action that the swarm's operators can take; None if they need only wait.
        holds: Whether the obstacle lasts until they take it.
    """

    text: str
    step: str | None = None
    holds: bool = False


def of_services(condition: Condition, swarm: SwarmView) -> Iterator[Obstacle]:
    """Yield the missing services and the jobs, which an ordinary rollout does not update."""
    for name in (s.name for s in condition.services if s.reason == Reason.SERVICE_MISSING):
        step = f"deploy {name}, or remove it from the `services` of {condition.name}"
        yield Obstacle(f"the listed service {name} does not exist", step, holds=True)
    for job in (s for s in condition.services if s.reason == Reason.WOULD_RERUN):
        if job.state == State.ROLLING:
            yield Obstacle(f"{job.name} is updated and scaled to 0 once it has finished")
        elif service := swarm.service_by_name.get(job.name):
            yield _not_updated(service, condition.name, swarm)


def of_jobs_at_zero(condition: Condition, swarm: SwarmView) -> Iterator[Obstacle]:
    """Yield the jobs that the bridge has left at 0. They hold up nothing, but must be started."""
    for job in filter(None, (swarm.service_by_name.get(s.name) for s in condition.services)):
        if note := left_at_zero(job, swarm):
            yield Obstacle(note)


def _not_updated(service: Service, secret: str, swarm: SwarmView) -> Obstacle:
    text = f"{service.name} is not updated, since that would run it again"
    if service.scales_to_zero:
        step = f"let {service.name} finish; if it is no job, give it `kind: server`"
        return Obstacle(text, step, holds=True)
    if service.has_count or not service.is_job:
        step = f"as for {service.name}, {advice_for_held(service)}"
        if service.is_job and not (service.forced or service.always_restarts or service.serves):
            scale = encode.shell("docker", "service", "scale", f"{service.name}=0")
            step += f"; or, for this rotation and once it has finished, `{scale}`"
        return Obstacle(text, step, holds=True)
    remove = encode.shell("docker", "service", "rm", service.name)
    step = f"once {service.name} has finished, `{remove}`, and remove it from the `services` of"
    step += f" {secret} if it is listed"
    if not swarm.alias_by_id.keys().isdisjoint(service.docker_ids):
        step += "; the next deploy creates it again"
    else:
        step += "; or deploy its next run with `vault-bridge render`"
    return Obstacle(text, step, holds=True)


def of_untried(
    newest: SecretVersion, secret: DesiredSecret, swarm: SwarmView
) -> Iterator[Obstacle]:
    """Yield the services without replicas that alone could prove a version."""
    if newest.good:
        return
    untried = (swarm.service_by_name.get(name) for name in untried_by(newest, secret, swarm))
    at_zero = [service for service in untried if service and not service.desired_tasks]
    number = newest.identity.version
    if jobs := [service.name for service in at_zero if service.is_job]:
        yield Obstacle(f"v{number} awaits the next run of {few(jobs)}", holds=True)
    if names := [service.name for service in at_zero if not service.is_job]:
        text = f"no task has tried v{number}: {few(names)} is scaled to 0"
        yield Obstacle(text, f"scale {few(names)} up", holds=True)


def of_crash_loop(newest: SecretVersion, swarm: SwarmView) -> Iterator[Obstacle]:
    """Yield the services that have yet to stay up for long enough after a crash loop."""
    if tasks := list(crash_loop_tasks(newest, swarm, swarm.as_of)):
        names = _service_names(tasks, swarm)
        until = timestamp(max(task.seen for task in tasks) + RECOVERED)
        yield Obstacle(f"tasks of {names} crashed repeatedly, and must stay up until {until}")
    elif tasks := list(unexplained_tasks(newest, swarm, swarm.as_of)):
        names = _service_names(tasks, swarm)
        until = timestamp(max(task.created for task in tasks) + RECOVERED)
        yield Obstacle(
            f"a new task of {names} must stay up until {until}, since Swarm's task history does"
            " not show whether the one before it crashed"
        )


def _service_names(tasks: Sequence[Task], swarm: SwarmView) -> str:
    return few(sorted({swarm.service_by_id[task.service_id].name for task in tasks}))


def of_former(
    complete: SecretVersion, former: Sequence[SecretVersion], swarm: SwarmView
) -> Iterator[Obstacle]:
    """Yield why former versions are still needed, although all tasks have the complete one."""
    tasks = (task for version in former for task in swarm.tasks_by_secret.get(version.id, ()))
    # The tasks of a node that was removed are orphaned in a moment.
    nodes = {swarm.node_names.get(task.node, task.node): task.node for task in tasks if task.lost}
    for name, node_id in sorted(nodes.items()):
        remove = encode.shell("docker", "node", "rm", "--force", node_id)
        step = f"bring the node {name} back; only if it is switched off for good, `{remove}`"
        yield Obstacle(f"tasks on the node {name}, which is down, may still use it", step)
    failures = [] if complete.leased else list(recent_failures(complete, swarm, swarm.as_of))
    if failures:
        names = _service_names(failures, swarm)
        until = timestamp(max(task.seen for task in failures) + LATELY)
        yield Obstacle(f"a task of {names} has failed, so a rollback stays open until {until}")
    if others := _other_users(former, swarm):
        text = f"{few(others)} of the same path has not moved on: `vault-bridge list` says why"
        yield Obstacle(text)


def _other_users(former: Sequence[SecretVersion], swarm: SwarmView) -> list[str]:
    """Return the names of the other secrets through which services have a former version."""
    shared = {
        version.identity
        for version in former
        if version.identity in swarm.identities_in_use and version.id not in swarm.used_ids
    }
    if not shared:
        return []
    users = (v for v in swarm.mirrors if v.identity in shared and v.id in swarm.used_ids)
    return sorted({version.secret for version in users})
