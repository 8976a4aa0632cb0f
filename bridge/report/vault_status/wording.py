"""Writes the one-line summary of a secret for a user who can reach Vault, but not the swarm."""

from collections.abc import Container, Iterator, Sequence
from dataclasses import dataclass

from bridge.decide.status.answer import current_outcome, former_values_of
from bridge.decide.status.standing import Setback
from bridge.model.cycle.conditions import Condition
from bridge.model.reasons import Reason, State
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.names import abbreviated_list
from bridge.model.text.times import timestamp_or_none
from bridge.model.versions.former_value import FormerValue
from bridge.model.versions.outcome import FieldChanges, VersionOutcome
from bridge.report.next_step import unconfirmed_users_warning
from bridge.report.vault_status.documents import Certificate
from bridge.report.vault_status.field_changes import (
    doubt_text,
    proof_text,
    shared_values_text,
    unread_versions_text,
)

_ALTHOUGH_IN_USE = {
    Reason.UP_TO_DATE: "its rotation is not finished",
    Reason.PAUSED: "further rollouts are paused",
    Reason.WINDOW_CLOSED: "the next change waits for a window",
    Reason.RETIRING: "the next rotation waits until the former credential is revoked",
    Reason.LEASE_ENDING: "it will expire before it is replaced",
    Reason.CERTIFICATE_INVALID: "no valid certificate can follow it",
    Reason.OVERDUE: "its certificate has expired",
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


@dataclass(frozen=True, slots=True)
class Summary:
    """Words a secret's status in one line, such as "v2 is being rolled out".

    The line does not change while a rollout goes from task to task.

    Versions go by Vault's numbers, which are all that this reader can look up. Say that a team has
    moved in with `smtp_pass_v3`, which is version 1 in Vault. The next Docker secret is
    `smtp_pass_v2_ckcs`. Those names look like a downgrade, so the summary says "v1" and "v2". Only
    a value that Vault lacks goes by its Docker secret.

    Attributes:
        versions: The secret's versions, newest first.
        current: Vault's current version, once it is mirrored.
        setback: Why that version is set aside, if it is.
    """

    condition: Condition
    versions: Sequence[SecretVersion]
    current: SecretVersion | None
    setback: Setback | None

    def headline(self) -> str:
        """Return the start of the line, which words the outcome of the current version."""
        condition, delivery = self.condition, self.condition.delivery
        in_use = self._names_of(delivery.in_tasks)
        used = _versions_in_use_text(in_use, self._names_of(delivery.in_specs))
        # By id, since Vault numbers versions from 1 again after a path was deleted.
        has_current = delivery.current_id in delivery.in_tasks
        has_only_current = has_current and len(in_use) == 1
        name = self._current_name()

        if self.setback and self.setback.cause == "failed":
            failure = f"{name} failed{_where_it_failed(self.setback)}"
            return f"{failure}; {'tasks still use it' if has_only_current else used}"
        if delivery.rollout != "held":
            return _summary_without_hold(condition, name, used)
        why = "" if delivery.reason == Reason.UP_TO_DATE else f" ({delivery.reason})"
        if condition.vault_version is None or has_only_current:
            problem = _problem_with_version_in_use_text(condition)
            return f"{used}, but {problem}{why}" if in_use else f"it is not mirrored{why}"
        return f"{name} is held{' for some services' if has_current else ''}{why}; {used}"

    def warnings(self, certificates: Sequence[Certificate]) -> Iterator[str]:
        """Yield the warnings that follow the headline, such as "api is failing"."""
        condition = self.condition
        # A more important finding hides these failures in the services' states.
        if failing := [service.name for service in condition.services if service.hidden_failure]:
            yield f"{abbreviated_list(failing)} {'are' if failing[1:] else 'is'} failing"
        is_warned_of = (condition.state, condition.reason) == (State.SYNCED, Reason.CONTENT_DAMAGED)
        if is_warned_of and self.current and self.current.flaws:
            yield f"the new value looks damaged: {self.current.flaws}"
        if (condition.state, condition.reason) == (State.SYNCED, Reason.PRECHECK_FAILED):
            yield condition.message
        proofs = {v.version.number: proof_text(v) for v in former_values_of(condition) if v.proof}
        yield from (f"the value of v{number} {text}" for number, text in proofs.items())
        if condition.overdue:
            yield f"a rotation is overdue since {timestamp_or_none(condition.overdue_at)}"
        yield from self._credential_warnings(certificates)

    def _credential_warnings(self, certificates: Sequence[Certificate]) -> Iterator[str]:
        condition = self.condition
        # Whoever has the private key of a replaced certificate can still use it.
        former = [certificate for certificate in certificates if certificate.former]
        if condition.has_lost_credential:  # the headline says that the one in use is not valid
            former = [c for c in former if c.version != condition.running_version]
        if former:
            last, *others = former
            certificate = f"the certificate of {self._name_of_number(last.version)} ({last.serial})"
            more = f", and {len(others)} more are valid too" if others else ""
            yield f"{certificate} is still valid until {last.expires}{more}"

        for credential in condition.unrevoked:
            name = self._name_of_number(credential.version)
            if credential.user:
                yield f"the user {credential.user} of {name} may still log in"
            else:
                yield f"the credential of {name} may still be valid"
        if warning := unconfirmed_users_warning(condition.unconfirmed_users):
            yield warning
        if condition.unchecked:
            yield condition.unchecked.message

    def _current_name(self) -> str:
        if self.current:
            return self._name_of(self.current)
        number = self.condition.vault_version
        return self._name_of_number(number) if number else "the secret"

    def _names_of(self, ids: Container[str]) -> list[str]:
        versions = (version for version in reversed(self.versions) if version.id in ids)
        return list(dict.fromkeys(map(self._name_of, versions)))

    def _name_of(self, version: SecretVersion) -> str:
        if version.id in self.condition.delivery.outside_vault:
            return version.docker_name
        if version.identity.source.leased and version.name.docker_name:
            return str(version.name)
        return self._name_of_number(version.identity.version)

    def _name_of_number(self, number: int) -> str:
        # With `rotate_on`, the reader waits for a version of that path, and would mistake a "v2".
        prefix = f"{self.condition.name}_" if self.condition.delivery.rotate_on else ""
        return f"{prefix}v{number}"


def _where_it_failed(setback: Setback) -> str:
    """Return the words after "v2 failed"."""
    if setback.is_on_removed_service and not setback.services:
        return " on a service that was removed since"
    where = f" on {abbreviated_list(setback.services)}" if setback.services else ""
    return f"{where} and was rolled back" if setback.is_rolled_back else where


def _former_value_text(outcome: VersionOutcome, condition: Condition) -> str:
    """Return the end of a summary, which says what ``wait`` says about the former value."""
    state, changes = outcome.state, outcome.fields or FieldChanges()
    if state in ("first", "retirement held"):
        return ""  # there is none, or a warning on its database user follows
    if state not in ("done", "unchanged"):
        return "; the former value is still needed"
    if changes.moved:
        return f"; {shared_values_text(changes)}"
    if state == "unchanged":
        return "; it did not change the value that tasks had"
    unused = "; the former value is unused"
    if changes.not_compared:
        return "; the former version is unused, but its values were not compared"
    if changes.unchanged:
        names = abbreviated_list(changes.replaced + changes.removed)
        unused = f"; only the former value of {names} is unused"
    return unused + _reservations_text(changes, former_values_of(condition))


def _reservations_text(changes: FieldChanges, values: Sequence[FormerValue]) -> str:
    """Return the words that keep "unused" from reading as "revoke"; empty if it may."""
    origin = max((value.write for value in values), default=0)  # later writes may repeat it
    own = (value for value in values if value.field in changes.replaced and value.write == origin)
    doubts = [doubt_text(value.doubt, value.changes) for value in own if value.doubt][:1]
    doubts += [unread_versions_text(changes.lost)] if changes.lost else []
    return f", but {', and '.join(doubts)}" if doubts else ""


def _summary_without_hold(condition: Condition, name: str, used: str) -> str:
    outcome = current_outcome(condition)
    has_arrived = outcome is not None and outcome.has_reached_all_tasks
    former = _former_value_text(outcome, condition) if outcome and has_arrived else ""
    if condition.reason == Reason.RELEASE_ROLLED_BACK:
        return f"{used}{former}; Swarm rolled back a deploy that named a retired version"
    if condition.delivery.is_issuing:
        return f"{used}; a new credential is about to be issued"
    if not has_arrived or condition.state != State.SYNCED:
        return f"{name} is being rolled out"
    if condition.delivery.in_tasks:
        return used + former
    is_freed = outcome and outcome.state == "done" and not condition.services
    return f"{name} is mirrored; no task uses it{former if is_freed else ''}"


def _problem_with_version_in_use_text(condition: Condition) -> str:
    reason = condition.delivery.reason
    is_invalid = condition.has_lost_credential and not condition.may_lost_credential_work
    if is_invalid and reason not in (Reason.LEASE_VANISHED, Reason.CREDENTIAL_ENDED):
        return "it is no longer valid, and its replacement is held"
    if condition.reason == Reason.LEASE_ENDING:
        return _ALTHOUGH_IN_USE[Reason.LEASE_ENDING]
    names = [service.name for service in condition.services if service.reason == reason]
    if names and reason == Reason.SERVICE_UNHEALTHY:
        return f"{abbreviated_list(names)} {'are' if names[1:] else 'is'} unhealthy"
    behind = [s.name for s in condition.services if s.version != condition.vault_version]
    if behind and condition.vault_version:
        return f"not by {abbreviated_list(behind)}"
    return _ALTHOUGH_IN_USE.get(reason, "it needs attention")


def _versions_in_use_text(in_tasks: Sequence[str], in_specs: Sequence[str]) -> str:
    if in_specs and not in_tasks:  # "no version is in use" would invite a revocation
        return f"no task is running, and the next would get {' or '.join(in_specs)}"
    names = " and ".join(in_tasks) or "no mirrored version"
    return f"{names} {'are' if in_tasks[1:] else 'is'} in use"
