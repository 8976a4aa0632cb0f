"""What is left for a service that must leave its version, where none is known to work?"""

from __future__ import annotations

from bridge.decide.versions.target import Target
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.marks import By
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service


def last_resort(service: Service, target: Target, held: SecretVersion) -> SecretVersion | None:
    """Return a good version on which the service was unhealthy by its own fault, if there is any.

    So it is where Swarm takes our own going back for a failed update, and rolls that back: to the
    version that failed. Two others it does not leave:

    1. One that an operator set aside: it would fail again on what he chose.
    2. One that is such a version itself: it would go to and fro without end.
    """
    mark = held.aside_for(service.id)
    if mark and (mark.by == By.OPERATOR or (held.good and mark.by == By.SERVICE)):  # 1, 2
        return None
    for mirror in target.mirrors:
        own, everywhere = mirror.asides.get(service.id), mirror.asides.get("")
        if mirror.good and mirror != held and own and own.by == By.SERVICE and not everywhere:
            return mirror
    return None


def has_suspect(service: Service, target: Target, held: SecretVersion) -> bool:
    """Return whether another version than the one that it is on has yet to be tried alone there."""
    suspect = target.suspect_for(service.id)
    return suspect is not None and suspect != held


def no_way_back(service: Service, target: Target, held: SecretVersion, why: str) -> Hold:
    """Return the hold of a service that should leave its version, and has no other to go to.

    Args:
        held: The version that it is on.
        why: Why that is set aside.
    """
    name = target.secret.name
    message = f"{held.docker_name} is set aside ({why}), and there is no other version"
    failed = next((m for m in target.mirrors if m != held and _has_failed(m, service.id)), None)
    if failed:
        message += f" that works: {service.name} failed on {failed.docker_name}"
        message += f" ({failed.asides[service.id].why})"
    ways = way_on(target, service.id)
    message += f"; {ways}" if ways else ""
    return Hold(secret=name, reason=Reason.NO_WAY_BACK, message=message, service=service.name)


def way_on(target: Target, service_id: str) -> str:
    """Return the commands that lead away from where an operator's rollback has led.

    Empty where no version is set aside by an operator.
    """
    name = target.secret.name
    for mirror in target.mirrors:
        marks = (mirror.asides.get(service_id), mirror.asides.get(""))
        if any(mark and mark.by == By.OPERATOR for mark in marks):
            if mirror.id in target.ended:
                return f"`vault-bridge rotate {name}` makes a new credential"
            return (
                f"`vault-bridge resume {name}` lets it have {mirror.docker_name} again,"
                f" `vault-bridge rollback {name} --to N` another version"
            )
    return ""


def _has_failed(mirror: SecretVersion, service_id: str) -> bool:
    mark = mirror.asides.get(service_id)
    return mark is not None and mark.by != By.OPERATOR
