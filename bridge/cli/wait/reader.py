"""Reads the inputs of ``wait``: a path's versions, and the status of every instance."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from math import inf

import click

from bridge import encode
from bridge.cli.wait.follow import Verdicts, wait_exit_code
from bridge.cli.wait.locations import (
    NO_STATUS_HINT,
    READER_POLICY_HINT,
    default_locations,
    instance_folders,
    split_mount_and_path,
    vault_time,
)
from bridge.errors import Exit, LoginRefused, VaultError, VaultRefused, VaultUnreachable
from bridge.model.configuration.settings import StatusSettings
from bridge.model.reasons import Reason
from bridge.model.text.times import parse_nanoseconds, parse_seconds
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.outcome import Version
from bridge.report.vault_status.documents import (
    HEARTBEAT,
    INDEX,
    SECRETS,
    HeartbeatDocument,
    Index,
    SecretStatus,
    TriggerEntry,
    parse_status_document,
)
from bridge.report.vault_status.verdict import (
    InstanceDocuments,
    WaitGoal,
    WaitResult,
    WaitVerdict,
    may_mirror_path,
    wait_verdicts,
    with_time_of_next_vault_read,
)
from bridge.servers.vault import Vault
from bridge.servers.vault.documents import (
    CheckAndSetFailed,
    KvDocumentStore,
    StoredDocument,
    mount_and_engine_type_of,
)
from bridge.sources.kv.metadata import parse_kv_metadata
from bridge.sources.kv.source import KvPath

_SEE_LIST = "check the path: `vault-bridge list` shows those that are mirrored"

_NUMBERED = ("kv", "kv.lease", "")
"""The source types whose versions Vault numbers. A removed entry has no type."""


class RotationStatusReader:
    """Reads the status of one path. Every method raises ``VaultError``.

    Args:
        prefixes: As ``MOUNT/PREFIX``; empty for the default ones, which need not exist.
        instances: Empty for all.
        warn: Receives warnings for the user.
    """

    def __init__(
        self,
        vault: Vault,
        path: str,
        prefixes: Sequence[str],
        instances: Sequence[str],
        warn: Callable[[str], None] = lambda _: None,
    ) -> None:
        self._vault, self._path, self._required_instances = vault, path, frozenset(instances)
        self._mount, self._path_in_mount, engine = split_mount_and_path(vault, path)
        self._locations = [split_mount_and_path(vault, prefix)[:2] for prefix in prefixes]
        self._unknown_locations: list[str] = []
        looks_like_role = path.split("/")[-2] in ("creds", "static-creds")
        if not prefixes:
            may_be_kv = engine == "kv2" or not (engine or looks_like_role)
            own = [self._mount] if may_be_kv else []
            mounts = list(dict.fromkeys((*own, StatusSettings().mount)))
            self._locations, self._unknown_locations = default_locations(vault, path, mounts)
        self._indexes: dict[str, tuple[StoredDocument, StoredDocument]] = {}
        self._triggers = _TriggerWriter(vault, path, warn)
        self._has_waited = False
        self._started = inf
        # The token may not see a role's engine, but a status says what the path is.
        self._is_role = engine != "kv2" and (
            looks_like_role
            or any(
                s.source == path and s.kind not in _NUMBERED for s in self._read_secret_statuses()
            )
        )
        if engine == "kv1" and not self._is_role:
            raise VaultRefused(
                Reason.NOT_KV_V2, f"{self._mount}/ is KV version 1: it has no versions"
            )

    @property
    def prefixes(self) -> list[str]:
        """The locations of the status, as ``MOUNT/PREFIX``."""
        return [f"{mount}/{prefix}" for mount, prefix in self._locations]

    def goal(self, version: int | None, *, until_unused: bool) -> WaitGoal:
        """Return the goal for a version, by default the current one."""
        if self._is_role:
            if version is None:  # else a status from before the rotation would count as success
                raise click.UsageError(
                    "Vault does not number the credentials of a role: wait for the path of its"
                    " `lease.rotate_on`, or give the version as --version"
                )
            return WaitGoal(self._path, Version(version, ""), None, until_unused)
        document = self._read_kv_metadata()
        wanted = _find_version(document, version or document.current)
        if wanted is None:
            missing = f"no version {version}" if version else "nothing"
            raise VaultRefused(Reason.NO_VERSION, f"Vault has {missing} at {self._path}")
        current = _find_version(document, document.current)
        age = vault_time(self._vault) - parse_seconds(wanted.created)
        is_request = {status.rotate_on for status in self._read_secret_statuses()} == {self._path}
        return WaitGoal(self._path, wanted, current, until_unused, is_request=is_request, age=age)

    def poll(self, goal: WaitGoal) -> Verdicts:
        """Return the current verdicts. A success after waiting is confirmed by a new trigger."""
        verdicts = self._read_verdicts(goal)
        if wait_exit_code(verdicts) == Exit.DONE and self._has_waited and self._triggers.reset():
            # Another instance, or a task, may have failed since it answered the first trigger.
            self._has_waited = False
            return self._read_verdicts(goal)
        return verdicts

    def _read_verdicts(self, goal: WaitGoal) -> Verdicts:
        now = vault_time(self._vault)
        self._started = min(self._started, now)
        statuses = [
            (name, self._write_trigger_and_note_if_bridge_read_it(entry))
            for name, entry in self._read_instances(now)
        ]
        if not self._is_role:  # last, so that a version written meanwhile is noticed
            document = self._read_kv_metadata()
            readable = KvPath("", self._mount, self._path_in_mount).versions(document, now)
            if goal.wanted not in (Version(entry.version, entry.created) for entry in readable):
                message = f"v{goal.wanted.version} was deleted in Vault: no further service gets it"
                if goal.is_request:
                    message = "the request was deleted in Vault"
                to_do = "write a new version; one that is not destroyed can also be undeleted"
                return {("", ""): WaitVerdict(WaitResult.HELD, message, to_do, inf)}
            goal = replace(goal, current=_find_version(document, document.current))
        instances = [entry for _, entry in statuses if isinstance(entry, InstanceDocuments)]
        verdicts = {
            (name, secret): verdict
            for name, entry in statuses
            for secret, verdict in self._verdicts_of_instance(goal, entry, instances).items()
        }
        self._has_waited |= any(
            verdict.result in (WaitResult.ROLLING, WaitResult.HELD, WaitResult.AWAY)
            for verdict in verdicts.values()
        )
        present = {name for name, _ in statuses}
        verdicts |= self._missing_instance_verdicts(verdicts, present)
        return verdicts | self._unknown_location_verdicts(present)

    def _unknown_location_verdicts(self, present: set[str]) -> dict[tuple[str, str], WaitVerdict]:
        """Return a verdict for each default location that the token may not list."""
        if self._required_instances and self._required_instances <= present:
            return {}  # the user has said which swarms count
        message = "the token may not list it, so a swarm that uses the path may be overlooked"
        options = (word for prefix in self.prefixes for word in ("--status", prefix))
        to_do = (
            f"{READER_POLICY_HINT}. Only if you know that no swarm reports elsewhere, add"
            f" `{encode.shell(*options)}`"
        )
        unknown = WaitVerdict(WaitResult.AWAY, message, to_do, inf)
        return {(location, ""): unknown for location in self._unknown_locations}

    def _verdicts_of_instance(
        self,
        goal: WaitGoal,
        instance: InstanceDocuments | WaitVerdict,
        instances: Sequence[InstanceDocuments],
    ) -> dict[str, WaitVerdict]:
        if isinstance(instance, WaitVerdict):
            return {"": instance}
        verdicts = wait_verdicts(
            goal, instance, [each for each in instances if each is not instance]
        )
        trigger = instance.heartbeat.trigger if instance.heartbeat else None
        if trigger and self._triggers.was_written(trigger):
            return verdicts  # they rest on a read that followed the question
        _, index = self._indexes[instance.folder]
        return {
            secret: with_time_of_next_vault_read(
                verdict, goal, instance, secret, started=self._started, indexed=index.created
            )
            for secret, verdict in verdicts.items()
        }

    def _write_trigger_and_note_if_bridge_read_it(
        self, instance: InstanceDocuments | WaitVerdict
    ) -> InstanceDocuments | WaitVerdict:
        """Write an instance's trigger, and record whether its heartbeat answers it."""
        if isinstance(instance, WaitVerdict) or instance.heartbeat is None:
            return instance
        trigger = instance.heartbeat.trigger
        if trigger is None or (instance.index and not may_mirror_path(self._path, instance.index)):
            return instance
        self._triggers.write_once(trigger)
        return replace(instance, answered=self._triggers.is_answered(trigger))

    def _missing_instance_verdicts(
        self, verdicts: Verdicts, present: set[str]
    ) -> dict[tuple[str, str], WaitVerdict]:
        """Return a verdict for each required instance that does not report on the path."""
        reporting = {name for (name, _), v in verdicts.items() if v.result != WaitResult.SKIPPED}
        if self._required_instances:
            return {
                (name, ""): WaitVerdict(
                    WaitResult.HELD, f"it does not mirror {self._path}", _SEE_LIST
                )
                if name in present
                else WaitVerdict(WaitResult.AWAY, "it has no status", NO_STATUS_HINT)
                for name in self._required_instances - reporting
            }
        if reporting:
            return {}
        to_do = _SEE_LIST if present else NO_STATUS_HINT
        return {("", ""): WaitVerdict(WaitResult.HELD, f"nothing mirrors {self._path}", to_do)}

    def _read_instances(self, now: float) -> Iterator[tuple[str, InstanceDocuments | WaitVerdict]]:
        folders = instance_folders(self._vault, self._locations, self._required_instances)
        for label, mount, folder in folders:
            try:
                yield label, self._read_instance(mount, folder, now)
            except VaultRefused as error:
                message = f"it may mirror the path, and its status cannot be read: {error}"
                yield label, WaitVerdict(WaitResult.AWAY, message, READER_POLICY_HINT, inf)

    def _read_instance(
        self, mount: str, folder: str, now: float
    ) -> InstanceDocuments | WaitVerdict:
        store, full_path = KvDocumentStore(self._vault.session, mount), f"{mount}/{folder}"
        stored_heartbeat = store.read(f"{folder}/{HEARTBEAT}")
        cached = self._indexes.get(full_path)
        if (
            cached is None
            or cached[0] != stored_heartbeat
            or not (stored_heartbeat.data and cached[1].data)
        ):
            cached = self._indexes[full_path] = stored_heartbeat, store.read(f"{folder}/{INDEX}")
        if not stored_heartbeat.version and not cached[1].version:
            return WaitVerdict(
                WaitResult.SKIPPED, "it is retired: it has no heartbeat and no index"
            )
        heartbeat, index = (
            parse_status_document(HeartbeatDocument, stored_heartbeat.data),
            parse_status_document(Index, cached[1].data),
        )
        return InstanceDocuments(
            folder=full_path,
            heartbeat=heartbeat,
            age=now - stored_heartbeat.created,
            answered=True,
            now=now,
            index=index,
            secrets={
                name: parse_status_document(
                    SecretStatus, store.read(f"{folder}/{SECRETS}{name}").data
                )
                for name in (index.paths.get(self._path, ()) if index else ())
            },
        )

    def _read_secret_statuses(self) -> Iterator[SecretStatus]:
        instances = (
            entry for _, entry in self._read_instances(0.0) if isinstance(entry, InstanceDocuments)
        )
        return (status for entry in instances for status in entry.secrets.values() if status)

    def _read_kv_metadata(self) -> KvDocument:
        try:
            raw = KvDocumentStore(self._vault.session, self._mount).metadata(self._path_in_mount)
        except VaultRefused as error:
            if error.reason != Reason.PERMISSION_DENIED:
                raise
            raise VaultError(
                f"the token may not see the versions of {self._path}", hint=error.hint
            ) from None
        return parse_kv_metadata(raw) if raw else KvDocument("", 0, {})


def with_answering_swarms(lines: Sequence[str], verdicts: Verdicts) -> list[str]:
    """Return the last lines of ``wait``, ending with the instances that reported on the path.

    A swarm that never wrote a status is overlooked, and only the user can see that it is missing.
    """
    silent = (WaitResult.AWAY, WaitResult.UNCONFIRMED, WaitResult.SKIPPED)
    names = {name for (name, _), v in verdicts.items() if name and v.result not in silent}
    sentence = f"Swarms that answered: {encode.line(', '.join(sorted(names))) or 'none'}."
    if wait_exit_code(verdicts) != Exit.DONE or any(v.to_do for v in verdicts.values()):
        return [*lines, sentence]
    *before, conclusion = lines
    return [*before, f"{conclusion} {sentence}"]


def _find_version(document: KvDocument, number: int) -> Version | None:
    kv_version = document.versions.get(number)
    return Version(number, kv_version.created) if kv_version else None


_TRIES = 10


class _TriggerWriter:
    """Writes ``poll.trigger``, so that bridges answer from reads made after ``wait`` asked.

    Methods raise ``VaultUnreachable``.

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
            except VaultRefused, LoginRefused:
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
