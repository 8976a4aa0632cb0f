"""Decide whether a version may reach a task (I15).

Rollouts, rollbacks, ``render`` and the check of deploys all ask ``withheld``. Where their answers
differ, ``EXCEPTIONS`` says how and why. Whoever looks for a version to turn to asks ``is_usable``.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from enum import Enum, auto

from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.documents import Deletion


class Purpose(Enum):
    """The way in which a version would reach a task."""

    ROLLOUT = auto()  # the bridge moves a service, or an alias, forward to it
    ROLLBACK = auto()  # the bridge returns a service to it
    COMMAND = auto()  # `rollback` returns all services to it, and the operator has named none
    RENDER = auto()  # `render` names it for the next deploy
    DEPLOY = auto()  # a stack file names it already, by its own name or by an alias


class Cause(Enum):
    """A reason to withhold a version. The value completes a sentence about the version."""

    DESTROYED = "is destroyed in Vault"
    DELETED = "is deleted in Vault"
    DECLARED_UNUSED = "was declared unused, so its value may be revoked"
    ENDED = "has a credential that is retired or no longer valid"
    REMOVED = "was removed from the swarm"
    FAILED_ELSEWHERE = "failed on another service"
    QUARANTINED = "is set aside"


@dataclass(frozen=True, kw_only=True, slots=True)
class Facts:
    """Knowledge about a version beyond its labels. A caller gives what it has.

    Attributes:
        deletion: Its deletion by Vault's latest answer; None to go by its label.
        ended: Whether Vault, the database or the clock shows that its credential is invalid.
        service_id: The service that would get it; None if there is no particular one.
        had_it: Whether that service has baked on it, or had it before its open rollout.
        is_newer: Whether it is newer than the version that the service has now.
        is_everywhere: Whether all services of the secret have it already.
        is_former: Whether no good version lies between it and the one in use.
        is_released: Whether a pending request lifts its quarantine.
        is_read_again: Whether its bytes come from Vault, as those of an alias do.
    """

    deletion: Deletion | None = None
    ended: bool = False
    service_id: str | None = None
    had_it: bool = False
    is_newer: bool = False
    is_everywhere: bool = False
    is_former: bool = False
    is_released: bool = False
    is_read_again: bool = False


def _always(_version: SecretVersion, _facts: Facts) -> bool:
    return True


def _was_the_former_version(_: SecretVersion, facts: Facts) -> bool:
    return facts.had_it and not facts.is_newer


def _is_known_to_work(version: SecretVersion, facts: Facts) -> bool:
    return version.has_served or facts.had_it


def _is_everywhere(_: SecretVersion, facts: Facts) -> bool:
    return facts.is_everywhere


def _is_former(_: SecretVersion, facts: Facts) -> bool:
    return facts.is_former


EXCEPTIONS: Mapping[tuple[Cause, Purpose], Callable[[SecretVersion, Facts], bool]] = {
    # People delete a former version to tidy up, and `delete_version_after` does so by itself.
    (Cause.DELETED, Purpose.ROLLBACK): _was_the_former_version,
    (Cause.DELETED, Purpose.DEPLOY): _always,
    # A deploy with it changes nothing, and one without it would change all services (I9).
    (Cause.DELETED, Purpose.RENDER): _is_everywhere,
    (Cause.DESTROYED, Purpose.RENDER): _is_everywhere,
    # Each finished rotation declares its former version unused. The command warns of that.
    (Cause.DECLARED_UNUSED, Purpose.COMMAND): _is_former,
    # No deploy can name it any more, and its removal has not retired the value.
    (Cause.REMOVED, Purpose.DEPLOY): _always,
    (Cause.FAILED_ELSEWHERE, Purpose.ROLLBACK): _is_known_to_work,
    # Admission holds these service by service, since a suspect gets one more try (I11).
    (Cause.FAILED_ELSEWHERE, Purpose.ROLLOUT): _always,
    (Cause.QUARANTINED, Purpose.ROLLOUT): _always,
    (Cause.QUARANTINED, Purpose.ROLLBACK): _always,
    (Cause.QUARANTINED, Purpose.COMMAND): _always,
    # The value is valid. The bridge rolls the service back, and switches the alias.
    (Cause.FAILED_ELSEWHERE, Purpose.DEPLOY): _always,
    (Cause.QUARANTINED, Purpose.DEPLOY): _always,
}
"""The condition under which a cause does not withhold a version. Without an entry it does."""


def withheld(version: SecretVersion, purpose: Purpose, facts: Facts | None = None) -> Cause | None:
    """Return the first cause that keeps a version from tasks; None if it may reach them."""
    facts = facts or Facts()
    for cause in _causes(version, purpose, facts):
        is_excepted = EXCEPTIONS.get((cause, purpose))
        if is_excepted is None or not is_excepted(version, facts):
            return cause
    return None


def is_usable(version: SecretVersion, purpose: Purpose, facts: Facts) -> bool:
    """Return whether a version is neither withheld nor quarantined for ``facts.service_id``.

    Without a service, only a quarantine for all services counts.
    """
    if version.is_quarantined_for(facts.service_id or "") and not facts.is_released:
        return False
    return withheld(version, purpose, facts) is None


def effective_deletion(version: SecretVersion, deletion: Deletion) -> Deletion:
    """Return a deletion, unless an operator chose the version despite it."""
    return Deletion.NONE if deletion == version.allowed else deletion


def _causes(version: SecretVersion, purpose: Purpose, facts: Facts) -> Iterator[Cause]:
    deletion = version.deletion if facts.deletion is None else facts.deletion
    if purpose != Purpose.COMMAND:  # an earlier `--to` does not speak for this operator
        deletion = effective_deletion(version, deletion)
    if deletion == Deletion.DESTROYED:
        yield Cause.DESTROYED
    if deletion == Deletion.DELETED:
        yield Cause.DELETED
    if version.declared_unused:
        yield Cause.DECLARED_UNUSED
    if facts.ended or (version.leased and version.leased.over):
        yield Cause.ENDED
    if version.is_gone and not facts.is_read_again:
        yield Cause.REMOVED
    if not version.quarantined:
        return
    if any(failed_id != facts.service_id for failed_id in version.failed_services):
        yield Cause.FAILED_ELSEWHERE
    yield Cause.QUARANTINED
