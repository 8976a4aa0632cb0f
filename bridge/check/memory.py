"""Checks that a configuration fits into the memory that the stack gives a bridge."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from math import ceil

from bridge.decide.inputs.resolve import resolve_trees_and_labels
from bridge.errors import VaultError, VaultRefused
from bridge.model.configuration.desired import MAX_FILES, Desired, DesiredSecret
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level
from bridge.report.terminal.rows import counted
from bridge.servers.vault import Vault

STACK_LIMIT = 256
"""The MiB that the stack of ``init`` allows a bridge."""

_AT_START, _FOR_SECRET, _FOR_DOCKER_SECRET = 90.0, 6.5 / 1024, 7.0 / 1024
"""MiB of a leader at its peak; ``docs/reference/sizing.md`` has the measurements."""

_USUAL_FIELDS = 10
_LATEST = 0
"""The number by which Vault reads the current version."""


def check_memory(
    vault: Vault, world: World, desired: Desired, limit: float, *, values: bool
) -> Iterator[Finding]:
    """Report it if a bridge may outgrow ``limit`` MiB, once each secret has all its versions.

    The guard needs far less, since it keeps nothing for a secret.

    Args:
        values: Whether values may be read, to count the fields of ``files: all``.
    """
    secrets = resolve_trees_and_labels(desired, world).desired.secrets
    paths = [secret for secret in secrets if secret.content.every_field]
    others = [secret for secret in secrets if not secret.content.every_field]
    versions = desired.retain.versions
    docker_secrets = sum(versions * len(s.names) + len(s.aliases) for s in others)
    without_fields = _AT_START + len(others) * _FOR_SECRET + docker_secrets * _FOR_DOCKER_SECRET
    for_field = _FOR_SECRET + (versions + 1) * _FOR_DOCKER_SECRET  # as if it had an alias
    if without_fields + len(paths) * MAX_FILES * for_field <= limit:
        return

    counts = list(_field_counts(vault, paths, values=values))
    uncounted = len(paths) - len(counts)
    fields = sum(counts) + uncounted * _USUAL_FIELDS
    needed = without_fields + fields * for_field
    if needed <= limit and not uncounted:
        return
    message = (
        f"with {len(others) + fields:,} secrets of {counted(versions, 'version')} each, a bridge"
        f" needs about {needed:.0f} MiB, and the stack allows it {limit:.0f}."
    )
    if uncounted:
        message += (
            f" That assumes {_USUAL_FIELDS} fields for each of {counted(uncounted, 'path')} with"
            " `files: all`: `check --values` counts them."
        )
    if needed > limit:
        raised = 64 * ceil(1.25 * needed / 64)
        message += (
            f" Set `memory: {raised}M` in the `limits` of the service `bridge` in the stack file,"
            " or give each team its own `instance`. See docs/reference/sizing.md"
        )
    yield Finding(Level.WARNING if needed > limit else Level.NOTE, "configuration", message)


def _field_counts(vault: Vault, secrets: Sequence[DesiredSecret], *, values: bool) -> Iterator[int]:
    """Yield the number of fields of each path that shows them, until Vault denies one or fails."""
    with suppress(VaultError):  # other checks report that
        for secret in secrets:
            try:
                if values:
                    yield len(vault.kv.read_version(secret.source, _LATEST)["data"])
                elif (names := vault.kv.subkeys(secret.source, _LATEST)) is not None:
                    yield len(names)
            except VaultRefused as error:
                if error.reason == Reason.PERMISSION_DENIED:
                    return  # each further denial would go into the audit log
                yield 0  # it is deleted
