"""Says how far a service's tasks have come with a new version, and how long they must yet stay up.

``observe_service`` compares the tasks with the service's spec once in each cycle. When all of them
run with the spec's secrets, the service has *converged*, and two waits follow.

Say that ``rollout.bake`` is 30 s, and the health check of `api` needs 90 s to fail. All tasks must
stay up on `db_v2` for 30 s: the *bake*. After that, the other secrets of `api` may be rolled out,
even if the bake is longer. But the rollout of `db_v2` stays open until one task has been up for 90
s: the *proof*. For a worker, the proof is one whole run. The uptimes of several tasks never add up
to a proof. If the spec neither has nor disables a health check, the image is assumed to have one,
unless the new values have passed a precheck.

The bake begins when all tasks are up, so it overlaps Swarm's ``monitor``. It never ends before
Swarm has finished the update. The proof counts from a task's start, or from the latest failure if
that is later. A leader dates the starts that it sees by its own clock; a new leader has to trust
the swarm's. ``verify`` runs after both waits, when the application has warmed up. Its result counts
only for the tasks that were running then.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace
from math import inf

from bridge.decide.context import Context
from bridge.decide.services.progress import (
    CLEAN_EXIT_MESSAGE,
    RolloutProgress,
    advance_task_observations,
    candidate_version_ids,
    clean_exit_message,
    progress_of,
    stops_counting_as_in_flight_at,
)
from bridge.decide.services.trials import seconds_to_find_fault, time_on_aliased_version
from bridge.decide.services.workers import (
    min_seconds_of_normal_run,
    run_seconds_needed_for_proof,
    worker_exits_of,
)
from bridge.model.configuration.desired import DEFAULT_BAKE, Rollout
from bridge.model.configuration.probe import VERIFICATION_PENDING, Verification, probe_for
from bridge.model.cycle.memory import TaskWatch
from bridge.model.reasons import Reason
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS, Service, Task
from bridge.model.text.engine_phrases import describe_task_error
from bridge.model.text.times import timestamp
from bridge.model.vault.view import means_vault_unavailable
from bridge.model.versions.documents import Unreadable


@dataclass(frozen=True, kw_only=True, slots=True)
class ServiceObservation:
    """What one cycle has observed of a service's tasks, and how far its bake and proof have got.

    Attributes:
        settled_at: The time from which the service does not count towards ``max_in_flight``.
        baked_at: The time at which both the bake and the proof are over. It is None until the
            service has converged, and after its ``verify`` probe has failed. It is infinite while
            the bridge waits for an answer from that probe or from Vault.
        is_past_short_bake: Whether Swarm's ``monitor`` and the short bake are over, but the
            rest of the bake or the proof is still running.
        awaits: The reason and message for waiting longer than ``rollout.bake``; else None.
        refuted: The message of a failed ``verify`` probe; else empty.
        crashing: The message for ``Health.loop``; empty without a loop.
        wake: The times at which these values change although Docker sends no event.
    """

    tasks: tuple[Task, ...]
    progress: RolloutProgress
    watch: TaskWatch
    settled_at: float = inf
    baked_at: float | None = None
    is_past_short_bake: bool = False
    verification: Verification | None = None
    awaits: tuple[Reason, str] | None = None
    refuted: str = ""
    crashing: str = ""
    wake: tuple[float, ...] = ()

    @property
    def bake_status(self) -> tuple[Reason, str]:
        """The reason and message to report until the service has baked."""
        return self.awaits or (Reason.BAKING, self.progress.text)

    @property
    def has_tasks_that_cannot_start(self) -> bool:
        """Whether tasks are missing, and the engine says why they do not start."""
        return self.progress.lacks_tasks and bool(self.progress.starts.tasks_with_start_error)


def observe_service(
    service: Service, context: Context, *, baseline_expires: bool
) -> ServiceObservation:
    """Return the progress of a service's tasks, and when its bake and proof will be over.

    Args:
        baseline_expires: Whether a rollback would return the service to a credential that is about
            to expire. A failed ``verify`` probe is then ignored: after the rollback the service
            could soon not log in, and the probe itself may be broken.
    """
    now = context.now
    candidates = candidate_version_ids(service, context.swarm, context.instance)
    tasks = context.swarm.tasks_by_service.get(service.id, ())
    runs = worker_exits_of(service, context)
    progress = progress_of(service, tasks, candidates or service.secret_ids, runs)
    if progress.error == clean_exit_message(service) and _may_be_a_worker(service, context):
        progress = replace(progress, error=CLEAN_EXIT_MESSAGE)
    watch = advance_task_observations(
        service, progress, context.memory.watches.get(service.id), now, settings=context.rollout
    )
    crashing, wake = _crash_loop_message_and_wake_times(service, context)
    if runs.until is not None:
        wake += (runs.until,)
    settled_at = inf
    if progress.converged:
        settled_at = stops_counting_as_in_flight_at(service, tasks, watch, context.memory, now)
    observed = ServiceObservation(
        tasks=tasks,
        progress=progress,
        watch=watch,
        crashing=crashing,
        wake=wake,
        settled_at=settled_at,
    )
    if not progress.converged:
        return observed

    # A version of the bridge's own task may hold its login, which only Vault's answer proves.
    if _does_bridge_task_use_versions(service, candidates, context) and all(
        map(means_vault_unavailable, context.vault.paths.values())
    ):
        awaits = Reason.BAKING, "Vault has yet to answer the bridge that runs on it"
        return replace(observed, baked_at=inf, awaits=awaits)
    baked = max(bake_ends_at(service, candidates, watch, context), observed.settled_at)
    if candidates:  # the watch of any other service restarts in each cycle, and would never finish
        proof = proof_deadline_of(service, candidates, progress, watch, context)
        wake += (baked, proof.at) if baked < proof.at < inf else (baked,)
        short = min(baked, max(watch.since + short_bake_of(context.rollout), observed.settled_at))
        if short < baked:
            wake += (short,)
        if proof.at > baked:
            observed = replace(observed, awaits=(Reason.BAKING, proof.note))
            baked = proof.at
        observed = replace(observed, is_past_short_bake=short <= now < baked)
    observed = replace(observed, baked_at=baked, wake=wake)
    if now < baked:
        return observed
    return _with_verification_result(
        observed, service, candidates, context, baseline_expires=baseline_expires
    )


def _with_verification_result(
    observed: ServiceObservation,
    service: Service,
    candidates: Iterable[str],
    context: Context,
    *,
    baseline_expires: bool,
) -> ServiceObservation:
    """Return ``observed``, updated with the result of the service's ``verify`` probe."""
    probe, tasks = probe_for(service.name, context.desired.verify), observed.watch.good
    versions = (context.swarm.version_by_id[version_id] for version_id in candidates)
    unverified = {v.id for v in versions if not v.finished_rollout_to(service.id)}
    if not (probe and tasks and unverified):
        return observed

    # A result counts only for these very tasks and versions.
    verification = Verification(service.name, tasks | unverified, probe)
    result = context.world.verified.get(verification, VERIFICATION_PENDING)
    observed = replace(observed, verification=verification)
    if result.passed is None:
        message = "it is being verified"
        if result.message:
            message += f", and has yet to pass: {result.message}"
        return replace(observed, baked_at=inf, awaits=(Reason.VERIFYING, message))
    if result.passed or baseline_expires:
        return observed
    return replace(observed, baked_at=None, refuted=f"its verification failed: {result.message}")


def _crash_loop_message_and_wake_times(
    service: Service, context: Context
) -> tuple[str, tuple[float, ...]]:
    """Return the message for a service's crash loop, and the times at which the message changes.

    Both are empty if the service is not in a crash loop. They serve only the status: if the service
    goes on to fail on a later version, this crash loop does not excuse that version.
    """
    health = context.health_of(service)
    loop = health.loop
    if loop is None:
        return "", ()
    error = describe_task_error(loop.latest.error)
    if loop.latest.exited_with_0:
        error = (
            CLEAN_EXIT_MESSAGE
            if _may_be_a_worker(service, context)
            else clean_exit_message(service)
        )

    is_up = sum(task.running for task in health.history.tasks) >= service.desired_tasks
    if is_up and context.now >= loop.recovered_at:
        until = timestamp(loop.expires_at)
        message = f"its tasks are up again, but count as failing until {until}"
        message += ". They failed repeatedly"
        return f"{message}, and {error}", (loop.expires_at,)
    wake = (loop.recovered_at, loop.expires_at) if is_up else (loop.expires_at,)
    return f"its tasks fail again and again, and {error}", wake


def _may_be_a_worker(service: Service, context: Context) -> bool:
    """Return whether a service whose tasks exit with 0 may be a worker that has no ``kind`` set.

    That is so if it has no new version that could explain the exits, and no task is known to have
    stayed up for long.
    """
    if service.configured_kind or candidate_version_ids(service, context.swarm, context.instance):
        return False
    runs_by_slot = context.swarm.history_of(service).runs_by_slot()
    return all(run.seconds < RECENT_FAILURE_SECONDS for runs in runs_by_slot for run in runs)


def is_bridge_service(service: Service, context: Context) -> bool:
    """Return whether this bridge runs as a task of the service."""
    task = context.swarm.own_task
    return task is not None and task.service_id == service.id


def _does_bridge_task_use_versions(
    service: Service, versions: Collection[str], context: Context
) -> bool:
    task = context.swarm.own_task if is_bridge_service(service, context) else None
    return task is not None and not task.secret_ids.isdisjoint(versions)


def why_bridge_task_cannot_log_in(
    service: Service, versions: Collection[str], context: Context
) -> str:
    """Return a message if the bridge's own task has one of these versions and cannot log in.

    The result is empty unless ``service`` runs this bridge, and Vault refuses its login.
    """
    if not _does_bridge_task_use_versions(service, versions, context):
        return ""
    for document in context.vault.paths.values():
        if not isinstance(document, Unreadable):
            continue
        if document.reason == Reason.LOGIN_REFUSED and document.everywhere:
            return f"the bridge that runs on it cannot log in: {document.message}"
    return ""


# --- the bake and the proof -----------------------------------------------------------------------


@dataclass(frozen=True, order=True, slots=True)
class ProofDeadline:
    """The time at which a service will have proved its new versions, if its tasks stay up.

    ``note`` is the message that the status shows until then.
    """

    at: float = 0.0
    note: str = ""


def short_bake_of(settings: Rollout) -> float:
    """Return for how many seconds of a service's bake its other secrets wait."""
    return min(settings.bake, DEFAULT_BAKE)


def bake_ends_at(
    service: Service, candidates: Collection[str], watch: TaskWatch, context: Context
) -> float:
    """Return when a service's bake ends.

    ``candidates`` has the ids of the versions that are being baked. The bake normally lasts
    ``rollout.bake``. It is shorter if the service has run on these versions before, in rollouts
    that a deploy interrupted: that time is subtracted. The bridge keeps such times only for secrets
    with an alias.
    """
    earlier = 0.0
    if context.memory.trials:
        versions = (context.swarm.version_by_id[version_id] for version_id in candidates)
        earlier = min(
            (time_on_aliased_version(service, v, context).earlier for v in versions), default=0.0
        )
    return watch.since + max(0.0, context.rollout.bake - earlier)


def proof_deadline_of(
    service: Service,
    candidates: Collection[str],
    progress: RolloutProgress,
    watch: TaskWatch,
    context: Context,
) -> ProofDeadline:
    """Return when a service will have proved its new versions, if its tasks stay up.

    ``candidates`` has the ids of those versions. A task must stay up until its health check could
    have failed, and a worker must finish a run. If both apply, the later time counts.
    """
    versions = context.swarm.versions_among(candidates)
    unproven = frozenset(
        v.id for v in versions if not (v.is_rollout_complete or v.has_baked(service.id))
    )
    if not unproven or not service.desired_tasks:
        return ProofDeadline()  # a rollback or a repair brings a proven version
    settings, runs = context.rollout, progress.runs
    up_since = min(watch.up_since.values(), default=watch.since)
    proofs = [ProofDeadline()]

    seconds = seconds_to_find_fault(service, context.swarm.versions_among(unproven))
    if settings.health_proof_outlasts_bake(seconds):
        # No task of a worker may get that old, so its regular runs count as one life.
        began = min(up_since, watch.since) if runs.regular else up_since
        proofs.append(_proof_deadline_for_health_check(service, began))

    shortest = min_seconds_of_normal_run(runs.usual)
    if runs.usual <= settings.timeout and shortest > settings.bake:
        cause = f"it counts as a worker whose runs take {runs.usual:g} s"
        proofs.append(_proof_deadline_for_uptime(min(up_since, watch.since) + shortest, cause))

    if run := run_seconds_needed_for_proof(service, unproven, runs, context):
        starts = (task.state_at for task in progress.starts.tasks if task.running)
        until = max(up_since, min(starts, default=0.0)) + run
        note = "waiting for a run on this version to end"
        if run < inf:
            note += f", at most until {timestamp(until)}"
        note += _long_proof_explanation(service, run, settings.timeout)
        proofs.append(ProofDeadline(until, note))
    return max(proofs)


def _long_proof_explanation(service: Service, run: float, timeout: float) -> str:
    """Return the sentences that say why a proof outlasts ``rollout.timeout``; else empty."""
    if run == inf and service.restart_delay > timeout:
        return f". The next one follows its restart delay of {service.restart_delay:g} s"
    if not timeout < run < inf:
        return ""
    why = f". That outlasts rollout.timeout, since a run has taken {run / 2:.0f} s before"
    if service.configured_kind is None:
        why += ". If its tasks should stay up, give it `kind: server`"
    return why


def _proof_deadline_for_health_check(service: Service, began: float) -> ProofDeadline:
    check = "its health check" if service.unhealthy_after else "a health check in its image"
    cause = f"{check} may need {service.may_be_unhealthy_after:g} s to find a fault"
    return _proof_deadline_for_uptime(began + service.may_be_unhealthy_after, cause)


def _proof_deadline_for_uptime(until: float, cause: str) -> ProofDeadline:
    return ProofDeadline(
        until, f"the bridge watches the service until {timestamp(until)}, since {cause}"
    )
