"""Whether the bridge can write its status to Vault. Nothing is written."""

from __future__ import annotations

from collections.abc import Iterator

from bridge.errors import Exit, VaultError
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.settings import VaultSettings
from bridge.model.reporting.findings import Finding, Level, to_grant
from bridge.report.vault_status.rules import bridge_rules
from bridge.servers.vault import Vault
from bridge.servers.vault.documents import mount_of

_KEY = "vault.status"


def check_status(vault: Vault, desired: Desired, settings: VaultSettings) -> Iterator[Finding]:
    """Report missing capabilities, and a mount that is no KV v2 engine."""
    status, rules = settings.status, bridge_rules(desired, settings)
    if status is None:
        return
    folder = f"{status.mount}/{status.prefix}/{desired.instance}/"
    try:
        granted = {p: set(c) for p, c in vault.capabilities([r.path for r in rules]).items()}
        mounted = mount_of(vault.session, folder)
    except VaultError as error:
        yield Finding(Level.WARNING, _KEY, f"not checked: {error.message}")
        return
    problems = [
        f"the bridge's token lacks capabilities on {rule.path}{to_grant(rule)}"
        for rule in rules
        if "root" not in granted[rule.path] and not granted[rule.path] >= set(rule.capabilities)
    ]
    if not problems and mounted != (status.mount, "kv2"):
        problems = [f"no KV v2 engine is mounted at {status.mount}/: correct `{_KEY}.mount`"]
    yield from (Finding(Level.ERROR, _KEY, problem, Exit.HELD) for problem in problems)
    if not problems:
        yield Finding(Level.OK, _KEY, f"the bridge may write its status to {folder}")
