"""Preflight checks of a configuration against its servers, with remedies. Changes nothing."""

from collections.abc import Iterator
from contextlib import closing, suppress

from bridge.apply.version_reader import version_reader
from bridge.check.contents import check_templates_fit_credentials, check_templates_read_fields
from bridge.check.credentials import (
    check_credentials,
    check_rights_for_credentials_without_entry,
    check_windows,
)
from bridge.check.logins_and_probes import check_prechecks
from bridge.check.memory import check_memory
from bridge.check.outputs import (
    check_access_to_requests_in_vault,
    check_audit,
    check_http,
    check_notification_urls,
    check_status_can_be_written_to_vault,
)
from bridge.check.swarm import check_swarm
from bridge.check.vault import check_vault
from bridge.errors import BridgeError
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.settings import Settings
from bridge.model.cycle.world import World
from bridge.model.reporting.findings import Finding, Level
from bridge.observe.swarm.read import read_swarm_view
from bridge.report.terminal.rows import counted
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault


def check(
    desired: Desired,
    settings: Settings,
    now: float,
    *,
    values: bool = False,
    memory_limit: float | None = None,
) -> Iterator[Finding]:
    """Check the servers against the configuration, yielding findings as they arise.

    Args:
        values: Also read and check each current value once; none is shown.
        memory_limit: The MiB that a bridge may use; None if there is no limit.
    """
    yield Finding(Level.OK, "configuration", counted(len(desired.secrets), "secret"))
    if settings.http:
        yield from check_http(settings.http)
    yield from check_notification_urls(settings.notify)
    yield from check_templates_read_fields(desired)
    with (
        closing(Vault.for_command(settings.vault)) as vault,
        closing(Swarm(settings.docker)) as swarm,
    ):
        readers = swarm if values else None
        vault_view = yield from check_vault(vault, desired, settings, now, readers=readers)
        world = None
        if vault_view is not None:
            view = None
            with suppress(BridgeError):  # the check of the swarm reports that
                view = read_swarm_view(swarm, desired.instance, now)
                world = World(vault_view, view)
            yield from check_templates_fit_credentials(vault, view, desired)
            yield from check_credentials(vault, vault_view, view, desired, now)
            yield from check_windows(vault, vault_view, desired, now)
            if view:
                yield from check_rights_for_credentials_without_entry(
                    vault, view, desired, settings.vault
                )
            if world and memory_limit:
                yield from check_memory(vault, world, desired, memory_limit, values=values)
        yield from check_prechecks(desired, world, version_reader(vault), now)
        yield from check_status_can_be_written_to_vault(vault, desired, settings.vault)
        yield from check_access_to_requests_in_vault(vault, desired.instance, settings.vault)
        yield from check_audit(vault, settings)
        yield from check_swarm(swarm, vault, desired, settings, now, vault_view)
