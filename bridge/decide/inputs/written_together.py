"""Find the other KV paths of a service, to be read before it gets a new version.

A user and a password may be written to two paths at once, and be polled half a minute apart. A
service that got only one of the two would fail. Half of a pair would be reported as held.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from bridge.decide.context import Context
from bridge.model.cycle.actions import RollService
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_seconds
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.source import Source

SAME_CHANGE_WINDOW = 1.5
"""Seconds within which two writes count as one change, even without ``rollout.settle``."""


@dataclass(frozen=True, slots=True)
class RelatedPaths:
    """The KV paths to read again before services are updated, in case they have changed too.

    Say that a certificate and its key are written to two paths together, and that the bridge has
    seen only the new certificate. It reads the key's path first, so that one update brings both.

    Attributes:
        delay: Seconds to wait before reading them, since the second write may be yet to come.
        paths: The paths of the services' KV secrets, apart from those whose new version causes the
            update.
    """

    paths: frozenset[Source]
    delay: float


def related_paths_to_read(plan: Plan, context: Context) -> RelatedPaths:
    """Return the KV paths to read before a plan's service updates, in case they have changed too.

    These are the paths of the secrets that those services use besides the updated ones. A path is
    left out if it was last read so late that any related write would have shown. So in a mass
    rotation, a path that many services share is read once, not once for each service.
    """
    paths: set[Source] = set()
    delay = 0.0
    for service_id, new_versions in _due_updates(plan, context):
        versions = [version for version in new_versions if _is_current_in_kv(version, context)]
        if not versions:
            continue
        complete_at = max(_deadline_for_related_writes(version, context) for version in versions)
        changed = {version.identity.source for version in versions}
        for path in _kv_paths_of_service(service_id, context) - changed:
            # A path that hangs must not hold up the rotation of another path (I8).
            latest = context.vault.result_for(path)
            hangs = isinstance(latest, Unreadable) and (latest.hung or latest.everywhere)
            if context.vault.queried_at(path) < complete_at and not hangs:
                paths.add(path)
                delay = max(delay, min(complete_at - context.now, SAME_CHANGE_WINDOW))
    return RelatedPaths(frozenset(paths), delay)


def _due_updates(plan: Plan, context: Context) -> Iterator[tuple[str, Iterable[SecretVersion]]]:
    """Yield the id and the new versions of each service that is updated, or lacks half a pair."""
    swarm = context.swarm
    for *_, action in plan.chains:
        if isinstance(action, RollService):
            yield action.service_id, swarm.versions_among(swap.to_id for swap in action.swaps)
    for hold in plan.holds:
        if hold.reason == Reason.CONTENT_DAMAGED and hold.service in swarm.service_by_name:
            newest = swarm.versions_of(context.instance, hold.secret)[:1]
            yield swarm.service_by_name[hold.service].id, newest


def _is_current_in_kv(version: SecretVersion, context: Context) -> bool:
    """Return whether it is its path's current version. A rollback waits for no other path."""
    identity, _ = context.memory.first_observed.get(version.secret, (None, None))
    return identity == version.identity and not version.identity.source.leased


def _deadline_for_related_writes(version: SecretVersion, context: Context) -> float:
    """Return the time by which values that belong with a new version should all be in Vault.

    For example, a certificate's key may be written to another path a moment after the certificate.
    """
    _, seen_at = context.memory.first_observed[version.secret]
    written_at = min(parse_seconds(version.identity.created), seen_at)  # Vault's clock may be ahead
    return max(written_at + SAME_CHANGE_WINDOW, seen_at + context.rollout.settle)


def _kv_paths_of_service(service_id: str, context: Context) -> set[Source]:
    service = context.swarm.service_by_id[service_id]
    sources = {v.identity.source for v in context.swarm.versions_among(service.secret_ids)}
    return {source for source in sources if not source.leased and source in context.vault.paths}
