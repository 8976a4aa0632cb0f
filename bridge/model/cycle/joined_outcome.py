"""Joins the outcomes that one write has in several secrets, and judges the values that it replaces.

Several secrets in several swarms may each read some of a path's fields. A cycle calls these rules
with the outcomes of its own instance, and ``wait`` with those of all.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import replace

from bridge.model.content.fields import maps_and_lists_among, parents_of
from bridge.model.versions.former_value import Doubt
from bridge.model.versions.outcome import FieldChanges, OutcomeState, VersionOutcome

_WORST_FIRST: tuple[OutcomeState, ...] = (
    "failed",
    "held",
    "rolling",
    "kept",
    "retirement held",
    "retiring",
    "done",
    "unchanged",
    "first",
)


def objection_to(outcomes: Sequence[VersionOutcome], named: Collection[str] = ()) -> Doubt | None:
    """Return why a finished write confirms no rotation, even if its values are tested.

    Args:
        named: The fields that its author says it has replaced. If there are none, it must have
            replaced some value for certain, and have added no field.
    """
    changes = changes_of_write(outcomes)
    named = with_changed_leaves(named, [changes])
    if any(name in named or not named for name in changes.moved):
        return Doubt.SHARED
    if not named.issubset(changes.replaced):
        return Doubt.NOT_REPLACED
    if changes.unread:
        return Doubt.UNREAD
    return None if named else _doubt_about_intent(outcomes, changes)


def _doubt_about_intent(outcomes: Sequence[VersionOutcome], changes: FieldChanges) -> Doubt | None:
    if FieldChanges() in (outcome.fields for outcome in outcomes if outcome.state == "done"):
        return Doubt.UNRECORDED
    if changes.not_compared:
        return Doubt.NOT_COMPARED
    if changes.replaced or any(o.fields is None and o.state != "unchanged" for o in outcomes):
        return Doubt.ADDED if changes.added else None  # it has replaced a value, or a credential
    if not changes.unchanged and all(outcome.state == "first" for outcome in outcomes):
        return Doubt.FIRST
    return Doubt.NOT_REPLACED


def doubt_about(field: str, outcomes: Sequence[VersionOutcome]) -> Doubt | None:
    """Return why the value that a write has replaced in a field must not be revoked yet."""
    if not all(outcome.is_finished for outcome in outcomes):
        return Doubt.UNCONFIRMED
    named = [field] if field else []
    doubt = objection_to(outcomes, named)
    doubt = doubt or _doubt_about_intent(outcomes, changes_of_write(outcomes))
    return doubt or (None if is_tested(outcomes, named) else Doubt.UNTESTED)


def is_tested(outcomes: Sequence[VersionOutcome], only: Collection[str] = ()) -> bool:
    """Return whether each new value that replaces one is tested, in every secret that has it.

    Args:
        only: The fields in question; empty for all, and for the credentials that Vault issues.
    """
    replaced = set(changes_of_write(outcomes, only).replaced)
    results = []
    for outcome in outcomes:
        if outcome.fields and (own := replaced.intersection(outcome.fields.replaced)):
            results.append(outcome.tested or own.issubset(outcome.tested_fields))
        elif outcome.fields is None and outcome.state == "done" and not only:
            results.append(outcome.tested)
    return bool(outcomes) and all(results or (outcome.tested for outcome in outcomes))


def joined_outcome(outcomes: Sequence[VersionOutcome]) -> VersionOutcome:
    """Return the worst of a write's outcomes, with the changes and the freed values of all."""
    worst = min(outcomes, key=lambda outcome: _WORST_FIRST.index(outcome.state))
    alike = [outcome for outcome in outcomes if outcome.state == worst.state]
    changes, tested = changes_of_write(outcomes), is_tested(outcomes)
    return replace(
        worst,
        fields=changes,
        tested=tested,
        tested_fields=tuple(f for f in changes.replaced if not tested and is_tested(outcomes, [f])),
        former_version=max(outcome.former_version or 0 for outcome in alike) or None,
        freed=tuple(value for outcome in alike for value in outcome.freed),
    )


def changes_of_write(
    outcomes: Iterable[VersionOutcome], only: Collection[str] = ()
) -> FieldChanges:
    """Return the changes that a write made in any of the secrets.

    Args:
        only: The fields that the user asks about; empty for all.
    """
    each = [outcome.fields for outcome in outcomes if outcome.fields]
    only = with_changed_leaves(only, each)

    def in_any(group: Callable[[FieldChanges], Iterable[str]]) -> set[str]:
        return {name for changes in each for name in group(changes) if name in only or not only}

    # What one secret knows outranks what another could not compare.
    moved = in_any(lambda changes: changes.moved)
    compared = in_any(lambda changes: set(changes.replaced).difference(changes.not_compared))
    unchanged = in_any(lambda changes: changes.unchanged) - compared - moved
    not_compared = in_any(lambda changes: changes.not_compared) - compared - moved - unchanged
    replaced = (compared | not_compared) - moved
    return FieldChanges.of(
        replaced=replaced,
        # A field that a secret has read before is no misspelling. It is back after a `put`.
        added=in_any(lambda changes: changes.added) - replaced - unchanged - moved,
        removed=in_any(lambda changes: changes.removed),
        unchanged=unchanged,
        not_compared=not_compared,
        maybe_added=in_any(lambda changes: changes.maybe_added) & not_compared,
        moved=moved,
        places={place for changes in each for place in changes.places if place.field in moved},
        unread={name for c in each if replaced.intersection(c.replaced) for name in c.unread},
        lost={name for c in each if replaced.intersection(c.replaced) for name in c.lost},
    )


def with_changed_leaves(names: Collection[str], each: Sequence[FieldChanges]) -> set[str]:
    """Return the fields that a user names; nested JSON stands for its new and changed leaves."""
    changed = {leaf for c in each for leaf in (*c.replaced, *c.moved, *c.added)}
    nested = maps_and_lists_among(names, changed.union(*(c.unchanged for c in each)))
    leaves = {leaf for leaf in changed if not nested.isdisjoint(parents_of(leaf))}
    return leaves.union(set(names) - maps_and_lists_among(nested, leaves))
