"""Writes labels with compare-and-set: of Docker secrets, and of an instance's state config."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from bridge.errors import NameTaken, OutOfSequence
from bridge.model.stored.marks import masked_marks
from bridge.model.stored.state_size import within_limits
from bridge.model.stored.verdicts import Refusal
from bridge.model.versions.labels import PREFIX, TROUBLE
from bridge.model.versions.names import state_config_name
from bridge.servers.swarm import Swarm


def write_labels(
    swarm: Swarm,
    secret_id: str,
    put: Mapping[str, str],
    drop: Collection[str] = (),
    *,
    tries: int = 3,
) -> None:
    """Write labels of a Docker secret, and keep the labels that others write.

    Marks that an earlier release left unmasked are masked by the same write.

    Args:
        tries: Number of attempts if others write at the same time.

    Raises:
        OutOfSequence: Others wrote it during each attempt.
        SwarmError: As every write to the swarm.
    """
    for attempt in range(tries):
        raw = swarm.secret(secret_id)
        labels = dict(raw["Spec"].get("Labels") or {})
        wanted = {key: value for key, value in {**labels, **put}.items() if key not in drop}
        wanted |= masked_marks(wanted)
        if wanted == labels:
            return
        try:
            swarm.set_secret_labels(secret_id, raw["Version"]["Index"], raw["Spec"]["Name"], wanted)
        except OutOfSequence:
            if attempt == tries - 1:
                raise
        else:
            return


_TRIES = 5
_DATA = b"wishes and verdicts of vault-swarm-bridge\n"


def write_refusals(
    swarm: Swarm, instance: str, known: Mapping[str, Refusal], wanted: Mapping[str, Refusal]
) -> None:
    """Write current problems to the state config, in one write; none if it already has them.

    Raises:
        SwarmError: As every write to the swarm.
    """
    put = {f"{TROUBLE}{n}": t.write() for n, t in wanted.items() if known.get(n) != t}
    drop = {f"{TROUBLE}{n}": None for n in known.keys() - wanted.keys()}
    if put or drop:
        write_state(swarm, instance, put, drop)


def write_state(
    swarm: Swarm, instance: str, put: Mapping[str, str], drop: Mapping[str, str | None]
) -> bool:
    """Write labels of the state config with compare-and-set; create it if it does not exist.

    Returns whether anything was written. Nothing is if the labels are already right, or not as
    expected.

    Args:
        drop: Labels to remove, or to replace if they are in ``put`` too; those with a value only if
            they still have it.

    Raises:
        StateFull: The labels would exceed their limit, see ``within_limits``.
        OutOfSequence: Others wrote it during each attempt.
        SwarmError: As every write to the swarm.
    """
    for attempt in range(_TRIES):
        config = swarm.config(state_config_name(instance))
        labels = dict(((config or {}).get("Spec") or {}).get("Labels") or {})
        wanted = {**_changed(labels, put, drop), f"{PREFIX}instance": instance}
        wanted = within_limits(labels, wanted)
        if config is not None and wanted == labels:
            return False
        try:
            if config is None:
                swarm.create_config(state_config_name(instance), _DATA, wanted)
            else:
                swarm.set_config_labels(config, wanted)
        except (OutOfSequence, NameTaken):
            if attempt == _TRIES - 1:
                raise
        else:
            return True
    return False


def _changed(
    labels: Mapping[str, str], put: Mapping[str, str], drop: Mapping[str, str | None]
) -> dict[str, str]:
    """Return the labels with the changes; what somebody else has changed stays."""
    others = {key for key, value in drop.items() if value not in (None, labels.get(key))}
    kept = {key: value for key, value in labels.items() if key not in drop or key in others}
    return kept | {key: value for key, value in put.items() if key not in others}
