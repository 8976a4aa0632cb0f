"""Reads what ``wait`` judges: a path's versions, and the status of every instance."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from math import inf

import click

from bridge.cli.wait.follow import Verdicts
from bridge.errors import LoginRefused, VaultError, VaultRefused, VaultUnreachable
from bridge.model.configuration.settings import StatusSettings
from bridge.model.reasons import Reason
from bridge.model.versions.documents import KvDocument
from bridge.report.vault_status.documents import (
    HEARTBEAT,
    INDEX,
    SECRETS,
    Heartbeat,
    Index,
    SecretStatus,
    TriggerEntry,
    Version,
    parse,
)
from bridge.report.vault_status.verdict import Goal, Instance, Result, Verdict, judge
from bridge.servers.vault import Vault
from bridge.servers.vault.documents import Documents, Stored, mount_of
from bridge.sources.kv.kind import read_document
from bridge.sources.kv.source import KvPath

_POLICY = "`vault-bridge policy --reader` prints the policy that `wait` needs"

_DENIED = (VaultRefused, LoginRefused)
"""A 403 for an optional request. A token that may not look itself up then seems to be invalid."""


class Reader:
    """The status of one path. Every method raises ``VaultError``.

    Args:
        prefixes: As ``MOUNT/PREFIX``; empty for the default ones, which need not exist.
        instances: Empty for all.
    """

    def __init__(
        self, vault: Vault, path: str, prefixes: Sequence[str], instances: Sequence[str]
    ) -> None:
        self._vault, self._path, self._only = vault, path, frozenset(instances)
        self._mount, self._below, engine = self._split(path)
        if engine == "kv1":
            raise VaultRefused(
                Reason.NOT_KV_V2, f"{self._mount}/ is KV version 1: it has no versions"
            )
        self._is_role = engine != "kv2" and path.split("/")[-2] in ("creds", "static-creds")
        self._places = [self._split(prefix)[:2] for prefix in prefixes] or self._default_places()
        self._indexes: dict[str, tuple[Stored, Stored]] = {}
        self._triggered: dict[tuple[str, str], float] = {}

    @property
    def prefixes(self) -> list[str]:
        """Where the status is read, as ``MOUNT/PREFIX``."""
        return [f"{mount}/{prefix}" for mount, prefix in self._places]

    def goal(self, version: int | None, *, until_unused: bool) -> Goal:
        """Return what to wait for; by default the current version."""
        if self._is_role:
            if version is None:  # else a status from before the rotation would count as success
                raise click.UsageError(
                    "Vault does not number the credentials of a role: wait for the path of its"
                    " `lease.rotate_on`, or give the generation as --version"
                )
            return Goal(self._path, Version(version, ""), None, until_unused)
        document = self._metadata()
        wanted = _version(document, version or document.current)
        if wanted is None:
            what = f"no version {version}" if version else "nothing"
            raise VaultRefused(Reason.NO_VERSION, f"Vault has {what} at {self._path}")
        return Goal(self._path, wanted, _version(document, document.current), until_unused)

    def poll(self, goal: Goal) -> Verdicts:
        """Read everything once, and judge it."""
        now = self._vault_time()
        found = list(self._instances(now))
        if not self._is_role:  # last, so that a version written meanwhile is noticed
            document = self._metadata()
            readable = KvPath("", self._mount, self._below).versions(document, now)
            if goal.wanted not in (Version(each.version, each.created) for each in readable):
                message = f"v{goal.wanted.version} was deleted in Vault, which changes no service"
                return {("", ""): Verdict(Result.HELD, message, "write a new version", inf)}
            goal = replace(goal, current=_version(document, document.current))
        verdicts = {
            (name, secret): verdict
            for name, each in found
            for secret, verdict in (
                {"": each} if isinstance(each, Verdict) else judge(goal, each)
            ).items()
        }
        return verdicts | self._absent(verdicts, {name for name, _ in found})

    def _absent(self, verdicts: Verdicts, found: set[str]) -> dict[tuple[str, str], Verdict]:
        """Return a verdict on each instance that is needed and says nothing of the path."""
        speaking = {name for (name, _), v in verdicts.items() if v.result != Result.SKIPPED}
        if self._only:
            return {
                (name, ""): Verdict(Result.HELD, f"it does not mirror {self._path}")
                if name in found
                else Verdict(Result.AWAY, "it has no status")
                for name in self._only - speaking
            }
        if speaking:
            return {}
        message = f"nothing mirrors {self._path}"
        to_do = "check the path, that the bridge has `vault.status`, and that --status names it"
        return {("", ""): Verdict(Result.HELD, message, to_do)}

    def _instances(self, now: float) -> Iterator[tuple[str, Instance | Verdict]]:
        seen: set[str] = set()
        for mount, prefix in self._places:
            for name in self._names(mount, prefix):
                label = f"{mount}/{prefix}/{name}" if name in seen else name
                seen.add(name)
                try:
                    yield label, self._instance(mount, f"{prefix}/{name}", now)
                except VaultRefused as error:
                    message = f"it may mirror the path, and its status cannot be read: {error}"
                    yield label, Verdict(Result.AWAY, message, _POLICY, inf)

    def _instance(self, mount: str, folder: str, now: float) -> Instance | Verdict:
        store, place = self._store(mount), f"{mount}/{folder}"
        beat = store.read(f"{folder}/{HEARTBEAT}")
        cached = self._indexes.get(place)
        if cached is None or cached[0] != beat or not (beat.data and cached[1].data):
            cached = self._indexes[place] = beat, store.read(f"{folder}/{INDEX}")
        if not beat.version and not cached[1].version:
            return Verdict(Result.SKIPPED, "it is retired: it has no heartbeat and no index")
        heartbeat, index = parse(Heartbeat, beat.data), parse(Index, cached[1].data)
        trigger = heartbeat.trigger if heartbeat else None
        return Instance(
            folder=place,
            heartbeat=heartbeat,
            age=now - beat.created,
            answered=trigger is None or beat.created > self._trigger(trigger),
            index=index,
            secrets={
                name: parse(SecretStatus, store.read(f"{folder}/{SECRETS}{name}").data)
                for name in (index.paths.get(self._path, ()) if index else ())
            },
        )

    def _trigger(self, trigger: TriggerEntry) -> float:
        """Write a trigger once; return when, or 0 if the token may not."""
        key = mount, path = trigger.mount, trigger.path
        if key not in self._triggered:
            at = 0.0
            with suppress(*_DENIED):
                if self._is_trigger(mount, path):
                    at = self._store(mount).write(path, {"paths": [self._path]}).created
            self._triggered[key] = at
        return self._triggered[key]

    def _is_trigger(self, mount: str, path: str) -> bool:
        """Check the place: it comes from a document, and the token may overwrite secrets too."""
        if ".." in path.split("/") or self._split(f"{mount}/{path}") != (mount, path, "kv2"):
            return False
        if path.endswith("trigger"):
            return True
        return set(self._store(mount).read(path).data or ()) <= {"paths"}

    def _names(self, mount: str, prefix: str) -> list[str]:
        try:
            listed = self._store(mount).names(f"{prefix}/")
        except VaultRefused as error:
            message = f"the status at {mount}/{prefix} cannot be listed ({error.message})"
            raise VaultError(message, hint=f"check --status; {_POLICY}") from None
        names = (name.removesuffix("/") for name in listed if name.endswith("/"))
        return [name for name in names if not self._only or name in self._only]

    def _default_places(self) -> list[tuple[str, str]]:
        default, usable = StatusSettings(), []
        mounts = [default.mount] if self._is_role else [self._mount, default.mount]
        for mount in dict.fromkeys(mounts):
            with suppress(*_DENIED):
                self._store(mount).names(f"{default.prefix}/")
                usable.append(mount)
        return [(mount, default.prefix) for mount in usable or mounts[:1]]

    def _metadata(self) -> KvDocument:
        try:
            raw = self._store(self._mount).metadata(self._below)
        except VaultRefused as error:
            if error.reason != Reason.PERMISSION_DENIED:
                raise
            raise VaultError(
                f"the token may not see the versions of {self._path}", hint=error.hint
            ) from None
        return read_document(raw) if raw else KvDocument("", 0, {})

    def _vault_time(self) -> float:
        now = self._vault.health().get("server_time_utc")
        if not isinstance(now, int):
            raise VaultUnreachable("sys/health does not give Vault's time, which dates heartbeats")
        return now + 1  # it is cut to whole seconds

    def _split(self, path: str) -> tuple[str, str, str]:
        """Return the mount of a path, the rest of it, and the engine if Vault tells it."""
        mount, engine = mount_of(self._vault.session, path)
        if not path.startswith(f"{mount}/"):
            mount = path.partition("/")[0]
        return mount, path.removeprefix(f"{mount}/"), engine

    def _store(self, mount: str) -> Documents:
        return Documents(self._vault.session, mount)


def _version(document: KvDocument, number: int) -> Version | None:
    found = document.versions.get(number)
    return Version(number, found.created) if found else None
