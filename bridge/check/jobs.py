"""Reports how services whose tasks exit by design affect a rotation: jobs and workers."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from bridge.decide.rollout.situations.jobs import advice_for_held_job
from bridge.model.advice.sentences import format_steps
from bridge.model.configuration.desired import Desired, DesiredSecret, Rollout
from bridge.model.reporting.findings import Finding, Level
from bridge.model.swarm.service import Service
from bridge.model.swarm.service_kinds import may_need_kind_setting, steps_to_declare_kind
from bridge.model.swarm.task_history import TaskHistory
from bridge.model.swarm.view import SwarmView


def check_jobs(desired: Desired, view: SwarmView) -> Iterator[Finding]:
    """Report each job once.

    Args:
        desired: With the services that only refer to a version among the listed ones.
    """
    listed = {mapping.service for secret in desired.secrets for mapping in secret.services}
    by_alias = {name: secret for secret in desired.secrets for _, name in secret.aliases}
    for service in sorted(view.services, key=lambda service: service.name):
        names = (reference.secret_name for reference in service.references)
        aliases = {name: by_alias[name] for name in names if name in by_alias}
        if service.scales_to_zero and service.name in listed:
            yield Finding(Level.NOTE, service.name, _describe_when_job_runs_again(service))
        elif service.is_job_never_updated and aliases:
            message = _job_holds_alias_switch_message(service, aliases)
            gist = "it holds the switch of an alias, so a deploy brings a former value back"
            yield Finding(Level.WARNING, service.name, message, gist=gist)


def check_for_unknown_service_kind(
    service: Service, view: SwarmView, rollout: Rollout
) -> Iterator[Finding]:
    """Report a service that may be a worker or a failing server."""
    if not may_need_kind_setting(service, view):
        return
    consequence = "It gets each version, but confirms none while they do"
    if service.looks_like_server:
        consequence = "It has a health check or a port, so each exit counts as a failure"
    elif rollout.guesses_workers:
        consequence = (
            "With `rollout.guess_workers: true` it counts as a worker, so a failing server may"
            " confirm a wrong value"
        )
    steps = format_steps(steps_to_declare_kind(service.name))
    gist = "it has no `kind`, and its tasks exit with 0"
    yield Finding(Level.WARNING, service.name, f"{gist}. {consequence}. To do: {steps}", gist=gist)


def check_worker(history: TaskHistory, raw: Mapping[str, Any]) -> Iterator[Finding]:
    """Report how a rollout affects a worker's runs; ``raw`` is its service as listed."""
    service = history.service
    message = (
        "a rotation stops its present run, and starts another at once: a run must be safe to"
        " interrupt and to repeat, or `rollout.windows` must avoid it"
    )
    yield Finding(Level.NOTE, service.name, message)
    if (raw["Spec"].get("UpdateConfig") or {}).get("FailureAction") != "rollback":
        return
    runs = [run for runs in history.runs_by_slot() for run in runs]
    if any(run.seconds <= service.monitor for run in runs):
        message = (
            f"its tasks exit with 0 within `update_config.monitor` ({service.monitor:g} s), so"
            " Swarm rolls back every rollout, and no rotation ends: use"
            " `update_config: {failure_action: pause}`"
        )
        gist = "Swarm rolls back every rollout, since its tasks exit with 0 too soon"
        yield Finding(Level.WARNING, service.name, message, gist=gist)


def _describe_when_job_runs_again(service: Service) -> str:
    message = "once it has finished, a rotation updates it and scales it to 0 (`on_finished_job`)"
    if service.started_by_cronjob and service.is_scaled_up_for_each_run:
        return f"{message}: swarm-cronjob runs it again when it is due"
    if not service.is_scaled_up_for_each_run:
        return f"{message}: it runs again when its count is raised, or by `--force`"
    if service.replicated_job:
        return f"{message}: the next deploy runs it again, as every deploy does"
    return f"{message}, which removes its tasks and their logs: the next deploy runs it again"


def _job_holds_alias_switch_message(service: Service, aliases: dict[str, DesiredSecret]) -> str:
    message = (
        f"it names the alias {', '.join(aliases)} and holds its switch, so after a rotation each"
        " deploy brings the former value back"
    )
    if any(secret.leased or secret.content.lease for secret in aliases.values()):
        message += ", even an expired credential"
    return f"{message}; {advice_for_held_job(service)}"
