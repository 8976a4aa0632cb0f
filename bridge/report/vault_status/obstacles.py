"""Names a rotation's obstacles and the steps that remove them, for a reader without Docker."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace

from bridge.decide.rollout.situations.jobs import left_at_zero, steps_to_run
from bridge.decide.services.unknown_kind import guessed_runs, steps_to_declare
from bridge.decide.status.advice import next_steps
from bridge.decide.versions.choose import not_understood
from bridge.decide.versions.leftovers import alias_removal, leftover_aliases
from bridge.decide.versions.use import (
    RECOVERED,
    crash_loop_tasks,
    recent_failures,
    unexplained_tasks,
    untried_by,
)
from bridge.model.advice.step import Shell, Step, Steps
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.advice.words import in_words
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.cycle.conditions import Condition
from bridge.model.reasons import Owner, Reason, State
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import LATELY, Task
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp
from bridge.report.terminal.rows import few


@dataclass(frozen=True, slots=True)
class Obstacle:
    """One thing that a rotation waits for.

    Attributes:
        step: ``steps`` in words, for programs; None without any.
        holds: Whether the obstacle lasts until the swarm's operators act.
        steps: Their steps.
    """

    text: str
    step: str | None = None
    holds: bool = False
    steps: Steps = field(default=(), kw_only=True)


def _obstacle(text: str, *steps: Step, holds: bool = False) -> Obstacle:
    return Obstacle(text, in_words(steps), holds, steps=steps)


def of_services(condition: Condition, swarm: SwarmView) -> Iterator[Obstacle]:
    """Yield the missing services and the jobs, which an ordinary rollout does not update."""
    for name in (s.name for s in condition.services if s.reason == Reason.SERVICE_MISSING):
        steps = next_steps(condition, Reason.SERVICE_MISSING, service=name)
        yield _obstacle(f"the listed service {name} does not exist", *steps, holds=True)
    for job in (s for s in condition.services if s.reason == Reason.WOULD_RERUN):
        if job.state == State.ROLLING:
            yield Obstacle(f"{job.name} is updated and scaled to 0 once it has finished")
        elif job.name in swarm.service_by_name:
            text = f"{job.name} is not updated, since that would run it again"
            steps = next_steps(condition, Reason.WOULD_RERUN, service=job.name)
            yield _obstacle(text, *steps, holds=True)


def of_jobs_at_zero(condition: Condition, swarm: SwarmView) -> Iterator[Obstacle]:
    """Yield the jobs that the bridge has left at 0. They hold up nothing, but must be started."""
    for job in filter(None, (swarm.service_by_name.get(s.name) for s in condition.services)):
        if note := left_at_zero(job, swarm):
            yield _obstacle(note, *steps_to_run(job, swarm))


def of_guessed_workers(complete: SecretVersion, swarm: SwarmView) -> Iterator[Obstacle]:
    """Yield the services that a success takes for workers. They hold up nothing."""
    users = swarm.services_by_secret.get(complete.id, ())
    for name in sorted(s.name for s in users if guessed_runs(s, swarm, [complete.id])):
        text = f"this rests on the guess that {name}, whose tasks exit with 0, is a worker"
        check = Step(f"read the log of {name} before anything is revoked")
        declare, alternative = steps_to_declare(name)
        yield _obstacle(text, check, replace(declare, then=True), alternative)


def of_untried(
    newest: SecretVersion, secret: DesiredSecret, swarm: SwarmView
) -> Iterator[Obstacle]:
    """Yield the services without replicas that alone could prove a version."""
    if newest.may_be_followed:
        return
    untried = (swarm.service_by_name.get(name) for name in untried_by(newest, secret, swarm))
    at_zero = [service for service in untried if service and not service.desired_tasks]
    if jobs := [service.name for service in at_zero if service.is_job]:
        yield Obstacle(f"{newest.name} awaits the next run of {few(jobs)}", holds=True)
    if names := [service.name for service in at_zero if not service.is_job]:
        text = f"no task has run {newest.name} for a whole bake, and {few(names)} is scaled to 0"
        yield _obstacle(text, Step(f"scale {few(names)} up"), holds=True)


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
    complete: SecretVersion,
    former: Sequence[SecretVersion],
    swarm: SwarmView,
    configured: Collection[str] = (),
) -> Iterator[Obstacle]:
    """Yield why former versions are still needed, although all tasks have the complete one.

    Args:
        configured: The names of the secrets whose aliases the bridge switches.
    """
    if swarm.blind:
        for hold in not_understood(swarm):
            yield _obstacle(hold.message, *USUAL_STEPS[hold.reason])
    tasks = (task for version in former for task in swarm.tasks_by_secret.get(version.id, ()))
    # The tasks of a node that was removed are orphaned in a moment.
    nodes = {swarm.node_names.get(task.node, task.node): task.node for task in tasks if task.lost}
    for name, node_id in sorted(nodes.items()):
        remove = Shell(("docker", "node", "rm", "--force", node_id))
        yield _obstacle(
            f"tasks on the node {name}, which is down, may still use it",
            Step(f"bring the node {name} back"),
            Step("remove it", remove, when="it is switched off for good"),
        )
    failures = [] if complete.leased else list(recent_failures(complete, swarm, swarm.as_of))
    if failures:
        names = _service_names(failures, swarm)
        until = timestamp(max(task.seen for task in failures) + LATELY)
        yield Obstacle(f"a task of {names} has failed, so a rollback stays open until {until}")
    users = _other_users(former, swarm)
    # Another instance has a configuration of its own.
    foreign = {version.secret for version in users if version.instance != complete.instance}
    yield from _of_other_secrets(users, foreign.union(configured) if foreign else configured, swarm)


def _of_other_secrets(
    users: Sequence[SecretVersion], configured: Collection[str], swarm: SwarmView
) -> Iterator[Obstacle]:
    """Yield the other secrets of a path that keep its former value in use."""
    behind = sorted({version.secret for version in users if version.secret in configured})
    if behind:
        step = Step(f"take the next step that is listed for {few(behind)}", by=Owner.WRITER)
        yield _obstacle(f"{few(behind)} of the same path has not moved on", step)
    removed = [version for version in users if version.secret not in configured]
    if aliases := leftover_aliases(removed, swarm):
        text = f"the leftover alias {few(aliases)} has the former value"
        yield _obstacle(text, alias_removal(aliases), holds=True)
    elif removed:
        names = few(sorted({version.secret for version in removed}))
        step = Step(f"take {names} out of its services")
        yield _obstacle(f"{names} of the same path is in use, but not configured", step)


def of_hand_made_uses(condition: Condition) -> Obstacle:
    """Return the obstacle of a condition's hand-made Docker secrets, its own before others'."""
    own = [use for use in condition.hand_made if use.secret == condition.name]
    uses = own or condition.hand_made
    services = sorted({service for use in uses for service in use.services})
    aliases = [use.docker_name for use in uses if use.has_alias_name]
    if aliases and not services:
        obstacle = of_hand_made_aliases(aliases, condition)
    else:
        obstacle = of_hand_made([use.docker_name for use in uses], services)

    if not own:
        others = few(sorted({use.secret for use in uses}))
        step = Step(f"take the next step that is listed for {others}", by=Owner.WRITER)
        return _obstacle(f"{others} has the same path, and {obstacle.text}", step)
    if any(case.reason == Reason.HAND_MADE_IN_USE for case in condition.own_steps):
        steps = next_steps(condition, Reason.HAND_MADE_IN_USE)
        return replace(obstacle, step=in_words(steps, condition.name), steps=steps)
    return obstacle


def of_hand_made(names: Sequence[str], services: Sequence[str]) -> Obstacle:
    """Return the obstacle of hand-made Docker secrets that services or tasks still use."""
    text = f"the hand-made {few(sorted(names))} is still used by {few(services) or 'a task'}"
    if not services:
        return Obstacle(text)
    return _obstacle(
        text,
        Step(
            "let their stack files name the alias, with `name:` below the present key",
            when="the secret has one",
        ),
        Step("list these services in the secret's `services`"),
        holds=True,
    )


def of_hand_made_aliases(names: Sequence[str], condition: Condition) -> Obstacle:
    """Return the obstacle of hand-made Docker secrets that have the names of aliases."""
    text = f"any deploy may bring the hand-made {few(sorted(names))}, which may be the former value"
    steps = next_steps(condition, Reason.ALIAS_UNMANAGED)
    return Obstacle(text, in_words(steps, condition.name), holds=True, steps=steps)


def _other_users(former: Sequence[SecretVersion], swarm: SwarmView) -> list[SecretVersion]:
    """Return the versions of other secrets through which a former value is in use."""
    shared = {
        version.identity
        for version in former
        if version.identity in swarm.identities_in_use and version.id not in swarm.used_ids
    }
    if not shared:
        return []
    return [v for v in swarm.mirrors if v.identity in shared and v.id in swarm.used_ids]
