"""Writes the labels of Docker secrets and of the state config, with compare-and-set."""

from collections.abc import Callable, Collection, Mapping

lazy import tenacity

from bridge.errors import NameTaken, OutOfSequence
from bridge.model.stored.marks import labels_with_engine_errors_masked
from bridge.model.stored.refusals import RefusedWrite
from bridge.model.stored.state_size import fit_labels_to_limit
from bridge.model.versions.labels import PREFIX, REFUSED_WRITE
from bridge.model.versions.names import state_config_name
from bridge.servers.swarm.writable import WritableSwarm

_STATE_CONFIG_DATA = b"wishes and verdicts of vault-swarm-bridge\n"


def retry_on_conflict[T](read_and_write: Callable[[], T], *, tries: int = 3) -> T:
    """Repeat a compare-and-set that another write has overtaken; the last attempt raises."""
    return tenacity.Retrying(
        retry=tenacity.retry_if_exception_type((OutOfSequence, NameTaken)),
        stop=tenacity.stop_after_attempt(tries),
        reraise=True,
    )(read_and_write)


def write_labels(
    swarm: WritableSwarm, secret_id: str, put: Mapping[str, str], drop: Collection[str] = ()
) -> None:
    """Write labels of a Docker secret, and keep the labels that others write.

    Marks that an earlier release left unmasked are masked by the same write.

    Raises:
        OutOfSequence: A concurrent write got in between on every attempt.
        SwarmError: As for any write to the swarm.
    """

    def read_and_write() -> None:
        secret = swarm.secret(secret_id)
        labels = dict(secret["Spec"].get("Labels") or {})
        wanted = {key: value for key, value in {**labels, **put}.items() if key not in drop}
        wanted |= labels_with_engine_errors_masked(wanted)
        if wanted != labels:
            swarm.set_secret_labels(
                secret_id, secret["Version"]["Index"], secret["Spec"]["Name"], wanted
            )

    retry_on_conflict(read_and_write)


def store_refused_writes(
    swarm: WritableSwarm,
    instance: str,
    stored: Mapping[str, RefusedWrite],
    wanted: Mapping[str, RefusedWrite],
) -> None:
    """Update the refusals in the state config with one write, or none if nothing changed.

    Raises:
        SwarmError: As for any write to the swarm.
    """
    put = {
        f"{REFUSED_WRITE}{name}": refusal.write()
        for name, refusal in wanted.items()
        if stored.get(name) != refusal
    }
    drop = {f"{REFUSED_WRITE}{name}": None for name in stored.keys() - wanted.keys()}
    if put or drop:
        update_state_config_if_exists(swarm, instance, put, drop)


def update_state_config_if_exists(
    swarm: WritableSwarm, instance: str, put: Mapping[str, str], drop: Mapping[str, str | None]
) -> bool:
    """Write labels of the state config, but never create it: that would lift ``StateLost``.

    Somebody may have removed it since the bridge last read it.
    """
    return write_state_config_labels(
        swarm, instance, put, drop, only_if={f"{PREFIX}instance": instance}
    )


def write_state_config_labels(
    swarm: WritableSwarm,
    instance: str,
    put: Mapping[str, str],
    drop: Mapping[str, str | None],
    *,
    only_if: Mapping[str, str | None] | None = None,
) -> bool:
    """Write labels of the state config with compare-and-set; create it if it does not exist.

    Returns whether anything was written. Nothing is written if no label would change.

    Args:
        drop: Labels to remove, or to replace if they are in ``put`` too. A value makes that
            conditional: the label must still have this value.
        only_if: Write nothing unless the config exists, and these labels have these values; None
            stands for an absent label.

    Raises:
        StateConfigFull: The labels would exceed their limit, see ``fit_labels_to_limit``.
        OutOfSequence: A concurrent write got in between on every attempt.
        SwarmError: As for any write to the swarm.
    """

    def read_and_write() -> bool:
        config = swarm.config(state_config_name(instance))
        labels = dict(((config or {}).get("Spec") or {}).get("Labels") or {})
        if only_if and (config is None or any(labels.get(k) != v for k, v in only_if.items())):
            return False
        wanted = {**_with_label_changes(labels, put, drop), f"{PREFIX}instance": instance}
        wanted = fit_labels_to_limit(labels, wanted)
        if config is not None and wanted == labels:
            return False
        if config is None:
            swarm.create_config(state_config_name(instance), _STATE_CONFIG_DATA, wanted)
        else:
            swarm.set_config_labels(config, wanted)
        return True

    return retry_on_conflict(read_and_write, tries=5)


def _with_label_changes(
    labels: Mapping[str, str], put: Mapping[str, str], drop: Mapping[str, str | None]
) -> dict[str, str]:
    """Return the changed labels, leaving alone those that another writer has changed."""
    changed_by_others = {key for key, value in drop.items() if value not in (None, labels.get(key))}
    kept = {
        key: value for key, value in labels.items() if key not in drop or key in changed_by_others
    }
    return kept | {key: value for key, value in put.items() if key not in changed_by_others}
