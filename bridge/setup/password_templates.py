"""Turns a URL or DSN into a template for its user and its password.

The rest of the value is written to the configuration, so each part of it must be known to be no
secret: a scheme, hosts, a database, or a common setting.
"""

import re
from dataclasses import dataclass, field
from urllib.parse import quote, unquote

from bridge.model.content.fields import field_expression
from bridge.setup.credential_variables import Password, Variable

_USER_KEY = "user|user id|username|uid"
_PUBLIC_KEY = (
    f"{_USER_KEY}|server|host|data source|port|database|dbname|db|initial catalog|schema"
    "|ssl|ssl ?mode|usessl|tls|encrypt|trustservercertificate|authsource|replicaset|retrywrites|w"
    "|charset|characterencoding|parsetime|servertimezone|serverversion|pool|pooling|connect_timeout"
    "|pgbouncer|connection_limit|pool_timeout|application_name|appname|encoding|reconnect|loc"
    "|timezone|useunicode|allowpublickeyretrieval|authmechanism|directconnection"
)
# In these patterns NUL, which no variable can hold, stands for the password, and \1 for the user.
_SETTING = rf"(?:(?i:{_PUBLIC_KEY})=[\w.,:\x01-]*|\w+=\0)"
_DATABASE = rf"(?:/[\w.%-]*)?(?:\?{_SETTING}(?:&{_SETTING})*)?"
_USER = r"[\w.%\x01-]*"
_HOSTS = r"[\w.,:\[\]-]+"
_URL = re.compile(
    r"(?!(?i:https?)://[^/]*/[^?])"  # the path of a webhook is a secret
    rf"[\w+:]+://(?:{_USER}(?::?\0)?@)?{_HOSTS}{_DATABASE}"
)
_DSN = re.compile(rf"{_USER}:\0@tcp\({_HOSTS}\){_DATABASE}|{_SETTING}(?:(?:; ?| ){_SETTING})*;?")
_USER_IN_VALUE = re.compile(
    rf"(?:^|://)([^:/@\s]+):\0@|(?:^|[;?& ])(?i:{_USER_KEY})=([^;&\s\0]+)(?:[;& ]|$)"
)
_TOKEN = re.compile(r"\b(?=\w*\d)\w{20}")
"""A name that may be a token."""

_SAFE_IN_QUERY = ("", "!'()*")
_SAFE_BEFORE_HOST = (*_SAFE_IN_QUERY, "!$&'()*+,;=")
"""Characters that may stay unencoded. The sets are fixed, so as to tell little of a password."""

ENCODED = "trim | urlencode"


def expression(name: str, filters: str) -> str:
    """Return the part of a template that writes a field."""
    variable = name if name in ("password", "username") else field_expression(name)
    return f"{{{{ {variable} | {filters} }}}}"


@dataclass(frozen=True, kw_only=True, slots=True)
class PasswordTemplate:
    """A URL or DSN without its password, and the filters that write what is missing.

    Attributes:
        user: None if it has none, or keeps it in its text.
    """

    text: str
    password: str = field(repr=False)
    password_filters: str
    user: str | None = field(repr=False)
    user_filters: str

    def for_fields(self, password: str, user: str | None) -> str:
        """Return the template that reads these fields."""
        text = self.text.replace("\0", expression(password, self.password_filters))
        return text.replace("\1", expression(user, self.user_filters)) if user else text


def template_around_password(
    variable: Variable, password: Password, *, with_user: bool
) -> PasswordTemplate | None:
    """Return a template that gives the variable's present bytes; None if no such one is safe."""
    if "\1" in variable.value:
        return None
    after = variable.value[password.start + len(password.written) :]
    text = f"{variable.value[: password.start]}\0{after}"
    user = None
    if with_user and (match := _USER_IN_VALUE.search(text)):
        group = match.lastindex or 0
        user = match[group]
        text = f"{text[: match.start(group)]}\1{text[match.end(group) :]}"
    if _TOKEN.search(text):
        return None

    filters: str | None = "trim"  # the readers of a DSN decode nothing
    user_filters = filters
    if not _DSN.fullmatch(text):
        if not _URL.fullmatch(text):
            return None
        safe = _SAFE_BEFORE_HOST if after.startswith("@") else _SAFE_IN_QUERY
        filters = _filters_that_encode(password.written, safe)
        user_filters = _filters_that_encode(user or "", safe)
        user = user and unquote(user)
    if not (filters and user_filters):
        return None
    return PasswordTemplate(
        text=text,
        password=password.value,
        password_filters=filters,
        user=user,
        user_filters=user_filters,
    )


def _filters_that_encode(written: str, safe_sets: tuple[str, ...]) -> str | None:
    is_unknown = written.startswith("${")
    for safe in safe_sets:
        if is_unknown or quote(unquote(written), safe) == written:
            return f'{ENCODED}(safe="{safe}")' if safe else ENCODED
    return None


def users_in(variable: Variable) -> list[str]:
    """Return the users that a template for this variable may read from Vault."""
    templates = (template_around_password(variable, p, with_user=True) for p in variable.passwords)
    return [template.user for template in templates if template and template.user]
