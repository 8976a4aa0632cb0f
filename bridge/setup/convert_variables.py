"""Turns the variables that hold credentials into entries of a configuration.

Each credential gets one path in Vault, with its password and its user, so that one write replaces
it. Each text that services need of it gets an entry, and so a Docker secret: the password, the
user, or a URL with both. A database keeps its own copy, which it has read at its first start.
"""

import re
from collections import Counter
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from itertools import count
from typing import Any

from bridge.model.swarm.command_line import command_of
from bridge.model.swarm.service import STACK_LABEL
from bridge.model.swarm.view import group_by_key
from bridge.model.versions.names import MAX_NAME
from bridge.setup.command_values import Form
from bridge.setup.convert_prechecks import Prechecks
from bridge.setup.credential_variables import Variable
from bridge.setup.credentials import Credential, CredentialFinder
from bridge.setup.database_copies import is_database, why_database_needs
from bridge.setup.logins import Spec
from bridge.setup.password_templates import ENCODED, expression
from bridge.setup.redis import starts_redis

Kv = Mapping[str, str]
"""An entry's ``kv``, with a ``field``."""

Entry = dict[str, Any]

NO_STACK = "swarm"
"""The ``{stack}`` in the path of a secret that belongs to no stack, or to several."""

_EXPORTABLE_NAME = re.compile(r"\w[\w.-]*", re.ASCII)
_NAMES_OF_TOOLS = ("MYSQL_PWD", "PGPASSWORD", "REDISCLI_AUTH")
_FIRST_START = "reads it only at its first start"
_ENDINGS = {Form.PASSWORD: "", Form.IN_URL: "_ENCODED", Form.USER: "_USER"}


def matches_variable(pattern: str, variable: Variable) -> bool:
    """Return whether a pattern, ``NAME`` or ``SERVICE:NAME``, matches a variable."""
    service, _, name = pattern.rpartition(":")
    return fnmatchcase(variable.service, service or "*") and fnmatchcase(variable.name, name)


@dataclass(kw_only=True, slots=True)
class VariableConverter:
    """Adds entries for variables.

    Attributes:
        entries: The entries for Docker secrets, to which it adds.
        specs: The services whose variables it gets, by name.
        services: Those of all stacks, of which a variable may name one as its server.
        used_names, used_paths: Those of the configuration and the swarm. Names are in lower case.
        stored_at: Returns where Vault has, or gets, the value of a Docker secret with this value.
        take, leave: Patterns that correct the guess; ``take`` wins.
        notes: Lines for the user.
    """

    entries: dict[str, Entry]
    mount: str
    path: str
    vault_field: str
    alias: bool = True
    specs: Mapping[str, Spec] = field(default_factory=dict, repr=False)
    services: Mapping[str, Spec] = field(default_factory=dict, repr=False)
    used_names: Container[str] = ()
    used_paths: Container[str] = ()
    stored_at: Callable[[str], Kv | None] = lambda _: None
    prechecks: Prechecks = field(default_factory=Prechecks)
    take: Sequence[str] = ()
    leave: Sequence[str] = ()
    notes: list[str] = field(default_factory=list)

    def convert(self, variables: Sequence[Variable]) -> None:
        """Add the entries, and list in ``notes`` which variables are taken and which are left."""
        secrets = self._secrets_of(variables)
        wanted = [each for each in variables if self._is_wanted(each, guess=bool(secrets[each]))]
        needed = self._leave_in_databases(each for each in variables if secrets[each])
        finder = CredentialFinder(
            variables=variables,
            secrets=secrets,
            services=self.services,
            is_stored=lambda value: self.stored_at(value) is not None,
            may_get_fields=lambda value: self._is_path_new(self.stored_at(value)),
            may_move=self._may_user_move,
        )
        copies = [variable for variable, why in needed.items() if why is None]
        credentials = finder.credentials([each for each in wanted if each not in needed], copies)
        taken = set()
        # The commonest credential of a server gets the path that is named after it.
        for credential in sorted(credentials, key=lambda each: -len(each.holders)):
            if why := self._why_credential_stays(credential, needed, secrets):
                for variable in credential.holders:
                    self._note_left(variable, why)
            else:
                self._add_entries(credential)
                taken |= {*credential.holders, *credential.users}

        self.notes += _listing("Variables taken (--leave NAME leaves one):", taken)
        self.notes += _listing("Variables left (--take NAME takes one):", set(variables) - taken)

    # --- what moves -------------------------------------------------------------------------------

    def _secrets_of(self, variables: Sequence[Variable]) -> dict[Variable, set[str]]:
        """Return the credentials that each variable has: its own, and those of any other."""
        known = {
            value
            for variable in variables
            for value in variable.possible_secrets
            if variable.seems_credential or self.stored_at(value)
        }
        return {variable: variable.secrets_among(known) for variable in variables}

    @staticmethod
    def _matches(patterns: Iterable[str], variable: Variable) -> bool:
        return any(matches_variable(pattern, variable) for pattern in patterns)

    def _is_wanted(self, variable: Variable, *, guess: bool) -> bool:
        is_left = not guess or self._matches(self.leave, variable)
        if is_left and not self._matches(self.take, variable):
            return False
        if why := _why_not_movable(variable):
            self._note_left(variable, why)
        return not why

    def _leave_in_databases(self, variables: Iterable[Variable]) -> dict[Variable, str | None]:
        """Return the variables of databases, each with why it is read after the first start.

        No rotation may restart a database, so none of them moves.
        """
        needed = {}
        for variable in variables:
            spec = self.specs[variable.service]
            if is_database(spec) and not self._matches(self.take, variable):
                why = needed[variable] = why_database_needs(variable, spec)
                self._note_left(variable, f"the database {why or _FIRST_START}")
        return needed

    def _may_user_move(self, user: Variable) -> bool:
        is_left = self._matches(self.leave, user) or is_database(self.specs[user.service])
        return not (is_left or _why_not_movable(user))

    def _is_path_new(self, stored: Kv | None) -> bool:
        return stored is None or stored["path"] not in self.used_paths

    def _why_credential_stays(
        self,
        credential: Credential,
        needed: Mapping[Variable, str | None],
        secrets: Mapping[Variable, set[str]],
    ) -> str | None:
        """Return why no write could replace a credential in all its places."""
        if any(self._matches(self.take, variable) for variable in credential.holders):
            return None
        values = set().union(*(secrets[variable] for variable in credential.holders))
        for copy, why in needed.items():
            if why and values & secrets[copy]:
                return f"the database {copy.service} has its value in {copy.name}, and {why}"
        causes = map(credential.why_command_keeps_it, self._specs_to_edit())
        return next(filter(None, causes), None)

    def _specs_to_edit(self) -> Iterator[Spec]:
        """Yield the services whose commands may be changed."""
        for name, spec in self.specs.items():
            patterns = (pattern for pattern in self.leave if pattern != "*")
            if not (is_database(spec) or self._matches(patterns, Variable(name, "", ""))):
                yield spec

    def _note_left(self, variable: Variable, why: str) -> None:
        self.notes.append(f"{variable.service}: {variable.name} is left, since {why}.")

    # --- entries ----------------------------------------------------------------------------------

    def _add_entries(self, credential: Credential) -> None:
        kv = self.stored_at(credential.password) or self._new_path(credential)
        user_fields = dict(zip(credential.user_names, _user_fields(), strict=False))
        places = [
            *self._contents_of_variables(credential, kv, user_fields),
            *self._contents_of_commands(credential, kv, user_fields),
        ]
        # With an entry of its own, a server need not wait until a client has worked with the value.
        servers = {v.service for v, _ in places if self._is_server(v.service, credential)}
        contents = {repr(content): content for _, content in places}
        groups = group_by_key(((repr(c), v.service in servers), v) for v, c in places)
        for (content, is_server), same in groups.items():
            entry = dict(contents[content])
            if self.alias:
                entry["alias"] = True
            services = group_by_key((variable.service, variable.name) for variable in same)
            entry["adopt_variables"] = {service: list(names) for service, names in services.items()}
            self.entries[self._free_name(same, is_server=is_server)] = entry

        of_path = {n: e for n, e in self.entries.items() if e["kv"]["path"] == kv["path"]}
        self._note_how_to_rotate(credential, kv, places, servers)
        # A precheck cannot test what its server itself reads from the secret.
        logins = [each for each in credential.logins.values() if each.service not in servers]
        fields = {kv["field"]: credential.password} | {n: user for user, n in user_fields.items()}
        self.notes += self.prechecks.propose(logins, of_path, fields)

    def _is_server(self, service: str, credential: Credential) -> bool:
        container = self.specs[service]["TaskTemplate"].get("ContainerSpec") or {}
        is_redis = starts_redis(container.get("Image", ""), command_of(container))
        return is_redis or service in credential.servers

    def _contents_of_variables(
        self, credential: Credential, kv: Kv, user_fields: Mapping[str, str]
    ) -> Iterator[tuple[Variable, Entry]]:
        for variable in credential.plain:
            yield variable, _one_field(kv, kv["field"], variable.value)
        for variable, template in credential.templates.items():
            text = template.for_fields(kv["field"], user_fields.get(template.user or ""))
            yield variable, _template(kv, text)
        for variable in credential.users:
            yield variable, _user(kv, user_fields[variable.value])
        fields = {kv["field"]: "", **dict.fromkeys(user_fields.values(), "")}
        for value, same in group_by_key((each.value, each) for each in credential.embedded).items():
            name = next(n for n in _numbered(_commonest_name(same).lower()) if n not in fields)
            fields[name] = value
            content = _one_field(kv, name, value)
            if not credential.may_get_fields:
                content = _one_field(self._free_path([name], same), "value", value)
                self.notes.append(
                    f"Warning: {name.upper()} has the password of {kv['path']}, but cannot become"
                    " a template. Rotate both together, or write the template yourself."
                )
            yield from ((variable, content) for variable in same)

    def _contents_of_commands(
        self, credential: Credential, kv: Kv, user_fields: Mapping[str, str]
    ) -> Iterator[tuple[Variable, Entry]]:
        """Yield a file for each part that a command has, unless a variable brings that file."""
        for spec in self._specs_to_edit() if credential.has_password_field else ():
            service, stack = spec["Name"], (spec.get("Labels") or {}).get(STACK_LABEL)
            files = {
                v.value for v in (*credential.plain, *credential.users) if v.service == service
            }
            container = spec["TaskTemplate"].get("ContainerSpec") or {}
            used = {entry.partition("=")[0] for entry in container.get("Env") or ()}
            for each in credential.values_in_commands(spec):
                if each.form is Form.IN_URL:
                    content = _template(kv, expression(kv["field"], ENCODED))
                elif each.value in files:
                    continue
                elif each.form is Form.USER:
                    content = _user(kv, user_fields[each.value])
                else:
                    content = _one_field(kv, kv["field"], each.value)
                wanted = re.sub(r"\W", "_", kv["path"].rpartition("/")[2]).upper()
                name = next(n for n in _numbered(wanted + _ENDINGS[each.form]) if n not in used)
                used.add(name)
                yield Variable(service, name, each.value, stack), content

    def _note_how_to_rotate(
        self,
        credential: Credential,
        kv: Kv,
        places: Sequence[tuple[Variable, Entry]],
        servers: Iterable[str],
    ) -> None:
        path = f"{kv['mount']}/{kv['path']}"
        for server in sorted(servers):
            self.notes.append(
                f"Note: the server {server} gets {path} too, so a rotation restarts it. It then"
                " refuses its clients until they have restarted."
            )
        if credential.may_get_fields and (names := sorted({v.name for v in credential.embedded})):
            self.notes.append(
                f"Note: {', '.join(names)} cannot become a template, and is stored whole in a field"
                f" of {path}. Replace all fields of that path with one write."
            )
        in_urls = (each for each, template in credential.templates.items() if template.user)
        alone = (variable for variable, _ in places if variable.value in credential.user_names)
        with_user = {each.service for each in (*in_urls, *alone, *credential.embedded)}
        others = sorted({variable.service for variable, _ in places} - with_user)
        if self.stored_at(credential.password):
            others.append("each service with its Docker secret")
        if others and credential.user_names:
            self.notes.append(
                f"Warning: {', '.join(others)} gets the password of {path}, but not its user."
                " Change the user there by hand whenever you write another `username`."
            )

    # --- names ------------------------------------------------------------------------------------

    def _new_path(self, credential: Credential) -> Kv:
        """Return a path that is named after the credential's server, or its commonest variable."""
        holders = credential.holders
        urls = {variable.name for variable in credential.templates}
        name = _commonest_name(holders)
        names = [re.sub(r"(?i)_?(url|uri|dsn)$", "", name) + "_password" if name in urls else name]
        names.append(f"{holders[0].service}_{names[0]}")
        for server in credential.servers[:1]:
            is_root = credential.database and "ROOT" in credential.database.name
            names.insert(0, f"{server}_root_password" if is_root else f"{server}_password")
        kv = self._free_path(names, holders)
        is_whole = any(variable.passwords for variable in credential.plain)
        return {**kv, "field": "value"} if is_whole and self.vault_field == "password" else kv

    def _free_path(self, names: Sequence[str], holders: Sequence[Variable]) -> Kv:
        stack = _common_stack(holders) or NO_STACK
        used = {entry["kv"]["path"] for entry in self.entries.values()}
        plain = (_entry_name("", name.removeprefix(f"{stack}_")) for name in names)
        *first, last = (self.path.format(stack=stack, name=name) for name in plain)
        paths = (path for paths in (first, _numbered(last)) for path in paths)
        path = next(p for p in paths if p not in used and p not in self.used_paths)
        return {"mount": self.mount, "path": path, "field": self.vault_field}

    def _free_name(self, same: Sequence[Variable], *, is_server: bool) -> str:
        """Return ``STACK_VARIABLE``; for a server, or if that is in use, ``SERVICE_VARIABLE``."""
        name, used = _commonest_name(same), {name.lower() for name in self.entries}
        service = next(variable.service for variable in same if variable.name == name)
        by_stack = _entry_name(_common_stack(same) or "", name)
        is_named_after_service = by_stack.startswith(f"{service}_")
        first = [by_stack] if is_named_after_service or not is_server else []
        return next(
            candidate
            for candidates in (first, _numbered(_entry_name(service, name)))
            for candidate in candidates
            if candidate.lower() not in used and candidate.lower() not in self.used_names
        )


def _one_field(kv: Kv, name: str, value: str) -> Entry:
    """A value that is written from a file ends in a newline, as does one made with `echo`."""
    strips = {} if value.endswith("\n") else {"trailing_newline": "strip"}
    return {"kv": {**kv, "field": name}, **strips}


def _user(kv: Kv, name: str) -> Entry:
    return _one_field(kv, name, "") | {"max_age": "never"}


def _template(kv: Kv, text: str) -> Entry:
    return {"kv": {"mount": kv["mount"], "path": kv["path"]}, "template": text}


def _user_fields() -> Iterator[str]:
    """Yield names that end in `username`, so that no rule takes them for credentials."""
    yield "username"
    yield from (f"login{number}_username" for number in count(2))


def _why_not_movable(variable: Variable) -> str | None:
    if not variable.value:
        return "a Docker secret cannot be empty"
    if "{{" in variable.value:
        return "Swarm expands the template in its value"
    if not _EXPORTABLE_NAME.fullmatch(variable.name):
        return "its name cannot be that of a file"
    return None


def _commonest_name(variables: Iterable[Variable]) -> str:
    """A tool's variable, such as that of a backup job, says the least about a value."""
    counts = Counter(variable.name for variable in variables)
    return max(counts, key=lambda name: (name not in _NAMES_OF_TOOLS, counts[name]))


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


def _listing(title: str, variables: Iterable[Variable]) -> list[str]:
    names = group_by_key(sorted((variable.service, variable.name) for variable in variables))
    lines = [f"  {service}: {', '.join(of_service)}" for service, of_service in names.items()]
    return [title, *lines] if lines else []
