"""Remembers the retired version to which an operator has rolled a service back.

Say that an operator runs `docker service rollback api`, which returns to the retired `db_v1`. The
spec now looks as if an old stack file had been deployed, which the bridge would repair. Swarm shows
the rollback only until the next write of the service, and `resume` drops the quarantine. So a label
on `db_v1` records the operator's choice.
"""

from __future__ import annotations

from collections.abc import Iterator

from bridge.decide.context import Context
from bridge.decide.services.retired import is_retired
from bridge.decide.versions.target import SecretTarget
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.rollout import ROLLED_BACK
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import CHOSEN


def did_operator_roll_back_to_version(
    version: SecretVersion, service: Service, target: SecretTarget, swarm: SwarmView
) -> bool:
    """Return whether a service has a version because an operator rolled it back."""
    return _has_operator_rollback_label(version, service.id, swarm) or _spec_shows_manual_rollback(
        version, service, target
    )


def _has_operator_rollback_label(version: SecretVersion, service_id: str, swarm: SwarmView) -> bool:
    return CHOSEN + service_id in swarm.secret_by_id[version.id].labels


def _spec_shows_manual_rollback(
    version: SecretVersion, service: Service, target: SecretTarget
) -> bool:
    if service.update not in ROLLED_BACK or service.previous is None:
        return False  # only an operator's rollback leaves a previous spec
    for left in target.all_versions:
        if left.id in service.previous and left.id != version.id:
            # Undoing a repair restores the version of a stale deploy, which is nobody's choice.
            return not left.only_undid_manual_change(service.id)
    return False


def record_operator_rollbacks(target: SecretTarget, context: Context) -> Iterator[Annotate]:
    """Label each retired version to which an operator has rolled a service back.

    Drop the label once the service's spec no longer has that version.
    """
    swarm = context.swarm
    for version in target.all_versions:
        for service in swarm.services_by_secret.get(version.id, ()):
            if (
                not _spec_shows_manual_rollback(version, service, target)
                or version.id in target.retired_ids
            ):
                continue
            if is_retired(version, target) and not _has_operator_rollback_label(
                version, service.id, swarm
            ):
                why = f"an operator rolled {service.name} back to it"
                put = {CHOSEN + service.id: timestamp(context.now)}
                yield Annotate.for_version(version, reason=Reason.SUPERSEDED, why=why, put=put)
        if drop := frozenset(_obsolete_operator_rollback_labels(version, swarm)):
            why = "a service that an operator rolled back to it has moved on"
            yield Annotate.for_version(version, reason=Reason.SUPERSEDED, why=why, drop=drop)


def _obsolete_operator_rollback_labels(version: SecretVersion, swarm: SwarmView) -> Iterator[str]:
    for service_id in version.about:
        if _has_operator_rollback_label(version, service_id, swarm):
            service = swarm.service_by_id.get(service_id)
            if service and version.id not in service.secret_ids:
                yield CHOSEN + service_id
