"""Looks up the outcomes and the former values in a secret's condition.

A cycle stores the evidence of each service apart from that of the secret, and they are joined
here. So one of a thousand services can lose a task without all being decided again. Whether
``precheck`` runs is also known only after the cycle's decision.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import dropwhile

from bridge.model.cycle.conditions import Condition, Delivery, Hold, Obstacle
from bridge.model.reasons import Reason, State
from bridge.model.versions.former_value import Answer, Doubt, FormerValue
from bridge.model.versions.outcome import FieldChanges, VersionOutcome, unfinished_state
from bridge.model.versions.tried import TryResult
from bridge.model.versions.version_name import VersionName


def outcomes_of(condition: Condition) -> tuple[VersionOutcome, ...]:
    """Return the outcome of each version of a secret. An earlier one without any is superseded."""
    delivery = condition.delivery
    are_all_up = all(service.evidence.is_up for service in condition.services)
    is_watched = delivery.repeats_login and not condition.unchecked
    outcomes = []
    for outcome in delivery.claimed:
        if not outcome.has_reached_all_tasks:
            outcomes.append(outcome)
        elif are_all_up:
            outcomes.append(replace(outcome, tested=True) if is_watched else outcome)
        elif outcome.state != "kept":
            outcomes.append(
                VersionOutcome(
                    path=outcome.path,
                    version=outcome.version,
                    created=outcome.created,
                    state=unfinished_state(delivery.rollout),
                    fields=outcome.fields,
                )
            )
    return tuple(outcomes)


def current_outcome(condition: Condition) -> VersionOutcome | None:
    """Return the outcome of Vault's current version, or of the newest generation, if any."""
    # The outcomes of the writes to `rotate_on` come last, and have numbers of their own.
    return next((o for o in outcomes_of(condition) if o.version == condition.vault_version), None)


def guesses_behind(condition: Condition) -> list[Obstacle]:
    """Return a warning for each service whose success rests on the guess that it is a worker."""
    return [service.evidence.guess for service in condition.services if service.evidence.guess]


def refusal_of_current_version(delivery: Delivery) -> Hold | None:
    """Return the hold that keeps Vault's current version from being mirrored, for its content."""
    refusals = (Reason.PRECHECK_FAILED, Reason.CONTENT_DAMAGED)
    holds = (hold for hold in delivery.holds if hold.reason in refusals and not hold.service)
    return None if delivery.current_id else next(holds, None)


def former_values_of(condition: Condition) -> list[FormerValue]:
    """Return a secret's former values, each with its answer: first the unused, then the needed."""
    values = list(condition.delivery.former)
    if not all(service.evidence.is_up for service in condition.services):
        values = _with_latest_write_unconfirmed(values, condition)
    outcome = current_outcome(condition)
    if outcome and outcome.is_finished:
        return [*values, *_shared_values(outcome, condition)]
    if outcome is None and condition.state == State.SYNCED:
        return values
    if condition.leases or condition.has_lost_credential or (outcome and not outcome.fields):
        return values  # the bridge revokes these itself
    return [*values, *(FormerValue(version=n, doubt=Doubt.IN_USE) for n in _needed(condition))]


def former_values_that_still_work(condition: Condition) -> list[FormerValue]:
    """Return the values that may be revoked, and that a precheck's server still accepts."""
    if not any(value.tried for value in condition.delivery.former):
        return []
    values = former_values_of(condition)
    return [v for v in values if v.proof and v.proof.result == TryResult.STILL_WORKS]


def _with_latest_write_unconfirmed(
    values: Iterable[FormerValue], condition: Condition
) -> list[FormerValue]:
    """Earlier rotations keep their answers."""
    latest = max(condition.versions, default=0)
    open_writes = {o.version for o in condition.delivery.claimed if o.version >= latest}
    return [
        replace(value, doubt=Doubt.UNCONFIRMED) if value.write in open_writes else value
        for value in values
        if value.is_marked or value.write not in open_writes
    ]


def are_all_answers_revoke(condition: Condition) -> bool | None:
    """Return whether all unused values may be revoked; None until the rotation is finished."""
    outcome = current_outcome(condition)
    if not (outcome and outcome.is_finished):
        return None
    unused = (value for value in former_values_of(condition) if value.is_marked)
    return outcome.tested and all(value.answer == Answer.REVOKE for value in unused)


def _shared_values(outcome: VersionOutcome, condition: Condition) -> Iterator[FormerValue]:
    changes = outcome.fields or FieldChanges()
    earlier = (number for number in condition.versions if number < outcome.version)
    version = condition.name_of(outcome.former_version or max(earlier, default=outcome.version - 1))
    for field in changes.moved:
        yield FormerValue(
            version=version, field=field, write=outcome.version, doubt=Doubt.SHARED, changes=changes
        )


def _needed(condition: Condition) -> list[VersionName]:
    if not condition.services:
        return []
    newest = condition.vault_version or max(condition.versions, default=None)
    kept = condition.version_names or map(VersionName, condition.versions)
    former = [name for name in kept if name.number not in (newest, *condition.unused)]
    in_use = {condition.running_version, *(service.version for service in condition.services)}
    # Once all services have the newest version, any former one may be their rollback target.
    return list(dropwhile(lambda name: name.number not in in_use, former)) or former
