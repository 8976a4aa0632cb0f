"""Builds the page's row for one secret: its state, its details, and whether it needs attention."""

from collections.abc import Container, Iterable, Iterator, Sequence
from dataclasses import dataclass
from urllib.parse import quote

from bridge.decide.status.answer import current_outcome, former_values_of, guesses_behind
from bridge.decide.status.details import alias_summaries, task_counts
from bridge.decide.status.standing import setback_of
from bridge.decide.status.stored_notes import stored_notes_of
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.conditions import Condition, Hold, ServiceCondition
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import NO_ALERT_REASONS, VAULT_UNAVAILABLE, Reason, State
from bridge.model.stored.history import without_quarantines_from_adoption
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import group_by_key
from bridge.model.text.names import abbreviated_list
from bridge.model.text.times import parse_seconds
from bridge.model.versions.documents import Life
from bridge.model.versions.former_value import Answer, FormerValue
from bridge.model.versions.source import InvalidatedBy, Source
from bridge.report.http.probes import needs_operator
from bridge.report.next_step import (
    next_step,
    next_step_for_service,
    step_sentences,
    unconfirmed_users_lines,
)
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
from bridge.report.status.table import unchecked_credential_lines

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


def rows_of(plan: Plan, context: RowContext, in_banner: Container[str]) -> list[Row]:
    """Return the status page's rows: one for each secret, and one for each tree with a problem.

    A tree gets no row if its problem is that Vault is unavailable, since a banner says that.

    Args:
        in_banner: The secrets whose row has no message, because a banner shows their bad write.
    """
    trees = {tree.name for tree in context.desired.trees}
    holds = group_by_key((hold.secret, hold) for hold in plan.holds if needs_operator(hold))
    return [
        _row_of(
            condition,
            holds.get(condition.name, ()),
            context,
            has_banner=condition.name in in_banner,
        )
        for condition in plan.conditions
        if not (condition.name in trees and _is_shown_in_banner(condition, context))
    ]


def _row_of(
    condition: Condition, holds: Sequence[Hold], context: RowContext, *, has_banner: bool
) -> Row:
    """Return the row of one secret, without its details.

    Args:
        holds: Its holds that make the bridge not ready.
    """
    has_banner = has_banner or _is_shown_in_banner(condition, context)
    standing = _page_section_of(condition, context)
    hidden_holds = () if standing == Attention.NEEDS else tuple(holds)
    if hidden_holds:
        standing = Attention.NEEDS
    cause = _cause_to_advise_on(condition, hidden_holds)
    steps = step_sentences(condition, cause=cause) if cause and not has_banner else ()
    is_plainly_current = standing == Attention.CURRENT and not (steps and condition.message)
    setback = _quarantine_note(condition, context)
    newest = condition.version_names[-1:]
    return Row(
        secret=condition,
        standing=standing,
        lease=_lease_lifetime_bar(condition, context),
        quiet=has_banner or is_plainly_current,
        moved=None if setback else _rollout_progress(condition, context),
        services=_services_sorted_worst_first(condition.services),
        to_do=steps[0] if steps else "",
        notes=tuple(_short_notes(condition)),
        hidden_holds=hidden_holds,
        docker_names=tuple(dict.fromkeys(_docker_names(condition, context))),
        setback=setback,
        vault_name=next((name for name in newest if name.number == condition.vault_version), None),
    )


def _cause_to_advise_on(condition: Condition, hidden_holds: Sequence[Hold]) -> Reason | None:
    """Return the reason whose steps the page shows; None during an ordinary rollout."""
    if hidden_holds:
        return hidden_holds[0].reason
    return None if condition.state == State.ROLLING else condition.root_reason


def _docker_names(condition: Condition, context: RowContext) -> Iterator[str]:
    for version in context.versions_of(condition.name):
        yield from (file.name for file in version.available_files.values())
    for alias in context.world.swarm.aliases_of(context.desired.instance, condition.name):
        yield alias.name
    yield from (use.docker_name for use in condition.hand_made)


def _short_notes(condition: Condition) -> Iterator[str]:
    """Yield a few words for each warning and each answer that the opened row has in full."""
    if condition.unconfirmed_users:
        yield "A former user may still have access."
    if condition.unchecked:
        yield "Its credential is unchecked."
    values = former_values_of(condition)
    if untested := _names_with_answer(values, Answer.TEST_FIRST):
        yield f"Untested: test the new value before you revoke {untested}."
    if revocable := _names_with_answer(values, Answer.REVOKE):
        has_caveat = guesses_behind(condition) or any(value.changes.lost for value in values)
        caveat = ", but read the details first" if has_caveat else ""
        yield f"You can revoke {revocable}{caveat}."


def _names_with_answer(values: Sequence[FormerValue], answer: Answer) -> str:
    """Return the former values with an answer. A version stands alone only for all its fields."""
    mixed = {value.version for value in values if value.answer != answer or not value.is_whole}
    names = dict.fromkeys(
        f"{value.field or 'a part'} of {value.version.short}"
        if value.version in mixed
        else value.version.short
        for value in values
        if value.answer == answer
    )
    return abbreviated_list(list(names))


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


def details_of(row: Row, context: RowContext) -> SecretDetails:
    """Return the details of one secret, which are shown when its row is opened."""
    condition = row.secret
    cause = _cause_to_advise_on(condition, row.hidden_holds)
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
        remedy=next_step(condition, cause=cause) if cause else "",
        services=tuple(services),
        rotations=rotations,
        timeline=timeline_of(rotations, context.now),
        leased=any(version.leased for version in versions),
        marks=stored_notes_of(name, versions, context.world.swarm),
        link=vault_ui_url(context.ui_address, condition.source) if condition.source else "",
        aliases=alias_summaries(name, context.world.swarm, context.desired.instance),
        warnings=(
            *unconfirmed_users_lines(name, condition.unconfirmed_users),
            *unchecked_credential_lines([condition]),
        ),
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


def _rollout_progress(condition: Condition, context: RowContext) -> tuple[int, int] | None:
    """Return how many tasks run on Vault's current version, and how many are desired.

    The result is None unless that version is mirrored and on its way: before that, all tasks have
    the newest Docker secret, which is the former version.
    """
    outcome, delivery = current_outcome(condition), condition.delivery
    current = context.world.swarm.version_by_id.get(delivery.current_id)
    if condition.state != State.ROLLING or current is None or delivery.is_issuing:
        return None
    if outcome is None or outcome.state != "rolling":
        return None
    updated = wanted = 0
    for service in condition.services:
        if service.tasks:
            counts = task_counts(service.name, [current], context.world.swarm)
            running = sum(count.running for count in counts if count.version)
            updated += min(running, service.tasks[1])
            wanted += service.tasks[1]
    return (updated, wanted) if wanted else None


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
