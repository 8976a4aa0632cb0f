"""Reads the configuration for a command that needs only the swarm, as in a deploy pipeline."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import replace

from bridge.config.include import read_with_includes
from bridge.config.load import Configuration, configuration_of, vault_variables_for_configuration
from bridge.config.yaml_file import YamlDocument
from bridge.sources.validation import as_mapping

_NO_VAULT = {
    "address": "https://vault.invalid",
    "auth": {"method": "token", "token_file": os.devnull},
    "custody": {},
}
"""Placeholders for the ``vault`` keys that the schema requires."""

_KEYS_THAT_SELECT_SOURCES = ("namespace", "status", "requests")
"""The keys of ``vault`` that decide which sources and trees are meant."""


def load_without_vault(file: str | None, environ: Mapping[str, str]) -> Configuration:
    """Read a configuration whose ``vault`` may be absent; ``settings.vault`` is a placeholder.

    Args:
        file: None if there is no file, so that only the environment names the engine.

    Raises:
        ConfigError: The configuration is invalid.
    """
    source = YamlDocument(file="the environment") if file is None else read_with_includes(file)
    given = as_mapping(source.data.get("vault"))
    namespace = vault_variables_for_configuration(source.data, environ).variable_for("namespace")
    source.data["vault"] = _NO_VAULT | {
        key: given[key] for key in _KEYS_THAT_SELECT_SOURCES if key in given
    }
    # A pipeline may have these variables for a Vault of its own.
    relevant = {
        name: value for name, value in environ.items() if not name.startswith(("VAULT_", "BAO_"))
    }
    if namespace:
        relevant["VAULT_NAMESPACE"] = environ[namespace]
    configuration = configuration_of(source, relevant)
    if configuration.desired.secrets or configuration.desired.trees:
        return configuration
    return replace(configuration, warnings=())  # a file without secrets is intended here
