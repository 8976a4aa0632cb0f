"""Says which former values may be revoked, for ``status``, the page and the log.

``wait`` words the same outcomes, so none of them allows what another forbids.
"""

from collections.abc import Iterator, Sequence
from itertools import dropwhile

from bridge.decide.status.outcome.answer import (
    are_all_successors_tested,
    current_outcome,
    guesses_behind,
)
from bridge.model.cycle.conditions import Condition
from bridge.model.reasons import State
from bridge.model.swarm.view import group_by_key
from bridge.model.text.names import abbreviated_list
from bridge.model.versions.source import HAND_MADE_VERSION
from bridge.model.versions.version_name import VersionName
from bridge.report.vault_status.explanation import UNTESTED
from bridge.report.vault_status.field_changes import shared_values_text, unread_versions_text


def revocation_advice(condition: Condition, values: str) -> str:
    """Return the sentence on whether to revoke a secret's unused values, which ``values`` names."""
    outcome = current_outcome(condition)
    if outcome is None or not outcome.is_finished:
        return f"The latest rotation is not confirmed, so do not revoke {values} yet."
    if not are_all_successors_tested(condition):
        return f"{UNTESTED}: test it before you revoke {values}."
    if outcome.fields and outcome.fields.unread:
        return f"You can revoke {values}, but {unread_versions_text(outcome.fields)}."
    return f"You can revoke {values}."


def revocation_lines(conditions: Sequence[Condition]) -> Iterator[str]:
    """Yield the former values that services may still need, and then those that are unused."""
    needed = [_full_name(c, name) for c in conditions for name in _former_versions_still_needed(c)]
    if needed:
        pronoun = "them" if needed[1:] else "it"
        yield f"Do not revoke {abbreviated_list(needed)} yet. Services may still need {pronoun}."
    for condition in conditions:
        yield from _lines_on_other_secrets(condition)
    freeing = [condition for condition in conditions if condition.freed]
    by_advice = group_by_key((revocation_advice(c, "these values"), c) for c in freeing)
    for advice, alike in by_advice.items():
        unused = [name for condition in alike for name in _unused_values(condition)]
        names = abbreviated_list(unused, rest=" (`status --json` lists all as `unused`)")
        yield f"Unused: {names}. {advice}"
    yield from _warnings_of_only_copies(freeing)
    for condition in freeing:
        for guess in guesses_behind(condition):
            yield f"{condition.name}: {guess.text}. Read its log before you revoke anything."


def _lines_on_other_secrets(condition: Condition) -> Iterator[str]:
    outcome = current_outcome(condition)
    changes = outcome.fields if outcome and outcome.is_finished else None
    if changes and changes.moved:
        yield f"{condition.name}: {shared_values_text(changes)}. Do not revoke it."
    if changes and changes.unread:
        yield f"{condition.name}: {unread_versions_text(changes)}."


def _warnings_of_only_copies(conditions: Sequence[Condition]) -> Iterator[str]:
    """Keep "unused" from reading as "remove it": it may be the key to last year's data."""
    freed = (name for condition in conditions for name, _ in condition.freed)
    if hand_made := [name.short for name in freed if name.number == HAND_MADE_VERSION]:
        yield (
            f"Vault may lack the value of {abbreviated_list(hand_made)}."
            " Keep such a Docker secret while any data needs that value."
        )


def _unused_values(condition: Condition) -> Iterator[str]:
    if whole := [_full_name(condition, name) for name, fields in condition.freed if not fields]:
        yield ", ".join(whole)
    for name, fields in condition.unused_fields:
        yield f"{' and '.join(fields)} of {_full_name(condition, name)}"


def _former_versions_still_needed(condition: Condition) -> list[VersionName]:
    outcome = current_outcome(condition)
    is_finished = outcome.is_finished if outcome else condition.state == State.SYNCED
    if is_finished or not condition.services:
        return []
    if condition.leases or condition.has_lost_credential or (outcome and not outcome.fields):
        return []  # the bridge revokes these itself
    newest = condition.vault_version or max(condition.versions, default=None)
    kept = condition.version_names or map(VersionName, condition.versions)
    former = [name for name in kept if name.number not in (newest, *condition.unused)]
    in_use = {condition.running_version, *(service.version for service in condition.services)}
    # Once all services have the newest version, any former one may be their rollback target.
    return list(dropwhile(lambda name: name.number not in in_use, former)) or former


def _full_name(condition: Condition, name: VersionName) -> str:
    if name.docker_name:
        return str(name)
    if condition.has_files:  # no Docker secret is called like the whole version
        return f"version {name.number} of {condition.name}"
    return f"{condition.name}_{name.short}"
