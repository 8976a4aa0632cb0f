"""Which lease ends first while Vault cannot be used, so that nobody renews any?"""

from __future__ import annotations

from collections.abc import Iterable

from bridge.model.cycle.conditions import Condition
from bridge.model.text.times import largest_unit, timestamp


def first_end(conditions: Iterable[Condition], now: float) -> str:
    """Return a sentence that names the lease in use that ends first; empty if none is known."""
    ends = (
        (lease.lease_ends, condition.name)
        for condition in conditions
        for lease in condition.leases
        if lease.lease_ends and not lease.static
        if condition.running_version in (None, lease.version)
    )
    at, name = min(ends, default=(0.0, ""))
    if not name:
        return ""
    when = (
        f"expires in {largest_unit(at - now)}"
        if at > now
        else f"expired {largest_unit(now - at)} ago"
    )
    return f"No lease is renewed meanwhile: the first, of {name}, {when}, at {timestamp(at)}."
