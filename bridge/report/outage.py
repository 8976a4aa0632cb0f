"""Describes an outage of the swarm, in the same words for the page, messages, log and Vault."""

from __future__ import annotations

from bridge.model.reporting.outage import Outage
from bridge.model.text.times import timestamp

_STARTED_DURING_OUTAGE = (
    "This bridge started during the outage, so it knows no lease and renews none. Unless another"
    " bridge has run since before the outage, each lease expires within its TTL."
)


def describe_outage(outage: Outage) -> str:
    """Describe a swarm outage: when the first credential expires, and whether renewals go on."""
    if not outage.informed:
        return _STARTED_DURING_OUTAGE
    deadlines = outage.deadlines
    if deadlines:
        first = min(deadlines, key=deadlines.__getitem__)
        text = (
            f"Deadline: {timestamp(deadlines[first])}, when the credential of {first} ends. Only a"
            " bridge that reaches the swarm can replace it."
        )
    else:
        text = "No deadline is known."
    if not outage.renews_leases:
        return text
    text += " This bridge renews the leases that it last knew to be in use. Do not restart it"
    leases = (credential for credential in outage.credentials if credential.renewed)
    expiry = min((lease.expires for lease in leases if lease.expires), default=None)
    if expiry is None:
        return f"{text}."
    return f"{text}: without renewals, the first one ends at {timestamp(expiry)}."
