"""Checks that a service's bake outlasts a failing health check."""

from __future__ import annotations

from collections.abc import Iterator
from math import ceil

from bridge.model.configuration.desired import DEFAULT_BAKE, Rollout
from bridge.model.reporting.findings import Finding, Level
from bridge.model.swarm.health_check import seconds_until_health_check_fails
from bridge.model.swarm.service import Service
from bridge.model.text.times import duration_text
from bridge.setup.advice import Json, health_check_of


def check_bake(
    service: Service, raw: Json, image: Json | None, rollout: Rollout
) -> Iterator[Finding]:
    """Warn if a value that passes only the first probe would be confirmed.

    Args:
        raw: The service as the engine lists it.
        image: Its image as the engine inspects it; None if that is not known.
    """
    container = raw["Spec"]["TaskTemplate"].get("ContainerSpec") or {}
    check = health_check_of(container, image) or container.get("Healthcheck")
    needed = seconds_until_health_check_fails({**container, "Healthcheck": check})
    bake = max(rollout.bake_and_proof_seconds(service.may_be_unhealthy_after), service.monitor)
    if service.runs_to_completion or needed <= bake:
        return
    if rollout.bake < DEFAULT_BAKE:
        remedy = "raise `rollout.bake`"
        if needed <= service.may_be_unhealthy_after:
            remedy += " or remove it"
    else:
        remedy = "repeat the image's `interval`, `timeout` and `retries` in its `healthcheck`"
    message = (
        f"its health check may need {duration_text(ceil(needed))} to stop a task, and its bake"
        f" takes {duration_text(bake)}: a value that passes only the first probe would be"
        f" confirmed; {remedy}"
    )
    gist = "its bake ends before its health check can stop a task"
    yield Finding(Level.WARNING, service.name, message, gist=gist)
