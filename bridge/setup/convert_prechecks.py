"""Proposes the prechecks of the entries for a credential.

A precheck that cannot pass would hold each rotation. So it is written only if the value in use has
passed it, and otherwise as a comment that says what is missing.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from bridge.encode.yaml import inline
from bridge.setup.logins import Login

Section = Mapping[str, str]

_OWN_MACHINE = ("localhost", "127.0.0.1")


def _untried(login: Login, _section: Section, _fields: Mapping[str, str]) -> str:
    server = login.service or login.host
    return f"a file does not tell whether the bridge is on the network of {server}"


@dataclass(kw_only=True, slots=True)
class Prechecks:
    """Adds ``precheck`` to entries.

    Attributes:
        why_unusable: Tries a section with these fields; returns None if they pass.
        comments: By entry, the lines to write in place of a precheck.
    """

    why_unusable: Callable[[Login, Section, Mapping[str, str]], str | None] = _untried
    comments: dict[str, list[str]] = field(default_factory=dict)

    def propose(
        self,
        logins: Iterable[Login],
        entries: Mapping[str, dict[str, Any]],
        fields: Mapping[str, str],
    ) -> list[str]:
        """Give each entry of a path the prechecks for these logins; return notes for the user.

        Args:
            fields: The path's password, and then its users, each by the name of its field.
        """
        password_field, *others = fields
        user_fields = {fields[name]: name for name in others}
        sections = {
            login: section
            for login in _distinct(logins)
            if (section := login.precheck(user_fields.get(login.user), password_field))
        }
        if not sections:
            return []

        causes = (self.why_unusable(login, section, fields) for login, section in sections.items())
        why = next(filter(None, causes), None)
        for name, entry in entries.items():
            own = entry["kv"].get("field", "password")
            precheck = _written(list(sections.values()), own)
            if why:
                self.comments[name] = [f"precheck: {inline(precheck)}", f"A comment, since {why}"]
            else:
                entry["precheck"] = precheck
        return [f"The precheck of {', '.join(entries)} is a comment, since {why}"] if why else []


def _distinct(logins: Iterable[Login]) -> list[Login]:
    """Return one login for each server and user: with the most TLS, then with a database."""
    distinct: dict[tuple[str, str, str], Login] = {}
    for login in sorted(
        logins, key=lambda e: (not e.verifies_server, not e.sslmode, not e.database)
    ):
        if login.host not in _OWN_MACHINE:
            distinct.setdefault((login.scheme, login.service or login.host, login.user), login)
    return list(distinct.values())


def _written(sections: Sequence[Section], default_field: str) -> object:
    """Return the shortest way to write these prechecks."""
    written: list[object] = []
    for section in sections:
        keys = {k: v for k, v in section.items() if (k, v) != ("password_field", default_field)}
        written.append(keys if len(keys) > 1 else keys["url"])
    return written if written[1:] else written[0]
