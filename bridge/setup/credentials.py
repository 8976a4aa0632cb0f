"""Groups variables into credentials: a password, its users, and each place that has one of them.

One write to Vault must replace all of a credential. So it moves as a whole, or not at all.
"""

import re
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from bridge.model.swarm.command_line import command_and_check_of
from bridge.model.swarm.view import group_by_key
from bridge.setup.command_values import (
    CommandValue,
    Form,
    forms_in,
    has_password,
    reading_from_files,
)
from bridge.setup.credential_variables import Variable, is_distinctive
from bridge.setup.logins import (
    Login,
    Spec,
    at_service,
    login_beside,
    login_in,
    service_at,
    user_variable_of,
    with_tls_beside,
)
from bridge.setup.password_templates import PasswordTemplate, template_around_password, users_in

_ID_NAME = re.compile(r"(?i)(id|key)$")


@dataclass(kw_only=True, slots=True, repr=False)  # it holds a secret value (I6)
class Credential:
    """A password, and the variables that have it.

    Attributes:
        may_get_fields: False if its path in Vault exists already.
        plain: Their whole value is the password.
        templates: Those with a URL or DSN that is safe for a template.
        embedded: Those with any other text around it, which are stored whole.
        users: Those with a user or id that goes with it.
        logins: For each variable with the password, where and as whom that is used.
        database: A database's own copy, which stays.
    """

    password: str
    may_get_fields: bool
    plain: list[Variable] = field(default_factory=list)
    templates: dict[Variable, PasswordTemplate] = field(default_factory=dict)
    embedded: list[Variable] = field(default_factory=list)
    users: list[Variable] = field(default_factory=list)
    logins: dict[Variable, Login] = field(default_factory=dict)
    database: Variable | None = None

    @property
    def holders(self) -> list[Variable]:
        """The variables with the password."""
        return [*self.plain, *self.templates, *self.embedded]

    @property
    def has_password_field(self) -> bool:
        """Whether Vault gets the password as a field of its own."""
        return bool(self.plain or self.templates)

    @property
    def user_names(self) -> list[str]:
        """The users that move to Vault, the commonest first."""
        in_urls = (template.user for template in self.templates.values() if template.user)
        names = Counter((*in_urls, *(variable.value for variable in self.users)))
        return [name for name, _ in names.most_common()]

    @property
    def servers(self) -> list[str]:
        """The services at which it logs in."""
        return list(dict.fromkeys(each.service for each in self.logins.values() if each.service))

    def values_in_commands(self, spec: Spec) -> list[CommandValue]:
        """Return its parts in a service's command or health check, each named after its form."""
        commands = command_and_check_of(spec)
        forms = set().union(*(forms_in(words, self.password) for words in commands))
        if not (forms or any(each.service == spec["Name"] for each in self.holders)):
            return []
        values = [CommandValue(form.name, self.password, form) for form in Form if form in forms]
        return values + [
            CommandValue(Form.USER.name, user, Form.USER)
            for user in self.user_names
            if any(Form.USER in forms_in(words, self.password, user) for words in commands)
        ]

    def why_command_keeps_it(self, spec: Spec) -> str | None:
        """Return why the edit cannot take it out of a service's commands; None if it can."""
        values = self.values_in_commands(spec) if self.has_password_field else []
        inside = {password.value for each in self.holders for password in each.passwords}
        for where, words in zip(
            ("command", "health check"), command_and_check_of(spec), strict=True
        ):
            edited = reading_from_files(words, values)
            if edited is None or any(
                has_password(edited, each) for each in {self.password, *inside}
            ):
                return f"{spec['Name']} has its value in its {where}, where no edit can replace it"
        return None


@dataclass(frozen=True, kw_only=True, slots=True, repr=False)
class CredentialFinder:
    """Groups the variables that are to move.

    Attributes:
        variables: All, also those that stay.
        secrets: The credentials that each of them has.
        services: The specs of all services, also of other stacks, by name.
        is_stored, may_get_fields: Whether a Docker secret has a value, and whether its path in
            Vault is yet to be created.
        may_move: Whether the options and its service let a user's variable move.
    """

    variables: Sequence[Variable]
    secrets: Mapping[Variable, set[str]]
    services: Mapping[str, Spec]
    is_stored: Callable[[str], bool]
    may_get_fields: Callable[[str], bool]
    may_move: Callable[[Variable], bool]

    def credentials(
        self, taken: Sequence[Variable], copies: Collection[Variable]
    ) -> list[Credential]:
        """Return the credentials in these variables.

        Args:
            copies: The variables that databases keep for their first start.
        """
        by_service = group_by_key((variable.service, variable) for variable in self.variables)
        # An id such as S3_ACCESS_KEY is named like a credential too.
        users = {each: self._users_to_move(each, by_service[each.service]) for each in taken}
        ids = _with_one_password(users)
        credentials = self._by_password([each for each in taken if each not in ids])
        for credential in credentials:
            same = (each for each in copies if each.value == credential.password)
            credential.database = next(same, None)
            for variable in credential.plain:
                others = by_service[variable.service]
                own = (user for user in users[variable] if user in ids)
                credential.users = list(dict.fromkeys((*credential.users, *own)))
                self._add_login(credential, variable, login_beside(variable, others))
            for variable, template in credential.templates.items():
                login = replace(login_in(template.text), user=next(iter(users_in(variable)), ""))
                self._add_login(credential, variable, login)
        return credentials

    def _users_to_move(self, secret: Variable, others: Sequence[Variable]) -> list[Variable]:
        user = user_variable_of(secret, others)
        if not (user and self.may_get_fields(secret.value) and self.may_move(user)):
            return []
        if user.seems_credential and self.is_stored(user.value):
            return []  # it has a path already
        # A front end may have a key's id without its secret. A user's name may mean anything.
        if not (_ID_NAME.search(user.name) and is_distinctive(user.value)):
            return [user]
        same = (each for each in self.variables if each.value == user.value)
        return [each for each in same if _ID_NAME.search(each.name) and self.may_move(each)]

    def _by_password(self, taken: Sequence[Variable]) -> list[Credential]:
        by_value = {variable.value: variable for variable in taken}
        uses = Counter(v for text, each in by_value.items() for v in {text, *self.secrets[each]})
        credentials: dict[str, Credential] = {}

        def credential_of(password: str) -> Credential:
            new = Credential(password=password, may_get_fields=self.may_get_fields(password))
            return credentials.setdefault(password, new)

        for variable in taken:
            inside = sorted(self.secrets[variable] - {variable.value}, key=lambda v: ("%" in v, v))
            shared = [value for value in inside if uses[value] > 1 or self.is_stored(value)]
            if self.is_stored(variable.value):
                credential_of(variable.value).plain.append(variable)
            elif template := self._template_of(variable):
                credential_of(template.password).templates[variable] = template
            elif shared:
                credential_of(shared[0]).embedded.append(variable)
            else:
                credential_of(variable.value).plain.append(variable)
        return list(credentials.values())

    def _template_of(self, variable: Variable) -> PasswordTemplate | None:
        templates = (
            template_around_password(variable, each, with_user=self.may_get_fields(each.value))
            for each in variable.passwords
        )
        return next(filter(None, templates), None)

    def _add_login(self, credential: Credential, variable: Variable, login: Login) -> None:
        """Without an address, the server is the database that has the same password."""
        host = login.host or (credential.database.service if credential.database else "")
        if spec := service_at(host, self.services[variable.service], self.services.values()):
            login = at_service(login, spec)
        others = (each for each in self.variables if each.service == variable.service)
        credential.logins[variable] = with_tls_beside(login, variable, others)


def _with_one_password(users: Mapping[Variable, Sequence[Variable]]) -> set[Variable]:
    """A variable reads one file, so an id beside two secrets can follow neither."""
    passwords = group_by_key((user, each.value) for each in users for user in users[each])
    return {user for user, values in passwords.items() if len(set(values)) == 1}
