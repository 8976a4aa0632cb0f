"""Decides the result of ``wait`` from the status documents of one instance.

Say that the user has written version 2, while the secret's document still says `Synced` for version
1. That is no success: the bridge has not seen version 2 yet. Success needs a recent heartbeat that
says that the index and each document are up to date, and documents that have seen Vault's current
version.

The module is pure. All times come from Vault's clock.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum

from bridge import encode
from bridge.errors import Exit
from bridge.model.configuration.desired import Content, Format, Tree
from bridge.model.reasons import ADVANCING, NOT_CONFIGURED, VAULT_UNAVAILABLE, Reason
from bridge.model.text.masking import mask_stored_text
from bridge.model.text.times import parse_seconds, rounded_duration_text
from bridge.report.vault_status.documents import (
    HEARTBEAT,
    INDEX,
    SECRETS,
    FormerValueState,
    FreedValue,
    HeartbeatDocument,
    Index,
    SecretStatus,
    Version,
)
from bridge.report.vault_status.explanation import (
    ASK_OPERATORS,
    summary_with_message,
)
from bridge.sources.kv.source import KvPrefix

HEARTBEAT_LEEWAY = 15.0
"""Seconds by which a heartbeat may be late, or ahead of the clock of the Vault node queried."""

RECENT_WRITE_SECONDS = 300.0
"""A version older than this many seconds is probably not the write that the user has just made."""

_BARE_NUMBER = re.compile(r"`[^`]*`|(?<![\w/.:@=-])v([0-9]+)(?![\w/-]|\.\w)")
"""A version such as ``v2`` that is no part of a name or a path, or else a command to skip."""

_RESTARTING = {
    "Stopped": "the bridge has just stopped, and is probably restarting",
    "Failing": "the bridge has just been interrupted, as when `deploy` restarts it",
}
"""The progress text for a bridge that has only just stopped or begun to fail, by its state.

A restart by `deploy` can show as ``Failing``, since `deploy` also restarts the engine's proxy.
"""


class WaitResult(StrEnum):
    """The result of ``wait`` for one secret or one instance."""

    DONE = "done"
    SKIPPED = "skipped"
    ROLLING = "rolling"
    HELD = "held"
    UNCONFIRMED = "unconfirmed"
    AWAY = "away"
    FAILED = "failed"


EXIT_CODES = {
    WaitResult.DONE: Exit.DONE,
    WaitResult.SKIPPED: Exit.DONE,
    WaitResult.ROLLING: Exit.HELD,
    WaitResult.HELD: Exit.HELD,
    WaitResult.UNCONFIRMED: Exit.UNREACHABLE,
    WaitResult.AWAY: Exit.UNREACHABLE,
    WaitResult.FAILED: Exit.ROLL_FAILED,
}


@dataclass(frozen=True, slots=True)
class WaitVerdict:
    """A result of ``wait``, with its message and the next steps.

    Attributes:
        lasted: For how many seconds this result has been true, as far as is known.
        ends_in: Seconds until a hold ends by itself, as when a window opens; None if unknown.
        reached: Whether all tasks have the version, so that ``wait`` only waits for the former
            value to become unused.
        revocable_value_text: How messages name the value that may be revoked now, such as ``v6``;
            empty if there is none.
        freed: All values that may be revoked; empty if the bridge does not list them.
            ``revocable_value_text`` names only the last of them.
        docker_name: The Docker secret that tasks have; None if the version number identifies it.
        keep_former: Whether the former value must be kept valid as long as the result is not
            ``DONE``. It is False if a credential no longer works, or its revocation is failing.
        is_imminent: Whether the result usually changes within moments.
        is_advancing: Whether a service rolls, bakes, or waits for its turn.
        steps: ``to_do`` with each step as a line; empty if only ``to_do`` is available.
        at_first: A progress text that is shown in place of ``message`` until the result has lasted
            long enough to be final.
        has_own_numbers: Whether the secret's numbers are not versions of the awaited path, as those
            of credentials are not. All texts then have the secret's name before each number.
        is_unused_secret: Whether no service has the secret, so that no task has tried the version.
        untried_former: The version that was replaced before any service had it; None if there is
            none. It is not among the values that may be revoked.
        is_tested: Whether anything has tested the awaited version, beyond tasks that stay up.
    """

    result: WaitResult
    message: str
    to_do: str = ""
    lasted: float = 0.0
    ends_in: float | None = None
    reached: bool = field(default=False, kw_only=True)
    revocable_value_text: str = field(default="", kw_only=True)
    freed: tuple[FreedValue, ...] = field(default=(), kw_only=True)
    docker_name: str | None = field(default=None, kw_only=True)
    keep_former: bool = field(default=True, kw_only=True)
    is_imminent: bool = field(default=False, kw_only=True)
    is_advancing: bool = field(default=False, kw_only=True, compare=False)
    steps: tuple[str, ...] = field(default=(), kw_only=True)
    at_first: str = field(default="", kw_only=True, compare=False)
    has_own_numbers: bool = field(default=False, kw_only=True)
    is_unused_secret: bool = field(default=False, kw_only=True)
    untried_former: int | None = field(default=None, kw_only=True)
    is_tested: bool = field(default=False, kw_only=True)


UPDATING = WaitVerdict(
    WaitResult.UNCONFIRMED,
    "the bridge is bringing its status up to date",
    "try again in a minute; if it lasts, tell the swarm's operators",
)


@dataclass(frozen=True, slots=True)
class WaitGoal:
    """The version and state that ``wait`` waits for.

    Attributes:
        wanted: The awaited version; its ``created`` is empty for a generation of a role.
        current: Vault's current version; None for a role.
        changed_elsewhere: Whether ``wanted`` changed the value of a secret in any instance, not
            only in the one being checked.
        is_request: Whether the path holds no secret, and is only written to request a new
            credential (``lease.rotate_on``). Messages then leave out the path's version numbers,
            which readers would mistake for the credential's.
        age: Seconds between the write of ``wanted`` and the start of ``wait``; None if unknown.
    """

    path: str
    wanted: Version
    current: Version | None
    until_unused: bool = False
    changed_elsewhere: bool = False
    is_request: bool = field(default=False, kw_only=True)
    age: float | None = field(default=None, kw_only=True)

    @property
    def is_recent(self) -> bool:
        """Whether the awaited version is new enough to be what the user has just written."""
        return self.age is None or self.age <= RECENT_WRITE_SECONDS

    @property
    def awaited_text(self) -> str:
        """The awaited version or credential as messages name it: ``v2 of secret/shop/db``."""
        if self.is_request:
            return f"the credential requested at {self.path}"
        return f"v{self.wanted.version} of {self.path}"


@dataclass(frozen=True, kw_only=True, slots=True)
class InstanceDocuments:
    """The documents that ``wait`` or ``list`` has read from Vault for one instance.

    A document is None if it is missing or not understood.

    Attributes:
        folder: The instance's folder in Vault, ``MOUNT/PREFIX/INSTANCE``.
        age: Seconds since the heartbeat was written.
        answered: False while the bridge has not reacted to a write by ``wait`` to the path in
            ``poll.trigger``. The heartbeat shows that reaction.
        now: Vault's time, seconds since the epoch.
    """

    folder: str
    heartbeat: HeartbeatDocument | None
    age: float
    answered: bool
    index: Index | None
    secrets: Mapping[str, SecretStatus | None]
    now: float = 0.0


def wait_verdicts(goal: WaitGoal, instance: InstanceDocuments) -> dict[str, WaitVerdict]:
    """Return the result of ``wait`` for each secret that mirrors the awaited path, by secret name.

    A result for the whole instance, as when its bridge is absent, has the key "". The dictionary is
    empty if the instance is running, but does not mirror the path.
    """
    heartbeat, index = instance.heartbeat, instance.index
    absence = absent_bridge_verdict(instance)
    if heartbeat is None or index is None or not heartbeat.confirms_up_to_date(INDEX):
        return {"": absence or outdated_document_verdict(heartbeat, INDEX)}
    if absence:
        if (
            instance.secrets
            or heartbeat.state == "Conflict"
            or any(_trees_covering_path(goal.path, index))
        ):
            return {"": absence}
        return {"": WaitVerdict(WaitResult.SKIPPED, "it is away, and did not mirror this path")}
    verdicts = _verdicts_by_secret(goal, instance, heartbeat)
    is_followed = any(not s or s.reason not in NOT_CONFIGURED for s in instance.secrets.values())
    # A tree takes a path up again, so the status of its former secret may predate the write.
    verdicts |= _verdicts_on_unmirrored_secrets(goal.path, index, is_followed=is_followed)
    if goal.path in index.refused:
        verdicts = {"": _refused_path_verdict(goal.path, index)}
    if not instance.answered and (verdicts or any(_trees_covering_path(goal.path, index))):
        to_do = f"{ASK_OPERATORS} see whether it runs, and logs `trigger_unreadable`"
        message = "the bridge has not answered yet"
        return {"": WaitVerdict(WaitResult.UNCONFIRMED, message, to_do, is_imminent=True)}
    return verdicts


def absent_bridge_verdict(instance: InstanceDocuments) -> WaitVerdict | None:
    """Return the result ``AWAY`` of ``wait`` if an instance has no working bridge; otherwise None.

    A bridge counts as absent if its heartbeat is missing, late, dated in the future, or not
    ``Running``. None of the instance's documents can be trusted then.
    """
    heartbeat = instance.heartbeat
    if heartbeat is None:
        return WaitVerdict(
            WaitResult.AWAY, "it has no readable heartbeat", _absent_bridge_advice(instance)
        )
    late = instance.age - heartbeat.interval - HEARTBEAT_LEEWAY
    if heartbeat.state != "Running":
        to_do = "" if heartbeat.state == "Conflict" else _absent_bridge_advice(instance)
        message = f"{heartbeat.state}: {heartbeat.message}"
        at_first = _RESTARTING.get(heartbeat.state, "")
        return WaitVerdict(WaitResult.AWAY, message, to_do, instance.age, at_first=at_first)
    if late > 0:
        message = f"no heartbeat from {heartbeat.host} for {rounded_duration_text(instance.age)}"
        return WaitVerdict(WaitResult.AWAY, message, _absent_bridge_advice(instance), late)
    if instance.age < -HEARTBEAT_LEEWAY:
        return WaitVerdict(
            WaitResult.AWAY, "its heartbeat is dated in the future: check Vault's clocks"
        )
    return None


def _absent_bridge_advice(instance: InstanceDocuments) -> str:
    commands = "; ".join(
        encode.shell("vault", "kv", "metadata", "delete", f"{instance.folder}/{key}")
        for key in (HEARTBEAT, INDEX)
    )
    return (
        "tell the swarm's operators. Only if that swarm is gone for good"
        f" (needs the right to delete its status's metadata): `{commands}`"
    )


def outdated_document_verdict(heartbeat: HeartbeatDocument | None, key: str) -> WaitVerdict:
    """Return the result of ``wait`` when a status document is missing or out of date.

    Args:
        heartbeat: The bridge's heartbeat in Vault, which lists the documents that are out of date.
        key: The document's path below the instance.
    """
    if heartbeat is None or heartbeat.confirms_up_to_date(key):
        return WaitVerdict(WaitResult.AWAY, f"the document {key} is missing or not understood")
    if heartbeat.message:
        return WaitVerdict(WaitResult.AWAY, f"its status is outdated: {heartbeat.message}")
    return UPDATING


def _trees_covering_path(path: str, index: Index) -> Iterator[tuple[Tree, str]]:
    """Yield each tree that covers a Vault path, with the secret name that it gives the path."""
    for entry in index.trees:
        tree = Tree(
            place=KvPrefix("", "", ""),
            content=Content(format=Format.JSON),
            name=entry.name,
            include=entry.include,
            exclude=entry.exclude,
            mirror_all=entry.mirror_all,
        )
        relative = path.removeprefix(entry.folder)
        if relative != path and tree.includes(relative):
            yield tree, tree.name_of(relative)


def may_mirror_path(path: str, index: Index) -> bool:
    """Return whether an instance has a secret of a Vault path, or a tree that covers it."""
    return path in index.paths or any(_trees_covering_path(path, index))


def _refused_path_verdict(path: str, index: Index) -> WaitVerdict:
    to_do = ""
    if any(_trees_covering_path(path, index)):
        to_do = (
            "if the path is new, write the value to one with another name, and delete this one;"
            " else tell the swarm's operators"
        )
    return WaitVerdict(WaitResult.HELD, index.refused[path], to_do)


def _verdicts_on_unmirrored_secrets(
    path: str, index: Index, *, is_followed: bool
) -> Iterator[tuple[str, WaitVerdict]]:
    """Yield the secrets that a tree should create from a Vault path, but has not created yet.

    Each item is the secret's name, and the result that ``wait`` reports for it.
    """
    for tree, name in _trees_covering_path(path, index):
        if name in index.unresolved or (tree.mirror_all and not is_followed):
            reason = index.unresolved.get(name) or index.unresolved.get(tree.name)
            if reason in (None, Reason.LABEL_MISTAKEN, Reason.PATH_MISSING, Reason.LOOKING_AGAIN):
                yield (
                    name,
                    WaitVerdict(WaitResult.UNCONFIRMED, "its tree has not listed the path yet"),
                )
            else:
                result = WaitResult.AWAY if reason in VAULT_UNAVAILABLE else WaitResult.HELD
                yield name, WaitVerdict(result, f"its tree does not mirror the path ({reason})")


def awaited_version_changes_any_secret(goal: WaitGoal, instance: InstanceDocuments) -> bool:
    """Return whether the version that ``wait`` waits for replaces any value in an instance.

    The answer is also yes while that cannot be ruled out, as during the rollout. A write replaces
    nothing if the fields that the secrets are made from keep their values, or if there was no
    former value.
    """
    statuses = filter(None, instance.secrets.values())
    return any(_awaited_version_changes_secret(goal, status) for status in statuses)


def _awaited_version_changes_secret(goal: WaitGoal, status: SecretStatus) -> bool:
    former = _former_value_state(goal, status)
    if former == "none":
        # as when an alias has taken the name of a hand-made secret
        return _former_version_was_pruned(status)
    return former != "unchanged"


def _verdicts_by_secret(
    goal: WaitGoal, instance: InstanceDocuments, heartbeat: HeartbeatDocument
) -> dict[str, WaitVerdict]:
    # One field of a path may stay, such as a user name, as long as another one has changed.
    changed = goal.changed_elsewhere or awaited_version_changes_any_secret(goal, instance)
    verdicts = {}
    for name, status in instance.secrets.items():
        if status is None or not heartbeat.confirms_up_to_date(SECRETS + name):
            verdicts[name] = outdated_document_verdict(heartbeat, SECRETS + name)
            continue
        verdict = _secret_verdict(goal, status, changed=changed)
        if (
            status.resumes
            and verdict.result == WaitResult.HELD
            and not _is_awaited_version_superseded(goal, status)
        ):
            verdict = replace(verdict, ends_in=parse_seconds(status.resumes) - instance.now)
        if goal.current and goal.path != status.source:  # a role's path has only generations
            verdict = _with_name_before_numbers(verdict, name)
        keep_former = not (status.lost or status.unrevoked or status.kept_users)
        verdicts[name] = replace(verdict, keep_former=keep_former)
    return verdicts


def _with_name_before_numbers(verdict: WaitVerdict, secret: str) -> WaitVerdict:
    """Return a verdict that says ``db_v2`` for ``v2``, which would mean the awaited path's version.

    Say that a write to `app` changes a KV secret, and requests a credential for `db` too. Then
    `db`'s former credential may have the same number as the version of `app` that is in use. The
    bridge cannot word this, since it does not know which path its reader waits for.
    """
    docker_names = {str(value.version): value.docker_secret for value in verdict.freed}

    def name_of(match: re.Match[str]) -> str:
        return docker_names.get(match[1], f"{secret}_{match[0]}") if match[1] else match[0]

    def named(text: str) -> str:
        return _BARE_NUMBER.sub(name_of, text)

    return replace(
        verdict,
        message=named(verdict.message),
        to_do=named(verdict.to_do),
        steps=tuple(map(named, verdict.steps)),
        revocable_value_text=named(verdict.revocable_value_text),
        freed=tuple(replace(value, name=named(value.name)) for value in verdict.freed),
        has_own_numbers=True,
    )


def _verdict_if_path_not_configured(goal: WaitGoal, status: SecretStatus) -> WaitVerdict | None:
    """Return ``HELD`` for ``wait`` if the configuration no longer maps the path to this secret.

    Return None if the secret is still configured with the awaited path.
    """
    moved = goal.current is not None and goal.path not in (status.source, status.rotate_on)
    if status.reason == Reason.LEASE_ENDING and status.cause in NOT_CONFIGURED:
        return _verdict_from_status(WaitResult.HELD, status)
    if status.reason in NOT_CONFIGURED and status.cause == Reason.ALIAS_UNMANAGED:
        return WaitVerdict(WaitResult.HELD, status.summary, status.to_do)
    if moved or status.reason in NOT_CONFIGURED:
        message = "tasks use this path's value, but the bridge no longer follows it"
        return WaitVerdict(WaitResult.HELD, message, f"{ASK_OPERATORS} configure the path again")
    return None


def _secret_verdict(goal: WaitGoal, status: SecretStatus, *, changed: bool) -> WaitVerdict:
    if unfollowed := _verdict_if_path_not_configured(goal, status):
        return unfollowed
    if goal.path == status.rotate_on and status.answers is None:
        message = "its status does not say which request a credential answers"
        return WaitVerdict(WaitResult.UNCONFIRMED, message, f"{ASK_OPERATORS} upgrade the bridge")
    if goal.current and status.seen != goal.current:
        if goal.path == status.rotate_on:
            return _unread_version_verdict("the request", status)
        return _unread_version_verdict(status.unmirrored_version_name(goal.current.version), status)
    superseded = _is_awaited_version_superseded(goal, status)
    complete = _is_awaited_version(goal, status, status.complete)
    if not complete and _has_awaited_version_failed(goal, status):
        return _failed_version_verdict(goal, status)
    if superseded:
        return _superseded_version_verdict(goal, status, complete=complete)
    if complete:
        verdict = _complete_rotation_verdict(goal, status, changed=changed)
        freed = status.freed if verdict.revocable_value_text else ()
        return replace(
            verdict,
            freed=freed,
            docker_name=status.running_name,
            is_unused_secret=not status.services and status.running_version is None,
            untried_former=_version_replaced_without_services(goal, status),
            is_tested=status.tested,
        )
    return _incomplete_rotation_verdict(goal, status)


def _version_replaced_without_services(goal: WaitGoal, status: SecretStatus) -> int | None:
    """Return the version before the awaited one, if it was replaced and never used."""
    if status.services or status.before_since != "unused" or status.since != goal.wanted:
        return None
    previous = goal.wanted.version - 1
    return previous if previous not in (0, status.replaced) else None


def _failed_version_verdict(goal: WaitGoal, status: SecretStatus) -> WaitVerdict:
    """Return the result of ``wait`` when the awaited version has failed.

    Waiting longer cannot help, so the result always advises a next step.
    """
    has_successor = goal.current is None and (status.vault_version or 0) > goal.wanted.version
    if _is_awaited_version_superseded(goal, status) or has_successor:
        message = (
            f"{status.unmirrored_version_name(goal.wanted.version)} failed; now {status.summary}"
        )
        return WaitVerdict(WaitResult.FAILED, message, _advice_to_wait_for_newest(goal, status))
    verdict = _verdict_from_status(WaitResult.FAILED, status)
    if verdict.to_do:
        return verdict
    # A status has no steps while services are still being rolled back.
    is_written = goal.current is not None and goal.path == status.source
    remedy = "write a corrected value" if is_written else "request a new credential"
    return replace(verdict, to_do=f"find the cause in the service's log, then {remedy}")


def _advice_to_wait_for_newest(goal: WaitGoal, status: SecretStatus) -> str:
    if goal.current is None:  # a role's path needs the number
        return f"wait for the newest credential: --version {status.vault_version}"
    return "wait for the current version: leave out --version"


def _has_awaited_version_failed(goal: WaitGoal, status: SecretStatus) -> bool:
    failed = [version for version in status.failed if _is_awaited_version(goal, status, version)]
    if goal.path == status.rotate_on and status.rollout != "held":
        # A failed credential is followed by another, which may yet fulfil the same request.
        return any(version.version >= (status.vault_version or 0) for version in failed)
    return bool(failed)


def _is_awaited_version_superseded(goal: WaitGoal, status: SecretStatus) -> bool:
    is_earlier = goal.path == status.source and goal.current not in (None, goal.wanted)
    return is_earlier and not _awaited_version_has_current_content(goal, status)


def _awaited_version_has_current_content(goal: WaitGoal, status: SecretStatus) -> bool:
    """Return whether the awaited version has the same content as all versions after it."""
    if status.since is None or goal.current is None or status.seen != goal.current:
        return False
    if goal.path == status.rotate_on:
        return False  # `since` counts credentials, and the goal counts requests
    in_order = status.since.version <= goal.wanted.version <= goal.current.version
    return in_order and parse_seconds(status.since.created) <= parse_seconds(goal.wanted.created)


def _former_value_state(goal: WaitGoal, status: SecretStatus) -> FormerValueState:
    """Return the state, such as "unused", of the value that the awaited version replaces.

    If several versions in a row have the same content, the answer may be about the value before the
    first of them.
    """
    if status.since is None or not _awaited_version_has_current_content(goal, status):
        return status.former
    if goal.wanted == goal.current and status.former in ("in use", "none"):
        return status.former
    if goal.wanted != status.since and not _is_repeat_part_of_latest_rotation(goal.wanted, status):
        # The write may have missed the field. "unused" would then get the value in use revoked.
        return "unchanged"
    if goal.wanted == goal.current and status.former == "unused":
        return "unused"
    return status.before_since


def _is_repeat_part_of_latest_rotation(repeat: Version, status: SecretStatus) -> bool:
    """Return whether a version that repeats the current content is part of the latest rotation.

    Say that v2 changed the value, and v3 repeats it. v3 is part of v2's rotation if the bridge
    mirrored v3 before that rotation was confirmed.
    """
    if not status.services:
        return False  # nothing ever confirms its rotation, so any later write would count
    return status.through is not None and repeat.version <= status.through


def _is_awaited_version(goal: WaitGoal, status: SecretStatus, version: Version | None) -> bool:
    if version is None:
        return False
    if goal.path == status.rotate_on:
        return _fulfils_rotation_request(version, goal.wanted, status)
    if version == goal.current and _awaited_version_has_current_content(goal, status):
        return True
    return version == goal.wanted if goal.current else version.version == goal.wanted.version


def _fulfils_rotation_request(credential: Version, request: Version, status: SecretStatus) -> bool:
    answered = (answer for answer in status.answers or () if answer.version == credential.version)
    return any(
        parse_seconds(answer.created) >= parse_seconds(request.created) for answer in answered
    )


def _unread_version_verdict(unseen: str, status: SecretStatus) -> WaitVerdict:
    """Return the result of ``wait`` while the bridge has not yet read Vault's current version.

    Most holds in the status document are then about an older version, and are ignored. Only the
    holds that keep the bridge from reading Vault count.
    """
    if status.reason in VAULT_UNAVAILABLE:
        return _verdict_from_status(WaitResult.AWAY, status)
    if status.reason in (Reason.PERMISSION_DENIED, Reason.VAULT_REFUSED):
        return _verdict_from_status(WaitResult.HELD, status)
    return WaitVerdict(WaitResult.UNCONFIRMED, f"the bridge has not seen {unseen} yet")


def _superseded_version_verdict(
    goal: WaitGoal, status: SecretStatus, *, complete: bool
) -> WaitVerdict:
    """Return the result of ``wait`` when a later version has superseded the awaited one.

    The later version may bring the former value back, so this result never calls a value unused.
    """
    if complete and status.rollout == "held" and not goal.until_unused:
        # the status's advice is on the later version
        return WaitVerdict(WaitResult.DONE, status.summary)
    message = (
        f"{status.unmirrored_version_name(goal.wanted.version)} is superseded: {status.summary}"
    )
    return WaitVerdict(WaitResult.HELD, message, _advice_to_wait_for_newest(goal, status))


def _complete_rotation_verdict(
    goal: WaitGoal, status: SecretStatus, *, changed: bool
) -> WaitVerdict:
    if Reason.SHARED_USER in (status.reason, status.cause):
        return _verdict_from_status(WaitResult.HELD, status)  # the password in use may not work
    if not goal.until_unused:
        return WaitVerdict(WaitResult.DONE, status.summary, status.to_do, steps=status.steps)
    former = _former_value_state(goal, status)
    if former == "in use":
        held = status.rollout == "held" and status.reason != Reason.PAUSED
        verdict = _verdict_from_status(WaitResult.HELD if held else WaitResult.ROLLING, status)
        return replace(verdict, reached=True, is_imminent=not held)
    if status.kept_users:
        return WaitVerdict(WaitResult.HELD, status.summary, status.to_do, steps=status.steps)
    frees = (
        _replaced_value_text(goal, status)
        if former == "unused" or _former_version_was_pruned(status)
        else ""
    )
    if former == "unchanged" and not changed:
        return _unchanged_value_verdict(goal, status)
    if frees and status.since and status.since != status.complete:
        first = status.unmirrored_version_name(status.since.version)
        to_do = f"revoke only the value that {first} replaced: tasks still use that of {first}"
        return WaitVerdict(WaitResult.DONE, status.summary, to_do, revocable_value_text=frees)
    return WaitVerdict(
        WaitResult.DONE,
        status.summary,
        status.to_do,
        steps=status.steps,
        revocable_value_text=frees,
    )


def _unchanged_value_verdict(goal: WaitGoal, status: SecretStatus) -> WaitVerdict:
    """Return the result of ``wait`` for a write that changed no value which tasks use.

    That happens if the user misspells the name of a field, for example.
    """
    steps = ["revoke nothing: tasks still use the value that they had before this write"]
    if not status.services:
        steps = ["revoke nothing: the secret has the same value as before this write"]
    if status.fields:
        fields = " or ".join(f"`{name}`" for name in status.fields)
        steps.append(f"to replace that value, change the field {fields}, which the bridge reads")
    if status.since and status.before_since != "unchanged" and goal.path != status.rotate_on:
        first = status.since.version
        steps.append(
            f"only for the older value that {status.unmirrored_version_name(first)} replaced,"
            f" wait with --version {first}"
        )
    return WaitVerdict(WaitResult.HELD, status.summary, "; ".join(steps), steps=tuple(steps))


def _former_version_was_pruned(status: SecretStatus) -> bool:
    """Return whether services had a former value, but its Docker secrets have all been removed."""
    return status.former == "none" and status.before_since == "unused" and bool(status.services)


def _replaced_value_text(goal: WaitGoal, status: SecretStatus) -> str:
    if status.replaced is not None:
        return f"v{status.replaced}"
    first = status.since or status.complete or goal.wanted
    return f"the last one that worked before v{first.version}"


def _incomplete_rotation_verdict(goal: WaitGoal, status: SecretStatus) -> WaitVerdict:
    if goal.current is None and (status.vault_version or 0) > goal.wanted.version:
        return _superseded_version_verdict(goal, status, complete=False)
    if (
        goal.path == status.rotate_on
        and status.rollout == "idle"
        and not _is_requested_credential_issued(goal, status)
    ):
        return WaitVerdict(WaitResult.ROLLING, "no credential has been issued for the request yet")
    return _verdict_from_status(
        WaitResult.HELD if status.rollout == "held" else WaitResult.ROLLING, status
    )


def _is_requested_credential_issued(goal: WaitGoal, status: SecretStatus) -> bool:
    """Return whether a credential was issued for the awaited write to the path in ``rotate_on``.

    A credential that has failed counts too.
    """
    return any(
        _fulfils_rotation_request(answer, goal.wanted, status) for answer in status.answers or ()
    )


def _verdict_from_status(result: WaitResult, status: SecretStatus) -> WaitVerdict:
    of_another_version = status.reason == Reason.ROLL_FAILED and result != WaitResult.FAILED
    message = mask_stored_text(status.error or status.message)  # a stored text may be unmasked
    text = summary_with_message(status.summary, "" if of_another_version else message, status.state)
    reasons = ADVANCING | {Reason.WAITING_FOR_TURN}
    advances = result == WaitResult.ROLLING and any(s.reason in reasons for s in status.services)
    return WaitVerdict(result, text, status.to_do, steps=status.steps, is_advancing=advances)
