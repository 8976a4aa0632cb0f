"""Builds the page's row for one secret: its state, its details, and whether it needs attention."""

from collections.abc import Container, Iterable
from dataclasses import dataclass
from urllib.parse import quote

from bridge.decide.status.details import alias_summaries, task_counts
from bridge.decide.status.standing import setback_of
from bridge.decide.status.stored_notes import stored_notes_of
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.conditions import Condition, ServiceCondition
from bridge.model.cycle.world import World
from bridge.model.reasons import NO_ALERT_REASONS, VAULT_UNAVAILABLE, State
from bridge.model.stored.history import without_quarantines_from_adoption
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_seconds
from bridge.model.versions.documents import Life
from bridge.model.versions.source import InvalidatedBy, Source
from bridge.report.next_step import next_step, next_step_for_service
from bridge.report.page.rotations import rotations_of, timeline_of
from bridge.report.page.view import (
    Attention,
    LifetimeBar,
    Row,
    SecretDetails,
    ServiceDetails,
    service_symbol,
)
from bridge.report.revocation import revocation_lines

_LOW_LEASE_SHARE = 0.2
"""Remaining share of a lease below which it is marked as low. Renewal is due long before."""


@dataclass(frozen=True, kw_only=True, slots=True)
class RowContext:
    """The configuration and the observed state from which the page's rows are built.

    Attributes:
        vault_away: Whether Vault as a whole cannot be used.
        ui_address: Address of Vault's own user interface; empty for no links.
    """

    desired: Desired
    world: World
    now: float
    vault_away: bool
    ui_address: str

    def versions_of(self, name: str) -> tuple[SecretVersion, ...]:
        """Return the mirrored versions of one secret, newest first."""
        return self.world.swarm.versions_of(self.desired.instance, name)


def rows_of(
    conditions: Iterable[Condition], context: RowContext, in_banner: Container[str]
) -> list[Row]:
    """Return the status page's rows: one for each secret, and one for each tree with a problem.

    A tree gets no row if its problem is that Vault is unavailable, since a banner says that.

    Args:
        in_banner: The secrets whose row has no message, because a banner shows their bad write.
    """
    trees = {tree.name for tree in context.desired.trees}
    return [
        _row_of(condition, context, is_quiet=condition.name in in_banner)
        for condition in conditions
        if not (condition.name in trees and _is_shown_in_banner(condition, context))
    ]


def _row_of(condition: Condition, context: RowContext, *, is_quiet: bool) -> Row:
    """Return the row of one secret, without its details."""
    standing = _page_section_of(condition, context)
    newest = condition.version_names[-1:]
    return Row(
        secret=condition,
        standing=standing,
        lease=_lease_lifetime_bar(condition, context),
        quiet=is_quiet or standing == Attention.CURRENT or _is_shown_in_banner(condition, context),
        moved=_rollout_progress(condition) if condition.state == State.ROLLING else None,
        services=_services_sorted_worst_first(condition.services),
        setback=_quarantine_note(condition, context),
        vault_name=next((name for name in newest if name.number == condition.vault_version), None),
    )


def _quarantine_note(condition: Condition, context: RowContext) -> str:
    """Return a note such as "v2 failed, rolled back" if Vault's current version is set aside."""
    if condition.state == State.SYNCED:
        return ""
    swarm = context.world.swarm
    newest = next(
        iter(without_quarantines_from_adoption(context.versions_of(condition.name))), None
    )
    setback = newest and setback_of(newest, swarm)
    if not (newest and setback) or condition.vault_version not in (None, newest.identity.version):
        return ""
    text = f"{newest.name.short} {setback.cause}"
    if newest.id in condition.delivery.in_tasks:
        return f"{text}, still in use"
    return f"{text}, rolled back" if setback.is_rolled_back else text


def details_of(condition: Condition, context: RowContext) -> SecretDetails:
    """Return the details of one secret, which are shown when its row is opened."""
    name, versions = condition.name, context.versions_of(condition.name)
    rotations = rotations_of(versions, context.world.vault.paths, condition.delivery.in_tasks)
    services = []
    for reported in _services_sorted_worst_first(condition.services):
        is_healthy = reported.state in {State.SYNCED, State.ROLLING}
        services.append(
            ServiceDetails(
                condition=reported,
                tasks=task_counts(reported.name, versions, context.world.swarm),
                remedy="" if is_healthy else next_step_for_service(condition, reported),
            )
        )
    return SecretDetails(
        remedy="" if condition.state == State.ROLLING else next_step(condition),
        services=tuple(services),
        rotations=rotations,
        timeline=timeline_of(rotations, context.now),
        leased=any(version.leased for version in versions),
        marks=stored_notes_of(name, versions, context.world.swarm),
        link=vault_ui_url(context.ui_address, condition.source) if condition.source else "",
        aliases=alias_summaries(name, context.world.swarm, context.desired.instance),
        revocation=tuple(revocation_lines([condition])),
    )


def _page_section_of(condition: Condition, context: RowContext) -> Attention:
    if condition.failing_services:
        return Attention.NEEDS
    if condition.state == State.ROLLING:
        return Attention.MOVES
    if condition.state == State.SYNCED:
        return Attention.NEEDS if condition.overdue else Attention.CURRENT
    waits = condition.reason in NO_ALERT_REASONS or _is_shown_in_banner(condition, context)
    return Attention.WAITS if waits and condition.state == State.HELD else Attention.NEEDS


def _is_shown_in_banner(condition: Condition, context: RowContext) -> bool:
    """Return whether a secret's reason is an outage of Vault that the page's banner shows."""
    return context.vault_away and condition.reason in VAULT_UNAVAILABLE


# --- services -------------------------------------------------------------------------------------


def _services_sorted_worst_first(
    services: Iterable[ServiceCondition],
) -> tuple[ServiceCondition, ...]:
    return tuple(sorted(services, key=lambda service: service_symbol(service).rank))


def _rollout_progress(condition: Condition) -> tuple[int, int] | None:
    """Return how many tasks run on the newest version, and how many are desired."""
    newest = max(condition.versions, default=None)
    wanted = sum(service.tasks[1] for service in condition.services if service.tasks)
    updated = sum(s.tasks[0] for s in condition.services if s.tasks and s.version == newest)
    return (min(updated, wanted), wanted) if wanted and newest is not None else None


# --- credentials ----------------------------------------------------------------------------------


def _lease_lifetime_bar(condition: Condition, context: RowContext) -> LifetimeBar | None:
    """Return the bar that shows how long the credential in use stays valid without a renewal.

    For a lease, the full bar is the duration that the last renewal granted. For the password of a
    static role, it is the time between two rotations. The result is None if no expiry is known.
    """
    lease = condition.running_lease
    if lease is None or lease.lease_expires_at is None:
        return None
    versions = context.versions_of(condition.name)
    version = next((v for v in versions if v.identity.version == lease.version), None)
    view = context.world.vault.generations.get(version.id) if version else None
    duration = 0.0
    if lease.static and version:
        duration = lease.lease_expires_at - parse_seconds(
            version.identity.created, lease.lease_expires_at
        )
    elif view and isinstance(view.lease, Life):
        duration = view.lease.granted
    left = (
        max(0.0, min(1.0, (lease.lease_expires_at - context.now) / duration))
        if duration > 0
        else None
    )
    # Only leases are renewed; other credentials run down by design.
    low = (
        lease.invalidated_by == InvalidatedBy.LEASE and left is not None and left < _LOW_LEASE_SHARE
    )
    return LifetimeBar(left, low)


def vault_ui_url(address: str, source: Source) -> str:
    """Return the URL of a KV path or role in Vault's UI.

    The result is empty if ``address`` is empty, or if the UI has no page for this type of source.

    The URLs are those of OpenBao and of Vault before 1.15; newer versions redirect them.

    Args:
        address: ``vault.ui_address``, as in ``https://vault.example.net``; empty for no links.
    """
    ui_path, query = source.ui_page
    if not address or not ui_path:
        return ""
    mount, path = quote(source.mount, safe=""), quote(ui_path, safe="/")
    parameters = [query] if query else []
    parameters += [f"namespace={quote(source.namespace, safe='')}"] if source.namespace else []
    tail = "?" + "&".join(parameters) if parameters else ""
    return f"{address.rstrip('/')}/ui/vault/secrets/{mount}/{path}{tail}"
