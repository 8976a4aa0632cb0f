"""Logs the writes that the guard allows, and sums up the plain renewals of the leader's lease.

A line for each renewal would push every other write out of a rotated log within a week.

A line has names alone. The values of labels are left out too: a lease's id or an accessor lets its
reader revoke it. The one exception is the leader's host.
"""

import json
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from enum import StrEnum

from bridge.model.cycle.leadership import HOLDER_LABEL, LeaderLeaseHolder
from bridge.model.reporting.events import Event
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.state_size import shortened
from bridge.model.swarm.service import Reference
from bridge.model.text.times import timestamp
from bridge.runtime.logs import logger

SUMMARY_PERIOD = 3600.0
"""Most seconds for which renewals are counted before they get a line."""


@dataclass(kw_only=True, slots=True)
class _UnloggedLeaseRenewals:
    """A series of equal renewals that has no line yet."""

    write: AllowedWrite
    path: str
    since: str
    due: float
    count: int = 0


class WriteLog:
    """The log of allowed writes; safe in any thread.

    Args:
        clock: Monotonic seconds.
    """

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._lock = threading.RLock()
        self._renewals: _UnloggedLeaseRenewals | None = None

    def record(self, write: AllowedWrite, path: str) -> None:
        """Log a write at once, or count it if it is a plain renewal."""
        with self._lock:
            counted = self._renewals.write if self._renewals else write
            if write != counted and (write.is_renewal or write.object == counted.object):
                self.flush()  # the series of equal renewals has ended
            if not write.is_renewal:
                _log_allowed_write(write, path=path)
                return
            if self._renewals is None:
                since = timestamp(time.time())
                due = self._clock() + SUMMARY_PERIOD
                self._renewals = _UnloggedLeaseRenewals(
                    write=write, path=path, since=since, due=due
                )
            self._renewals.count += 1

    def flush_if_due(self) -> None:
        """Log the counted renewals once the first of them is ``SUMMARY_PERIOD`` old."""
        renewals = self._renewals  # without the lock, which a stalled log may hold
        if renewals and self._clock() >= renewals.due:
            self.flush()

    def flush(self) -> None:
        """Log the counted renewals, if there are any."""
        with self._lock:
            if renewals := self._renewals:
                self._renewals = None
                message = f"renewals of the leader's lease since {renewals.since}"
                _log_allowed_write(
                    renewals.write, path=renewals.path, count=renewals.count, message=message
                )


def _log_allowed_write(write: AllowedWrite, **more: object) -> None:
    fields = {key: str(value) for key, value in asdict(write).items() if value}
    fields.pop("is_renewal", None)
    logger().info(Event.GUARD_ALLOWED, **(fields | more))


_MAX_LABELS = 2000
"""Characters for the names of labels. A state config has thousands, which the client chooses."""

_MAX_HOST = 100


class WriteVerb(StrEnum):
    """The kind of a write. A comparison changes nothing, but is a guess of a secret's value."""

    CREATE = "create"
    UPDATE = "update"
    REMOVE = "remove"
    COMPARE = "compare"


@dataclass(frozen=True, kw_only=True, slots=True)
class AllowedWrite:
    """A write that the rules have allowed. Its texts are the fields of its log line.

    Attributes:
        object: Its kind and name, as in ``service shop_api``.
        labels: The names of the labels that are set, changed or dropped.
        references: The references that a service loses and gets.
        message: Any other change.
        leader: For the leader's lease: the holder's host, as that bridge names it.
        is_renewal: Whether it only extends that lease.
    """

    write: WriteVerb
    object: str
    labels: str = ""
    references: str = ""
    message: str = ""
    leader: str = ""
    is_renewal: bool = False


def annotate_leader_lease_write(
    write: AllowedWrite, before: Mapping[str, str], after: Mapping[str, str]
) -> AllowedWrite:
    """Return a write of the leader's lease with its meaning, given the config's labels."""
    former = _read_leader_lease_holder(before)
    holder = _read_leader_lease_holder(after)
    if holder is None:
        return replace(write, message="no bridge leads")
    write = replace(write, leader=shortened(holder.host, _MAX_HOST))
    if former is None or former.id != holder.id:
        return replace(write, message="a bridge takes the lead")
    if _labels_without_renewal_times(before) != _labels_without_renewal_times(after):
        return write
    # All renewals must be equal, although a second one within a second changes no label.
    return replace(write, labels=HOLDER_LABEL, is_renewal=True)


def _read_leader_lease_holder(labels: Mapping[str, str]) -> LeaderLeaseHolder | None:
    try:
        return LeaderLeaseHolder.read(labels)
    except RecursionError, OverflowError:  # the client chooses the JSON
        return None


def _labels_without_renewal_times(labels: Mapping[str, str]) -> dict[str, object]:
    """Return a held lease's labels without the two fields that a renewal refreshes."""
    holder = json.loads(labels[HOLDER_LABEL]) | {"at": None, "watch_period": None}
    return {**labels, HOLDER_LABEL: holder}


def describe_changed_labels(before: Mapping[str, str], after: Mapping[str, str]) -> str:
    """Return the names of the labels that differ."""
    names = (name for name in sorted({*before, *after}) if before.get(name) != after.get(name))
    return shortened(", ".join(names), _MAX_LABELS)


def describe_changed_references(
    before: Sequence[Reference],
    after: Sequence[Reference],
    docker_secrets: Mapping[str, DockerSecret],
) -> str:
    """Return the references that differ, with the engine's names for their Docker secrets."""

    def described(reference: Reference) -> str:
        docker_secret = docker_secrets.get(reference.secret_id)
        name = docker_secret.name if docker_secret else reference.secret_name
        owner = f"{reference.uid}:{reference.gid}, mode {reference.mode:04o}"
        return f"{name} as {reference.file_name} ({owner})"

    lost = [f"loses {described(reference)}" for reference in before if reference not in after]
    added = [f"gets {described(reference)}" for reference in after if reference not in before]
    return "; ".join((*lost, *added))
