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
from bridge.decide.versions.rollback_targets import requested_rollback_target
from bridge.decide.versions.try_results import prechecks_of_field, versions_in_use
from bridge.model.backoff import backoff_delay
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.configuration.probe import Precheck
from bridge.model.cycle.actions import Chain, NoteState, RollService
from bridge.model.cycle.conditions import Condition
from bridge.model.cycle.plan import Plan
from bridge.model.stored.marks import version_ids_in_references
from bridge.model.stored.refusals import DELAYS_WITHOUT_ANSWER
from bridge.model.stored.requests import REQUEST_PREFIX, RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.former_value import Answer
from bridge.model.versions.source import Identity
from bridge.model.versions.tried import Tried, TryResult

DAY = 86400.0

LONG_INTERVAL = 3600.0
"""From this interval on, the time of each try is stored, so that a restart adds none."""

FRESH_SECONDS = 60.0
"""Seconds for which the try before a rollback counts for those of further services."""

_Awaited = Mapping[str, Sequence[SecretVersion]]
"""The secrets that a plan rolls back or retries, each with the rollback's targets."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Watched:
    """A version at one precheck.

    Attributes:
        write: The write with the fields to try.
        control: Another write that is expected to pass, if any.
        is_former: Whether its value may be revoked.
        is_urgent: Whether a rollback or a command waits for the result.
        occasion: Stands for the operator's command that waits; empty if none does.
    """

    secret: DesiredSecret
    version: SecretVersion
    precheck: Precheck
    write: Identity
    control: Identity | None = None
    is_former: bool = False
    is_urgent: bool = False
    occasion: str = ""

    @property
    def key(self) -> tuple[str, str]:
        """The version's id, and the key of the precheck."""
        return self.version.id, self.precheck.key

    def interval(self, tried: Tried | None) -> float:
        """Return the seconds between its tries."""
        is_daily = self.is_former and tried is not None and tried.result == TryResult.STILL_WORKS
        return max(DAY, self.precheck.every) if is_daily else self.precheck.every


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
        is_retry = swarm.pending_request(RequestCommand.RETRY, secret.name)
        if is_retry and failed_precheck(secret.name, swarm):
            continue  # the one login that `retry` allows is for the held value
        watched += _values_in_use(secret, awaited, context)
        watched += _former_values(secret, condition, awaited, context)
    watched += (
        Watched(secret=secret, version=v, precheck=each, write=v.identity)
        for v in generations_to_precheck(desired, swarm)
        if (secret := secrets[v.secret])
        for each in secret.prechecks
    )
    return sorted(watched, key=lambda each: not each.is_urgent)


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
    in_use, targets = versions_in_use(versions, context.swarm), awaited.get(secret.name, ())
    tried = [v for v in versions if (v in in_use or v in targets) and not v.identity.is_hand_made]
    for precheck in secret.prechecks:
        if secret.field_of and secret.content.field == precheck.user_field and not targets:
            continue  # the field of its password stands for the login
        key = precheck.key
        comparable = [v for v in versions if _may_have_fields_of(precheck, v, secret)]
        for version in (v for v in tried if v in comparable):
            control = _control_for(version, key, comparable, in_use)
            yield Watched(
                secret=secret,
                version=version,
                precheck=precheck,
                write=_write_to_try(version, precheck, awaited, context),
                control=_write_to_try(control, precheck, awaited, context) if control else None,
                is_urgent=secret.name in awaited,
                occasion=_occasion(secret.name, awaited, context.swarm),
            )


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
                    write=version.identity,
                    control=_write_to_try(control, precheck, awaited, context),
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
    if version.fields is None or version.shape == secret.content.shape:
        return True
    return not precheck.fields.isdisjoint(version.fields.dates)


def _occasion(name: str, awaited: _Awaited, swarm: SwarmView) -> str:
    request = swarm.operator_requests.get(name) if name in awaited else None
    return f"{request.do} {request.at}" if request and not request.refused else ""


def _write_to_try(
    version: SecretVersion, precheck: Precheck, awaited: _Awaited, context: Context
) -> Identity:
    """A field of `files: all` gets no version from a write that only changes its siblings."""
    if not version.field_of:
        return version.identity
    names = [f"{version.field_of}_{field}" for field in precheck.fields]
    if version in awaited.get(version.secret, ()):
        together = [target for name in names for target in awaited.get(name, ())]
    else:
        versions = (context.swarm.versions_of(context.instance, name) for name in names)
        together = [v for each in versions for v in versions_in_use(each, context.swarm)[:1]]
    if version not in together:
        return version.identity
    return max((each.identity for each in together), key=lambda write: write.order)


def _control_for(
    version: SecretVersion,
    key: str,
    versions: Sequence[SecretVersion],
    in_use: Sequence[SecretVersion],
) -> SecretVersion | None:
    """Return the version to try if ``version`` is refused.

    One that is out of use may be revoked, and its refusal would be the second in a row. That risk
    is taken only for a value that has no other control, because it has never passed.
    """
    result = version.tried.get(key)
    others = [v for v in in_use if v in versions]
    if not (result and result.has_passed):
        others += versions
    usable = (v for v in others if v is not version and not v.identity.is_hand_made)
    return next((v for v in usable if not (_fails(v, key) or v.deletion)), None)


def _fails(version: SecretVersion, key: str) -> bool:
    return key in version.tried and version.tried[key].fails
