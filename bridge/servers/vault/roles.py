"""Requests for roles: dynamic ones with the limits of their mounts, and static ones."""

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from http import HTTPStatus
from math import inf
from typing import Any
from urllib.parse import quote

from bridge.errors import NotVault, VaultError, VaultRefused, VaultUnreachable
from bridge.model.reasons import Reason
from bridge.model.stored.leased import UserLocation
from bridge.model.text.statements import revocation_of
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.documents import NEVER_ROTATED, RoleDocument, StaticDocument, StaticRole
from bridge.model.versions.source import RoleSet, Source
from bridge.runtime.clock import Clock, boot_clock
from bridge.servers.vault.answers import HttpError, Json, data_of
from bridge.servers.vault.session import Session, error_for_response, missing_mount_error

VAULT_DEFAULT_MAX_TTL = 768 * 3600.0
"""Vault's default maximum in seconds, if neither the role nor the mount has one."""

_SERVER_TTL_CACHE_SECONDS = 300.0
"""Seconds between two reads of the server's TTLs, which only its restart changes."""


class Roles:
    """Dynamic roles of any engine. Every method raises ``VaultError``."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._mounts: dict[str, RoleDocument] = {}
        self._tunings: dict[tuple[str, RoleDocument], tuple[float, RoleDocument]] = {}
        self._no_namespaces: set[str] = set()

    def definition(self, role: Source, *, with_retries: bool = True) -> Json:
        """Read a role as it was written, with its statements."""
        api_path = f"{role.mount}/roles/{role.role_name}"
        try:
            return data_of(self._session.read(quote(api_path), with_retries=with_retries))
        except HttpError as error:
            message = f"there is no role {role.role_name} in {role.mount}/"
            denied = f"the bridge's token may not read the role of {role}"
            absent = VaultRefused(Reason.ROLE_MISSING, message)
            raise error_for_response(
                error, role, api_path, "read", denied=denied, absent=absent
            ) from None

    def lifetimes(self, role: Source, *, with_retries: bool = True) -> RoleDocument:
        """Read the TTLs that Vault applies: it caps those of the role at the mount's maximum."""
        data = self.definition(role, with_retries=with_retries)
        if "default_ttl" not in data:
            raise VaultRefused(Reason.MOUNT_MISSING, f"{role.mount}/ is not a database engine")
        self.require_role_in_bridge_namespace(role, retry=with_retries)
        api_path = f"{role.mount}/roles/{role.role_name}"
        return self.capped_ttls(role, api_path, data, with_retries=with_retries)

    def require_role_in_bridge_namespace(self, role: Source, *, retry: bool) -> None:
        """Refuse a path that begins with a namespace: no custody token ends its leases (I10)."""
        first, *rest = f"{role.mount}/{role.vault_path}".split("/")
        if len(rest) < len(("mount", "creds", "role")) or first in self._no_namespaces:
            return
        mounts: Json = {}
        with suppress(HttpError, NotVault):  # only a namespace has a `sys/` of its own
            api_path = f"{quote(first)}/sys/internal/ui/mounts"
            mounts = data_of(self._session.read(api_path, with_retries=retry))
        if "secret" not in mounts:
            self._no_namespaces.add(first)
            return
        raise VaultRefused(
            Reason.VAULT_REFUSED,
            f"{role} is in the namespace {first}, and the bridge holds leases only in its own",
            hint="give this secret to a bridge whose `vault.namespace` is the engine's",
        )

    def capped_ttls(
        self, role: Source, api_path: str, data: Json, *, with_retries: bool
    ) -> RoleDocument:
        """Return the TTLs in a role's definition, capped by those of its mount."""
        mount, folder, name = api_path.rsplit("/", 2)
        limits = self.effective_ttls(mount, f"{folder}/{name}", retry=with_retries)
        try:
            default_ttl, max_ttl = float(data["default_ttl"]), float(data["max_ttl"])
        except KeyError, TypeError, ValueError:
            message = f"Vault's answer on the role of {role} is not understood"
            raise VaultUnreachable(message) from None
        max_ttl = min(filter(None, (max_ttl, limits.max_ttl)), default=VAULT_DEFAULT_MAX_TTL)
        default_ttl = min(default_ttl or limits.default_ttl or VAULT_DEFAULT_MAX_TTL, max_ttl)
        location = where_role_keeps_database_users(data)
        return RoleDocument(
            default_ttl, max_ttl, user_location=location.write() if location else ""
        )

    def find(self, role: Source, api_path: str, *, with_retries: bool) -> Json | None:
        """Read a role at an API path; None if the engine keeps no roles there."""
        try:
            return data_of(self._session.read(quote(api_path), with_retries=with_retries))
        except HttpError as error:
            if error.status == HTTPStatus.METHOD_NOT_ALLOWED or _is_unknown_api_path(error):
                return None
            absent = VaultRefused(Reason.ROLE_MISSING, f"there is no role at {api_path}")
            raise error_for_response(error, role, api_path, "read", absent=absent) from None

    def issuing_http_methods(self, role: Source, *, with_retries: bool = True) -> frozenset[str]:
        """Return the HTTP methods of the path that issues credentials; empty if Vault omits them.

        This is `vault path-help`, which any token may request, and which issues nothing.
        """
        api_path = f"{role.mount}/{role.vault_path}"
        try:
            answer = self._session.read(f"{quote(api_path)}?help=1", with_retries=with_retries)
        except HttpError as error:
            if not _is_unknown_api_path(error):
                raise error_for_response(error, role, api_path, "read") from None
            raise VaultRefused(
                Reason.MOUNT_MISSING,
                f"no engine in Vault serves {role}",
                hint="correct `path`; `vault secrets list` and `vault path-help MOUNT` help",
            ) from None
        paths = ((answer or {}).get("openapi") or {}).get("paths") or {}
        methods = {str(key).upper() for operations in paths.values() for key in operations}
        return frozenset(methods & {"GET", "POST"})

    def effective_ttls(self, mount: str, below: str, *, retry: bool = True) -> RoleDocument:
        """Read a mount's TTLs, or the server's where it has none; 0 for those that are not known.

        Args:
            below: A path in the mount on which the bridge has some capability.
        """
        # Any capability below the mount permits this request. For a mount that is not tuned, Vault
        # reports the server's TTLs and OpenBao 0. If a gateway blocks it, the last answer counts.
        path = f"{mount}/{below}"
        with suppress(HttpError, NotVault, KeyError, TypeError, ValueError):
            answer = self._session.read(f"sys/internal/ui/mounts/{quote(path)}", with_retries=retry)
            self._mounts[path] = _ttls_from_mount_tuning(data_of(answer)["config"])
        own = self._mounts.get(path, RoleDocument(0.0, 0.0))
        if own.default_ttl and own.max_ttl:
            return own
        now = boot_clock()
        due, ttls = self._tunings.get((mount, own), (now, own))
        if due <= now:
            with suppress(HttpError, NotVault, KeyError, TypeError, ValueError):
                answer = self._session.read(f"sys/mounts/{quote(mount)}/tune", with_retries=retry)
                ttls = _ttls_from_mount_tuning(data_of(answer))
            self._tunings[mount, own] = now + _SERVER_TTL_CACHE_SECONDS, ttls
        return ttls


def _ttls_from_mount_tuning(tuning: Json) -> RoleDocument:
    return RoleDocument(float(tuning["default_lease_ttl"]), float(tuning["max_lease_ttl"]))


def _is_unknown_api_path(error: HttpError) -> bool:
    markers = ("unsupported path", "no handler for route")
    return error.not_found and any(marker in error.text for marker in markers)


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
    except AttributeError, LookupError, TypeError, ValueError:
        return {}


# --- static roles: database users whose passwords Vault rotates -----------------------------------


@dataclass(frozen=True, slots=True)
class Password:
    """The current password of a static role.

    Attributes:
        fields: ``username`` and ``password``.
        rotated: Vault's ``last_vault_rotation``.
    """

    fields: Json = field(repr=False)
    rotated: str


class StaticRoleClient:
    """Static roles of the database engine.

    Every method raises ``VaultUnreachable`` if Vault gives no usable answer, ``LoginRefused`` if it
    does not accept the bridge's credential, and ``VaultRefused`` if it refuses only this role.
    """

    def __init__(self, session: Session) -> None:
        self._session = session
        self._clock = Clock()
        self._deadlines: dict[tuple[str, str], tuple[Json, float]] = {}
        """By mount and role: the role's last definition, and its next scheduled rotation."""

    def roles(self, source: RoleSet, *, with_retries: bool = True) -> StaticDocument:
        """Read when each role was rotated."""
        return StaticDocument(
            {role: self.role(source, role, with_retries=with_retries) for role in source.roles}
        )

    def role(self, source: RoleSet, role: str, *, with_retries: bool = True) -> StaticRole:
        """Read when one role was rotated, and when Vault rotates it by itself."""
        data = self.definition(source, role, with_retries=with_retries)
        try:
            scheduled = self._next_scheduled_rotation(source, role, data, retry=with_retries)
            return StaticRole(
                _last_rotation_time(data),
                float(data.get("rotation_period") or 0),
                scheduled,
                user=str(data.get("username") or ""),
            )
        except KeyError, TypeError, ValueError:
            raise VaultUnreachable(f"Vault's answer on the role {role} is not understood") from None

    def definition(self, source: RoleSet, role: str, *, with_retries: bool = True) -> Json:
        """Read a role as it was written, with its statements."""
        return self._read(source, "static-roles", role, retry=with_retries)

    def _next_scheduled_rotation(
        self, source: RoleSet, role: str, data: Json, *, retry: bool
    ) -> float | None:
        """Return the time of a role's next scheduled rotation; None without a schedule.

        Vault gives the ``ttl`` only with the password, so it is read again only when the role
        changes. A time in the past is kept: Vault retries until ``rotation_window`` closes, while
        its ``ttl`` already counts down to the following rotation.
        """
        if not data.get("rotation_schedule"):
            return None
        if self._clock.resynchronize():
            self._deadlines.clear()
        cached, deadline = self._deadlines.get((source.mount, role), (None, 0.0))
        now = self._clock()
        if cached != data or now > deadline + (data.get("rotation_window") or inf):
            deadline = now + float(self._read(source, "static-creds", role, retry=retry)["ttl"])
            self._deadlines[source.mount, role] = data, deadline
        return deadline

    def _read(self, source: RoleSet, endpoint: str, role: str, *, retry: bool = True) -> Json:
        api_path = f"{source.mount}/{endpoint}/{role}"
        try:
            return data_of(self._session.read(quote(api_path), with_retries=retry))
        except HttpError as error:
            raise _error_for_static_role_request(error, source, role, api_path) from None

    def rotate(self, source: RoleSet, role: str) -> None:
        """Give a role a new password; the former one is refused at once.

        If the database is unreachable, Vault answers with a 500 and rotates the role some time
        later. So an error never means that it was not rotated.
        """
        api_path = f"{source.mount}/rotate-role/{role}"
        try:
            self._session.write(quote(api_path), {})
        except HttpError as error:
            raise _error_for_static_role_request(error, source, role, api_path, "update") from None

    def password(self, source: RoleSet, role: str) -> Password:
        """Read a role's current password."""
        data = self._read(source, "static-creds", role)
        try:
            rotated = _last_rotation_time(data)
            if rotated != NEVER_ROTATED:
                return Password({key: data[key] for key in ("username", "password")}, rotated)
        except KeyError, TypeError, ValueError:
            raise VaultUnreachable(f"Vault's answer on the role {role} is not understood") from None
        raise VaultRefused(Reason.VAULT_REFUSED, source.never_rotated(role))


def _last_rotation_time(data: Json) -> str:
    """Return when a role was rotated. Raises ``ValueError`` if the answer describes no role."""
    rotated = str(data.get("last_vault_rotation") or (NEVER_ROTATED if "username" in data else ""))
    parse_nanoseconds(rotated)
    return rotated


_UNKNOWN_ROLE = re.compile("no static role|unknown role")
"""Phrases of the 400 with which Vault answers for a missing static role."""


def _error_for_static_role_request(
    error: HttpError, source: RoleSet, role: str, api_path: str, capability: str = "read"
) -> VaultError:
    message = f"there is no static role {role} in {source.mount}/"
    absent = VaultRefused(Reason.ROLE_MISSING, message)
    if _UNKNOWN_ROLE.search(error.text) and not error.forbidden:
        return missing_mount_error(error, source) or absent
    return error_for_response(error, source, api_path, capability, absent=absent, requested=role)
