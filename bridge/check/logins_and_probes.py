"""Checks that `verify` and `precheck` pass as things are; otherwise every rotation would fail.

A check stores nothing, so it cannot know that its last run has ended with a refused login. So it
never logs in to MySQL or MariaDB, which lock an account after a few of those. Nor does it log in
as a user whom the bridge has last seen refused, or twice as one that it sees refused itself.
"""

from collections.abc import Container, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import chain
from operator import attrgetter

from bridge.apply.version_reader import ReadVersion
from bridge.decide.inputs.resolve import resolve_to_whole_paths
from bridge.decide.versions.controls import try_with_controls
from bridge.decide.versions.presented import values_of_version
from bridge.errors import Exit, VaultError
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.configuration.probe import (
    Engine,
    Precheck,
    PrecheckFailure,
    digest_of_prechecks,
    probe_for,
)
from bridge.model.cycle.world import World
from bridge.model.logins import can_lock_account, login_of
from bridge.model.reporting.findings import Finding, Level
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.source import Identity
from bridge.model.versions.tried import Tried
from bridge.servers.database_login import (
    has_driver,
    why_database_is_unreachable,
    why_driver_is_missing,
)
from bridge.servers.prechecks import try_value
from bridge.servers.probe_attempt import ProbeAttempt
from bridge.servers.tls import UnusablePem, client_context

MAX_PARALLEL_CHECKS = 8


@dataclass(frozen=True, kw_only=True, slots=True)
class _Value:
    """The value in use of a secret, or else the one that it will get first.

    Attributes:
        has_successor: Whether Vault has a later version, which the server may expect by now.
        stored: The bridge's own results that have ended with a refused login.
        held_refusal: The bridge's message, if its try of a later value has ended so.
    """

    name: str
    fields: Mapping[str, str] = field(repr=False)
    has_successor: bool
    stored: Mapping[Precheck, Tried]
    held_refusal: str | None


@dataclass(frozen=True, slots=True)
class _Use:
    """One precheck of one entry of the configuration."""

    where: str
    precheck: Precheck
    is_issued: bool
    value: _Value | None

    @property
    def account(self) -> tuple[str, int, str]:
        user = login_of(self.precheck, self.value.fields if self.value else {}).user
        return self.precheck.host, self.precheck.port, user

    @property
    def stored_refusal(self) -> str | None:
        """The bridge's message, if its last login as this user may have been refused."""
        if self.value is None:
            return None
        tried = self.value.stored.get(self.precheck)
        return tried.message if tried else self.value.held_refusal


def check_prechecks(
    desired: Desired, world: World | None, read: ReadVersion, now: float
) -> Iterator[Finding]:
    """Try the value in use at each ``precheck`` of a KV secret, and only connect to the others.

    Args:
        world: None if Vault or the swarm cannot be read.
    """
    by_account = group_by_key((use.account, use) for use in _uses(desired, world, read, now))
    with ThreadPoolExecutor(MAX_PARALLEL_CHECKS) as pool:
        findings = pool.map(lambda uses: list(_check_account(uses)), by_account.values())
        yield from chain.from_iterable(findings)


def _uses(desired: Desired, world: World | None, read: ReadVersion, now: float) -> Iterator[_Use]:
    def value_of(secret: DesiredSecret) -> _Value | None:
        with suppress(VaultError):  # the check of its path reports that
            return _value_in_use(secret, desired, world, read, now) if world else None
        return None

    for secret in desired.secrets:
        value = value_of(secret) if secret.prechecks and not secret.leased else None
        for precheck in secret.prechecks:
            yield _Use(f"secrets.{secret.name}.precheck", precheck, secret.leased, value)

    # A tree may have thousands of paths, and one of them shows whether its precheck works.
    trees = {number: tree for number, tree in enumerate(desired.trees) if tree.prechecks}
    resolved = resolve_to_whole_paths(desired, world).desired.secrets if world and trees else ()
    for number, tree in trees.items():
        paths = (secret for secret in resolved if secret.prechecks is tree.prechecks)
        value = next(filter(None, map(value_of, paths)), None)
        for precheck in tree.prechecks:
            yield _Use(f"trees.{number}.precheck", precheck, is_issued=False, value=value)


def _value_in_use(
    secret: DesiredSecret, desired: Desired, world: World, read: ReadVersion, now: float
) -> _Value | None:
    document = world.vault.paths.get(secret.source)
    current = None
    if document is not None and not isinstance(document, Unreadable):
        _, current = secret.source.current(document, now)
    swarm, instance = world.swarm, desired.instance
    own = [v for v in swarm.versions_of(instance, secret.name) if v.shape == secret.content.shape]
    mirrored = [
        version
        for version in (*own, *swarm.versions_of_fields(instance, secret.name))
        if version.identity.source == secret.source
        and not (version.is_quarantined_for_all or version.identity.is_hand_made)
    ]
    newest = max(mirrored, key=attrgetter("order"), default=None)
    identity = newest.identity if newest else current
    if not isinstance(identity, Identity) or (fields := read(identity)) is None:
        return None
    tested = newest.prechecked if newest else ()
    return _Value(
        name=f"version {identity.version} of {secret.source}",
        fields=values_of_version(fields, tested, secret, desired),
        has_successor=isinstance(current, Identity) and current != identity,
        stored=_results_that_may_lock(secret, mirrored),
        held_refusal=_refusal_of_held_value(secret, swarm),
    )


def _results_that_may_lock(
    secret: DesiredSecret, newest_first: Sequence[SecretVersion]
) -> dict[Precheck, Tried]:
    newest = {version.secret: version for version in reversed(newest_first)}  # one for each field
    return {
        precheck: tried
        for version in newest.values()
        for precheck in secret.prechecks
        if (tried := version.tried.get(precheck.key)) and tried.may_lock
    }


def _refusal_of_held_value(secret: DesiredSecret, swarm: SwarmView) -> str | None:
    verdict = swarm.verdicts.get(secret.name)
    tries = verdict.tries if verdict else None
    if not (verdict and tries and tries.may_lock and tries.count):
        return None
    return verdict.message if tries.digest == digest_of_prechecks(secret.prechecks) else None


def _check_account(uses: Sequence[_Use]) -> Iterator[Finding]:
    """Check the prechecks that log in as one user at one server, one after the other."""
    unreachable = why_database_is_unreachable(uses[0].precheck.host, uses[0].precheck.port)
    refusal = next(filter(None, (use.stored_refusal for use in uses)), None)
    failures: dict[object, PrecheckFailure | None] = {}
    for use in uses:
        precheck, value = use.precheck, use.value
        if obstacle := _obstacle(use, unreachable):
            yield obstacle
            continue
        if use.is_issued:  # a login would need a new credential
            yield Finding(Level.OK, use.where, f"{precheck} accepts connections")
            continue
        if value is None:
            yield _untried(use, "no value of it can be read yet")
            continue

        key = precheck, *map(value.fields.get, sorted(precheck.fields))
        if tried := value.stored.get(precheck):
            message = f"{tried.message} (the bridge's own try, which `retry` repeats)"
            failures[key] = PrecheckFailure(message, is_refusal=tried.fails)
        if key not in failures:
            if risk := _risk_of_lock_out(use, refusal):
                yield risk
                continue
            failures[key] = try_with_controls(precheck, value.fields, None, try_value)
        failure = failures[key]
        if failure and failure.says_no and not failure.is_unsent:
            refusal = failure.message
        yield _finding_for_try(use, value, failure)


def _risk_of_lock_out(use: _Use, refusal: str | None) -> Finding | None:
    if refusal and can_lock_account(use.precheck):
        cause = f"a second refused login could lock the account. The first was: {refusal}"
        return replace(_untried(use, cause), level=Level.WARNING)
    if use.precheck.engine == Engine.MYSQL:
        return _untried(use, "a refused login could lock the account. The bridge itself tries it")
    return None


def _obstacle(use: _Use, unreachable: str | None) -> Finding | None:
    """Return the finding on what keeps the bridge from asking a server at all."""
    precheck = use.precheck
    if not has_driver(precheck.engine):
        message = f"{precheck}: {why_driver_is_missing(precheck.engine)}"
        return Finding(Level.ERROR, use.where, message, Exit.HELD)
    effect = "no credential would be delivered" if use.is_issued else "new values would wait"
    if unreachable:
        message = (
            f"{precheck}: {unreachable}, so {effect}; correct the address,"
            f" or connect the bridge to the {'database' if use.is_issued else 'server'}'s network"
        )
        # The database of a KV value may be deployed only once the first version is mirrored.
        level, code = (Level.ERROR, Exit.HELD) if use.is_issued else (Level.WARNING, Exit.DONE)
        return Finding(level, use.where, message, code, unreachable=precheck.host)
    try:
        if precheck.ca_file:
            client_context(precheck.ca_file)
    except UnusablePem as error:
        # Only the stack's service may have that file.
        message = f"{error.strerror}. Unless the bridge has that file, {effect}"
        return Finding(Level.WARNING, use.where, message)
    return None


def _untried(use: _Use, cause: str) -> Finding:
    message = f"{use.precheck} accepts connections, but the value was not tried, since {cause}"
    return Finding(Level.NOTE, use.where, message)


def _finding_for_try(use: _Use, value: _Value, failure: PrecheckFailure | None) -> Finding:
    if failure is None:
        message = f"{use.precheck} accepts {value.name}, and refuses a wrong value"
        return Finding(Level.OK, use.where, message)
    if failure.is_blind:
        advice = "name a URL that needs the value, or let the server ask the bridge for a password"
        return Finding(Level.ERROR, use.where, f"{failure.message}; {advice}", Exit.HELD)
    message = f"{value.name} does not pass: {failure.message}"
    if not (failure.is_refusal or failure.is_answer):
        return Finding(Level.WARNING, use.where, message)
    if value.has_successor:
        message += ". Correct `precheck`, unless the server has moved to Vault's newer version"
        return Finding(Level.WARNING, use.where, message)
    message += ". Correct `precheck`, or write a value that the server accepts"
    return Finding(Level.ERROR, use.where, message, Exit.HELD)


def check_probes(desired: Desired, services: Container[str]) -> Iterator[Finding]:
    """Run the probe of each mapped service once, against its current state.

    Args:
        services: Names of the services that exist in the swarm.
    """
    mapped = dict.fromkeys(m.service for s in desired.secrets for m in s.services)
    probes = {
        name: probe
        for name in mapped
        if name in services and (probe := probe_for(name, desired.verify))
    }
    with ThreadPoolExecutor(MAX_PARALLEL_CHECKS) as pool:
        failures = pool.map(lambda name: ProbeAttempt(probes[name], name).run(), probes)
        for (name, probe), failure in zip(probes.items(), failures, strict=True):
            where = f"verify.{probe.services}"
            if failure:
                yield Finding(Level.ERROR, where, f"{name} does not pass: {failure}", Exit.HELD)
            else:
                yield Finding(Level.OK, where, f"{name} passes")
