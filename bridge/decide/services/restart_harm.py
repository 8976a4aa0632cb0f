"""Says whether the restart that a rotation causes may harm a service, so that it needs `approve`.

A restart seals a Vault server. A database may read its password file only at its first set-up. And
with `start-first`, the old and the new task may write to one volume at once. The cycle and all
commands ask ``restart_harms``.
"""

from collections.abc import Collection, Iterable, Iterator
from enum import Enum

from bridge.model.advice.step import Command, Step, Steps
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.configuration.hand_made_names import match_hand_made_name
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.restart_risks import NO_RISKS
from bridge.model.swarm.service import Service, mount_path_of
from bridge.model.swarm.view import SwarmView


class Harm(Enum):
    """The damage that a restart may do, with the cause as messages name it."""

    SEALS_VAULT = "it seems to be Vault or OpenBao, which a restart seals"
    KEEPS_FIRST_VALUE = (
        "it seems to be a database that reads this file only at its first set-up, and would go on"
        " accepting only the former value"
    )
    TWO_WRITERS = "with `start-first`, its old and its new task would write to one mount at once"


_PAGE = "reference/holds.md#a-restart-that-may-do-harm"
_REMEDIES = {
    Harm.SEALS_VAULT: "give it a secret that the bridge does not manage",
    Harm.KEEPS_FIRST_VALUE: "give it a secret that the bridge does not manage",
    Harm.TWO_WRITERS: "give it `order: stop-first` in `update_config` and `rollback_config`",
}
_SAFE_IF = {
    Harm.SEALS_VAULT: "it unseals itself",
    Harm.KEEPS_FIRST_VALUE: "it reads the file at each start",
    Harm.TWO_WRITERS: "two tasks can share its files, such as uploads",
}
_APPROVE_IF = {
    Harm.SEALS_VAULT: "somebody is ready to unseal it",
    Harm.KEEPS_FIRST_VALUE: "you have set the new value in the database",
    Harm.TWO_WRITERS: "two tasks can share its files this once",
}


def restart_harms(
    service: Service, targets: Iterable[str], desired: Desired, swarm: SwarmView
) -> list[Harm]:
    """Return the harms of restarting a service with new content in the files ``targets``."""
    risks = service.restart_risks
    if risks is NO_RISKS or service.is_job or desired.rollout.is_restart_safe(service.name):
        return []
    if swarm.own_task and swarm.own_task.service_id == service.id:
        return []  # the bridge, in a stack that `init` did not write
    harms = []
    if risks.seems_vault:
        harms.append(Harm.SEALS_VAULT)
    if not risks.setup_files.isdisjoint(map(mount_path_of, targets)):
        harms.append(Harm.KEEPS_FIRST_VALUE)
    if risks.overlaps_on_mount:
        harms.append(Harm.TWO_WRITERS)
    return harms


def describe_harms(service: str, harms: Collection[Harm]) -> str:
    """Return the causes of a hold, and the line of the configuration that overrides them."""
    causes = ", and ".join(harm.value for harm in harms)
    safe_if = " and ".join(_SAFE_IF[harm] for harm in harms)
    return f"{causes}. If {safe_if}, set `rollout.services.{service}.restart: safe`"


def steps_against_harms(harms: Collection[Harm]) -> Steps:
    """Return the ways to end the hold, the safest first."""
    remedy = ", and ".join(dict.fromkeys(_REMEDIES[harm] for harm in harms))
    approve_if = " and ".join(_APPROVE_IF[harm] for harm in harms)
    return (
        Step(remedy, page=_PAGE),
        Step("allow the restart for this version", Command("approve"), when=approve_if),
    )


def services_harmed_by_rotation(
    secret: DesiredSecret, desired: Desired, swarm: SwarmView, adopted: Collection[str] = ()
) -> Iterator[tuple[Service, list[Harm]]]:
    """Yield each service that the next version of a secret may harm, with the harms.

    Args:
        adopted: Ids of further Docker secrets that are about to become versions of the secret.
    """
    for service in swarm.services:
        if service.restart_risks is NO_RISKS:
            continue
        targets = _targets_of_secret(service, secret, desired.instance, swarm, adopted)
        if targets and (harms := restart_harms(service, targets, desired, swarm)):
            yield service, harms


def _targets_of_secret(
    service: Service,
    secret: DesiredSecret,
    instance: str,
    swarm: SwarmView,
    adopted: Collection[str],
) -> set[str]:
    """Return the files that the service has from a secret, or gets by a rotation or an adoption."""
    own_ids = {version.id for version in swarm.versions_of(instance, secret.name)}
    own_ids.update(swarm.ids_being_adopted(secret.name), adopted)
    aliases = {name for _, name in secret.aliases}
    targets = set()
    for ref in service.references:
        is_hand_made = ref.secret_id not in swarm.version_by_id and (
            ref.secret_name in aliases or match_hand_made_name(secret, ref.secret_name)
        )
        if is_hand_made or ref.secret_id in own_ids:
            targets.add(ref.target)
    for mapping in secret.services:
        if mapping.service == service.name:
            targets.update(file.target for file in mapping.files if file.target)
            return targets or set(secret.names.values())  # the default targets
    return targets


def services_awaiting_restart(
    secret: DesiredSecret, newest: SecretVersion | None, desired: Desired, swarm: SwarmView
) -> list[str]:
    """Return the names of the services for whose restart `approve` is needed, now or soon.

    Args:
        newest: The version to approve; None if it is not mirrored yet.
    """
    return sorted(
        service.name
        for service, _ in services_harmed_by_rotation(secret, desired, swarm)
        if newest is None or _may_need_update(service, newest, swarm)
    )


def _may_need_update(service: Service, newest: SecretVersion, swarm: SwarmView) -> bool:
    versions = swarm.versions_of(newest.instance, newest.secret)
    present = service.secret_ids.intersection(version.id for version in versions)
    if present != {newest.id} or newest.secret in swarm.fields:
        return True
    # Its rollback belongs to the same approval.
    return newest.is_rolling_to(service.id) or bool(newest.failed_or_blocked_at(service.id))
