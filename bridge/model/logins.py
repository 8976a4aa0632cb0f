"""The login that the fields of a value make, and its spoilt copy.

The password's field may hold a whole URL, such as `postgresql://shop:s3cret@db/shop`. A task's
client takes the user and the password from that, and so does a precheck. It never takes the
address, since whoever may write the value could then send the bridge anywhere.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass

from bridge.model.configuration.probe import Engine, Precheck
from bridge.model.content.values import percent_decoded

Values = Mapping[str, str]

_URL_START = re.compile(r"\s*(?:jdbc:)?[a-z][a-z\d+]{3,31}://", re.IGNORECASE)
_URL = re.compile(
    r"""
    (?P<scheme> [^/]+ ) //
    (?: (?P<user> [^:/?#@]* ) (?: : (?P<password> [^/?#@]* ) )? @ )?
    (?P<address> [^/?#@]* (?: / [^?#@]* )? )
    (?P<options> \? [^#]* )?
    """,
    re.VERBOSE,
)
_OPTION = re.compile(r"(?<=[?&])(user|password)=([^&]*)")
_UNENCODED = re.compile(r"\s|%(?![\da-fA-F]{2})")


@dataclass(frozen=True, slots=True, repr=False)
class Login:
    """A user and a password. Either is empty if the fields lack it."""

    user: str
    password: str


def is_url(precheck: Precheck, fields: Values) -> bool:
    """Return whether the password's field of a database's precheck holds a URL."""
    text = fields.get(precheck.password_field, "")
    return precheck.engine != Engine.HTTP and bool(_URL_START.match(text))


def can_lock_account(precheck: Precheck) -> bool:
    """Return whether the server, or a directory behind it, may count a user's failed logins."""
    is_basic = any(template.lower().startswith("basic ") for _, template in precheck.headers)
    return precheck.engine != Engine.HTTP or is_basic


def login_of(precheck: Precheck, fields: Values) -> Login:
    """Return the login with which a task's client would present these fields.

    A URL has no password if clients would disagree about it, as for an `@` or `/` that is not
    percent-encoded.
    """
    user = fields.get(precheck.user_field, precheck.user)
    text = fields.get(precheck.password_field, "")
    if not is_url(precheck, fields):
        return Login(user, text)
    if precheck.engine == Engine.REDIS:
        user = ""  # a URL without a user means the default user
    if text.startswith("jdbc:"):
        text = text.replace("+", "%20")  # as in a form
    parts = {name: percent_decoded(text[span]) for name, span in _login_spans(text).items()}
    return Login(parts.get("user") or user, parts.get("password", ""))


def _login_spans(url: str) -> dict[str, slice]:
    """Return where a URL has its ``user`` and ``password``. Options win, as in libpq and JDBC."""
    match = _URL.fullmatch(url)
    if match is None or _UNENCODED.search(url):
        return {}
    spans = {name: slice(*match.span(name)) for name in ("user", "password") if match[name]}
    for option in _OPTION.finditer(url, match.end("address")):
        spans[option[1]] = slice(*option.span(2))
    return spans


def spoilt_copy(precheck: Precheck, fields: Values, name: str) -> dict[str, str]:
    """Return the fields with a wrong value in one of them. In a URL, only the password is wrong."""
    text = fields[name]
    is_in_url = name == precheck.password_field and is_url(precheck, fields)
    span = _login_spans(text).get("password") if is_in_url else None
    if span is None:
        return {**fields, name: _spoilt(text)}
    password = _spoilt(login_of(precheck, fields).password)
    encoded = "".join(f"%{byte:02X}" for byte in password.encode())
    return {**fields, name: text[: span.start] + encoded + text[span.stop :]}


def _spoilt(value: str) -> str:
    """Return a value of the same form, with two other characters.

    A prefix such as `sk_live_` may select the kind of key, and the last character of base64 may
    carry no bit. So it changes one in the middle, and one near the end.
    """
    characters = list(value)
    for position in {len(value) // 2, max(len(value) - 3, 0)}:
        characters[position] = "1" if characters[position] == "0" else "0"
    return "".join(characters)


def fields_tested(precheck: Precheck, new: Values, in_use: Values | None) -> frozenset[str]:
    """Return the fields that a passed try has tested.

    Of a URL it tests only the login. So the address and the options must be those of the value in
    use, which tasks have worked with.
    """
    if not is_url(precheck, new):
        return precheck.fields
    name = precheck.password_field
    spans = _login_spans(new[name])
    tested = precheck.fields - {precheck.user_field} if "user" in spans else precheck.fields
    if in_use and _without_login(new[name]) == _without_login(in_use.get(name, "")):
        return tested
    return tested - {name}


def _without_login(url: str) -> str:
    match = _URL.fullmatch(url)
    if match is None:
        return url
    options = _OPTION.sub(r"\1=", match["options"] or "")
    return f"{match['scheme']}//{match['address']}{options}"
