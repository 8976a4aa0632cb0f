"""Says where a mirrored version stands, and why it is set aside.

Say that `db_v2` fails on `api`, which returns to `db_v1`. The page says "v2 failed, rolled back",
and ``wait`` says "v2 failed on api and was rolled back". Both word the same ``Setback``.
"""

from dataclasses import dataclass
from typing import Literal

from bridge.model.cycle.conditions import Condition
from bridge.model.stored.history import VersionHistory
from bridge.model.stored.marks import FAILURE_CAUSES
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView

SET_ASIDE_IN_PART = "set aside in part"


@dataclass(frozen=True, kw_only=True, slots=True)
class Setback:
    """The reason why a version is set aside, and whether services have left it.

    Attributes:
        cause: "suspected" if a service failed on it, but another cause is possible.
        services: The names of the services concerned; empty if all are, or if they are gone.
        is_rolled_back: Whether those services had the version, and no longer have it in a task or
            in their spec.
    """

    cause: Literal["failed", "suspected", "set aside"]
    services: list[str]
    is_rolled_back: bool
    is_on_removed_service: bool


def setback_of(version: SecretVersion, swarm: SwarmView) -> Setback | None:
    """Return why a version is set aside; None if it is not."""
    if not version.quarantined:
        return None
    ids = set(version.failed_service_ids or version.quarantined_for)
    users = {task.service_id for task in swarm.tasks_by_secret.get(version.id, ())}
    users |= {service.id for service in swarm.services_by_secret.get(version.id, ())}
    have_left = not users if "" in ids else users.isdisjoint(ids)
    return Setback(
        cause=_cause_of_quarantine(version),
        services=sorted(swarm.service_by_id[id_].name for id_ in ids if id_ in swarm.service_by_id),
        is_rolled_back=have_left and VersionHistory(version).reached_a_service,
        is_on_removed_service=swarm.failure_on_removed_service(version) is not None,
    )


def _cause_of_quarantine(version: SecretVersion) -> Literal["failed", "suspected", "set aside"]:
    if version.failed_service_ids:
        return "failed"
    return "suspected" if version.quarantine_messages(*FAILURE_CAUSES) else "set aside"


def standing_of(version: SecretVersion, condition: Condition) -> str:
    """Return what became of a version, as the JSON key ``standing`` has it."""
    if version.leased and version.leased.is_retiring_or_invalid:
        if version.leased.gone_at:
            return "ended"
        return "retiring" if version.leased.retiring else "dead"
    if version.quarantined:
        return "set aside" if version.is_quarantined_for_all else SET_ASIDE_IN_PART
    if version.has_failed:
        return "failed" if version.unused else "failed before"
    if version.unused:
        # The label alone allows no revocation: the version may hold the password in use.
        if version.identity.version in condition.unused:
            return "unused"
        return "replaced" if version.counts_as_working_anywhere else "never confirmed"
    if version.confirmed:
        return "good"
    attempts = VersionHistory(version).attempts.values()
    return "untried" if any(attempt.untried for attempt in attempts) else "on trial"
