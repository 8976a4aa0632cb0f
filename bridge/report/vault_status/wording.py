"""Writes the one-line summary of a secret for a user who can reach Vault, but not the swarm."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from bridge.model.cycle.conditions import Condition
from bridge.model.reasons import Reason, State
from bridge.model.versions.version_name import VersionName
from bridge.report.terminal.rows import abbreviated_list
from bridge.report.unconfirmed_users import unconfirmed_users_warning
from bridge.report.vault_status.documents import SecretStatus
from bridge.report.vault_status.explanation import (
    ASK_OPERATORS,
)
from bridge.report.vault_status.obstacles import (
    Obstacle,
)

_FORMER = {
    "none": "",
    "in use": "; the former value is still needed",
    "unchanged": "; it did not change the value that tasks had",
    "unused": "; the former value is unused",
}
MAX_OBSTACLES = 5
_ALTHOUGH_IN_USE = {
    Reason.UP_TO_DATE: "its rotation is not finished",
    Reason.PAUSED: "further rollouts are paused",
    Reason.WINDOW_CLOSED: "the next change waits for a window",
    Reason.RETIRING: "the next rotation waits until the former credential is revoked",
    Reason.LEASE_ENDING: "it will expire before it is replaced",
    Reason.CERTIFICATE_INVALID: "no valid certificate can follow it",
    Reason.CREDENTIAL_ENDED: "it has expired or was revoked",
    Reason.LEASE_VANISHED: "somebody has revoked it",
    Reason.REVOCATION_FAILED: "a former credential could not be revoked",
    Reason.SHARED_USER: "its credentials share one database user",
    Reason.NO_WAY_BACK: "it is set aside, with no version to go back to",
    Reason.VERSION_DELETED: "it is deleted in Vault",
    Reason.VERSION_DESTROYED: "it is destroyed in Vault",
    Reason.ALIAS_OUTDATED: "a deploy would still bring the former value",
    Reason.KIND_UNKNOWN: "it is not confirmed",
    Reason.UNMAPPED: "the bridge no longer follows its source",
}
"""By reason, the end of the summary "v2 is in use, but ...", if tasks have the newest version."""


def _version_text(version: int | VersionName) -> str:
    return str(VersionName(version) if isinstance(version, int) else version)


def failure_summary(
    version: int | VersionName, services: Sequence[str], *, rolled_back: bool
) -> str:
    """Return the part of a summary that says where a version failed."""
    where = f" on {abbreviated_list(services)}" if services else ""
    return f"{_version_text(version)} failed{where}{' and was rolled back' if rolled_back else ''}"


def secret_summary(
    status: SecretStatus,
    failed: str,
    reason: Reason,
    in_use: Sequence[int | VersionName],
    *,
    has_current: bool = False,
    is_issuing: bool = False,
    name: VersionName | None = None,
    in_specs: Sequence[VersionName] = (),
) -> str:
    """Return a secret's status in one line, such as "v2 is being rolled out".

    The line does not change while a rollout goes from task to task.

    Args:
        failed: The text that says where the current version has failed; empty if it has not failed.
        reason: Why the current version is held, if it is.
        in_use: The versions that tasks have.
        has_current: Whether tasks have the current version. Comparing numbers with ``in_use`` is
            not enough, since Vault numbers versions from 1 again after a path was deleted.
        is_issuing: Whether a new credential is due, which has no number yet.
        name: The name of the current version, once it is mirrored.
        in_specs: The versions that services have, even if they run no task.
    """
    used = _versions_in_use_text(in_use, in_specs)
    current = "the secret"
    if status.vault_version:
        current = str(name or status.unmirrored_version_name(status.vault_version))
    if failed:
        is_only_version = has_current and len(in_use) == 1
        return f"{failed}; {'tasks still use it' if is_only_version else used}"
    if status.rollout == "held":
        return _held_summary(status, reason, current, in_use, used=used, has_current=has_current)
    if status.reason == Reason.RELEASE_ROLLED_BACK:
        former = _FORMER[status.former] if status.complete else ""
        return f"{used}{former}; Swarm rolled back a release that named a retired version"
    if is_issuing:
        return f"{used}; a new credential is about to be issued"
    if status.complete is None or status.state != State.SYNCED:
        return f"{current} is being rolled out"
    return used + _FORMER[status.former] if in_use else _summary_without_tasks(status, current)


def _summary_without_tasks(status: SecretStatus, current: str) -> str:
    is_freed = status.former == "unused" and not status.services
    return f"{current} is mirrored; no task uses it{_FORMER['unused'] if is_freed else ''}"


def _versions_in_use_text(
    names: Sequence[int | VersionName], in_specs: Sequence[VersionName]
) -> str:
    if in_specs and not names:  # "no version is in use" would invite a revocation
        return f"no task is running, and the next would get {' or '.join(map(str, in_specs))}"
    versions = " and ".join(map(_version_text, names)) or "no version"
    return f"{versions} {'are' if len(names) > 1 else 'is'} in use"


def _held_summary(
    status: SecretStatus,
    reason: Reason,
    current: str,
    in_use: Sequence[int | VersionName],
    *,
    used: str,
    has_current: bool,
) -> str:
    why = "" if reason == Reason.UP_TO_DATE else f" ({reason})"
    if status.vault_version is None and not in_use:
        return f"it is not mirrored{why}"
    if status.vault_version is None or (has_current and len(in_use) == 1):
        return f"{used}, but {_problem_with_version_in_use_text(status, reason)}{why}"
    where = " for some services" if has_current else ""
    return f"{current} is held{where}{why}; {used}"


def _problem_with_version_in_use_text(status: SecretStatus, reason: Reason) -> str:
    if status.lost and reason != Reason.LEASE_VANISHED:
        return "it is no longer valid, and its replacement is held"
    if status.reason == Reason.LEASE_ENDING:
        return _ALTHOUGH_IN_USE[Reason.LEASE_ENDING]
    names = [service.name for service in status.services if service.reason == reason]
    if names and reason == Reason.SERVICE_UNHEALTHY:
        return f"{abbreviated_list(names)} {'are' if names[1:] else 'is'} unhealthy"
    behind = [s.name for s in status.services if s.version != status.vault_version]
    if behind and status.vault_version:
        return f"not by {abbreviated_list(behind)}"
    return _ALTHOUGH_IN_USE.get(reason, "it needs attention")


def hidden_failures_suffix(condition: Condition) -> str:
    """Return a suffix such as "; api is failing" for the summary line of a secret.

    It names the services that are failing although their state does not say so, because a more
    important finding is shown instead. It is empty if there are no such services.
    """
    names = [service.name for service in condition.services if service.hidden_failure]
    if not names:
        return ""
    return f"; {abbreviated_list(names)} {'are' if names[1:] else 'is'} failing"


def damage_suffix(condition: Condition, flaws: str | None) -> str:
    """Return a summary's suffix on a version that looks damaged and is not held; may be empty."""
    is_warned_of = (condition.state, condition.reason) == (State.SYNCED, Reason.CONTENT_DAMAGED)
    return f"; the new value looks damaged: {flaws}" if is_warned_of and flaws else ""


def credential_warnings_suffix(condition: Condition) -> str:
    """Return a suffix for a secret's summary line that warns about its credentials; may be empty.

    It names the former credentials whose revocation has failed. It also says if ``precheck`` does
    not test the credential in use.
    """
    text = ""
    for credential in condition.unrevoked:
        if credential.user:
            text += f"; the user {credential.user} of v{credential.version} may still log in"
        else:
            text += f"; the credential of v{credential.version} may still be valid"
    if warning := unconfirmed_users_warning(condition.unconfirmed_users):
        text += f"; {warning}"
    return f"{text}; {condition.unchecked.message}" if condition.unchecked else text


def overdue_suffix(status: SecretStatus) -> str:
    """Return a summary's suffix if the value is older than ``max_age``; otherwise empty."""
    return f"; a rotation is overdue since {status.overdue_at}" if status.overdue else ""


def valid_certificates_suffix(status: SecretStatus) -> str:
    """Return a summary's suffix on replaced certificates that are still valid; may be empty.

    Whoever has the private key of such a certificate can still use it.
    """
    former = [certificate for certificate in status.certificates if certificate.former]
    if status.lost:  # the summary says that the one in use is not valid
        former = [c for c in former if c.version != status.running_version]
    if not former:
        return ""
    last, *others = former
    text = (
        f"; the certificate of v{last.version} ({last.serial}) is still valid until {last.expires}"
    )
    return text + (f", and {len(others)} more are valid too" if others else "")


def with_obstacles(status: SecretStatus, obstacles: Sequence[Obstacle]) -> SecretStatus:
    """Append the things that a rotation waits for to the summary line of a secret's status.

    If the status has no advice in ``to_do`` yet, it gets the steps that remove those obstacles.
    """
    shown, hidden = obstacles[:MAX_OBSTACLES], len(obstacles[MAX_OBSTACLES:])
    texts = [obstacle.text for obstacle in shown] + ([f"and {hidden} more"] if hidden else [])
    to_do = status.to_do or _steps_for_operators_text(shown)
    return replace(status, summary="; ".join((status.summary, *texts)), to_do=to_do)


def _steps_for_operators_text(obstacles: Sequence[Obstacle]) -> str:
    steps = [obstacle.step for obstacle in obstacles if obstacle.step]
    return f"{ASK_OPERATORS} {'. Also '.join(steps)}" if steps else ""
