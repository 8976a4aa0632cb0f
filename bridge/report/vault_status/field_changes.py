"""Says what one write did to the fields of a path, and whether that confirms a rotation.

Several secrets in several swarms may each read some of the path's fields. The user has made one
write, so ``wait`` joins their outcomes into one answer.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence

from bridge import encode
from bridge.model.content.fields import maps_and_lists_among, parents_of
from bridge.model.text.names import abbreviated_list
from bridge.model.versions.outcome import FieldChanges, Version, VersionOutcome
from bridge.report.vault_status.documents import SecretStatus

_NOT_COMPARED = "not compared with the former version, which the bridge could not read"


def unfinished_bystanders[K](
    path: str, write: Version, statuses: Mapping[K, SecretStatus | None]
) -> dict[K, bool]:
    """Return the secrets that a write has left alone, and that are busy with another write.

    There are none unless it has changed some secret, since the same typo may be written twice.

    Returns:
        For each, whether that other write is an earlier one.
    """
    untouched = {
        key: status.outcome_of(path, write)
        for key, status in statuses.items()
        if status and status.source == path and write.version in status.untouched
    }
    if len(untouched) == len(statuses):
        return {}
    unfinished = (key for key, o in untouched.items() if not (o and o.is_finished))
    return {key: untouched[key] is not None for key in unfinished}


def changes_of_write(
    outcomes: Iterable[VersionOutcome], only: Collection[str] = ()
) -> FieldChanges:
    """Return the changes that a write made in any of the secrets.

    Args:
        only: The fields that the user asks about; empty for all.
    """
    each = [outcome.fields for outcome in outcomes if outcome.fields]
    only = _with_changed_leaves(only, each)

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
    )


def _with_changed_leaves(names: Collection[str], each: Sequence[FieldChanges]) -> set[str]:
    """Return the fields that a user names; nested JSON stands for its new and changed leaves."""
    changed = {leaf for c in each for leaf in (*c.replaced, *c.moved, *c.added)}
    nested = maps_and_lists_among(names, changed.union(*(c.unchanged for c in each)))
    leaves = {leaf for leaf in changed if not nested.isdisjoint(parents_of(leaf))}
    return leaves.union(set(names) - maps_and_lists_among(nested, leaves))


def steps_if_no_rotation(
    outcomes: Sequence[VersionOutcome], changes: FieldChanges, required: Collection[str]
) -> list[str]:
    """Return what to do about a write that all tasks have; empty if it confirms a rotation.

    Args:
        changes: The changes in all fields.
        required: The fields that the write must have replaced. If there are none, it must have
            replaced some value and added no field.
    """
    required = _with_changed_leaves(required, [changes])
    if moved := [name for name in changes.moved if name in required or not required]:
        places = _places(moved, changes)
        return [
            f"revoke no value of {join_with_and(moved)}, which is still in {places}",
            "once no service needs that value, replace it there too, and wait again",
            *([] if required else _steps_to_ask_by_field(changes, "for the other fields")),
        ]
    if missing := sorted(set(required).difference(changes.replaced)):
        step = f"revoke no value of {join_with_and(missing)}, which this write has not replaced"
        return [step, *_steps_to_replace_a_value(changes)]
    return [] if required else _steps_if_no_sure_rotation(outcomes, changes)


def _steps_if_no_sure_rotation(
    outcomes: Sequence[VersionOutcome], changes: FieldChanges
) -> list[str]:
    """Return what to do unless the write has replaced some value, and added no field."""
    if FieldChanges() in (outcome.fields for outcome in outcomes if outcome.state == "done"):
        return ["revoke only what you know that you replaced: the bridge has not recorded that"]
    if changes.maybe_added:
        return [
            "check the spelling of your fields: the bridge does not know the former version's",
            "if nothing is misspelt, wait again with `--field` for each field that you replaced",
        ]
    if changes.replaced or any(o.fields is None and o.state != "unchanged" for o in outcomes):
        return _steps_for_added_fields(changes)  # it has replaced a value, or a credential
    if not changes.unchanged and all(outcome.state == "first" for outcome in outcomes):
        return [
            "revoke nothing: no secret had a value from this path before",
            "if you meant to replace a value, check the spelling of the path",
        ]
    steps = _steps_for_added_fields(changes) or _steps_to_replace_a_value(changes)
    return ["revoke nothing: the write has replaced no value", *steps]


def _steps_for_added_fields(changes: FieldChanges) -> list[str]:
    if not changes.added:
        return []
    steps = [f"check the spelling of {join_with_and(changes.added)}"]
    steps += _steps_to_replace_a_value(changes)
    return steps + _steps_to_ask_by_field(changes, "if nothing is misspelt")


def _steps_to_ask_by_field(changes: FieldChanges, condition: str) -> list[str]:
    flags = encode.shell(*(word for name in changes.replaced for word in ("--field", name)))
    return [f"{condition}, wait again with `{flags}`"] if changes.replaced else []


def _steps_to_replace_a_value(changes: FieldChanges) -> list[str]:
    read = " or ".join(f"`{name}`" for name in (*changes.replaced, *changes.unchanged))
    how = " (for a leaf of nested JSON, write JSON)" if "." in read else ""
    return [f"to replace a value, patch the field {read}{how}, and wait again"] if read else []


def sentences_on_fields(changes: FieldChanges, revocation: str = "") -> list[str]:
    """Return sentences such as "A was replaced" and "B and C are unchanged".

    Args:
        revocation: The sentence on the former values, which follows those on the replaced fields.
    """
    not_compared = changes.not_compared
    compared = [name for name in changes.replaced if name not in not_compared]
    sentences = (
        _sentence(compared, "was replaced", "were replaced"),
        _sentence(
            not_compared,
            f"was {_NOT_COMPARED}, and only counts as replaced",
            f"were {_NOT_COMPARED}, and only count as replaced",
        ),
        revocation,
        f"But {unread_versions_text(changes)}." if revocation and changes.unread else "",
        *(
            f"{encode.line(name)} has changed, but its former value is still in"
            f" {_places([name], changes)}."
            for name in changes.moved
        ),
        _sentence(changes.added, "was added", "were added"),
        _sentence(changes.removed, "was removed", "were removed"),
        _sentence(changes.unchanged, "is unchanged", "are unchanged"),
    )
    return list(filter(None, sentences))


def _places(names: Collection[str], changes: FieldChanges) -> str:
    texts = sorted({place.text for place in changes.places if place.field in names})
    return join_with_and(texts) if texts else "another field"


def shared_values_text(changes: FieldChanges) -> str:
    """Return the clause that says where the former values of the moved fields are."""
    names = changes.moved
    return f"the former value of {abbreviated_list(names)} is still in {_places(names, changes)}"


def unread_versions_text(changes: FieldChanges) -> str:
    """Return the clause that the former values may be in use through another secret."""
    return (
        f"the bridge could not read {abbreviated_list(changes.unread)}, so first see yourself that"
        " no other secret has the former value"
    )


def _sentence(names: Sequence[str], singular: str, plural: str) -> str:
    return f"{join_with_and(names)} {plural if names[1:] else singular}." if names else ""


def join_with_and(names: Sequence[str]) -> str:
    """Return names for a sentence: "a, b and c"."""
    *others, last = map(encode.line, names)
    return f"{', '.join(others)} and {last}" if others else last
