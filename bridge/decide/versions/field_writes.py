"""Says which of a path's writes have the value of one version of a field.

A field of ``files: all`` gets no version for a write that leaves it as it is. Say that write 1
sets `KEY`, and writes 2 to 12 change other fields. `shop_api_KEY_v1` then stands for all twelve:
its value is still in Vault when write 1 is destroyed, or is too old for ``max_versions``.
"""

from collections.abc import Iterator, Sequence

from bridge.model.configuration.desired import DesiredSecret
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.documents import Deletion, Document, KvDocument, Unreadable
from bridge.model.versions.source import Identity


def writes_with_value(
    version: SecretVersion, versions: Sequence[SecretVersion], document: Document | Unreadable
) -> list[Identity]:
    """Return the write that a version mirrors, and then the later ones that repeat it.

    Args:
        versions: The secret's versions, newest first.
    """
    own = version.identity
    if not (version.field_of and isinstance(document, KvDocument)):
        return [own]
    last = _last_write_with_value(version, versions, document)
    later = (n for n in sorted(document.versions, reverse=True) if own.version < n <= last)
    return [
        own,
        *(Identity(own.source, own.path_created, n, document.versions[n].created) for n in later),
    ]


def _last_write_with_value(
    version: SecretVersion, versions: Sequence[SecretVersion], document: KvDocument
) -> int:
    if document.path_created != version.identity.path_created:
        return 0
    if version is not versions[0]:
        gaps = (v.since.gap for v in versions if v.since and v.since.gap)
        return max((end for start, end in gaps if start == version.identity.version), default=0)
    # While it is unknown, the value must not count as destroyed, which is final.
    may_repeat = document.fields is None or document.repeats(version.id)
    return document.current if may_repeat else document.current - 1


def deletion_in_vault(
    version: SecretVersion,
    versions: Sequence[SecretVersion],
    document: Document | Unreadable,
    now: float,
) -> Deletion | None:
    """Return how far a version's value is gone from all its writes; None without evidence."""
    writes = writes_with_value(version, versions, document)
    states = [write.source.deletion_of(document, write, now) for write in writes]
    return next((state for state in Deletion if state in states), None)


def writes_that_kept_value(
    secret: DesiredSecret, versions: Sequence[SecretVersion], document: KvDocument
) -> set[int]:
    """Return the numbers of the writes that are known not to have changed a secret's bytes.

    Args:
        versions: The secret's versions from this path, newest first.
    """
    versions = [v for v in versions if v.identity.path_created == document.path_created]
    numbers = {n for version in versions for n in numbers_without_change(version)}
    if not secret.field_of:
        return numbers
    if versions:
        numbers.update(_writes_around(versions[-1], versions[0], document))
    for number, changed in document.fields.changed.items() if document.fields else ():
        (numbers.discard if secret.content.field in changed else numbers.add)(number)
    return numbers


def _writes_around(
    oldest: SecretVersion, newest: SecretVersion, document: KvDocument
) -> Iterator[int]:
    """Yield the writes that repeat a field's newest version, or that came before its first."""
    if document.repeats(newest.id):
        yield from (number for number in document.versions if number > newest.identity.version)
    if oldest.since is None:
        yield from (number for number in document.versions if number < oldest.identity.version)


def numbers_without_change(version: SecretVersion) -> set[int]:
    """Return the writes up to a version that its label ``since`` shows to have changed nothing."""
    if version.since is None:
        return set()
    start, end = version.since.gap or (0, 0)
    repeats = range(version.since.version + 1, version.identity.version + 1)
    return {*range(start + 1, end + 1), *repeats}
