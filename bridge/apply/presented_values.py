"""Reads from Vault the values that a precheck presents, and finds the fields that its pass tests.

``decide/versions/presented.py`` has the rules. Each function raises ``VaultError``.
"""

from collections.abc import Collection
from functools import partial

from bridge.apply.version_reader import ReadVersion, read_kv_fields
from bridge.decide.context import Context
from bridge.decide.versions.controls import differs
from bridge.decide.versions.presented import (
    Fields,
    fields_for_which_pass_counts,
    values_as_delivered,
    values_of_version,
)
from bridge.decide.versions.try_results import version_that_worked
from bridge.decide.watched import Watched, Writes
from bridge.errors import VaultRefused
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.configuration.probe import Precheck
from bridge.model.logins import Values, fields_tested
from bridge.model.stored.secret_version import SecretVersion


def values_of(
    writes: Writes | None, secret: DesiredSecret, context: Context, read: ReadVersion
) -> Values | None:
    """Return the values of a mirrored version; None if Vault cannot supply them."""
    if writes is None or not (fields := _fields_of(writes, read)):
        return None
    return values_of_version(fields, writes.tested, secret, context.desired)


def tested_fields(
    passed: Collection[Precheck],
    fields: Fields,
    secret: DesiredSecret,
    worked: SecretVersion | None,
    context: Context,
    read: ReadVersion,
) -> frozenset[str]:
    """Return the fields of a write that count as tested once some prechecks have passed."""
    desired = context.desired
    values = values_as_delivered(fields, secret, desired)
    in_use = values_of(Writes.of(worked), secret, context, read)
    sent = {name for precheck in passed for name in fields_tested(precheck, values, in_use)}
    read_version = partial(read_kv_fields, read=read)
    return frozenset(
        fields_for_which_pass_counts(
            sent, fields, secret, worked, desired=desired, swarm=context.swarm, read=read_version
        )
    )


def fields_that_a_pass_tests(
    watched: Watched, context: Context, read: ReadVersion
) -> frozenset[str]:
    """Return ``tested_fields`` for a version that is mirrored already."""
    version, secret = watched.version, watched.secret
    if watched.is_former or version.leased:
        return frozenset()
    fields = _fields_of(watched.writes, read)
    if fields is None or version.shape not in ("", secret.content.shape):
        return frozenset()
    sent = values_of_version(fields, watched.writes.tested, secret, context.desired)
    if differs(watched.precheck, sent, values_as_delivered(fields, secret, context.desired)):
        return frozenset()  # tasks may keep the newline
    versions = context.swarm.versions_of(context.instance, secret.name)
    worked = version_that_worked([v for v in versions if v.order < version.order])
    return tested_fields([watched.precheck], fields, secret, worked, context, read)


def _fields_of(writes: Writes, read: ReadVersion) -> Fields | None:
    if writes.own.is_hand_made or writes.own.source.leased:
        return None
    try:
        fields = read(writes.own)
        later = {name: (read(write) or {}).get(name) for name, write in writes.later}
    except VaultRefused:
        return None  # it is deleted, or its path has left the policy
    return {**fields, **later} if fields else None
