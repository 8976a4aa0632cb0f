"""The properties of a source that decide which steps help with it."""

from __future__ import annotations

from enum import Enum

from bridge.model.versions.source import source_type


class SourceTrait(Enum):
    """A property that a step may need. The value names the sources that have it."""

    WRITTEN = "written secrets"
    PLAIN = "written secrets without a lease"
    PIPELINE = "a pipeline's leases"
    ISSUED = "issued credentials"
    REVOCABLE = "issued leases and certificates"
    DATABASE_USER = "leased database users"
    OTHER_LEASE = "other leases"
    ROTATED = "static roles"
    CERTIFICATE = "certificates"


def traits_of(kind: str) -> set[SourceTrait]:
    """Return the traits of a ``DesiredSecret.kind``; none if no source has that key."""
    if not kind:
        # a row without a secret, such as a tree's path
        return {SourceTrait.WRITTEN, SourceTrait.PLAIN}
    source = source_type(kind.removesuffix(".lease"))
    if source is None:
        return set()
    if kind.endswith(".lease"):
        return {SourceTrait.WRITTEN, SourceTrait.PIPELINE, SourceTrait.DATABASE_USER}
    if not source.leased:
        return {SourceTrait.WRITTEN, SourceTrait.PLAIN}
    if source.has_fixed_expiry:
        return {SourceTrait.ISSUED, SourceTrait.REVOCABLE, SourceTrait.CERTIFICATE}
    if not source.has_lease:
        return {SourceTrait.ISSUED, SourceTrait.ROTATED}
    if "username" in (source.paired_fields or ()):
        return {SourceTrait.ISSUED, SourceTrait.REVOCABLE, SourceTrait.DATABASE_USER}
    return {SourceTrait.ISSUED, SourceTrait.REVOCABLE, SourceTrait.OTHER_LEASE}
