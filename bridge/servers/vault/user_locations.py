"""Finds in the definition of a database role where its users are."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from bridge.model.stored.leased import UserLocation
from bridge.model.text.statements import revocation_of

_MONGODB_DEFAULT = "admin"


def where_role_keeps_database_users(role: Mapping[str, Any]) -> UserLocation | None:
    """Return where a role's users are; None for a role of another engine."""
    connection = role.get("db_name")
    if not isinstance(connection, str):
        return None
    creation = _parse_first_statement_as_json(role.get("creation_statements"))
    # MongoDB's statement has `roles`. So have those of Atlas and Couchbase, but they never name a
    # `db`, so their users are created and dropped in the same one.
    if "roles" not in creation:
        left = revocation_of(role)
        return UserLocation(
            connection,
            may_keep_users=left.may_keep_user,
            keeps_users=left.keeps_user,
            keeps_sessions_on=left.dialect if left.keeps_sessions else None,
        )
    revocation = _parse_first_statement_as_json(role.get("revocation_statements"))
    return UserLocation(
        connection,
        created_in=str(creation.get("db") or _MONGODB_DEFAULT),
        dropped_in=str(revocation.get("db") or _MONGODB_DEFAULT),
    )


def _parse_first_statement_as_json(statements: Any) -> dict[str, Any]:
    """Return the first statement as an object, if it is one. Go ignores the case of its keys."""
    try:
        return {key.lower(): value for key, value in json.loads(statements[0]).items()}
    except (AttributeError, LookupError, TypeError, ValueError):
        return {}
