"""Describes an allowed write for the log, by names alone.

The values of labels are left out too: a lease's id or an accessor lets its reader revoke it. The
one exception is the leader's host.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from bridge.model.cycle.leadership import HOLDER_LABEL, LeaderLeaseHolder
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.state_size import shortened
from bridge.model.swarm.service import Reference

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
    except (RecursionError, OverflowError):  # the client chooses the JSON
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
