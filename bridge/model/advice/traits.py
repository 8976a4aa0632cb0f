"""The properties of a secret's source that decide which next steps apply to the secret."""

from __future__ import annotations

from enum import Enum

from bridge.model.versions.source import source_type


class SourceTrait(Enum):
    """A property that a secret's source must have for a step to apply.

    Each value describes the sources that have the property.
    """

    WRITTEN = "written secrets"
    PLAIN = "written secrets without a lease"
    PIPELINE = "a pipeline's leases"
    ISSUED = "issued credentials"
    REVOCABLE = "issued leases and certificates"
    DATABASE_USER = "leased database users"
    OTHER_LEASE = "other leases"
    ROTATED = "static roles"
    CERTIFICATE = "certificates"


def traits_of_source_type(kind: str) -> set[SourceTrait]:
    """Return the traits of a source type such as ``kv``; an empty set if the type is unknown."""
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
