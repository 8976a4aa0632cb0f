"""Checks that the bridge can read the requests in Vault, and cannot write them."""

from __future__ import annotations

from collections.abc import Iterator

from bridge.check.causes import NO_VAULT
from bridge.errors import Exit, VaultError, VaultRefused
from bridge.model.configuration.settings import VaultSettings
from bridge.model.reporting.findings import Finding, Level, missing_rules_suffix
from bridge.observe.vault.requests import PERIOD, read_kv_version_metadata
from bridge.report.vault_status.requests import request_reader_rules
from bridge.servers.vault import Vault
from bridge.sources.kv.source import KvPath

_KEY = "vault.requests"
_WRITING = frozenset(("create", "update", "patch", "root"))


def check_access_to_requests_in_vault(
    vault: Vault, instance: str, settings: VaultSettings
) -> Iterator[Finding]:
    """Report missing and excess capabilities for the requests, and a mount that is not KV v2."""
    if settings.requests is None:
        return
    path = KvPath(settings.namespace, settings.requests.mount, settings.requests.path(instance))
    _, data_rule = rules = request_reader_rules(instance, settings)
    try:
        granted = vault.capabilities([rule.path for rule in rules])
    except VaultError as error:
        yield Finding(Level.WARNING, _KEY, f"not checked: {error.message}", cause=NO_VAULT)
        return
    missing = [rule for rule in rules if not rule.is_granted_by(granted[rule.path])]
    for rule in missing:
        message = f"the bridge's token may not read {rule.path}" + missing_rules_suffix(rule)
        yield Finding(Level.ERROR, _KEY, message, Exit.HELD)
    if missing:
        return
    try:
        read_kv_version_metadata(vault, path)
    except VaultError as error:
        code = Exit.HELD if isinstance(error, VaultRefused) else error.exit_code
        yield Finding(Level.ERROR, _KEY, str(error), code)
        return
    message = f"{path} is read every {PERIOD:g}s; `vault-bridge policy --requester` is for writers"
    yield Finding(Level.OK, _KEY, message)
    if _WRITING.intersection(granted[data_rule.path]):
        message = f"the bridge's own token may write requests: leave it `read` on {data_rule.path}"
        yield Finding(Level.WARNING, _KEY, message)
    if settings.status is None:
        message = "requesters without access to Docker see no answer: set `vault.status` too"
        yield Finding(Level.WARNING, _KEY, message)
