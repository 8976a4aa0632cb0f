"""Which marks on versions are due: no longer used, restored away, of services that are gone?"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from bridge.decide.versions.target import Target
from bridge.model.cycle.actions import Annotate, Chain
from bridge.model.reasons import Reason
from bridge.model.stored.marks import By, Quarantine, aside_label
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import LATELY, Task
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import UNUSED, labels_by_service
from bridge.model.versions.source import Identity


def unused_marks(target: Target, swarm: SwarmView, now: float) -> list[Annotate]:
    """Return the notes since when nothing has an older version: its value may be retired then.

    1. A task on a node that is down may come back with it, so it counts.
    2. A note is withdrawn once something has the version again, and already when the newest one is
       set aside: services are about to go back to the version before. Whoever retired its value
       then would lock them out.
    3. A version holds a value that is in use if it has the same bytes as the newest one, as where
       another field of the path was changed. So it does if another secret is from the same path,
       and something has this version of that one, or a skipped service has one of its files.
    4. Tasks have lately failed on the newest one, which was good: it may turn out to be bad.
    5. Of a credential with a lease the bridge itself reports the end.
    """
    leased = target.secret.leased or target.secret.content.lease is not None
    if not target.mirrors or leased or swarm.blind or swarm.torn:  # 5
        return []
    newest, *older = target.mirrors
    needed = _needed(newest, older, swarm) or (older if failed_lately(newest, swarm, now) else [])
    kept = {mirror.id for mirror in (*needed, *_with_value_in_use(newest, older, swarm))}
    over = bool(newest.good) and not (needed or newest.quarantined)
    in_use = newest.identity, target.current  # after a restore these may be two
    return [
        _unused(mirror, now)
        for mirror in older
        if (mirror.unused if mirror.id in kept else over and _is_news(mirror, in_use))
    ]


def failed_lately(newest: SecretVersion, swarm: SwarmView, now: float) -> bool:
    """Return whether tasks have failed on a version lately, so that older ones may be needed."""
    return any(
        task.failed and now - task.seen < LATELY and _speaks_against(newest, task, swarm)
        for service in swarm.services_by_secret.get(newest.id, ())
        for task in swarm.tasks_by_service.get(service.id, ())
    )


def _speaks_against(newest: SecretVersion, task: Task, swarm: SwarmView) -> bool:
    """Return whether a version may be why a task failed.

    Not one that was good, if the task had another version too that was not, that is set aside, or
    that was pruned since.
    """
    others = task.secret_ids - {newest.id}
    if newest.id not in task.secret_ids or not others <= swarm.secret_by_id.keys():
        return False
    known = (swarm.mirror_by_id.get(id_) for id_ in others)
    return not any(other and (other.quarantined or not other.good) for other in known)


def _with_value_in_use(
    newest: SecretVersion, older: Sequence[SecretVersion], swarm: SwarmView
) -> Iterator[SecretVersion]:
    """Yield the older versions whose value is in use under another name (case 3).

    Each with the bytes of another one names that: an earlier one, or where it was adopted, the one
    that is a version of Vault.
    """
    equal = {newest.id, newest.same} - {""}
    for mirror in older:
        if mirror.id in equal or mirror.same in equal:
            equal |= {mirror.id, mirror.same} - {""}
            yield mirror
        elif mirror.identity in swarm.identities_in_use or mirror.id in swarm.standing_in:
            yield mirror


def _needed(
    newest: SecretVersion, older: Sequence[SecretVersion], swarm: SwarmView
) -> list[SecretVersion]:
    """Return the older versions that something has, and those that services may go back to.

    A roll that is not over may end with the former version, also to one that others are well on.
    """
    ids = swarm.used_ids | swarm.back_ids
    needed = [mirror for mirror in older if mirror.id in ids]
    back = [mirror for mirror in older if not mirror.quarantined][:1] if newest.quarantined else []
    return needed + [mirror for mirror in back if mirror not in needed]


def _is_news(mirror: SecretVersion, in_use: Collection[Identity | None]) -> bool:
    """Return whether it is not noted yet that a version is unused, and its value is not in use.

    Also of one that no service was ever well on: whoever leaked its value waits for the note.
    """
    return not mirror.unused and mirror.identity not in in_use


def _unused(mirror: SecretVersion, now: float) -> Annotate:
    if mirror.unused:
        why = "its value is in use again, or may be"
        return Annotate.on(mirror, reason=Reason.SUPERSEDED, why=why, drop=frozenset({UNUSED}))
    why = "no service or task uses it: you can revoke the values that the newest version replaced"
    return Annotate.on(mirror, reason=Reason.NO_LONGER_USED, why=why, put={UNUSED: timestamp(now)})


def outlived_marks(target: Target, now: float) -> list[Annotate]:
    """Set aside what Vault was restored to before, now that something newer is mirrored."""
    why = f"Vault was restored to before it, and {target.secret.source} was written to since"
    return [
        Annotate.on(
            mirror,
            reason=Reason.SUPERSEDED,
            why=why,
            put={aside_label(): Quarantine(By.RESTORE, timestamp(now), why).write()},
        )
        for mirror in target.outlived
    ]


def failing_marks(target: Target, now: float) -> Iterator[Annotate]:
    """Set aside for all services the generation whose static role the next one needs."""
    if target.failing:
        why = "tasks fail on it since its bake, and the next generation needs its role"
        put = {aside_label(): Quarantine(By.FAILURE, timestamp(now), why).write()}
        why = f"set aside for all services: {why}"
        yield Annotate.on(target.failing, reason=Reason.ROLL_FAILED, why=why, put=put)


def gone_marks(instance: str, swarm: SwarmView) -> list[Chain]:
    """Drop what is written down of services that are no longer there, in one write a version.

    Nothing of it is needed any more: a service that is recreated has another id, and nothing goes
    back. What its last tasks have, they keep by themselves. Whether a service is gone is looked at
    once more immediately before the write: a look may be torn, or that of a manager which lags.
    """
    notes: list[Chain] = []
    for mirror in swarm.mirrors:
        if mirror.instance == instance and (gone := swarm.gone_services(mirror)):
            labels = labels_by_service(swarm.secret_by_id[mirror.id].labels)
            drop = frozenset[str]().union(*(labels[service] for service in gone))
            why = "services that are gone are forgotten"
            note = Annotate.on(mirror, reason=Reason.SERVICE_GONE, why=why, drop=drop)
            notes.append((replace(note, gone=gone),))
    return notes
