"""Decides which marks to write on versions, and which to drop.

A mark is a label on a version's Docker secret, so it outlasts the bridge and commands can read it.
Each public function returns the label writes for one fact:

- ``plan_unused_labels``: nothing needs an older value any more, so its owner may revoke it.
- ``plan_deletion_labels``: somebody has deleted, destroyed or undeleted a version in Vault.
- ``quarantine_lost_in_restore``: Vault was restored from a backup that lacks a version.
- ``quarantine_failing_generation``: tasks crash on a static password whose role the next password
  needs.
- ``drop_removed_service_labels``: a service that some labels are about no longer exists.

A quarantine is the mark that keeps a version from services. Operators read it as "set aside".
"""

from collections.abc import Iterator
from dataclasses import replace

from bridge.decide.versions.aliases import may_task_have_adopted_value
from bridge.decide.versions.target import SecretTarget
from bridge.decide.versions.use import (
    freed_fields,
    may_be_in_crash_loop,
)
from bridge.model.cycle.actions import Annotate, Chain
from bridge.model.reasons import Reason
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.stored.requests import RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import Deletion
from bridge.model.versions.labels import ALLOWED, DELETION, RETIRED, UNUSED, label_names_by_service


def plan_unused_labels(
    target: SecretTarget, swarm: SwarmView, now: float, *, has_hand_made: bool = False
) -> list[Annotate]:
    """Return the writes that label older versions ``unused``, or drop that label if it is wrong.

    Args:
        has_hand_made: Whether some hand-made Docker secret may have an older value from the
            secret's Vault path. No version counts as unused then, since it may have that same
            value.
    """
    if target.secret.leased or target.secret.content.lease is not None:
        return []  # the bridge itself reports the end of a leased credential
    if len(target.versions) <= 1:
        return []  # there is no older version
    if swarm.may_miss_references:
        return []  # an object could not be parsed, or a service changed during the read
    if swarm.pending_request(RequestCommand.ROLLBACK, target.secret.name):
        return []  # an operator's rollback rewrites these marks in this cycle

    newest, *older = target.versions
    freed = freed_fields(newest, older, swarm, now, has_hand_made=has_hand_made)
    withdrawals = [_drop_unused_label_action(v) for v in older if v.unused and v.id not in freed]

    free = [
        version
        for version in _replaced_versions_without_unused_label(target, swarm)
        if version.id in freed
    ]
    if free and may_be_in_crash_loop(newest, swarm, now):
        return withdrawals  # another secret may be to blame, but a crash loop is no evidence (I16)
    return withdrawals + [_add_unused_label_action(v, now) for v in free]


def _replaced_versions_without_unused_label(
    target: SecretTarget, swarm: SwarmView
) -> list[SecretVersion]:
    """Return the older versions that the newest has fully replaced, unless labelled ``unused``.

    The caller puts that label on them, unless their value is still needed elsewhere.
    """
    newest, *older = target.versions
    if newest.quarantined:
        return []  # services return to an older version
    if any(
        version.id in swarm.used_secret_ids or version.id in swarm.rollback_target_ids
        for version in older
    ):
        return []  # a service still has an older version, or may be rolled back to one
    if may_task_have_adopted_value(target.all_versions, swarm):
        return []  # a task still has the hand-made value that an alias has replaced

    # After a restore, Vault's current version may be another than the newest. Both stay unmarked.
    current = newest.identity, target.current
    # This includes a version that never worked: after a leak, somebody waits for its mark.
    unmarked = [v for v in older if not v.unused and v.identity not in current]
    if newest.is_rollout_complete:
        return unmarked
    if newest.id in swarm.services_by_secret:
        return []  # its services have yet to prove it
    # A secret without services proves nothing, and follows the other secrets of its path.
    return [version for version in unmarked if version.identity in swarm.identities_declared_unused]


def _add_unused_label_action(version: SecretVersion, now: float) -> Annotate:
    why = "no service or task uses it"  # whether its value may be revoked is up to the status
    return Annotate.for_version(
        version, reason=Reason.NO_LONGER_USED, why=why, put={UNUSED: timestamp(now)}
    )


def _drop_unused_label_action(version: SecretVersion) -> Annotate:
    why = "its value is in use again, or may be"
    put = {RETIRED: version.unused}  # somebody may have revoked it meanwhile (I15)
    drop = frozenset({UNUSED})
    return Annotate.for_version(version, reason=Reason.SUPERSEDED, why=why, put=put, drop=drop)


def plan_deletion_labels(target: SecretTarget) -> Iterator[Annotate]:
    """Yield the label writes that record which versions are deleted or destroyed in Vault.

    Commands that do not query Vault rely on these labels. So does the leader while Vault is down.
    """
    if target.hold and target.hold.reason == Reason.LOOKING_AGAIN:
        return  # a second read has yet to confirm Vault's answer
    for version in target.all_versions:
        deletion = target.deletions.get(version.id, Deletion.NONE)
        if deletion == version.deletion:
            continue  # the mark is up to date
        if deletion:
            why = f"it is {deletion} in Vault: no further service gets it"
            put = {DELETION: deletion.value}
            yield Annotate.for_version(version, reason=Reason.SUPERSEDED, why=why, put=put)
        else:
            drop = frozenset({DELETION, ALLOWED})
            yield Annotate.for_version(
                version, reason=Reason.SUPERSEDED, why="Vault has it again", drop=drop
            )


def quarantine_lost_in_restore(target: SecretTarget, now: float) -> Iterator[Annotate]:
    """Yield the writes that quarantine the versions which Vault lost when it was restored.

    Suppose that the swarm has v7, Vault is restored to v5, and somebody writes a new v6. Services
    must get v6, although v7 has the higher number. So v7 is quarantined once v6 is mirrored.
    """
    for version in target.lost_in_restore:
        why = f"Vault was restored to before it, and {target.secret.source} was written to since"
        mark = Quarantine(QuarantineCause.RESTORE, timestamp(now), why)
        put = {quarantine_label_name(): mark.write()}
        yield Annotate.for_version(version, reason=Reason.SUPERSEDED, why=why, put=put)


def quarantine_failing_generation(target: SecretTarget, now: float) -> Iterator[Annotate]:
    """Yield the write that quarantines a static role's password because tasks fail on it.

    The quarantine applies to all services. A static role has one password at a time, so services
    must leave this password before the bridge can rotate the role to get the next one.
    """
    if target.failing:
        why = "tasks fail on it since its bake, and the next password needs its role"
        put = {
            quarantine_label_name(): Quarantine(
                QuarantineCause.FAILURE, timestamp(now), why
            ).write()
        }
        why = f"set aside for all services: {why}"
        yield Annotate.for_version(target.failing, reason=Reason.ROLL_FAILED, why=why, put=put)


def drop_removed_service_labels(instance: str, swarm: SwarmView) -> list[Chain]:
    """Return the writes that drop labels about removed services, one write for each version.

    A service that is created again has a new id. The old labels do not apply to it, and cause no
    rollback.

    One label stays: the quarantine of a version that the removed service failed on. A failed
    version must not go to other services (I15). That label is dropped once the version is retired
    or unused, and a newer version is good.

    Just before the write, the bridge checks again that the service is gone: the first read may have
    been inconsistent, or have come from a manager that lags.
    """
    chains: list[Chain] = []
    for version in swarm.versions:
        if version.instance != instance:
            continue
        removed_ids = swarm.removed_service_ids(version)
        if not removed_ids:
            continue

        labels = label_names_by_service(swarm.secret_by_id[version.id].labels)
        drop = {label for service_id in removed_ids for label in labels[service_id]}
        versions = swarm.versions_of(instance, version.secret)
        is_replaced = any(v.is_rollout_complete and version.order < v.order for v in versions)
        leased = version.leased
        is_retired = leased.is_retiring_or_invalid if leased else version.declared_unused_at
        if not (is_replaced and is_retired):
            # Removing the service that failed must not let the version go to the others.
            drop -= {quarantine_label_name(service_id) for service_id in version.failed_service_ids}
        if drop:
            why = "services that are gone are forgotten"
            write = Annotate.for_version(
                version, reason=Reason.SERVICE_GONE, why=why, drop=frozenset(drop)
            )
            chains.append((replace(write, gone=removed_ids),))
    return chains
