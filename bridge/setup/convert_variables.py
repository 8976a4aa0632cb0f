"""Turns the variables that hold credentials into entries of a configuration.

Each distinct value gets an entry, and so a Docker secret. Vault has each credential only once: an
entry may read the path of a Docker secret with the same value, and a URL with a password that
occurs elsewhere too becomes a template.
"""

import re
from collections import Counter
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from itertools import count
from typing import Any
from urllib.parse import quote

from bridge.model.content.fields import field_expression
from bridge.model.swarm.view import group_by_key
from bridge.model.versions.names import MAX_NAME
from bridge.setup.credential_variables import Password, Variable

Kv = Mapping[str, str]
"""An entry's ``kv``, with a ``field``."""

NO_STACK = "swarm"
"""The ``{stack}`` in the path of a secret that belongs to no stack, or to several."""

_EXPORTABLE_NAME = re.compile(r"\w[\w.-]*", re.ASCII)
_NOT_LITERAL = re.compile(r"\$|\{[{%#]|\b(?=\w*\d)\w{20}")
"""What the rest of a URL must not have to stand in a template: syntax, or what may be a token."""


def matches_variable(pattern: str, variable: Variable) -> bool:
    """Return whether a pattern, ``NAME`` or ``SERVICE:NAME``, matches a variable."""
    service, _, name = pattern.rpartition(":")
    return fnmatchcase(variable.service, service or "*") and fnmatchcase(variable.name, name)


@dataclass(kw_only=True, slots=True)
class VariableConverter:
    """Adds entries for variables.

    Attributes:
        entries: The entries for Docker secrets, to which it adds.
        used_names, used_paths: Those of the configuration and the swarm. Names are in lower case.
        stored_at: Returns where Vault has, or gets, the value of a Docker secret with this value.
        take, leave: Patterns that correct the guess; ``take`` wins.
        notes: Lines for the user.
    """

    entries: dict[str, dict[str, Any]]
    mount: str
    path: str
    vault_field: str
    alias: bool = True
    used_names: Container[str] = ()
    used_paths: Container[str] = ()
    stored_at: Callable[[str], Kv | None] = lambda _: None
    take: Sequence[str] = ()
    leave: Sequence[str] = ()
    notes: list[str] = field(default_factory=list)
    _own_paths: dict[str, Kv] = field(default_factory=dict, repr=False)

    def convert(self, variables: Sequence[Variable]) -> None:
        """Add the entries, and list in ``notes`` which variables are taken and which are left."""
        credentials = {v for each in variables if each.seems_credential for v in each.texts}
        taken = [variable for variable in variables if self._is_taken(variable, credentials)]
        by_value = group_by_key((variable.value, variable) for variable in taken)
        uses = Counter(value for same in by_value.values() for value in same[0].texts)

        # A plain value comes first, so that its name is that of the path which templates read.
        for same in sorted(by_value.values(), key=lambda same: bool(same[0].passwords)):
            name = self._free_name(same)
            entry = self._content_of(name, same, uses)
            if self.alias:
                entry["alias"] = True
            services = group_by_key((variable.service, variable.name) for variable in same)
            entry["adopt_variables"] = {service: list(names) for service, names in services.items()}
            self.entries[name] = entry

        left = sorted(set(variables) - set(taken), key=lambda each: (each.service, each.name))
        self.notes += _listing("Variables taken (--leave NAME leaves one):", taken)
        self.notes += _listing("Variables left (--take NAME takes one):", left)

    def _is_taken(self, variable: Variable, credentials: Container[str]) -> bool:
        if not any(matches_variable(pattern, variable) for pattern in self.take):
            if any(matches_variable(pattern, variable) for pattern in self.leave):
                return False
            copies = (v for v in variable.possible_secrets if v in credentials or self.stored_at(v))
            if not any(copies):
                return False
        if why := _why_not_movable(variable):
            self.notes.append(f"{variable.service}: {variable.name} is left, since {why}.")
        return not why

    def _content_of(
        self, name: str, same: Sequence[Variable], uses: Mapping[str, int]
    ) -> dict[str, Any]:
        """Return the keys that give an entry the value of these variables.

        Args:
            uses: For each password, the number of distinct values that have it.
        """
        first = same[0]
        if kv := self.stored_at(first.value):
            # A Docker secret that was made with `echo` ends in a newline.
            strips = {} if first.value.endswith("\n") else {"trailing_newline": "strip"}
            return {"kv": dict(kv), **strips}

        if shared := [p for p in first.passwords if uses[p.value] > 1 or self.stored_at(p.value)]:
            password = shared[0]
            before = first.value[: password.start]
            after = first.value[password.start + len(password.written) :]
            if len(first.passwords) == 1 and not _NOT_LITERAL.search(f"{before} {after}"):
                stem = re.sub(r"_(url|uri|dsn)$", "", name)
                kv = self.stored_at(password.value) or self._own_path(
                    password.value, f"{stem}_password", same
                )
                expression = _expression_for(password, kv["field"], in_url=after.startswith("@"))
                return {
                    "kv": {"mount": kv["mount"], "path": kv["path"]},
                    "template": f"{before}{{{{ {expression} }}}}{after}",
                }
            self.notes.append(
                f"Warning: {name} has a password that is stored elsewhere too, but it cannot"
                " become a template. Rotate both together, or write the template yourself."
            )
        return {"kv": dict(self._own_path(first.value, name, same))}

    def _own_path(self, value: str, name: str, same: Sequence[Variable]) -> Kv:
        """Return the new path for a value, which is the same for all who ask."""
        if value not in self._own_paths:
            stack = _common_stack(same) or NO_STACK
            used = {entry["kv"]["path"] for entry in self.entries.values()}
            wanted = self.path.format(stack=stack, name=name.removeprefix(f"{stack}_"))
            path = next(p for p in _numbered(wanted) if p not in used and p not in self.used_paths)
            self._own_paths[value] = {"mount": self.mount, "path": path, "field": self.vault_field}
        return self._own_paths[value]

    def _free_name(self, same: Sequence[Variable]) -> str:
        """Return ``STACK_VARIABLE``; if that is in use, ``SERVICE_VARIABLE``."""
        first, used = same[0], {name.lower() for name in self.entries}
        by_stack = _entry_name(_common_stack(same) or "", first.name)
        names = (by_stack,), _numbered(_entry_name(first.service, first.name))
        return next(
            name
            for candidates in names
            for name in candidates
            if name.lower() not in used and name.lower() not in self.used_names
        )


def _why_not_movable(variable: Variable) -> str | None:
    if not variable.value:
        return "a Docker secret cannot be empty"
    if "{{" in variable.value:
        return "Swarm expands the template in its value"
    if not _EXPORTABLE_NAME.fullmatch(variable.name):
        return "its name cannot be that of a file"
    return None


def _expression_for(password: Password, vault_field: str, *, in_url: bool) -> str:
    """Return the template expression that writes a password as the variable has it."""
    expression = vault_field if vault_field == "password" else field_expression(vault_field)
    is_encoded = quote(password.value, safe="") == password.written
    is_unknown = password.written.startswith("${")
    return f"{expression} | trim" + (
        " | urlencode" if in_url and (is_encoded or is_unknown) else ""
    )


def _common_stack(variables: Iterable[Variable]) -> str | None:
    stacks = {variable.stack for variable in variables}
    return stacks.pop() if len(stacks) == 1 else None


def _entry_name(owner: str, variable: str) -> str:
    name = f"{owner}_{re.sub(r'[^a-z0-9]+', '_', variable.lower())}"
    # An alias must not end like a version, and `_numbered` needs room.
    return re.sub(r"_(v\d+)$", r"\1", name[-(MAX_NAME - 4) :].strip("_.-"))


def _numbered(name: str) -> Iterator[str]:
    yield name
    yield from (f"{name}-{number}" for number in count(2))


def _listing(title: str, variables: Sequence[Variable]) -> list[str]:
    names = group_by_key((variable.service, variable.name) for variable in variables)
    lines = [f"  {service}: {', '.join(of_service)}" for service, of_service in names.items()]
    return [title, *lines] if lines else []
