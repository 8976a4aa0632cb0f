"""Says whether the restart that a rotation causes may harm a service, so that it is held.

A service with a writable mount is restarted only if its next task is known to find the data, and to
have it alone. Two guesses hold further services: a restart seals a Vault server, and a database may
read a value only at its first set-up. The cycle and all commands ask ``restart_harms``.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field, replace

from bridge.decide.services.clusters import is_due_back_on_alias
from bridge.decide.versions.databases import (
    database_values,
    is_certificate_or_key,
    is_leased_login,
    may_restart_do_harm,
    seems_database,
)
from bridge.model.advice.step import Command, Step, Steps
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.configuration.hand_made_names import match_hand_made_name
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.restart_risks import NO_RISKS
from bridge.model.swarm.service import Service, ServiceMode, Task
from bridge.model.swarm.view import SwarmView, group_by_key


@dataclass(frozen=True, kw_only=True, slots=True)
class Harm:
    """The damage that a restart may do, in the words of messages.

    Attributes:
        safe_if: When `restart: safe` is right.
        approve_if: When `approve` is right; None if the restart would lose data. One approval
            covers all services of a secret, so it never passes such a harm.
        constraint: The placement constraint that is its cure, if there is one.
        ends_if_shared: Whether listing a folder in ``rollout.shared_folders`` may end it.
    """

    cause: str
    cure: str
    safe_if: str
    approve_if: str | None = field(default=None, compare=False)
    constraint: str | None = None
    ends_if_shared: bool = field(default=False, compare=False)


HOLDS_PAGE = "reference/holds.md#a-restart-that-may-do-harm"
_OWN_SECRET = "give it a secret that the bridge does not manage"  # noqa: S105 a message
_SHARED, _SHARED_ONCE = "two tasks can share its files", "two tasks can share its files this once"

SEALS_VAULT = Harm(
    cause="it seems to be Vault or OpenBao, which a restart seals",
    cure=_OWN_SECRET,
    safe_if="it unseals itself",
    approve_if="somebody is ready to unseal it",
)
KEEPS_FIRST_VALUE = Harm(
    cause="it seems to be a database, which may read this value only at its first set-up, and would"
    " then accept only the former one",
    cure=_OWN_SECRET,
    safe_if="it reads the value at each start",
    approve_if="you have set the new value in the database",
)
LOSES_DATABASE = Harm(
    cause="no mount has its database's data folder, so its next task would start without the data",
    cure="dump its data, mount a volume at its data folder, and restore the data there",
    safe_if="it has no data to lose",
)
STARTS_FIRST = Harm(
    cause="with `start-first`, its old and its new task would write to one mount at once",
    cure="give it `order: stop-first` in `update_config` and `rollback_config`",
    safe_if=_SHARED,
    approve_if=_SHARED_ONCE,
)
STOPS_SLOWLY = Harm(
    cause="Swarm waits only 60 s of its `stop_grace_period`, so its old and its new task could"
    " write to one mount at once",
    cure="give it `stop_grace_period: 50s` once its tasks have stopped, as after scaling it to 0",
    safe_if=_SHARED,
    approve_if=_SHARED_ONCE,
)


def _leaves_data_behind(service: Service, nodes: Collection[str]) -> Harm:
    constraint = f"node.hostname == {min(nodes)}" if len(nodes) == 1 else None
    cure = "give it a placement constraint that only the nodes with its data meet"
    if constraint:
        cure = f"give it the placement constraint `{constraint}`"
    elif service.restart_risks.has_mount_per_slot:
        cure = "make each replica a service of its own, with a constraint for the node of its data"
    elif nodes:
        cure += ", and `max_replicas_per_node: 1` or `mode: global`"
    return Harm(
        cause="its next task could start on another node, which lacks the data of its local mount",
        cure=cure,
        safe_if="it can start without that data",
        constraint=constraint,
    )


def restart_harms(
    service: Service,
    secret: DesiredSecret,
    version: SecretVersion | None,
    files: Iterable[str],
    desired: Desired,
    swarm: SwarmView,
) -> list[Harm]:
    """Return the harms of restarting a service with new content in some files of a secret.

    Args:
        version: One that shows which files are certificates; None if there is none yet.
    """
    risks = service.restart_risks
    if risks is NO_RISKS or not may_restart_do_harm(service, desired, swarm):
        return []
    if is_leased_login(secret):
        return _harms_to_mounts(service, desired, swarm)  # a guess must not let a login expire
    harms = harms_to_data(service, desired, swarm)
    if risks.seems_vault:
        harms.append(SEALS_VAULT)
    is_value = any(not (version and is_certificate_or_key(version, file)) for file in files)
    if is_value and not secret.leased and seems_database(service, swarm):
        harms.append(KEEPS_FIRST_VALUE)
    return harms


def harms_to_data(service: Service, desired: Desired, swarm: SwarmView) -> list[Harm]:
    """Return the harms of any restart to a service's data, even with the same values."""
    if not may_restart_do_harm(service, desired, swarm):
        return []
    harms = _harms_to_mounts(service, desired, swarm)
    if seems_database(service, swarm) and not service.restart_risks.keeps_database:
        harms.append(LOSES_DATABASE)
    return harms


def _harms_to_mounts(service: Service, desired: Desired, swarm: SwarmView) -> list[Harm]:
    tasks = swarm.tasks_by_service.get(service.id, ())
    # A task that is about to replace a crashed one counts, or a failure would hold its rollback.
    placed = [task for task in tasks if task.node and task.live and not task.should_stop]
    local_mounts = service.restart_risks.local_mounts(desired.rollout.shared_folders)
    if not local_mounts:
        return _harms_of_overlap(service, placed)

    by_node = group_by_key((task.node, task) for task in placed)
    harms = _harms_of_overlap(service, max(by_node.values(), key=_count_slots, default=()))
    if _may_task_move_from_its_data(service, set(by_node), swarm):
        harms.append(_leaves_data_behind(service, [swarm.node_names.get(n, n) for n in by_node]))
    if not any(local_mounts):
        return harms  # a named volume lies in no folder that could be listed
    if_shared = _harms_of_overlap(service, placed)
    return [replace(harm, ends_if_shared=harm not in if_shared) for harm in harms]


def _harms_of_overlap(service: Service, tasks_on_one_mount: Iterable[Task]) -> list[Harm]:
    """Return the ways in which an old and a new task could write to one mount at once."""
    risks = service.restart_risks
    if _count_slots(tasks_on_one_mount) > 1 and not risks.has_mount_per_slot:
        return []  # two tasks share it already
    harms = [STARTS_FIRST] * risks.starts_first + [STOPS_SLOWLY] * risks.stops_slowly
    if risks.has_database_folder:
        return [replace(harm, approve_if=None) for harm in harms]  # two servers corrupt its data
    return harms


def _count_slots(tasks: Iterable[Task]) -> int:
    # The two tasks of one slot in a `start-first` update count as one.
    return len({task.slot_key for task in tasks})


def _may_task_move_from_its_data(service: Service, with_data: set[str], swarm: SwarmView) -> bool:
    if service.kind == ServiceMode.GLOBAL:
        return False  # each task is replaced on its own node
    if not swarm.all_nodes:
        return True  # some node is unknown
    fitting = {node.id for node in swarm.all_nodes if node.may_accept_task(service.constraints)}
    if len(with_data | fitting) <= 1:
        return False
    # A task on each node is not enough. Swarm places a successor while the old task still has its
    # reservation, and takes another node if there is no room.
    risks = service.restart_risks
    return risks.has_mount_per_slot or not (risks.has_one_task_per_node and fitting <= with_data)


def describe_harms(service: str, harms: Collection[Harm]) -> str:
    """Return the causes of a hold, and the lines of the configuration that override them."""
    text = _join(harm.cause for harm in harms)
    if any(harm.ends_if_shared for harm in harms):
        text += ". If all nodes share its mounted folder, list that in `rollout.shared_folders`"
    safe_if = _join(harm.safe_if for harm in harms)
    return f"{text}. If {safe_if}, set `rollout.services.{service}.restart: safe`"


def steps_that_prevent_harms(service: str, harms: Collection[Harm]) -> Steps:
    """Return the changes to a service after which no rotation is held."""
    cure = f"change {service}: {_join(harm.cure for harm in harms)}"
    steps = (Step(cure, page=HOLDS_PAGE),)
    if {SEALS_VAULT, KEEPS_FIRST_VALUE, LOSES_DATABASE}.isdisjoint(harms):
        return (*steps, Step("add `:ro` to its mounts", when="it only reads them"))
    return steps


def steps_against_harms(service: str, harms: Collection[Harm], approve: Command) -> Steps:
    """Return the ways to end the hold of a version, the safest first."""
    if KEEPS_FIRST_VALUE not in harms:
        steps = steps_that_prevent_harms(service, harms)
        if would_lose_data(harms):
            return steps
        approve_if = _join(harm.approve_if or "" for harm in harms)
        return (*steps, Step("allow the restart for this version", approve, when=approve_if))
    # No change to the service makes its database accept the value.
    others = [harm for harm in harms if harm != KEEPS_FIRST_VALUE]
    text = (
        f"set the new value in {service}'s database, and approve it at once, since new logins fail"
        " until the clients have it"
    )
    allow = Step(text, approve, page=HOLDS_PAGE, then=bool(others))
    return (steps_that_prevent_harms(service, others)[0], allow) if others else (allow,)


def would_lose_data(harms: Iterable[Harm]) -> bool:
    """Return whether any of the harms is one that no approval passes."""
    return any(harm.approve_if is None for harm in harms)


def _join(clauses: Iterable[str]) -> str:
    return ", and ".join(dict.fromkeys(clauses))


def services_harmed_by_rotation(
    secret: DesiredSecret,
    desired: Desired,
    swarm: SwarmView,
    adopted: Collection[str] = (),
    moving_in: Collection[str] = (),
) -> Iterator[tuple[Service, list[Harm]]]:
    """Yield each service that the next version of a secret may harm, with the harms.

    Args:
        adopted: Ids of further Docker secrets that are about to become versions of the secret.
        moving_in: Names of further services, which are about to get it in place of a variable.
    """
    versions = swarm.versions_of(desired.instance, secret.name)
    own_ids = {*(each.id for each in versions), *swarm.ids_being_adopted(secret.name), *adopted}
    newest = versions[0] if versions else None
    for service in swarm.services:
        if service.restart_risks is NO_RISKS:
            continue
        files = _files_of_secret(service, secret, own_ids, swarm)
        if not files and service.name in moving_in:
            files = set(secret.names)
        if files and (harms := restart_harms(service, secret, newest, files, desired, swarm)):
            yield service, harms


def _files_of_secret(
    service: Service, secret: DesiredSecret, own_ids: Collection[str], swarm: SwarmView
) -> set[str]:
    """Return the files that the service has from a secret, or gets by a rotation or an adoption."""
    file_by_alias = {name: file for file, name in secret.aliases}
    files = set()
    for ref in service.references:
        if ref.secret_id in own_ids:
            files.add(ref.file)
        elif ref.secret_id in swarm.version_by_id:
            continue
        elif ref.secret_name in file_by_alias:
            files.add(file_by_alias[ref.secret_name])
        elif match := match_hand_made_name(secret, ref.secret_name):
            files.add(match.file)
    if not files and any(mapping.service == service.name for mapping in secret.services):
        return set(secret.names)
    return files


def services_awaiting_restart(
    secret: DesiredSecret, newest: SecretVersion | None, desired: Desired, swarm: SwarmView
) -> dict[str, list[Harm]]:
    """Return the services that are held for a restart, now or soon, with the harms, by name.

    That includes a database whose stack is removed.

    Args:
        newest: The version to approve; None if it is not mirrored yet.
    """
    held = {
        service.name: harms
        for service, harms in services_harmed_by_rotation(secret, desired, swarm)
        if newest is None or _may_need_update(service, newest, swarm)
    }
    for database in database_values(replace(desired, secrets=(secret,)), swarm).get(
        secret.source, ()
    ):
        if database.is_outdated and KEEPS_FIRST_VALUE not in held.get(database.service, ()):
            held.setdefault(database.service, []).append(KEEPS_FIRST_VALUE)
    return dict(sorted(held.items()))


def _may_need_update(service: Service, newest: SecretVersion, swarm: SwarmView) -> bool:
    versions = swarm.versions_of(newest.instance, newest.secret)
    present = service.secret_ids.intersection(version.id for version in versions)
    if present != {newest.id} or newest.secret in swarm.fields:
        return True
    # Its rollback belongs to the same approval, as does its return to the alias.
    if is_due_back_on_alias(service, versions):
        return True
    return newest.is_rolling_to(service.id) or bool(newest.failed_or_blocked_at(service.id))
