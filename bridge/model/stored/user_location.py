"""Records where a Vault database role creates its users, and where it drops them.

Vault revokes a lease with the role's settings at that time, and reports no error if it does not
find the user. So a user may outlive its lease if the two places differ.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, field
from typing import Any

from bridge.model.text.statements import Dialect
from bridge.model.versions.documents import Document, RoleDocument, Unreadable
from bridge.model.versions.labels import PREFIX, none_if_damaged

USER_LOCATION = f"{PREFIX}user_place"
USER_LEFT = f"{PREFIX}user_left"
UNCONFIRMED_USERS = f"{PREFIX}unconfirmed_users"


@dataclass(frozen=True, slots=True)
class UserLocation:
    """The connection and databases in which a Vault database role creates and drops its users.

    Attributes:
        connection: The role's ``db_name``.
        created_in, dropped_in: For MongoDB: the ``db`` of its creation and revocation statements.
        may_keep_users: Whether its revocation statements appear to neither drop nor lock a user.
        keeps_users: Whether that is known.
        keeps_sessions_on: The kind of server, if they are known to leave a user's open sessions.
    """

    connection: str
    created_in: str | None = None
    dropped_in: str | None = None
    may_keep_users: bool = field(default=False, kw_only=True)
    keeps_users: bool = field(default=False, kw_only=True)
    keeps_sessions_on: Dialect | None = field(default=None, kw_only=True)

    @property
    def drops_in_wrong_database(self) -> bool:
        """Whether a MongoDB role creates its users in one database, but drops them in another."""
        return self.created_in != self.dropped_in

    @property
    def correct_revocation_statement(self) -> str:
        """The MongoDB revocation statement that drops users in the database where they are made."""
        return json.dumps({"db": self.created_in})

    def write(self) -> str:
        """Serialise the connection and databases for a label on a generation."""
        items = asdict(self).items()
        return json.dumps({key: value for key, value in items if value not in (None, False)})

    @classmethod
    @none_if_damaged
    def read(cls, text: str) -> UserLocation | None:
        """Parse the connection and databases from a label; None if it is empty or damaged."""
        if not text:
            return None  # as for most leases
        stored = json.loads(text)
        sessions = stored.get("keeps_sessions_on")
        return cls(
            stored["connection"],
            stored.get("created_in"),
            stored.get("dropped_in"),
            may_keep_users=bool(stored.get("may_keep_users")),
            keeps_users=bool(stored.get("keeps_users")),
            keeps_sessions_on=Dialect(sessions) if sessions else None,
        )


def user_location_label(role: Document | Unreadable | None) -> dict[str, str]:
    """Return the label that records where a role creates users; empty unless a database role."""
    if isinstance(role, RoleDocument) and role.user_location:
        return {USER_LOCATION: role.user_location}
    return {}


@dataclass(frozen=True, kw_only=True, slots=True)
class UnconfirmedUser:
    """A database user who may still have access, although Vault has revoked its lease.

    Attributes:
        may_log_in: Whether the statements of the revocation appeared to keep it.
        logs_in: Whether they are known to have kept it.
        sessions_on: The kind of server, if it may have leaked and its sessions were left open.
    """

    name: str
    may_log_in: bool = False
    logs_in: bool = False
    sessions_on: Dialect | None = None

    @property
    def has_access(self) -> bool:
        """Whether the bridge knows that the revocation has not shut the user out."""
        return self.logs_in or self.sessions_on is not None


def unconfirmed_users_label(users: Iterable[UnconfirmedUser]) -> dict[str, str]:
    """Return the label that names the users who may have outlived their lease."""
    return {UNCONFIRMED_USERS: json.dumps([asdict(user) for user in users])}


def read_unconfirmed_users(labels: Mapping[str, str]) -> tuple[UnconfirmedUser, ...]:
    """Return the users in that label; none if it is missing or damaged."""
    try:
        users = json.loads(labels.get(UNCONFIRMED_USERS, "[]"))
        return tuple(map(_read_unconfirmed_user, users)) if isinstance(users, list) else ()
    except (KeyError, TypeError, ValueError):
        return ()


def _read_unconfirmed_user(stored: Any) -> UnconfirmedUser:
    if isinstance(stored, str):  # releases up to 0.10.0 stored only the name
        return UnconfirmedUser(name=stored, may_log_in=True)
    return UnconfirmedUser(
        name=str(stored["name"]),
        may_log_in=bool(stored["may_log_in"]),
        logs_in=bool(stored["logs_in"]),
        sessions_on=Dialect(stored["sessions_on"]) if stored["sessions_on"] else None,
    )
