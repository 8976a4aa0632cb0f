"""Words the answers on former values, for ``status``, the page and the log."""

from collections.abc import Iterator, Sequence

from bridge.decide.status.answer import former_values_of, guesses_behind
from bridge.model.cycle.conditions import Condition
from bridge.model.swarm.view import group_by_key
from bridge.model.text.names import abbreviated_list
from bridge.model.text.times import timestamp
from bridge.model.versions.former_value import Answer, Doubt, FormerValue
from bridge.model.versions.source import HAND_MADE_VERSION
from bridge.model.versions.tried import TryResult
from bridge.model.versions.version_name import VersionName
from bridge.report.vault_status.explanation import UNTESTED
from bridge.report.vault_status.field_changes import doubt_text, proof_text, unread_versions_text

STILL_NEEDED = (Doubt.IN_USE, Doubt.SHARED)


def revocation_advice(value: FormerValue, values: str) -> str:
    """Return the sentence on whether to revoke an unused value, which ``values`` names."""
    if value.proof and value.proof.result == TryResult.DEAD:
        return f"{value.proof.message} refuses {values} since {timestamp(value.proof.at)}."
    if value.doubt and value.answer == Answer.KEEP:
        return f"Do not revoke {values} yet: {doubt_text(value.doubt, value.changes)}."
    lost = f" But {unread_versions_text(value.changes.lost)}." if value.changes.lost else ""
    if value.answer == Answer.TEST_FIRST:
        return f"{UNTESTED}: test it before you revoke {values}.{lost}"
    return f"You can revoke {values}.{lost}"


def revocation_lines(conditions: Sequence[Condition]) -> Iterator[str]:
    """Yield the former values that services may still need, and then those that are unused."""
    former = [
        (condition, value) for condition in conditions for value in former_values_of(condition)
    ]
    yield from _lines_on_needed_values(former)
    unused = [(c, value) for c, value in former if value.doubt not in STILL_NEEDED]
    by_advice = group_by_key((revocation_advice(v, "these values"), (c, v)) for c, v in unused)
    for alike in by_advice.values():
        names = abbreviated_list(_names(alike), rest=" (`status --json` lists all as `former`)")
        advice = revocation_advice(alike[0][1], "these values" if alike[1:] else "this value")
        yield f"Unused: {names}. {advice}"
    yield from _lines_on_values_that_may_work(unused)
    yield from _warnings_of_only_copies([value for _, value in unused])
    for condition in {condition.name: condition for condition, _ in unused}.values():
        for guess in guesses_behind(condition):
            yield f"{condition.name}: {guess.text}. Read its log before you revoke anything."


def _lines_on_needed_values(former: Sequence[tuple[Condition, FormerValue]]) -> Iterator[str]:
    if needed := [
        _full_name(c, value.version) for c, value in former if value.doubt == Doubt.IN_USE
    ]:
        pronoun = "them" if needed[1:] else "it"
        yield f"Do not revoke {abbreviated_list(needed)} yet. Services may still need {pronoun}."
    shared = {c.name: value.changes for c, value in former if value.doubt == Doubt.SHARED}
    for name, changes in shared.items():
        yield f"{name}: {doubt_text(Doubt.SHARED, changes)}. Do not revoke it."


def _lines_on_values_that_may_work(
    unused: Sequence[tuple[Condition, FormerValue]],
) -> Iterator[str]:
    alive = [(c, v) for c, v in unused if v.proof and v.proof.result != TryResult.DEAD]
    for text, alike in group_by_key((proof_text(v), (c, v)) for c, v in alive).items():
        names = abbreviated_list(list(dict.fromkeys(_full_name(c, v.version) for c, v in alike)))
        yield f"The value of {names} {text}."


def _warnings_of_only_copies(unused: Sequence[FormerValue]) -> Iterator[str]:
    """Keep "unused" from reading as "remove it": it may be the key to last year's data."""
    names = dict.fromkeys(value.version for value in unused if value.is_marked)
    if hand_made := [name.short for name in names if name.number == HAND_MADE_VERSION]:
        yield (
            f"Vault may lack the value of {abbreviated_list(hand_made)}."
            " Keep such a Docker secret while any data needs that value."
        )


def _names(unused: Sequence[tuple[Condition, FormerValue]]) -> list[str]:
    """Return a name for each version's values that one write has replaced, with that write."""
    names = []
    for alike in group_by_key(((c.name, v.version, v.write), (c, v)) for c, v in unused).values():
        condition, first = alike[0]
        name = _full_name(condition, first.version)
        count = sum(value.version == first.version for value in condition.delivery.former)
        if not (first.is_whole and count == len(alike)):
            name = f"{' and '.join(value.field for _, value in alike)} of {name}"
        names.append(f"{name} (replaced by version {first.write})")
    return names


def _full_name(condition: Condition, name: VersionName) -> str:
    if name.docker_name:
        return str(name)
    if condition.has_files:  # no Docker secret is called like the whole version
        return f"version {name.number} of {condition.name}"
    return f"{condition.name}_{name.short}"
