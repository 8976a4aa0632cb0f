"""The step of a cycle that adds to each secret's condition how far its versions have come."""

from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import repeat

from bridge.decide.context import Context
from bridge.decide.status.answer import refusal_of_current_version
from bridge.decide.status.findings import SecretFindings
from bridge.decide.status.outcome import obstacles
from bridge.decide.status.outcome.complete import complete_version, evidence_of
from bridge.decide.status.outcome.former import Retirement, retirement_before
from bridge.decide.status.outcome.tested import ALL_FIELDS, untested_fields
from bridge.decide.status.outcome.values import with_former_values
from bridge.decide.status.outcome.writes import (
    MAX_RECENT_WRITES,
    Progress,
    outcomes_of_generations,
    outcomes_of_requests,
    outcomes_of_writes,
    write_of,
)
from bridge.decide.status.status_row import StatusRow
from bridge.decide.versions.field_writes import writes_that_kept_value
from bridge.model.content.payload import fields_used
from bridge.model.cycle.actions import Action, Annotate, CreateSecret, MintGeneration, RollService
from bridge.model.cycle.conditions import Condition, Delivery, Obstacle, ServiceCondition
from bridge.model.cycle.rollout import Phase, RolloutStatus
from bridge.model.reasons import Reason, State
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.outcome import RolloutState, Version, VersionOutcome
from bridge.model.versions.source import Source

_TEMPORARY = (Reason.TRIED_ALONE, Reason.SERVICE_BUSY, Reason.TRYING_AGAIN)
_HOLD_NO_UPDATE = (
    Reason.CREDENTIAL_ENDED,
    Reason.RELEASE_ROLLED_BACK,
    Reason.KIND_UNKNOWN,
    Reason.HAND_MADE_IN_USE,
)


@dataclass(frozen=True, kw_only=True)
class Decided:
    """The results of a cycle's earlier steps that bear on the outcomes.

    Attributes:
        rollouts: The status of each service, by name.
        unconfirmed: The ids of the generations whose credential is not known to be valid.
    """

    actions: Sequence[Action]
    rollouts: Mapping[str, RolloutStatus]
    unconfirmed: frozenset[str]

    @cached_property
    def creating(self) -> set[str]:
        """The names of the secrets that get a new version in this cycle."""
        return {a.secret for a in self.actions if isinstance(a, CreateSecret | MintGeneration)}

    @cached_property
    def moving(self) -> set[str]:
        """The names of the secrets for which this cycle updates a service or sets a quarantine."""
        rolls = (action for action in self.actions if isinstance(action, RollService))
        notes = (action for action in self.actions if isinstance(action, Annotate))
        rolled = {swap.secret for roll in rolls for swap in roll.swaps}
        return rolled | {note.secret for note in notes if note.quarantine_count}

    @cached_property
    def acquitted(self) -> set[str]:
        """The ids of the versions whose verdict is withdrawn now, as the service is at fault."""
        notes = (action for action in self.actions if isinstance(action, Annotate))
        return {note.secret_id for note in notes if note.reason == Reason.SERVICE_UNHEALTHY}


def with_delivery(
    condition: Condition,
    row: StatusRow,
    findings: SecretFindings,
    decided: Decided,
    context: Context,
) -> Condition:
    """Return a secret's condition with the outcomes of its versions, and its services' evidence."""
    swarm, source = context.swarm, condition.source
    versions = swarm.versions_of(context.instance, condition.name)
    if source is None or not (row.target or versions):
        return condition  # a tree or a label has asked for the name in vain
    delivery = _delivery_facts(source, versions, row, decided, context)
    condition = replace(condition, delivery=delivery)
    current = swarm.version_by_id.get(delivery.current_id)

    # Find the version that all services have, and the values that it has freed.
    secret, complete = None, None
    if row.target:  # the bridge does not watch the services of a removed entry
        secret = row.target.secret
        complete = complete_version(condition, versions, decided.unconfirmed, context)
    services = tuple(
        replace(s, evidence=evidence_of(s, complete, decided.rollouts.get(s.name), context))
        for s in condition.services
    )
    former = _retirement(condition, complete, versions, context)

    # Say whether the rollout goes on by itself, and what it waits for.
    needed = former.needed if all(service.evidence.is_up for service in services) else ()
    waits_for = list(obstacles.obstacles_of(condition, secret, current, needed, context))
    failed = [version for version in versions if version.failed_service_ids]
    if _is_failure_awaiting_rollback(current, swarm, decided):
        failed = [version for version in failed if version is not current]
        rollout: RolloutState = "in progress"
    else:
        rollout, waits_for = _rollout_state(condition, delivery, waits_for, decided)

    # Give each version its outcome.
    progress = Progress(
        condition=condition,
        rollout=rollout,
        current=current,
        complete=None if _has_service_on_hand_made_secret(condition) else complete,
        failed=failed,
        former=former,
    )
    claimed = tuple(_outcomes(source, versions, row, progress, delivery, context))
    claimed = _with_tests(claimed, complete, condition, context)
    reason = _reason_of_hold(condition, row, decided, is_mirrored=current is not None)
    delivery = replace(
        delivery,
        claimed=claimed,
        rollout=rollout,
        reason=reason,
        is_issuing=_is_issuing(source, reason, is_created=row.name in decided.creating),
        obstacles=tuple(waits_for),
    )
    condition = replace(condition, services=services, delivery=delivery)
    return with_former_values(condition, row.target, findings, context)


def _delivery_facts(
    source: Source,
    versions: Sequence[SecretVersion],
    row: StatusRow,
    decided: Decided,
    context: Context,
) -> Delivery:
    """Return the parts of the result from which the rest follows."""
    swarm, secret = context.swarm, row.target.secret if row.target else None
    rotate_on = secret.lease.rotate_on if secret else None
    document = context.vault.result_for(rotate_on or source)
    seen = _current_write(document)
    ids = tuple(version.id for version in versions)
    is_queued = any(hold.waits and hold.service for hold in row.holds)
    crash_loops = map(obstacles.crash_loop_obstacle, versions, repeat(context))
    return Delivery(
        crash_loop=next(filter(None, crash_loops), None) if secret else None,
        has_planned_step=is_queued or row.name in decided.moving,
        repeats_login=bool(secret and secret.login_precheck),
        holds=tuple(h for h in row.holds_except_routine_waits() if h.reason not in _HOLD_NO_UPDATE),
        rotate_on=rotate_on,
        seen=seen,
        current_id=_current_id(source, versions, row, seen),
        field_of=secret.field_of if secret else versions[0].field_of,
        untouched=_untouched_writes(row, document),
        in_tasks=_ids_among(ids, swarm.secret_ids_of_live_tasks),
        in_specs=_ids_among(ids, swarm.services_by_secret),
        in_use=_ids_among(ids, swarm.used_secret_ids),
        outside_vault=tuple(_ids_outside_vault(source, versions, context)),
    )


def _current_id(
    source: Source, versions: Sequence[SecretVersion], row: StatusRow, seen: Version | None
) -> str:
    if row.target and row.target.current and row.target.secret.field_of:
        seen = Version(row.target.current.version, row.target.current.created)  # it may be older
    return next((v.id for v in versions if source.leased or write_of(v) == seen), "")


def _untouched_writes(row: StatusRow, document: object) -> tuple[int, ...]:
    if row.target is None or row.target.secret.leased or not isinstance(document, KvDocument):
        return ()
    numbers = writes_that_kept_value(row.target.secret, row.target.versions, document)
    return tuple(sorted(numbers.intersection(sorted(document.versions)[-MAX_RECENT_WRITES:])))


def _ids_among(ids: tuple[str, ...], others: Container[str]) -> tuple[str, ...]:
    among = tuple(filter(others.__contains__, ids))
    return ids if among == ids else among  # one tuple serves all, and each secret keeps three


def _current_write(document: object) -> Version | None:
    if not isinstance(document, KvDocument) or document.current not in document.versions:
        return None
    return Version(document.current, document.versions[document.current].created)


def _ids_outside_vault(
    source: Source, versions: Sequence[SecretVersion], context: Context
) -> Iterator[str]:
    """Yield the versions whose number stands for another value in Vault, or for none.

    Such a value was made by hand, is from a former path, or is from before the path was deleted or
    Vault was restored.
    """
    document = context.vault.result_for(source)
    for version in versions:
        identity = version.identity
        if identity.is_hand_made or identity.source != source or version.is_lost_in_restore:
            is_inside = False
        elif source.leased or not isinstance(document, KvDocument):
            is_inside = source.leased or identity.path_created == versions[0].identity.path_created
        elif in_vault := document.versions.get(identity.version):
            is_inside = in_vault.created == identity.created
        else:  # Vault forgets versions beyond `max_versions`, and does not reuse their numbers
            is_same_path = identity.path_created == document.path_created
            is_inside = is_same_path and identity.version <= document.current
        if not is_inside:
            yield version.id


def _retirement(
    condition: Condition,
    complete: SecretVersion | None,
    versions: Sequence[SecretVersion],
    context: Context,
) -> Retirement:
    delivery = condition.delivery
    is_leased = condition.source is not None and condition.source.leased
    current = context.swarm.version_by_id.get(delivery.current_id)
    if complete is None or not (is_leased or write_of(complete) == write_of(current)):
        return Retirement()  # a later write may bring any of them back
    outside, has_hand_made = delivery.outside_vault, bool(condition.hand_made)
    return retirement_before(complete, versions, outside, context, has_hand_made=has_hand_made)


def _has_service_on_hand_made_secret(condition: Condition) -> bool:
    return any(use.services for use in condition.hand_made if use.secret == condition.name)


def _outcomes(
    source: Source,
    versions: Sequence[SecretVersion],
    row: StatusRow,
    progress: Progress,
    delivery: Delivery,
    context: Context,
) -> Iterator[VersionOutcome]:
    path = delivery.rotate_on or source
    document = context.vault.result_for(path)
    if source.leased:
        yield from outcomes_of_generations(source, progress)
    if not isinstance(document, KvDocument):
        return
    if source.leased:
        yield from outcomes_of_requests(path, document, progress)
        return
    in_vault = (v for v in reversed(versions) if v.id not in delivery.outside_vault)
    records = {version.identity.version: version.fields for version in in_vault if version.fields}
    named = fields_used(row.target.secret.content) if row.target else None
    yield from outcomes_of_writes(source, document, progress, records, tuple(sorted(named or ())))


def _with_tests(
    outcomes: Sequence[VersionOutcome],
    complete: SecretVersion | None,
    condition: Condition,
    context: Context,
) -> tuple[VersionOutcome, ...]:
    if complete is None:
        return tuple(outcomes)
    # A later write with the same values replaces nothing, and must not hide an untested field.
    replaced = set(complete.fields.replaced if complete.fields else ())
    replaced.update(*(outcome.fields.replaced for outcome in outcomes if outcome.fields))
    untested = untested_fields(complete, replaced or [ALL_FIELDS], condition, context)
    tested = tuple(sorted(replaced - untested)) if untested else ()
    return tuple(
        replace(o, tested=not untested, tested_fields=tested) if o.has_reached_all_tasks else o
        for o in outcomes
    )


def _rollout_state(
    condition: Condition, delivery: Delivery, waits_for: list[Obstacle], decided: Decided
) -> tuple[RolloutState, list[Obstacle]]:
    """Return whether a rollout goes on by itself, and the obstacles that explain that."""
    parts: list[Condition | ServiceCondition] = [condition, *condition.services]
    is_moving = any(part.state == State.ROLLING or part.reason in _TEMPORARY for part in parts)
    if refusal_of_current_version(delivery):
        return "held", waits_for  # although services may still be rolled to an earlier one
    if is_moving or delivery.has_planned_step or condition.name in decided.creating:
        return "in progress", waits_for
    if _shown_hold(condition) or any(obstacle.holds for obstacle in waits_for):
        return "held", waits_for
    if condition.hand_made:  # nothing else is left to do
        hand_made = obstacles.obstacle_from_hand_made_secrets(condition)
        return "held" if hand_made.holds else "idle", [hand_made]
    return "idle", waits_for


def _is_issuing(source: Source, reason: Reason, *, is_created: bool) -> bool:
    return source.leased and (is_created or reason == Reason.RETIRING)


def _shown_hold(condition: Condition) -> Reason | None:
    """Return the reason in a secret's status if that holds up its rotation."""
    # A release that Swarm rolled back needs attention, but holds up no rotation. A hand-made
    # Docker secret is reported as an obstacle instead, which names its services.
    is_apart = condition.reason in (Reason.RELEASE_ROLLED_BACK, Reason.HAND_MADE_IN_USE)
    if condition.state in (State.HELD, State.DEGRADED) and not is_apart:
        return condition.reason
    reasons = (service.reason for service in condition.services)
    return Reason.SERVICE_UNHEALTHY if Reason.SERVICE_UNHEALTHY in reasons else None


def _reason_of_hold(
    condition: Condition, row: StatusRow, decided: Decided, *, is_mirrored: bool
) -> Reason:
    # The status may show an earlier failure, and not why the current version is not mirrored.
    reasons = [hold.reason for hold in row.holds_except_routine_waits() if not hold.service]
    unmirrored = (
        Reason.NEW_VERSION if row.name in decided.creating else next(reversed(reasons), None)
    )
    shown = _shown_hold(condition)
    first = shown if is_mirrored else None
    return condition.cause or first or unmirrored or shown or condition.reason


def _is_failure_awaiting_rollback(
    failed: SecretVersion | None, swarm: SwarmView, decided: Decided
) -> bool:
    """Return whether a KV version's failure is kept out of its outcome until services roll back.

    Once the failure is reported, ``wait`` advises a return to the former value. That value may have
    been revoked, so a service must first show that it works without the failed version.
    """
    if failed is None or failed.leased or not failed.failed_service_ids:
        return False
    if failed.id in decided.acquitted:
        return True
    if not any(failed.failed_service_ids):  # the verdict names no service
        versions = swarm.versions_of(failed.instance, failed.secret)
        users = (user for v in versions for user in swarm.services_by_secret.get(v.id, ()))
        return any(_is_rolling_back(decided.rollouts.get(user.name)) for user in users)
    services = map(swarm.service_by_id.get, filter(None, failed.failed_service_ids))
    return all(each and _is_rolling_back(decided.rollouts.get(each.name)) for each in services)


def _is_rolling_back(status: RolloutStatus | None) -> bool:
    if status is None:
        return False
    if status.phase == Phase.BAKING:
        return any(change.is_rollback for change in status.changes)
    return status.phase in (Phase.ROLLING_BACK, Phase.UNKNOWN)
