"""Reads and validates the configuration, and converts it to the model's frozen values."""

from bridge.config.editor_schema import json_schema
from bridge.config.load import (
    Configuration,
    load,
    load_instance_and_docker_settings,
)

__all__ = [
    "Configuration",
    "json_schema",
    "load",
    "load_instance_and_docker_settings",
]
