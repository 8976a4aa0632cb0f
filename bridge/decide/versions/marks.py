"""Write and drop the marks on versions: unused, deleted, restored away, of removed services."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import replace

from bridge.decide.versions.aliases import adopted_value_runs
from bridge.decide.versions.target import Target
from bridge.decide.versions.use import failed_lately, may_crash_on, needed_values
from bridge.model.cycle.actions import Annotate, Chain
from bridge.model.reasons import Reason
from bridge.model.stored.marks import By, Quarantine, aside_label
from bridge.model.stored.requests import Do
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import Deletion
from bridge.model.versions.labels import ALLOWED, DELETION, RETIRED, UNUSED, labels_by_service
from bridge.model.versions.source import Identity

__all__ = [
    "deletion_marks",
    "failed_lately",
    "failing_marks",
    "gone_marks",
    "outlived_marks",
    "unused_marks",
]


def unused_marks(target: Target, swarm: SwarmView, now: float) -> list[Annotate]:
    """Mark the older versions whose value may be revoked, and withdraw outdated marks."""
    if target.secret.leased or target.secret.content.lease is not None:
        return []  # the bridge itself reports the end of a leased credential
    if not target.mirrors[1:] or swarm.blind or swarm.torn:
        return []
    if swarm.wish_to(Do.ROLLBACK, target.secret.name):
        return []  # it rewrites these marks in this cycle
    newest, *older = target.mirrors
    needed = needed_values(newest, older, swarm, now)
    withdrawn = [version for version in older if version.unused and version.id in needed]
    free = [version for version in _replaced_versions(target, swarm) if version.id not in needed]
    if free and may_crash_on(newest, swarm, now):
        free = []  # another secret may be to blame, but a crash loop is no evidence (I16)
    return [_toggle_unused(version, now) for version in (*withdrawn, *free)]


def _replaced_versions(target: Target, swarm: SwarmView) -> list[SecretVersion]:
    """Return the older versions without a mark that the newest one is proven to have replaced."""
    newest, *older = target.mirrors
    if newest.quarantined or any(v.id in swarm.used_ids or v.id in swarm.back_ids for v in older):
        return []
    if swarm.hand_made_under_alias(target.secret):
        return []  # any deploy may bring its value, which may be the former one
    if adopted_value_runs(target.own, swarm):
        return []
    current = newest.identity, target.current  # after a restore these may be two
    unmarked = [version for version in older if _needs_unused_mark(version, current)]
    if newest.good:
        return unmarked
    if newest.id in swarm.services_by_secret:
        return []
    # A secret without services proves nothing, and follows the other secrets of its path.
    return [version for version in unmarked if version.identity in swarm.identities_declared_unused]


def _needs_unused_mark(version: SecretVersion, in_use: Collection[Identity | None]) -> bool:
    """Return whether a version lacks the ``unused`` mark, and its value is not a current one.

    This includes a version that never worked for any service: whoever leaked it waits for the mark.
    """
    return not version.unused and version.identity not in in_use


def _toggle_unused(version: SecretVersion, now: float) -> Annotate:
    if version.unused:
        why = "its value is in use again, or may be"
        put = {RETIRED: version.unused}  # somebody may have revoked it meanwhile (I15)
        drop = frozenset({UNUSED})
        return Annotate.on(version, reason=Reason.SUPERSEDED, why=why, put=put, drop=drop)
    why = "no service or task uses it: you can revoke the values that the newest version replaced"
    return Annotate.on(version, reason=Reason.NO_LONGER_USED, why=why, put={UNUSED: timestamp(now)})


def deletion_marks(target: Target) -> Iterator[Annotate]:
    """Record which versions were taken out of Vault, for commands and for an outage of Vault."""
    if target.hold and target.hold.reason == Reason.LOOKING_AGAIN:
        return
    for version in target.own:
        deletion = target.deletions.get(version.id, Deletion.NONE)
        if deletion == version.deletion:
            continue
        if deletion:
            why = f"it is {deletion} in Vault: no further service gets it"
            put = {DELETION: deletion.value}
            yield Annotate.on(version, reason=Reason.SUPERSEDED, why=why, put=put)
        else:
            drop = frozenset({DELETION, ALLOWED})
            yield Annotate.on(
                version, reason=Reason.SUPERSEDED, why="Vault has it again", drop=drop
            )


def outlived_marks(target: Target, now: float) -> list[Annotate]:
    """Quarantine the versions that a restore of Vault lost, once a newer one is mirrored."""
    why = f"Vault was restored to before it, and {target.secret.source} was written to since"
    return [
        Annotate.on(
            version,
            reason=Reason.SUPERSEDED,
            why=why,
            put={aside_label(): Quarantine(By.RESTORE, timestamp(now), why).write()},
        )
        for version in target.outlived
    ]


def failing_marks(target: Target, now: float) -> Iterator[Annotate]:
    """Quarantine for all services the generation whose static role the next one needs."""
    if target.failing:
        why = "tasks fail on it since its bake, and the next password needs its role"
        put = {aside_label(): Quarantine(By.FAILURE, timestamp(now), why).write()}
        why = f"set aside for all services: {why}"
        yield Annotate.on(target.failing, reason=Reason.ROLL_FAILED, why=why, put=put)


def gone_marks(instance: str, swarm: SwarmView) -> list[Chain]:
    """Drop the labels of removed services, in one write for each version.

    A recreated service has another id, so nothing is rolled back. Only a failure stays, until a
    newer version is good (I15). The removal is confirmed just before the write: a read may be
    inconsistent, or come from a manager that lags.
    """
    notes: list[Chain] = []
    for version in swarm.mirrors:
        if version.instance == instance and (gone := swarm.gone_services(version)):
            labels = labels_by_service(swarm.secret_by_id[version.id].labels)
            drop = frozenset[str]().union(*(labels[service] for service in gone))
            if not _is_superseded(version, swarm):
                drop -= {aside_label(service_id) for service_id in version.failed_services}
            if drop:
                why = "services that are gone are forgotten"
                note = Annotate.on(version, reason=Reason.SERVICE_GONE, why=why, drop=drop)
                notes.append((replace(note, gone=gone),))
    return notes


def _is_superseded(version: SecretVersion, swarm: SwarmView) -> bool:
    """Return whether a newer version is good, and this one is no rollback target any more."""
    versions = swarm.mirrors_of(version.instance, version.secret)
    replaced = any(other.good and version.order < other.order for other in versions)
    retired = version.leased.over if version.leased else version.declared_unused
    return replaced and bool(retired)
