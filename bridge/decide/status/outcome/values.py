"""Lists the former values of each path, and gives each one answer.

Say that version 2 replaces `KEY`, which nothing tests, and version 3 a prechecked `DB`. The list
then has the `KEY` of version 1 with "test first", and the `DB` of versions 1 and 2 with "revoke".

While a write has outcomes, ``joined_outcome.py`` judges its values by those, as for ``wait``. Once
it is superseded, the labels of the versions keep the answer.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.status.findings import SecretFindings
from bridge.decide.status.outcome.tested import ALL_FIELDS, untested_fields
from bridge.decide.versions.target import SecretTarget
from bridge.decide.versions.try_results import result_of_former_value, results_in_use
from bridge.decide.versions.use import freed_fields
from bridge.model.cycle.conditions import Condition
from bridge.model.cycle.findings import top_ranked
from bridge.model.cycle.joined_outcome import changes_of_write, doubt_about
from bridge.model.reasons import Reason
from bridge.model.stored.same_content import (
    FreedFields,
    replaced_fields,
    version_ids_with_same_value,
)
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import group_by_key, working_identities
from bridge.model.versions.former_value import Doubt, FormerValue
from bridge.model.versions.outcome import FreedValue, VersionOutcome
from bridge.model.versions.source import HAND_MADE_VERSION
from bridge.model.versions.version_name import VersionName, display_name_of_version


def with_former_values(
    condition: Condition, target: SecretTarget | None, findings: SecretFindings, context: Context
) -> Condition:
    """Return a condition with its former values, oldest first, as the secret alone judges them."""
    if target is None or target.secret.leased:
        return condition  # the bridge revokes a lease itself
    values = {(v.version, v.field): v for v in _marked_values(condition, target, findings, context)}
    for outcome in condition.delivery.claimed:
        for value in _values_of_write(outcome, condition, target):
            if (value.version, ALL_FIELDS) not in values:
                values.setdefault((value.version, value.field), value)
    if not values:
        return condition
    if target.secret.prechecks:
        by_name = {version.name: version for version in reversed(target.all_versions)}
        in_use = results_in_use(target.all_versions, context.swarm)
        for key, value in values.items():
            version = by_name.get(value.version)
            tried = result_of_former_value(target.secret, version, value.field, in_use)
            values[key] = replace(value, tried=tried)
    return replace(condition, delivery=replace(condition.delivery, former=tuple(values.values())))


def with_answers_by_path(conditions: Sequence[Condition]) -> tuple[Condition, ...]:
    """Return the conditions in which all secrets of a path have judged each write together."""
    sources = {condition.source for condition in conditions if condition.delivery.former}
    by_write = group_by_key(
        ((condition.source, outcome.version), outcome)
        for condition in conditions
        if sources and condition.source in sources
        for outcome in condition.delivery.claimed
        if _bears_on_values(outcome, condition)
    )

    def judged(value: FormerValue, condition: Condition) -> FormerValue:
        outcomes = by_write.get((condition.source, value.write), ())
        if not any(outcome in outcomes for outcome in condition.delivery.claimed):
            return value
        doubt = doubt_about(value.field, outcomes)
        return replace(value, doubt=doubt, changes=changes_of_write(outcomes))

    answered = []
    for condition in conditions:
        former = tuple(judged(value, condition) for value in condition.delivery.former)
        delivery = replace(condition.delivery, former=former) if former else None
        answered.append(replace(condition, delivery=delivery) if delivery else condition)
    return tuple(answered)


def _bears_on_values(outcome: VersionOutcome, condition: Condition) -> bool:
    """Return False if an outcome is unfinished only because of another write."""
    if outcome.is_finished:
        return True
    if outcome.state == "kept" or outcome.version in condition.delivery.untouched:
        return False
    return outcome.version >= max(condition.versions, default=0)


def _values_of_write(
    outcome: VersionOutcome, condition: Condition, target: SecretTarget
) -> Iterator[FormerValue]:
    """Yield what ``wait`` names. Its version may be pruned, or have no label for lack of users."""
    changes = outcome.fields
    if changes is None or not outcome.is_finished or target.secret.content.lease:
        return
    number = outcome.former_version
    unnamed = FreedValue("", "", number, changes.replaced)
    for freed in outcome.freed or [unnamed] * (outcome.state == "done" and number is not None):
        name = _name_of(freed, condition, target)
        for field in freed.fields:
            yield FormerValue(version=name, field=field, write=outcome.version, doubt=Doubt.IN_USE)


def _name_of(freed: FreedValue, condition: Condition, target: SecretTarget) -> VersionName:
    number = freed.version or HAND_MADE_VERSION
    if not freed.docker_secret:
        return condition.name_of(number)
    mirrored = (v.name for v in target.all_versions[1:] if v.docker_name == freed.docker_secret)
    return next(mirrored, None) or display_name_of_version(
        condition.name, number, freed.docker_secret, has_files=condition.has_files
    )


def _marked_values(
    condition: Condition, target: SecretTarget, findings: SecretFindings, context: Context
) -> Iterator[FormerValue]:
    """Yield the unused values of the versions with the label ``unused``.

    This cycle's read of the swarm must confirm the label, because removing an outdated one takes a
    cycle. A version that has worked nowhere is left out. It may hold the password in use, with a
    typo in another field.
    """
    versions = target.all_versions
    if not any(version.unused for version in versions[1:]):
        return
    newest, *older = versions
    reasons = (top_ranked(service.findings).reason for service in findings.services)
    freed = freed_fields(
        newest,
        older,
        context.swarm,
        context.now,
        has_hand_made=context.has_hand_made_secret(target.secret.source),
        is_failing=findings.has_failure or Reason.SERVICE_UNHEALTHY in reasons,
    )
    # A secret without services follows the other secrets of its path.
    worked = working_identities(versions) if findings.services else context.swarm.working_identities
    marked = [v for v in reversed(older) if v.unused and v.id in freed and v.identity in worked]
    for version, fields, is_whole in _unambiguous([(v, freed[v.id]) for v in marked], versions):
        for field in fields or [ALL_FIELDS]:
            successors = _successors(version, field, versions)
            yield FormerValue(
                version=version.name,
                field=field,
                write=_write_that_brought(next(iter(successors), newest)),
                doubt=_doubt_by_labels(field, successors, condition, context),
                is_marked=True,
                is_whole=is_whole,
            )


def _write_that_brought(version: SecretVersion) -> int:
    return version.since.version if version.since else version.identity.version


def _successors(
    version: SecretVersion, field: str, versions: Sequence[SecretVersion]
) -> list[SecretVersion]:
    """Return the later versions that have worked with another value in a field, oldest first."""
    successors = []
    for later in reversed(versions[: versions.index(version)]):
        replaced = replaced_fields(version, later) if later.counts_as_working else None
        if replaced is None or version.id in version_ids_with_same_value(later, [version]):
            continue
        if field == ALL_FIELDS or field in (replaced.fields or [field]):
            successors.append(later)
    return successors


def _doubt_by_labels(
    field: str, successors: Sequence[SecretVersion], condition: Condition, context: Context
) -> Doubt | None:
    if not successors:
        return Doubt.UNCONFIRMED
    replacing = [v for v in successors if not (field and v.fields) or field in v.fields.dates]
    if not replacing:
        return Doubt.NOT_REPLACED
    is_untested = all(untested_fields(v, [field], condition, context) for v in replacing)
    return Doubt.UNTESTED if is_untested else None


def _unambiguous(
    freed: Sequence[tuple[SecretVersion, FreedFields]], versions: Sequence[SecretVersion]
) -> Iterator[tuple[SecretVersion, tuple[str, ...], bool]]:
    """Yield each version with its unused fields, and whether those are all."""
    # One number may stand for several versions: a deleted path counts from 1 again, and hand-made
    # values share a number. While one of those is needed, another may be its duplicate.
    whole_ids = {version.id for version, values in freed if values.is_whole}
    needed = {version.identity.version for version in versions if version.id not in whole_ids}
    for version, values in freed:
        number = version.identity.version
        if number not in needed:
            yield version, values.fields, True
        elif not values.is_whole and (fields := _fields_freed_under(number, freed, versions)):
            yield version, fields, False


def _fields_freed_under(
    number: int,
    freed: Sequence[tuple[SecretVersion, FreedFields]],
    versions: Sequence[SecretVersion],
) -> tuple[str, ...]:
    """Return the fields that are unused in every version with this number."""
    whole = {v.identity for v, values in freed if values.is_whole}
    partly = {v.identity: set(values.fields) for v, values in freed if values.is_compared}
    twins = {v.identity for v in versions if v.identity.version == number} - whole
    fields = [partly.get(twin, set()) for twin in twins]
    return tuple(sorted(set.intersection(*fields))) if fields else ()
