"""Says what the stored results of a secret's tries mean for its status and its rollbacks."""

import json
from collections.abc import Collection, Iterable, Sequence

from bridge.model.advice.step import Command, Step, Write
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.configuration.probe import Precheck
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.same_content import version_ids_with_same_value
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import PRECHECKED, TRIED
from bridge.model.versions.tried import Tried, TriedByPrecheck, TryResult, write_tried

_RETRY = Step("retry", Command("retry"), when="the server accepts the value again")
_STEPS_BY_DOUBT = {
    TryResult.FAILED: (
        Step("correct `precheck`", when="the services work"),
        Step("write a corrected value", Write(), when="they do not"),
        _RETRY,
    ),
    TryResult.BLIND: (Step("let `precheck` name a server that needs the value"),),
}


def versions_in_use(versions: Sequence[SecretVersion], swarm: SwarmView) -> list[SecretVersion]:
    """Return the version that is handed out next, and those that services have, newest first.

    Services may stay on an older version with the same value. The newer one then stands for it,
    since its write has today's values in the other fields too.
    """
    newest = next((version for version in versions if not version.quarantined), None)
    live, in_specs = swarm.secret_ids_of_live_tasks, swarm.services_by_secret
    used = [v for v in versions if v is newest or v.id in live or v.id in in_specs]
    if newest is None or len(used) == 1:
        return used
    same = version_ids_with_same_value(newest, versions[versions.index(newest) + 1 :])
    return [version for version in used if version is newest or version.id not in same]


def _tried_versions_in_use(
    versions: Sequence[SecretVersion], swarm: SwarmView
) -> list[SecretVersion]:
    return versions_in_use(versions, swarm) if any(version.tried for version in versions) else []


def results_in_use(versions: Sequence[SecretVersion], swarm: SwarmView) -> list[Tried]:
    """Return the results of ``versions_in_use``."""
    return [tried for v in _tried_versions_in_use(versions, swarm) for tried in v.tried.values()]


def is_refused_alone(version: SecretVersion, newest: SecretVersion) -> bool:
    """Return whether a precheck refuses a version, but not the one that services would leave.

    If it refuses both, they may share a dead key, or the server may refuse everything. To withhold
    the version would then cure nothing, and keep its other fields from the services.
    """
    for key, tried in version.tried.items():
        other = newest.tried.get(key)
        is_alone = tried.has_control if version is newest else not (other and other.fails)
        if tried.is_refused and is_alone:
            return True
    return False


def hold_for_refused_value(
    versions: Sequence[SecretVersion], swarm: SwarmView, *, is_rolling: bool
) -> Hold | None:
    """Return a report if a precheck refuses a value in use. It restarts and rolls back nothing.

    Args:
        is_rolling: Whether nothing holds up the newest version. A server with one password for its
            user refuses the former one in each rotation, which is no cause for an alarm.
    """
    for version in _tried_versions_in_use(versions, swarm)[: 1 if is_rolling else None]:
        if tried := next((each for each in version.tried.values() if each.is_refused), None):
            return Hold(
                secret=version.secret,
                reason=Reason.CREDENTIAL_ENDED,
                message=f"{version.name} fails since {timestamp(tried.at)}: {tried.message}",
                steps=(Step("write a new value", Write()), _RETRY),
            )
    return None


def warning_of_untested_value(versions: Sequence[SecretVersion], swarm: SwarmView) -> Hold | None:
    """Return a warning if a precheck cannot tell whether the newest value in use is right."""
    for version in _tried_versions_in_use(versions, swarm)[:1]:
        doubts = (t for t in version.tried.values() if t.result in _STEPS_BY_DOUBT)
        if tried := next(doubts, None):
            return Hold(
                secret=version.secret,
                reason=Reason.PRECHECK_FAILED,
                message=f"{version.name} is untested: {tried.message}",
                steps=_STEPS_BY_DOUBT[tried.result],
            )
    return None


def labels_of_results(results: TriedByPrecheck, tested: Collection[str]) -> dict[str, str]:
    """Return the labels with a version's results, and with the fields that they have tested."""
    labels = {TRIED: write_tried(results)} if results else {}
    return labels | {PRECHECKED: json.dumps(sorted(tested))} if tested else labels


def label_write_for(
    version: SecretVersion, secret: DesiredSecret, results: TriedByPrecheck, tested: Collection[str]
) -> Annotate:
    """Return the write that stores a version's results, and the fields that they have tested."""
    fields = _tested_fields(version, secret, results, tested)
    changed = [tried for key, tried in results.items() if tried != version.tried.get(key)]
    words = "; ".join(": ".join(filter(None, (each.result, each.message))) for each in changed)
    reason, why = Reason.VERIFYING, f"its precheck's result is {words or 'outdated'}"
    if dead := [each.message for each in changed if each.result == TryResult.DEAD]:
        reason = Reason.CREDENTIAL_ENDED
        why = f"{', '.join(dead)} refuses this former value, and accepts the one in use"
    put = labels_of_results(results, fields)
    drop = frozenset((TRIED, PRECHECKED)).difference(put)
    return Annotate.for_version(version, reason=reason, why=why, put=put, drop=drop)


def _tested_fields(
    version: SecretVersion, secret: DesiredSecret, results: TriedByPrecheck, tested: Collection[str]
) -> frozenset[str]:
    fields = version.prechecked.union(tested)
    for precheck in secret.prechecks:
        tried = results.get(precheck.key)
        if tried and tried.result in (TryResult.BLIND, TryResult.REFUSED):
            fields -= precheck.fields
        elif not (tried and tried.has_passed):
            fields -= precheck.fields - version.prechecked  # a field needs all its prechecks
    return fields


def version_that_worked(versions: Sequence[SecretVersion]) -> SecretVersion | None:
    """Return the newest version that services have worked with, to which a new one is compared.

    A rotation may begin before tasks have stayed up on a secret's first version. That one counts if
    its prechecks have accepted it, or nobody would be told that its value still works.
    """
    usable = [version for version in versions if not version.is_quarantined_for_all]
    if worked := next((version for version in usable if version.counts_as_working), None):
        return worked
    first = versions[-1] if versions else None
    if first is None or first.has_failed or first.quarantined or not first.tried:
        return None
    return first if all(tried.has_passed for tried in first.tried.values()) else None


def prechecks_of_field(secret: DesiredSecret, field: str) -> list[Precheck]:
    """Return the prechecks that try a field, other than as a user; all for an unknown field."""
    return [p for p in secret.prechecks if not field or field in p.fields - {p.user_field}]


def result_of_former_value(
    secret: DesiredSecret, version: SecretVersion | None, field: str, in_use: Iterable[Tried]
) -> Tried | None:
    """Return whether a former value still works; None if no precheck tries its field.

    It is dead only once all its prechecks have refused it.
    """
    prechecks = prechecks_of_field(secret, field)
    if not prechecks:
        return None
    if version is None or version.identity.is_hand_made:
        return Tried(result=TryResult.NO_ANSWER, message="the bridge cannot read it from Vault")
    results = [version.tried[each.key] for each in prechecks if each.key in version.tried]
    dead = [each for each in results if each.result == TryResult.DEAD]
    if len(dead) == len(prechecks):
        return max(dead, key=lambda each: each.at)
    if version.deletion:
        return Tried(result=TryResult.NO_ANSWER, message=f"it is {version.deletion} in Vault")
    by_result = {each.result: each for each in results}
    is_blocked = any(each.fails for each in in_use)
    why = "the value in use does not pass" if is_blocked else "`retry` tries it"
    untried = by_result.get(TryResult.NO_ANSWER, Tried(result=TryResult.NO_ANSWER, message=why))
    return by_result.get(TryResult.STILL_WORKS, untried)
