"""Explains what a rotation still waits for and what to do, for a user without access to Docker."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.rollout.situations.jobs import scaled_to_zero_message, steps_to_run_job
from bridge.decide.status.advice import advice_steps_for
from bridge.decide.versions.aliases import alias_removal_step, leftover_aliases
from bridge.decide.versions.use import (
    recent_failures_on,
    repeatedly_failing_tasks,
    services_with_untried_files,
    tasks_that_may_hide_crashes_on,
    used_versions_with,
)
from bridge.model.advice.step import Shell, Step
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.cycle.conditions import Condition, Obstacle
from bridge.model.reasons import Owner, Reason, State
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.stored.shared_values import stored_shared_values
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS, Service, Task
from bridge.model.swarm.service_kinds import (
    steps_to_declare_kind,
)
from bridge.model.swarm.task_history import RECOVERY_PERIOD
from bridge.model.swarm.view import SwarmView
from bridge.model.text.names import abbreviated_list
from bridge.model.text.times import timestamp

_STEPS_FOR_HAND_MADE_IN_USE = (
    Step(
        "let their stack files name the alias, with `name:` below the present key",
        when="the secret has one, and they need it",
    ),
    Step("list these services in the secret's `services`", when="they need the secret"),
    Step("rename the entry", when="their Docker secret is unrelated"),
)


def obstacles_of(
    condition: Condition,
    secret: DesiredSecret | None,
    current: SecretVersion | None,
    needed: Sequence[SecretVersion],
    context: Context,
) -> Iterator[Obstacle]:
    """Yield what a rotation waits for.

    Args:
        current: The mirrored copy of Vault's current version, or the newest generation.
        needed: The former versions that must stay valid although all tasks have the current one.
    """
    yield from _service_obstacles(condition)
    if current and secret and condition.state == State.SYNCED:
        yield from _obstacles_from_zero_replicas(current, secret, context.swarm)
        yield from filter(None, [condition.delivery.crash_loop])
    if current and needed:
        yield from _former_version_obstacles(current, needed, context)
    if current and condition.state == State.SYNCED:
        yield from _obstacles_from_shared_values(current)


def _obstacles_from_shared_values(newest: SecretVersion) -> Iterator[Obstacle]:
    shared = stored_shared_values(newest)
    if shared and shared.is_pending:
        yield Obstacle("the former value has yet to be compared with the other secrets in Vault")
    leaving = (holder for holder in (shared.holders if shared else ()) if holder.is_leaving)
    if places := sorted({f"{holder.field} of {holder.path}" for holder in leaving}):
        names = abbreviated_list(places)
        yield Obstacle(f"the former value is in use as {names}, until that is rolled out too")


def _service_obstacles(condition: Condition) -> Iterator[Obstacle]:
    """Yield an obstacle for each listed service that is missing, and each job not yet updated.

    A job is an obstacle only if it waits because an update would run it again.
    """
    for name in (s.name for s in condition.services if s.reason == Reason.SERVICE_MISSING):
        steps = advice_steps_for(condition, Reason.SERVICE_MISSING, service=name)
        yield Obstacle(f"the listed service {name} does not exist", steps, holds=True)
    for job in (s for s in condition.services if s.reason == Reason.WOULD_RERUN):
        if job.state == State.ROLLING:
            yield Obstacle(f"{job.name} is left alone until its run ends")
        else:
            text = f"{job.name} is not updated, since that would run it again"
            steps = advice_steps_for(condition, Reason.WOULD_RERUN, service=job.name)
            yield Obstacle(text, steps, holds=True)


def note_on_job_at_zero(job: Service, swarm: SwarmView) -> Obstacle | None:
    """Return the note that the bridge has scaled a job to 0, which somebody must start again."""
    note = scaled_to_zero_message(job, swarm)
    return Obstacle(note, steps_to_run_job(job, swarm)) if note else None


def note_on_guessed_worker(service: Service) -> Obstacle | None:
    """Return the warning for a service that is only guessed to be a worker.

    The tasks of such a service exit with 0. If the guess is wrong, those exits are failures. So the
    note asks the user to read the service's log before revoking anything. It does not delay the
    rotation.
    """
    if not service.is_rolled_as_worker or service.configured_kind is not None:
        return None
    text = f"this rests on the guess that {service.name}, whose tasks exit with 0, is a worker"
    check = Step(f"read the log of {service.name} before anything is revoked")
    declare, alternative = steps_to_declare_kind(service.name)
    return Obstacle(text, (check, replace(declare, then=True), alternative))


def _obstacles_from_zero_replicas(
    newest: SecretVersion, secret: DesiredSecret, swarm: SwarmView
) -> Iterator[Obstacle]:
    """Yield the reasons why a rotation waits for services that have 0 replicas.

    Each of these services uses a file of the new version that no task has run with yet. The version
    cannot become good until a task has run with that file.
    """
    if newest.is_rollout_complete:
        return
    untried = (
        swarm.service_by_name.get(service)
        for service in services_with_untried_files(newest, secret, swarm)
    )
    at_zero = [service for service in untried if service and not service.desired_tasks]
    if jobs := [service.name for service in at_zero if service.is_job]:
        yield Obstacle(f"it awaits the next run of {abbreviated_list(jobs)}", holds=True)
    if names := [service.name for service in at_zero if not service.is_job]:
        text = f"no task has run it for a whole bake, and {abbreviated_list(names)} is scaled to 0"
        yield Obstacle(text, (Step(f"scale {abbreviated_list(names)} up"),), holds=True)


def crash_loop_obstacle(version: SecretVersion, context: Context) -> Obstacle | None:
    """Return why the tasks on a version must stay up longer to rule out a crash loop, if they must.

    Either they did crash repeatedly, or Swarm's task history is too short to tell. A young task has
    stayed up only until the swarm was read, so the clock alone ends no doubt about it.
    """
    swarm = context.swarm
    users = swarm.services_by_secret.get(version.id, ())
    all_tasks = (task for user in users for task in swarm.tasks_by_service.get(user.id, ()))
    young_since = swarm.as_of - RECOVERY_PERIOD
    has_young_task = any(max(task.created, task.state_at) >= young_since for task in all_tasks)
    at = swarm.as_of if has_young_task else context.now  # the cycle has each health as of now
    if tasks := list(repeatedly_failing_tasks(version, swarm, at)):
        names = _service_names(tasks, swarm)
        until = timestamp(max(task.state_at for task in tasks) + RECOVERY_PERIOD)
        return Obstacle(f"tasks of {names} crashed repeatedly, and must stay up until {until}")
    if tasks := list(tasks_that_may_hide_crashes_on(version, swarm, at)):
        names = _service_names(tasks, swarm)
        until = timestamp(max(task.created for task in tasks) + RECOVERY_PERIOD)
        return Obstacle(
            f"a new task of {names} must stay up until {until}, since Swarm's task history does"
            " not show whether the one before it crashed"
        )
    return None


def _service_names(tasks: Sequence[Task], swarm: SwarmView) -> str:
    return abbreviated_list(sorted({swarm.service_by_id[task.service_id].name for task in tasks}))


def _former_version_obstacles(
    complete: SecretVersion, former: Sequence[SecretVersion], context: Context
) -> Iterator[Obstacle]:
    """Yield why former versions are still needed, although all services run the new version."""
    swarm = context.swarm
    tasks = (task for version in former for task in swarm.tasks_by_secret.get(version.id, ()))
    # The tasks of a node that was removed are orphaned in a moment.
    nodes = {swarm.node_names.get(task.node, task.node): task.node for task in tasks if task.lost}
    for name, node_id in sorted(nodes.items()):
        remove = Shell(("docker", "node", "rm", "--force", node_id))
        steps = (
            Step(f"bring the node {name} back"),
            Step("remove it", remove, when="it is switched off for good"),
        )
        yield Obstacle(f"tasks on the node {name}, which is down, may still use it", steps)
    failures = [] if complete.leased else list(recent_failures_on(complete, swarm, context.now))
    if failures:
        names = _service_names(failures, swarm)
        until = timestamp(max(task.state_at for task in failures) + RECENT_FAILURE_SECONDS)
        yield Obstacle(f"a task of {names} has failed, so a rollback stays open until {until}")
    yield from _obstacles_from_other_secrets(complete, former, context)


def _obstacles_from_other_secrets(
    complete: SecretVersion,
    former: Sequence[SecretVersion],
    context: Context,
) -> Iterator[Obstacle]:
    """Yield obstacles for other secrets of the same Vault path that still use a former value."""
    swarm, used = context.swarm, context.swarm.used_secret_ids
    users = [
        other
        for version in former
        for identity, other in used_versions_with(version, swarm)
        if identity == version.identity and version.id not in used and other.id in used
    ]
    # Another instance has a configuration of its own.
    removed = context.unconfigured_versions
    behind = {v.secret for v in users if v.secret not in removed or v.instance != complete.instance}
    if names := abbreviated_list(sorted(behind)):
        step = Step(f"take the next step that is listed for {names}", by=Owner.WRITER)
        yield Obstacle(f"the former value is still used through {names}, of the same path", (step,))
    yield from _obstacles_from_unconfigured([v for v in users if v.secret not in behind], swarm)


def obstacle_from_hand_made_secrets(condition: Condition) -> Obstacle:
    """Return the obstacle that a hand-made Docker secret may still hold a secret's former value.

    The obstacle names the hand-made Docker secrets that belong to this secret. If there are none,
    it names those that belong to other secrets with the same Vault path.
    """
    own = [use for use in condition.hand_made if use.secret == condition.name]
    uses = own or condition.hand_made
    names = abbreviated_list(sorted(use.docker_name for use in uses))
    services = abbreviated_list(sorted({service for use in uses for service in use.services}))
    aliases = abbreviated_list(sorted(use.docker_name for use in uses if use.has_alias_name))
    if services:
        text = f"the hand-made {names} is still used by {services}"
        obstacle = Obstacle(text, _STEPS_FOR_HAND_MADE_IN_USE, holds=True)
    elif aliases:
        text = f"any deploy may bring the hand-made {aliases}, which may be the former value"
        obstacle = Obstacle(text, advice_steps_for(condition, Reason.ALIAS_UNMANAGED), holds=True)
    else:
        obstacle = Obstacle(f"the hand-made {names} is still used by a task")

    if not own:
        others = abbreviated_list(sorted({use.secret for use in uses}))
        step = Step(f"take the next step that is listed for {others}", by=Owner.WRITER)
        return Obstacle(f"{others} has the same path, and {obstacle.text}", (step,))
    if any(case.reason == Reason.HAND_MADE_IN_USE for case in condition.own_steps):
        return replace(obstacle, steps=advice_steps_for(condition, Reason.HAND_MADE_IN_USE))
    return obstacle


def _obstacles_from_unconfigured(
    used: Sequence[SecretVersion], swarm: SwarmView
) -> Iterator[Obstacle]:
    if aliases := leftover_aliases(used, swarm):
        text = f"the leftover alias {abbreviated_list(aliases)} has the former value"
        yield Obstacle(text, (alias_removal_step(aliases),), holds=True)
    elif names := abbreviated_list(sorted({version.secret for version in used})):
        step = Step(f"take {names} out of its services")
        yield Obstacle(f"{names} of the same path is in use, but not configured", (step,))
