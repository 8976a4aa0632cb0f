"""Withholds the confirmation of a version that only a guessed worker vouches for (I16).

A server behind ``app | tee`` exits with 0 whenever its password is refused. If v1 is revoked and v2
has a typo, it looks exactly like a worker. With ``guess_workers: false`` that proves nothing.

The rollout still treats the service as a worker, so v2 gets the label ``good``: other services,
aliases and the next credential wait for nobody. But v2 also gets the label ``unconfirmed``. While
it has that, no older version is unused, `wait` does not succeed, and no ``good`` event is recorded.
The label goes once the service has a ``kind`` and works as such, or once its tasks stay up.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from math import inf

from bridge.decide.decision import NOTHING, Decision, one_by_one
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.services.unknown_kind import guessed_runs, steps_to_declare
from bridge.decide.versions.target import Target
from bridge.decide.versions.use import may_crash_on
from bridge.model.advice.step import Steps
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.stored.unconfirmed import Unconfirmed
from bridge.model.swarm.service import LATELY
from bridge.model.versions.labels import UNCONFIRMED


def services_in_doubt(version: SecretVersion, rollouts: Sequence[ServiceRollout]) -> frozenset[str]:
    """Return the names of the services that withhold a version's confirmation."""
    doubtful = (r for r in rollouts if r.context.now < _doubt_ends_at(r, version))
    return frozenset(rollout.service.name for rollout in doubtful)


def _doubt_ends_at(rollout: ServiceRollout, version: SecretVersion) -> float:
    """Return when a service's present tasks will have outlasted its exits; 0 without any doubt."""
    service, context = rollout.service, rollout.context
    if context.rollout.guesses_workers or service.declared is not None or service.is_job:
        return 0.0
    runs = guessed_runs(service, context.swarm, [version.id])
    # Deploys and scaling erase the task history, and the label remembers.
    is_labelled = version.unconfirmed and service.name in version.unconfirmed.services
    if not (runs or is_labelled):
        return 0.0
    longest = max((run.seconds for run in runs), default=0.0)
    outlasted_at = _up_since(rollout, version) + max(LATELY, 2 * longest)
    if is_labelled or not version.good:
        return outlasted_at
    # Old exits stay in the history, and must not bring a settled doubt back with each deploy.
    last_exit = max(run.task.seen for run in runs)
    return min(outlasted_at, last_exit + service.restart_delay + LATELY)


def _up_since(rollout: ServiceRollout, version: SecretVersion) -> float:
    """Return the start of the oldest task that runs a version; infinity without one."""
    running = (task for task in rollout.observed.tasks if task.running and not task.lost)
    return min((task.seen for task in running if version.id in task.secret_ids), default=inf)


def withhold_confirmation(target: Target, rollouts: Sequence[ServiceRollout]) -> Decision:
    """Return the holds and labels for a secret's versions in use. No update waits for them."""
    if not rollouts:
        return NOTHING
    if rollouts[0].context.rollout.guesses_workers and not any(v.unconfirmed for v in target.own):
        return NOTHING
    holds: list[Hold] = []
    wake: list[float] = []
    versions: dict[str, SecretVersion] = {}
    for rollout in rollouts:
        service, binding = rollout.service, rollout.bindings[target.secret.name]
        version = binding.current
        if version is None:
            continue
        # The label precedes the rollout's end, or another secret of the path would free the value.
        versions[version.id] = version
        if binding.swap or version.is_rolling_to(service.id):
            continue  # the rollout says more than a hold
        ends_at = _doubt_ends_at(rollout, version)
        if rollout.context.now >= ends_at:
            continue
        message = (
            f"its tasks exit with 0 on {version.docker_name}. That confirms nothing, since it may"
            " be a worker or a failing server"
        )
        steps = _steps_to_confirm(service.name)
        holds.append(binding.held(Reason.KIND_UNKNOWN, message, steps=steps))
        if ends_at < inf:
            wake.append(ends_at)
    marks = (mark for v in versions.values() for mark in _label_changes(v, rollouts))
    return Decision(chains=one_by_one(*marks), holds=tuple(holds), wake=tuple(wake))


def _steps_to_confirm(service: str) -> Steps:
    """Return the usual steps, with the service's own lines of the configuration."""
    read_log, _, deploy = USUAL_STEPS[Reason.KIND_UNKNOWN]
    as_worker, as_server = steps_to_declare(service)
    return read_log, replace(as_worker, then=True), as_server, deploy


def _label_changes(
    version: SecretVersion, rollouts: Sequence[ServiceRollout]
) -> Iterator[Annotate]:
    names = services_in_doubt(version, rollouts)
    label = version.unconfirmed or Unconfirmed(was_confirmed=bool(version.good))
    if not names <= label.services:
        put = {UNCONFIRMED: replace(label, services=label.services | names).write()}
        yield Annotate.on(version, reason=Reason.KIND_UNKNOWN, why=why_withheld(names), put=put)
    if names or version.unconfirmed is None or not version.good:
        return
    # `kind: server` ends the doubt too, but turns the same exits into failures.
    if all(_works_on(r, version) for r in rollouts if r.service.name in label.services):
        reason = Reason.SUPERSEDED if label.was_confirmed else Reason.CONVERGED
        why = "it is good: every service works on it"
        yield Annotate.on(version, reason=reason, why=why, drop=frozenset({UNCONFIRMED}))


def _works_on(rollout: ServiceRollout, version: SecretVersion) -> bool:
    service, context = rollout.service, rollout.context
    if service.torn or version.id not in service.secret_ids or rollout.status.unhealthy:
        return False
    is_up = service.is_job or not rollout.status.lacks_tasks
    return is_up and not may_crash_on(version, context.swarm, context.now)


def why_withheld(names: frozenset[str]) -> str:
    """Return the log's words for writing the label."""
    return f"it is not confirmed, since tasks of {', '.join(sorted(names))} exit with 0 on it"
