"""Words what a revocation leaves of database users, for all outputs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bridge.decide.status.advice import advice_for_unconfirmed_users
from bridge.model.advice.sentences import format_steps
from bridge.model.stored.leased import UnconfirmedUser


def unconfirmed_users_warning(users: Sequence[UnconfirmedUser]) -> str:
    """Return the warning that former users may still have access; empty without such users."""
    warnings = []
    if names := [user.name for user in users if user.may_log_in]:
        leases = "leases of the users" if names[1:] else "lease of the user"
        verb = "did not" if any(user.logs_in for user in users) else "did not appear to"
        warnings.append(
            f"Vault has revoked the {leases} {', '.join(names)}, who may still log in: the role's"
            f" `revocation_statements` {verb} drop or lock a user"
        )
    if names := [user.name for user in users if user.sessions_on]:
        warnings.append(
            f"open sessions of the user {' and the user '.join(names)} outlive the revocation, and"
            " may still read and write"
        )
    return "; ".join(warnings)


def unconfirmed_users_lines(secret: str, users: Sequence[UnconfirmedUser]) -> Iterator[str]:
    """Yield that warning and its "To do" as lines for a terminal; nothing without such users."""
    if warning := unconfirmed_users_warning(users):
        yield f"{secret}: {warning}"
        yield f"  To do: {format_steps(advice_for_unconfirmed_users(users), secret)}"
