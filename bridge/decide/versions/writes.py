"""Says which writes to a KV path have changed a secret. Secrets that share one belong together."""

from collections.abc import Sequence

from bridge.decide.versions.field_writes import numbers_without_change
from bridge.decide.versions.target import SecretTarget
from bridge.model.reasons import VAULT_UNAVAILABLE, Reason
from bridge.model.stored.same_content import versions_with_other_bytes
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.source import Source

Write = tuple[Source, str, int]
"""A path, the time of its creation, and the number of one of its versions."""


def write_of(version: SecretVersion) -> Write:
    """Return the write that made the version."""
    identity = version.identity
    return identity.source, identity.path_created, identity.version


def writes_between(
    former: SecretVersion, version: SecretVersion, versions: Sequence[SecretVersion]
) -> set[Write]:
    """Return the writes after ``former``, up to ``version``, that may have changed the secret.

    Say that write 2 changes a user and its password, and write 3 corrects the password. From
    version 1 to 3, the result is write 2 for the user, and both writes for the password.

    Args:
        versions: The mirrored versions of the secret, newest first.
    """
    older = [other for other in versions if other.order < version.order]
    if version.identity.source.leased or former not in versions_with_other_bytes(version, older):
        return set()
    source, path_created, last = write_of(version)
    first = 1
    if write_of(former)[:2] == (source, path_created):
        first = former.identity.version + 1
    numbers = set(range(first, last + 1))
    for each in versions:
        if each.identity.path_created == path_created:
            numbers -= numbers_without_change(each)
    return {(source, path_created, number) for number in numbers}


def unmirrored_writes(target: SecretTarget) -> set[Write]:
    """Return the writes that may have changed a mirrored secret, but were refused or are unread.

    A field may stay missing or empty for good, and no approval lifts that. So only the first such
    write counts: a field that this write did not change can still be rotated (I8).
    """
    hold = target.hold
    if hold is None or hold.waits or not (target.current or hold.reason in VAULT_UNAVAILABLE):
        return set()
    source, path_created, number = write_of(target.versions[0])
    while number + 1 in target.quiet_writes:
        number += 1
    last = number + 1
    may_change_again = hold.reason in (Reason.CONTENT_DAMAGED, Reason.PRECHECK_FAILED)
    # Of a field of `files: all`, the writes that did not change it are known.
    if target.current and (may_change_again or target.secret.field_of):
        last = target.current.version
    numbers = (each for each in range(number + 1, last + 1) if each not in target.quiet_writes)
    return {(source, path_created, each) for each in numbers}


def secrets_written_with(target: SecretVersion, swarm: SwarmView) -> list[str]:
    """Return the other secrets that keep a write which a rollback to ``target`` undoes.

    Only those count that share a service with its secret.
    """
    versions = swarm.versions_of(target.instance, target.secret)
    names = set()
    for left in versions:
        undone = writes_between(target, left, versions)
        services = swarm.services_by_secret.get(left.id, ())
        ids = {secret_id for service in services for secret_id in service.secret_ids}
        for other in filter(None, map(swarm.version_by_id.get, ids)):
            own = swarm.versions_of(other.instance, other.secret)
            # Its oldest version stands in for those that are pruned.
            former = next((v for v in own if v.identity.order <= target.identity.order), own[-1])
            if undone & writes_between(former, other, own) and not other.rolled_back:
                names.add(other.secret)
    return sorted(names - {target.secret})
