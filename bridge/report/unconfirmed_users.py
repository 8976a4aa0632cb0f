"""Words the doubt about database users whose lease is revoked, for all outputs."""

from __future__ import annotations

from collections.abc import Iterator

from bridge.decide.status.advice import advice_for_unconfirmed_users
from bridge.model.advice.sentences import format_steps
from bridge.model.cycle.conditions import Condition


def unconfirmed_users_warning(condition: Condition) -> str:
    """Return the warning that former users may still log in; empty if there is no such doubt."""
    users = condition.unconfirmed_users
    if not users:
        return ""
    leases = "leases of the users" if users[1:] else "lease of the user"
    return (
        f"Vault has revoked the {leases} {', '.join(users)}, who may still log in: the role's"
        " `revocation_statements` did not appear to drop or lock a user"
    )


def unconfirmed_users_lines(condition: Condition) -> Iterator[str]:
    """Yield that warning and its "To do" as lines for a terminal; nothing without a doubt."""
    if warning := unconfirmed_users_warning(condition):
        yield f"{condition.name}: {warning}"
        yield f"  To do: {format_steps(advice_for_unconfirmed_users(condition), condition.name)}"
