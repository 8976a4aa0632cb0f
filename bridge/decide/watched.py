"""Says which mirrored values their prechecks try, and when.

Say that services have `key_v2`, and that `key_v1` may be revoked. `key_v2` is tried every five
minutes, so that somebody hears of it if its provider disables it. `key_v1` is tried once a day,
until its provider refuses it. A rollback's target is tried just before the rollback, and `retry`
tries all of a secret's values at once.

A version that has no verdict yet is tried until it has one. That is a first version, or one that
went out untested.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from math import inf

from bridge.decide.context import Context
from bridge.decide.status.answer import former_values_of
from bridge.decide.status.unchecked import generations_to_precheck
from bridge.decide.versions.approvals import failed_precheck
from bridge.decide.versions.field_writes import writes_with_value
from bridge.decide.versions.rollback_targets import requested_rollback_target
from bridge.decide.versions.try_results import (
    prechecks_of_field,
    version_that_worked,
    versions_in_use,
)
from bridge.model.backoff import backoff_delay
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.configuration.probe import Precheck
from bridge.model.cycle.actions import Chain, NoteState, RollService
from bridge.model.cycle.conditions import Condition
from bridge.model.cycle.plan import Plan
from bridge.model.logins import can_lock_account
from bridge.model.stored.marks import version_ids_in_references
from bridge.model.stored.refusals import DELAYS_WITHOUT_ANSWER
from bridge.model.stored.requests import REQUEST_PREFIX, RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.former_value import Answer
from bridge.model.versions.source import Identity
from bridge.model.versions.tried import Tried, TryResult

DAY = 86400.0

LONG_INTERVAL = 3600.0
"""From this interval on, the time of each try is stored, so that a restart adds none."""

FRESH_SECONDS = 120.0
"""Seconds for which the try before a rollback counts for those of further services."""

_Awaited = Mapping[str, Sequence[SecretVersion]]
"""The secrets that a plan rolls back or retries, each with the rollback's targets."""


@dataclass(frozen=True, slots=True)
class Writes:
    """Where Vault has the fields that tasks present together with a version.

    Attributes:
        tested: The fields that a precheck has tested.
        later: The fields of `files: all` that a later write has changed, each with that write.
    """

    own: Identity
    tested: frozenset[str] = frozenset()
    later: tuple[tuple[str, Identity], ...] = ()

    @classmethod
    def of(cls, version: SecretVersion | None) -> Writes | None:
        """Return the one write that a version mirrors; None without a version."""
        return cls(version.identity, version.prechecked) if version else None


@dataclass(frozen=True, kw_only=True, slots=True)
class Watched:
    """A version at one precheck.

    Attributes:
        control: Those of another version that is expected to pass, if any.
        is_former: Whether its value may be revoked.
        is_urgent: Whether a rollback or a command waits for the result.
        occasion: Stands for the operator's command that waits; empty if none does.
    """

    secret: DesiredSecret
    version: SecretVersion
    precheck: Precheck
    writes: Writes
    control: Writes | None = None
    is_former: bool = False
    is_urgent: bool = False
    occasion: str = ""

    @property
    def key(self) -> tuple[str, str]:
        """The version's id, and the key of the precheck."""
        return self.version.id, self.precheck.key

    def interval(self, tried: Tried | None) -> float:
        """Return the seconds between its tries."""
        if not self.is_former:
            return self.precheck.every
        is_known = tried is not None and tried.result == TryResult.STILL_WORKS
        return max(DAY if is_known else LONG_INTERVAL, self.precheck.every)


@dataclass(frozen=True, slots=True)
class LatestTry:
    """The latest try that this process has made for a ``Watched``.

    Attributes:
        silences: The tries in a row that the server has not answered.
    """

    watched: Watched
    at: float
    silences: int


def next_try_at(
    watched: Watched, tried: Tried | None, latest: LatestTry | None, now: float, *, repeats: bool
) -> float:
    """Return when a value is tried next, in seconds since the epoch.

    Args:
        repeats: Whether this process stays. `sync` leaves frequent tries to a running bridge.
    """
    if watched.is_urgent:
        return inf if latest and _serves_urgent_try(latest, watched, now) else now
    interval = watched.interval(tried)
    if latest and latest.watched.is_former != watched.is_former:
        latest = None
    if watched.is_former and interval == inf:
        return inf
    if _lacks_verdict(watched, tried):
        if latest is None:
            return now
        if repeats and _is_verdict_awaited(watched, tried):
            return latest.at + backoff_delay(latest.silences, *DELAYS_WITHOUT_ANSWER)
    since = max(min(tried.at, now) if tried else 0.0, latest.at if latest else 0.0)
    return _after_interval(since, interval, repeats=repeats)


def _serves_urgent_try(latest: LatestTry, watched: Watched, now: float) -> bool:
    if watched.occasion:
        return watched.occasion == latest.watched.occasion
    return latest.watched.is_urgent and now < latest.at + FRESH_SECONDS


def _lacks_verdict(watched: Watched, tried: Tried | None) -> bool:
    if tried is None:
        return True
    if watched.is_former:
        return tried.result != TryResult.STILL_WORKS
    return tried.result == TryResult.NO_ANSWER and not tried.has_passed


def _is_verdict_awaited(watched: Watched, tried: Tried | None) -> bool:
    """Return whether a rotation waits for it, and further tries can give it."""
    return not (watched.is_former or watched.version.leased or (tried and tried.may_lock))


def _after_interval(since: float, interval: float, *, repeats: bool) -> float:
    if interval >= LONG_INTERVAL:
        return since + interval
    # All values with one interval are due together, so that entries share their tries.
    return (since // interval + 1) * interval if repeats else inf


def watched_values(plan: Plan, context: Context) -> list[Watched]:
    """Return each version to try at each of its prechecks, the urgent ones first."""
    desired, swarm = context.desired, context.swarm
    secrets = {secret.name: secret for secret in desired.secrets if secret.prechecks}
    if not secrets:
        return []
    awaited: dict[str, list[SecretVersion]] = {}
    for chain in plan.chains:
        for name, targets in secrets_to_try_before(chain, context).items():
            awaited.setdefault(name, []).extend(targets)
    watched: list[Watched] = []
    for condition in plan.conditions:
        secret = secrets.get(condition.name)
        if secret is None or secret.leased or secret.config_error:
            continue
        if _is_left_to_held_value(secret.name, swarm) and not awaited.get(secret.name):
            continue
        watched += _values_in_use(secret, awaited, context)
        watched += _former_values(secret, condition, awaited, context)
    watched += (
        Watched(secret=secret, version=v, precheck=each, writes=Writes(v.identity))
        for v in generations_to_precheck(desired, swarm)
        if (secret := secrets[v.secret])
        for each in secret.prechecks
    )
    return sorted(watched, key=lambda each: (not each.is_urgent, not each.occasion))


def _is_left_to_held_value(name: str, swarm: SwarmView) -> bool:
    """Return whether a held value is about to be tried, which a refusal before it would forbid."""
    verdict = failed_precheck(name, swarm)
    if verdict is None or verdict.tries is None:
        return False
    is_due = bool(verdict.tries.refused) and verdict.tries.next_at is not None
    return is_due or swarm.pending_request(RequestCommand.RETRY, name) is not None


def stored_logins(
    secret: DesiredSecret, context: Context
) -> list[tuple[DesiredSecret, Precheck, Writes, bool]]:
    """Return the logins with a path's values, the latest first, each with whether it was refused.

    No label names an account, so a new leader reads these values to learn which it must leave
    alone. The list is empty if there is no such account.
    """
    logins = [
        (at, (entry, precheck, writes, is_refused))
        for entry in context.desired.secrets_by_source.get(secret.source, ())
        for precheck in filter(can_lock_account, entry.prechecks)
        for at, writes, is_refused in _logins_of_entry(entry, precheck, context)
    ]
    if not any(login[-1] for _, login in logins):
        return []
    return [login for _, login in sorted(logins, key=lambda each: (-each[0], not each[1][-1]))]


def _logins_of_entry(
    entry: DesiredSecret, precheck: Precheck, context: Context
) -> Iterator[tuple[float, Writes, bool]]:
    versions = context.swarm.versions_of(context.instance, entry.name)
    for version in versions:
        tried = version.tried.get(precheck.key)
        if tried and (tried.may_lock or tried.result != TryResult.NO_ANSWER):
            yield tried.at, _writes_of(version, precheck, {}, context), tried.may_lock
    verdict = context.swarm.verdicts.get(entry.name)
    if verdict and verdict.tries and verdict.tries.may_lock:
        yield verdict.tries.at, Writes(verdict.identity), True
        if not verdict.tries.refused and (worked := version_that_worked(versions)):
            yield verdict.tries.at, Writes(worked.identity), True  # its control has failed too


def secrets_to_try_before(chain: Chain, context: Context) -> dict[str, list[SecretVersion]]:
    """Return the secrets that a chain rolls back or retries, each with the rollback's targets."""
    swarm, awaited = context.swarm, dict[str, list[SecretVersion]]()
    for action in chain:
        if isinstance(action, RollService):
            for swap in action.swaps:
                ids = {swap.to_id, *version_ids_in_references(swap.restore or ())}
                older = swarm.versions_of(context.instance, swap.secret)[1:]
                if targets := [v for v in older if v.id in ids - swap.replaces]:
                    awaited[swap.secret] = targets
        elif isinstance(action, NoteState) and REQUEST_PREFIX + action.secret in action.drop:
            request = swarm.operator_requests.get(action.secret)
            for name in (request.together or (action.secret,)) if request else ():
                if rollback := swarm.pending_request(RequestCommand.ROLLBACK, name):
                    versions = swarm.versions_of(context.instance, name)
                    awaited[name] = [*filter(None, [requested_rollback_target(versions, rollback)])]
                elif swarm.pending_request(RequestCommand.RETRY, name):
                    awaited[name] = []
    return awaited


def _values_in_use(secret: DesiredSecret, awaited: _Awaited, context: Context) -> Iterator[Watched]:
    versions = context.swarm.versions_of(context.instance, secret.name)
    targets = awaited.get(secret.name, ())
    needed = [*versions_in_use(versions, context.swarm), *targets]
    for precheck in secret.prechecks:
        readable = [v for v in versions if _may_have_fields_of(precheck, v, secret)]
        for version in readable:
            if version not in needed or _is_watched_by_sibling(version, precheck, targets):
                continue
            control = _control_for(version, precheck, readable, needed)
            is_asked = version in targets or not targets  # a rollback asks only for its target
            yield Watched(
                secret=secret,
                version=version,
                precheck=precheck,
                writes=_writes_of(version, precheck, awaited, context),
                control=_writes_of(control, precheck, awaited, context) if control else None,
                is_urgent=secret.name in awaited,
                occasion=_occasion(secret.name, awaited, context.swarm) if is_asked else "",
            )


def _is_watched_by_sibling(
    version: SecretVersion, precheck: Precheck, targets: Sequence[SecretVersion]
) -> bool:
    """With `files: all`, the password stands for the login, once the user has passed too."""
    tried = version.tried.get(precheck.key)
    is_user = bool(version.field_of) and version.field_name == precheck.user_field
    return is_user and not targets and tried is not None and tried.result == TryResult.PASSED


def _former_values(
    secret: DesiredSecret, condition: Condition, awaited: _Awaited, context: Context
) -> Iterator[Watched]:
    if awaited.get(secret.name):
        return  # a rollback may bring one of them back
    versions = context.swarm.versions_of(context.instance, secret.name)
    in_use = versions_in_use(versions, context.swarm)
    revocable = [value for value in former_values_of(condition) if value.answer == Answer.REVOKE]
    for precheck in secret.prechecks if revocable else ():
        key = precheck.key
        names = {v.version for v in revocable if precheck in prechecks_of_field(secret, v.field)}
        control = next((version for version in in_use if not _fails(version, key)), None)
        for version in versions:
            if control and version.name in names and _may_still_work(version, key):
                yield Watched(
                    secret=secret,
                    version=version,
                    precheck=precheck,
                    writes=_writes_of(version, precheck, awaited, context),
                    control=_writes_of(control, precheck, awaited, context),
                    is_former=True,
                    is_urgent=secret.name in awaited,
                    occasion=_occasion(secret.name, awaited, context.swarm),
                )


def _may_still_work(version: SecretVersion, key: str) -> bool:
    """Return whether a former version is not known to be dead, and can be read for a try."""
    is_dead = key in version.tried and version.tried[key].result == TryResult.DEAD
    return not (is_dead or version.deletion or version.identity.is_hand_made)


def _may_have_fields_of(precheck: Precheck, version: SecretVersion, secret: DesiredSecret) -> bool:
    """A version that was made with other settings may hold other fields of its write."""
    if version.identity.is_hand_made:
        return False
    if version.fields is None or version.shape == secret.content.shape:
        return True
    return not precheck.fields.isdisjoint(version.fields.dates)


def _occasion(name: str, awaited: _Awaited, swarm: SwarmView) -> str:
    request = swarm.operator_requests.get(name) if name in awaited else None
    return f"{request.do} {request.at}" if request and not request.refused else ""


def _writes_of(
    version: SecretVersion, precheck: Precheck, awaited: _Awaited, context: Context
) -> Writes:
    """A field of `files: all` gets no version from a write that only changes its siblings."""
    if not version.field_of:
        return Writes(version.identity, version.prechecked)
    later = []
    for field in sorted(precheck.fields - {version.field_name}):
        sibling = _sibling_of(version, f"{version.field_of}_{field}", awaited, context)
        if sibling and sibling.order > version.order:
            later.append((field, sibling.identity))
    # Vault forgets old writes, but the latest ones repeat a field that nobody has changed.
    source, vault = version.identity.source, context.vault
    document = vault.result_for(source)
    if not isinstance(document, KvDocument):
        return Writes(version.identity, version.prechecked, tuple(later))
    versions = context.swarm.versions_of(context.instance, version.secret)
    readable = source.versions(document, vault.as_of)
    repeats = filter(readable.__contains__, writes_with_value(version, versions, document))
    own = min(repeats, key=lambda write: write.order, default=version.identity)
    return Writes(
        own,
        version.prechecked,
        tuple((field, write) for field, write in later if write.order > own.order),
    )


def _sibling_of(
    version: SecretVersion, name: str, awaited: _Awaited, context: Context
) -> SecretVersion | None:
    """Return the version of another field that services have, or last had, beside ``version``."""
    swarm = context.swarm
    own, siblings = (swarm.versions_of(context.instance, each) for each in (version.secret, name))
    in_use = versions_in_use(siblings, swarm)
    if version in awaited.get(version.secret, ()):
        return next(iter((*awaited.get(name, ()), *in_use)), None)
    successors = [v for v in own if v.order > version.order and not v.quarantined]
    if not successors:
        return next(iter(in_use), None)
    earlier = (v for v in siblings if v.order < successors[-1].order and not v.quarantined)
    return next(earlier, None)


def was_accepted(version: SecretVersion, precheck: Precheck) -> bool:
    """Return whether a precheck has accepted a version. Release 0.12.0 stored only its fields."""
    if tried := version.tried.get(precheck.key):
        return tried.has_passed
    return not version.tried and precheck.fields <= version.prechecked


def _control_for(
    version: SecretVersion,
    precheck: Precheck,
    versions: Sequence[SecretVersion],
    needed: Sequence[SecretVersion],
) -> SecretVersion | None:
    """Return the version to try if ``version`` is refused.

    One that is out of use may be revoked, and its refusal would be the second in a row. That risk
    is taken only for a value that has no other control, because it has never passed.
    """
    others = [v for v in needed if v in versions]
    if not was_accepted(version, precheck):
        others += versions
    usable = (v for v in others if v is not version and not v.deletion)
    return next((v for v in usable if not _fails(v, precheck.key)), None)


def _fails(version: SecretVersion, key: str) -> bool:
    return key in version.tried and version.tried[key].fails
