"""Work out what an operator's command cancels, which quarantines it lifts, and its target.

A new request replaces the pending request of its secret. For example, `rollback` cancels a pending
`rotate`. But `retry` and `resume` only lift quarantines, so a pending `rotate` is carried out after
them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace

from bridge.decide.versions.rollback_targets import rollback_targets
from bridge.decide.versions.withheld import HandoutPurpose, VersionFacts
from bridge.model.stored.history import without_quarantines_from_adoption
from bridge.model.stored.marks import FAILURE_CAUSES, QuarantineCause
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.stored.same_content import versions_with_other_bytes
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView

_QUARANTINES_LIFTED_BY = {
    RequestCommand.RETRY: FAILURE_CAUSES,
    RequestCommand.RESUME: frozenset({QuarantineCause.OPERATOR}),
}


def service_ids_with_operator_quarantine(version: SecretVersion) -> frozenset[str]:
    """Return the ids of the services for which an operator has quarantined a version."""
    return frozenset(version.quarantine_messages(QuarantineCause.OPERATOR))


def quarantines_lifted_by(version: SecretVersion, command: RequestCommand) -> frozenset[str]:
    """Return the ids of the services for which `retry` or `resume` lifts a version's quarantine.

    The id "" stands for all services. For any other command the result is empty.
    """
    if command not in _QUARANTINES_LIFTED_BY:
        return frozenset()
    if version.rolled_back and (command == RequestCommand.RESUME or version.has_failed):
        # If a version failed and was then rolled back, either command drops both marks. Otherwise
        # it would take both commands to try it again.
        return version.quarantined_for
    # ``retry`` drops the marks of failures, ``resume`` those of operators.
    return frozenset(version.quarantine_messages(*_QUARANTINES_LIFTED_BY[command]))


_LIFTING_COMMANDS = frozenset({RequestCommand.RETRY, RequestCommand.RESUME})
_KEPT_BY_LIFTING_COMMAND = _LIFTING_COMMANDS | {RequestCommand.ROTATE, RequestCommand.RESYNC}


def merge_with_pending(
    request: OperatorRequest, pending: OperatorRequest | None
) -> OperatorRequest:
    """Merge an operator's new request with the secret's pending one, and return what to store.

    The new request normally replaces the pending one. There are two exceptions:

    - A new `retry` or `resume` does not cancel a pending `retry`, `resume`, `rotate` or `resync`.
      Those are carried out after it.
    - A new `rotate` inherits `--now` and `--revoke-first` from a pending `rotate`.
    """
    earlier = _pending_requests(pending)
    # ``retry`` and ``resume`` only lift quarantines, so they cancel neither each other nor a
    # request for a new version. They go first, since that one may have to wait for Vault.
    if request.do in _LIFTING_COMMANDS:
        return replace(
            request,
            then=tuple(r for r in earlier if r.do in _KEPT_BY_LIFTING_COMMAND - {request.do}),
        )
    # A leaked credential is still revoked at once if ``rotate`` is repeated without the option.
    if request.do == RequestCommand.ROTATE:
        rotations = [request, *(r for r in earlier if r.do == RequestCommand.ROTATE)]
        at_once, first = any(r.at_once for r in rotations), any(r.first for r in rotations)
        return replace(request, at_once=at_once, first=first)
    return request


def cancelled_commands(
    request: OperatorRequest, pending: OperatorRequest | None
) -> tuple[RequestCommand, ...]:
    """Return the pending commands that a new request cancels."""
    written = merge_with_pending(request, pending)
    kept = {written.do, *(r.do for r in written.then)}
    return tuple(r.do for r in _pending_requests(pending) if r.do not in kept)


def is_rolled_back(versions: Iterable[SecretVersion], pending: OperatorRequest | None) -> bool:
    """Return whether a secret has a rollback, in force or pending, that `resume` would undo.

    `resume` also lifts the quarantines that come from `docker service rollback` or from an
    adoption, so these count as rollbacks too.
    """
    versions = tuple(versions)
    if versions and versions[0].rollback:
        return True  # the version that the rollback excludes is not mirrored yet
    return any(quarantines_lifted_by(v, RequestCommand.RESUME) for v in versions) or (
        pending is not None and pending.do == RequestCommand.ROLLBACK
    )


def _pending_requests(pending: OperatorRequest | None) -> tuple[OperatorRequest, ...]:
    if pending is None or pending.refused:
        return ()
    return pending.without_queue, *pending.then


def default_rollback_target(
    versions: Sequence[SecretVersion],
    pending: OperatorRequest | None = None,
    *,
    facts_of: Callable[[SecretVersion], VersionFacts] = lambda _: VersionFacts(),
    vault_is_ahead: bool = False,
) -> SecretVersion | None:
    """Return the version that ``rollback`` chooses without ``--to``; None if none is usable.

    Args:
        versions: The mirrored versions of a secret, newest first.
        pending: The request that the leader has not carried out yet.
        facts_of: A function that says whether a version is deleted in Vault or has an invalid
            credential. By default only the version's labels are consulted.
        vault_is_ahead: Whether Vault has a newer version that is not mirrored yet. The rollback
            then leaves that version, and may choose the newest mirrored one.
    """
    current, earlier = _current_version_and_rollback_choices(
        versions, pending, vault_is_ahead=vault_is_ahead
    )
    # An adoption's quarantine for a forgotten service says nothing against a version.
    rejected_ids = {v.id for v in without_quarantines_from_adoption(versions) if v.quarantined}
    last_good = next((v for v in earlier if v.counts_as_working and v.id not in rejected_ids), None)

    def facts(version: SecretVersion) -> VersionFacts:
        return replace(
            facts_of(version),
            is_directly_previous=last_good is None or version.order >= last_good.order,
            is_quarantine_being_lifted=_does_request_lift_quarantine(pending, version),
        )

    targets = rollback_targets(earlier, current, HandoutPurpose.COMMAND, facts)
    # A version that is quarantined for some service, as after a manual rollback, comes last.
    return min(targets, key=lambda version: version.id in rejected_ids, default=None)


def previous_unfailed_version(
    versions: Sequence[SecretVersion],
    pending: OperatorRequest | None = None,
    *,
    vault_is_ahead: bool = False,
) -> SecretVersion | None:
    """Return the version that ``rollback`` would choose if no version were withheld; or None.

    This is the newest version before the current one that meets all of these conditions:

    - Its content differs from that of the current version.
    - It has not failed, and still exists in the swarm.
    - It has worked on some service. This is not required if no version has run at all.
    """
    _, earlier = _current_version_and_rollback_choices(
        versions, pending, vault_is_ahead=vault_is_ahead
    )
    return next(iter(earlier), None)


def _current_version_and_rollback_choices(
    versions: Sequence[SecretVersion], pending: OperatorRequest | None, *, vault_is_ahead: bool
) -> tuple[SecretVersion | None, list[SecretVersion]]:
    """Return the version that a rollback would leave, and the earlier ones that it could choose.

    The first is None if the version to leave is not mirrored yet, or if every version is
    quarantined for all services.
    """
    # A version that is quarantined for all services is neither in use nor a rollback target,
    # unless the pending request is about to release it.
    unquarantined = [
        v
        for v in versions
        if not v.is_quarantined_for_all or _does_request_lift_quarantine(pending, v)
    ]
    current = None
    if unquarantined and not vault_is_ahead:
        current = unquarantined.pop(0)
        # Patching another field also creates a version. Skip the versions with the current bytes,
        # since a rollback to them would change nothing.
        others = {
            v.id
            for v in versions_with_other_bytes(current, versions[versions.index(current) + 1 :])
        }
        unquarantined = [version for version in unquarantined if version.id in others]
    # A failure of one service rules a version out, even after a retry, until it is good.
    earlier = [version for version in unquarantined if not (version.has_failed or version.is_gone)]
    return current, _only_versions_that_worked(earlier, unquarantined)


def _only_versions_that_worked(
    earlier: list[SecretVersion], unquarantined: Sequence[SecretVersion]
) -> list[SecretVersion]:
    """Return the versions in ``earlier`` that have worked on some service.

    If all services are jobs, for example, none of the ``unquarantined`` versions may ever have run.
    All of ``earlier`` is returned then.
    """
    if not any(
        version.counts_as_working_anywhere or version.unconfirmed for version in unquarantined
    ):
        return earlier
    return [version for version in earlier if version.counts_as_working_anywhere]


def advice_without_rollback_target(name: str, versions: Sequence[SecretVersion]) -> str:
    """Return advice for an operator who has no version to roll back to."""
    advice = "write a corrected value to Vault"
    if any(version.identity.source.leased for version in versions):
        advice = f"`vault-bridge rotate {name}` makes a new credential"
    failed = next(
        (version.identity.version for version in versions[1:] if version.has_failed), None
    )
    if failed is not None:
        advice += f"; `--to {failed}` goes back to a version that a service has failed on"
    return advice


def destroyed_version_message(version: SecretVersion) -> str:
    """Return why a rollback to a destroyed version is refused."""
    number = version.identity.version
    return f"version {number} is destroyed in Vault, so its credential counts as revoked"


def hint_to_force_rollback(version: SecretVersion) -> str:
    """Return a hint that names the command which forces a rollback to a deleted version.

    The same command works for a destroyed version.
    """
    command = f"vault-bridge rollback {version.secret} --to {version.docker_name}"
    return f"only if its value is still valid and safe, `{command}` returns to it"


def _does_request_lift_quarantine(pending: OperatorRequest | None, version: SecretVersion) -> bool:
    requests = (pending, *pending.then) if pending else ()
    return any("" in quarantines_lifted_by(version, request.do) for request in requests)


def requested_rollback_target(
    versions: Sequence[SecretVersion], request: OperatorRequest
) -> SecretVersion | None:
    """Return the version that a rollback request names; None if it does not exist.

    After ``resync``, several Docker secrets may mirror the same Vault version. The latest one
    without a quarantine is then preferred.
    """
    copies = [version for version in versions if version.identity.version == request.to]
    copies = [version for version in copies if not version.is_gone]
    if request.secret:
        copies = [version for version in copies if version.docker_name == request.secret]
    return min(copies, key=lambda version: version.quarantined, default=None)


def rollback_argument_for(version: SecretVersion, versions: Iterable[SecretVersion]) -> int | str:
    """Return the value to pass to ``rollback --to`` in order to select a version.

    This is normally the version's number. It is the name of its Docker secret if the version is
    hand-made, or if several versions have that number.
    """
    number = version.identity.version
    is_unique = sum(other.identity.version == number for other in versions) == 1
    return number if is_unique and not version.identity.is_hand_made else version.docker_name


def versions_manually_replaced(
    versions: Sequence[SecretVersion], swarm: SwarmView
) -> tuple[tuple[SecretVersion, list[str]], ...]:
    """Return the versions that were rolled out to a service, and then taken from it by hand.

    Each item is a version, and the ids of the services that somebody has moved off it.

    Args:
        versions: The versions of one secret, newest first.
    """
    moved_away: dict[str, list[str]] = {}
    for service_id in sorted({service_id for version in versions for service_id in version.about}):
        service = swarm.service_by_id.get(service_id)
        if service is None:
            continue
        # Look past newer versions that never reached the service, for example because of a hold.
        for version in versions:
            if version.is_quarantined_for(service_id):
                continue
            if version.id in service.secret_ids or version.is_rolling_to(service_id):
                break
            if version.finished_rollout_to(service_id):
                moved_away.setdefault(version.id, []).append(service_id)
                break
    return tuple(
        (version, moved_away[version.id]) for version in versions if version.id in moved_away
    )
