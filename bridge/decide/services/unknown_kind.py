"""Finds the services that may be workers or failing servers: only ``kind`` can say which."""

from __future__ import annotations

from collections.abc import Collection

from bridge.decide.services.worker_guess import is_timer_like
from bridge.decide.services.workers import is_known_or_guessed_worker
from bridge.model.advice.step import Setting, Step, Steps
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.presumed_kind import kind_unknown_until
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS, Service
from bridge.model.swarm.task_history import ExitExpectation, RunWithExitCode0
from bridge.model.swarm.view import SwarmView


def runs_assumed_to_be_worker_runs(
    service: Service, swarm: SwarmView, having: Collection[str] = ()
) -> list[RunWithExitCode0]:
    """Return the exits with 0 that count as normal only because a service may be a worker.

    The service has no ``kind`` in the configuration. If it is really a server, these exits are
    failures.

    Args:
        having: Only tasks that had all of these version ids count.
    """
    history = swarm.history_of(service)
    if (
        service.configured_kind is not None
        or service.runs_to_completion
        or history.expected != ExitExpectation.EXITS
    ):
        return []
    guessed = []
    for slot in history.runs_by_slot():
        runs = [run for run in slot if run.task.secret_ids.issuperset(having)]
        if not is_timer_like(service):
            # A longer run counts as having stayed up.
            runs = [run for run in runs if run.seconds < RECENT_FAILURE_SECONDS]
        # One exit of a server is no loop: somebody may have stopped its container.
        if len(runs) > 1 or (runs and is_known_or_guessed_worker(service, swarm)):
            guessed += runs
    return guessed


def may_need_kind_setting(service: Service, swarm: SwarmView) -> bool:
    """Return whether a service has no ``kind``, and its next rollout may treat it as a worker."""
    if service.configured_kind is not None or service.runs_to_completion:
        return False
    if service.presumed_kind:
        return swarm.as_of < kind_unknown_until(service, swarm, is_leaving=True)
    runs_by_slot = swarm.history_of(service).runs_by_slot()
    if any(sum(run.seconds < RECENT_FAILURE_SECONDS for run in runs) > 1 for runs in runs_by_slot):
        return True
    return any(runs_by_slot) and is_known_or_guessed_worker(service, swarm)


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
