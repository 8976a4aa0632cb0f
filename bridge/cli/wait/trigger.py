"""Writes ``poll.trigger``, so that bridges answer from reads made after `wait` asked."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from bridge.errors import LoginRefused, VaultError, VaultRefused, VaultUnreachable
from bridge.model.text.times import parse_nanoseconds
from bridge.report.vault_status.documents import TriggerEntry
from bridge.servers.vault import Vault
from bridge.servers.vault.documents import (
    CheckAndSetFailed,
    KvDocumentStore,
    mount_and_engine_type_of,
)

_TRIES = 10


class TriggerWriter:
    """Writes triggers for one path, and tracks the answers. Methods raise ``VaultUnreachable``.

    Args:
        warn: Receives a message for each trigger that cannot be written.
    """

    def __init__(self, vault: Vault, path: str, warn: Callable[[str], None]) -> None:
        self._vault = vault
        self._path = path
        self._warn = warn
        self._written_at: dict[str, float] = {}
        self._refused: set[str] = set()

    def is_answered(self, trigger: TriggerEntry) -> bool:
        """Return whether a heartbeat's entry answers our write; True if the write was refused."""
        full_path = f"{trigger.mount}/{trigger.path}"
        if full_path in self._refused:
            return True
        try:
            read_at = parse_nanoseconds(trigger.seen) / 1e9
        except ValueError:  # the bridge has read no version of it yet
            return False
        return read_at >= self._written_at[full_path]

    def was_written(self, trigger: TriggerEntry) -> bool:
        """Return whether Vault has accepted our write to a trigger."""
        return f"{trigger.mount}/{trigger.path}" in self._written_at

    def write_once(self, trigger: TriggerEntry) -> None:
        """Write a trigger, unless it was written since the last ``reset``, or refused."""
        full_path = f"{trigger.mount}/{trigger.path}"
        if full_path in self._written_at or full_path in self._refused:
            return
        try:
            self._written_at[full_path] = self._write(trigger)
        except (VaultRefused, LoginRefused, _UnsafeTriggerPath) as error:
            self._refused.add(full_path)
            self._warn(
                f"The trigger {full_path} was not written: {error.message}. The answer rests on the"
                " bridge's latest poll instead; `vault-bridge policy --reader` prints the rights"
                " that it needs."
            )

    def reset(self) -> bool:
        """Let ``write_once`` write again; return whether any trigger was written."""
        written, self._written_at = self._written_at, {}
        return bool(written)

    def _write(self, trigger: TriggerEntry) -> float:
        """Write the trigger, and return Vault's timestamp of the write."""
        # Refuse a suspicious path: a document names it, and the token may overwrite secrets.
        mount, engine = mount_and_engine_type_of(
            self._vault.session, f"{trigger.mount}/{trigger.path}"
        )
        if not mount:
            raise _UnsafeTriggerPath(
                f"the token may do nothing in {trigger.mount}/, or that is not a mount"
            )
        if ".." in trigger.path.split("/") or (mount, engine) != (trigger.mount, "kv2"):
            raise _UnsafeTriggerPath("it is not a path in a KV v2 mount")

        store = KvDocumentStore(self._vault.session, trigger.mount)
        has_trigger_name = trigger.path.endswith("trigger")
        for _ in range(_TRIES):
            cas = None
            try:
                current = store.read(trigger.path)
            except (VaultRefused, LoginRefused):
                if not has_trigger_name:
                    raise
            else:
                if not has_trigger_name and set(current.data or ()) - {"paths"}:
                    raise _UnsafeTriggerPath(
                        "it has other fields than `paths`, so it may be a secret"
                    )
                cas = current.version
            with suppress(CheckAndSetFailed):  # by another `wait`
                return store.write(trigger.path, {"paths": [self._path]}, cas).created
        raise VaultUnreachable(f"others write {trigger.mount}/{trigger.path} all the time")


class _UnsafeTriggerPath(VaultError):
    """The trigger path in a heartbeat is not safe to write."""
