"""Turns a URL or DSN into a template for its password.

The rest of the value is written to the configuration, so each part of it must be known to be no
secret: a scheme, a user, hosts, a database, or a common setting.
"""

import re
from dataclasses import dataclass
from urllib.parse import quote

from bridge.model.content.fields import field_expression
from bridge.setup.credential_variables import Password, Variable

_PUBLIC_KEY = (
    "server|host|data source|port|database|dbname|initial catalog|schema|user|user id|username|uid"
    "|ssl|ssl ?mode|usessl|tls|encrypt|trustservercertificate|authsource|replicaset|retrywrites|w"
    "|charset|characterencoding|parsetime|servertimezone|serverversion|pool|pooling|connect_timeout"
)
# In these patterns NUL, which no variable can hold, stands for the password.
_SETTING = rf"(?:(?i:{_PUBLIC_KEY})=[\w.,:-]*|\w+=\0)"
_DATABASE = rf"(?:/[\w.-]*)?(?:\?{_SETTING}(?:&{_SETTING})*)?"
_USER = r"[\w.%-]*"
_HOSTS = r"[\w.,:\[\]-]+"
_URL = re.compile(
    r"(?!(?i:https?)://[^/]*/[^?])"  # the path of a webhook is a secret
    rf"[\w+:]+://(?:{_USER}(?::?\0)?@)?{_HOSTS}{_DATABASE}"
)
_DSN = re.compile(rf"{_USER}:\0@tcp\({_HOSTS}\){_DATABASE}|{_SETTING}(?:(?:; ?| ){_SETTING})*;?")
_TOKEN = re.compile(r"\b(?=\w*\d)\w{20}")
"""A user's name that may be a token."""

_SAFE_IN_QUERY = ("", "!'()*")
_SAFE_BEFORE_HOST = (*_SAFE_IN_QUERY, "!$&'()*+,;=")
"""Characters that may stay unencoded. The sets are fixed, so as to tell little of a password."""


@dataclass(frozen=True, slots=True)
class PasswordTemplate:
    """The texts before and after a password, and the filters that write it."""

    before: str
    filters: str
    after: str

    def for_field(self, name: str) -> str:
        """Return the template that reads the password from this field."""
        expression = name if name == "password" else field_expression(name)
        return f"{self.before}{{{{ {expression} | {self.filters} }}}}{self.after}"


def template_around_password(variable: Variable, password: Password) -> PasswordTemplate | None:
    """Return a template that gives the variable's present bytes; None if no such one is safe."""
    before = variable.value[: password.start]
    after = variable.value[password.start + len(password.written) :]
    rest = f"{before}\0{after}"
    if _TOKEN.search(rest):
        return None
    if _DSN.fullmatch(rest):
        return PasswordTemplate(before, "trim", after)  # its readers decode nothing
    if _URL.fullmatch(rest):
        is_unknown = password.written.startswith("${")
        for safe in _SAFE_BEFORE_HOST if after.startswith("@") else _SAFE_IN_QUERY:
            if is_unknown or quote(password.value, safe) == password.written:
                argument = f'(safe="{safe}")' if safe else ""
                return PasswordTemplate(before, f"trim | urlencode{argument}", after)
    return None
