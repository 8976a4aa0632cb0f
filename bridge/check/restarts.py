"""Lists in advance the services that a rotation would hold, since a restart may harm them."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from bridge.decide.services.restart_harm import (
    Harm,
    describe_harms,
    services_harmed_by_rotation,
    steps_against_harms,
)
from bridge.model.advice.sentences import format_steps
from bridge.model.configuration.desired import Desired
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level
from bridge.model.swarm.view import SwarmView


def check_for_harmful_restarts(
    desired: Desired, view: SwarmView, adopted: Mapping[str, Collection[str]] | None = None
) -> Iterator[Finding]:
    """Warn of each such service, and end with the lines that declare their restarts safe.

    The findings have no ``gist``, so that `deploy` prints them whole.

    Args:
        adopted: For each secret, the ids of the Docker secrets that `adopt` is about to take over.
    """
    harms_by_service: dict[str, set[Harm]] = {}
    secrets_by_service: dict[str, list[str]] = {}
    for secret in desired.secrets:
        ids = (adopted or {}).get(secret.name, ())
        for service, harms in services_harmed_by_rotation(secret, desired, view, ids):
            harms_by_service.setdefault(service.name, set()).update(harms)
            secrets_by_service.setdefault(service.name, []).append(secret.name)

    to_paste = []
    for name, secrets in sorted(secrets_by_service.items()):
        harms = [harm for harm in Harm if harm in harms_by_service[name]]
        risks = view.service_by_name[name].restart_risks
        # Lines are pasted without much thought, so they never name a database or Vault.
        if not (risks.seems_database or risks.seems_vault):
            to_paste.append(name)
        remedy = format_steps(steps_against_harms(harms)[:1])
        message = (
            f"{Reason.RESTART_UNSAFE}: a rotation of {', '.join(secrets)} will hold it, since"
            f" {describe_harms(name, harms)}. Otherwise {remedy}"
        )
        yield Finding(Level.WARNING, name, message)
    if to_paste:
        lines = "".join(f"\n      {name}: {{restart: safe}}" for name in to_paste)
        message = (
            "paste this below `rollout:`, and keep only the services whose files two tasks can"
            f" share:\n    services:{lines}"
        )
        yield Finding(Level.WARNING, "rollout.services", message)
