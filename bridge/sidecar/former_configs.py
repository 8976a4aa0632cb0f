"""Removes the Docker configs of earlier deploys: each edit needs a new one."""

from __future__ import annotations

import re
from collections.abc import Iterable

from bridge.model.swarm.service import STACK_LABEL
from bridge.sidecar.deployment import config_and_secret_name_prefix
from bridge.sidecar.engine import OperatorEngine


def ids_of_configs_created_by_deploy(engine: OperatorEngine, stack: str) -> list[str]:
    """Return the ids of the Docker configs that `deploy` has created for a stack."""
    own_name = re.compile(
        re.escape(config_and_secret_name_prefix(stack)) + "(bridge|proxy|status)_[0-9a-f]{12}"
    )
    configs = engine.api.configs(filters={"label": f"{STACK_LABEL}={stack}"})
    return [config["ID"] for config in configs if own_name.fullmatch(config["Spec"]["Name"])]


def remove_unused_configs(engine: OperatorEngine, config_ids: Iterable[str]) -> None:
    """Remove those of the Docker configs that no service has, or could be rolled back to."""
    unused = set(config_ids)
    for service in engine.api.services():
        # The engine itself protects only the configs of a present spec.
        for spec in filter(None, (service["Spec"], service.get("PreviousSpec"))):
            container = spec["TaskTemplate"].get("ContainerSpec") or {}
            unused -= {reference["ConfigID"] for reference in container.get("Configs") or ()}
    for config_id in sorted(unused):
        engine.remove_config(config_id)
