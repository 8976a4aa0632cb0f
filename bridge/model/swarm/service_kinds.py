"""Decides whether each service is a server, a worker or a job, or whether that is unknown.

The kind says what it means if a task exits with 0. A server has then failed, a worker has finished
one run, and a job is done. Say that `report` exits with 0 every minute, both on `db_v1` and after
the rollout of `db_v2`. It may be a timer, or a server that cannot log in, so its exits say nothing
about `db_v2`.

A service without a ``kind``, health check or port counts as a server, exactly as with ``kind:
server``. It is *of unknown kind* only if one of these holds:

1. A slot had two exits with 0 in a row on the former version, each within ten minutes of its start.
   The bridge's own updates do not reset that count. The second exit may be on the new version, if
   no task ran in between. After a rollback, the failure that caused it counts as the first.
2. Its restart delay is ten minutes or more, and a task has exited with 0.
3. It was of unknown kind, and nothing has shown its kind since. A new version changes nothing.

Its exits then neither fail nor confirm a version. It is a server again once a task stays up for ten
minutes, unless case 2 applies. A configured ``kind`` also ends the doubt: see
``decide/rollout/confirmation.py``, which writes the label that records which services are of
unknown kind.
"""

from dataclasses import replace
from itertools import pairwise
from math import inf

from bridge.model.advice.step import Setting, Step, Steps
from bridge.model.configuration.desired import Rollout, ServiceKind
from bridge.model.stored.marks import FAILURE_CAUSES
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS, Service
from bridge.model.swarm.task_history import EXIT_OUTCOMES, Slot, TaskHistory
from bridge.model.swarm.view import SwarmView


def kind_of(service: Service, view: SwarmView, rollout: Rollout) -> ServiceKind:
    """Return a service's kind, which says what it means if one of its tasks exits with 0."""
    if configured := rollout.configured_kind_of(service.name):
        return configured
    if service.is_job:
        return ServiceKind.JOB
    if service.looks_like_server:
        return ServiceKind.SERVER
    if service.completed and not _was_healthy_before_open_rollout(service, view):
        return ServiceKind.JOB  # it may be a finished migration, which an update would run again
    is_unknown = kind_unknown_until(service, view) > 0
    if not rollout.guesses_workers:
        return ServiceKind.UNKNOWN if is_unknown else ServiceKind.SERVER
    # A guessed worker gets no label `unconfirmed`, so only its latest rollout recalls its exits.
    record = view.latest_rollout_record(service)
    return ServiceKind.WORKER if is_unknown or (record and record.run) else ServiceKind.SERVER


def _was_healthy_before_open_rollout(service: Service, view: SwarmView) -> bool:
    record = view.latest_rollout_record(service)
    if record is None or record.done or record.is_rollback or record.untried or record.unhealthy:
        return False
    return not any(task.failed for task in view.tasks_by_service.get(service.id, ()))


def with_service_kinds(view: SwarmView, rollout: Rollout) -> SwarmView:
    """Return the view with ``counts_as``, ``configured_kind`` and ``scales_to_zero`` filled in."""
    services = tuple(_service_with_kind(service, rollout, view) for service in view.services)
    return view if services == view.services else replace(view, services=services)


def _service_with_kind(service: Service, rollout: Rollout, view: SwarmView) -> Service:
    kind = kind_of(service, view, rollout)
    if configured := rollout.configured_kind_of(service.name):
        service = replace(service, configured_kind=configured, counts_as=kind)
    elif kind != ServiceKind.JOB and service.completed:
        service = replace(service, counts_as=kind, completed=False)
    elif kind != service.counts_as:
        service = replace(service, counts_as=kind)
    if configured == ServiceKind.SERVER:
        service = replace(service, runs_once=False, may_complete=False, completed=False)
    if not service.is_job:
        return service

    if any(task.was_unhealthy for task in view.tasks_by_service.get(service.id, ())):
        service = replace(service, looks_like_server=True)  # its image has the health check
    return replace(service, scales_to_zero=_may_scale_finished_job_to_zero(service, rollout))


def _may_scale_finished_job_to_zero(job: Service, rollout: Rollout) -> bool:
    if job.always_restarts or not job.is_scalable:
        return False
    own_setting = rollout.scale_to_zero_override(job.name)
    if own_setting is not None:
        return own_setting  # the user knows what starts it
    return (
        rollout.scales_finished_jobs and job.is_scaled_up_for_each_run and not job.may_be_a_server
    )


# --- services of unknown kind ---------------------------------------------------------------------


def has_no_sign_of_its_kind(service: Service) -> bool:
    """Return whether a service has no ``kind``, health check or port, and seems to be no job."""
    return not (service.configured_kind or service.runs_to_completion or service.looks_like_server)


def kind_unknown_until(service: Service, swarm: SwarmView, *, is_leaving: bool = False) -> float:
    """Return the time from which a service of unknown kind will count as a server.

    That time applies if its tasks stay up until then. The result is 0 if the service counts as a
    server now, and infinite if no such time is known yet.

    Args:
        is_leaving: Whether a rollout is about to replace the service's present version.
    """
    tasks = swarm.tasks_by_service.get(service.id, ())
    has_exited = any(task.exited_with_0 for task in tasks)
    was_unknown = service.counts_as == ServiceKind.WORKER or _was_kind_unknown(service, swarm)
    if not (has_exited or was_unknown):
        return 0.0
    if service.restart_delay >= RECENT_FAILURE_SECONDS:
        return inf

    exited_at, is_usual = _repeated_exits(service, swarm, is_leaving)
    if not (was_unknown or (exited_at and is_usual)):
        return 0.0

    running = (t for t in tasks if t.running and not t.lost and service.secret_ids <= t.secret_ids)
    up_since = min((task.state_at for task in running), default=inf)
    # An old task may live on open connections, so another slot's exits restart the ten minutes.
    return max(up_since, exited_at) + RECENT_FAILURE_SECONDS


def _repeated_exits(service: Service, swarm: SwarmView, is_leaving: bool) -> tuple[float, bool]:
    """Return when tasks last exited with 0 repeatedly, and whether that may be usual for them."""
    history = TaskHistory.of(service, swarm.tasks_by_service.get(service.id, ()))
    # A rollout and its rollback push the exit before them out of Swarm's task history. Until the
    # next rollout, one exit must still count as a failure, so that the verdict is withdrawn.
    is_next_try = is_leaving and _is_rolled_back_from_failure(service, swarm)
    is_continued = is_next_try or _has_rollout_only_repeated_an_exit(history, swarm)
    needed = 1 if is_continued else 2
    exited_at = max(
        (_last_repeated_exit_at(slot, service, needed) for slot in history.slots), default=0.0
    )
    is_usual = is_continued or _are_exits_normal_behaviour(service, swarm, is_leaving)
    return exited_at, is_usual


def _has_rollout_only_repeated_an_exit(history: TaskHistory, swarm: SwarmView) -> bool:
    """Return whether the open rollout found a service between two runs, and started another.

    The last task before the rollout and its first task have then both exited with 0, each within
    ten minutes. So does a new loop that had run only once.
    """
    service = history.service
    record = swarm.latest_rollout_record(service)
    if record is None or record.done or record.is_rollback or not record.unhealthy:
        return False
    for slot in history.slots:
        runs = slot.runs(service.restart_delay)
        short = {run.task.id for run in runs if run.seconds < RECENT_FAILURE_SECONDS}
        for before, after in pairwise(slot.tasks_with_outcome(EXIT_OUTCOMES)):
            spans_update = bool(after.secret_ids - before.secret_ids)
            if spans_update and {before.id, after.id} <= short:
                return True
    return False


def _is_rolled_back_from_failure(service: Service, swarm: SwarmView) -> bool:
    """Return whether a service has left a version that failed, and has not stayed up since."""
    for in_spec in swarm.versions_among(service.secret_ids):
        for version in swarm.versions_of(in_spec.instance, in_spec.secret):
            if version.order <= in_spec.order:
                break  # the newest come first
            mark = version.quarantine_for(service.id)
            if mark and mark.by in FAILURE_CAUSES and not mark.is_final:
                return True
    return False


def _last_repeated_exit_at(slot: Slot, service: Service, needed: int) -> float:
    """Return when a slot's tasks last exited with 0 repeatedly, each within ten minutes.

    That takes two exits in a row, or ``needed`` for the slot's latest exits. Only tasks with the
    service's present secrets count. The result is 0 if that never happened, or if a task has lasted
    for ten minutes since.
    """
    runs = {run.task.id: run.seconds for run in slot.runs(service.restart_delay)}
    exited_at, latest_exit_at, in_a_row = 0.0, 0.0, 0
    for position, task in enumerate(slot.tasks):
        successors = slot.tasks[position + 1 :]
        ended_at = successors[0].created if successors else task.state_at
        life = runs.get(task.id, ended_at - task.created - service.restart_delay)
        if life >= RECENT_FAILURE_SECONDS:
            exited_at, in_a_row = 0.0, 0
        elif task.id in runs and service.secret_ids <= task.secret_ids:
            in_a_row += 1
            latest_exit_at = task.state_at
            if in_a_row > 1:
                exited_at = task.state_at
        elif slot.outcomes[position] in EXIT_OUTCOMES:
            in_a_row = 0
    return latest_exit_at if in_a_row >= needed else exited_at


def _are_exits_normal_behaviour(service: Service, swarm: SwarmView, is_leaving: bool) -> bool:
    """Return whether a service's exits with 0 are its usual behaviour, and not due to a secret.

    The result is False if a new, wrong value may cause the exits. There are two such cases:

    - A version in the service's spec is quarantined or being rolled out.
    - The service was a server at its latest rollout. This case is ignored if the next rollout is
      about to begin (``is_leaving``).
    """
    for version in swarm.versions_among(service.secret_ids):
        if version.is_quarantined_for(service.id) or version.is_rolling_forward_to(service.id):
            return False
    record = swarm.latest_rollout_record(service)
    was_rolled_as_a_server = record is not None and not record.run
    return is_leaving or not was_rolled_as_a_server


def _was_kind_unknown(service: Service, swarm: SwarmView) -> bool:
    """Return whether the versions' labels record that a service was of unknown kind.

    The task history is not enough, since deploys and scaling erase it.
    """
    record = swarm.latest_rollout_record(service)
    if record and record.run and not record.is_done_and_cannot_reopen:
        return True  # it was of unknown kind when this rollout began
    in_spec = swarm.versions_among(service.secret_ids)
    return any(has_yet_to_confirm_version(service, version, swarm) for version in in_spec)


def has_yet_to_confirm_version(service: Service, version: SecretVersion, swarm: SwarmView) -> bool:
    """Return whether a service of unknown kind has yet to show that it works on a version.

    That is so if the version's label ``unconfirmed`` names the service.

    The labels of earlier versions count too, and are searched from the newest to the oldest. The
    search stops at a version that is good, or whose rollout to the service has finished.
    """
    versions = swarm.versions_of(version.instance, version.secret)
    for older in (each for each in versions if each.order <= version.order):
        if older.awaits_confirmation_from(service.name):
            return True
        own = older.records.get(service.id)
        if older.is_rollout_complete or (own and own.is_done_and_cannot_reopen and not own.skipped):
            break  # a doubt would have been labelled on this version by now
    return False


# --- what follows from an unknown kind ------------------------------------------------------------


def is_kind_unknown_at_next_rollout(service: Service, swarm: SwarmView, now: float) -> bool:
    """Return whether a rollout that begins now would take the service's exits with 0 for usual."""
    if not has_no_sign_of_its_kind(service):
        return False
    return now < kind_unknown_until(service, swarm, is_leaving=True)


def may_need_kind_setting(service: Service, swarm: SwarmView) -> bool:
    """Return whether a service has no ``kind``, and its tasks keep exiting with 0."""
    if service.configured_kind is not None or service.runs_to_completion:
        return False
    if not service.looks_like_server:
        return is_kind_unknown_at_next_rollout(service, swarm, swarm.as_of)
    # One exit is no loop: somebody may have stopped its container.
    return any(len(runs) > 1 for runs in swarm.history_of(service).runs_by_slot())


def must_wait_until_version_is_confirmed(version: SecretVersion, swarm: SwarmView) -> bool:
    """Return whether `vault-bridge wait` must keep waiting because a version is not confirmed.

    The version's label ``unconfirmed`` names the services of unknown kind that have yet to show
    that they work on it. While the version has that label, `wait` keeps waiting, unless all of the
    following are true:

    - The version is proved.
    - The secret has no older version.
    - No service that the label names still uses the version.
    """
    if version.unconfirmed is None:
        return False
    users = swarm.services_by_secret.get(version.id, ())
    if not version.is_proved or any(version.awaits_confirmation_from(user.name) for user in users):
        return True
    versions = swarm.versions_of(version.instance, version.secret)
    return any(other.order < version.order for other in versions)


def steps_to_declare_kind(name: str) -> Steps:
    """Return the advice to declare a service as a worker or a server in the configuration."""
    # In a secret's `services`, the entry would also mount the file against a deploy.
    return (
        Step(
            "add this line below `rollout.services` in the bridge's configuration file",
            Setting(name, "{kind: worker}"),
            when="the service's log shows that its runs succeed",
        ),
        Step("add this one", Setting(name, "{kind: server}"), when="its tasks should stay up"),
    )
