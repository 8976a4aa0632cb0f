"""Preflight checks of a configuration against its servers, with remedies. Changes nothing."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

from bridge.check.credentials import check_credentials
from bridge.check.kept_rights import check_kept_rights
from bridge.check.logins_and_probes import check_databases, check_drivers
from bridge.check.outputs import check_audit, check_http, check_receivers, check_status
from bridge.check.requests import check_requests
from bridge.check.swarm import check_swarm
from bridge.check.vault import check_vault
from bridge.check.windows import check_windows
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.settings import Settings
from bridge.model.reporting.findings import Finding, Level
from bridge.report.terminal.rows import counted
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault

__all__ = ["Finding", "Level", "check"]


def check(
    desired: Desired, settings: Settings, now: float, *, values: bool = False
) -> Iterator[Finding]:
    """Check the servers against the configuration, yielding findings as they arise.

    Args:
        values: Also read and check each current value once; none is shown.
    """
    yield Finding(Level.OK, "configuration", counted(len(desired.secrets), "secret"))
    if settings.http:
        yield from check_http(settings.http)
    yield from check_receivers(settings.notify)
    yield from check_drivers(desired)
    yield from check_databases(desired)
    with (
        closing(Vault.for_command(settings.vault)) as vault,
        closing(Swarm(settings.docker)) as swarm,
    ):
        readers = swarm if values else None
        vault_view = yield from check_vault(vault, desired, settings, now, readers=readers)
        if vault_view is not None:
            yield from check_credentials(vault, vault_view, swarm, desired, now)
            yield from check_windows(vault, vault_view, desired, now)
            yield from check_kept_rights(vault, swarm, desired, settings.vault, now)
        yield from check_status(vault, desired, settings.vault)
        yield from check_requests(vault, desired.instance, settings.vault)
        yield from check_audit(vault, settings)
        yield from check_swarm(swarm, desired, settings, now, vault_view)
