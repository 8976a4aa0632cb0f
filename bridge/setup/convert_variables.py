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

from bridge.model.swarm.view import group_by_key
from bridge.model.versions.names import MAX_NAME
from bridge.setup.credential_variables import Variable
from bridge.setup.password_templates import template_around_password

Kv = Mapping[str, str]
"""An entry's ``kv``, with a ``field``."""

NO_STACK = "swarm"
"""The ``{stack}`` in the path of a secret that belongs to no stack, or to several."""

_EXPORTABLE_NAME = re.compile(r"\w[\w.-]*", re.ASCII)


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
        secrets = self._secrets_of(variables)
        taken = [each for each in variables if self._is_taken(each, guess=bool(secrets[each]))]
        by_value = group_by_key((variable.value, variable) for variable in taken)
        uses = Counter(v for text, same in by_value.items() for v in {text, *secrets[same[0]]})

        # A plain value comes first, so that its name is that of the path which templates read.
        for same in sorted(by_value.values(), key=lambda same: bool(same[0].passwords)):
            name = self._free_name(same)
            inside = secrets[same[0]] - {same[0].value}
            shared = {value for value in inside if uses[value] > 1 or self.stored_at(value)}
            entry = self._content_of(name, same, shared)
            if self.alias:
                entry["alias"] = True
            services = group_by_key((variable.service, variable.name) for variable in same)
            entry["adopt_variables"] = {service: list(names) for service, names in services.items()}
            self.entries[name] = entry

        left = sorted(set(variables) - set(taken), key=lambda each: (each.service, each.name))
        self.notes += _listing("Variables taken (--leave NAME leaves one):", taken)
        self.notes += _listing("Variables left (--take NAME takes one):", left)

    def _secrets_of(self, variables: Sequence[Variable]) -> dict[Variable, set[str]]:
        """Return the credentials that each variable has: its own, and those of any other."""
        known = {
            value
            for variable in variables
            for value in variable.possible_secrets
            if variable.seems_credential or self.stored_at(value)
        }
        return {variable: variable.secrets_among(known) for variable in variables}

    def _is_taken(self, variable: Variable, *, guess: bool) -> bool:
        is_left = not guess or any(matches_variable(pattern, variable) for pattern in self.leave)
        if is_left and not any(matches_variable(pattern, variable) for pattern in self.take):
            return False
        if why := _why_not_movable(variable):
            self.notes.append(f"{variable.service}: {variable.name} is left, since {why}.")
        return not why

    def _content_of(self, name: str, same: Sequence[Variable], shared: set[str]) -> dict[str, Any]:
        """Return the keys that give an entry the value of these variables.

        Args:
            shared: The passwords inside that value which are stored elsewhere too.
        """
        first = same[0]
        if kv := self.stored_at(first.value):
            # A Docker secret that was made with `echo` ends in a newline.
            strips = {} if first.value.endswith("\n") else {"trailing_newline": "strip"}
            return {"kv": dict(kv), **strips}

        for password in first.passwords:
            if password.value in shared and (template := template_around_password(first, password)):
                stem = re.sub(r"_(url|uri|dsn)$", "", name)
                kv = self.stored_at(password.value) or self._own_path(
                    password.value, f"{stem}_password", same
                )
                return {
                    "kv": {"mount": kv["mount"], "path": kv["path"]},
                    "template": template.for_field(kv["field"]),
                }
        if shared:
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
