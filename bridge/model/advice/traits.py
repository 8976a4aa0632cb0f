"""The properties of a source that decide which steps help with it."""

from __future__ import annotations

from enum import Enum

from bridge.model.versions.source import source_type


class Trait(Enum):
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


def traits_of(kind: str) -> set[Trait]:
    """Return the traits of a ``DesiredSecret.kind``; none if no source has that key."""
    if not kind:
        return {Trait.WRITTEN, Trait.PLAIN}  # a row without a secret, such as a tree's path
    source = source_type(kind.removesuffix(".lease"))
    if source is None:
        return set()
    if kind.endswith(".lease"):
        return {Trait.WRITTEN, Trait.PIPELINE, Trait.DATABASE_USER}
    if not source.leased:
        return {Trait.WRITTEN, Trait.PLAIN}
    if source.has_fixed_expiry:
        return {Trait.ISSUED, Trait.REVOCABLE, Trait.CERTIFICATE}
    if not source.has_lease:
        return {Trait.ISSUED, Trait.ROTATED}
    if "username" in (source.paired_fields or ()):
        return {Trait.ISSUED, Trait.REVOCABLE, Trait.DATABASE_USER}
    return {Trait.ISSUED, Trait.REVOCABLE, Trait.OTHER_LEASE}
