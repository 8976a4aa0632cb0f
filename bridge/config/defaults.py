"""Applies the ``defaults`` section, and normalizes empty sections.

Both happen before validation, so every rule sees a secret in its final form.
"""

from __future__ import annotations

from typing import Any

from pydantic import ValidationError

from bridge.config.secrets import Lease
from bridge.keys.base import Model
from bridge.keys.values import Digits, Mode
from bridge.sources import kinds
from bridge.sources.validation import as_mapping


class DefaultFile(Model):
    """Owner and mode of files that do not set their own."""

    uid: Digits | None = None
    """Owner, as digits in quotes."""
    gid: Digits | None = None
    """Group, as digits in quotes."""
    mode: Mode | None = None
    """Octal permission bits with their leading zero."""


class Defaults(Model):
    """Defaults for all secrets; a secret's own keys override them one by one."""

    service: DefaultFile | None = None
    """Owner and mode for the files of all listed services. Without it, existing files keep theirs.
    """
    lease: Lease | None = None
    """`lease` of all secrets from `database`, `static`, `leased` and `pki`."""
    alias: bool = False
    """`alias` of all secrets and trees."""


def apply_defaults(data: dict[str, Any]) -> None:
    """Apply ``defaults`` in place, and treat sections without content as absent or empty.

    Invalid defaults are not applied, so that the error is reported once and not at each secret.
    """
    _drop_empty_sections(data)
    defaults = data.get("defaults", {})
    try:
        Defaults.model_validate(defaults)
    except ValidationError:
        return
    file, lease = defaults.get("service") or {}, defaults.get("lease") or {}
    for secret in as_mapping(data.get("secrets")).values():
        if not isinstance(secret, dict):
            continue
        if file and isinstance(secret.get("services"), dict):
            services = secret["services"]
            secret["services"] = {
                name: _merge_defaults(file, files) for name, files in services.items()
            }
        leased = any(kind.source_type.leased and secret.get(kind.key) for kind in kinds.KINDS)
        if lease and leased:
            secret["lease"] = _merge_defaults(lease, secret.get("lease") or {})


def _merge_defaults(defaults: dict[str, Any], own: Any) -> Any:
    """Return a mapping, or each mapping of a list, with its absent keys taken from the defaults."""
    if isinstance(own, list):
        return [_merge_defaults(defaults, entry) for entry in own]
    return {**defaults, **own} if isinstance(own, dict) else own


def _drop_empty_sections(data: dict[str, Any]) -> None:
    """Treat a section without content, such as a bare ``poll:``, as absent, as Compose does."""
    for key in [key for key, value in data.items() if value is None]:
        del data[key]
    for secret in as_mapping(data.get("secrets")).values():
        services = as_mapping(secret).get("services")
        if isinstance(services, dict):
            services.update({name: {} for name, file in services.items() if file is None})
            for files in services.values():
                if isinstance(files, list):
                    files[:] = [{} if file is None else file for file in files]
