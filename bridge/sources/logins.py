"""Checks that dynamic and static roles share: can services log in, and are they logged out?"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable, Iterator, Mapping

from bridge.errors import ContentRefused, Exit
from bridge.model.configuration.desired import Content, Desired, DesiredSecret
from bridge.model.content.payload import render
from bridge.model.reporting.findings import Finding, Level
from bridge.model.versions.source import Source

_COMMENT = re.compile(r"--[^\n]*|/\*.*?\*/", re.DOTALL)
_TERMINATES = re.compile(
    r"(\b|_)(kill(?!\s+((hard|soft)\s+)?query\b)|terminate|disconnect)", re.IGNORECASE
)
"""``KILL QUERY`` ends a statement, and leaves its connection."""

TERMINATE = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{{name}}';"


def sql_of(statements: Iterable[str] | None) -> str:
    """Return a role's statements as one text without comments; Vault accepts them in base64 too."""
    return _COMMENT.sub("", "\n".join(map(_decoded, statements or ())))


def _decoded(statement: str) -> str:
    try:
        return base64.b64decode(statement.strip(), validate=True).decode()
    except ValueError:
        return statement


def closes_connections(statements: Iterable[str] | None) -> bool:
    """Return whether statements, or a procedure that they name, appear to close connections."""
    return bool(_TERMINATES.search(sql_of(statements)))


def check_whole_login(source: Source, desired: Desired) -> Iterator[Finding]:
    """Report secrets with half a login, for a source whose user changes with each generation."""
    secrets = [secret for secret in desired.secrets if secret.source == source]
    halves = {s.name: field for s in secrets if (field := _omitted(s.content.by_file.values()))}
    for secret in (secret for secret in secrets if secret.name not in halves):
        yield from _check_mounts(source, secret)
    if not halves:
        return
    lacks = " and ".join(f"{name} lacks the {field}" for name, field in halves.items())
    why = f"each rotation of {source} changes both username and password"
    if len(secrets) > 1:
        names = " and ".join(secret.name for secret in secrets)
        why = f"{names} each get a different database user from {source}"
    message = (
        f"{lacks}, but {why}, so logins fail: put both into one secret, with `files`,"
        " `format: json` or one template"
    )
    yield Finding(Level.ERROR, ", ".join(f"secrets.{name}" for name in halves), message, Exit.HELD)


def _check_mounts(source: Source, secret: DesiredSecret) -> Iterator[Finding]:
    """Report the services that get only some files of a whole login."""
    contents = secret.content.by_file
    for mapping in secret.services:
        files = {entry.file for entry in mapping.files}
        if files <= contents.keys() and (field := _omitted(contents[file] for file in files)):
            message = (
                f"none of its files has the {field}, but each rotation of {source} changes both"
                " username and password, so logins fail: give it that file too"
            )
            where = f"secrets.{secret.name}.services.{mapping.service}"
            yield Finding(Level.ERROR, where, message, Exit.HELD)


def _omitted(contents: Iterable[Content]) -> str:
    """Return a field that has no effect on any of the contents; empty if both have."""
    files, login = tuple(contents), {"username": "u", "password": "p"}

    def rendered(fields: Mapping[str, str]) -> list[bytes]:
        return [render(fields, content).reveal() for content in files]

    try:
        return next((key for key in login if rendered(login | {key: "x"}) == rendered(login)), "")
    except ContentRefused:
        return ""  # reported with the configuration
