"""Decide whether a version may reach a task (I15).

Say that somebody deletes version 1 in Vault while `api` is being updated from `db_v1` to `db_v2`.
No rollout gives `db_v1` to a further service. But if `api` fails on `db_v2`, it is still rolled
back to `db_v1`. So the answer depends on the cause, here a deletion, and on the purpose.

Rollouts, rollbacks, ``render`` and the check of deploys all ask ``withholding_cause``. Where their
answers differ, ``WITHHOLDING_EXCEPTIONS`` says how and why. Code that chooses among versions asks
``is_usable``, which also respects quarantines.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from enum import Enum, auto

from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.documents import Deletion


class HandoutPurpose(Enum):
    """The way in which a version would reach a task, such as a rollout, a rollback or a deploy."""

    ROLLOUT = auto()  # the bridge moves a service, or an alias, forward to it
    ROLLBACK = auto()  # the bridge returns a service to it
    COMMAND = auto()  # `rollback` returns all services to it, and the operator has named none
    RENDER = auto()  # `render` names it for the next deploy
    DEPLOY = auto()  # a stack file names it already, by its own name or by an alias


class WithholdingCause(Enum):
    """A reason to withhold a version. The value completes a sentence about the version."""

    DESTROYED = "is destroyed in Vault"
    DELETED = "is deleted in Vault"
    DECLARED_UNUSED = "was declared unused, so its value may be revoked"
    ENDED = "has a credential that is retired or no longer valid"
    REFUSED = "is refused by its precheck"
    REMOVED = "was removed from the swarm"
    FAILED_ELSEWHERE = "failed on another service"
    QUARANTINED = "is set aside"


@dataclass(frozen=True, kw_only=True, slots=True)
class VersionFacts:
    """Facts, besides its labels, that decide whether a version is withheld. All are optional.

    Attributes:
        deletion: Whether Vault's latest answer shows the version as deleted or destroyed; None to
            use the version's label instead.
        is_credential_invalid: Whether Vault, the database or the clock shows that its credential is
            invalid.
        is_refused: Whether a precheck refuses it, and not the version that it would replace.
        service_id: The service that would get the version; None if there is no particular one.
        service_had_it: Whether that service has baked on the version, or had it before the rollout
            that is open now.
        is_newer: Whether it is newer than the version that the service has now.
        all_services_have_it: Whether all services of the secret have it already.
        is_directly_previous: Whether no good version lies between it and the version in use.
        is_quarantine_being_lifted: Whether a pending request lifts its quarantine.
        is_read_from_vault: Whether its value would be read from Vault, as for an alias. It then
            does not matter if its Docker secret was removed.
    """

    deletion: Deletion | None = None
    is_credential_invalid: bool = False
    is_refused: bool = False
    service_id: str | None = None
    service_had_it: bool = False
    is_newer: bool = False
    all_services_have_it: bool = False
    is_directly_previous: bool = False
    is_quarantine_being_lifted: bool = False
    is_read_from_vault: bool = False


def _always_true(_version: SecretVersion, _facts: VersionFacts) -> bool:
    return True


def _is_former_version_of_service(_: SecretVersion, facts: VersionFacts) -> bool:
    return facts.service_had_it and not facts.is_newer


def _is_known_to_work(version: SecretVersion, facts: VersionFacts) -> bool:
    return version.counts_as_working or facts.service_had_it


def _all_services_have_version(_: SecretVersion, facts: VersionFacts) -> bool:
    return facts.all_services_have_it


def _has_no_good_version_in_between(_: SecretVersion, facts: VersionFacts) -> bool:
    return facts.is_directly_previous


WITHHOLDING_EXCEPTIONS: Mapping[
    tuple[WithholdingCause, HandoutPurpose], Callable[[SecretVersion, VersionFacts], bool]
] = {
    # People delete a former version to tidy up, and `delete_version_after` does so by itself.
    (WithholdingCause.DELETED, HandoutPurpose.ROLLBACK): _is_former_version_of_service,
    (WithholdingCause.DELETED, HandoutPurpose.DEPLOY): _always_true,
    # A deploy with it changes nothing, and one without it would change all services (I9).
    (WithholdingCause.DELETED, HandoutPurpose.RENDER): _all_services_have_version,
    (WithholdingCause.DESTROYED, HandoutPurpose.RENDER): _all_services_have_version,
    # Each finished rotation declares its former version unused. The command warns of that.
    (WithholdingCause.DECLARED_UNUSED, HandoutPurpose.COMMAND): _has_no_good_version_in_between,
    # A server's answer stops no deploy, and restarts no service that a deploy has given it.
    (WithholdingCause.REFUSED, HandoutPurpose.RENDER): _always_true,
    (WithholdingCause.REFUSED, HandoutPurpose.DEPLOY): _always_true,
    # No deploy can name it any more, and its removal has not retired the value.
    (WithholdingCause.REMOVED, HandoutPurpose.DEPLOY): _always_true,
    (WithholdingCause.FAILED_ELSEWHERE, HandoutPurpose.ROLLBACK): _is_known_to_work,
    # Admission holds these service by service, since a suspect gets one more try (I11).
    (WithholdingCause.FAILED_ELSEWHERE, HandoutPurpose.ROLLOUT): _always_true,
    (WithholdingCause.QUARANTINED, HandoutPurpose.ROLLOUT): _always_true,
    (WithholdingCause.QUARANTINED, HandoutPurpose.ROLLBACK): _always_true,
    (WithholdingCause.QUARANTINED, HandoutPurpose.COMMAND): _always_true,
    # The value is valid. The bridge rolls the service back, and switches the alias.
    (WithholdingCause.FAILED_ELSEWHERE, HandoutPurpose.DEPLOY): _always_true,
    (WithholdingCause.QUARANTINED, HandoutPurpose.DEPLOY): _always_true,
}
"""The condition under which a cause does not withhold a version. Without an entry it does."""


def withholding_cause(
    version: SecretVersion, purpose: HandoutPurpose, facts: VersionFacts | None = None
) -> WithholdingCause | None:
    """Return the first reason to withhold a version; None if it may be used for ``purpose``."""
    facts = facts or VersionFacts()
    for cause in _withholding_causes(version, purpose, facts):
        is_excepted = WITHHOLDING_EXCEPTIONS.get((cause, purpose))
        if is_excepted is None or not is_excepted(version, facts):
            return cause
    return None


def is_usable(version: SecretVersion, purpose: HandoutPurpose, facts: VersionFacts) -> bool:
    """Return whether a version is neither withheld nor quarantined for ``facts.service_id``.

    Without a service, only a quarantine for all services counts.
    """
    if version.is_quarantined_for(facts.service_id or "") and not facts.is_quarantine_being_lifted:
        return False
    return withholding_cause(version, purpose, facts) is None


def effective_deletion(version: SecretVersion, deletion: Deletion) -> Deletion:
    """Return ``deletion``, or ``Deletion.NONE`` if an operator has overridden it for this version.

    An operator does so by rolling back to the version although it is deleted or destroyed in Vault.
    """
    return Deletion.NONE if deletion == version.allowed else deletion


def _withholding_causes(
    version: SecretVersion, purpose: HandoutPurpose, facts: VersionFacts
) -> Iterator[WithholdingCause]:
    deletion = version.deletion if facts.deletion is None else facts.deletion
    if purpose != HandoutPurpose.COMMAND:  # an earlier `--to` does not speak for this operator
        deletion = effective_deletion(version, deletion)
    if deletion == Deletion.DESTROYED:
        yield WithholdingCause.DESTROYED
    if deletion == Deletion.DELETED:
        yield WithholdingCause.DELETED
    if version.declared_unused_at:
        yield WithholdingCause.DECLARED_UNUSED
    if facts.is_credential_invalid or (version.leased and version.leased.is_retiring_or_invalid):
        yield WithholdingCause.ENDED
    if facts.is_refused:
        yield WithholdingCause.REFUSED
    if version.is_gone and not facts.is_read_from_vault:
        yield WithholdingCause.REMOVED
    if not version.quarantined:
        return
    if any(failed_id != facts.service_id for failed_id in version.failed_service_ids):
        yield WithholdingCause.FAILED_ELSEWHERE
    yield WithholdingCause.QUARANTINED
