"""Checks whether the old and the new password of static roles can be valid together."""

from __future__ import annotations

from collections.abc import Iterator

from bridge.errors import Exit
from bridge.model.configuration.desired import Desired
from bridge.model.reporting.findings import Finding, Level
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import NEVER_ROTATED, StaticDocument
from bridge.sources.lives import OUTAGE, span
from bridge.sources.static.source import StaticRoles


def check_static(source: StaticRoles, seen: StaticDocument, desired: Desired) -> Iterator[Finding]:
    """Report whether the old and the new password can be valid together."""
    timeout = desired.rollout.timeout
    for secret in (secret for secret in desired.secrets if secret.source == source):
        where, rules = f"secrets.{secret.name}", secret.lease
        yield from _check_imported(source, seen, where)
        if len(source.roles) == 1:
            message = (
                f"{source.roles[0]} is alone, so each rotation invalidates the password in use: new"
                " logins fail until each task is replaced; name a second static role"
            )
            yield Finding(Level.WARNING, where, message)
            continue
        yield from _check_schedules(seen, where, timeout)
        for name, role in seen.roles.items():
            if not role.period:
                continue
            left = rules.rotate_before * role.period
            if role.period < (rules.rotate_every or 0):
                message = (
                    f"Vault rotates {name} each {span(role.period)} by itself, before"
                    f" lease.rotate_every ({span(rules.rotate_every or 0)}): the password in use"
                    " would change in between; set its `rotation_period` much higher"
                )
            elif left < 2 * timeout + OUTAGE:
                message = (
                    f"Vault rotates {name} each {span(role.period)} by itself, and {span(left)}"
                    " of that (lease.rotate_before) are too little for two rolls and an outage:"
                    " set its `rotation_period` much higher"
                )
            else:
                period = f"each {span(role.period)}"
                message = f"{name}: Vault rotates it {period} by itself, the bridge before that"
                yield Finding(Level.OK, where, message)
                continue
            yield Finding(Level.ERROR, where, message, Exit.HELD)


def _check_imported(source: StaticRoles, seen: StaticDocument, where: str) -> Iterator[Finding]:
    """Report roles that Vault has never rotated."""
    first = source.roles[0]
    for name in (name for name, role in seen.roles.items() if role.rotated == NEVER_ROTATED):
        if len(source.roles) == 1:
            yield Finding(Level.ERROR, where, source.never_rotated(name), Exit.HELD)
        else:
            message = (
                f"Vault has never rotated {name}: its present password is valid until the bridge"
                " first takes that role"
            )
            message += f"; the bridge begins with {source.roles[1]}" if name == first else ""
            yield Finding(Level.WARNING, where, message)


def _check_schedules(seen: StaticDocument, where: str, timeout: float) -> Iterator[Finding]:
    """Report on roles with a ``rotation_schedule``. Vault tells only the next time of each."""
    times = {name: role.scheduled for name, role in seen.roles.items() if role.scheduled}
    if not times:
        return
    when = " and ".join(f"{name} at {timestamp(round(at / 60) * 60)}" for name, at in times.items())
    when, needed = f"by `rotation_schedule` Vault rotates {when}", 2 * timeout
    gap = round((max(times.values()) - min(times.values())) / 60) * 60
    if len(times) > 1 and gap < needed:
        message = (
            f"{when}: too close together to move services from one to the other, so logins can"
            f" fail; give both roles a long `rotation_period`, or schedules {span(needed)} or more"
            " apart"
        )
        yield Finding(Level.ERROR, where, message, Exit.HELD)
    else:
        message = (
            f"{when}: the bridge switches roles before that, but cannot check that later rotations"
            f" are {span(needed)} or more apart; a long `rotation_period` is safer"
        )
        yield Finding(Level.WARNING, where, message)
