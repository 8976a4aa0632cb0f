"""Notices that the operator's files were edited and not deployed, and shows the difference.

Every command of the launcher asks, so this validates nothing: an unfinished edit must not stop it.
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from difflib import unified_diff
from pathlib import Path
from typing import Any

from bridge.config.one_file import to_yaml
from bridge.config.yaml_file import parse_yaml_text
from bridge.errors import ConfigError
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.configuration.hand_made_names import match_hand_made_name
from bridge.model.versions.labels import PREFIX
from bridge.runtime.text_files import read_bytes
from bridge.sidecar.deployment import (
    CONFIG_PATH_IN_TASK,
    DeployOrigin,
    config_content,
    digest_of_file_contents,
    stale_copy_warning,
)
from bridge.sidecar.engine import OperatorEngine
from bridge.sidecar.launcher import Launcher


def describe_undeployed_edit(
    engine: OperatorEngine, launcher: Launcher, config: Path
) -> str | None:
    """Return what differs between the files and the running stack, with the next step."""
    if not os.access(config, os.R_OK):
        return None  # a remote manager has no copy of the folder
    service = engine.services(launcher.stack).get(launcher.service)
    if service is None:
        return f"the stack {launcher.stack} is not deployed; `vault-bridge deploy` starts it"
    deployed = DeployOrigin.of(service)
    if _is_config_edited(config, engine.config(service, CONFIG_PATH_IN_TASK)):
        difference = f"the running bridge has another configuration than {config}"
    elif deployed and _is_stack_file_edited(launcher.stack_file, deployed):
        difference = f"the running bridge has another stack file than {launcher.stack_file}"
    else:
        return None
    edited = DeployOrigin("other than the deployed files", launcher.host_and_folder)
    if deployed and edited.would_undo_deployed_edit(deployed, launcher.read_deployed_digest()):
        return stale_copy_warning(deployed)
    return f"{difference}. `vault-bridge deploy` applies it"


def has_hand_made_secret_named_like_entry(
    engine: OperatorEngine, entries: Iterable[DesiredSecret]
) -> bool:
    """Return whether a Docker secret that no bridge manages is named after one of the entries."""
    entries = tuple(entries)
    for name, secret in engine.secrets().items():
        is_managed = any(label.startswith(PREFIX) for label in secret["Spec"].get("Labels") or ())
        if not is_managed and any(match_hand_made_name(entry, name) for entry in entries):
            return True
    return False


def _is_config_edited(config: Path, deployed_content: bytes | None) -> bool:
    if deployed_content is None:
        return False
    try:
        return config_content(str(config)) != deployed_content
    except ConfigError:
        return True  # the deployed one is valid


def _is_stack_file_edited(stack_file: Path, deployed: DeployOrigin) -> bool:
    if deployed.stack_file is None:
        return False  # an earlier release deployed it
    try:
        return digest_of_file_contents(read_bytes(stack_file)) != deployed.stack_file
    except OSError:
        return False


def text_diff(name: str, old: str, new: str) -> list[str]:
    """Return the lines of a unified diff."""
    names = f"{name} before", f"{name} after"
    return list(unified_diff(old.splitlines(), new.splitlines(), *names, n=1, lineterm=""))


def configuration_diff(old: str, new: str) -> list[str]:
    """Return the diff of two configurations, as written or by their keys, whichever is shorter.

    A file with ``include`` is deployed as generated text, which has no comments and another layout.
    """
    name = "configuration"
    as_written = text_diff(name, old, new)
    try:
        texts = [
            to_yaml(_with_keys_sorted(parse_yaml_text(name, text).data)) for text in (old, new)
        ]
    except ConfigError:
        return as_written  # a stack that was deployed by hand may have any text
    return min(as_written, text_diff(name, *texts), key=len)


def _with_keys_sorted(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _with_keys_sorted(value[key]) for key in sorted(value, key=str)}
    if isinstance(value, list):
        return [_with_keys_sorted(item) for item in value]
    return value
