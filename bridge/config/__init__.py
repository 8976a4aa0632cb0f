"""Reads and validates the configuration, and converts it to the model's frozen values."""

from bridge.config.editor_schema import json_schema
from bridge.config.load import (
    Configuration,
    SwarmOnlyConfig,
    load,
    load_instance_and_docker_settings,
)

__all__ = [
    "Configuration",
    "SwarmOnlyConfig",
    "SwarmPart",
    "json_schema",
    "load",
    "load_instance_and_docker_settings",
    "load_swarm",
]


# Former names, which are released.
load_swarm = load_instance_and_docker_settings
SwarmPart = SwarmOnlyConfig
