"""Say what an operator's command does to a secret's waiting request, and to its failed versions.

A command such as `vault-bridge rollback db` changes no service itself. It stores a *request* in a
Docker config, and the leading bridge carries that out in its next cycle. Until then the request is
*pending*. The command and the leader both ask this module, so the command can say what will happen.

**Which request stays?** A secret has one pending request, and a new one replaces it: `rollback`
cancels a pending `rotate`. But `retry` and `resume` cancel no `rotate`, which is carried out after
them. See ``merge_with_pending``.

**Which versions may services get again?** A version that is set aside has a *quarantine*, a label
on its Docker secret that keeps it from one service or from all. `retry` lifts the quarantines that
failed rollouts have caused, and `resume` those of an operator's rollback. See
``quarantines_lifted_by``.

**Which other updates does `retry` start?** Those of a service that somebody has moved off a version
by hand, and those that wait because the deploy of a new image has failed.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from bridge.model.stored.marks import FAILURE_CAUSES, QuarantineCause
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.releases import failed_release
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView

_QUARANTINES_LIFTED_BY = {
    RequestCommand.RETRY: FAILURE_CAUSES,
    RequestCommand.RESUME: frozenset({QuarantineCause.OPERATOR}),
}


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


def updates_held_by_failed_release(
    versions: Sequence[SecretVersion], swarm: SwarmView
) -> Iterator[tuple[SecretVersion, Service]]:
    """Yield (version, service) for each update that waits because the service's release has failed.

    A release, such as a deploy with a new image, has failed if its tasks do not stay up while the
    old tasks still run. Giving the service the version would make Swarm continue that release. So
    the update waits until the release works, or an operator runs `retry`.

    Args:
        versions: The versions of one secret, newest first.
    """
    for current in versions:
        for service in swarm.services_by_secret.get(current.id, ()):
            wanted = next((v for v in versions if not v.is_quarantined_for(service.id)), current)
            if wanted.id == current.id:
                continue
            # A command and the leader must agree, so this goes by the swarm's own last write.
            if failed_release(service, swarm, swarm.history_of(service).changed_at):
                yield wanted, service
