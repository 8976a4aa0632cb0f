"""Reads what ``wait`` judges: a path's versions, and the status of every instance."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from math import inf

import click

from bridge.cli.wait.follow import Verdicts, exit_code
from bridge.cli.wait.trigger import Triggers
from bridge.errors import Exit, LoginRefused, VaultError, VaultRefused, VaultUnreachable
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
    Version,
    parse,
)
from bridge.report.vault_status.verdict import (
    Goal,
    Instance,
    Result,
    Verdict,
    changes_a_value,
    judge,
)
from bridge.servers.vault import Vault
from bridge.servers.vault.documents import Documents, Stored, mount_of
from bridge.sources.kv.kind import read_document
from bridge.sources.kv.source import KvPath

_POLICY = "`vault-bridge policy --reader` prints the policy that `wait` needs"

_NUMBERED = ("kv", "kv.lease", "")
"""The kinds of secrets whose versions Vault numbers. An older bridge names no kind."""

_DENIED = (VaultRefused, LoginRefused)
"""A 403 for an optional request. A token that may not look itself up then seems to be invalid."""


class Reader:
    """The status of one path. Every method raises ``VaultError``.

    Args:
        prefixes: As ``MOUNT/PREFIX``; empty for the default ones, which need not exist.
        instances: Empty for all.
        warn: Gets what the user should know besides the verdicts.
    """

    def __init__(
        self,
        vault: Vault,
        path: str,
        prefixes: Sequence[str],
        instances: Sequence[str],
        warn: Callable[[str], None] = lambda _: None,
    ) -> None:
        self._vault, self._path, self._only = vault, path, frozenset(instances)
        self._mount, self._below, engine = self._split(path)
        self._places = [self._split(prefix)[:2] for prefix in prefixes]
        self._places = self._places or self._default_places(engine)
        self._indexes: dict[str, tuple[Stored, Stored]] = {}
        self._triggers = Triggers(vault, path, warn)
        self._has_waited = False
        self._is_role = engine != "kv2" and (self._is_named_as_role() or self._is_listed_as_role())
        if engine == "kv1" and not self._is_role:
            raise VaultRefused(
                Reason.NOT_KV_V2, f"{self._mount}/ is KV version 1: it has no versions"
            )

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
        """Read everything, and judge it. Success that had to be waited for is asked for again."""
        verdicts = self._judge(goal)
        if exit_code(verdicts) == Exit.DONE and self._has_waited and self._triggers.forget():
            # Another instance, or a task, may have failed since it answered the first question.
            self._has_waited = False
            return self._judge(goal)
        return verdicts

    def _judge(self, goal: Goal) -> Verdicts:
        now = self._vault_time()
        found = [(name, self._with_answer(each)) for name, each in self._instances(now)]
        if not self._is_role:  # last, so that a version written meanwhile is noticed
            document = self._metadata()
            readable = KvPath("", self._mount, self._below).versions(document, now)
            if goal.wanted not in (Version(each.version, each.created) for each in readable):
                message = f"v{goal.wanted.version} was deleted in Vault: no further service gets it"
                to_do = "write a new version; one that is not destroyed can also be undeleted"
                return {("", ""): Verdict(Result.HELD, message, to_do, inf)}
            goal = replace(goal, current=_version(document, document.current))
        instances = [each for _, each in found if isinstance(each, Instance)]
        changed = any(changes_a_value(goal, instance) for instance in instances)
        goal = replace(goal, changed_elsewhere=changed)
        verdicts = {
            (name, secret): verdict
            for name, each in found
            for secret, verdict in (
                {"": each} if isinstance(each, Verdict) else judge(goal, each)
            ).items()
        }
        self._has_waited |= any(
            verdict.result in (Result.ROLLING, Result.HELD, Result.AWAY)
            for verdict in verdicts.values()
        )
        return verdicts | self._absent(verdicts, {name for name, _ in found})

    def _with_answer(self, instance: Instance | Verdict) -> Instance | Verdict:
        """Write an instance's trigger, and note whether its heartbeat answers that."""
        if isinstance(instance, Verdict) or instance.heartbeat is None:
            return instance
        trigger = instance.heartbeat.trigger
        if trigger is None:
            return instance
        self._triggers.ask(trigger)
        return replace(instance, answered=self._triggers.is_answered(trigger))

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
        return Instance(
            folder=place,
            heartbeat=heartbeat,
            age=now - beat.created,
            answered=True,
            now=now,
            index=index,
            secrets={
                name: parse(SecretStatus, store.read(f"{folder}/{SECRETS}{name}").data)
                for name in (index.paths.get(self._path, ()) if index else ())
            },
        )

    def _is_named_as_role(self) -> bool:
        return self._path.split("/")[-2] in ("creds", "static-creds")

    def _is_listed_as_role(self) -> bool:
        """Return whether a bridge issues credentials there; the token may not see that engine."""
        instances = (each for _, each in self._instances(0.0) if isinstance(each, Instance))
        statuses = (status for each in instances for status in each.secrets.values() if status)
        return any(s.source == self._path and s.kind not in _NUMBERED for s in statuses)

    def _names(self, mount: str, prefix: str) -> list[str]:
        try:
            listed = self._store(mount).names(f"{prefix}/")
        except VaultRefused as error:
            message = f"the status at {mount}/{prefix} cannot be listed ({error.message})"
            raise VaultError(message, hint=f"check --status; {_POLICY}") from None
        names = (name.removesuffix("/") for name in listed if name.endswith("/"))
        return [name for name in names if not self._only or name in self._only]

    def _default_places(self, engine: str) -> list[tuple[str, str]]:
        default, usable = StatusSettings(), []
        may_be_kv = engine == "kv2" or not (engine or self._is_named_as_role())
        mounts = [self._mount, default.mount] if may_be_kv else [default.mount]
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
