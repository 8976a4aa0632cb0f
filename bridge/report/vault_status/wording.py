"""Writes the one-line summary of a secret for a user who can reach Vault, but not the swarm."""

from collections.abc import Container, Iterator, Sequence
from dataclasses import dataclass

from bridge.model.cycle.conditions import Condition
from bridge.model.reasons import Reason, State
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.documents import Document, KvDocument, Unreadable
from bridge.model.versions.source import Source
from bridge.report.next_step import unconfirmed_users_warning
from bridge.report.terminal.rows import abbreviated_list
from bridge.report.vault_status.documents import FieldChanges, SecretStatus, VersionOutcome
from bridge.report.version_outcome import setback_of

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


def secret_summary(
    status: SecretStatus,
    reason: Reason,
    current: SecretVersion | None,
    numbering: VaultNumbering,
    swarm: SwarmView,
    *,
    is_issuing: bool,
) -> str:
    """Return a secret's status in one line, such as "v2 is being rolled out".

    The line does not change while a rollout goes from task to task.

    Args:
        reason: Why the current version is held, if it is.
        current: Vault's current version, once it is mirrored.
        is_issuing: Whether a new credential is due, which has no number yet.
    """
    in_use = _names_of(swarm.secret_ids_of_live_tasks, numbering)
    used = _versions_in_use_text(in_use, _names_of(swarm.services_by_secret, numbering))
    name = "the secret"
    if status.vault_version:
        number = status.vault_version
        name = numbering.name_of(current) if current else numbering.name_of_number(number)
    # By id, since Vault numbers versions from 1 again after a path was deleted.
    has_current = current is not None and current.id in swarm.secret_ids_of_live_tasks
    has_only_current = has_current and len(in_use) == 1

    if current and (where := _where_it_failed(current, swarm)) is not None:
        failure = f"{numbering.name_of(current)} failed{where}"
        return f"{failure}; {'tasks still use it' if has_only_current else used}"
    if status.rollout != "held":
        former = _former_value_text(status.current_outcome)
        return _summary_without_hold(
            status, name, used, former, has_tasks=bool(in_use), issues=is_issuing
        )
    why = "" if reason == Reason.UP_TO_DATE else f" ({reason})"
    if status.vault_version is None or has_only_current:
        problem = _problem_with_version_in_use_text(status, reason)
        return f"{used}, but {problem}{why}" if in_use else f"it is not mirrored{why}"
    return f"{name} is held{' for some services' if has_current else ''}{why}; {used}"


def _names_of(ids: Container[str], numbering: VaultNumbering) -> list[str]:
    """Return the names of the secret's versions that are among ``ids``, oldest first."""
    versions = (version for version in reversed(numbering.versions) if version.id in ids)
    return list(dict.fromkeys(map(numbering.name_of, versions)))


def _where_it_failed(version: SecretVersion, swarm: SwarmView) -> str | None:
    """Return the words after "v2 failed"; None if the version has not failed."""
    setback = setback_of(version, swarm)
    if setback is None or setback.cause != "failed":
        return None
    if swarm.failure_on_removed_service(version) is not None and not setback.services:
        return " on a service that was removed since"
    where = f" on {abbreviated_list(setback.services)}" if setback.services else ""
    return f"{where} and was rolled back" if setback.is_rolled_back else where


def _former_value_text(outcome: VersionOutcome | None) -> str:
    """Return the end of a summary, which says what ``wait`` says about the former value."""
    state = outcome.state if outcome else None
    changes = (outcome and outcome.fields) or FieldChanges()
    if state in ("first", "retirement held"):
        return ""  # there is none, or a warning on its database user follows
    if state not in ("done", "unchanged"):
        return "; the former value is still needed"
    if changes.moved:
        return f"; the former value of {abbreviated_list(changes.moved)} is still in another field"
    if state == "unchanged":
        return "; it did not change the value that tasks had"
    if changes.not_compared:
        return "; the former version is unused, but its values were not compared"
    if changes.unchanged:
        names = abbreviated_list(changes.replaced + changes.removed)
        return f"; only the former value of {names} is unused"
    return "; the former value is unused"


def _summary_without_hold(
    status: SecretStatus, name: str, used: str, former: str, *, has_tasks: bool, issues: bool
) -> str:
    if status.reason == Reason.RELEASE_ROLLED_BACK:
        former = former if status.complete else ""
        return f"{used}{former}; Swarm rolled back a release that named a retired version"
    if issues:
        return f"{used}; a new credential is about to be issued"
    if status.complete is None or status.state != State.SYNCED:
        return f"{name} is being rolled out"
    if has_tasks:
        return used + former
    outcome = status.current_outcome
    is_freed = outcome and outcome.state == "done" and not status.services
    return f"{name} is mirrored; no task uses it{former if is_freed else ''}"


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


def summary_warnings(
    status: SecretStatus,
    condition: Condition,
    current: SecretVersion | None,
    numbering: VaultNumbering,
) -> Iterator[str]:
    """Yield the warnings that follow a secret's summary, such as "api is failing"."""
    # A more important finding hides these failures in the services' states.
    if failing := [service.name for service in condition.services if service.hidden_failure]:
        yield f"{abbreviated_list(failing)} {'are' if failing[1:] else 'is'} failing"
    is_warned_of = (condition.state, condition.reason) == (State.SYNCED, Reason.CONTENT_DAMAGED)
    if is_warned_of and current and current.flaws:
        yield f"the new value looks damaged: {current.flaws}"
    if status.overdue:
        yield f"a rotation is overdue since {status.overdue_at}"
    yield from _credential_warnings(status, condition, numbering)


def _credential_warnings(
    status: SecretStatus, condition: Condition, numbering: VaultNumbering
) -> Iterator[str]:
    # Whoever has the private key of a replaced certificate can still use it.
    former = [certificate for certificate in status.certificates if certificate.former]
    if status.lost:  # the summary says that the one in use is not valid
        former = [c for c in former if c.version != status.running_version]
    if former:
        last, *others = former
        name = numbering.name_of_number(last.version)
        more = f", and {len(others)} more are valid too" if others else ""
        yield f"the certificate of {name} ({last.serial}) is still valid until {last.expires}{more}"

    for credential in condition.unrevoked:
        name = numbering.name_of_number(credential.version)
        if credential.user:
            yield f"the user {credential.user} of {name} may still log in"
        else:
            yield f"the credential of {name} may still be valid"
    if warning := unconfirmed_users_warning(condition.unconfirmed_users):
        yield warning
    if condition.unchecked:
        yield condition.unchecked.message


@dataclass(frozen=True, slots=True)
class VaultNumbering:
    """Vault's numbers for the versions of one secret, which are all that this reader can look up.

    A team has moved in with `smtp_pass_v3`, which is version 1 in Vault. The next Docker secret is
    `smtp_pass_v2_ckcs`. Those names look like a downgrade, so the status in Vault says "v1" and
    "v2". Only a value that Vault lacks goes by its Docker secret.

    With `rotate_on`, the reader waits for a version of that path, and would take "v2" for one of
    those. So the status calls such a credential `db_v2`.

    Attributes:
        document: Vault's latest answer for ``source``.
        versions: The secret's versions, newest first.
        prefix: The text before ``vN``: the secret's name and ``_`` if it has ``rotate_on``.
    """

    source: Source
    document: Document | Unreadable
    versions: Sequence[SecretVersion]
    prefix: str

    def is_outside_vault(self, version: SecretVersion) -> bool:
        """Return whether the version's number stands for another value in Vault, or for none.

        Its value was made by hand, is from a former path, or is from before the path was deleted
        or Vault was restored.
        """
        identity, document = version.identity, self.document
        if identity.is_hand_made or identity.source != self.source or version.is_lost_in_restore:
            return True
        if self.source.leased:
            return False
        if not isinstance(document, KvDocument):
            return identity.path_created != self.versions[0].identity.path_created
        if in_vault := document.versions.get(identity.version):
            return in_vault.created != identity.created
        # Vault forgets versions beyond `max_versions`, and does not reuse their numbers.
        return identity.path_created != document.path_created or identity.version > document.current

    def name_of(self, version: SecretVersion) -> str:
        """Return a version's name: ``v2``, or its Docker secret if Vault lacks the value."""
        if self.is_outside_vault(version):
            return version.docker_name
        if self.source.leased and version.name.docker_name:
            return str(version.name)
        return self.name_of_number(version.identity.version)

    def name_of_number(self, number: int) -> str:
        """Return the name of a version of the source, which need not be mirrored."""
        return f"{self.prefix}v{number}"


def _versions_in_use_text(in_tasks: Sequence[str], in_specs: Sequence[str]) -> str:
    if in_specs and not in_tasks:  # "no version is in use" would invite a revocation
        return f"no task is running, and the next would get {' or '.join(in_specs)}"
    return f"{' and '.join(in_tasks) or 'no version'} {'are' if in_tasks[1:] else 'is'} in use"
