"""Says what one write did to the fields of a path, and what to do if it confirms no rotation."""

from collections.abc import Collection, Mapping, Sequence

from bridge import encode
from bridge.model.cycle.joined_outcome import with_changed_leaves
from bridge.model.text.names import abbreviated_list
from bridge.model.text.times import timestamp
from bridge.model.versions.former_value import Doubt, FormerValue
from bridge.model.versions.outcome import FieldChanges, Version
from bridge.model.versions.tried import TryResult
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


def steps_against(objection: Doubt, changes: FieldChanges, named: Collection[str]) -> list[str]:
    """Return what to do about a write that all tasks have, given the result of ``objection_to``."""
    named = with_changed_leaves(named, [changes])
    match objection:
        case Doubt.SHARED:
            moved = [name for name in changes.moved if name in named or not named]
            places = _places(moved, changes)
            return [
                f"revoke no value of {join_with_and(moved)}, which is still in {places}",
                "once no service needs that value, replace it there too, and wait again",
                *([] if named else _steps_to_ask_by_field(changes, "for the other fields")),
            ]
        case Doubt.UNREAD:
            return [
                f"revoke nothing yet: {unread_versions_text(changes.unread)}",
                "if Vault still has that version, let the bridge read it, and wait again",
            ]
        case Doubt.UNRECORDED:
            return ["revoke only what you know that you replaced: the bridge has not recorded that"]
        case Doubt.NOT_COMPARED:
            return [
                "check the spelling of your fields: the bridge could not read the former version",
                "if nothing is misspelt, wait again with `--field` for each that you replaced",
            ]
        case Doubt.ADDED:
            return _steps_for_added_fields(changes)
        case Doubt.FIRST:
            return [
                "revoke nothing: no secret had a value from this path before",
                "if you meant to replace a value, check the spelling of the path",
            ]
        case _ if missing := sorted(named.difference(changes.replaced)):
            step = f"revoke no value of {join_with_and(missing)}, which this write has not replaced"
            return [step, *_steps_to_replace_a_value(changes)]
        case _:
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
        f"But {unread_versions_text(changes.lost)}." if revocation and changes.lost else "",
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


def unread_versions_text(versions: Sequence[str]) -> str:
    """Return the clause that the former values may be in use through another secret."""
    return (
        f"the bridge could not read {abbreviated_list(versions)}, so first see yourself that"
        " no other secret has the former value"
    )


def _sentence(names: Sequence[str], singular: str, plural: str) -> str:
    return f"{join_with_and(names)} {plural if names[1:] else singular}." if names else ""


def join_with_and(names: Sequence[str]) -> str:
    """Return names for a sentence: "a, b and c"."""
    *others, last = map(encode.line, names)
    return f"{', '.join(others)} and {last}" if others else last


def doubt_text(doubt: Doubt, changes: FieldChanges) -> str:
    """Return the clause that says why an unused value must not be revoked yet."""
    match doubt:
        case Doubt.SHARED:
            return shared_values_text(changes)
        case Doubt.UNREAD:
            return unread_versions_text(changes.unread)
        case Doubt.ADDED:
            return f"the write has added {abbreviated_list(changes.added)}, which may be misspelt"
        case Doubt.UNRECORDED | Doubt.NOT_COMPARED:
            return "the former values were not compared with the new ones"
        case Doubt.NOT_REPLACED | Doubt.FIRST:
            return "no new value has taken their place"
        case Doubt.UNTESTED:
            return "the new one is untested"
        case _:
            return "the rotation is not confirmed"


def proof_text(value: FormerValue) -> str:
    """Return whether a value that may be revoked still works; empty if no precheck tries it."""
    if value.proof is None:
        return ""
    at = timestamp(value.proof.at)
    if value.proof.result == TryResult.DEAD:
        return f"is refused since {at}"
    if value.proof.result == TryResult.STILL_WORKS:
        return f"still works, as of {at}"
    return f"is not checked: {value.proof.message}"
