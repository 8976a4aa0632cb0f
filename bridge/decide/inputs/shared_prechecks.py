"""Gives the entries of one KV path the same prechecks, so that a value has one verdict."""

from collections.abc import Sequence
from dataclasses import replace

from bridge.model.configuration.desired import DesiredSecret
from bridge.model.content.payload import leaves_used
from bridge.model.swarm.view import group_by_key


def with_shared_prechecks(secrets: Sequence[DesiredSecret]) -> tuple[DesiredSecret, ...]:
    """Return the secrets, each also with its path's other prechecks of the fields that it reads.

    A URL with the password then has the same verdict as the password's own entry.
    """
    by_path = group_by_key((s.source, p) for s in secrets if not s.leased for p in s.prechecks)

    def with_those_of_path(secret: DesiredSecret) -> DesiredSecret:
        others = (p for p in by_path.get(secret.source, ()) if p not in secret.prechecks)
        shared = dict.fromkeys(p for p in others if leaves_used(secret.content, p.fields))
        return replace(secret, prechecks=(*secret.prechecks, *shared)) if shared else secret

    return tuple(map(with_those_of_path, secrets) if by_path else secrets)
